//! `milena produce --transactional-id`: sends the input in transactions. The first failure aborts
//! its transaction and ends the command.

use std::time::Duration;

use anyhow::anyhow;
use milena::{Admin, TransactionalProducer};

use super::End;
use super::pipeline::{
    Destination, FLUSH_LIMIT, LineInput, LineLimits, Pipeline, StopReason, collect_results,
};
use super::topic_creation::TopicCreation;
use super::totals::records;
use crate::output::count;

const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The transactions that are committed.
#[derive(Debug, Default)]
pub(super) struct CommitTotals {
    transactions: u64,
    pub(super) records: u64,
    /// The number of records in a commit whose result is not known.
    in_doubt: u64,
}

impl CommitTotals {
    /// Says which lines are committed, so that the user knows where to continue.
    pub(super) fn report(&self, is_complete: bool) -> String {
        let plural = if self.transactions == 1 { "" } else { "s" };
        let next = self.records + 1;
        let rest = match self.in_doubt {
            0 if is_complete => String::new(),
            0 => format!("; nothing from line {next} on"),
            lines => {
                format!("; the commit of lines {next} to {} has no result", self.records + lines)
            }
        };

        format!(
            "{} committed in {} transaction{plural}{rest}\n",
            records(self.records),
            count(self.transactions)
        )
    }
}

impl Pipeline<'_> {
    /// Sends all input in transactions.
    pub(super) async fn run_transactions(
        mut self,
        mut producer: TransactionalProducer,
        mut input: LineInput,
        limits: LineLimits,
    ) -> End {
        self.topic_creation = TopicCreation::new(producer.metadata());
        let mut commits = CommitTotals::default();
        let halt = self.commit_all(&mut producer, &mut input, limits, &mut commits).await.err();

        tokio::select! {
            // Ignore the error: the coordinator ends an open transaction after its timeout.
            _ = producer.close(FLUSH_LIMIT) => {}
            () = self.stop.second_signal() => {}
        }
        End { commits: Some(commits), ..self.end(halt) }
    }

    async fn commit_all(
        &mut self,
        producer: &mut TransactionalProducer,
        input: &mut LineInput,
        limits: LineLimits,
        commits: &mut CommitTotals,
    ) -> Result<(), StopReason> {
        let failed = |error: milena::Error| StopReason::Failed(anyhow!(error));
        loop {
            let mut transaction = producer.begin().await.map_err(failed)?;
            let lines =
                self.send_lines(Destination::Transaction(&transaction), input, limits).await?;
            if lines == 0 {
                return Ok(());
            }

            commits.in_doubt = lines;
            let result = tokio::select! {
                biased;
                result = transaction.commit() => result,
                // The first Ctrl-C waits for the result.
                () = self.stop.second_signal() => return Err(StopReason::Interrupted),
                never = collect_results(&mut self.outstanding, &mut self.totals) => match never {},
            };

            // After an abortable error, the transaction is certainly not committed.
            let is_result_known = result.as_ref().err().is_none_or(milena::Error::is_abortable);
            if is_result_known {
                commits.in_doubt = 0;
            }
            result.map_err(failed)?;

            commits.transactions += 1;
            commits.records += lines;
            self.count_finished_deliveries();
        }
    }
}

/// Waits until consumers can read the last transaction. The coordinator confirms a commit before it
/// writes the markers, so the next command could miss its records. An error only ends the wait.
pub(super) async fn wait_for_markers(admin: &Admin, id: &str) {
    while let Ok(described) = admin.describe_transactions([id]).await
        && described.one().is_ok_and(|transaction| transaction.state.starts_with("Prepare"))
    {
        tokio::time::sleep(MARKER_POLL_INTERVAL).await;
    }
}
