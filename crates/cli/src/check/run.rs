//! One scenario: a new cluster, a new run of the program, and the report.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use milena_broker::report::{FindingKind, ReportRequest, Verdict};
use milena_broker::scenario::{ClientTraffic, Program as _, Scenario};
use milena_broker::{BrokerError, ClusterError, EmbeddedCluster, GroupOffset};
use milena_schemas::server::{ClusterBuilderExt, ClusterExt as _};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::feed::{Feed, FeedFile};
use super::outcome::ScenarioRun;
use super::process::CheckedProcess;
use crate::args::{CheckArgs, TopicSpec};
use crate::os::HAS_SIGTERM;
use crate::usage_error;

const BROKERS: i16 = 3;
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// Comparing the keys reads the topics.
const COMPARE_INTERVAL: Duration = Duration::from_millis(400);
/// How long a program may take to end after SIGTERM. Kubernetes allows the same.
const GRACE: Duration = Duration::from_secs(30);
/// The feed stays steady after a scenario, until the program has fetched the lines of this time. Otherwise the work on its rest would look
/// like a stall that the fault has caused.
const STEADY_AFTER_FAULT: Duration = Duration::from_secs(3);
/// How long a start for comparison waits for the first output. A program may have none.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The brokers handle the last requests of a program that has ended in this time.
const LAST_REQUESTS: Duration = Duration::from_millis(300);
/// The silence after which a program that has committed its input has no more work.
const SHORT_SILENCE: Duration = Duration::from_secs(2);
/// The same if output may still come: clients wait up to 10 s before they connect again, and commit every 5 s.
const LONG_SILENCE: Duration = Duration::from_secs(12);

/// What all runs of a check share.
#[derive(Debug)]
pub(super) struct CheckPlan {
    pub(super) args: CheckArgs,
    pub(super) topics: Vec<TopicSpec>,
    pub(super) files: Vec<Arc<FeedFile>>,
    pub(super) seed: u64,
    pub(super) usual_start: Mutex<UsualStart>,
}

/// The longest times that a start of the program has needed with all brokers there.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UsualStart {
    /// Until its first fetch or write.
    pub(super) startup_time: Option<Duration>,
    time_to_first_write: Option<Duration>,
}

impl CheckPlan {
    pub(super) async fn run(&self, scenario: Scenario) -> anyhow::Result<ScenarioRun> {
        let cluster = Arc::new(self.start_cluster(scenario).await?);
        let process = self.process(scenario, &cluster, self.create_log(scenario)?);
        let play = cluster.play(scenario, None).seed(self.seed).timeout(self.args.timeout).program(&process);
        let feed = Feed::start(&cluster, &self.files).await?;
        let run = Run {
            plan: self,
            scenario,
            cluster: &cluster,
            process: &process,
            feed,
            is_playing: AtomicBool::new(true),
        };
        let playing = async {
            let played = play.await;
            run.is_playing.store(false, Ordering::Relaxed);
            // The report has the error of a scenario.
            if played.is_err() {
                process.has_no_more_work.store(true, Ordering::Relaxed);
            }
            if run.feed.written() > 0 && !run.feed.is_written() && !process.is_done() {
                run.wait_until_caught_up().await;
            }
            run.feed.write_rest_at_once();
            Ok(())
        };
        let ((), has_hung) = tokio::try_join!(playing, run.watch())?;
        run.finish(has_hung).await
    }

    /// Starts the program on a cluster without faults, only to learn its [`UsualStart`].
    pub(super) async fn measure_start(&self, scenario: Scenario) -> anyhow::Result<()> {
        let cluster = Arc::new(self.start_cluster(scenario).await?);
        cluster.start_journal();
        let (process, feed) =
            (self.process(scenario, &cluster, None), Feed::start(&cluster, &self.files).await?);
        process.start();
        let (mut is_starting, mut until) = (true, Instant::now() + self.args.timeout);
        while !process.has_ended() && Instant::now() < until {
            sleep(WATCH_INTERVAL).await;
            let traffic = cluster.traffic();
            if self.record_start(&process, &traffic, &mut is_starting) {
                until = Instant::now() + FIRST_WRITE_TIMEOUT;
            }
            if traffic.time_to_first_write.is_some() || (!is_starting && feed.is_empty()) {
                break;
            }
        }
        process.terminate(GRACE.min(self.args.timeout)).await;
        Ok(())
    }

