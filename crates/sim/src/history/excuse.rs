//! [`Excuse`]: the reasons for which a checker may exempt a record from a check.

/// An event after which a guarantee cannot be kept, by any client or by Kafka itself. It excuses
/// only the records, commits and transactions that it has affected, never a whole run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// A leader has forgotten the producer after producer.id.expiration.ms.
    ProducerExpired,
    /// A leader has forgotten the producer, because retention, compaction or DeleteRecords had
    /// removed its batches.
    ProducerBatchesRemoved,
    /// A coordinator without current metadata has refused a commit as if its topic had been
    /// deleted.
    TopicUnknownToCoordinator,
    /// The coordinator has deleted the offset after offsets.retention.minutes.
    OffsetExpired,
    /// The coordinator has deleted the empty group or converted it to the other protocol, so its
    /// generations start again.
    GroupRecreated,
    /// A coordinator has moved, and the new one lacks what the old one had only in its memory.
    CoordinatorMoved,
    /// A coordinator that did not know of its successor has refused the producer, and a lookup has
    /// named that broker.
    FormerCoordinator,
    /// A static member has started again without a rebalance. As in Kafka, it gets its old
    /// assignment, even if that is not balanced. Before JoinGroup 9, its group then has no leader
    /// that would notice a new partition (KAFKA-13435).
    ReusedAssignment,
    /// The member has no partitions, because its group keeps refusing it with an error. The check
    /// of errors judges that error.
    RefusedMember,
    /// A follower has fetched later than delete.retention.ms, so it has kept a record whose
    /// tombstone it has never seen.
    MissedTombstone,
    /// A damaged disk has left a gap in the leader's log. A follower keeps the records that it
    /// already has in that range.
    GapInLeader,
    /// Retention has passed a consumer's position, and its reset has reached a new leader that
    /// still had older segments.
    PositionRemoved,
    /// Responses that no client has received may have used up the deliveries of a share group's
    /// record.
    UnseenDeliveries,
    /// A JoinGroup without a member id has had no response. If it arrives late, no coordinator can
    /// tell it from that of a newer instance.
    LateJoin,
    /// A transaction has timed out while its offsets were on their way, because its program was
    /// frozen or the coordinator's clock has jumped. The group's coordinator then refuses their
    /// epoch, which is fatal.
    OffsetsAfterTimeout,
    /// Since its last commit, the program has done something that can make a call fail, such as
    /// sending a record that is too large.
    OwnMistake,
    /// The group has rebalanced since the member's last commit, which can fail a commit or abort a
    /// transaction.
    Rebalance,
    /// A batch has arrived after the abort of its transaction, at a leader that does not verify
    /// batches with the coordinator.
    UnverifiedLateBatch,
    /// A proxy or a broker has closed the connection because of the size of a request.
    RequestTooLarge,
    /// The record has waited behind so many small batches that a healthy leader could not write
    /// them within delivery.timeout.ms.
    Backlog,
    /// A batch with an unknown result was refused as too large, so it had to be split. A leader
    /// cannot say whether it has a piece.
    SplitInDoubt,
    /// A batch with an unknown result has followed a refused one, so the producer had to confirm
    /// the leader that reported the gap.
    LeaderConfirmation,
    /// The proxy has sent the client an error that no broker would send there.
    InjectedError,
    /// The broker is too old for a request that the client needs.
    OldBroker,
    /// The client has a setting at the far end of its range.
    ExtremeSetting,
    /// The member's max.poll.interval.ms is too short for the round trips of its link, or for the
    /// rebalances of its group.
    ShortRebalanceTimeout,
    /// The thread of a processor was blocked for so long that it had no time left to give up this
    /// partition in order.
    BlockedThread,
    /// The run was abandoned because it was too expensive. This is the only excuse for a whole run,
    /// and it should stay very rare.
    StepBudget,
}
