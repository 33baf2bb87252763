//! A cluster of real Kafka brokers.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::broker::Broker;
use crate::ports::{free_ports, random};
use crate::{jars, jvm, process};

const START_TIMEOUT: Duration = Duration::from_secs(300);
const FORMAT_TIMEOUT: Duration = Duration::from_secs(180);
/// Another process may take a port before Kafka uses it.
const ATTEMPTS: usize = 3;

/// A real Apache Kafka with brokers 1 to N on 127.0.0.1. Each broker is also a controller, or
/// before Kafka 3.3 there is a ZooKeeper. The brokers are killed and their data is removed when
/// this is dropped, and when the test process ends for any reason.
#[derive(Debug)]
pub struct RealKafka {
    version: String,
    nodes: Vec<Node>,
    _zookeeper: Option<Broker>,
    // Declared after `nodes`, so that the folder is removed after the brokers have ended.
    _folder: TempDir,
}

#[derive(Debug)]
struct Node {
    port: u16,
    controller_port: u16,
    /// The ports of further listeners, by name.
    listeners: BTreeMap<String, u16>,
    java: Vec<String>,
    folder: PathBuf,
    /// `None` after the broker was killed.
    broker: Mutex<Option<Broker>>,
}

/// The settings of a cluster. Created by `RealKafka::builder()`.
#[derive(Debug, Clone)]
pub struct Builder {
    version: String,
    brokers: usize,
    properties: BTreeMap<String, String>,
    /// The security protocols of further listeners, by name.
    listeners: BTreeMap<String, String>,
    /// The addresses that the brokers advertise instead of the real ones, by the name of the
    /// listener.
    advertised: BTreeMap<String, Vec<String>>,
    /// `None` for a quick start.
    jvm: Option<Vec<String>>,
}

impl RealKafka {
    /// Creates a builder for a cluster with one broker. Its version is that of the variable
    /// `MILENA_KAFKA_VERSION`, or else 4.4.0.
    #[must_use]
    pub fn builder() -> Builder {
        Builder {
            version: std::env::var("MILENA_KAFKA_VERSION")
                .unwrap_or_else(|_| jars::VERSION.to_owned()),
            brokers: 1,
            properties: BTreeMap::new(),
            listeners: BTreeMap::new(),
            advertised: BTreeMap::new(),
            jvm: None,
        }
    }

    /// Starts a cluster of `brokers`. Returns `None` and prints the reason if Kafka cannot run
    /// here.
    ///
    /// # Panics
    /// If the cluster does not start although Java and the jars exist. With
    /// `MILENA_REQUIRE_KAFKA=1`, also if they do not exist.
    #[must_use]
    pub fn start_or_skip(brokers: usize) -> Option<Self> {
        Self::builder().brokers(brokers).start_or_skip()
    }

