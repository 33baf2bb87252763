//! Logs hanging transactions (KIP-664): open in a partition, but unknown to their coordinator. They
//! block `read_committed` consumers.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use milena_storage::TopicPartition;
use tokio::time::sleep;

use crate::metadata_cache::{BrokerInfo, TRANSACTION_STATE_TOPIC};
use crate::network::BROKER_CLIENT_ID;
use crate::node::context::BrokerContext;
use crate::tasks::MAX_TIMEOUT;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OpenTransaction {
    partition: TopicPartition,
    producer_id: i64,
    first_offset: i64,
}

/// Checks the open transactions once in each transaction.max.timeout.ms. A transaction is suspect
/// if two checks in a row find it open. Record timestamps cannot tell its age, because producers
/// choose them.
pub(crate) async fn report_hanging(broker: Arc<BrokerContext>) {
    let mut open = BTreeSet::new();
    let mut reported = BTreeSet::new();

    loop {
        sleep(broker.config.transactions.max_timeout.min(MAX_TIMEOUT)).await;

        // Ask only about transactions that were already open at the previous check.
        let mut unknown = Vec::new();
        let mut still_open = open_transactions(&broker).await;
        still_open
            .retain(|transaction| open.contains(transaction) && !reported.contains(transaction));
        for old in still_open {
            if is_known(&broker, &old).await == Some(false) {
                unknown.push(old);
            }
        }

        // Read them again, because a transaction may have ended while the coordinators were asked.
        open = open_transactions(&broker).await;
        reported.retain(|transaction| open.contains(transaction));

        for hanging in unknown.into_iter().filter(|transaction| open.contains(transaction)) {
            let OpenTransaction {
                partition: TopicPartition { topic, partition },
                producer_id,
                first_offset,
            } = &hanging;
            tracing::warn!(
                producer_id,
                "a hanging transaction blocks read_committed consumers: end it with `milena \
                 transactions abort --topic {topic} --partition {partition} --start-offset \
                 {first_offset}`"
            );
            reported.insert(hanging);
        }
    }
}

/// Returns the open transactions of the partitions that this broker leads.
async fn open_transactions(broker: &BrokerContext) -> BTreeSet<OpenTransaction> {
    let mut open = BTreeSet::new();
    for partition in broker.replica_manager.partitions() {
        // No transaction is holding back the consumers of this partition.
        if partition.last_stable_offset() == partition.high_watermark() {
            continue;
        }

        let found = partition.with_leader_log(|log| {
            let transactions =
                log.producer_state().producers().filter_map(|(producer_id, entry)| {
                    let first_offset = entry.current_txn_first_offset?;
                    Some(OpenTransaction {
                        partition: log.topic_partition().clone(),
                        producer_id,
                        first_offset,
                    })
                });
            transactions.collect::<Vec<_>>()
        });
        open.extend(found.await.unwrap_or_default());
    }

    open
}

/// Whether any coordinator knows the transaction, and so will end it. All coordinators are asked,
/// because the log does not have the transactional id. `None` if a coordinator is not available.
async fn is_known(broker: &BrokerContext, open: &OpenTransaction) -> Option<bool> {
    let snapshot = broker.metadata_cache.snapshot();
    let Some(topic) = snapshot.topic(TRANSACTION_STATE_TOPIC) else { return Some(false) };

    let coordinators: BTreeSet<i32> =
        topic.partitions().iter().map(|partition| partition.leader).collect();
    for coordinator in coordinators {
        if is_known_to(broker, snapshot.broker(coordinator)?, open).await? {
            return Some(true);
        }
    }
    Some(false)
}

async fn is_known_to(
    broker: &BrokerContext,
    coordinator: &BrokerInfo,
    open: &OpenTransaction,
) -> Option<bool> {
    let OpenTransaction { partition: name, producer_id, .. } = open.clone();
    if coordinator.id == broker.config.node_id {
        let listed = broker.transactions.list(move |known| {
            known.producer.id == producer_id && known.partitions.contains(&name)
        });
        return Some(!listed.await.ok()?.is_empty());
    }

    let pool = &broker.transaction_channels.to_coordinators;
    let list =
        ListTransactionsRequest { producer_id_filters: vec![producer_id], ..Default::default() };
    let mut listed = pool.call(coordinator, BROKER_CLIENT_ID, 0, &list).await.ok()?;
    if !listed.error_code.is_ok() {
        return None;
    }

    let Some(listed) = listed.transaction_states.pop() else { return Some(false) };

    let describe = DescribeTransactionsRequest { transactional_ids: vec![listed.transactional_id] };
    let described = pool.call(coordinator, BROKER_CLIENT_ID, 0, &describe).await.ok()?;
    let state = described.transaction_states.first()?;
    if !state.error_code.is_ok() {
        return None;
    }

    let has_partition = state
        .topics
        .iter()
        .any(|topic| topic.topic == name.topic && topic.partitions.contains(&name.partition));
    Some(has_partition)
}
