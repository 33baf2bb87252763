//! [`OffsetWindow`]: the records of a partition from the oldest unfinished one on, and the position
//! that may be committed.
//!
//! The window orders records as the polls have returned them, not by offset. So gaps in the offsets
//! need no care, whether they come from compaction, transactions, retention or a seek.

use std::collections::VecDeque;

use crate::consumer::records::{ConsumerRecord, ConsumerRecords, Cursor, HandledPosition};
use crate::error::Result;

/// The index of a record in its window, counted from the first record that ever entered it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place(u64);

impl Place {
    pub(super) fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the number of records from this one up to `end`, which is not included.
    pub(super) fn count_until(self, end: Self) -> u64 {
        end.0.saturating_sub(self.0)
    }
}

#[derive(Debug)]
struct Entry<T> {
    /// The position that may be committed once this record and all earlier ones are finished. None
    /// if the partition has moved back before this record, so that it will be delivered again.
    position: Option<HandledPosition>,
    /// None when the record is finished.
    work: Option<T>,
}

/// `T` is the caller's state of an unfinished record.
#[derive(Debug)]
pub(super) struct OffsetWindow<T> {
    entries: VecDeque<Entry<T>>,
    first: Place,
    /// The poll whose records have not all entered the window. They stay compressed until there is
    /// room.
    polled: Option<(ConsumerRecords, Cursor)>,
    /// The offset at which the last poll has ended.
    polled_until: i64,
    /// The new position before which all records are finished, until the caller takes it.
    advanced_to: Option<HandledPosition>,
}

impl<T> OffsetWindow<T> {
    pub(super) fn new() -> Self {
        Self {
            entries: VecDeque::new(),
            first: Place(0),
            polled: None,
            polled_until: 0,
            advanced_to: None,
        }
    }

    /// Whether the last poll has more records for [`admit`](Self::admit).
    pub(super) fn has_polled(&self) -> bool {
        self.polled.is_some()
    }

    /// Takes the next poll of the partition. All records of the previous one must have entered the
    /// window.
    pub(super) fn set_polled(&mut self, records: ConsumerRecords) {
        debug_assert!(self.polled.is_none(), "the rest of a poll would be skipped");

        // After a seek back, a truncation or a reset, the same offsets are delivered again.
        // Finishing the old records must not commit those offsets.
        if records.from < self.polled_until {
            for position in self.entries.iter_mut().map(|entry| &mut entry.position) {
                position.take_if(|position| position.offset > records.from);
            }
            self.advanced_to.take_if(|position| position.offset > records.from);
        }

        self.polled_until = records.next_offset;
        self.polled = Some((records, Cursor::default()));
    }

    /// Decodes the next polled record, and adds it as unfinished. None at the end of the poll.
    /// After an error, the partition has stopped.
    #[inline]
    pub(super) fn admit(
        &mut self,
        to_work: impl FnOnce(ConsumerRecord) -> T,
    ) -> Result<Option<Place>> {
        let Some((records, cursor)) = &mut self.polled else { return Ok(None) };
        match cursor.next(records) {
            Some(Ok(record)) => {
                let place = self.end();
                let position = Some(record.position_after());
                self.entries.push_back(Entry { position, work: Some(to_work(record)) });
                Ok(Some(place))
            }
            Some(Err(error)) => {
                self.polled = None;
                Err(error)
            }
            None => {
                // Transaction markers can follow the last record. They need no work, so extend that
                // record's position to the end of the poll. If all records are finished already,
                // the end can be committed at once.
                let last = match self.entries.back_mut() {
                    Some(entry) => &mut entry.position,
                    None => &mut self.advanced_to,
                };
                *last = Some(records.position_after());
                self.polled = None;
                Ok(None)
            }
        }
    }

    fn index_of(&self, place: Place) -> Option<usize> {
        usize::try_from(place.0.checked_sub(self.first.0)?).ok()
    }

    /// Returns the state of an unfinished record.
    pub(super) fn get_mut(&mut self, place: Place) -> Option<&mut T> {
        let index = self.index_of(place)?;
        self.entries.get_mut(index)?.work.as_mut()
    }

    /// Marks a record as finished. None if it was finished before.
    #[inline]
    pub(super) fn finish(&mut self, place: Place) -> Option<T> {
        let index = self.index_of(place)?;
        let work = self.entries.get_mut(index)?.work.take();

        while let Some(entry) = self.entries.pop_front_if(|entry| entry.work.is_none()) {
            self.first = self.first.next();
            self.advanced_to = entry.position.or(self.advanced_to);
        }

        work
    }

    /// Returns the position that may be committed, if it has moved since the last call.
    pub(super) fn take_advance(&mut self) -> Option<HandledPosition> {
        self.advanced_to.take()
    }

    /// The place of the oldest unfinished record, or [`end`](Self::end).
    pub(super) fn first(&self) -> Place {
        self.first
    }

    /// The place of the next record that enters.
    pub(super) fn end(&self) -> Place {
        Place(self.first.0 + self.entries.len() as u64)
    }

    pub(super) fn oldest(&self) -> Option<&T> {
        self.entries.front()?.work.as_ref()
    }

    /// The number of records, including the finished ones after an unfinished one.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}
