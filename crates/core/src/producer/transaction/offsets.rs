//! [`TransactionOffsets`]: the offsets that a transaction commits for a consumer group (KIP-447).

use std::fmt;
use std::sync::Arc;

use milena_protocol::Uuid;

use crate::cluster::TopicPartition;

/// The position of a consumer in a partition.
#[derive(Clone, Debug)]
pub struct ConsumedOffset {
    /// The partition.
    pub partition: TopicPartition,
    /// The id of the topic. [`Uuid::ZERO`] if it is not known.
    pub topic_id: Uuid,
    /// The offset of the next record.
    pub offset: i64,
    /// The leader epoch of the last record, if it is known.
    pub leader_epoch: Option<i32>,
    /// The text that the application stores with the offset.
    pub metadata: String,
}

type CommitCallback = Box<dyn Fn(&[ConsumedOffset]) + Send + Sync>;

/// Offsets with the membership under which their records were consumed.
pub struct TransactionOffsets {
    /// The group.
    pub group_id: Arc<str>,
    /// The generation or member epoch. −1 for a consumer that assigns its partitions itself.
    pub generation: i32,
    /// The member id.
    pub member_id: String,
    /// group.instance.id.
    pub instance_id: Option<String>,
    /// The offsets, sorted by partition.
    pub offsets: Vec<ConsumedOffset>,
    /// The driver calls this when the transaction is committed, before the application gets the result.
    pub on_commit: CommitCallback,
}

impl fmt::Debug for TransactionOffsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TransactionOffsets({}: {:?})", self.group_id, self.offsets)
    }
}
