//! What the journal records. Only data: the report derives its findings from it.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use milena_protocol::{ErrorCode, Uuid};
use serde::{Deserialize, Serialize};

/// Milliseconds since the journal started.
pub(crate) type Millis = u64;

/// A client as the brokers see it: all connections with the same client.id and library.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientName {
    /// Its client.id.
    pub id: String,
    /// The name of its library (KIP-511). Empty if the client has not sent it, unless its assignor
    /// shows that it is kafkajs.
    pub library: String,
    /// The version of its library. Empty if the client has not sent it.
    pub version: String,
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.id.is_empty() { "a client without a client.id" } else { &self.id })?;
        match (self.library.as_str(), self.version.as_str()) {
            ("", _) => Ok(()),
            (library, "") => write!(f, " ({library})"),
            (library, version) => write!(f, " ({library} {version})"),
        }
    }
}

/// A client's position in the journal's list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ClientIndex(pub(crate) usize);

/// A partition. The topic's id keeps a deleted topic apart from a new one with its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct JournalPartition {
    pub(crate) topic: Uuid,
    pub(crate) number: i32,
}

/// A request of a client, or its part for one partition.
#[derive(Debug, Clone)]
pub(crate) struct JournalEvent {
    pub(crate) at: Millis,
    /// `None` for the records of [`EmbeddedCluster::produce`](crate::EmbeddedCluster::produce).
    pub(crate) client: Option<ClientIndex>,
    pub(crate) broker: i32,
    pub(crate) action: ClientAction,
}

/// What a client has done.
#[derive(Debug, Clone)]
pub(crate) enum ClientAction {
    Append(SeenAppend),
    /// The broker has not appended a batch.
    Refusal {
        partition: JournalPartition,
        records: u64,
        acks: i16,
        code: ErrorCode,
    },
    Fetch(SeenFetch),
    Commit(SeenCommit),
    /// The client has asked for committed offsets, or its position was out of range. Its next
    /// position is not the result of a seek.
    PositionLookup,
    EndTransaction {
        producer_id: i64,
    },
}

/// A batch that a leader has appended.
#[derive(Debug, Clone)]
pub(crate) struct SeenAppend {
    pub(crate) partition: JournalPartition,
    pub(crate) offsets: RangeInclusive<i64>,
    /// The epochs in which this broker has led without interruption. A batch with another epoch at
    /// these offsets is another batch.
    pub(crate) epochs: RangeInclusive<i32>,
    pub(crate) acks: i16,
    /// Negative without idempotence.
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    pub(crate) is_transactional: bool,
    /// The broker had the batch already, and has appended nothing.
    pub(crate) is_duplicate: bool,
    /// The timestamp of the first record.
    pub(crate) created_at_unix_ms: i64,
    pub(crate) response: SeenResponse,
}

/// The response to an append, at the time of the journal's copy.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SeenResponse {
    pub(crate) status: ResponseStatus,
    /// Differs for each connection of the journal.
    pub(crate) connection: usize,
    /// Its number on that connection.
    pub(crate) number: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ResponseStatus {
    /// The response may still be sent, or the client expects none.
    #[default]
    Pending,
    /// The response has no error, and was written to a connection that the client had not closed.
    Acknowledged,
    /// The response has an error.
    Failed,
    /// The connection has ended without it.
    Lost,
}

impl SeenAppend {
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.response.status == ResponseStatus::Acknowledged
    }

    /// Whether the client has a reason to send the records again.
    pub(crate) fn is_in_doubt(&self) -> bool {
        matches!(self.response.status, ResponseStatus::Failed | ResponseStatus::Lost)
    }

    pub(crate) fn records(&self) -> u64 {
        self.offsets.end().abs_diff(*self.offsets.start()) + 1
    }
}

/// The offsets `from..to` were sent to a client. Without records, only a change of its position is
/// recorded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeenFetch {
    pub(crate) partition: JournalPartition,
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) reads_committed: bool,
}

/// An offset that the coordinator has accepted.
#[derive(Debug, Clone)]
pub(crate) struct SeenCommit {
    pub(crate) group: Arc<str>,
    pub(crate) partition: JournalPartition,
    pub(crate) offset: i64,
    /// False for a tool that resets offsets, and for a consumer that assigns its partitions itself.
    pub(crate) is_by_member: bool,
}

/// A member of a group.
#[derive(Debug, Clone)]
pub(crate) struct SeenMember {
    pub(crate) group: String,
    pub(crate) client: ClientIndex,
    pub(crate) first_seen_at: Millis,
    pub(crate) seen_at: Millis,
    /// `None` if it joined before the journal started.
    pub(crate) session_timeout_ms: Option<u64>,
    /// False if it has left, stays in its group on purpose, or was removed by the cluster for a
    /// test.
    pub(crate) must_leave: bool,
    /// Whether the client has closed the connection of the member's last request.
    pub(crate) has_hung_up: bool,
}

/// A decision of the controller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeenLeader {
    pub(crate) at: Millis,
    pub(crate) partition: JournalPartition,
    pub(crate) leader: i32,
    pub(crate) is_internal: bool,
}

