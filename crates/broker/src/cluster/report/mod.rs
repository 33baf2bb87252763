//! [`Report`]: the lost records, duplicates and stalls of a cluster's clients.
//!
//! [`ReportRequest`] copies the journal, and then reads the logs of the leaders. Together they form
//! the `ReportInput`. All findings come from the pure function `derive_report`. A finding must
//! never blame a correct client, so each rule reports only what the cluster can know.

mod advice;
mod derivation;
mod facts;
mod left_open;
mod logs;
mod reads;
mod stalls;
#[cfg(test)]
mod tests;
mod types;
mod writes;

use std::collections::BTreeSet;
use std::future::IntoFuture;
use std::time::Duration;

use milena_protocol::Uuid;

use self::derivation::derive_report;
use self::facts::{Expectations, ReportInput};
use self::logs::LogSummary;
use super::{ClusterError, EmbeddedCluster};
use crate::faults::journal::{ClientAction, JournalPartition};
use crate::metadata_cache::is_internal_topic;
use crate::tasks::blocking;

pub use self::types::{
    ClientRate, ClientSummary, Evidence, FaultSpan, Finding, FindingKind, LeaderChange, Report,
    Timeline, Verdict,
};
pub use crate::faults::journal::ClientName;

/// See [`EmbeddedCluster::report`].
#[derive(Debug)]
#[must_use = "a report is made when it is awaited"]
pub struct ReportRequest<'a> {
    cluster: &'a EmbeddedCluster,
    expected: Expectations,
}

impl EmbeddedCluster {
    /// Makes a report of all that happened since the [journal started](Self::start_journal).
    /// Without a journal, the report does not pass.
    ///
    /// It reads the logs of all topics, and waits up to 30 s if a partition has no leader. It fails
    /// with [`ClusterError::UnknownTopic`] if an input of
    /// [`expect_keys`](ReportRequest::expect_keys) does not exist.
    pub fn report(&self) -> ReportRequest<'_> {
        ReportRequest { cluster: self, expected: Expectations::default() }
    }
}

impl ReportRequest<'_> {
    /// Expects each key of the topic `input` in the topic `output`, and not more often. Only
    /// committed records count.
    ///
    /// A key that is in the output less often than in the input is a [gap](Report::gaps): its other
    /// records may be lost.
    pub fn expect_keys(mut self, input: &str, output: &str) -> Self {
        self.expected.keys.push((input.to_owned(), output.to_owned()));
        self
    }

    /// Makes records that were written twice fail the report.
    ///
    /// On its own, this finds only the duplicates of a producer's retries. Output that a service
    /// writes again after it has reprocessed its input is seen only with
    /// [`expect_keys`](Self::expect_keys).
    pub fn exactly_once(mut self) -> Self {
        self.expected.is_exactly_once = true;
        self
    }

    /// Makes a longer stall fail the report.
    ///
    /// Only pauses that end count, so a consumer that hangs for good passes. Before the report,
    /// [wait for its group](EmbeddedCluster::wait_for_group) with `members` and `caught_up`.
    pub fn max_stall(mut self, limit: Duration) -> Self {
        self.expected.max_stall = Some(limit);
        self
    }

    async fn run(self) -> Result<Report, ClusterError> {
        let Self { cluster, expected } = self;
        if let Some((input, _)) =
            expected.keys.iter().find(|(input, _)| cluster.partition_count(input).is_none())
        {
            return Err(ClusterError::UnknownTopic(input.clone()));
        }

        for (_, output) in &expected.keys {
            let only_committed = true;
            cluster.wait_for_pending_writes(output, only_committed).await;
        }

        // Copy the journal before reading the logs. Otherwise an append in between would be in the
        // journal but not in the logs, and would be reported as lost.
        let Some(journal) = cluster.journal.copy() else {
            let gap = "the journal is off: start the journal, or play a scenario, before the \
                       clients work";
            return Ok(derive_report(&ReportInput::default(), vec![gap.to_owned()]));
        };

        // A client may have retried an append that is in doubt. Retries are recognized by their
        // content, so we need the records of these topics, and not only their batch headers.
        let unacknowledged = journal.events.iter().filter_map(|event| match &event.action {
            ClientAction::Append(append) if append.is_in_doubt() => Some(append.partition.topic),
            _ => None,
        });
        let with_retries: BTreeSet<Uuid> = unacknowledged.collect();

        let scenarios = cluster.plays.played.lock().clone();
        let mut facts = ReportInput { journal, scenarios, expected, ..ReportInput::default() };
        let mut gaps = Vec::new();
        let state = cluster.registry.cluster_state();

        // Wait for a missing leader only once, or each further partition without one would add
        // 30 s.
        let mut has_waited = false;
        for (name, topic) in state.topics.iter().filter(|(name, _)| !is_internal_topic(name)) {
            let has_keys =
                facts.expected.keys.iter().any(|(input, output)| name == input || name == output);
            let with_records = has_keys || with_retries.contains(&topic.id);

            for number in (0..).take(topic.partitions.len()) {
                let read = if has_waited && cluster.leader_replica(name, number).is_none() {
                    Err(format!("{name}-{number} has no leader"))
                } else {
                    let read = cluster.read_partition(name, number, move |view| {
                        LogSummary::read(view, with_records)
                    });
                    read.await.map_err(|error| error.to_string())
                };

                match read {
                    Ok(log) => {
                        facts.logs.insert(
                            JournalPartition { topic: topic.id, number },
                            LogSummary { topic: name.clone(), ..log },
                        );
                    }
                    Err(gap) => {
                        // Do not compare the keys of this topic, because a missing key may be in
                        // the partition that could not be read.
                        facts
                            .expected
                            .keys
                            .retain(|(input, output)| name != input && name != output);
                        has_waited = true;
                        gaps.push(gap);
                    }
                }
            }
        }

        let derived = cluster.runtime.run(blocking(move || derive_report(&facts, gaps))).await;
        Ok(derived.map_err(|_| crate::BrokerError::Cancelled)?)
    }
}

impl<'a> IntoFuture for ReportRequest<'a> {
    type Output = Result<Report, ClusterError>;
    type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}