    /// Updates the [`UsualStart`]. Returns true if the program has begun its work since the last call.
    fn record_start(
        &self,
        process: &CheckedProcess,
        traffic: &ClientTraffic,
        is_starting: &mut bool,
    ) -> bool {
        let usual = &mut *self.usual_start.lock();
        usual.time_to_first_write = traffic.time_to_first_write.max(usual.time_to_first_write);
        let has_begun =
            *is_starting && (traffic.time_without_records.is_some() || !traffic.positions.is_empty());
        if has_begun {
            (usual.startup_time, *is_starting) = (process.running_time().max(usual.startup_time), false);
        }
        has_begun
    }

    async fn start_cluster(&self, scenario: Scenario) -> anyhow::Result<EmbeddedCluster> {
        // Many programs create their topics at their start. That needs a running broker for each replica, also while one is dead.
        let brokers = if scenario == Scenario::DeadBootstrapHost { BROKERS + 1 } else { BROKERS };
        let settings = self.args.properties.clone();
        let builder = EmbeddedCluster::builder().brokers(brokers.into()).runtime(Handle::current());
        let builder = builder.listen((Ipv4Addr::LOCALHOST, self.args.port.unwrap_or(0)).into()).configure(
            move |config| {
                config.log.min_insync_replicas = 2;
                for setting in &settings {
                    // The settings were checked before the first run.
                    let _ = config.set(&setting.key, &setting.value);
                }
            },
        );
        let builder =
            self.args.schema_registry.into_iter().fold(builder, ClusterBuilderExt::schema_registry_at);
        let cluster = builder.start().await.map_err(|error| match error {
            ClusterError::Cluster(BrokerError::InvalidConfig(_) | BrokerError::Bind { .. })
            | ClusterError::Broker {
                source: BrokerError::InvalidConfig(_) | BrokerError::Bind { .. }, ..
            } => usage_error(error),
            error => anyhow::Error::from(error).context("cannot start a cluster"),
        })?;
        for TopicSpec { name, partitions, replicas } in &self.topics {
            let mut configs: Vec<(&str, &str)> =
                self.args.topic_configs.iter().map(|setting| (&*setting.key, &*setting.value)).collect();
            if *replicas == Some(1) && configs.iter().all(|(key, _)| *key != "min.insync.replicas") {
                configs.push(("min.insync.replicas", "1"));
            }
            let created = cluster.create_topic_with(
                name,
                partitions.unwrap_or(BROKERS.into()),
                replicas.unwrap_or(BROKERS),
                &configs,
            );
            created.await.map_err(|error| match error {
                ClusterError::Refused { message, .. } => {
                    usage_error(format!("cannot create topic {name}: {message}"))
                }
                error => error.into(),
            })?;
        }
        Ok(cluster)
    }

    fn process(&self, scenario: Scenario, cluster: &EmbeddedCluster, log: Option<File>) -> CheckedProcess {
        let mut values = vec![
            ("{bootstrap}", &*self.args.env, cluster.bootstrap()),
            ("{scenario}", "MILENA_SCENARIO", scenario.to_string()),
        ];
        let url = cluster.schema_registry_url();
        values.extend(url.map(|url| ("{schema-registry}", &*self.args.schema_registry_env, url)));
        let fill = |word: &String| {
            values.iter().fold(word.clone(), |word, (mark, _, value)| word.replace(mark, value))
        };
        let variables = values.iter().map(|(_, name, value)| ((*name).to_owned(), value.clone())).collect();
        CheckedProcess::new(self.args.command.iter().map(fill).collect(), variables, log)
    }

    fn create_log(&self, scenario: Scenario) -> anyhow::Result<Option<File>> {
        let log = self.args.logs.as_ref().map(|dir| {
            let path = dir.join(format!("{scenario}.log"));
            File::create(&path).with_context(|| format!("cannot create {}", path.display()))
        });
        log.transpose()
    }
}

/// Whether a group has nothing left to commit in a partition. A member that was reset to the end never commits that position.
fn is_settled(offset: &GroupOffset, traffic: &ClientTraffic) -> bool {
    offset.is_caught_up
        || traffic.chosen_positions.contains(&(offset.topic.clone(), offset.partition, offset.end))
}

/// The time since the program last fetched, wrote or committed records. `None` if no record has reached it yet.
fn time_without_work(traffic: &ClientTraffic) -> Option<Duration> {
    let time = traffic.time_without_records?;
    Some(traffic.time_without_commits.map_or(time, |commits| commits.min(time)))
}

