//! [`ScenarioRunner`]: the steps that all scenarios share: wait for a client, choose a broker, wait
//! until the client works again.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::{Instant, sleep};

use super::supervision::Program;
use crate::cluster::{ClusterError, EmbeddedCluster};
use crate::faults::journal::{ClientName, ClientRole, JournalStatus, Millis, Work, to_millis};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a working client gets to send the request that a scenario needs, such as a commit. Most
/// libraries commit every 5 s.
const NEED_TIMEOUT: Duration = Duration::from_secs(12);
/// A client works steadily after this number of successes, spread over [`STEADY_MS`]. They show its
/// usual pauses.
const STEADY_COUNT: u64 = 5;
const STEADY_MS: Millis = 1_000;
/// A partition is in use if the client's last success there is at most this much older than its
/// last success anywhere.
const RECENT_MS: Millis = 1_000;
/// The tasks of a broker that was just killed can still record a request.
const KILL_MARGIN_MS: Millis = 50;
/// The writes of its program excuse an idle reader for at most this many timeouts. The journal
/// cannot tell which clients belong to one program, so the writes may be those of another program
/// or of a timer, which never end.
const MAX_TIMEOUTS_WHILE_WRITING: u32 = 10;

/// Why a scenario ends early.
#[derive(Debug)]
pub(super) enum EarlyEnd {
    NotTested(String),
    /// The client did not work again.
    Stuck(ClientName),
    Failed(ClusterError),
}

impl From<ClusterError> for EarlyEnd {
    fn from(error: ClusterError) -> Self {
        Self::Failed(error)
    }
}

pub(super) fn not_tested<T>(reason: impl Into<String>) -> Result<T, EarlyEnd> {
    Err(EarlyEnd::NotTested(reason.into()))
}

/// One run of a scenario.
pub(super) struct ScenarioRunner<'a> {
    pub(super) cluster: &'a EmbeddedCluster,
    /// `None` for all topics.
    pub(super) topic: Option<String>,
    pub(super) program: Option<&'a dyn Program>,
    pub(super) timeout: Duration,
    pub(super) hold: Option<Duration>,
    pub(super) random: StdRng,
    pub(super) began_at: Millis,
    pub(super) program_started_at: Option<Millis>,
    /// The brokers that the scenario has killed or stopped.
    pub(super) down: Vec<i32>,
}

