//! Runs all short sequences of events against a naive model, which keeps the state of each single offset.
//!
//! The search is breadth first and merges equal states, so a failure prints a shortest history.

use std::collections::HashSet;

use super::*;

const EVENTS_MAX: usize = 6;
/// The log has the offsets 0 to 5. The group has committed 1, and offset 2 is a transaction marker.
const LOG_END: i64 = 6;
const FIRST_COMMIT: i64 = 1;
const MARKER: i64 = 2;

#[derive(Clone, Copy, Debug)]
enum Event {
    /// The partition is revoked, and assigned again.
    Assigned(StartAt),
    /// A poll passes this many offsets.
    Polled(i64),
    Handled,
    /// The program stores the oldest record that it holds, which may be from before any other event.
    Stored,
    Sought(StartAt),
    /// This also ends the lookup of a seek.
    Reset(i64),
    Rewound,
    /// The first record of the last poll cannot be decoded.
    Stopped,
    /// The program commits this offset, or else what it has handled.
    CommitSent(Option<i64>),
    /// The oldest commit succeeds. A commit that fails is one that is never confirmed.
    CommitConfirmed,
    TopicReplaced,
}

const EVENTS: [Event; 18] = [
    Event::Assigned(StartAt::Committed),
    Event::Assigned(StartAt::Offset(3)),
    Event::Polled(1),
    Event::Polled(2),
    Event::Handled,
    Event::Stored,
    Event::Sought(StartAt::Offset(0)),
    Event::Sought(StartAt::Offset(4)),
    Event::Sought(StartAt::End),
    Event::Reset(0),
    Event::Reset(5),
    Event::Rewound,
    Event::Stopped,
    Event::CommitSent(None),
    Event::CommitSent(Some(0)),
    Event::CommitSent(Some(4)),
    Event::CommitConfirmed,
    Event::TopicReplaced,
];

/// Returns the set of the records before an offset, with one bit for each.
fn before(offset: i64) -> u8 {
    ((1 << offset) - 1) & !(1 << MARKER)
}

/// The offset after a record, or that of a commit, with the topic and the newest id at its time.
type Dated = (i64, Uuid, FetchId);

/// What the program has done in the current assignment and topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Model {
    position: Option<i64>,
    /// The records that were handled or skipped since their last delivery.
    done: u8,
    in_work: u8,
    /// The records before the offsets that the program has named in commits.
    named: u8,
    /// The records that the program must still declare as handled before commits are required to reach the position.
    owed: u8,
    /// Whether the program has chosen a start or committed a lower offset, and has declared nothing as handled since.
    is_held_back: bool,
    /// The target of the last seek, until a reset or a named commit moves to an earlier offset.
    seek_target: Option<i64>,
    /// The start of the last poll, until the next event.
    last_poll: Option<i64>,
    /// In transactions: where an abort returns to, and the seek that waits for the commit.
    abort_to: Option<i64>,
    waiting_seek: Option<StartAt>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    offsets: PartitionOffsets,
    model: Model,
    assignment: FetchId,
    last_id: FetchId,
    topic_id: Uuid,
    group_offset: i64,
    held_records: Vec<Dated>,
    /// Held records whose offsets now belong to other records.
    truncated_records: Vec<Dated>,
    commits: Vec<Dated>,
}

impl World {
    fn new(handling: Handling) -> Self {
        let mut world = Self { topic_id: Uuid([1; 16]), group_offset: FIRST_COMMIT, ..Self::default() };
        world.offsets.converted(handling);
        world.assign(StartAt::Committed);
        world
    }

    /// Returns None if the event cannot happen now.
    fn apply(&mut self, event: Event) -> Option<()> {
        let (handling, last_poll) = (self.offsets.handling, self.model.last_poll.take());
        match (event, handling) {
            (Event::Assigned(start), _) => self.assign(start),
            (Event::Polled(count), _) => self.poll(count)?,
            (Event::Handled, Handling::Transaction) => {
                self.offsets.batch_ended();
                self.model.in_work = 0;
            }
            (Event::Handled, _) => {
                self.offsets.handled();
                if handling == Handling::NextPoll {
                    self.model.done |= std::mem::take(&mut self.model.in_work);
                    (self.model.owed, self.model.is_held_back) = (0, false);
                }
            }
            (Event::Stored, _) => self.store()?,
            (Event::Sought(start), _) => {
                if self.offsets.seek_requested(start) {
                    self.seek(start);
                } else {
                    self.model.waiting_seek = Some(start);
                }
            }
            (Event::Reset(offset), _) => {
                self.offsets.reset(FetchPosition::new(offset), &mut self.last_id);
                if Some(offset) < self.model.position {
                    self.truncated_records.extend(self.held_records.iter().filter(|(end, ..)| *end > offset));
                }
                let model = &mut self.model;
                model.seek_target = model.seek_target.min(Some(offset));
                if model.abort_to == model.position && model.in_work == 0 || model.abort_to > Some(offset) {
                    model.abort_to = Some(offset);
                }
                (model.position, model.done) = (Some(offset), model.done | before(offset));
            }
            (Event::Rewound, Handling::Librdkafka { .. })
            | (Event::CommitSent(Some(_)), Handling::Transaction | Handling::Processor) => return None,
            (Event::Rewound, _) => self.rewind(),
            (Event::Stopped, _) => {
                self.offsets.stopped(FetchPosition::new(last_poll?));
                self.model.position = last_poll;
                self.model.in_work &= before(last_poll?);
            }
            (Event::CommitSent(_), Handling::Transaction) => self.commit_transaction()?,
            (Event::CommitSent(named), _) => self.send_commit(named)?,
            (Event::CommitConfirmed, _) => {
                let (offset, topic_id, id) = take_first(&mut self.commits)?;
                self.offsets.commit_confirmed(FetchPosition::new(offset), topic_id, id);
                if topic_id == self.topic_id {
                    self.group_offset = offset;
                }
            }
            (Event::TopicReplaced, _) => {
                (self.topic_id, self.group_offset) = (Uuid([self.topic_id.0[0] + 1; 16]), 0);
                self.offsets.topic_found(self.topic_id, Some(FetchPosition::new(0)));
                let Model { is_held_back, waiting_seek, .. } = self.model;
                self.model = Model {
                    position: Some(0),
                    abort_to: Some(0),
                    is_held_back,
                    waiting_seek,
                    ..Model::default()
                };
            }
        }
        Some(())
    }

