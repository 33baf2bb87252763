//! Scenarios: short, scripted sequences of faults that expose common mistakes in clients.
//!
//! Start with [`Play`]. Each scenario is a method of `ScenarioRunner`. It waits until the journal
//! shows a client at work, aims at the brokers of that client, plays, heals, and waits until the
//! client works again. It judges nothing: that is the task of the report.

mod broker_faults;
mod catalog;
mod extra_member;
mod group_faults;
mod runner;
pub(crate) mod supervision;

use std::fmt;
use std::future::IntoFuture;
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;

use self::runner::{EarlyEnd, ScenarioRunner};
use self::supervision::Program;
use super::{ClusterError, EmbeddedCluster};
use crate::faults::journal::to_millis;
use crate::tasks::MAX_TIMEOUT;

pub use self::catalog::{PlayedScenario, Scenario, UnknownScenario};

/// How long a scenario waits for a client by default. This is longer than the timeouts of the
/// common libraries.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(90);

/// The scenarios of a cluster.
#[derive(Debug, Default)]
pub(super) struct ScenarioHistory {
    /// Held while a scenario plays.
    turn: tokio::sync::Mutex<()>,
    pub(super) played: Mutex<Vec<PlayedScenario>>,
}

/// See [`EmbeddedCluster::play`].
#[must_use = "a scenario plays when it is awaited"]
pub struct Play<'a> {
    cluster: &'a EmbeddedCluster,
    scenario: Scenario,
    topic: Option<String>,
    seed: u64,
    timeout: Duration,
    hold: Option<Duration>,
    program: Option<&'a dyn Program>,
}

impl EmbeddedCluster {
    /// Starts the journal, in which the cluster records its faults and what its clients do. A
    /// [`report`](Self::report) needs it. Further calls have no effect.
    ///
    /// [`play`](Self::play) starts it too. Call this before your clients start, so that the report
    /// also covers their first records.
    pub fn start_journal(&self) {
        if self.journal.start() {
            self.registry.record_leaders_in(&self.journal);
        }
    }

    /// Plays a scenario against the clients that work on `topic`, or with `None` on any topic. Keep
    /// them busy until it returns.
    ///
    /// It waits until a client is at work, aims at the brokers that this client needs, plays,
    /// heals, and waits until the client works again. Then ask for the [`report`](Self::report). A
    /// scenario that met no traffic returns `Ok`, and the report does not pass.
    ///
    /// It fails with [`ClusterError::TimedOut`] if the client does not work again; the cluster is
    /// healed then too. Scenarios on one cluster play one after the other. If the future is
    /// dropped, the brokers that it has killed stay down.
    ///
    /// ```no_run
    /// # use milena_broker::scenario::Scenario;
    /// # use milena_broker::{ClusterError, EmbeddedCluster};
    /// # async fn test(cluster: EmbeddedCluster) -> Result<(), ClusterError> {
    /// cluster.play(Scenario::UnreplicatedLeaderDies, "invoices").await?;
    /// cluster.report().await?.assert_clean();
    /// # Ok(()) }
    /// ```
    pub fn play<'t>(&self, scenario: Scenario, topic: impl Into<Option<&'t str>>) -> Play<'_> {
        self.start_journal();
        let topic = topic.into().map(str::to_owned);
        let seed = rand::random::<u32>().into();
        Play {
            cluster: self,
            scenario,
            topic,
            seed,
            timeout: CLIENT_TIMEOUT,
            hold: None,
            program: None,
        }
    }
}

impl<'a> Play<'a> {
    /// Sets the seed of the choices, such as the broker that dies. By default it is random; the
    /// report has it.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Sets how long it waits for a client to work, at the beginning and again after the fault.
    /// Default: 90 s.
    ///
    /// A reader that does not fetch gets more time while it commits. It also gets up to ten times
    /// as long while any client writes to a topic that this reader does not read, because that may
    /// be its output.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Sets the longest time of the fault. [`Scenario`] has the defaults.
    pub fn hold(mut self, time: Duration) -> Self {
        self.hold = Some(time.min(MAX_TIMEOUT));
        self
    }

    /// Lets the scenario start a program. The caller then judges whether the program recovers, so
    /// the scenario does not fail if a client stays idle.
    #[doc(hidden)]
    pub fn program(mut self, program: &'a dyn Program) -> Self {
        self.program = Some(program);
        self
    }

    async fn run(self) -> Result<PlayedScenario, ClusterError> {
        let Self { cluster, scenario, topic, seed, timeout, hold, program } = self;
        let _turn = cluster.plays.turn.lock().await;
        tracing::info!(seed, "scenario {scenario} begins");

        let random = StdRng::seed_from_u64(seed);
        let began_at = cluster.journal.now();
        let mut runner = ScenarioRunner {
            cluster,
            topic,
            program,
            timeout,
            hold,
            random,
            began_at,
            program_started_at: None,
            down: Vec::new(),
        };

        if scenario != Scenario::DeadBootstrapHost {
            runner.start_program();
        }

        let ended = match scenario {
            Scenario::DeadHost => runner.dead_host().await,
            Scenario::DeadBootstrapHost => runner.dead_bootstrap_host().await,
            Scenario::UnreplicatedLeaderDies => runner.unreplicated_leader_dies().await,
            Scenario::LostAcknowledgements => runner.lost_acknowledgements().await,
            Scenario::RollingRestart => runner.rolling_restart().await,
            Scenario::StaleMetadata => runner.stale_metadata().await,
            Scenario::CoordinatorDies => runner.coordinator_dies().await,
            Scenario::Rebalance => runner.rebalance().await,
            Scenario::ClientCrashes => runner.client_crashes().await,
            Scenario::Outage => runner.outage().await,
        };
        let restored = runner.restore().await;

        let mut played = PlayedScenario {
            scenario,
            seed,
            from_ms: began_at,
            to_ms: runner.now(),
            program_started_ms: runner.program_started_at,
            not_tested: None,
            stalled_client: None,
        };
        let mut error = None;
        match ended.and(restored.map_err(EarlyEnd::Failed)) {
            Ok(()) => {}
            Err(EarlyEnd::NotTested(reason)) => played.not_tested = Some(reason),
            Err(EarlyEnd::Stuck(client)) => {
                let what = format!(
                    "{client} to work again after {scenario}: it has neither resumed its work nor \
                     closed its connections"
                );
                error = Some(ClusterError::TimedOut { what, waited: timeout });
                played.stalled_client = Some((client, to_millis(timeout)));
            }
            Err(EarlyEnd::Failed(cause)) => {
                played.not_tested = Some(format!("the cluster failed: {cause}"));
                error = Some(cause);
            }
        }

        tracing::info!("scenario {scenario} ends");
        cluster.plays.played.lock().push(played.clone());
        match error {
            Some(error) => Err(error),
            None => Ok(played),
        }
    }
}

impl<'a> IntoFuture for Play<'a> {
    type Output = Result<PlayedScenario, ClusterError>;
    type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.cluster.runtime.run(self.run()))
    }
}

impl fmt::Debug for Play<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Play")
            .field("scenario", &self.scenario)
            .field("seed", &self.seed)
            .finish_non_exhaustive()
    }
}
