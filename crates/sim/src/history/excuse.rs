//! [`Excuse`]: the reasons for which a checker may exempt a record from a check.

/// An event after which Kafka itself does not keep a guarantee. It excuses only the records, commits and transactions that it has affected,
/// never a whole run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// A leader has forgotten the producer after producer.id.expiration.ms.
    ProducerExpired,
    /// A leader has forgotten the producer, because retention, compaction or DeleteRecords had removed its batches.
    ProducerBatchesRemoved,
    /// The partition has lost committed records, with a disk or in an unclean election.
    LostRecords,
    /// Disk damage has changed the base offset of a batch, which no checksum covers, so its records have appeared at other offsets.
    BatchMoved,
    /// A producer that does not check the cluster id has sent a batch with the id from a former cluster, and again with a new id.
    UncheckedCluster,
    /// A coordinator's log has lost committed records, or the whole cluster was wiped.
    LostCoordinatorState,
    /// The topic was deleted and recreated.
    TopicRecreated,
    /// So many Metadata responses in a row have named a deleted topic that a consumer took it for a new one, and reset its positions.
    StaleTopicId,
    /// A coordinator without current metadata has refused a commit as if its topic had been deleted.
    TopicUnknownToCoordinator,
    /// The coordinator has deleted the offset after offsets.retention.minutes.
    OffsetExpired,
    /// The coordinator has deleted the empty group or converted it to the other protocol, so its generations start again.
    GroupRecreated,
    /// A coordinator has moved, and the new one lacks what the old one had only in its memory.
    CoordinatorMoved,
    /// A coordinator that did not know of its successor has refused the producer, and a lookup has named that broker.
    FormerCoordinator,
    /// A batch has arrived after the abort of its transaction, at a leader that does not verify batches with the coordinator.
    UnverifiedLateBatch,
    /// A proxy or a broker has closed the connection because of the size of a request.
    RequestTooLarge,
    /// The record has waited behind so many small batches that a healthy leader could not write them within delivery.timeout.ms.
    Backlog,
    /// A batch with an unknown result was refused as too large, so it had to be split. A leader cannot say whether it has a piece.
    SplitInDoubt,
    /// A batch with an unknown result has followed a refused one, so the producer had to confirm the leader that reported the gap.
    LeaderConfirmation,
    /// The proxy has sent the client an error that no broker would send there.
    InjectedError,
    /// The broker is too old for a request that the client needs.
    OldBroker,
    /// The client has a setting at the far end of its range.
    ExtremeSetting,
    /// The member's max.poll.interval.ms is too short for the round trips of its link, or for the rebalances of its group.
    ShortRebalanceTimeout,
    /// The run was abandoned because it was too expensive. This is the only excuse for a whole run, and it should stay very rare.
    StepBudget,
}
