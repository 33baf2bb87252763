//! [`BatchOrigin`]: the way back from polled batches to their consumer.

use std::sync::Weak;

use super::FetchId;
use crate::cluster::TopicPartition;

/// The poll that has returned some batches. The application decodes records only after the poll has moved the position.
#[derive(Clone, Debug, Default)]
pub struct BatchOrigin {
    pub(super) buffer: Option<Weak<dyn StopPartition>>,
    pub(super) id: FetchId,
}

/// The consumer's buffer. It holds the batches, so they know it only by this trait.
pub(super) trait StopPartition: Send + Sync {
    fn stop_at(&self, id: FetchId, partition: &TopicPartition, offset: i64);
}

impl BatchOrigin {
    /// Moves the position back to a record that cannot be decoded, and stops the partition until a seek (consumer_27).
    ///
    /// Does nothing if the partition has had a seek or a new assignment since the poll.
    pub fn stop_at(&self, partition: &TopicPartition, offset: i64) {
        if let Some(buffer) = self.buffer.as_ref().and_then(Weak::upgrade) {
            buffer.stop_at(self.id, partition, offset);
        }
    }
}
