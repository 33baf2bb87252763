//! The scenarios that change the members of a group.

use std::time::Duration;

use milena_protocol::ApiKey;
use tokio::time::{Instant, sleep};

use super::extra_member::ExtraMember;
use super::runner::{EarlyEnd, ScenarioRunner, not_tested};
use crate::faults::journal::{
    ClientRole, CoordinatorKey, FaultScope, JournalStatus, LastCommit, Millis, Work,
};
use crate::faults::{Intercept, InterceptAction};

const GROUP_POLL_INTERVAL: Duration = Duration::from_millis(100);
const REBALANCE_HOLD: Duration = Duration::from_secs(2);
/// Most libraries commit this often.
const USUAL_COMMIT_INTERVAL_MS: Millis = 5_000;
/// A commit that arrives within this time after the first held write may have been sent before that
/// write.
const COMMIT_MARGIN_MS: Millis = 300;
/// The end of a transaction follows its offsets within this time.
const END_TXN_DELAY: Duration = Duration::from_millis(300);

/// How long the client's writes are held while we wait for a commit that passes them: one commit
/// interval and a second. The time until the client's first commit is our estimate of that
/// interval.
fn crash_hold(time_to_first_commit: Millis) -> Duration {
    Duration::from_millis(time_to_first_commit.max(USUAL_COMMIT_INTERVAL_MS))
        + Duration::from_secs(1)
}

/// Whether a new commit can pass the held writes of a client. `usual` is what that client has
/// committed before.
fn can_pass_held_writes(new: &CoordinatorKey, usual: &CoordinatorKey) -> bool {
    match usual {
        CoordinatorKey::Group(_) => new == usual,
        // The consumer of a transactional program may also commit by itself, as most libraries do
        // by default.
        CoordinatorKey::Transaction(_) => matches!(new, CoordinatorKey::Group(_)),
    }
}

/// A group that the extra member can join.
struct CandidateGroup {
    id: String,
    /// Whether it reads the scenario's topic.
    reads_topic: bool,
}