    fn assign(&mut self, start: StartAt) {
        self.assignment = self.last_id.advance();
        self.offsets =
            PartitionOffsets::assigned(self.offsets.handling, self.assignment, start, self.topic_id);
        if self.offsets.position().is_none() {
            self.offsets.commit_fetched(Some(self.group_offset));
            self.offsets.reset(FetchPosition::new(self.group_offset), &mut self.last_id);
        }
        let offset = start.offset().unwrap_or(self.group_offset);
        let is_held_back = start != StartAt::Committed && self.offsets.handling.stores_offsets();
        self.model = Model {
            position: Some(offset),
            abort_to: Some(offset),
            done: before(offset),
            is_held_back,
            ..Model::default()
        };
    }

    fn poll(&mut self, count: i64) -> Option<()> {
        let from = self.model.position.filter(|from| from + count <= LOG_END)?;
        let (end, model) = (from + count, &mut self.model);
        let records_end = (from..end).rfind(|offset| *offset != MARKER).map(|last| last + 1);
        self.offsets.polled(FetchPosition::new(end), records_end);
        let records = before(end) & !before(from);
        (model.position, model.last_poll) = (Some(end), Some(from));
        if self.offsets.handling == (Handling::Librdkafka { stores_on_delivery: true }) {
            model.done |= records;
            return Some(());
        }
        (model.done, model.in_work, model.owed) =
            (model.done & !records, model.in_work | records, model.owed | records);
        if self.offsets.handling.stores_offsets() {
            let RecordOrigin { topic_id, id } = self.offsets.origin();
            self.held_records.extend(records_end.map(|end| (end, topic_id, id)));
        }
        Some(())
    }

    fn store(&mut self) -> Option<()> {
        let (end, topic_id, id) = take_first(&mut self.held_records)?;
        self.offsets.stored(FetchPosition::new(end), "", RecordOrigin { topic_id, id });
        let model = &mut self.model;
        // librdkafka stores whichever offset the program names.
        let is_truncated =
            self.truncated_records.contains(&(end, topic_id, id)) && !self.offsets.handling.is_librdkafka();
        if topic_id == self.topic_id && id >= self.assignment && !is_truncated {
            (model.done, model.in_work) = (model.done | before(end), model.in_work & !before(end));
            if self.offsets.handling.is_librdkafka() {
                model.named |= before(end);
            }
            if id == self.last_id && Some(end) <= model.position {
                model.owed &= !before(end);
                model.is_held_back &= model.named != 0 || model.position.map(before) != Some(before(end));
            }
        }
        Some(())
    }

    fn seek(&mut self, start: StartAt) {
        self.offsets.sought(self.last_id.advance(), start, self.topic_id);
        let model = &mut self.model;
        // In a transaction, the records in work that an abort would not deliver again are lost. `check` finds them.
        (model.position, model.abort_to, model.waiting_seek) = (start.offset(), start.offset(), None);
        model.seek_target = start.offset();
        model.done |= before(start.offset().unwrap_or(LOG_END));
        model.is_held_back |= self.offsets.handling.stores_offsets();
    }

    fn rewind(&mut self) {
        let handling = self.offsets.handling;
        self.offsets.rewound(self.last_id.advance(), handling == Handling::Processor);
        let model = &mut self.model;
        // Outside transactions, any position is correct as long as it skips no unhandled record.
        model.position = if handling == Handling::Transaction {
            model.abort_to
        } else {
            offset_of(self.offsets.position())
        };
        if !handling.stores_offsets() {
            (model.in_work, model.owed, model.waiting_seek) = (0, 0, None);
        }
    }

