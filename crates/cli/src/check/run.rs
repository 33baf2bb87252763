//! One scenario: a new cluster, a new run of the program, and the report.

use std::fs::File;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use milena_broker::{
    BrokerError, ClientTraffic, ClusterError, EmbeddedCluster, FindingKind, Program as _, ReportRequest,
    Scenario, Verdict,
};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::feed::{Feed, FeedFile};
use super::outcome::ScenarioRun;
use super::process::CheckedProcess;
use crate::args::{CheckArgs, TopicSpec};
use crate::usage_error;

const BROKERS: i16 = 3;
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// Comparing the keys reads the topics.
const COMPARE_INTERVAL: Duration = Duration::from_millis(400);
/// How long a program may take to end after SIGTERM. Kubernetes allows the same.
const GRACE: Duration = Duration::from_secs(30);
/// The feed stays steady for this time after a scenario. Otherwise the work on its rest would look like a stall that the fault has caused.
const STEADY_AFTER_FAULT: Duration = Duration::from_secs(3);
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
    /// The longest time from a start of the program to its first fetch or write, with all brokers there.
    pub(super) startup_time: Mutex<Option<Duration>>,
}

impl CheckPlan {
    pub(super) async fn run(&self, scenario: Scenario) -> anyhow::Result<ScenarioRun> {
        let cluster = Arc::new(self.start_cluster().await?);
        let process = self.process(scenario, &cluster.bootstrap())?;
        let play = cluster.play(scenario, None).seed(self.seed).timeout(self.args.timeout).program(&process);
        let feed = Feed::start(&cluster, &self.files);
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
                sleep(STEADY_AFTER_FAULT).await;
            }
            run.feed.write_rest_at_once();
            Ok(())
        };
        let ((), has_hung) = tokio::try_join!(playing, run.watch())?;
        run.finish(has_hung).await
    }

    async fn start_cluster(&self) -> anyhow::Result<EmbeddedCluster> {
        let settings = self.args.properties.clone();
        let builder = EmbeddedCluster::builder().brokers(BROKERS.into()).runtime(Handle::current());
        let builder = builder.listen((Ipv4Addr::LOCALHOST, self.args.port.unwrap_or(0)).into()).configure(
            move |config| {
                config.log.min_insync_replicas = 2;
                for setting in &settings {
                    // The settings were checked before the first run.
                    let _ = config.set(&setting.key, &setting.value);
                }
            },
        );
        let cluster = builder.start().await.map_err(|error| match error {
            ClusterError::Cluster(BrokerError::InvalidConfig(_))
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

    fn process(&self, scenario: Scenario, bootstrap: &str) -> anyhow::Result<CheckedProcess> {
        let fill =
            |word: &String| word.replace("{bootstrap}", bootstrap).replace("{scenario}", scenario.name());
        let variables = vec![
            (self.args.env.clone(), bootstrap.to_owned()),
            ("MILENA_SCENARIO".to_owned(), scenario.to_string()),
        ];
        let log = self.args.logs.as_ref().map(|dir| {
            let path = dir.join(format!("{scenario}.log"));
            File::create(&path).with_context(|| format!("cannot create {}", path.display()))
        });
        Ok(CheckedProcess::new(self.args.command.iter().map(fill).collect(), variables, log.transpose()?))
    }
}

struct Run<'a> {
    plan: &'a CheckPlan,
    scenario: Scenario,
    cluster: &'a EmbeddedCluster,
    process: &'a CheckedProcess,
    feed: Feed,
    is_playing: AtomicBool,
}

/// How far the program is with an input that it has fetched to its end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct InputProgress {
    /// The sum of the committed offsets.
    committed: i64,
    is_committed: bool,
    /// `None` without `--expect-keys`.
    has_all_keys: Option<bool>,
}

