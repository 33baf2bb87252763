//! [`RunHistory`]: what happened to each line of the input, and what the fault did meanwhile.
//!
//! All of it comes from the cluster's journal, whose times are milliseconds since the start of the
//! run. So a fault needs no code to appear in a [`Story`]. It only has to be in the journal, as
//! each intercept and each downtime is.

use std::collections::BTreeMap;

use milena_broker::internal::ReadHistory;

/// A program that never reaches a commit gets a record again after each restart. A story keeps this
/// many events at each of its ends.
const KEPT_EVENTS: usize = 5;

/// The position of a line among those of all fed files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LineIndex(pub(crate) usize);

#[derive(Debug, Clone, Default)]
pub(crate) struct RunHistory {
    pub(crate) places: BTreeMap<LineIndex, InputPlace>,
    /// By topic and partition.
    pub(crate) reads: BTreeMap<(String, i32), ReadHistory>,
    /// Sorted by their start.
    pub(crate) faults: Vec<FaultEvent>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InputPlace {
    pub(crate) partition: (String, i32),
    pub(crate) offset: i64,
}

/// Something that the fault did, or an exit of the program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FaultEvent {
    pub(crate) description: String,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: Option<u64>,
    /// `None` if the program went on running.
    pub(crate) end: Option<ProcessEnd>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessEnd {
    Exit,
    /// The check has stopped it. With the number of that stop, if the report lists it.
    Stop(Option<usize>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StoryEvent {
    Delivered,
    DeliveredAgain,
    /// With the offset of the commit that has covered the record.
    Committed(i64),
    Fault(FaultEvent),
    /// Stands for this number of events in the middle of a long story.
    Omitted(usize),
}

/// What happened to the input of one missing result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Story {
    /// The text of the missing result.
    pub(crate) result: String,
    pub(crate) place: InputPlace,
    /// With their times, sorted.
    pub(crate) events: Vec<(u64, StoryEvent)>,
    /// For each delivery, how the process that has received it ended; `None` if it ran until the
    /// end of the run.
    pub(crate) deliveries: Vec<Option<ProcessEnd>>,
    /// Whether a later process has received the record again.
    pub(crate) is_redelivered_after_restart: bool,
    pub(crate) is_committed: bool,
}

impl RunHistory {
    pub(crate) fn story(&self, line: LineIndex, result: &str) -> Option<Story> {
        let place = self.places.get(&line)?;
        let reads = self.reads.get(&place.partition)?;

        let deliveries =
            reads.deliveries.iter().filter(|(_, offsets)| offsets.contains(&place.offset));
        let delivered_at: Vec<u64> = deliveries.map(|(at, _)| *at).collect();
        let first = delivered_at.first().copied();
        let last = delivered_at.last().copied();

        // Look only at commits after the last delivery. An earlier one evidently had no lasting
        // effect, for example because its transaction was aborted.
        let commit =
            reads.commits.iter().find(|(at, offset)| *offset > place.offset && Some(*at) >= last);

        // The story ends with the last process that has seen the record, because that process could
        // still have written its result.
        let until = match (last, commit) {
            (Some(last), _) => self.end_after(last).map_or(u64::MAX, |end| end.from_ms),
            (None, Some((at, _))) => *at,
            (None, None) => u64::MAX,
        };

        let mut events = Vec::new();
        for (index, at) in delivered_at.iter().enumerate() {
            let event = if index == 0 { StoryEvent::Delivered } else { StoryEvent::DeliveredAgain };
            events.push((*at, event));
        }
        events.extend(commit.map(|(at, offset)| (*at, StoryEvent::Committed(*offset))));

        for fault in self.faults.iter().filter(|fault| fault.from_ms <= until) {
            // Leave out faults that were over before the first delivery. For the end of a process,
            // take its start: the journal's downtime lasts until the next process is seen at work,
            // which is a moment after that process's first delivery.
            let over_at =
                if fault.end.is_some() { fault.from_ms } else { fault.to_ms.unwrap_or(u64::MAX) };
            if Some(over_at) >= first {
                events.push((fault.from_ms, StoryEvent::Fault(fault.clone())));
            }
        }
        events.sort_by_key(|(at, _)| *at);
        omit_middle(&mut events);

        let first_end = first.and_then(|at| self.end_after(at));
        Some(Story {
            result: result.to_owned(),
            place: place.clone(),
            events,
            deliveries: delivered_at.iter().map(|at| self.end_after(*at)?.end).collect(),
            is_redelivered_after_restart: first_end.is_some_and(|end| Some(end.from_ms) < last),
            is_committed: commit.is_some(),
        })
    }

    /// Whether any record was delivered twice.
    pub(crate) fn has_redelivery(&self) -> bool {
        let goes_back = |reads: &ReadHistory| {
            let mut consecutive = reads.deliveries.iter().zip(reads.deliveries.iter().skip(1));
            consecutive.any(|((_, earlier), (_, later))| later.start < earlier.end)
        };
        self.reads.values().any(goes_back)
    }

    pub(crate) fn process_ends(&self) -> impl Iterator<Item = ProcessEnd> {
        self.faults.iter().filter_map(|fault| fault.end)
    }

    fn end_after(&self, at: u64) -> Option<&FaultEvent> {
        self.faults.iter().find(|fault| fault.end.is_some() && fault.from_ms >= at)
    }
}

/// Shortens a long story to [`KEPT_EVENTS`] at each of its ends, and its commit.
fn omit_middle(events: &mut Vec<(u64, StoryEvent)>) {
    if events.len() <= 2 * KEPT_EVENTS + 1 {
        return;
    }

    let middle = KEPT_EVENTS..events.len() - KEPT_EVENTS;
    let commit = events[middle.clone()]
        .iter()
        .find(|(_, event)| matches!(event, StoryEvent::Committed(_)))
        .cloned();

    let (omitted_at, _) = events[middle.start];
    let omitted = StoryEvent::Omitted(middle.len() - usize::from(commit.is_some()));
    events.splice(middle, [(omitted_at, omitted)].into_iter().chain(commit));
}

/// Returns the story that leaves the least doubt: that of a record which was delivered only once,
/// if there is one.
pub(super) fn clearest(stories: &[Story]) -> Option<&Story> {
    stories.iter().min_by_key(|story| (story.deliveries.is_empty(), story.deliveries.len()))
}

/// For each listed stop, the number of these records that the stopped process had received.
///
/// A record that two processes have received counts for both. The first may have marked it as done,
/// or the second may have committed it too early, and the brokers cannot tell which. If most
/// records have passed through even more processes, the numbers point to no stop, and the result is
/// empty.
pub(super) fn records_by_stop(stories: &[Story]) -> BTreeMap<usize, u64> {
    let mut records = BTreeMap::<usize, u64>::new();
    for story in stories {
        for same_process in story.deliveries.chunk_by(|a, b| a == b) {
            if let Some(ProcessEnd::Stop(Some(number))) = same_process[0] {
                *records.entry(number).or_default() += 1;
            }
        }
    }

    if records.values().sum::<u64>() > 2 * stories.len() as u64 {
        records.clear();
    }
    records
}