impl ScenarioRunner<'_> {
    pub(super) fn now(&self) -> Millis {
        self.cluster.journal.now()
    }

    pub(super) fn start_program(&mut self) {
        self.program_started_at = Some(self.now());
        if let Some(program) = self.program {
            program.start();
        }
    }

    /// What the clients are doing on the scenario's topic.
    pub(super) fn status(&self) -> JournalStatus {
        let mut status = self.cluster.journal.status();
        let state = self.cluster.registry.cluster_state();
        if let Some(name) = &self.topic {
            let id = state.topics.get(name).map(|topic| topic.id);
            status.work.retain(|work| id == Some(work.partition.topic));
        }
        status
    }

    pub(super) fn topic_of(&self, work: &Work) -> String {
        let state = self.cluster.registry.cluster_state();
        state.topic_by_id(work.partition.topic).map(|(name, _)| name.clone()).unwrap_or_default()
    }

    pub(super) fn describe_topic(&self) -> &str {
        self.topic.as_deref().unwrap_or("a topic")
    }

    /// How long a client that works gets to send the request that the scenario needs.
    pub(super) fn request_timeout(&self) -> Duration {
        self.program.map_or(NEED_TIMEOUT, Program::request_timeout).min(self.timeout)
    }

    pub(super) fn is_program_done(&self) -> bool {
        self.program.is_some_and(Program::is_done)
    }

    /// Waits until `condition` is true, and returns whether it is. Gives up after `limit`, or when
    /// the program is done.
    pub(super) async fn until(
        &self,
        limit: Duration,
        condition: impl Fn(&JournalStatus) -> bool,
    ) -> bool {
        let until = Instant::now() + limit;
        loop {
            let is_over = Instant::now() >= until || self.is_program_done();
            let is_true = condition(&self.status());
            if is_true || is_over {
                return is_true;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a client steadily does work that `is_needed` accepts, and returns all recent
    /// work. If no client does, the scenario is not tested, and `activity` completes the reason:
    /// "wrote to" gives "no client wrote to orders".
    pub(super) async fn wait_for_work(
        &self,
        activity: &str,
        is_needed: impl Fn(&Work) -> bool,
    ) -> Result<Vec<Work>, EarlyEnd> {
        let is_new = |work: &&Work| work.count > 0 && work.last_at >= self.began_at;
        if !self.until(self.timeout, |status| status.work.iter().any(|work| is_new(&work))).await {
            return not_tested(format!(
                "no client wrote to or read from {}",
                self.describe_topic()
            ));
        }

        let is_steady = |status: &JournalStatus| {
            let needed = || status.work.iter().filter(is_new).filter(|work| is_needed(work));
            needed().map(|work| work.count).sum::<u64>() >= STEADY_COUNT
                && needed().any(|work| work.first_at + STEADY_MS <= status.now)
        };
        self.until(self.request_timeout(), is_steady).await;

        let work = self.recent_work();
        if !work.iter().filter(is_new).any(is_needed) {
            return not_tested(format!("no client {activity} {}", self.describe_topic()));
        }
        if self.is_program_done() {
            return not_tested("the program's work was over before the fault");
        }
        Ok(work)
    }

    /// The partitions that each role has used lately.
    pub(super) fn recent_work(&self) -> Vec<Work> {
        let mut work = self.status().work;
        work.retain(|work| work.count > 0 && work.last_at >= self.began_at);

        let last = |role| {
            work.iter().filter(|work| work.role == role).map(|work| work.last_at).max().unwrap_or(0)
        };
        work.iter().filter(|work| work.last_at + RECENT_MS >= last(work.role)).copied().collect()
    }

    /// Waits until the client sends the request that the scenario needs, such as a commit, and
    /// returns whether it has. `condition` recognizes that request.
    pub(super) async fn wait_for_need(&self, condition: impl Fn(&JournalStatus) -> bool) -> bool {
        self.until(self.request_timeout(), condition).await
    }

    /// Picks an option at random. The options are sorted first, so that the choice depends only on
    /// the seed and not on their order.
    pub(super) fn choose<T: Clone + Ord>(
        &mut self,
        options: impl IntoIterator<Item = T>,
    ) -> Option<T> {
        let options: Vec<T> = options.into_iter().collect::<BTreeSet<T>>().into_iter().collect();
        options.choose(&mut self.random).cloned()
    }

    /// Chooses the leader of one of these partitions that another replica can replace, and returns
    /// it with all of its work.
    pub(super) fn choose_leader(&mut self, work: &[Work]) -> Result<(i32, Vec<Work>), EarlyEnd> {
        let state = self.cluster.registry.cluster_state();
        let partition_of = |work: &Work| {
            let (_, topic) = state.topic_by_id(work.partition.topic)?;
            topic.partition(work.partition.number)
        };
        let leader_of = |work: &Work| {
            let partition = partition_of(work)?;
            (partition.isr.len() > 1).then_some(partition.leader)
        };

        // Prefer a leader that a producer uses, because producers have more to lose than consumers.
        let of_writers: Vec<_> = work
            .iter()
            .filter(|work| work.role == ClientRole::Writer)
            .filter_map(leader_of)
            .collect();
        let leader =
            self.choose(of_writers).or_else(|| self.choose(work.iter().filter_map(leader_of)));
        let Some(leader) = leader else {
            return not_tested("the partitions in use have no second in-sync replica");
        };

        Ok((leader, work.iter().filter(|work| leader_of(work) == Some(leader)).copied().collect()))
    }

    /// Kills a broker, and returns the time after which a success cannot be from this broker.
    pub(super) fn kill(&mut self, id: i32) -> Result<Millis, EarlyEnd> {
        self.cluster.kill(id)?;
        self.down.push(id);
        Ok(self.now() + KILL_MARGIN_MS)
    }

    /// Like [`kill`](Self::kill), with a controlled shutdown.
    pub(super) async fn stop(&mut self, id: i32) -> Result<Millis, EarlyEnd> {
        self.down.push(id);
        self.cluster.stop(id).await?;
        Ok(self.now())
    }

    /// Waits until the controller has given the partitions of a dead broker to others.
    pub(super) async fn wait_for_failover(&self, id: i32) -> Result<(), ClusterError> {
        let is_replaced = |cluster: &EmbeddedCluster| {
            if cluster.up_to_date_controller().is_none() {
                return false;
            }

            let state = cluster.registry.cluster_state();
            let mut partitions = state.topics.values().flat_map(|topic| &topic.partitions);
            partitions.all(|known| known.leader != id)
        };
        self.cluster.wait(&format!("new leaders in place of broker {id}"), is_replaced).await
    }

    /// Starts the brokers that the scenario has taken away, and waits until they are in sync.
    pub(super) async fn restore(&mut self) -> Result<(), ClusterError> {
        let down = std::mem::take(&mut self.down);
        for id in &down {
            match self.cluster.restart(*id).await {
                Ok(()) | Err(ClusterError::StillRunning(_)) => {}
                Err(error) => return Err(error),
            }
        }

        let is_in_sync = |cluster: &EmbeddedCluster| {
            let state = cluster.registry.cluster_state();
            let mut partitions = state.topics.values().flat_map(|topic| &topic.partitions);
            partitions.all(|known| {
                down.iter().all(|id| !known.replicas.contains(id) || known.isr.contains(id))
            })
        };
        self.cluster.wait(&format!("brokers {down:?} to be in sync again"), is_in_sync).await
    }

    /// Keeps a fault until the clients of `touched` use these partitions again, or for the
    /// scenario's longest time.
    pub(super) async fn hold_until_recovered(
        &self,
        default: Duration,
        touched: &[Work],
        since: Millis,
    ) -> bool {
        self.until(self.hold.unwrap_or(default), |status| {
            find_idle(status, touched, since, None).is_none()
        })
        .await
    }

    /// Heals the cluster, and waits until the clients of `touched` work again: on these partitions
    /// after `since`, or on any from now on.
    pub(super) async fn finish(&mut self, touched: &[Work], since: Millis) -> Result<(), EarlyEnd> {
        self.restore().await?;

        // A client can be without a connection while it backs off, so it counts as ended only after
        // a grace period.
        let patience = NEED_TIMEOUT.min(self.timeout / 2);
        let healed_at = self.now();
        let healed = Some(Healed { at: healed_at, grace_until: healed_at + to_millis(patience) });
        let has_resumed =
            |status: &JournalStatus| find_idle(status, touched, since, healed).is_none();

        // The supervisor of a program judges by itself whether the program has recovered.
        if self.program.is_some() {
            self.wait_for_need(has_resumed).await;
            return Ok(());
        }

        while !self.until(self.timeout, has_resumed).await {
            let status = self.status();
            let awaited: Vec<Work> = touched
                .iter()
                .filter(|work| !is_rare_writer(&status, work, healed_at))
                .copied()
                .collect();
            let Some(idle) = find_idle(&status, &awaited, since, healed) else { break };

            // Look at all topics, because the reader's output goes to another topic than the
            // scenario's.
            let of_all_topics = self.cluster.journal.status();
            if !is_busy(&status, idle, self.timeout)
                && !has_recent_output(&of_all_topics, idle, healed_at, self.timeout)
                && let Some(client) = status.clients.get(idle.client.0)
            {
                return Err(EarlyEnd::Stuck(client.name.clone()));
            }
        }
        Ok(())
    }

    /// Ends the scenario as not tested unless one of these partitions was used after `since`.
    pub(super) fn expect_use(&self, touched: &[Work], since: Millis) -> Result<(), EarlyEnd> {
        let is_touched =
            |work: &Work| touched.iter().any(|before| before.partition == work.partition);
        // A program that is not done gets more work from its supervisor, so it can still use these
        // partitions later.
        let has_work_left = self.program.is_some() && !self.is_program_done();
        if has_work_left
            || self.status().work.iter().any(|work| work.last_at > since && is_touched(work))
        {
            return Ok(());
        }
        not_tested("no client used the partitions of the fault after it had begun")
    }
}

/// The end of a fault.
#[derive(Debug, Clone, Copy)]
struct Healed {
    at: Millis,
    /// From then on, a client that has closed its connections is not waited for.
    grace_until: Millis,
}

/// Returns work that its client has not taken up again. See [`ScenarioRunner::finish`].
fn find_idle<'a>(
    status: &JournalStatus,
    touched: &'a [Work],
    since: Millis,
    healed: Option<Healed>,
) -> Option<&'a Work> {
    touched.iter().find(|before| {
        let Some(client) = status.clients.get(before.client.0) else { return false };
        let has_resumed = |work: &Work| {
            let is_touched = || {
                touched
                    .iter()
                    .any(|other| (other.partition, other.role) == (work.partition, work.role))
            };
            // A program can replace a client with one of another name.
            let is_same_worker =
                (work.client == before.client || !client.is_connected) && work.role == before.role;
            let is_after_healing = healed.is_some_and(|healed| work.last_at > healed.at);
            is_same_worker && (is_after_healing || (work.last_at > since && is_touched()))
        };

        let is_gone =
            client.has_ended && healed.is_some_and(|healed| status.now > healed.grace_until);
        !is_gone && !status.work.iter().any(has_resumed)
    })
}

