//! [`ConsumerHistory`]: what the programs with consumers have done, and what the brokers have sent
//! to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use milena::consumer::StartAt;
use milena_protocol::Uuid;

use super::excuse::Excuse;
use super::processors::{ProcessorRules, WorkStep};
use super::producers::Failure;

/// A topic's name and a partition's number.
pub type Partition = (&'static str, i32);

/// The partition of an event that concerns the whole consumer.
pub const NO_PARTITION: Partition = ("", -1);

/// The index of a consumer in [`ConsumerHistory::consumers`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConsumerId(pub usize);

impl ConsumerId {
    const PREFIX: &str = "reader-";

    /// The client.id, by which the wire observer knows the consumer's requests.
    pub(crate) fn client_id(self) -> String {
        format!("{}{}", Self::PREFIX, self.0)
    }

    pub(crate) fn parse(client_id: &str) -> Option<Self> {
        client_id.strip_prefix(Self::PREFIX)?.parse().ok().map(Self)
    }
}

/// The index of an event in [`ConsumerHistory::events`]. It orders events that have the same time.
pub type EventId = usize;

/// How a program has given up a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Its `revoked` callback has ended.
    Revoked,
    /// Its `lost` callback has ended, or its reader has got no more records.
    Lost,
    /// It has dropped the reader or the assignment, or its `assigned` callback has failed.
    Dropped,
}

/// What a member has learned about a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitResponse {
    /// The commit may take effect at any time, or never.
    Unknown,
    /// The coordinator has accepted it. The response arrived before this event.
    Accepted(EventId),
    /// The coordinator has written nothing.
    Refused,
    /// The coordinator has answered that it does not know the topic.
    UnknownTopic,
}

/// Something that a program has done, or that the wire observer has seen on its connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The program has got the partition: from its own `assign`, or from its group.
    Assigned(StartAt),
    /// The program has got a reader for the partition.
    GotReader,
    /// The program no longer has the partition.
    Released(Release),
    /// A seek has returned `Ok`.
    Sought(StartAt),
    /// The program has paused or resumed the partition.
    Paused(bool),
    /// A poll has returned the record at this offset.
    Returned(i64),
    /// The work on the record of this [`Returned`](Self::Returned) event has succeeded.
    Handled(EventId),
    /// The position at the end of the run.
    Position(i64),
    /// The program asks for the committed offset.
    AsksForCommitted,
    /// A poll has returned this error.
    Failed(Failure),
    /// A commit has returned this error.
    CommitFailed(Failure),
    /// A commit has returned `Ok`. It was called before the event `called`, and must cover the
    /// records before `offset`.
    Confirmed {
        /// The first event after the call.
        called: EventId,
        /// The offset after the last handled record.
        offset: i64,
    },
    /// A close with enough time in a healthy cluster has returned. It must have committed the
    /// partition, or left the group.
    Closed {
        /// The first event after the call.
        called: EventId,
    },
    /// A fetch response has no records for the consumer at these offsets.
    Passed {
        /// The offsets.
        offsets: Range<i64>,
        /// Whether the log has nothing there, not even a marker or an aborted record.
        is_hole: bool,
    },
    /// A fetch of this offset has got OFFSET_OUT_OF_RANGE.
    OutOfRange(i64),
    /// ListOffsets has returned an offset, or -1.
    Listed {
        /// The timestamp in the request.
        timestamp: i64,
        /// The offset in the response.
        offset: i64,
    },
    /// OffsetForLeaderEpoch has returned this end, or -1.
    EpochEnd(i64),
    /// OffsetFetch has returned this offset, or -1. The request was sent before the event.
    LookedUp(i64, EventId),
    /// An OffsetCommit request has this offset.
    Commit(i64, CommitResponse),
    /// The coordinator has accepted a heartbeat that was sent before this event.
    Alive(EventId),
    /// A request leaves the group.
    Leaves,
    /// A step of a processor. For it, [`Handled`](Self::Handled) means that the record and all
    /// earlier ones are finished.
    Work(WorkStep),
}

