//! [`Supervisor`]: keeps the program running, as Kubernetes would, and stops it for the faults.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::bail;
use milena_broker::internal::ExpiredSessions;
use milena_broker::{EmbeddedCluster, FaultGuard};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::container::{ContainerEngine, NAME_PLACEHOLDER};
use super::input::Input;
use super::process::{ChildProcess, Environment, Output, wait_until};
use super::rules::judgement::Fact;
use super::rules::story::ProcessEnd;
use super::setup::Setup;
use crate::error::usage_error;

const POLL_INTERVAL: Duration = Duration::from_millis(40);
/// How long a program may take to end after SIGTERM. Kubernetes allows the same.
const GRACE: Duration = Duration::from_secs(30);
/// The backoff grows by this with each exit of a run.
const BACKOFF_STEP: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// The brokers read the last requests of a program that has ended within this time.
const LAST_REQUESTS_TIMEOUT: Duration = Duration::from_secs(3);
/// The client of a container that has ended prints its last output within this time.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);
/// A client that is alive sends a fetch or a heartbeat within this time.
const SURVIVOR_TIMEOUT: Duration = Duration::from_secs(10);
/// On an overloaded machine, the first probes may still see the queued requests of a dead process.
const SURVIVOR_PROBES: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopSignal {
    Kill,
    Terminate,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Stopped,
    /// The program will be started at this time.
    Due(Instant),
    /// With the time of the start, and the input's [`activity`](Input::activity) then.
    Starting {
        at: Instant,
        activity: u64,
    },
    Working,
    /// A producer without input has exited with code 0.
    Finished,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ProgramStatus {
    pub(super) phase: Phase,
    /// From the first start until the program was at work; `None` before that.
    pub(super) startup_time: Option<Duration>,
    /// How often it has exited by itself.
    pub(super) exits: u32,
    last_exit: Option<ExitStatus>,
    has_ignored_sigterm: bool,
    pub(super) expired: ExpiredSessions,
}

/// One start of the program.
struct ProgramInstance {
    child: ChildProcess,
    /// The name of its container, of which `child` is only the client.
    container: Option<String>,
}

pub(super) struct Supervisor<'a> {
    setup: &'a Setup,
    cluster: &'a EmbeddedCluster,
    environment: &'a Environment,
    output: &'a Output,
    /// Locked from the end of a process until its sessions have expired, so that the next one is
    /// not removed from its group with them.
    process: tokio::sync::Mutex<Option<ProgramInstance>>,
    downtime: Mutex<Option<FaultGuard>>,
    /// The descriptions with which the journal has recorded the ends of processes.
    process_ends: Mutex<BTreeMap<String, ProcessEnd>>,
    status: Mutex<ProgramStatus>,
}

impl<'a> Supervisor<'a> {
    pub(super) fn new(
        setup: &'a Setup,
        cluster: &'a EmbeddedCluster,
        environment: &'a Environment,
        output: &'a Output,
    ) -> Self {
        Self {
            setup,
            cluster,
            environment,
            output,
            process: None.into(),
            downtime: Mutex::default(),
            process_ends: Mutex::default(),
            status: Mutex::default(),
        }
    }

    pub(super) fn status(&self) -> ProgramStatus {
        *self.status.lock()
    }

    /// Has [`supervise`](Self::supervise) start the program, if it is stopped.
    pub(super) fn start(&self) {
        let phase = &mut self.status.lock().phase;
        if *phase == Phase::Stopped {
            *phase = Phase::Due(Instant::now());
        }
    }

