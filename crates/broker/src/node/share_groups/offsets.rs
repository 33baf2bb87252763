//! The requests that a share group's coordinator sends to the coordinators that store the group's
//! state.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::initialize_share_group_state_request::PartitionData as InitialState;
use milena_protocol::messages::*;

use super::persister::StatePersister;
use crate::coordinator::group::{ShareStateChange, TopicIdPartition, share_state};
use crate::coordinator::share::NO_START_OFFSET;
use crate::metadata_cache::SHARE_STATE_TOPIC;
use crate::network::BROKER_CLIENT_ID;
use crate::node::auto_create;
use crate::node::context::BrokerContext;

const LIST_OFFSETS_VERSION: i16 = 7;
/// `ListOffsetsRequest.LATEST_TIMESTAMP`.
const LATEST: i64 = -1;

/// Sends a change to the share coordinators, and completes it in the group.
pub(crate) async fn apply_state_change(
    broker: &BrokerContext,
    group_id: &str,
    change: ShareStateChange,
) -> Result<(), ErrorCode> {
    if broker.metadata_cache.load().topic(SHARE_STATE_TOPIC).is_none() {
        auto_create::create(broker, vec![SHARE_STATE_TOPIC.to_owned()]).await;
    }

    let sent = send_change(&StatePersister { broker, group_id }, &change).await;
    if let Err(error) = sent {
        tracing::warn!(
            group_id,
            %error,
            "cannot change the state of a share group in {SHARE_STATE_TOPIC}"
        );
    }

    let completed = broker.groups.submit_to_share_group(group_id, move |context, id| {
        share_state::complete(context, id, sent.is_ok().then_some(change));
        sent
    });
    completed.await.receive().await
}

async fn send_change(
    persister: &StatePersister<'_>,
    change: &ShareStateChange,
) -> Result<(), ErrorCode> {
    let deleted = with_input(&change.deleted, Default::default());
    for result in persister.call::<DeleteShareGroupStateRequest>(deleted).await.into_values() {
        result?;
    }

    // Initialize the new partitions with state epoch 0, which never replaces an existing state.
    let first_states = change.initialized.iter().map(|key| {
        let start_offset = if change.added.contains(key) { 0 } else { NO_START_OFFSET };
        (*key, InitialState { state_epoch: 0, start_offset, ..Default::default() })
    });
    initialize(persister, first_states.collect()).await?;

    // An altered start offset must replace the saved state, so it gets the next state epoch.
    let altered = with_input(change.start_offsets.keys(), Default::default());
    let mut states = BTreeMap::new();
    for (key, summary) in persister.call::<ReadShareGroupStateSummaryRequest>(altered).await {
        let state_epoch = summary?.state_epoch.saturating_add(1);
        let start_offset = change.start_offsets[&key].max(NO_START_OFFSET);
        states.insert(key, InitialState { state_epoch, start_offset, ..Default::default() });
    }
    initialize(persister, states).await
}

/// Sets the states, unless they have a later state epoch already.
async fn initialize(
    persister: &StatePersister<'_>,
    states: BTreeMap<TopicIdPartition, InitialState>,
) -> Result<(), ErrorCode> {
    let results = persister.call::<InitializeShareGroupStateRequest>(states).await;
    for result in results.into_values() {
        match result {
            Ok(_) | Err(ErrorCode::FENCED_STATE_EPOCH) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Pairs each partition with a copy of `input`, as [`StatePersister::call`] expects.
fn with_input<'a, T: Clone>(
    keys: impl IntoIterator<Item = &'a TopicIdPartition>,
    input: T,
) -> BTreeMap<TopicIdPartition, T> {
    keys.into_iter().copied().zip(std::iter::repeat(input)).collect()
}

/// Deletes a share group without members, with its state.
pub(crate) async fn delete_share_group(
    broker: &BrokerContext,
    group_id: &str,
) -> Result<(), ErrorCode> {
    let begun = broker.groups.submit_to_share_group(group_id, |context, id| {
        share_state::begin_delete(context, id, None)
    });
    apply_state_change(broker, group_id, begun.await.receive().await?).await?;
    broker.groups.submit_to_share_group(group_id, share_state::delete_group).await.receive().await
}

/// Returns the start offset and the lag of those partitions that have a state (KIP-1226).
pub(crate) async fn describe_offsets(
    broker: &BrokerContext,
    group_id: &str,
    partitions: &BTreeSet<TopicIdPartition>,
) -> Result<BTreeMap<TopicIdPartition, DescribeShareGroupOffsetsResponsePartition>, ErrorCode> {
    let persister = StatePersister { broker, group_id };
    let summaries = persister
        .call::<ReadShareGroupStateSummaryRequest>(with_input(partitions, Default::default()))
        .await;
    let ends = high_watermarks(broker, partitions).await;

    let existing = summaries
        .into_iter()
        .filter(|(_, summary)| *summary != Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    let described = existing.map(|(key, summary)| {
        let summary = summary?;
        // Records after the start offset whose delivery is complete do not count as lag.
        let complete = summary.start_offset.saturating_add(summary.delivery_complete_count.into());
        let lag = match ends.get(&key) {
            Some(end) if summary.start_offset != NO_START_OFFSET => (end - complete).max(0),
            _ => -1,
        };

        let (_, partition_index) = key;
        let described = DescribeShareGroupOffsetsResponsePartition {
            partition_index,
            start_offset: summary.start_offset,
            leader_epoch: summary.leader_epoch,
            lag,
            ..Default::default()
        };
        Ok((key, described))
    });
    described.collect()
}

/// Asks the leaders for the high watermarks of partitions. Partitions whose leader does not answer
/// are left out.
async fn high_watermarks(
    broker: &BrokerContext,
    partitions: &BTreeSet<TopicIdPartition>,
) -> BTreeMap<TopicIdPartition, i64> {
    let snapshot = broker.metadata_cache.snapshot();
    let mut ends = BTreeMap::new();
    let mut leaders = BTreeMap::new();

    for &(id, partition_index) in partitions {
        let Some(topic) = snapshot.topic_by_id(id) else { continue };
        let Some(leader) = snapshot.leader(&topic.name, partition_index) else { continue };
        if leader.id != broker.config.node_id {
            let partitions = vec![ListOffsetsPartition {
                partition_index,
                timestamp: LATEST,
                ..Default::default()
            }];
            let (_, topics) = leaders.entry(leader.id).or_insert((leader, Vec::new()));
            topics.push(ListOffsetsTopic { name: topic.name.to_string(), partitions });
        } else if let Ok(log) = broker.replica_manager.partition(&topic.name, partition_index) {
            ends.insert((id, partition_index), log.high_watermark());
        }
    }

    for (leader, topics) in leaders.into_values() {
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let response = broker
            .share_channels
            .call(leader, BROKER_CLIENT_ID, LIST_OFFSETS_VERSION, &request)
            .await;
        for listed in response.unwrap_or_default().topics {
            let Some(topic) = snapshot.topic(&listed.name) else { continue };
            let found = listed.partitions.iter().filter(|partition| partition.error_code.is_ok());
            ends.extend(
                found.map(|partition| ((topic.id, partition.partition_index), partition.offset)),
            );
        }
    }

    ends
}
