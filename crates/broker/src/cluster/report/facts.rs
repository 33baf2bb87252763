//! [`ReportInput`]: all that findings are derived from, and the parts that all findings share.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::advice::{AdviceKind, advice};
use super::logs::LogSummary;
use super::types::{Evidence, Finding, FindingKind};
use crate::cluster::scenario::PlayedScenario;
use crate::faults::journal::{
    ClientAction, ClientIndex, ClientName, FaultScope, JournalCopy, JournalEvent, JournalPartition,
    Millis, SeenAppend, SeenFetch,
};

const MAX_EVIDENCE: usize = 100;
/// The number of places in the text of a finding.
const MAX_NAMED_PLACES: usize = 3;

/// What the caller expects.
#[derive(Debug, Clone, Default)]
pub(super) struct Expectations {
    /// Pairs of an input and an output topic.
    pub(super) keys: Vec<(String, String)>,
    pub(super) is_exactly_once: bool,
    pub(super) max_stall: Option<Duration>,
}

/// The input of the report. It has no clock and no access to the cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct ReportInput {
    pub(super) journal: JournalCopy,
    /// Lacks the partitions of deleted topics, and those that could not be read.
    pub(super) logs: BTreeMap<JournalPartition, LogSummary>,
    pub(super) scenarios: Vec<PlayedScenario>,
    pub(super) expected: Expectations,
}

impl ReportInput {
    pub(super) fn appends(&self) -> impl Iterator<Item = (&JournalEvent, &SeenAppend)> {
        self.journal.events.iter().filter_map(|event| match &event.action {
            ClientAction::Append(append) => Some((event, append)),
            _ => None,
        })
    }

    pub(super) fn fetches(&self) -> impl Iterator<Item = (&JournalEvent, &SeenFetch)> {
        self.journal.events.iter().filter_map(|event| match &event.action {
            ClientAction::Fetch(fetch) => Some((event, fetch)),
            _ => None,
        })
    }

    pub(super) fn name(&self, client: ClientIndex) -> ClientName {
        self.journal.clients.get(client.0).map(|client| client.name.clone()).unwrap_or_default()
    }

    /// Converts a timestamp to the journal's time.
    pub(super) fn time_of(&self, unix_ms: i64) -> Millis {
        u64::try_from(unix_ms.saturating_sub(self.journal.started_at_unix_ms)).unwrap_or(0)
    }

    /// Whether a client, or with `None` any client, was made to crash in this time.
    pub(super) fn has_crashed(
        &self,
        client: Option<ClientIndex>,
        from: Millis,
        to: Millis,
    ) -> bool {
        self.journal.faults.iter().any(|fault| {
            let is_crash = match &fault.scope {
                FaultScope::Crash => true,
                FaultScope::Client(id) => client.is_none_or(|client| self.name(client).id == *id),
                _ => false,
            };
            is_crash && fault.from <= to && fault.to.is_none_or(|end| end >= from)
        })
    }

    pub(super) fn place(
        &self,
        partition: JournalPartition,
        offsets: Option<Range<i64>>,
        at: Option<Millis>,
    ) -> Evidence {
        Evidence {
            topic: self.logs.get(&partition).map(|log| log.topic.clone()).unwrap_or_default(),
            partition: partition.number,
            offsets: offsets.map(|offsets| (offsets.start, offsets.end - 1)),
            from_ms: at,
            to_ms: at,
        }
    }
}

/// Sorts places, and joins those whose offsets follow each other.
pub(super) fn join_places(mut places: Vec<Evidence>) -> Vec<Evidence> {
    places.sort_by(|a, b| {
        (&a.topic, a.partition, a.offsets).cmp(&(&b.topic, b.partition, b.offsets))
    });

    // `joined` is the earlier place. If the closure returns true, `next` has been merged into it
    // and is removed.
    places.dedup_by(|next, joined| {
        let is_same_partition = (&next.topic, next.partition) == (&joined.topic, joined.partition);
        match (&mut joined.offsets, next.offsets) {
            (Some((_, last)), Some((first, next_last)))
                if is_same_partition && first <= *last + 1 =>
            {
                *last = next_last.max(*last);
            }
            (None, None) if is_same_partition => {}
            _ => return false,
        }

        joined.to_ms = joined.to_ms.max(next.to_ms);
        true
    });

    places
}

/// Names the first places.
pub(super) fn name_places(places: &[Evidence]) -> String {
    let mut names: Vec<String> =
        places.iter().take(MAX_NAMED_PLACES).map(Evidence::to_string).collect();
    if places.len() > MAX_NAMED_PLACES {
        let more = (places.len() - MAX_NAMED_PLACES) as u64;
        names.push(format!("and {}", count_of(more, "more place")));
    }
    names.join("; ")
}

/// Formats a count with its noun, as in `1 record` and `2 records`.
pub(super) fn count_of(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

pub(super) fn seconds(time: Millis) -> String {
    format!("{}.{} s", time / 1_000, time % 1_000 / 100)
}

impl Finding {
    pub(super) fn new(
        kind: FindingKind,
        client: Option<ClientName>,
        count: u64,
        summary: String,
    ) -> Self {
        let fails = matches!(kind, FindingKind::Lost | FindingKind::Skipped | FindingKind::Missing);
        Self {
            kind,
            fails,
            client,
            count,
            summary,
            cause: None,
            is_guess: false,
            advice: None,
            evidence: Vec::new(),
        }
    }

    /// Sets the evidence, of which only the first [`MAX_EVIDENCE`] places are kept.
    pub(super) fn at(mut self, mut places: Vec<Evidence>) -> Self {
        places.truncate(MAX_EVIDENCE);
        self.evidence = places;
        self
    }

    pub(super) fn failing(self, fails: bool) -> Self {
        Self { fails, ..self }
    }

    pub(super) fn because(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }

    /// Like [`because`](Self::because), for a text that says "probably".
    pub(super) fn probably(self, cause: impl Into<String>) -> Self {
        Self { is_guess: true, ..self.because(cause) }
    }

    pub(super) fn with_advice(self, advice_kind: AdviceKind) -> Self {
        Self { advice: advice(advice_kind, self.client.as_ref()).map(str::to_owned), ..self }
    }
}
