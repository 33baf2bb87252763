//! [`BatchOrigin`]: the way back from polled batches to their consumer.

use std::sync::Weak;

use milena_protocol::Uuid;

use super::FetchId;
use crate::cluster::TopicPartition;

/// The poll that has returned some batches. The application decodes records only after the poll has moved the position.
#[derive(Clone, Debug, Default)]
pub struct BatchOrigin {
    pub(super) buffer: Option<Weak<dyn StopPartition>>,
    pub(super) id: FetchId,
}

/// The topic and the assignment from which a record was read. The default is that of an offset without a record.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordOrigin {
    pub(super) topic_id: Uuid,
    pub(super) id: FetchId,
}

impl RecordOrigin {
    pub(super) fn is_known(self) -> bool {
        self.id != FetchId::default()
    }
}

/// All origins are equal, so that a record equals the same record from another poll or consumer.
impl PartialEq for RecordOrigin {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for RecordOrigin {}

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