/// The brokers or clients that a fault keeps from working. The time of such a fault is not the
/// client's stall.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FaultScope {
    /// A careful client could go on.
    Nothing,
    /// The requests to these brokers.
    Brokers(Vec<i32>),
    /// The requests to a broker whose host is silent, so that clients learn of it only by a
    /// timeout.
    BlackHole(i32),
    /// The requests to a broker that is killed, stopped or paused. Healing does not end this: only
    /// a restart or a resume does.
    NotRunning(i32),
    AllBrokers,
    /// All clients: their program is killed, and is not at work again yet.
    Crash,
    /// The clients with this client.id.
    Client(String),
}

impl FaultScope {
    pub(crate) fn brokers(&self) -> &[i32] {
        match self {
            Self::Brokers(ids) => ids,
            Self::BlackHole(id) | Self::NotRunning(id) => std::slice::from_ref(id),
            Self::Nothing | Self::AllBrokers | Self::Crash | Self::Client(_) => &[],
        }
    }
}

/// A fault, including a broker that is down or paused.
#[derive(Debug, Clone)]
pub(crate) struct SeenFault {
    pub(crate) what: String,
    pub(crate) scope: FaultScope,
    pub(crate) from: Millis,
    pub(crate) to: Option<Millis>,
}

/// A client, and whether it is still there.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeenClient {
    pub(crate) name: ClientName,
    pub(crate) first_request_at: Millis,
    pub(crate) is_connected: bool,
    /// Whether the client has no connection left, and closed the last one itself.
    pub(crate) has_ended: bool,
    /// The broker that it has asked for metadata last.
    pub(crate) metadata_broker: Option<i32>,
}

/// A copy of the journal.
#[derive(Debug, Clone, Default)]
pub(crate) struct JournalCopy {
    pub(crate) now: Millis,
    pub(crate) started_at_unix_ms: i64,
    /// The number of entries that did not fit.
    pub(crate) dropped: u64,
    /// Indexed by [`ClientIndex`].
    pub(crate) clients: Vec<SeenClient>,
    /// Sorted by time, like the leaders.
    pub(crate) events: Vec<JournalEvent>,
    pub(crate) leaders: Vec<SeenLeader>,
    pub(crate) members: Vec<SeenMember>,
    pub(crate) faults: Vec<SeenFault>,
}

/// What a client does with a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ClientRole {
    Writer,
    Reader,
}

/// The sum of a client's appends to a partition, or of its fetches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Work {
    pub(crate) client: ClientIndex,
    pub(crate) role: ClientRole,
    pub(crate) partition: JournalPartition,
    /// The number of appends, or of responses with records.
    pub(crate) count: u64,
    pub(crate) first_at: Millis,
    pub(crate) last_at: Millis,
    pub(crate) broker: i32,
    /// A writer's acks.
    pub(crate) acks: i16,
    /// A reader's next offset; −1 if it has not fetched since its program was restarted.
    pub(crate) position: i64,
    /// The offset at which a reader last began to read: its first one, or the one to which it went
    /// back.
    pub(crate) started_from: Option<i64>,
    /// How often a reader went back to the same offset as the time before.
    pub(crate) rereads: u64,
    /// The highest offset that a reader has committed.
    pub(crate) committed: i64,
    /// When it first committed that offset. A reader that is busy with one large fetch shows its
    /// progress only here.
    pub(crate) committed_at: Option<Millis>,
}

/// A group or a transactional id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CoordinatorKey {
    Group(Arc<str>),
    Transaction(String),
}

/// The last successful commit of a group, or end of a transaction.
#[derive(Debug, Clone)]
pub(crate) struct LastCommit {
    pub(crate) of: CoordinatorKey,
    pub(crate) client: ClientIndex,
    pub(crate) broker: i32,
    pub(crate) at: Millis,
}

/// What the clients are doing, without the history.
#[derive(Debug, Clone, Default)]
pub(crate) struct JournalStatus {
    pub(crate) now: Millis,
    pub(crate) clients: Vec<SeenClient>,
    pub(crate) work: Vec<Work>,
    pub(crate) commits: Vec<LastCommit>,
    pub(crate) requests: RequestCounts,
    pub(crate) last_rejection: Option<Arc<str>>,
    pub(crate) last_unsupported_request: Option<Arc<str>>,
}

/// How many requests the clients have sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestCounts {
    /// Requests of any kind.
    pub total: u64,
    /// Batches that a leader has appended.
    pub writes: u64,
    /// Fetches that returned records, counted for each partition.
    pub fetches: u64,
    /// Offset commits that were accepted outside of a transaction.
    pub commits: u64,
    /// Transactions that a client has committed or aborted.
    pub transactions: u64,
    /// Attempts to commit a transaction that the coordinator had already aborted.
    pub late_transaction_commits: u64,
    /// Connections that a broker could not serve, for example because of a wrong security protocol
    /// or password. They are not in `total`.
    pub rejections: u64,
}
