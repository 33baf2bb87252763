//! [`WorldRun`]: one client in one world, with its own topic, proxy and processes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use milena_interop::Program;
use milena_interop::proxy::{ListenOptions, Proxy};
use milena_interop::record_checker::RecordReport;

use super::client::{ClientKind, Launcher};
use super::cluster::{Cluster, FaultBarrier};
use super::history::{Figures, RunHistory};
use super::programs::SendCommand;
use super::world::{Burst, Role, Step, TopicLayout, World};

/// A client has stalled if it reads no new record for this time, and a wait does not end. That is
/// more than delivery.timeout.ms.
const STALL_TIMEOUT: Duration = Duration::from_secs(180);
const CHECK_INTERVAL: Duration = Duration::from_millis(400);
const TRICKLE_INTERVAL: Duration = Duration::from_secs(1);
const TRICKLE: Burst =
    Burst { count: 9, size: 200, has_equal_values: false, has_keys: true, is_old: false };
const OLD_RECORD_AGE: Duration = Duration::from_secs(2 * 24 * 3600);
const KEYS: usize = 1000;
/// The number of the process that writes the input of a group.
const FEEDER: usize = usize::MAX;

/// What all runs of a venue share.
#[derive(Clone, Copy)]
pub(super) struct RunEnvironment<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) launcher: &'a Launcher,
    pub(super) barrier: &'a FaultBarrier,
}

pub(super) struct RunResult {
    pub(super) figures: Figures,
    pub(super) report: RecordReport<usize>,
    /// The first error of the client, or its last output before a stall.
    pub(super) remark: Option<String>,
}

/// The client has stalled or crashed. All other errors of a run are errors of the test.
#[derive(Debug)]
struct Stall(String);

impl std::fmt::Display for Stall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

struct ClientProcess {
    program: Program,
    /// Its key in the history. A new process with the same number has another one.
    id: usize,
    is_ready: bool,
    is_closed: bool,
}

pub(super) struct WorldRun<'a> {
    world: &'a World,
    client: ClientKind,
    environment: RunEnvironment<'a>,
    topic: String,
    proxy: Proxy,
    processes: BTreeMap<usize, ClientProcess>,
    history: RunHistory,
    sent_records: usize,
    sent_bursts: usize,
    has_open_transaction: bool,
    partition_moves: i32,
    started_at: Instant,
}

impl<'a> WorldRun<'a> {
    pub(super) fn play(
        world: &'a World,
        client: ClientKind,
        environment: RunEnvironment<'a>,
    ) -> Result<RunResult> {
        let topic = format!("{}-{}-{}", world.name.replace('/', "p"), client.name(), next_id());
        let cluster = environment.cluster;
        let mut topics = vec![topic.clone()];
        topics.extend((world.role == Role::Copy).then(|| format!("{topic}-copy")));
        topics.iter().try_for_each(|topic| cluster.create_topic(topic, world.topic))?;
        world.quota.map_or(Ok(()), |(key, value)| cluster.set_quota(&topic, key, value))?;
        // The buffer is small in all worlds, because a link can become narrow later.
        let listen = ListenOptions { has_small_buffer: true, ..ListenOptions::default() };
        let run = Self {
            world,
            client,
            environment,
            topic,
            proxy: Proxy::start(&cluster.bootstrap(), world.link, listen)?,
            processes: BTreeMap::new(),
            history: RunHistory::default(),
            sent_records: 0,
            sent_bursts: 0,
            has_open_transaction: false,
            partition_moves: 0,
            started_at: Instant::now(),
        };
        let result = run.measure(topics.last().context("no topic")?)?;
        topics.iter().try_for_each(|topic| cluster.delete_topic(topic))?;
        Ok(result)
    }

