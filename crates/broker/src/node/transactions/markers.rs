//! Ends decided transactions: sends their markers until each partition has replicated one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use milena_storage::{AppendOrigin, TopicPartition};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::coordinator::runtime::TxnMarker;
use crate::coordinator::transaction::{DecidedTransaction, by_topic};
use crate::metadata_cache::{OFFSETS_TOPIC, is_internal_topic};
use crate::node::context::BrokerContext;
use crate::replica_manager::LeaderAppend;
use crate::tasks::BoxFuture;

const VERSION: i16 = 2;
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(200);
/// How long a leader waits for its followers before it answers with an error.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);
/// A transaction whose markers take longer than this is logged once.
const WARN_AFTER: Duration = Duration::from_secs(30);
/// The results after which a marker is not sent again. INVALID_PRODUCER_EPOCH means that the
/// partition already has a later epoch of the producer. TRANSACTION_COORDINATOR_FENCED is not in
/// the list, because it does not prove that the marker was written.
const FINAL_RESULTS: [ErrorCode; 2] = [ErrorCode::NONE, ErrorCode::INVALID_PRODUCER_EPOCH];

/// Runs a task for each transaction that needs markers. Dropping the future ends all of them.
pub(crate) async fn send_markers(broker: Arc<BrokerContext>) {
    let mut tasks = JoinSet::new();
    while let Some(decided) = broker.transactions.next_decided().await {
        // Remove the finished tasks, so that the set does not grow.
        while tasks.try_join_next().is_some() {}
        tasks.spawn(broker.gate.guard(complete_transaction(Arc::clone(&broker), decided)));
    }
}

async fn complete_transaction(broker: Arc<BrokerContext>, decided: DecidedTransaction) {
    let mut written = BTreeSet::new();
    let mut backoff = MIN_BACKOFF;
    let mut warn_at = Some(Instant::now() + WARN_AFTER);

    loop {
        // `pending_markers` responds only when the decision is replicated. No marker may be sent
        // before that, because the next coordinator could decide differently.
        match broker.transactions.pending_markers(&decided).await.receive().await {
            Ok((marker, partitions)) => {
                let missing = partitions.difference(&written).cloned().collect();
                let results = send_to_leaders(&broker, marker, missing).await;
                let done = results.iter().filter(|(_, code)| FINAL_RESULTS.contains(code));
                written.extend(done.map(|(name, _)| name.clone()));

                let Some(partition) = partitions.difference(&written).next() else {
                    return broker.transactions.complete_transaction(decided).await;
                };
                if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
                    let error = results.get(partition).unwrap_or(&ErrorCode::LEADER_NOT_AVAILABLE);
                    tracing::warn!(
                        transactional_id = decided.id,
                        %partition,
                        %error,
                        "cannot write a transaction marker: the transactional id is blocked until \
                         a retry succeeds"
                    );
                }
            }
            Err(_) if broker.transactions.is_deposed(&decided) => return,
            Err(error) => {
                tracing::debug!(transactional_id = decided.id, %error, "cannot send markers yet");
            }
        }

        sleep(backoff).await;
        backoff = MAX_BACKOFF.min(2 * backoff);
    }
}

/// Sends one request to each leader. Returns the results of the leaders that responded.
async fn send_to_leaders(
    broker: &Arc<BrokerContext>,
    marker: TxnMarker,
    partitions: BTreeSet<TopicPartition>,
) -> BTreeMap<TopicPartition, ErrorCode> {
    let mut by_leader = BTreeMap::<i32, BTreeSet<TopicPartition>>::new();
    for name in partitions {
        if let Some(leader) = broker.metadata_cache.load().leader(&name.topic, name.partition) {
            by_leader.entry(leader.id).or_default().insert(name);
        }
    }

    let send = |(leader, partitions)| {
        broker.gate.guard(send_to_leader(Arc::clone(broker), leader, marker, partitions))
    };
    let mut requests: JoinSet<_> = by_leader.into_iter().map(send).collect();

    let mut all = BTreeMap::new();
    while let Some(results) = requests.join_next().await {
        all.extend(results.unwrap_or_default());
    }
    all
}

