//! [`ConsumerControl`]: pause, seek and close from other tasks, and the lookups of partitions and
//! offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::{PartitionInfo, TopicPartition};
use milena_core::consumer::{ConsumerHandle, OffsetAndTimestamp, Offsets, PendingOffsets, StartAt};
use milena_core::metadata::{MetadataWait, check_topic_name};
use milena_metrics::Metrics;

use super::check_start_without_group;
use crate::clock::Clock;
use crate::error::{Error, Result};
use crate::metadata::{unless_login_fails, wait_for_topic};
use crate::meters::Meter;

/// Changes how a [`Consumer`](super::Consumer) reads its partitions, from any thread. No method
/// waits.
#[derive(Clone, Debug)]
pub struct ConsumerControl {
    pub(crate) handle: ConsumerHandle,
    pub(crate) clock: Arc<Clock>,
    /// default.api.timeout.ms.
    pub(crate) timeout: Duration,
}

impl ConsumerControl {
    /// Stops returning records of a partition until it is [resumed](Self::resume). Keeps its
    /// position.
    ///
    /// # Errors
    /// The partition is not assigned.
    pub fn pause(&self, partition: &TopicPartition) -> Result<()> {
        self.clock.process.check()?;
        assigned(partition, self.handle.pause(partition))
    }

    /// Continues with a paused partition at its position.
    ///
    /// # Errors
    /// The partition is not assigned.
    pub fn resume(&self, partition: &TopicPartition) -> Result<()> {
        self.clock.process.check()?;
        assigned(partition, self.handle.resume(partition))
    }

    /// Returns the paused partitions.
    pub fn paused(&self) -> Vec<TopicPartition> {
        if self.clock.process.is_forked() {
            return Vec::new();
        }
        self.handle.paused()
    }

    /// Continues reading a partition at `start`, even if it has failed before.
    ///
    /// # Errors
    /// The partition is not assigned, or the offset is negative.
    pub fn seek(&self, partition: &TopicPartition, start: StartAt) -> Result<()> {
        self.clock.process.check()?;
        check_start_without_group(partition, start)?;
        assigned(partition, self.handle.seek(partition, start))
    }

    /// Returns the offset of the next record that [`poll`](super::Consumer::poll) will return. None
    /// if the partition is not assigned, or its start offset is not known yet.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        if self.clock.process.is_forked() {
            return None;
        }
        self.handle.position(partition)
    }

    /// Returns the distance from the [position](Self::position) to the end of the partition at the
    /// last fetch. None before the first fetch.
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        if self.clock.process.is_forked() {
            return None;
        }
        self.handle.lag(partition)
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.meter().snapshot()
    }

    pub(crate) fn meter(&self) -> Meter<'_> {
        Meter::new(self.handle.client(), &self.clock)
    }

    /// Closes the consumer. Its `poll` then returns None, and its stream ends.
    pub fn close(&self) {
        if self.clock.process.is_forked() {
            return;
        }
        self.handle.close(self.clock.now());
    }
}

fn assigned(partition: &TopicPartition, is_assigned: bool) -> Result<()> {
    if is_assigned {
        Ok(())
    } else {
        Err(Error::misuse(partition, "the partition is not assigned"))
    }
}

impl ConsumerControl {
    pub(crate) async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.clock.process.check()?;

        let is_in_use = self.handle.has_partition_of(topic);
        let wait = MetadataWait::for_lookup(topic, is_in_use, self.clock.now() + self.timeout);
        Ok(wait_for_topic(self.handle.client(), &self.clock, wait).await?.partitions.clone())
    }

    pub(crate) async fn offsets_for(
        &self,
        starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        self.clock.process.check()?;
        let starts: BTreeMap<_, _> = starts.into_iter().collect();
        starts.keys().try_for_each(|partition| check_topic_name(&partition.topic))?;
        if let Some((partition, _)) = starts.iter().find(|(_, start)| **start == StartAt::Committed)
        {
            return Err(Error::misuse(
                partition,
                "partition leaders do not store committed offsets: call `GroupControl::committed`",
            ));
        }

        let pending = self.handle.find_offsets(starts, self.clock.now() + self.timeout);
        let found = self.wait_for(pending).await?;
        Ok(found.into_iter().map(|(partition, found)| (partition, found.offset)).collect())
    }

    pub(crate) async fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndTimestamp>> {
        self.clock.process.check()?;
        let times: BTreeMap<_, _> = times.into_iter().collect();
        times.keys().try_for_each(|partition| check_topic_name(&partition.topic))?;
        if let Some((partition, millis)) = times.iter().find(|(_, millis)| **millis < 0) {
            return Err(Error::misuse(partition, &format!("the timestamp {millis} is negative")));
        }

        self.wait_for(self.handle.find_times(times, self.clock.now() + self.timeout)).await
    }

    async fn wait_for(&self, pending: PendingOffsets) -> Result<Offsets> {
        unless_login_fails(self.handle.metadata(), pending).await?
    }
}
