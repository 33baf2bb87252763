//! [`Doctor`]: looks at a cluster as a client on this machine sees it, and says what is wrong. It
//! needs the feature `doctor`.
//!
//! ```no_run
//! # async fn health(cluster: &milena::ClientConfig) -> milena::Result<bool> {
//! use milena::doctor::Doctor;
//!
//! let report = Doctor::new(cluster).topics(["orders"]).groups(["billing"]).run().await?;
//! for finding in &report.findings {
//!     println!("{}: {}", finding.severity, finding.summary);
//! }
//! # Ok(!report.has_fault())
//! # }
//! ```

// `gather.rs` visits the addresses, each with a `Probe`, and returns a `ProbeRound` of plain data.
// The pure `judge.rs` makes the report: a `Diagnosis` finds the symptoms of a round, and
// `findings.rs` has their texts.

mod broker_details;
mod broker_requests;
mod client_settings;
mod diagnosis;
mod findings;
mod gather;
mod judge;
mod observation;
mod probe;
mod report;
mod requests;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

pub use report::{
    Endpoint, FailureKind, Finding, FindingCode, Report, Severity, SkippedCheck, Step, StepFailure,
    StepKind,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use self::client_settings::ClientSettings;
use self::gather::Gatherer;
use self::observation::{Address, Certificate, Setup};
use self::probe::Limits;
use crate::client_config::{ClientConfig, Settings};
use crate::error::{Error, ErrorKind, Result};
use crate::transport::{ChannelBuilder, Connector};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer timeouts would be beyond the range of the timer.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// The pause before the second round. Brokers normally learn of a change within milliseconds.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Checks whether producers, group members and transactions with given settings can work with a
/// cluster.
///
/// That covers each address, the metadata of each broker, the partitions, the coordinators, the
/// brokers' limits, the certificates and the user's permissions. A report without a fault means
/// that nothing which the doctor could check keeps these clients from working.
///
/// It changes nothing, and needs only a client's permissions. A check that lacks a permission is
/// listed in [`Report::skipped`].
#[derive(Clone, Debug)]
pub struct Doctor {
    settings: Settings<ClientSettings>,
    topics: BTreeSet<String>,
    groups: BTreeSet<String>,
    timeout: Duration,
}

impl Doctor {
    /// Prepares the checks of a cluster. `cluster` is a list of addresses, such as
    /// `host:port,host:port`, or a [`ClientConfig`].
    pub fn new(cluster: impl Into<ClientConfig>) -> Self {
        let settings = cluster.into().into_settings(ClientSettings::new);
        Self {
            settings,
            topics: BTreeSet::new(),
            groups: BTreeSet::new(),
            timeout: DEFAULT_TIMEOUT,
        }
    }

    /// Takes the settings of producers, consumers and admin clients by their Kafka names. See
    /// [`set`](Self::set).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        crate::properties::set_all(Self::new(ClientConfig::default()), properties, Self::set)
    }

    /// Sets a setting of the application's producer or consumer by its Kafka name, such as
    /// `isolation.level`.
    ///
    /// With `group.id` or `transactional.id`, the doctor also checks that group or those
    /// transactions. A setting that only producers have means that the user must be allowed to
    /// write to the [`topics`](Self::topics), and likewise for consumers and reading.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// Names the topics that the clients use. They must exist, and the user must be allowed to use
    /// them. Problems with the partitions of other topics are then only advice.
    #[must_use]
    pub fn topics<T: AsRef<str>>(mut self, topics: impl IntoIterator<Item = T>) -> Self {
        self.topics.extend(topics.into_iter().map(|topic| topic.as_ref().to_owned()));
        self
    }

    /// Also checks that a consumer can join these groups and commit offsets. They replace the
    /// `group.id` of the settings.
    #[must_use]
    pub fn groups<T: AsRef<str>>(mut self, groups: impl IntoIterator<Item = T>) -> Self {
        self.groups.extend(groups.into_iter().map(|group| group.as_ref().to_owned()));
        self
    }

    /// The time limit for a run, 10 s by default. An address counts as silent if it does not
    /// respond within 40 % of this time. The timeouts in the client's settings do not apply.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout.min(TIMEOUT_MAX);
        self
    }

    /// Runs all checks, on a thread of their own. Dropping the future ends them.
    ///
    /// Checking a healthy cluster takes a few round trips. A fault that may be transient, such as a
    /// missing leader, is checked again after 2 s. Each run asks each broker for the metadata of
    /// all topics, so do not run it every second.
    ///
    /// # Errors
    /// A setting is invalid, or the system cannot start a thread. A cluster that cannot be reached
    /// is a finding, not an error.
    pub async fn run(&self) -> Result<Report> {
        let doctor = self.clone();
        let (mut sender, report) = oneshot::channel();
        let work = move || {
            let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => return drop(sender.send(Err(system_error(error)))),
            };
            let outcome = runtime.block_on(async {
                tokio::select! {
                    outcome = doctor.run_here() => Some(outcome),
                    () = sender.closed() => None,
                }
            });

            // Do not wait for the runtime's threads. A thread may hang in the system's DNS resolver
            // for minutes.
            runtime.shutdown_background();
            if let Some(outcome) = outcome {
                drop(sender.send(outcome));
            }
        };

        thread::Builder::new()
            .name("milena-doctor".to_owned())
            .spawn(work)
            .map_err(system_error)?;
        report.await.map_err(|_| system_error("its thread has panicked"))?
    }

    async fn run_here(self) -> Result<Report> {
        let started_at = Instant::now();
        let (clients, channels) = self.settings.clone().finish()?;
        self.examine(clients, channels, started_at).await
    }

    async fn examine<N: Connector + Clone>(
        self,
        clients: ClientSettings,
        ChannelBuilder { connector: network, security }: ChannelBuilder<N>,
        started_at: Instant,
    ) -> Result<Report> {
        let config = clients.producer.client.clone();
        config.validate()?;

        let mut groups = Vec::from_iter(self.groups);
        if groups.is_empty() && !clients.member.group_id.is_empty() {
            groups.push(clients.member.group_id.clone());
        }
        let mut setup = Setup {
            topics: self.topics.into_iter().collect(),
            groups,
            clients,
            started_at: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
            ..Setup::default()
        };

        let mut seen = BTreeSet::new();
        let addresses = config.bootstrap.iter().map(|(host, port)| Address::new(host, *port));
        setup.bootstrap.extend(addresses.filter(|address| seen.insert(address.clone())));

        if let Some(tls) = &security.tls {
            // A resumed TLS session skips the certificate. Turn resumption off for the whole run,
            // so that each probe sees the broker's certificate.
            let tls_config = tls.disable_resumption().await;
            setup.client_certificates = own_certificates(&tls_config);
        }
        if let Some(authenticator) = security.authenticator.clone() {
            tokio::spawn(async move { authenticator.keep_fresh().await });
        }

        // Reserve the last tenth of the time for building the report, and for starting and ending
        // the command.
        let tenth = self.timeout / 10;
        let limits = Limits { step_timeout: 4 * tenth, deadline: started_at + 9 * tenth };
        let gatherer = Arc::new(Gatherer { config, network, security, setup, limits });
        let nothing_settled = Vec::new();
        let first = gatherer.probe_all(nothing_settled).await;

        // A second round confirms faults that may be transient. The pause before it takes at most a
        // fifth of the time, and the round starts only if it can still achieve something.
        let mut second = None;
        let pause = PAUSE_MAX.min(2 * tenth);
        let second_round_min = tenth / 2;
        if judge::needs_second_round(&gatherer.setup, &first)
            && Instant::now() + pause + second_round_min < limits.deadline
        {
            sleep(pause).await;
            let already_settled = first.visits.iter().filter(|visit| visit.has_final_failure());
            second = Some(gatherer.probe_all(already_settled.cloned().collect()).await);
        }

        Ok(judge::judge(&gatherer.setup, &first, second.as_ref()))
    }
}

fn own_certificates(config: &rustls::ClientConfig) -> Vec<Certificate> {
    let schemes = config.crypto_provider().signature_verification_algorithms.supported_schemes();
    let identity = config.client_auth_cert_resolver.resolve(&[], &schemes);
    identity.map(|identity| Certificate::of_chain(&identity.cert)).unwrap_or_default()
}

fn system_error(cause: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::System, format!("cannot run the doctor: {cause}"))
}