    /// Starts the program, notices when it is at work, and restarts it after an exit. Returns only
    /// with an error.
    pub(super) async fn supervise(
        &self,
        input: &Input,
    ) -> anyhow::Result<std::convert::Infallible> {
        loop {
            sleep(POLL_INTERVAL).await;
            let mut process = self.process.lock().await;
            let ProgramStatus { phase, startup_time, .. } = self.status();
            let exit = process.as_mut().and_then(|instance| instance.child.exit_status());

            match phase {
                Phase::Due(at) if at <= Instant::now() => {
                    self.status.lock().phase = Phase::Starting {
                        at: Instant::now(),
                        activity: input.activity(&self.cluster.traffic()),
                    };
                    *process = Some(self.spawn()?);
                }
                Phase::Starting { at, activity } => {
                    let traffic = self.cluster.traffic();
                    // A new group reads from the end by default, and would skip input that arrives
                    // too early. So at its first start, the program counts as working only when it
                    // has a position in each partition.
                    let has_positions =
                        startup_time.is_some() || input.unread_partitions(&traffic).is_empty();
                    if has_positions && input.activity(&traffic) > activity {
                        self.downtime.lock().take();
                        let status = &mut *self.status.lock();
                        status.phase = Phase::Working;
                        status.startup_time = startup_time.or(Some(at.elapsed()));
                    }
                }
                _ => {}
            }

            let Some(exit) = exit else { continue };
            self.end(process.take(), StopSignal::Kill).await;
            if exit.success() && matches!(input, Input::None) {
                self.status.lock().phase = Phase::Finished;
                continue;
            }

            self.record_exit(exit);
            self.wait_for_disconnect().await?;
            // During a fault, a coordinator can be missing. The sessions then end by their
            // timeouts, as they would in production.
            self.expire_sessions().await.ok();
        }
    }

    fn spawn(&self) -> anyhow::Result<ProgramInstance> {
        let args = &self.setup.args;
        let mut environment = self.environment.clone();
        let container = self.setup.container_engine.as_ref().map(ContainerEngine::new_name);
        if let Some(name) = &container {
            environment.placeholders.push((NAME_PLACEHOLDER.to_owned(), name.clone()));
        }

        let command = match &args.command[..] {
            [script] if args.is_shell_command => environment.shell(script),
            words => environment.program(words),
        };

        let child = ChildProcess::spawn(command, self.output, self.output).map_err(|error| {
            let program = &args.command[0];
            let is_quoted_line =
                args.command.len() == 1 && !args.is_shell_command && program.contains(' ');
            let advice = if is_quoted_line {
                "; write the program and its arguments without quotes"
            } else {
                ""
            };
            usage_error(format!("cannot start `{program}`: {error}{advice}"))
        })?;
        Ok(ProgramInstance { child, container })
    }

    /// Ends all processes of an instance, and removes its container.
    async fn end(&self, instance: Option<ProgramInstance>, signal: StopSignal) {
        let Some(ProgramInstance { mut child, container }) = instance else { return };

        let container = self.setup.container_engine.as_ref().zip(container);
        let has_ended_in_time = match (container, signal) {
            (None, StopSignal::Kill) => true,
            (None, StopSignal::Terminate) => {
                child.terminate(self.grace(), || self.cluster.traffic().is_connected).await
            }
            (Some((engine, name)), _) => {
                let mut has_ended_in_time = true;
                if signal == StopSignal::Terminate {
                    has_ended_in_time = engine.stop(&name, self.grace()).await;
                    wait_until(LAST_OUTPUT_TIMEOUT, || child.has_ended()).await;
                }
                // Kill the engine's client first. If the container does not exist yet, the client
                // could otherwise still start it after the removal.
                drop(child);
                engine.remove(&name).await;
                has_ended_in_time
            }
        };

        self.status.lock().has_ignored_sigterm |= !has_ended_in_time;
    }

    /// Ends the program if a run has ended with an error. A container must not live on into the
    /// next run.
    pub(super) async fn clean_up(&self) {
        let instance = self.process.lock().await.take();
        self.end(instance, StopSignal::Kill).await;
    }

    fn grace(&self) -> Duration {
        GRACE.min(self.setup.args.timeout)
    }