struct Run<'a> {
    plan: &'a CheckPlan,
    scenario: Scenario,
    cluster: &'a EmbeddedCluster,
    process: &'a CheckedProcess,
    feed: Feed,
    is_playing: AtomicBool,
}

/// How far the program is with its input.
#[derive(Debug, Default, PartialEq, Eq)]
struct InputProgress {
    /// The sum of the positions of its fetches.
    fetched: i64,
    /// The sum of the committed offsets.
    committed: i64,
    is_committed: bool,
    /// `None` without `--expect-keys`.
    has_all_keys: Option<bool>,
    missing_keys: u64,
    /// Whether records were lost or skipped. The report then fails, whatever output still comes.
    has_loss: bool,
    /// One of them counts the records that repeated keys still lack.
    gaps: Vec<String>,
    /// Whether the report would fail now, because commits or writes have stopped.
    is_unfinished: bool,
}

impl InputProgress {
    /// The silence after which the program has no more work.
    fn silence_needed(&self, is_playing: bool, timeout: Duration) -> Duration {
        match (self.has_all_keys, self.is_committed) {
            (Some(true), _) => Duration::ZERO,
            (Some(false), true) if self.has_loss => LONG_SILENCE.min(timeout),
            // A program can commit after it has stored a record, and write its output much later.
            (Some(false), _) => timeout,
            (None, _) if self.is_unfinished => timeout,
            (None, true) if !is_playing => SHORT_SILENCE,
            (None, _) => LONG_SILENCE.min(timeout),
        }
    }
}

