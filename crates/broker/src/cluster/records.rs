//! Reads the records of a topic from the logs of its leaders, so that a test needs no consumer.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{Headers, Record, RecordBatches};

use super::{ClusterError, EmbeddedCluster, is_unavailable};
use crate::BrokerError;
use crate::replica_manager::Partition;
use crate::tasks::blocking;

/// The number of bytes in one read from a log.
const READ_BYTES: usize = 4 << 20;
/// The maximum size of a decompressed batch. Brokers refuse larger ones.
const MAX_BATCH_INFLATED: usize = 256 << 20;

/// A record in a partition's log. See [`EmbeddedCluster::records`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// The partition.
    pub partition: i32,
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    /// The key. It can be null.
    pub key: Option<Bytes>,
    /// The value. It can be null (a tombstone).
    pub value: Option<Bytes>,
    /// The headers in their original order.
    pub headers: Headers,
}

impl EmbeddedCluster {
    /// Returns the records of a topic below the high watermarks, sorted by partition and offset.
    ///
    /// That includes all records that were acknowledged with acks=all, also those of open and aborted transactions. Waits until each
    /// partition has a leader. Dropping the future has no effect.
    ///
    /// ```
    /// # use milena_broker::EmbeddedCluster;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), milena_broker::ClusterError> {
    /// let cluster = EmbeddedCluster::start().await?;
    /// cluster.create_topic("orders", 1, 3).await?;
    /// // Run the code under test here, with `cluster.bootstrap()`.
    /// assert!(cluster.records("orders").await?.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ClusterError::UnknownTopic`], [`ClusterError::UnreadableLog`], and [`ClusterError::TimedOut`] if a partition has no leader for 30 s.
    pub async fn records(&self, topic: &str) -> Result<Vec<StoredRecord>, ClusterError> {
        let count = self.registry.cluster_state().topics.get(topic).map(|topic| topic.partitions.len());
        let count = count.ok_or_else(|| ClusterError::UnknownTopic(topic.to_owned()))?;
        let mut records = Vec::new();
        for partition in (0..).take(count) {
            let leader = loop {
                if let Some(leader) = self.leader_replica(topic, partition) {
                    break leader;
                }
                let what = format!("a leader of {topic}-{partition}");
                self.wait(&what, |cluster| cluster.leader_replica(topic, partition).is_some()).await?;
            };
            let read = self.runtime.run(blocking(move || read_log(&leader, partition)));
            let unreadable =
                |source| ClusterError::UnreadableLog { topic: topic.to_owned(), partition, source };
            records.extend(read.await.map_err(|_| BrokerError::Cancelled)?.map_err(unreadable)?);
        }
        Ok(records)
    }

    /// Returns the leader's replica, once its high watermark includes the records that former leaders have acknowledged.
    fn leader_replica(&self, topic: &str, partition: i32) -> Option<Arc<Partition>> {
        let leader = self.leader(topic, partition)?;
        let context = Arc::clone(self.brokers.lock().get(&leader)?.context());
        let replica = context.replica_manager.partition(topic, partition).ok()?;
        let is_leader = !is_unavailable(&context) && replica.check_leader(-1).is_ok();
        (is_leader && replica.knows_high_watermark()).then_some(replica)
    }
}

/// Reads a log from its start to its high watermark. Blocking.
fn read_log(replica: &Partition, partition: i32) -> Result<Vec<StoredRecord>, Box<dyn Error + Send + Sync>> {
    let view = replica.view();
    let (start, end) = (view.log.log_start_offset(), view.high_watermark);
    let (mut next_offset, mut records) = (start, Vec::new());
    while next_offset < end {
        let read = view.log.read(next_offset, READ_BYTES, end, true)?;
        if read.next_offset <= next_offset {
            return Err(format!("the log ends at offset {next_offset}, expected {end}").into());
        }
        next_offset = read.next_offset;
        for batch in RecordBatches::new(read.records) {
            let batch = batch?;
            if batch.is_control() {
                continue;
            }
            for record in batch.records(MAX_BATCH_INFLATED)? {
                let Record { offset, timestamp, key, value, headers } = record?;
                // After DeleteRecords, the log can start inside of a batch.
                if offset >= start {
                    records.push(StoredRecord { partition, offset, timestamp, key, value, headers });
                }
            }
        }
    }
    view.check().map_err(|_| "the leader changed during the read: try again")?;
    Ok(records)
}