/// A step of a consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerEvent {
    /// The time since the start of the run.
    pub at: Duration,
    /// The consumer.
    pub consumer: ConsumerId,
    /// The partition, or [`NO_PARTITION`].
    pub partition: Partition,
    /// What has happened.
    pub step: Step,
}

/// A partition that a program has now.
#[derive(Debug, Clone, Default)]
pub struct Owned {
    /// The event of the assignment or of the last seek.
    pub since: EventId,
    /// The offset after the last handled record since then.
    pub handled: Option<i64>,
    /// Whether the coordinator has accepted no commit of `handled` yet.
    pub is_uncommitted: bool,
    /// The consumer's position. It is only known at the end of a run.
    pub position: Option<i64>,
}

/// One consumer, from its start to the end of its process.
#[derive(Debug, Clone, Default)]
pub struct ConsumerState {
    /// Its machine.
    pub machine: u32,
    /// When it started.
    pub started_at: Duration,
    /// Its settings.
    pub settings: BTreeMap<&'static str, String>,
    /// Whether a setting may keep it from all progress.
    pub is_extreme: bool,
    /// The topics that it reads. Empty when it has ended.
    pub topics: Vec<&'static str>,
    /// The settings of its processor, if it has one.
    pub processor: Option<ProcessorRules>,
    /// The number of records that its processor has polled and not finished.
    pub unfinished: usize,
    /// Its partitions.
    pub owned: BTreeMap<Partition, Owned>,
    /// When its group has last refused it with an error.
    pub refused_at: Option<Duration>,
    /// The size of the largest batch that it has got, after decompression.
    pub largest_batch: usize,
    /// The records that brokers have sent to it: partition, offset, timestamp and content hash.
    pub served: BTreeSet<(Partition, i64, i64, u64)>,
}

impl ConsumerState {
    /// The value of a setting, if it is set.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// Whether it is a member of the group.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.settings.contains_key("group.id")
    }

    /// Whether enable.auto.commit is on.
    #[must_use]
    pub fn has_auto_commit(&self) -> bool {
        self.is_member() && self.setting("enable.auto.commit") != Some("false")
    }

    /// Whether only stored offsets count as handled.
    #[must_use]
    pub fn stores_offsets(&self) -> bool {
        self.setting("enable.auto.offset.store") == Some("false") || self.processor.is_some()
    }

    /// auto.offset.reset.
    #[must_use]
    pub fn offset_reset(&self) -> &str {
        self.setting("auto.offset.reset").unwrap_or(if self.is_member() {
            "latest"
        } else {
            "none"
        })
    }
}

/// The recorded events of all consumers and members.
#[derive(Debug, Clone, Default)]
pub struct ConsumerHistory {
    /// The consumers, in the order of their starts.
    pub consumers: Vec<ConsumerState>,
    /// All events, in order.
    pub events: Vec<ConsumerEvent>,
    /// The ids that the side topic has had.
    pub side_topic_ids: BTreeSet<Uuid>,
    /// The content hashes of the records that were sent to the side topic.
    pub side_topic_digests: BTreeSet<u64>,
    /// The excuses that the consumers have needed to count as settled at the end.
    pub settling_excuses: Vec<Excuse>,
    /// Whether brokers may lack a version of OffsetCommit that a consumer needs.
    pub has_old_commits: bool,
    /// The number of machines that have no running consumer, or that will close theirs once more.
    pub changing_machines: usize,
    /// What the programs have noticed themselves, such as a call that misses its deadline.
    pub violations: Vec<String>,
}

impl ConsumerHistory {
    /// Adds an event.
    pub fn push(
        &mut self,
        at: Duration,
        consumer: ConsumerId,
        partition: Partition,
        step: Step,
    ) -> EventId {
        self.events.push(ConsumerEvent { at, consumer, partition, step });
        self.events.len() - 1
    }
}