impl Run<'_> {
    async fn wait_until_caught_up(&self) {
        sleep(STEADY_AFTER_FAULT).await;
        let (ends, until) = (self.feed.end_offsets(), Instant::now() + self.plan.args.timeout);
        while !self.feed.is_fetched_to(&self.cluster.traffic(), &ends)
            && !self.process.is_done()
            && Instant::now() < until
        {
            sleep(WATCH_INTERVAL).await;
        }
    }

    /// Waits until the program has ended, or has no more work. Returns true if it hangs with input that it has not fetched.
    async fn watch(&self) -> anyhow::Result<bool> {
        let (mut progress, mut progress_at) = (InputProgress::default(), Instant::now());
        let (timeout, mut is_starting, mut has_repeated) = (self.plan.args.timeout, true, false);
        let has_hung = loop {
            sleep(WATCH_INTERVAL).await;
            self.feed.check()?;
            let (traffic, is_playing) = (self.cluster.traffic(), self.is_playing.load(Ordering::Relaxed));
            if self.scenario != Scenario::DeadBootstrapHost {
                self.plan.record_start(self.process, &traffic, &mut is_starting);
            }
            if self.process.is_done() || (!is_playing && self.feed.written() == 0) {
                break false;
            }
            let Some(time_without_faults) = traffic.time_without_faults.filter(|_| self.feed.written() > 0)
            else {
                continue;
            };
            let silence = time_without_work(&traffic).map(|time| time.min(time_without_faults));
            let is_fetched = self.feed.is_fetched(&traffic);
            if !is_fetched && silence >= Some(timeout) {
                break true;
            }
            if is_playing && !is_fetched {
                continue;
            }
            let compared_at = Instant::now();
            let before = std::mem::replace(&mut progress, self.input_progress(&traffic).await?);
            if before != progress {
                progress_at = Instant::now();
            }
            let standstill = progress_at.elapsed().min(time_without_faults);
            // Many programs look at their clock only when a record arrives. After the burst of the feed, they need one more to commit.
            if progress.is_unfinished && !has_repeated && standstill >= timeout / 3 {
                self.feed
                    .repeat_last_lines(self.cluster)
                    .await
                    .context("cannot write the lines of --feed")?;
                (has_repeated, progress_at) = (true, Instant::now());
                continue;
            }
            // A program that writes other records all the time is never silent.
            if standstill >= timeout && self.feed.is_written() {
                break !is_fetched;
            }
            if is_fetched
                && silence.unwrap_or(standstill).min(standstill)
                    >= progress.silence_needed(is_playing, timeout)
            {
                break false;
            }
            // Reading large topics must leave the CPU to the program.
            sleep(COMPARE_INTERVAL.max(compared_at.elapsed() * 2)).await;
        };
        self.process.has_no_more_work.store(true, Ordering::Relaxed);
        self.feed.stop();
        Ok(has_hung)
    }

    async fn input_progress(&self, traffic: &ClientTraffic) -> anyhow::Result<InputProgress> {
        let mut offsets = Vec::new();
        for group in self.cluster.groups().await? {
            offsets.extend(self.cluster.group(&group).await?.offsets);
        }
        let is_committed = offsets.iter().any(|offset| self.feed.has_topic(&offset.topic))
            && offsets.iter().all(|offset| is_settled(offset, traffic));
        offsets.retain(|offset| self.feed.has_topic(&offset.topic));
        let positions = traffic.positions.iter().filter(|(topic, ..)| self.feed.has_topic(topic));
        let mut progress = InputProgress {
            fetched: positions.map(|(.., offset)| offset).sum(),
            committed: offsets.iter().filter_map(|offset| offset.committed).sum(),
            is_committed,
            ..InputProgress::default()
        };
        if !self.plan.args.expect_keys.is_empty() && self.feed.is_written() {
            let report = self.request_report().await?;
            let missing = report.findings.iter().filter(|finding| finding.kind == FindingKind::Missing);
            progress.missing_keys = missing.map(|finding| finding.count).sum();
            progress.has_all_keys = Some(report.gaps.is_empty() && progress.missing_keys == 0);
            progress.has_loss = report
                .findings
                .iter()
                .any(|finding| matches!(finding.kind, FindingKind::Lost | FindingKind::Skipped));
            progress.gaps = report.gaps;
        } else if self.feed.is_fetched(traffic) {
            let findings = self.request_report().await?.findings;
            progress.is_unfinished = findings.iter().any(|finding| finding.kind == FindingKind::Unfinished);
        }
        Ok(progress)
    }

    fn request_report(&self) -> ReportRequest<'_> {
        let (args, mut request) = (&self.plan.args, self.cluster.report());
        for (input, output) in args.expect_keys.iter().filter(|_| self.feed.written() > 0) {
            request = request.expect_keys(input, output);
        }
        // Before that, the watch sees by itself that input is left.
        if args.expect_keys.is_empty() && self.feed.is_fetched(&self.cluster.traffic()) {
            let topics: BTreeSet<&str> = args.feeds.iter().map(|(topic, _)| topic.as_str()).collect();
            request = topics.into_iter().fold(request, ReportRequest::expect_handled);
        }
        if args.exactly_once {
            request = request.exactly_once();
        }
        if let Some(limit) = args.max_stall {
            request = request.max_stall(limit);
        }
        let usual = *self.plan.usual_start.lock();
        if let Some(time) = usual.startup_time {
            request = request.startup_time(time);
        }
        if let Some(time) = usual.time_to_first_write {
            request = request.time_to_first_write(time);
        }
        request
    }

    /// Ends the program, and makes the report.
    async fn finish(&self, has_hung: bool) -> anyhow::Result<ScenarioRun> {
        if let Some(error) = self.process.start_error() {
            anyhow::bail!(
                "cannot start `{}`: {error}",
                self.plan.args.command.first().map_or("", String::as_str)
            );
        }
        let (traffic, early_failure) = (self.cluster.traffic(), self.process.failure());
        let has_ended_early = self.process.has_ended();
        let program_failure = match early_failure {
            Some(status) if self.scenario == Scenario::DeadBootstrapHost && !traffic.has_clients => {
                Some(format!("The program failed ({status}) while the first bootstrap address was silent."))
            }
            Some(status) => Some(format!("The program failed ({status}).")),
            None if has_hung => Some(format!(
                "The program hangs: it has input left, and fetched none of it for {:?}.",
                self.plan.args.timeout
            )),
            None if has_ended_early && self.feed.written() > 0 && !self.feed.is_fetched(&traffic) => {
                Some("The program ended before it had read its input.".to_owned())
            }
            None => None,
        };
        let mut notes = Vec::new();
        let grace = GRACE.min(self.plan.args.timeout);
        // Without SIGTERM, the program runs until the report is made. Otherwise the report would blame it for not closing its clients.
        if HAS_SIGTERM && !self.process.terminate(grace).await {
            notes.push(format!("The program did not end within {grace:?} after SIGTERM, and was killed."));
        }
        let exit = self.process.exit_status();
        // A shell and Java report SIGTERM as 143.
        if let Some(status) =
            exit.filter(|status| !has_ended_early && !matches!(status.code(), None | Some(0 | 143)))
        {
            notes.push(format!("After SIGTERM the program ended with an error ({status})."));
        }
        sleep(LAST_REQUESTS).await;
        let mut report = self.request_report().await?;
        // A scenario takes the end of the program for a lack of traffic.
        let has_failed_in_fault = program_failure.is_some() && !report.timeline.faults.is_empty();
        if has_failed_in_fault {
            report.findings.retain(|finding| finding.kind != FindingKind::NotTested);
            report.scenarios.iter_mut().for_each(|played| played.not_tested = None);
            report.verdict = Verdict::Failed;
        }
        let mut verdict = if program_failure.is_some() { Verdict::Failed } else { report.verdict };
        if !self.feed.is_empty() && self.feed.written() == 0 {
            verdict = verdict.max(Verdict::NotTested);
        }
        if verdict == Verdict::NotTested || !(traffic.has_clients || has_failed_in_fault) {
            notes.extend(self.explain_lack_of_traffic(&traffic, has_ended_early, report.duration_ms));
        }
        Ok(ScenarioRun {
            scenario: self.scenario,
            verdict,
            program_failure,
            program_exit: exit.or(early_failure).map(|status| status.to_string()),
            notes,
            output_tail: self.process.output_tail(),
            fed: self.feed.written(),
            report,
        })
    }

    fn explain_lack_of_traffic(
        &self,
        traffic: &ClientTraffic,
        has_ended_early: bool,
        duration_ms: u64,
    ) -> Option<String> {
        let ignored = self.feed.ignored_partitions(traffic);
        if !traffic.has_clients {
            let variable = &self.plan.args.env;
            Some(format!(
                "The program never connected. It gets the brokers in {variable}: see --env, --port and {{bootstrap}} in --help."
            ))
        } else if !ignored.is_empty() {
            Some(format!("The feed did not start: the program never fetched from {}.", ignored.join(", ")))
        } else if self.feed.is_empty()
            && traffic.time_without_records.is_none()
            && !traffic.positions.is_empty()
        {
            Some("The program waits for records: give it some with --feed.".to_owned())
        } else {
            has_ended_early.then(|| {
                format!(
                    "The program ended after {} s: a scenario needs up to 30 s of work.",
                    duration_ms / 1_000
                )
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_07_program_that_commits_does_not_hang() {
        let seconds = |count: Option<u64>| count.map(Duration::from_secs);
        for (records, commits, expected) in [
            (Some(100), Some(1), Some(1)),
            (Some(1), Some(100), Some(1)),
            (Some(100), None, Some(100)),
            (None, Some(1), None),
        ] {
            let mut traffic = ClientTraffic::default();
            (traffic.time_without_records, traffic.time_without_commits) =
                (seconds(records), seconds(commits));
            assert_eq!(time_without_work(&traffic), seconds(expected), "{records:?}, {commits:?}");
        }
    }

    #[test]
    fn check_19_unfinished_program_gets_the_whole_timeout() {
        let timeout = Duration::from_secs(90);
        for (is_committed, is_playing) in [(false, false), (false, true), (true, false), (true, true)] {
            let progress = InputProgress { is_committed, is_unfinished: true, ..InputProgress::default() };
            assert_eq!(progress.silence_needed(is_playing, timeout), timeout);
        }
    }

    #[test]
    fn check_06_missing_keys_get_the_whole_timeout() {
        let timeout = Duration::from_secs(90);
        for (is_committed, has_loss, expected) in [
            (false, false, timeout),
            (true, false, timeout),
            (false, true, timeout),
            (true, true, LONG_SILENCE),
        ] {
            let progress = InputProgress {
                is_committed,
                has_loss,
                has_all_keys: Some(false),
                ..InputProgress::default()
            };
            assert_eq!(progress.silence_needed(false, timeout), expected, "{is_committed}, {has_loss}");
        }
    }

    #[test]
    fn partition_is_settled_after_a_reset_to_its_end() {
        let offset = r#"{"topic": "t", "partition": 0, "committed": null, "end": 9, "is_caught_up": false}"#;
        let offset: GroupOffset = serde_json::from_str(offset).unwrap();
        for (partition, position, expected) in [(0, 9, true), (0, 0, false), (1, 9, false)] {
            let mut traffic = ClientTraffic::default();
            traffic.chosen_positions.push(("t".to_owned(), partition, position));
            assert_eq!(is_settled(&offset, &traffic), expected, "{partition} at {position}");
        }
    }
}
