//! [`GroupHistory`]: the recorded events of the group. Times count from the start of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time for which an application has had a partition, according to its callbacks or its reader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tenure {
    /// The member's machine.
    pub client: u32,
    /// The partition.
    pub partition: i32,
    /// When the application got the partition.
    pub from: Duration,
    /// When it gave the partition up, or ended.
    pub until: Option<Duration>,
    /// The offsets that it has handled, with the times.
    pub handled: Vec<(Duration, i64)>,
}

/// What a member has learned about a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitResponse {
    /// The commit may take effect at any time, or never.
    Unknown,
    /// The coordinator has accepted it. The response arrived at this time.
    Accepted(Duration),
    /// The coordinator has written nothing.
    Refused,
}

/// An offset in an OffsetCommit request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentCommit {
    /// When it was sent.
    pub at: Duration,
    /// The member's machine.
    pub client: u32,
    /// The generation or member epoch in the request.
    pub generation: i32,
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The response.
    pub response: CommitResponse,
}

/// The recorded events of the group.
#[derive(Debug, Clone, Default)]
pub struct GroupHistory {
    /// The machines of the members. Empty in a run without a group.
    pub clients: BTreeSet<u32>,
    /// All tenures, in the order of their beginnings.
    pub tenures: Vec<Tenure>,
    /// The assignments in the coordinator's responses: generation or member epoch, partition, and the member's machine.
    pub assigned: BTreeSet<(i32, i32, u32)>,
    /// Whether members use both protocols. A conversion of the group uses generations again, as in Kafka.
    pub is_mixed: bool,
    /// How many JoinGroup requests without a member id have had no response, by machine.
    pub unanswered_joins: BTreeMap<u32, usize>,
    /// All commits, in the order of sending.
    pub commits: Vec<SentCommit>,
    /// When a member has lost its partitions.
    pub losses: Vec<Duration>,
    /// What the applications got that they must never get.
    pub errors: Vec<String>,
}

impl GroupHistory {
    /// The tenures of a machine that have not ended.
    pub(crate) fn open_tenures(&mut self, client: u32) -> impl Iterator<Item = &mut Tenure> {
        self.tenures.iter_mut().filter(move |tenure| tenure.client == client && tenure.until.is_none())
    }
}
