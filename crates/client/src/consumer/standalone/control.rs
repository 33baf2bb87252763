//! [`ConsumerControl`]: pause, seek and close, from other tasks.

use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::{ConsumerHandle, StartAt};
use milena_metrics::Metrics;

use super::check_start;
use crate::clock::Clock;
use crate::error::{Error, Result};
use crate::meters::Meter;

/// Changes how a [`Consumer`](super::Consumer) reads its partitions, from any thread. No method waits.
#[derive(Clone, Debug)]
pub struct ConsumerControl {
    pub(crate) handle: ConsumerHandle,
    pub(crate) clock: Arc<Clock>,
    /// default.api.timeout.ms.
    pub(crate) timeout: Duration,
}

impl ConsumerControl {
    /// Stops returning records of a partition until it is [resumed](Self::resume). Keeps its position.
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
        check_start(partition, start, false)?;
        assigned(partition, self.handle.seek(partition, start))
    }

    /// Returns the offset of the next record that [`poll`](super::Consumer::poll) will return. None if the partition is not
    /// assigned, or its start offset is not known yet.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        if self.clock.process.is_forked() {
            return None;
        }
        self.handle.position(partition)
    }

    /// Returns the distance from the [position](Self::position) to the end of the partition at the last fetch. None before the
    /// first fetch.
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
    if is_assigned { Ok(()) } else { Err(Error::misuse(partition, "the partition is not assigned")) }
}
