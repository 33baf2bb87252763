//! [`Report`] and its parts, with their text.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::cluster::scenario::PlayedScenario;
use crate::faults::journal::ClientName;

/// The lost records, duplicates and stalls of a cluster's clients. See
/// [`EmbeddedCluster::report`](crate::EmbeddedCluster::report).
///
/// Times that end with `_ms` are milliseconds since the journal started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The overall result of the findings and the gaps.
    pub verdict: Verdict,
    /// When the journal started, in milliseconds since the epoch.
    pub started_at_unix_ms: i64,
    /// The time that the report covers.
    pub duration_ms: u64,
    /// The scenarios that were played.
    pub scenarios: Vec<PlayedScenario>,
    /// The findings, those that fail first.
    pub findings: Vec<Finding>,
    /// Evidence that is missing. A report with a gap does not pass.
    pub gaps: Vec<String>,
    /// The clients that wrote, read or committed.
    pub clients: Vec<ClientSummary>,
    /// What happened when.
    pub timeline: Timeline,
}

/// The result of a report, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// No finding fails, and no client stalled.
    Passed,
    /// No finding fails, but a client stalled.
    Slow,
    /// A scenario met no traffic that it could hurt.
    #[default]
    NotTested,
    /// No finding fails, but evidence is missing.
    Incomplete,
    /// A finding fails.
    Failed,
}

/// One thing that went wrong for one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// What went wrong.
    pub kind: FindingKind,
    /// Whether it fails a check.
    pub fails: bool,
    /// The client, if the cluster knows it.
    pub client: Option<ClientName>,
    /// The number of records or keys. Milliseconds for [`FindingKind::Stalled`] and
    /// [`FindingKind::LeftOpen`].
    pub count: u64,
    /// What happened, in one sentence.
    pub summary: String,
    /// What the requests show of the cause.
    pub cause: Option<String>,
    /// Whether the cause is a guess. Its text says so too.
    pub is_guess: bool,
    /// The change that fixes it, with the setting's name in the client's library.
    pub advice: Option<String>,
    /// Where and when it happened; at most 100 places.
    pub evidence: Vec<Evidence>,
}

/// The kind of a [`Finding`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FindingKind {
    /// Records that were acknowledged, or received with acks=0, and not kept.
    Lost,
    /// A group has committed past records that were never sent to any client.
    Skipped,
    /// Keys of an input never reached the output.
    Missing,
    /// Records were written again after a lost response, or keys are more often in the output than
    /// in the input.
    Duplicated,
    /// A client did not work although the cluster could serve it.
    Stalled,
    /// A transaction blocked readers, or a member ended without leaving.
    LeftOpen,
    /// A scenario met no traffic that it could hurt.
    NotTested,
}

/// A place of a [`Finding`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Evidence {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The first and the last offset.
    pub offsets: Option<(i64, i64)>,
    /// When it began.
    pub from_ms: Option<u64>,
    /// When it ended.
    pub to_ms: Option<u64>,
}

/// What a client did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientSummary {
    /// Its name.
    pub name: ClientName,
    /// The records that were appended for it.
    pub records_written: u64,
    /// The offsets that were sent to it, including markers.
    pub offsets_read: u64,
    /// The offsets that it committed.
    pub commits: u64,
    /// The acks of its last write: 0, 1, or −1 for all.
    pub acks: Option<i16>,
    /// Whether it writes with a producer id.
    pub is_idempotent: bool,
    /// Whether it writes in transactions.
    pub is_transactional: bool,
    /// Whether it reads with `isolation.level=read_committed`.
    pub reads_committed: bool,
}

/// The faults, the leaders and the rates of the clients over time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Timeline {
    /// The length of a step in `rates`.
    pub step_ms: u64,
    /// The faults, sorted by their start.
    pub faults: Vec<FaultSpan>,
    /// The first leader of each partition, and each change. Without internal topics.
    pub leaders: Vec<LeaderChange>,
    /// The rate of each client.
    pub rates: Vec<ClientRate>,
}

/// The time of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultSpan {
    /// Its description.
    pub description: String,
    /// Its brokers. Empty if it is not about certain brokers.
    pub brokers: Vec<i32>,
    /// When it began.
    pub from_ms: u64,
    /// When it ended; `None` if it is still active.
    pub to_ms: Option<u64>,
}

/// A new leader of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeaderChange {
    /// When the controller decided it.
    pub at_ms: u64,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The broker, or −1 for none.
    pub leader: i32,
}

/// The records of a client in each step of a [`Timeline`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientRate {
    /// The client.
    pub client: ClientName,
    /// The records that were appended for it.
    pub records_written: Vec<u64>,
    /// The offsets that were sent to it.
    pub offsets_read: Vec<u64>,
}

impl Report {
    /// Whether the report has passed: no finding fails, all scenarios were tested, and no evidence
    /// is missing.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.verdict <= Verdict::Slow
    }

    /// Fails a test unless the report [is clean](Self::is_clean).
    ///
    /// # Panics
    /// With the text of the report, if it is not clean.
    #[track_caller]
    pub fn assert_clean(&self) {
        assert!(self.is_clean(), "the cluster's report is not clean:\n{self}");
    }

    /// Returns the findings and the gaps as lines of text, without the verdict.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let findings: Vec<String> = self.findings.iter().map(Finding::to_string).collect();
        let gaps = self.gaps.iter().map(|gap| format!("Evidence is missing: {gap}."));
        findings.iter().flat_map(|finding| finding.lines()).map(str::to_owned).chain(gaps).collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self
            .scenarios
            .iter()
            .map(|played| format!("{} (seed {})", played.scenario, played.seed))
            .collect();
        let title = if names.is_empty() { "no scenario".to_owned() } else { names.join(", ") };

        write!(f, "{title:<26} {}", self.verdict)?;
        self.lines().iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Passed => "passed",
            Self::Slow => "passed, but slow",
            Self::NotTested => "not tested",
            Self::Incomplete => "incomplete",
            Self::Failed => "FAILED",
        })
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)?;
        match (&self.cause, &self.advice) {
            (Some(cause), Some(advice)) => write!(f, "\n{cause} {advice}"),
            (Some(text), None) | (None, Some(text)) => write!(f, "\n{text}"),
            (None, None) => Ok(()),
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)?;
        match self.offsets {
            Some((first, last)) if first == last => write!(f, ", offset {first}"),
            Some((first, last)) => write!(f, ", offsets {first} to {last}"),
            None => Ok(()),
        }
    }
}