/// Whether `writer` has never written steadily, while some client is reading again. The scenario
/// does not wait for such a writer: a producer of dead letters, for example, may have nothing more
/// to write.
fn is_rare_writer(status: &JournalStatus, writer: &Work, healed_at: Millis) -> bool {
    if writer.role != ClientRole::Writer {
        return false;
    }

    let own =
        status.work.iter().filter(|work| (work.client, work.role) == (writer.client, writer.role));
    let writes: u64 = own.map(|work| work.count).sum();
    let is_reading = |work: &Work| work.role == ClientRole::Reader && work.last_at > healed_at;
    writes < STEADY_COUNT && status.work.iter().any(is_reading)
}

/// Whether a reader that does not fetch is still working through the records that it has, which its
/// recent commits show.
fn is_busy(status: &JournalStatus, idle: &Work, timeout: Duration) -> bool {
    let own =
        status.work.iter().filter(|work| (work.client, work.role) == (idle.client, idle.role));
    let mut commits =
        own.filter(|work| work.committed <= work.position).filter_map(|work| work.committed_at);
    commits.any(|at| status.now.saturating_sub(at) < to_millis(timeout))
}

/// Whether a reader that neither fetches nor commits may still be working on the records that it
/// has, because output is being written. Writes to a topic that it reads are its input, and show
/// nothing about it.
fn has_recent_output(
    status: &JournalStatus,
    idle: &Work,
    healed_at: Millis,
    timeout: Duration,
) -> bool {
    let waited = status.now.saturating_sub(healed_at);
    if idle.role != ClientRole::Reader || waited >= to_millis(timeout * MAX_TIMEOUTS_WHILE_WRITING)
    {
        return false;
    }

    let own =
        status.work.iter().filter(|work| (work.client, work.role) == (idle.client, idle.role));
    let inputs = Vec::from_iter(own.map(|work| work.partition.topic));
    status.work.iter().any(|work| {
        let is_output = work.role == ClientRole::Writer && !inputs.contains(&work.partition.topic);
        is_output && work.count > 0 && status.now.saturating_sub(work.last_at) < to_millis(timeout)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::journal::{ClientIndex, JournalPartition};

    fn reader() -> Work {
        Work {
            client: ClientIndex(0),
            role: ClientRole::Reader,
            partition: JournalPartition { topic: milena_protocol::Uuid([1; 16]), number: 0 },
            count: 1,
            first_at: 0,
            last_at: 0,
            broker: 1,
            acks: 0,
            position: 900,
            started_from: None,
            rereads: 0,
            committed: 300,
            committed_at: Some(99_000),
        }
    }

    #[test]
    fn check_07_rare_writer_beside_a_reader_is_not_stuck() {
        let writer = Work { role: ClientRole::Writer, ..reader() };
        let reading = Work { last_at: 9_000, ..reader() };
        for (name, idle, other, expected) in [
            ("one dead letter", writer, reading, true),
            ("steady writer", Work { count: STEADY_COUNT, ..writer }, reading, false),
            ("reading has stopped too", writer, reader(), false),
            ("no reader", writer, writer, false),
            ("idle reader", reader(), reading, false),
        ] {
            let status =
                JournalStatus { now: 100_000, work: vec![idle, other], ..JournalStatus::default() };
            assert_eq!(is_rare_writer(&status, &idle, 5_000), expected, "{name}");
        }
    }

    #[test]
    fn check_07_only_recent_output_excuses_a_reader_and_not_forever() {
        let input =
            Work { client: ClientIndex(1), role: ClientRole::Writer, last_at: 999_000, ..reader() };
        let output = Work {
            partition: JournalPartition { topic: milena_protocol::Uuid([2; 16]), number: 0 },
            ..input
        };

        for (name, idle, other, healed_at, expected) in [
            ("output", reader(), output, 900_000, true),
            ("old output", reader(), Work { last_at: 900_000, ..output }, 900_000, false),
            ("only input", reader(), input, 900_000, false),
            ("output without an end", reader(), output, 100_000, false),
            ("idle writer", Work { role: ClientRole::Writer, ..reader() }, output, 900_000, false),
        ] {
            let status = JournalStatus {
                now: 1_000_000,
                work: vec![idle, other],
                ..JournalStatus::default()
            };
            assert_eq!(
                has_recent_output(&status, &idle, healed_at, Duration::from_secs(90)),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn check_07_reader_that_commits_is_not_stuck() {
        let reader = reader();
        for (name, idle, seen, expected) in [
            ("commits", reader, reader, true),
            ("no commit", reader, Work { committed_at: None, ..reader }, false),
            ("old commit", reader, Work { committed_at: Some(10_000), ..reader }, false),
            ("not its records", reader, Work { committed: 901, ..reader }, false),
            ("another client", reader, Work { client: ClientIndex(1), ..reader }, false),
            ("its writer", Work { role: ClientRole::Writer, ..reader }, reader, false),
        ] {
            let status =
                JournalStatus { now: 100_000, work: vec![seen], ..JournalStatus::default() };
            assert_eq!(is_busy(&status, &idle, Duration::from_secs(90)), expected, "{name}");
        }
    }
}
