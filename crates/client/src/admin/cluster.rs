//! The calls for the brokers and the features of a cluster.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target};
use milena_core::cluster::NodeId;
use milena_protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, FeatureUpdateKey, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use milena_security::acl::AclOperation;

use super::client::Admin;
use super::{AdminRequest, AlterOptions, Call, DescribeClusterOptions, PerItem, known};
use crate::error::{Error, ErrorKind, Result};

/// A cluster and its brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterDescription {
    /// Its id.
    pub cluster_id: String,
    /// The broker for requests to the controller. With KRaft this is any broker: see
    /// [`Admin::describe_metadata_quorum`].
    pub controller: Option<NodeId>,
    /// Its brokers, by id.
    pub brokers: Vec<BrokerDescription>,
    /// What this client may do on the cluster. Empty from brokers before Kafka 2.8.
    pub authorized_operations: Vec<AclOperation>,
}

/// A broker, as clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerDescription {
    /// Its id.
    pub id: NodeId,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: i32,
    /// Its broker.rack.
    pub rack: Option<String>,
    /// Whether it is registered, but not alive.
    pub is_fenced: bool,
}

/// The features of a cluster (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeatureMetadata {
    /// The levels that the answering broker supports.
    pub supported: BTreeMap<String, RangeInclusive<i16>>,
    /// The levels that the cluster uses. A feature that is off is left out.
    pub finalized: BTreeMap<String, i16>,
    /// Increases when the finalized levels change.
    pub finalized_epoch: Option<i64>,
}

/// A new level for a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FeatureUpdate {
    /// A higher level, or the current one.
    Upgrade(i16),
    /// A lower level, if no metadata is lost. Level 0 turns the feature off.
    SafeDowngrade(i16),
    /// A lower level, even if metadata is lost.
    UnsafeDowngrade(i16),
}

impl Admin {
    /// Returns the id and the brokers of the cluster.
    pub fn describe_cluster(&self) -> AdminRequest<ClusterDescription, DescribeClusterOptions> {
        AdminRequest::new(self, async move |call: Call| {
            // Metadata does not list fenced brokers, so it is no fallback if the caller asks for
            // them.
            let mut cluster = match describe(&call).await {
                Err(error)
                    if error.kind() == ErrorKind::Unsupported
                        && !call.options.includes_fenced_brokers =>
                {
                    describe_with_metadata(&call).await?
                }
                described => described?,
            };

            cluster.brokers.sort_by_key(|broker| broker.id);
            Ok(cluster)
        })
    }

    /// Removes the registration of a broker that has left the cluster permanently. Its replicas
    /// stay assigned to it.
    pub fn unregister_broker(&self, broker_id: NodeId) -> AdminRequest<()> {
        AdminRequest::new(self, async move |call: Call| {
            let response = call
                .ask_controller(UnregisterBrokerRequest { broker_id }, |response| {
                    response.error_code
                })
                .await?;
            Error::check_response(response.error_code, response.error_message)
        })
    }

    /// Returns the supported and the finalized levels of features.
    pub fn describe_features(&self) -> AdminRequest<FeatureMetadata> {
        let request = ApiVersionsRequest {
            client_software_name: env!("CARGO_PKG_NAME").to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };

        AdminRequest::new(self, async move |call: Call| {
            let response = call.ask_any(request).await?;
            Error::check_response(response.error_code, None)?;

            let supported = response.supported_features.into_iter();
            let finalized = response.finalized_features.into_iter();
            Ok(FeatureMetadata {
                supported: supported
                    .map(|feature| (feature.name, feature.min_version..=feature.max_version))
                    .collect(),
                finalized: finalized
                    .map(|feature| (feature.name, feature.max_version_level))
                    .collect(),
                finalized_epoch: known(response.finalized_features_epoch),
            })
        })
    }

    /// Changes the finalized levels of features. Since Kafka 4.0, all of them change or none.
    pub fn update_features<T: Into<String>>(
        &self,
        updates: impl IntoIterator<Item = (T, FeatureUpdate)>,
    ) -> AdminRequest<PerItem<String, ()>, AlterOptions> {
        self.request_items(ItemCall::with_inputs(
            ItemRoute::to(Target::Controller, |name: String| {
                Subject::Other(format!("feature {name}"))
            }),
            updates.into_iter().map(|(name, update)| (name.into(), update)),
            |updates, options| {
                let updates = updates.into_iter().map(|(feature, update)| {
                    // The codes are those of Kafka's `FeatureUpdate.UpgradeType`.
                    let (upgrade_type, max_version_level) = match update {
                        FeatureUpdate::Upgrade(level) => (1, level),
                        FeatureUpdate::SafeDowngrade(level) => (2, level),
                        FeatureUpdate::UnsafeDowngrade(level) => (3, level),
                    };
                    FeatureUpdateKey {
                        feature,
                        max_version_level,
                        upgrade_type,
                        allow_downgrade: false,
                    }
                });

                UpdateFeaturesRequest {
                    feature_updates: updates.collect(),
                    timeout_ms: options.timeout_ms,
                    validate_only: options.validate_only,
                }
            },
            |names, response| {
                ItemError::check(response.error_code, response.error_message)?;

                // From version 2 on, the response has only the error above, so all features have
                // succeeded.
                let mut results = BTreeMap::new();
                if response.results.is_empty() {
                    results.extend(names.iter().map(|name| (name.clone(), Ok(()))));
                }
                for result in response.results {
                    let checked = ItemError::check(result.error_code, result.error_message);
                    results.insert(result.feature, checked);
                }
                Ok(results)
            },
        ))
    }
}

async fn describe(call: &Call) -> Result<ClusterDescription> {
    let include_fenced_brokers = call.options.includes_fenced_brokers;
    let request = DescribeClusterRequest {
        include_fenced_brokers,
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let response = call.ask_any(request).await?;
    Error::check_response(response.error_code, response.error_message)?;

    let brokers = response.brokers.into_iter().map(|broker| BrokerDescription {
        id: broker.broker_id,
        host: broker.host,
        port: broker.port,
        rack: broker.rack,
        is_fenced: broker.is_fenced,
    });

    // The operations are a bit field in which bit n stands for the operation with code n. Bit 31 is
    // left out, because it means that the broker has omitted the field.
    let allowed =
        (0..31).filter(|code: &i8| response.cluster_authorized_operations & (1 << *code) != 0);
    Ok(ClusterDescription {
        cluster_id: response.cluster_id,
        controller: known(response.controller_id),
        brokers: brokers.collect(),
        authorized_operations: allowed.map(AclOperation::from_code).collect(),
    })
}

/// The fallback for brokers before Kafka 2.8, which do not have DescribeCluster.
async fn describe_with_metadata(call: &Call) -> Result<ClusterDescription> {
    // An empty list of topics asks only for the brokers.
    let metadata = call.metadata(Some(Vec::new())).await?;
    let brokers = metadata.brokers.into_iter().map(|node| BrokerDescription {
        id: node.node_id,
        host: node.host,
        port: node.port,
        rack: node.rack,
        is_fenced: false,
    });
    Ok(ClusterDescription {
        cluster_id: metadata.cluster_id.unwrap_or_default(),
        controller: known(metadata.controller_id),
        brokers: brokers.collect(),
        authorized_operations: Vec::new(),
    })
}
