//! [`OffsetEvent`]: the events that every [`Handling`](super::Handling) mode must handle.

use super::origin::RecordAge;
use crate::consumer::{FetchPosition, StartAt};

/// Something that may change which records count as handled. Events of an earlier assignment or of
/// a deleted topic never get this far.
#[derive(Clone, Copy, Debug)]
pub(super) enum OffsetEvent<'a> {
    /// A poll has moved the position to `end`.
    Polled {
        /// The [commit limit](super::position::ReadPosition::commit_limit) before this poll.
        previous_limit: Option<FetchPosition>,
        end: FetchPosition,
        /// The offset after the last record, or `None` if the poll only skipped transaction
        /// markers.
        records_end: Option<i64>,
    },
    /// The program asks for more records, or calls `mark_handled`.
    PolledAgain,
    /// The program stores the record before `end`.
    Stored { end: FetchPosition, metadata: &'a str, age: RecordAge },
    /// The program seeks. The position has not moved yet, and `Moved` follows.
    Seeking(StartAt),
    /// The program rewinds. The position has not moved yet, and `Moved` follows.
    Rewinding,
    /// The topic was deleted and recreated. `Moved` follows.
    TopicReplaced,
    /// The position has moved without passing a record to the program. It is unknown while the
    /// target of a seek is being looked up.
    Moved,
    /// The records from this position on will be delivered again, or are no longer in the log.
    TakenBack(FetchPosition),
    /// The program commits this position.
    CommitSent(FetchPosition),
    /// The group has this position, and the program has neither sought nor committed a lower one
    /// since.
    CommitConfirmed(FetchPosition),
}