    fn record_exit(&self, exit: ExitStatus) {
        self.record_end(&format!("the program exits ({exit})"), ProcessEnd::Exit);
        let status = &mut *self.status.lock();
        status.exits += 1;
        status.last_exit = Some(exit);
        status.phase = Phase::Due(Instant::now() + MAX_BACKOFF.min(BACKOFF_STEP * status.exits));
    }

    /// Marks the time until the program is at work again, in the journal and in the program's log.
    pub(super) fn begin_downtime(&self, what: &str) {
        self.record_end(what, ProcessEnd::Stop(None));
    }

    /// Whether a fault with this description in the journal is the end of a process.
    pub(super) fn process_end(&self, description: &str) -> Option<ProcessEnd> {
        self.process_ends.lock().get(description).copied()
    }

    fn record_end(&self, what: &str, end: ProcessEnd) {
        self.process_ends.lock().insert(what.to_owned(), end);
        *self.downtime.lock() = Some(self.record_fault(what));
    }

    /// Marks a fault that the brokers cannot see, until the guard is dropped.
    pub(super) fn record_fault(&self, what: &str) -> FaultGuard {
        self.add_to_output(what);
        self.cluster.record_downtime(what)
    }

    /// Adds a remark of the check to the program's output, which the report of a run shows unless
    /// it has passed.
    pub(super) fn add_to_output(&self, remark: &str) {
        self.output.append(format!("[milena check: {remark}]\n").as_bytes());
    }

    /// Keeps the last output of a stopped program for the report. If a restart cures a hang, only
    /// this output can explain it.
    pub(super) fn preserve_output(&self) {
        self.output.preserve_tail();
    }

    /// Stops the program, and waits until the brokers have read its last requests. Call
    /// [`expire_sessions`](Self::expire_sessions) before its next start.
    pub(super) async fn stop(&self, signal: StopSignal) -> anyhow::Result<()> {
        let mut process = self.process.lock().await;
        if self.status().phase != Phase::Finished {
            self.status.lock().phase = Phase::Stopped;
        }
        self.end(process.take(), signal).await;
        self.wait_for_disconnect().await
    }

    /// An open connection alone does not prove that a client is alive: a broker does not notice the
    /// end of a connection whose pipeline is full of held requests. New requests do prove it.
    async fn wait_for_disconnect(&self) -> anyhow::Result<()> {
        let is_disconnected = || !self.cluster.traffic().is_connected;
        wait_until(LAST_REQUESTS_TIMEOUT, is_disconnected).await;

        for _ in 0..SURVIVOR_PROBES {
            let requests = self.cluster.traffic().requests.total;
            if wait_until(SURVIVOR_TIMEOUT, is_disconnected).await
                || self.cluster.traffic().requests.total == requests
            {
                return Ok(());
            }
        }

        bail!(
            "a client still sends requests after the program has ended, so the check cannot crash \
             it. The program must stay in the foreground, and one in a container needs \
             --container and `--name {{container}}`"
        )
    }

    pub(super) async fn expire_sessions(&self) -> anyhow::Result<()> {
        let ExpiredSessions { members, transactions } = self.cluster.expire_sessions().await?;
        let expired = &mut self.status.lock().expired;
        expired.members += members;
        expired.transactions += transactions;
        Ok(())
    }

    /// What the report says about the supervision.
    pub(super) fn notes(&self) -> Vec<Fact> {
        let ProgramStatus { exits, last_exit, has_ignored_sigterm, expired, .. } = self.status();
        let mut notes = Vec::new();

        if let Some(last) = last_exit {
            notes.push(Fact::Exited { times: exits as usize, last });
        }
        if has_ignored_sigterm {
            notes.push(Fact::IgnoredSigterm {
                grace: self.grace(),
                is_in_container: self.setup.container_engine.is_some(),
            });
        }
        if expired != ExpiredSessions::default() {
            notes.push(Fact::Expired(expired));
        }
        notes
    }
}