    fn measure(mut self, output_topic: &str) -> Result<RunResult> {
        let stall = self.play_steps().err().map(anyhow::Error::downcast::<Stall>).transpose()?;
        let seconds = self.started_at.elapsed().as_secs().try_into()?;
        self.processes.clear();
        self.proxy.close_connections();
        if self.world.role != Role::Consume {
            let RunEnvironment { cluster, launcher, .. } = self.environment;
            let reader = launcher.start_reader(output_topic, &cluster.bootstrap())?;
            let id = next_id();
            reader.finish()?.iter().try_for_each(|line| self.history.add_line(id, line))?;
        }
        let (figures, report) = self.history.figures();
        let figures = Figures {
            stalled: stall.is_some().into(),
            seconds,
            kilobytes: self.proxy.carried_bytes() / 1000,
            ..figures
        };
        let remark = stall.map(|stall| stall.0).or(self.history.first_error);
        Ok(RunResult { figures, report, remark })
    }

    fn play_steps(&mut self) -> Result<()> {
        if self.world.role.has_group() {
            let RunEnvironment { cluster, launcher, .. } = self.environment;
            self.add_process(
                FEEDER,
                launcher.start_feeder(self.world, &self.topic, &cluster.bootstrap())?,
            )?;
        }
        self.play_step(Step::Start(0))?;
        self.started_at = Instant::now();
        for &step in self.world.steps.iter().chain(&[Step::AwaitResults]) {
            self.play_step(step)?;
        }
        self.processes.values_mut().for_each(|process| process.program.end_input());
        self.wait_until("the close", |run| {
            run.processes.values().all(|process| process.is_closed)
        })?;
        // With acks=0, records are still on their way.
        self.wait_until("the end of the connections", |run| !run.proxy.has_connections())
    }

    fn play_step(&mut self, step: Step) -> Result<()> {
        let RunEnvironment { cluster, launcher, barrier } = self.environment;
        match step {
            Step::Send(burst) => self.send(burst)?,
            Step::Trickle(seconds) => (0..seconds).try_for_each(|_| self.trickle())?,
            Step::AwaitBrokerFault => {
                // The fault does not wait forever for a slow run, which would then pass without it.
                ensure!(
                    barrier.began_at.get().is_none(),
                    "the fault has begun before this run was ready"
                );
                barrier.arrived_runs.fetch_add(1, Ordering::Relaxed);
                while !barrier.is_over.load(Ordering::Relaxed) {
                    self.trickle()?;
                }
                self.started_at = barrier.began_at.get().copied().unwrap_or(self.started_at);
            }
            Step::AwaitResults => self.await_results()?,
            Step::Sleep(duration) => sleep(duration),
            Step::SetLink(link) => self.proxy.set_link(link),
            Step::CloseConnections => self.proxy.close_connections(),
            Step::Start(member) => {
                let settings =
                    self.client.settings(self.world, &self.proxy.bootstrap(), &self.topic, member);
                self.add_process(
                    member,
                    launcher.start(self.client, self.world.role.name(), &self.topic, &settings)?,
                )?;
            }
            Step::Freeze => self.program(0)?.pause()?,
            Step::Resume => self.program(0)?.resume()?,
            Step::Kill => {
                // A crash before the kill counts against the client.
                self.wait_until("the kill", |_| true)?;
                let process = self.processes.remove(&0).context("process 0 is not running")?;
                process
                    .program
                    .kill()?
                    .iter()
                    .try_for_each(|line| self.history.add_line(process.id, line))?;
            }
            Step::Close => {
                self.program(0)?.end_input();
                self.wait_until("the close", |run| run.processes[&0].is_closed)?;
            }
            Step::StallHandler(duration) => {
                self.program(0)?.write(&format!("stall {}\n", duration.as_millis()));
            }
            Step::SetTopicConfig(key, value) => {
                cluster.set_topic_config(&self.topic, key, value)?;
            }
            Step::MovePartitions => {
                self.partition_moves += 1;
                cluster.move_partitions(&self.topic, self.world.topic, self.partition_moves)?;
            }
            Step::GrowTopicTo(partitions) => cluster.grow_topic(&self.topic, partitions)?,
            Step::RecreateTopic(partitions) => {
                cluster.delete_topic(&self.topic)?;
                cluster
                    .create_topic(&self.topic, TopicLayout { partitions, ..self.world.topic })?;
                self.history.excuse_deleted_records();
            }
        }
        Ok(())
    }

