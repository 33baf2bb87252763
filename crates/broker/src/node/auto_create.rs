//! Automatic creation of topics that clients ask for (Kafka: `AutoTopicCreationManager`). The
//! controller creates them, on this broker or on another one. The internal topics have their own
//! settings.

use std::io;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};

use super::context::BrokerContext;
use crate::control_plane::controller::CreateTopic;
use crate::metadata_cache::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::tasks::random_uuid;

/// Timeout of the controller's CreateTopics.
const TIMEOUT: Duration = Duration::from_secs(10);
const VERSION: i16 = 7;

/// Creates topics with the controller's default settings. Returns an error code for each.
pub(crate) async fn create(broker: &BrokerContext, names: Vec<String>) -> Vec<(String, ErrorCode)> {
    create_with(broker, names.iter().map(|name| creatable_topic(broker, name)).collect()).await
}

/// Creates topics with their own settings.
pub(super) async fn create_with(
    broker: &BrokerContext,
    topics: Vec<CreatableTopic>,
) -> Vec<(String, ErrorCode)> {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    if broker.controller.is_active() {
        return names.into_iter().zip(create_on_this_broker(broker, topics).await).collect();
    }

    match create_on_controller(broker, topics).await {
        Ok(responses) => responses,
        Err(error) => {
            tracing::warn!(
                %error,
                "cannot send CreateTopics to the controller: the client tries again"
            );
            // A retriable error: there may be a controller when the client tries again.
            names.into_iter().map(|name| (name, ErrorCode::LEADER_NOT_AVAILABLE)).collect()
        }
    }
}

async fn create_on_this_broker(
    broker: &BrokerContext,
    topics: Vec<CreatableTopic>,
) -> Vec<ErrorCode> {
    let wanted = topics.into_iter().map(|topic| CreateTopic {
        name: topic.name,
        id: random_uuid(),
        num_partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: Vec::new(),
        configs: topic.configs.into_iter().map(|config| (config.name, config.value)).collect(),
    });

    let validate_only = false;
    let results = broker.controller.create_topics(wanted.collect(), validate_only, TIMEOUT).await;
    let code = |result: Result<_, crate::control_plane::controller::ControllerError>| {
        result.map_or_else(|error| error.code, |_created| ErrorCode::NONE)
    };
    results.into_iter().map(code).collect()
}

async fn create_on_controller(
    broker: &BrokerContext,
    topics: Vec<CreatableTopic>,
) -> io::Result<Vec<(String, ErrorCode)>> {
    let request = CreateTopicsRequest {
        topics,
        timeout_ms: i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX),
        ..Default::default()
    };
    let response = broker.send_to_controller(VERSION, &request).await?;
    Ok(response.topics.into_iter().map(|topic| (topic.name, topic.error_code)).collect())
}

/// Returns the replication factor that a new internal topic gets. Unlike in Kafka, it is limited to
/// the number of registered brokers.
pub(crate) fn internal_replication_factor(broker: &BrokerContext, configured: i16) -> i16 {
    let registered = i16::try_from(broker.registry.cluster_state().registered_brokers().count())
        .unwrap_or(i16::MAX);

    // But the factor is not lowered below min.insync.replicas, because commits would then have too
    // few copies. With fewer brokers than that, the creation fails until more have registered.
    let min_insync_replicas = broker
        .configs
        .broker_value("min.insync.replicas")
        .unwrap_or(broker.config.log.min_insync_replicas);
    let needed = i16::try_from(min_insync_replicas).unwrap_or(i16::MAX);
    configured.min(registered.max(needed)).max(1)
}

/// Returns the entry of CreateTopics for a topic: the controller's defaults for an ordinary topic,
/// and its own settings for an internal one.
pub(super) fn creatable_topic(broker: &BrokerContext, name: &str) -> CreatableTopic {
    let mut topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        ..Default::default()
    };

    let config = &broker.config;
    let transactions = &broker.config.transactions;
    let shares = &broker.shares.config.state_topic;
    let (partitions, replicas, segment_bytes) = match name {
        OFFSETS_TOPIC => (
            config.offsets_topic_num_partitions,
            config.offsets_topic_replication_factor,
            config.offsets_topic_segment_bytes,
        ),
        TRANSACTION_STATE_TOPIC => (
            transactions.state_log_num_partitions,
            transactions.state_log_replication_factor,
            transactions.state_log_segment_bytes,
        ),
        SHARE_STATE_TOPIC => {
            (shares.num_partitions, shares.replication_factor, shares.segment_bytes)
        }
        _ => return topic,
    };

    topic.num_partitions = partitions;
    topic.replication_factor = internal_replication_factor(broker, replicas);
    let mut set = |name: &str, value: &dyn ToString| {
        topic
            .configs
            .push(CreatableTopicConfig { name: name.to_owned(), value: Some(value.to_string()) });
    };

    let min_isr = if name == SHARE_STATE_TOPIC {
        // This topic cannot be compacted, because an update does not replace the one before it. The
        // share coordinator deletes old records itself.
        set("cleanup.policy", &"delete");
        set("retention.ms", &-1);
        set("retention.bytes", &-1);
        shares.min_isr
    } else {
        set("cleanup.policy", &"compact");
        transactions.state_log_min_isr
    };

    // Raise a segment size below the minimum of 1 MiB. Kafka accepts such a value at startup, and
    // then fails to create the topic.
    set("segment.bytes", &segment_bytes.max(1 << 20));
    if name != OFFSETS_TOPIC {
        set("min.insync.replicas", &min_isr.min(topic.replication_factor));
        set("unclean.leader.election.enable", &false);
    }

    topic
}