    /// The cluster of `brokers` that all tests of this process share. Tests that stop brokers must
    /// start their own cluster.
    ///
    /// # Panics
    /// See [`start_or_skip`](Self::start_or_skip).
    #[must_use]
    pub fn shared_or_skip(brokers: usize) -> Option<&'static Self> {
        static SHARED: Mutex<BTreeMap<usize, &'static OnceLock<Option<RealKafka>>>> =
            Mutex::new(BTreeMap::new());
        let cell = {
            let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
            *shared.entry(brokers).or_insert_with(|| Box::leak(Box::default()))
        };
        cell.get_or_init(|| Self::start_or_skip(brokers)).as_ref()
    }

    /// Whether the brokers are older than a release such as `4.0`.
    #[must_use]
    pub fn is_before(&self, release: &str) -> bool {
        is_before(&self.version, release)
    }

    /// Like [`is_before`](Self::is_before), for a test that needs this release. Prints that the
    /// test is skipped.
    #[must_use]
    pub fn is_too_old_for(&self, release: &str) -> bool {
        if self.is_before(release) {
            crate::print_skipped(&format!(
                "{} needs Kafka {release}",
                thread::current().name().unwrap_or("a test")
            ));
        }
        self.is_before(release)
    }

    /// The bootstrap list: `127.0.0.1:19092,127.0.0.1:…`.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let addresses: Vec<String> =
            self.nodes.iter().map(|node| format!("127.0.0.1:{}", node.port)).collect();
        addresses.join(",")
    }

    /// The bootstrap list of a listener from [`Builder::listener`].
    ///
    /// # Panics
    /// If there is no such listener.
    #[must_use]
    pub fn bootstrap_of(&self, listener: &str) -> String {
        self.nodes
            .iter()
            .map(|node| format!("localhost:{}", node.listeners[listener]))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// The number of brokers, including killed ones.
    #[must_use]
    pub fn brokers(&self) -> usize {
        self.nodes.len()
    }

    /// The port of broker `id` for clients.
    ///
    /// # Panics
    /// If the cluster has no broker `id`. The first broker is 1.
    #[must_use]
    pub fn port(&self, id: usize) -> u16 {
        self.node(id).port
    }

    /// The port on which broker `id` listens as a controller.
    ///
    /// # Panics
    /// If the cluster has no broker `id`.
    #[must_use]
    pub fn controller_port(&self, id: usize) -> u16 {
        self.node(id).controller_port
    }

    /// The log directory of broker `id`. It has a folder `topic-partition` for each partition.
    ///
    /// # Panics
    /// If the cluster has no broker `id`.
    #[must_use]
    pub fn log_dir(&self, id: usize) -> PathBuf {
        self.node(id).folder.join("data")
    }

    /// Kills broker `id` (SIGKILL) and waits until it has ended. The data stays.
    ///
    /// # Errors
    /// If the broker was killed already, or has exited by itself.
    pub fn kill(&self, id: usize) -> Result<()> {
        let broker = self.node(id).broker().take();
        let broker = broker.with_context(|| format!("broker {id} was killed already"))?;
        broker.ensure_running()?;
        broker.kill()
    }

    /// Stops broker `id` with a controlled shutdown (SIGTERM) and waits until it has ended. The
    /// data stays.
    ///
    /// # Errors
    /// If the broker is not running, or does not end.
    pub fn stop(&self, id: usize) -> Result<()> {
        let broker = self.node(id).broker().take();
        broker.with_context(|| format!("broker {id} is not running"))?.stop(START_TIMEOUT)
    }

    /// Starts broker `id` again with its data and address. Waits until it serves requests.
    ///
    /// # Errors
    /// If the broker is running, or if it does not start. The error then has its output.
    pub fn start(&self, id: usize) -> Result<()> {
        let node = self.node(id);
        let mut broker = node.broker();
        ensure!(broker.is_none(), "broker {id} is running");
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let started = Broker::spawn(&node.java, &node.folder)?;
            match started.wait_until_started(START_TIMEOUT) {
                Ok(()) => {
                    *broker = Some(started);
                    return Ok(());
                }
                // ZooKeeper keeps the id of a killed broker until its session expires.
                Err(_) if started.is_id_in_use() && Instant::now() < deadline => started.kill()?,
                Err(error) => return Err(error.context(format!("cannot start broker {id}"))),
            }
        }
    }

    /// Pauses broker `id` (SIGSTOP): its connections stay open, but it does not answer.
    ///
    /// # Errors
    /// If the broker was killed.
    pub fn pause(&self, id: usize) -> Result<()> {
        self.signal(id, Signal::STOP)
    }

    /// Resumes a paused broker `id` (SIGCONT).
    ///
    /// # Errors
    /// If the broker was killed.
    pub fn resume(&self, id: usize) -> Result<()> {
        self.signal(id, Signal::CONT)
    }

    fn signal(&self, id: usize, signal: Signal) -> Result<()> {
        let broker = self.node(id).broker();
        broker.as_ref().with_context(|| format!("broker {id} was killed"))?.signal(signal)
    }

    fn node(&self, id: usize) -> &Node {
        let node = id.checked_sub(1).and_then(|at| self.nodes.get(at));
        node.unwrap_or_else(|| {
            panic!("the cluster has no broker {id}, only 1 to {}", self.nodes.len())
        })
    }
}