    fn send_commit(&mut self, named: Option<i64>) -> Option<()> {
        let offset = named.or(offset_of(self.offsets.committable_by_reader()))?;
        let model = &mut self.model;
        if named.is_some() {
            model.seek_target = model.seek_target.min(named);
            (model.named, model.is_held_back) = (model.named | before(offset), true);
        } else if self.offsets.handling == Handling::NextPoll {
            model.done |= std::mem::take(&mut model.in_work);
        }
        self.offsets.commit_sent(FetchPosition::new(offset), self.topic_id);
        self.commits.push((offset, self.topic_id, self.last_id));
        Some(())
    }

    fn commit_transaction(&mut self) -> Option<()> {
        let position = self.offsets.uncommitted().or(self.offsets.unsaved_start(false))?;
        let seek = self.offsets.transaction_committed(position, self.topic_id, self.last_id);
        assert_eq!(seek, self.model.waiting_seek);
        let model = &mut self.model;
        (model.done, model.in_work, model.abort_to) =
            (model.done | std::mem::take(&mut model.owed), 0, model.position);
        self.group_offset = position.offset;
        if let Some(start) = seek {
            self.seek(start);
        }
        Some(())
    }

    /// Returns the promise that is broken.
    fn check(&self) -> Result<(), &'static str> {
        let (model, handling) = (&self.model, self.offsets.handling);
        let commit = offset_of(match handling {
            // Any other commit of a transaction includes the results of its records.
            Handling::Transaction => self.offsets.unsaved_start(true),
            _ => self.offsets.committable(),
        });
        let passed = commit.map_or(0, before) & !model.named;
        let must_reach_position = match handling {
            Handling::Librdkafka { stores_on_delivery } => stores_on_delivery && model.last_poll.is_some(),
            Handling::Transaction => false,
            _ => model.owed == 0 && !model.is_held_back,
        };
        if offset_of(self.offsets.position()) != model.position {
            Err("the position is wrong (invariant 3, or a call had no effect)")
        } else if model.position < model.seek_target {
            Err("a rewind has undone a seek")
        } else if passed & !model.done != 0 {
            Err("a commit passes an unhandled record (invariant 1)")
        } else if passed & model.in_work != 0 {
            Err("a commit covers a record in work (invariant 2)")
        } else if must_reach_position && commit < model.position {
            Err("all is handled, but the commit does not reach the position (invariant 4)")
        } else if model.position.is_some_and(|position| passed & !before(position) != 0) {
            Err("a commit passes records that the program wants again")
        } else if model.position.map_or(0, before) & !(model.done | model.owed | model.named) != 0 {
            Err("the position has passed a record that was never delivered")
        } else {
            Ok(())
        }
    }
}

fn take_first(queue: &mut Vec<Dated>) -> Option<Dated> {
    (!queue.is_empty()).then(|| queue.remove(0))
}

/// Returns a shortest history that breaks a promise.
fn find_violation(handling: Handling) -> Option<String> {
    let (mut seen, mut level) = (HashSet::new(), vec![(World::new(handling), Vec::new())]);
    for length in 1..=EVENTS_MAX {
        for (world, history) in std::mem::take(&mut level) {
            for event in EVENTS {
                let mut next = world.clone();
                if next.apply(event).is_none() {
                    continue;
                }
                if let Err(promise) = next.check() {
                    return Some(format!("{promise} after {history:?} and {event:?}: {next:?}"));
                }
                if length < EVENTS_MAX && seen.insert(next.clone()) {
                    level.push((next, [&history[..], &[event]].concat()));
                }
            }
        }
    }
    None
}

#[test]
#[ignore = "second tier: it is slow"]
fn consumer_83_model_of_handling_by_the_next_poll() {
    assert_eq!(find_violation(Handling::NextPoll), None);
}

#[test]
#[ignore = "second tier: it is slow"]
fn consumer_82_model_of_stored_offsets() {
    assert_eq!([Handling::Store, Handling::Processor].map(find_violation), [None, None]);
}

#[test]
fn transactions_16_model_of_handling_by_transactions() {
    assert_eq!(find_violation(Handling::Transaction), None);
}

#[test]
#[ignore = "second tier: it is slow"]
fn rdkafka_62_model_of_the_rules_of_librdkafka() {
    for stores_on_delivery in [false, true] {
        assert_eq!(find_violation(Handling::Librdkafka { stores_on_delivery }), None);
    }
}

/// In the model, a transaction commits at once. Here its start turns out to be beyond the log while the commit is in flight.
#[test]
fn transactions_80_commit_of_a_start_does_not_undo_a_reset() {
    let World { mut offsets, topic_id, last_id, .. } = World::new(Handling::Transaction);
    offsets.reset(FetchPosition::new(0), &mut last_id.clone());
    offsets.transaction_committed(FetchPosition::new(FIRST_COMMIT), topic_id, last_id);
    assert_eq!((offsets.uncommitted(), offset_of(offsets.unsaved_start(true))), (None, Some(0)));
}