impl InputProgress {
    /// The silence after which the program has no more work.
    fn silence_needed(self, is_playing: bool, timeout: Duration) -> Duration {
        match (self.has_all_keys, self.is_committed) {
            (Some(true), _) => Duration::ZERO,
            (Some(false), false) => timeout,
            (None, true) if !is_playing => SHORT_SILENCE,
            (Some(false), true) | (None, _) => LONG_SILENCE.min(timeout),
        }
    }
}

impl Run<'_> {
    /// Waits until the program has ended, or has no more work. Returns true if it hangs with input that it has not fetched.
    async fn watch(&self) -> anyhow::Result<bool> {
        let (mut progress, mut progress_at, mut has_begun) =
            (InputProgress::default(), Instant::now(), false);
        let has_hung = loop {
            sleep(WATCH_INTERVAL).await;
            self.feed.check()?;
            let (traffic, is_playing) = (self.cluster.traffic(), self.is_playing.load(Ordering::Relaxed));
            if !has_begun && (traffic.time_without_records.is_some() || !traffic.positions.is_empty()) {
                has_begun = true;
                if self.scenario != Scenario::DeadBootstrapHost {
                    let longest = &mut *self.plan.startup_time.lock();
                    *longest = self.process.running_time().max(*longest);
                }
            }
            if self.process.is_done() || (!is_playing && self.feed.written() == 0) {
                break false;
            }
            let Some(silence) = traffic.time_without_faults.min(traffic.time_without_records) else {
                continue;
            };
            if self.feed.is_empty() || self.feed.written() == 0 {
                continue;
            }
            if !self.feed.is_fetched(&traffic) {
                if silence >= self.plan.args.timeout {
                    break true;
                }
                continue;
            }
            let before = std::mem::replace(&mut progress, self.input_progress().await?);
            if before != progress {
                progress_at = Instant::now();
            }
            if silence.min(progress_at.elapsed())
                >= progress.silence_needed(is_playing, self.plan.args.timeout)
            {
                break false;
            }
            sleep(COMPARE_INTERVAL).await;
        };
        self.process.has_no_more_work.store(true, Ordering::Relaxed);
        self.feed.stop();
        Ok(has_hung)
    }

    async fn input_progress(&self) -> anyhow::Result<InputProgress> {
        let mut offsets = Vec::new();
        for group in self.cluster.groups().await? {
            offsets.extend(self.cluster.group(&group).await?.offsets);
        }
        let is_committed = offsets.iter().any(|offset| self.feed.has_topic(&offset.topic))
            && offsets.iter().all(|offset| offset.is_caught_up);
        let has_all_keys = match self.plan.args.expect_keys.is_empty() {
            true => None,
            false => {
                let report = self.request_report().await?;
                Some(
                    report.gaps.is_empty()
                        && report.findings.iter().all(|finding| finding.kind != FindingKind::Missing),
                )
            }
        };
        Ok(InputProgress {
            committed: offsets.iter().filter_map(|offset| offset.committed).sum(),
            is_committed,
            has_all_keys,
        })
    }

    fn request_report(&self) -> ReportRequest<'_> {
        let (args, mut request) = (&self.plan.args, self.cluster.report());
        for (input, output) in args.expect_keys.iter().filter(|_| self.feed.written() > 0) {
            request = request.expect_keys(input, output);
        }
        if args.exactly_once {
            request = request.exactly_once();
        }
        if let Some(limit) = args.max_stall {
            request = request.max_stall(limit);
        }
        match *self.plan.startup_time.lock() {
            Some(time) => request.startup_time(time),
            None => request,
        }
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
                "The program hangs: it has input left, and did nothing for {:?}.",
                self.plan.args.timeout
            )),
            None if has_ended_early && self.feed.written() > 0 && !self.feed.is_fetched(&traffic) => {
                Some("The program ended before it had read its input.".to_owned())
            }
            None => None,
        };
        let mut notes = Vec::new();
        let grace = GRACE.min(self.plan.args.timeout);
        if !self.process.terminate(grace).await {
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
