//! Plays `dependency-fails`, in which the user's commands break and repair a dependency.
//!
//! The proxy can only break connections, and a connection pool may hide that by waiting until they
//! work again. The program's error handler then never sees an error. A database that is read-only
//! fails each attempt at once, so the handler soon runs out of retries.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::feed::Feed;
use super::process::wait_until;
use super::rules::plan::LONG_HOLD;
use super::rules::verdict::RunFacts;
use super::run::Run;
use super::supervisor::Phase;

/// The dependency stays broken for at least this long, so that a program that exits also meets the
/// error after its restart.
const MIN_BROKEN_TIME: Duration = Duration::from_secs(3);
/// When the dependency has been broken, a burst of the input arrives at once: its total divided by
/// this number, or the lines of the tail if those are more.
const BURST_DIVISOR: usize = 10;
/// A broken dependency may also make `--observe` hang, which must not prolong the fault.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Breaks the dependency under load. If later lines can overwrite a loss, it does so again for
    /// the last lines of the input.
    ///
    /// Returns whether the program had work each time.
    pub(super) async fn break_dependency(&self, facts: &mut RunFacts) -> anyhow::Result<bool> {
        let total = self.input.feed().map_or(0, Feed::total);
        let mut is_played = self.break_until_line(total - self.tail_lines(), facts).await?;

        if is_played && self.tail_lines() > 0 {
            self.advance_to_tail().await?;
            is_played = self.break_until_line(total, facts).await?;
        }
        Ok(is_played)
    }

    /// Plays one round, whose burst comes from the lines before `end`.
    async fn break_until_line(&self, end: usize, facts: &mut RunFacts) -> anyhow::Result<bool> {
        let Some(break_script) = &self.setup.args.break_script else { return Ok(false) };
        let _entry = self.supervisor.record_fault("the dependency is broken by --break");

        // A command that fails or is interrupted may have done a part of its work, so the repair is
        // due from now on.
        self.repair.make_due();
        self.setup.run_script("--break", break_script, self.environment).await?;
        let is_played = self.give_work_while_broken(end, facts).await?;

        self.repair.run().await?;
        Ok(is_played)
    }

    /// Returns whether there was any work.
    async fn give_work_while_broken(
        &self,
        end: usize,
        facts: &mut RunFacts,
    ) -> anyhow::Result<bool> {
        let is_finished = || self.supervisor.status().phase == Phase::Finished;
        let exits = self.supervisor.status().exits;
        let lines_at_break = self.observe_while_broken().await;

        let has_work = match self.input.feed() {
            Some(feed) => {
                let burst = feed.total().div_ceil(BURST_DIVISOR).max(self.tail_lines());
                feed.release_lines(burst, end)
            }
            None => !is_finished(),
        };
        if !has_work {
            return Ok(false);
        }
        let burst_end = i64::try_from(self.input.feed().map_or(0, Feed::released_lines))?;

        sleep(MIN_BROKEN_TIME).await;

        // A program that exits has shown how it handles the error, so the fault can end.
        wait_until(LONG_HOLD - MIN_BROKEN_TIME, || {
            self.supervisor.status().exits > exits || is_finished()
        })
        .await;

        // Find out whether the command has broken anything. For example,
        // `alter database ... set default_transaction_read_only` succeeds, but does not affect
        // connections that are already open. We conclude that the program has kept working only if
        // it has committed the burst and `--observe` prints something new. Commits alone are not
        // enough, because a program can move its work to a retry topic. New lines alone are not
        // enough either, because the command may have broken only one of two tables.
        let has_committed =
            burst_end > 0 && self.sample_input(&self.groups().await?).committed >= burst_end;
        if has_committed
            && let Some(lines_at_break) = lines_at_break
            && let Some(lines) = self.observe_while_broken().await
        {
            facts.has_worked_while_broken |= lines != lines_at_break;
        }
        Ok(true)
    }

    /// Returns `None` if `--observe` does not work now.
    async fn observe_while_broken(&self) -> Option<Vec<String>> {
        let observed = timeout(OBSERVE_TIMEOUT, self.setup.observe(self.environment)).await.ok()?;
        observed.ok().map(|output| output.lines)
    }
}
