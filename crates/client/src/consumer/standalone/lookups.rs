//! Looks up partitions and offsets, for consumers with and without a group.

use std::collections::BTreeMap;
use std::task::Poll;

use milena_core::cluster::{PartitionInfo, TopicPartition};
use milena_core::consumer::{OffsetAndTimestamp, Offsets, PendingOffsets, StartAt};
use milena_core::metadata::{MetadataError, MetadataWait};
use milena_protocol::ErrorCode;

use super::ConsumerControl;
use crate::error::{Error, Result};
use crate::metadata::unless_refused;

impl ConsumerControl {
    pub(crate) async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.clock.process.check()?;
        let (clock, metadata) = (&self.clock, self.handle.metadata());
        let deadline = clock.now() + self.timeout;
        let mut wait = MetadataWait::new(topic, None, deadline);
        let known = metadata.view().version;
        loop {
            let changed = metadata.listen();
            let outcome = wait.poll(metadata, clock.now());
            let view = metadata.view_full();
            if let Poll::Ready(outcome) = outcome {
                outcome.map_err(|error| Error::of_metadata(&error, &view))?;
                return Ok(view.cluster.topic(topic).map_or_else(Vec::new, |topic| topic.partitions.clone()));
            }
            // Like Kafka's consumer, this one does not wait for a topic that does not exist. But an answer from before
            // this call may be outdated.
            let error = view.topic_errors.get(topic).filter(|_| view.version > known);
            if let Some(&code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) = error {
                let topic = topic.into();
                return Err(Error::of_metadata(&MetadataError::Topic { topic, code }, &view));
            }
            let _ = self.handle.client().until(deadline, changed).await;
        }
    }

    pub(crate) async fn offsets_for(
        &self,
        starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        self.clock.process.check()?;
        let starts: BTreeMap<_, _> = starts.into_iter().collect();
        if let Some((partition, _)) = starts.iter().find(|(_, start)| **start == StartAt::Committed) {
            return Err(Error::misuse(
                partition,
                "leaders know no committed offsets: call `GroupControl::committed`",
            ));
        }
        let found = self.wait_for(self.handle.find_offsets(starts, self.clock.now() + self.timeout)).await?;
        Ok(found.into_iter().map(|(partition, found)| (partition, found.offset)).collect())
    }

    pub(crate) async fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndTimestamp>> {
        self.clock.process.check()?;
        let times: BTreeMap<_, _> = times.into_iter().collect();
        if let Some((partition, millis)) = times.iter().find(|(_, millis)| **millis < 0) {
            return Err(Error::misuse(partition, &format!("the timestamp {millis} is negative")));
        }
        self.wait_for(self.handle.find_times(times, self.clock.now() + self.timeout)).await
    }

    async fn wait_for(&self, pending: PendingOffsets) -> Result<Offsets> {
        unless_refused(self.handle.metadata(), pending).await?
    }
}
