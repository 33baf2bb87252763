//! A simulated cluster with the brokers' responses to ApiVersions and Metadata.

use std::collections::BTreeMap;

use milena_protocol::messages::api_versions_response::FinalizedFeatureKey;
use milena_protocol::messages::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, MetadataRequest, MetadataResponse,
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    SaslHandshakeResponse,
};
use milena_protocol::{ApiKey, ErrorCode, Uuid};

use super::{Broker, PeerRequest, Reply};

/// A partition in the metadata.
#[derive(Clone, Debug)]
pub struct FakePartition {
    pub leader: i32,
    pub epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub error: ErrorCode,
}

/// A topic in the metadata.
#[derive(Clone, Debug)]
pub struct FakeTopic {
    pub id: Uuid,
    pub internal: bool,
    pub partitions: Vec<FakePartition>,
    pub error: ErrorCode,
}

/// The cluster in the metadata.
#[derive(Clone, Debug)]
pub struct FakeCluster {
    pub id: Option<String>,
    pub controller: i32,
    pub brokers: BTreeMap<i32, (String, i32)>,
    pub topics: BTreeMap<String, FakeTopic>,
    pub error: ErrorCode,
    /// The epoch of the finalized features, and the level of transaction.version.
    pub transaction_version: Option<(i64, i16)>,
    topics_ever: u32,
}

impl FakeCluster {
    /// Creates brokers 1 to `brokers` at `b1:9092`, …, without topics.
    pub fn new(brokers: i32) -> Self {
        Self {
            id: Some("pretended".to_owned()),
            controller: 1,
            brokers: (1..=brokers).map(|id| (id, (format!("b{id}"), 9092))).collect(),
            topics: BTreeMap::new(),
            error: ErrorCode::NONE,
            transaction_version: None,
            topics_ever: 0,
        }
    }

    /// Creates a topic whose partitions have these leaders, with epoch 0. An existing topic is
    /// replaced by one with a new id.
    pub fn create(&mut self, name: &str, leaders: &[i32]) -> &mut FakeTopic {
        self.topics_ever += 1;
        let partition = |leader: &i32| FakePartition {
            leader: *leader,
            epoch: 0,
            replicas: vec![*leader],
            isr: vec![*leader],
            error: ErrorCode::NONE,
        };
        let topic = FakeTopic {
            id: Uuid(u128::from(self.topics_ever).to_be_bytes()),
            internal: false,
            partitions: leaders.iter().map(partition).collect(),
            error: ErrorCode::NONE,
        };
        self.topics.insert(name.to_owned(), topic);
        self.topics.get_mut(name).expect("just inserted")
    }

    /// The topic with this name.
    pub fn topic(&mut self, name: &str) -> &mut FakeTopic {
        self.topics.get_mut(name).expect("a topic of this name")
    }

    /// A partition of a topic.
    pub fn partition(&mut self, topic: &str, partition: usize) -> &mut FakePartition {
        &mut self.topic(topic).partitions[partition]
    }

    /// Changes the leader of a partition and increases its epoch.
    pub fn move_leader(&mut self, topic: &str, partition: usize, leader: i32) {
        let partition = self.partition(topic, partition);
        partition.leader = leader;
        partition.epoch += 1;
    }

    /// The broker's response if the test has no script for the request.
    pub fn respond(&self, request: &PeerRequest, broker: &Broker) -> Reply {
        match request.api {
            ApiKey::ApiVersions => self.api_versions(request, broker),
            ApiKey::Metadata => request.respond(&self.metadata(&request.decode())),
            ApiKey::SaslHandshake => request.respond(&SaslHandshakeResponse {
                error_code: ErrorCode::ILLEGAL_SASL_STATE,
                mechanisms: Vec::new(),
            }),
            other => panic!("the test has no script for {other} requests"),
        }
    }

    /// The response to a metadata request.
    pub fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        let broker = |(id, (host, port)): (&i32, &(String, i32))| MetadataResponseBroker {
            node_id: *id,
            host: host.clone(),
            port: *port,
            ..Default::default()
        };
        let names: Vec<String> = match &request.topics {
            Some(topics) => topics.iter().filter_map(|topic| topic.name.clone()).collect(),
            None => self.topics.keys().cloned().collect(),
        };
        MetadataResponse {
            brokers: self.brokers.iter().map(broker).collect(),
            cluster_id: self.id.clone(),
            controller_id: self.controller,
            topics: names.iter().map(|name| self.metadata_of(name)).collect(),
            error_code: self.error,
            ..Default::default()
        }
    }

    fn metadata_of(&self, name: &str) -> MetadataResponseTopic {
        let mut response =
            MetadataResponseTopic { name: Some(name.to_owned()), ..Default::default() };
        let Some(topic) = self.topics.get(name) else {
            response.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
            return response;
        };
        response.error_code = topic.error;
        response.topic_id = topic.id;
        response.is_internal = topic.internal;
        if topic.error.is_ok() {
            let partition = |(index, partition): (i32, &FakePartition)| MetadataResponsePartition {
                error_code: partition.error,
                partition_index: index,
                leader_id: partition.leader,
                leader_epoch: partition.epoch,
                replica_nodes: partition.replicas.clone(),
                isr_nodes: partition.isr.clone(),
                offline_replicas: Vec::new(),
            };
            response.partitions = (0..).zip(&topic.partitions).map(partition).collect();
        }
        response
    }

    /// KIP-511: a broker responds with version 0 if it does not support the requested version.
    /// KIP-1242: it rejects a request for another broker.
    fn api_versions(&self, request: &PeerRequest, broker: &Broker) -> Reply {
        let mut versions = broker.versions();
        versions.retain(|(api, _)| *api != ApiKey::ApiVersions);
        versions.push((ApiKey::ApiVersions, broker.api_versions));
        let known = broker.api_versions.contains(request.version);
        if !known {
            versions.retain(|(api, _)| *api == ApiKey::ApiVersions);
        }
        if known && request.version >= 5 {
            let asked: ApiVersionsRequest = request.decode();
            let host = self.brokers.get(&asked.node_id).map(|(host, _)| host.as_str());
            let is_meant = asked.cluster_id == self.id && host == Some(&*format!("b{}", broker.id));
            if asked.cluster_id.is_some() && !is_meant {
                let error_code = ErrorCode::REBOOTSTRAP_REQUIRED;
                return request.respond(&ApiVersionsResponse { error_code, ..Default::default() });
            }
        }
        let api = |(api, range): &(ApiKey, milena_protocol::VersionRange)| ApiVersion {
            api_key: *api as i16,
            min_version: range.min,
            max_version: range.max,
        };
        let feature = |(_, level)| FinalizedFeatureKey {
            name: "transaction.version".to_owned(),
            max_version_level: level,
            min_version_level: level,
        };
        let response = ApiVersionsResponse {
            error_code: if known { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_VERSION },
            api_keys: versions.iter().map(api).collect(),
            finalized_features_epoch: self.transaction_version.map_or(-1, |(epoch, _)| epoch),
            finalized_features: self.transaction_version.map(feature).into_iter().collect(),
            ..Default::default()
        };
        request.respond_in(if known { request.version } else { 0 }, &response)
    }
}
