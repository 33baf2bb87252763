//! [`ReplicationQueues`]: commands from partitions to the replication tasks.

use milena_protocol::Uuid;
use milena_storage::TopicPartition;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::replica::{AlterPartition, FollowedPartition};

/// Starts or stops fetching a partition.
#[derive(Debug)]
pub(super) enum FetchCommand {
    /// Fetch the partition from this leader only.
    Follow { leader: i32, partition: FollowedPartition },
    /// Stop fetching the partition.
    Unfollow(TopicPartition),
}

/// An ISR change to send to the controller.
#[derive(Debug, Clone)]
pub(super) struct AlterPartitionItem {
    pub(super) topic_id: Uuid,
    pub(super) partition: TopicPartition,
    pub(super) request: AlterPartition,
}

/// The senders of both queues. The channels need no size limit, because there is only one command
/// for each role change, and at most one pending ISR change for each partition.
#[derive(Debug, Clone)]
pub(super) struct ReplicationQueues {
    fetch: UnboundedSender<FetchCommand>,
    isr: UnboundedSender<AlterPartitionItem>,
}

/// Receivers of both queues.
#[derive(Debug)]
pub(super) struct ReplicationInbox {
    pub(super) fetch: UnboundedReceiver<FetchCommand>,
    pub(super) isr: UnboundedReceiver<AlterPartitionItem>,
}

impl ReplicationQueues {
    pub(super) fn new() -> (Self, ReplicationInbox) {
        let (fetch, fetch_inbox) = unbounded_channel();
        let (isr, isr_inbox) = unbounded_channel();
        (Self { fetch, isr }, ReplicationInbox { fetch: fetch_inbox, isr: isr_inbox })
    }

    /// Queues a command for the fetchers. Dropped if the broker has stopped.
    pub(super) fn send_fetch_command(&self, command: FetchCommand) {
        let _stopped = self.fetch.send(command);
    }

    pub(super) fn send_alter_partition(&self, change: AlterPartitionItem) {
        let _stopped = self.isr.send(change);
    }
}