async fn send_to_leader(
    broker: Arc<BrokerContext>,
    leader: i32,
    marker: TxnMarker,
    partitions: BTreeSet<TopicPartition>,
) -> BTreeMap<TopicPartition, ErrorCode> {
    if leader == broker.config.node_id {
        return write_markers(&broker, marker, partitions, None).await;
    }

    let markers = vec![WritableTxnMarker {
        producer_id: marker.producer.id,
        producer_epoch: marker.producer.epoch,
        transaction_result: marker.end.commit,
        topics: by_topic(&partitions, |name, partition_indexes| WritableTxnMarkerTopic {
            name,
            partition_indexes,
        }),
        coordinator_epoch: marker.end.coordinator_epoch,
        transaction_version: if marker.bumps_epoch { 2 } else { 0 },
    }];

    let channels = &broker.transaction_channels;
    let snapshot = broker.metadata_cache.snapshot();
    let Some(leader) = snapshot.broker(leader) else { return BTreeMap::new() };
    let client_id = channels.fence.client_id(
        broker.config.node_id,
        broker.replica_manager.broker_epoch(),
        leader.id,
    );
    let Ok(response) = channels
        .to_leaders
        .call(leader, &client_id, VERSION, &WriteTxnMarkersRequest { markers })
        .await
    else {
        channels.fence.record_failure(leader.id);
        return BTreeMap::new();
    };

    let topics = response.markers.iter().flat_map(|marker| &marker.topics);
    let results = topics.flat_map(|topic| {
        topic.partitions.iter().map(|result| {
            (TopicPartition::new(&topic.name, result.partition_index), result.error_code)
        })
    });
    results.collect()
}

/// Appends a marker to partitions that this broker leads, and waits for its replication. `sender`
/// is the client id of the coordinator's broker. It is `None` if the coordinator is on this broker,
/// or if an admin client has sent the marker.
pub(crate) async fn write_markers(
    broker: &BrokerContext,
    marker: TxnMarker,
    partitions: BTreeSet<TopicPartition>,
    sender: Option<&str>,
) -> BTreeMap<TopicPartition, ErrorCode> {
    // Append all markers before waiting for any, so that they are replicated at the same time.
    let mut appended = Vec::with_capacity(partitions.len());
    for name in partitions {
        // Refuse a request that arrives after its own retry: its marker could end the producer's
        // next transaction.
        let is_current =
            sender.is_none_or(|sender| broker.transaction_channels.fence.admit(sender));
        let replication = if is_current {
            append_marker(broker, marker, &name).await
        } else {
            Err(ErrorCode::REQUEST_TIMED_OUT)
        };
        appended.push((name, replication));
    }

    let mut results = BTreeMap::new();
    for (name, replication) in appended {
        let result = match replication {
            Ok(replicated) => replicated.await,
            Err(code) => Err(code),
        };
        results.insert(name, result.err().unwrap_or(ErrorCode::NONE));
    }
    results
}

/// Returns a future that waits for the replication.
async fn append_marker(
    broker: &BrokerContext,
    marker: TxnMarker,
    name: &TopicPartition,
) -> Result<BoxFuture<'static, Result<(), ErrorCode>>, ErrorCode> {
    let partition = broker.replica_manager.partition(&name.topic, name.partition);
    let partition = partition
        .map_err(|code| broker.missing_replica_error(&name.topic, name.partition, code))?;

    // For this topic, the group coordinator writes the marker, because it must also apply or
    // discard the transaction's offsets.
    if name.topic == OFFSETS_TOPIC {
        partition.check_leader(-1)?;
        return Ok(Box::pin(broker.groups.write_marker(name.partition, marker).await.receive()));
    }
    if is_internal_topic(&name.topic) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }

    let now_ms = broker.clock.now_ms();
    let append = LeaderAppend {
        records: marker.to_batch(now_ms),
        origin: AppendOrigin::Coordinator,
        check: marker.check(),
        led_since: None,
        acks_all: true,
        now_ms,
        now: broker.replica_manager.now(),
    };
    let appended = partition.append(append).await.map_err(|rejection| rejection.code)?;

    let deadline = Instant::now() + REPLICATION_TIMEOUT;
    Ok(Box::pin(async move {
        timeout_at(deadline, partition.wait_for_replication(&appended))
            .await
            .unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT))
    }))
}