    fn add_process(&mut self, member: usize, program: Program) -> Result<()> {
        self.processes.insert(
            member,
            ClientProcess { program, id: next_id(), is_ready: false, is_closed: false },
        );
        self.wait_until("the start", |run| run.processes[&member].is_ready)
    }

    fn program(&mut self, member: usize) -> Result<&mut Program> {
        Ok(&mut self.processes.get_mut(&member).context("the process is not running")?.program)
    }

    fn trickle(&mut self) -> Result<()> {
        self.send(TRICKLE)?;
        sleep(TRICKLE_INTERVAL);
        Ok(())
    }

    fn send(&mut self, burst: Burst) -> Result<()> {
        self.end_transaction()?;
        let has_group = self.world.role.has_group();
        let old_timestamp =
            (SystemTime::UNIX_EPOCH.elapsed()? - OLD_RECORD_AGE).as_millis().try_into()?;
        let command = SendCommand {
            numbers: self.sent_records..self.sent_records + burst.count,
            size: burst.size,
            stride: if burst.has_equal_values { 0 } else { burst.size },
            keys: if burst.has_keys || has_group { KEYS } else { 0 },
            timestamp: if burst.is_old { old_timestamp } else { 0 },
        };
        self.program(if has_group { FEEDER } else { 0 })?.write(&format!("{command}\n"));
        self.history.in_flight.extend(command.numbers);
        self.sent_records += burst.count;
        self.sent_bursts += 1;
        self.has_open_transaction = self.world.role == Role::Transact;
        Ok(())
    }

    fn end_transaction(&mut self) -> Result<()> {
        if std::mem::take(&mut self.has_open_transaction) {
            let aborts = self.sent_bursts.is_multiple_of(4);
            self.program(0)?.write(if aborts { "abort\n" } else { "commit\n" });
        }
        Ok(())
    }

    fn await_results(&mut self) -> Result<()> {
        self.end_transaction()?;
        self.wait_until("the results", |run| run.history.in_flight.is_empty())?;
        if self.world.role.has_group() {
            ensure!(
                self.history.failed_records == 0,
                "the input has failed: {:?}",
                self.history.first_error
            );
            let cluster = self.environment.cluster;
            let sent = i64::try_from(self.sent_records)?;
            self.wait_until("the commits", |run| {
                cluster.committed_records(&run.topic) >= Some(sent)
            })?;
        }
        Ok(())
    }

    fn wait_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<()> {
        let mut deadline = Instant::now() + STALL_TIMEOUT;
        loop {
            let read_before = self.history.reads.record_count();
            let has_crash = self.read_output()?;
            if self.history.reads.record_count() > read_before {
                deadline = Instant::now() + STALL_TIMEOUT;
            }
            if !has_crash && is_done(self) {
                return Ok(());
            }
            if has_crash || Instant::now() > deadline {
                let mut text = format!(
                    "{} while waiting for {what}",
                    if has_crash { "crashed" } else { "timed out" }
                );
                for (member, process) in self.processes.range(..FEEDER) {
                    text += &format!("\nprocess {member}:\n{}", process.program.tail());
                }
                return Err(anyhow::Error::msg(Stall(text)));
            }
            sleep(CHECK_INTERVAL);
        }
    }

    /// Adds the new lines of all processes to the history. Returns whether a process has ended
    /// without its close.
    fn read_output(&mut self) -> Result<bool> {
        let mut has_crash = false;
        for process in self.processes.values_mut() {
            let mut lines = Vec::new();
            let is_running = process.program.drain_lines(|line| lines.push(line));
            for line in lines {
                process.is_ready |= line == "ready";
                process.is_closed |= line == "closed";
                self.history.add_line(process.id, &line)?;
            }
            has_crash |= !is_running && !process.is_closed;
        }
        Ok(has_crash)
    }
}

fn next_id() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