impl ScenarioRunner<'_> {
    /// Waits for a commit or the end of a transaction. Prefers the transactions, and the clients of
    /// `work`.
    pub(super) async fn wait_for_commit(&mut self, work: &[Work]) -> Result<LastCommit, EarlyEnd> {
        let is_new = |commit: &LastCommit| commit.at >= self.began_at;
        self.wait_for_need(|status| status.commits.iter().any(is_new)).await;
        let mut commits = self.status().commits;
        commits.retain(is_new);

        // A transaction commits its offsets just before it ends. Wait a moment and look again, so
        // that the end of the transaction is among the candidates.
        if !commits.is_empty() {
            sleep(END_TXN_DELAY).await;
            commits = self.status().commits;
            commits.retain(is_new);
        }

        let rank = |commit: &LastCommit| {
            let is_at_work = work.iter().any(|work| work.client == commit.client);
            let is_transaction = matches!(commit.of, CoordinatorKey::Transaction(_));
            (is_at_work, is_transaction)
        };
        let best = commits.iter().map(rank).max();
        let chosen = self.choose(
            commits
                .iter()
                .filter(|commit| Some(rank(commit)) == best)
                .map(|commit| commit.of.clone()),
        );

        match commits.into_iter().find(|commit| Some(&commit.of) == chosen.as_ref()) {
            Some(commit) => Ok(commit),
            None => not_tested("no client committed offsets or ended a transaction"),
        }
    }

    /// Returns a group with members that have partitions. Prefers one that reads the scenario's
    /// topic.
    async fn choose_group(&mut self) -> Result<String, EarlyEnd> {
        let mut groups = Vec::new();
        let until = Instant::now() + self.request_timeout();
        loop {
            let mut has_members = false;
            for id in self.cluster.groups().await? {
                let members = self.cluster.consumer_group_members(&id).await?;
                let topics =
                    || members.iter().flat_map(|member| &member.partitions).map(|(topic, _)| topic);
                has_members |= !members.is_empty();
                if topics().next().is_some() {
                    let reads_topic = topics().any(|topic| Some(topic) == self.topic.as_ref());
                    groups.push(CandidateGroup { id, reads_topic });
                }
            }

            // During a rebalance, the members of a classic group have no partitions. So if we have
            // found members but no partitions, look again.
            if !groups.is_empty() || !has_members || Instant::now() >= until {
                break;
            }
            sleep(GROUP_POLL_INTERVAL).await;
        }

        if groups.iter().any(|group| group.reads_topic) {
            groups.retain(|group| group.reads_topic);
        }
        match self.choose(groups.into_iter().map(|group| group.id)) {
            Some(id) => Ok(id),
            None => not_tested("no client is a member of a consumer group"),
        }
    }

    pub(super) async fn rebalance(&mut self) -> Result<(), EarlyEnd> {
        let work = self.wait_for_any_work().await?;
        let group = self.choose_group().await?;

        let fault = self.cluster.guard(
            format!("another member in group {group}"),
            FaultScope::AllBrokers,
            Vec::new(),
            None,
        );
        let extra_member = ExtraMember {
            cluster: self.cluster,
            group: &group,
            hold: self.hold.unwrap_or(REBALANCE_HOLD),
        };
        let held = extra_member.visit(self.timeout).await;
        drop(fault);

        let since = self.now();
        self.finish(&work, since).await?;
        held.map_err(|reason| {
            EarlyEnd::NotTested(format!("the other member of group {group} {reason}"))
        })?;
        self.expect_use(&work, since)
    }

    pub(super) async fn client_crashes(&mut self) -> Result<(), EarlyEnd> {
        let work = self.wait_for_any_work().await?;
        let commit = self.wait_for_commit(&work).await?;
        let client = self.status().clients.get(commit.client.0).cloned().unwrap_or_default();
        let hold = crash_hold(commit.at.saturating_sub(client.first_request_at.max(self.began_at)));
        let client_id = client.name.id;

        // An open transaction blocks readers only if it has records in the log. So for a
        // transactional client, hold its EndTxn instead of its writes.
        let is_transaction = matches!(commit.of, CoordinatorKey::Transaction(_));
        let api = if is_transaction { ApiKey::EndTxn } else { ApiKey::Produce };
        let intercept = Intercept::on(api).client_id(&client_id);
        let is_held = |work: &Work| work.role == ClientRole::Writer && work.client == commit.client;
        let has_writes = is_transaction || self.cluster.journal.status().work.iter().any(is_held);
        let held = self.cluster.intercept(intercept, InterceptAction::lose_request())?;
        if has_writes && !self.wait_for_need(|_| held.hits() > Some(0)).await {
            return not_tested("the client wrote nothing after the fault had begun");
        }

        // Give the client the chance to commit offsets whose output is still held. If it does, the
        // crash loses that output.
        let after = self.now() + COMMIT_MARGIN_MS;
        let has_committed = |status: &JournalStatus| {
            status
                .commits
                .iter()
                .any(|last| last.at > after && can_pass_held_writes(&last.of, &commit.of))
        };
        self.until(self.hold.unwrap_or(hold), has_committed).await;

        self.cluster.cut_client(&client_id)?.keep();
        drop(held);
        self.cluster.expire_client(&client_id).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_01_crash_waits_for_a_whole_commit_interval() {
        assert_eq!([100, 5_000, 10_000].map(crash_hold), [6, 6, 11].map(Duration::from_secs));
    }

    #[test]
    fn check_01_crash_waits_for_a_commit_outside_the_transaction() {
        let group = CoordinatorKey::Group("g".into());
        let other = CoordinatorKey::Group("other".into());
        let transaction = CoordinatorKey::Transaction("t".to_owned());
        for (new, usual, expected) in [
            (&group, &transaction, true),
            (&transaction, &transaction, false),
            (&group, &group, true),
            (&other, &group, false),
        ] {
            assert_eq!(can_pass_held_writes(new, usual), expected, "{new:?} after {usual:?}");
        }
    }
}