impl Node {
    fn broker(&self) -> MutexGuard<'_, Option<Broker>> {
        self.broker.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Builder {
    /// Sets the version of Kafka. The oldest one that we have tried is 2.8.2.
    #[must_use]
    pub fn version(mut self, version: &str) -> Self {
        version.clone_into(&mut self.version);
        self
    }

    /// Sets the number of brokers.
    #[must_use]
    pub fn brokers(mut self, brokers: usize) -> Self {
        self.brokers = brokers;
        self
    }

    /// Sets a property of all brokers (`server.properties`).
    #[must_use]
    pub fn property(mut self, key: &str, value: impl Into<String>) -> Self {
        self.properties.insert(key.to_owned(), value.into());
        self
    }

    /// Adds a listener on `localhost` with this security protocol.
    #[must_use]
    pub fn listener(mut self, name: &str, protocol: &str) -> Self {
        self.listeners.insert(name.to_owned(), protocol.to_owned());
        self
    }

    /// Lets the brokers advertise these addresses, one for each, for a listener from
    /// [`listener`](Self::listener).
    #[must_use]
    pub fn advertise(mut self, listener: &str, addresses: &[String]) -> Self {
        self.advertised.insert(listener.to_owned(), addresses.to_vec());
        self
    }

    /// Replaces the options of the Java VM, which are for a quick start. Use this for measurements.
    #[must_use]
    pub fn jvm(mut self, options: &[&str]) -> Self {
        self.jvm = Some(options.iter().map(|&option| option.to_owned()).collect());
        self
    }

    /// Starts the cluster. Waits until all brokers serve requests.
    ///
    /// # Errors
    /// If Java or the jars are missing, or a broker does not start. The error then has its output.
    pub fn start(&self) -> Result<RealKafka> {
        let is_port_in_use =
            |error: &anyhow::Error| format!("{error:#}").contains("Address already in use");
        for _ in 1..ATTEMPTS {
            match self.start_once() {
                Err(error) if is_port_in_use(&error) => {}
                outcome => return outcome,
            }
        }
        self.start_once()
    }

    /// Like [`start`](Self::start). Returns `None` and prints the reason if Kafka cannot run here.
    ///
    /// # Panics
    /// See [`RealKafka::start_or_skip`].
    #[must_use]
    pub fn start_or_skip(&self) -> Option<RealKafka> {
        if let Some(why) = jars::missing(&self.version) {
            crate::skip(why);
            return None;
        }
        Some(self.start().unwrap_or_else(|error| panic!("cannot start a real Kafka: {error:#}")))
    }

    fn start_once(&self) -> Result<RealKafka> {
        ensure!(self.brokers > 0, "a cluster needs at least one broker");
        let classpath = &jars::classpath(&self.version)?;
        let folder = tempfile::Builder::new()
            .prefix("real-kafka-")
            .tempdir()
            .context("cannot create a folder for the data of Kafka")?;
        let mut ports = free_ports((2 + self.listeners.len()) * self.brokers)?;
        let mut further_ports = ports.split_off(2 * self.brokers).into_iter();
        let (ports, controller_ports) = ports.split_at(self.brokers);
        let cluster_id = format!("milena{:016x}", random());
        let mut nodes = Vec::new();
        for (id, (&port, &controller_port)) in (1..).zip(ports.iter().zip(controller_ports)) {
            let home = folder.path().join(format!("broker-{id}"));
            std::fs::create_dir_all(&home).context("cannot create the folder of a broker")?;
            let properties = home.join("server.properties");
            let java = self.java(classpath, "kafka.Kafka", &[&properties.display().to_string()]);
            let listeners = self.listeners.keys().cloned().zip(&mut further_ports).collect();
            let node = Node {
                port,
                controller_port,
                listeners,
                java,
                folder: home,
                broker: Mutex::new(None),
            };
            let text = self.server_properties(id, &node, controller_port, controller_ports);
            std::fs::write(&properties, text).context("cannot write server.properties")?;
            nodes.push(node);
        }
        let zookeeper = if self.needs_zookeeper() {
            // No broker listens as a controller, so this port is free. The brokers wait until
            // ZooKeeper has started.
            let port = controller_ports[0].to_string();
            let data = folder.path().join("zookeeper");
            let class = "org.apache.zookeeper.server.ZooKeeperServerMain";
            let mut java = self.java(classpath, class, &[&port, &data.display().to_string()]);
            java.splice(
                1..1,
                ["-Dzookeeper.admin.enableServer=false", "-Dzookeeper.forceSync=no"]
                    .map(str::to_owned),
            );
            Some(Broker::spawn(&java, &data)?)
        } else {
            on_each(&nodes, |node| self.format(classpath, &cluster_id, &node.folder))?;
            None
        };
        let kafka = RealKafka {
            version: self.version.clone(),
            nodes,
            _zookeeper: zookeeper,
            _folder: folder,
        };
        let ids: Vec<usize> = (1..=self.brokers).collect();
        on_each(&ids, |&id| kafka.start(id))?;
        Ok(kafka)
    }

    fn needs_zookeeper(&self) -> bool {
        is_before(&self.version, "3.3")
    }

    fn java(&self, classpath: &str, class: &str, arguments: &[&str]) -> Vec<String> {
        let mut java = vec!["java".to_owned()];
        match &self.jvm {
            Some(options) => java.extend_from_slice(options),
            None => java
                .extend(jvm::quick_start(&self.version).into_iter().chain(["-Xmx512m".to_owned()])),
        }
        let logging = [
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            "-Dorg.slf4j.simpleLogger.log.kafka.server=info",
        ];
        java.extend(logging.map(str::to_owned));
        java.extend(["-cp", classpath, class].map(str::to_owned));
        java.extend(arguments.iter().map(|&argument| argument.to_owned()));
        java
    }

    fn format(&self, classpath: &str, cluster_id: &str, home: &Path) -> Result<()> {
        let properties = home.join("server.properties").display().to_string();
        let java = self.java(
            classpath,
            "kafka.tools.StorageTool",
            &["format", "-t", cluster_id, "-c", &properties],
        );
        let (program, arguments) = java.split_first().context("the command is empty")?;
        let output = process::run(Command::new(program).args(arguments), b"", FORMAT_TIMEOUT)?;
        output.text().context("cannot format the storage of a broker")?;
        Ok(())
    }

    fn server_properties(
        &self,
        id: usize,
        node: &Node,
        controller: u16,
        controllers: &[u16],
    ) -> String {
        let mut advertised = format!("PLAINTEXT://127.0.0.1:{}", node.port);
        let mut listeners = advertised.clone();
        let mut protocols = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT".to_owned();
        for (name, protocol) in &self.listeners {
            let address = format!("localhost:{}", node.listeners[name]);
            _ = write!(listeners, ",{name}://{address}");
            _ = write!(
                advertised,
                ",{name}://{}",
                self.advertised.get(name).map_or(&address, |all| &all[id - 1])
            );
            _ = write!(protocols, ",{name}:{protocol}");
        }
        let voters: Vec<String> = (1..)
            .zip(controllers)
            .map(|(id, port): (usize, _)| format!("{id}@127.0.0.1:{port}"))
            .collect();
        let factor = self.brokers.min(3).to_string();
        let mut properties: BTreeMap<String, String> = [
            ("listener.security.protocol.map", protocols.as_str()),
            ("num.partitions", "3"),
            ("default.replication.factor", &factor),
            ("offsets.topic.replication.factor", &factor),
            ("offsets.topic.num.partitions", "5"),
            ("transaction.state.log.replication.factor", &factor),
            ("transaction.state.log.num.partitions", "5"),
            ("transaction.state.log.min.isr", "1"),
            ("share.coordinator.state.topic.replication.factor", &factor),
            ("share.coordinator.state.topic.min.isr", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
        let metadata = if self.needs_zookeeper() {
            [
                ("broker.id", id.to_string()),
                ("zookeeper.connect", format!("127.0.0.1:{}", controllers[0])),
                ("zookeeper.connection.timeout.ms", START_TIMEOUT.as_millis().to_string()),
                // The default of broker.session.timeout.ms, which replaces it.
                ("zookeeper.session.timeout.ms", "9000".to_owned()),
            ]
        } else {
            _ = write!(listeners, ",CONTROLLER://127.0.0.1:{controller}");
            [
                ("node.id", id.to_string()),
                ("process.roles", "broker,controller".to_owned()),
                ("controller.listener.names", "CONTROLLER".to_owned()),
                ("controller.quorum.voters", voters.join(",")),
            ]
        };
        properties.extend(metadata.map(|(key, value)| (key.to_owned(), value)));
        properties.insert("listeners".to_owned(), listeners);
        properties.insert("advertised.listeners".to_owned(), advertised);
        properties.insert("log.dirs".to_owned(), node.folder.join("data").display().to_string());
        properties.extend(self.properties.clone());
        // With KRaft, older brokers have no delegation tokens, and refuse to start with this
        // setting.
        if !self.needs_zookeeper() && is_before(&self.version, "3.6") {
            properties.remove("delegation.token.secret.key");
        }
        if let Some(class) =
            properties.get_mut("authorizer.class.name").filter(|_| self.needs_zookeeper())
        {
            "kafka.security.authorizer.AclAuthorizer".clone_into(class);
        }
        properties.iter().fold(String::new(), |mut text, (key, value)| {
            _ = writeln!(text, "{key}={value}");
            text
        })
    }
}

fn is_before(version: &str, release: &str) -> bool {
    let numbers = |text: &str| {
        Vec::from_iter(text.split('.').map(|number| number.parse::<u32>().unwrap_or(0)))
    };
    numbers(version) < numbers(release)
}

/// Runs `act` for all items at the same time. Returns the first error.
fn on_each<T: Sync>(items: &[T], act: impl Fn(&T) -> Result<()> + Sync) -> Result<()> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| act(item))).collect();
        let outcomes: Vec<_> = threads.into_iter().map(thread::ScopedJoinHandle::join).collect();
        outcomes
            .into_iter()
            .try_for_each(|outcome| outcome.unwrap_or_else(|_| anyhow::bail!("a thread panicked")))
    })
}
