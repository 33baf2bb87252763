//! [`EmbeddedClusterBuilder`]: the settings of a cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use milena_protocol::host_port::bare_host;
use milena_security::Secret;
use milena_security::sasl::Mechanism;
use milena_storage::fs::{MemoryFileSystem, RealFileSystem, SharedFileSystem};
use tokio::runtime::Handle;

use super::runtime::ClusterRuntime;
use super::secured::{SECURED_FILES, SecuredSetup, create_private_dir};
use super::{
    BROKER_DIR, ClusterError, EmbeddedCluster, PreparedCluster, ServiceSpec, check_data_dir,
    count_brokers,
};
use crate::broker::{check_owner, lock_with_retries};
use crate::configs::{ListenerConfig, SecurityConfig, warn_of_ignored_settings};
use crate::control_plane::registry::{
    CLUSTER_REGISTRY_FILE, ClusterRegistry, RegistryConfig, RegistryStore,
};
use crate::node::{DataDir, apply_remembered_settings, to_broker_error};
use crate::tasks::blocking;
use crate::tasks::open_files::{log_files, max_connections_of};
use crate::{BrokerConfig, BrokerError};

/// The listener for requests between brokers, including the controller's.
const INTERNAL: &str = "INTERNAL";
/// A prefix that is added to the internal listener's name as often as necessary to avoid a clash
/// with the names in `listeners`.
const INTERNAL_PREFIX: &str = "MILENA_";
/// See [`EmbeddedClusterBuilder::tool_listener`].
const TOOLS: &str = "MILENA_TOOLS";

/// Default session timeout. Kafka uses 9 s, because networks and garbage collection can delay
/// heartbeats. Neither happens within one process, and each test that kills a broker has to wait
/// for this timeout. 1 s still allows for three missed heartbeats on a busy machine.
const SESSION_TIMEOUT: Duration = Duration::from_secs(1);

/// The largest cluster that can be started. Each broker knows all others, so memory and start time
/// grow with the square of their number: 100 brokers use 70 MB and start in 3 s, 300 use 1.2 GB and
/// start in 40 s.
const MAX_BROKERS: i32 = 100;

type Configure = Box<dyn Fn(&mut BrokerConfig) -> Result<(), BrokerError> + Send + Sync>;

/// Builds an [`EmbeddedCluster`]. By default: three brokers, in memory.
///
/// ```no_run
/// # async fn run() -> Result<(), milena_broker::ClusterError> {
/// use milena_broker::EmbeddedCluster;
///
/// let cluster = EmbeddedCluster::builder()
///     .brokers(1)
///     .set("auto.create.topics.enable", "false") // a broker setting, by its Kafka name
///     .start()
///     .await?;
/// cluster.create_topic("orders", 6, 1).await?;
/// println!("bootstrap.servers={}", cluster.bootstrap());
/// # Ok(())
/// # }
/// ```
#[must_use]
pub struct EmbeddedClusterBuilder {
    brokers: i32,
    data_dir: Option<PathBuf>,
    session_timeout: Duration,
    listen: SocketAddr,
    advertised_host: Option<String>,
    is_secured: bool,
    has_tool_listener: bool,
    configure: Vec<Configure>,
    runtime: Option<Handle>,
    services: Vec<ServiceSpec>,
}

impl fmt::Debug for EmbeddedClusterBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { brokers, data_dir, session_timeout, .. } = self;
        f.debug_struct("EmbeddedClusterBuilder")
            .field("brokers", brokers)
            .field("data_dir", data_dir)
            .field("session_timeout", session_timeout)
            .finish_non_exhaustive()
    }
}

impl EmbeddedClusterBuilder {
    pub(super) fn new() -> Self {
        Self {
            brokers: 3,
            data_dir: None,
            session_timeout: SESSION_TIMEOUT,
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            advertised_host: None,
            is_secured: false,
            has_tool_listener: false,
            configure: Vec::new(),
            runtime: None,
            services: Vec::new(),
        }
    }

    /// Sets the number of brokers. Their ids are 1 to `count`.
    pub fn brokers(mut self, count: i32) -> Self {
        self.brokers = count;
        self
    }

    /// Stores all data in `dir`, which is created if it does not exist, and not deleted at the end.
    /// A cluster that starts on the directory of an earlier one continues with its data and its
    /// [retention](BrokerConfig#retention), on other ports.
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(dir.into());
        self
    }

    /// Stores all data in memory. A broker that is killed and restarted keeps its files, as after
    /// kill −9.
    pub fn memory(mut self) -> Self {
        self.data_dir = None;
        self
    }

    /// Sets `broker.session.timeout.ms`: how long a killed broker counts as alive and keeps its
    /// leaderships. Default: 1 s (Kafka: 9 s), because no network delays the heartbeats within one
    /// process.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.session_timeout = timeout;
        self
    }

    /// Sets the address for clients of the first broker. Each further broker uses the next port;
    /// with port 0, the system chooses all ports. Default: port 0 on 127.0.0.1. Brokers always
    /// communicate with each other on 127.0.0.1.
    pub fn listen(mut self, first: SocketAddr) -> Self {
        self.listen = first;
        self
    }

    /// Sets the host that clients connect to. Default: the host of [`listen`](Self::listen).
    pub fn advertised_host(mut self, host: impl Into<String>) -> Self {
        self.advertised_host = Some(host.into());
        self
    }

    /// Makes clients use TLS and log in (SASL_SSL), and checks their permissions. The cluster gets:
    ///
    /// - a throw-away CA, and a certificate for localhost, 127.0.0.1, ::1 and the advertised host;
    /// - the super user `admin`, for [`admin_config`](EmbeddedCluster::admin_config);
    /// - the user `client`, for [`client_config`](EmbeddedCluster::client_config). Its ACLs let it
    ///   create, write and read all topics, with any group and transactional id. It cannot delete
    ///   topics, or change settings, ACLs and users.
    ///
    /// The passwords are random, and work with SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN. A
    /// [`data_dir`](Self::data_dir) gets `ca.pem`, and `admin.properties` and `client.properties`
    /// for Java's tools and `milena -F`, which only their owner can read. Later starts on this
    /// directory are secured in the same way, even without this call.
    ///
    /// The start fails if a setting adds a listener without SASL_SSL, or turns the authorizer off.
    pub fn secured(mut self) -> Self {
        self.is_secured = true;
        self
    }

    /// Gives each broker a second listener, for the tools with which a test prepares or inspects
    /// the cluster. It has the IP address and the security protocol of the first one, and
    /// [`tool_bootstrap`](EmbeddedCluster::tool_bootstrap) returns its addresses.
    ///
    /// The journal does not record the clients of this listener, and no intercept hits them. So
    /// scenarios and reports never take a tool for the program under test, even if both have the
    /// same `client.id`. A broker that is dead or cut off is so for the tools too.
    #[doc(hidden)]
    pub fn tool_listener(mut self) -> Self {
        self.has_tool_listener = true;
        self
    }

    /// Changes the configuration of each broker before its first start. Do not change the id, the
    /// data directory or the address of the listener `INTERNAL`: the cluster needs them. The first
    /// listener is the one of [`bootstrap`](EmbeddedCluster::bootstrap).
    pub fn configure(mut self, change: impl Fn(&mut BrokerConfig) + Send + Sync + 'static) -> Self {
        self.configure.push(Box::new(move |config| {
            change(config);
            Ok(())
        }));
        self
    }

    /// Gives each broker a setting with Kafka's name: see [`BrokerConfig::set`].
    /// [`start`](Self::start) reports an invalid one. `log.dirs` has no effect: use
    /// [`data_dir`](Self::data_dir).
    pub fn set(mut self, name: &str, value: &str) -> Self {
        let name = name.to_owned();
        let value = Secret::new(value.to_owned());
        self.configure.push(Box::new(move |config| config.set(&name, value.expose())));
        self
    }

    /// Runs the brokers on this runtime, with its clock and its threads. They end with it. By
    /// default the cluster has a runtime of its own, with up to four threads.
    pub fn runtime(mut self, runtime: Handle) -> Self {
        self.runtime = Some(runtime);
        self
    }

    /// Adds a service, or replaces the one with its name. It is for `milena-schemas`, and not part
    /// of the API.
    #[doc(hidden)]
    pub fn service(mut self, service: ServiceSpec) -> Self {
        self.services.retain(|other| other.name != service.name);
        self.services.push(service);
        self
    }

    /// Like [`start`](Self::start), but blocks this thread. It also works in async code, for
    /// example to share a cluster between tests:
    ///
    /// ```
    /// use std::sync::LazyLock;
    ///
    /// use milena_broker::EmbeddedCluster;
    ///
    /// static CLUSTER: LazyLock<EmbeddedCluster> =
    ///     LazyLock::new(|| EmbeddedCluster::builder().start_blocking().unwrap());
    ///
    /// CLUSTER.block_on(CLUSTER.create_topic("orders", 1, 3)).unwrap();
    /// ```
    ///
    /// # Errors
    /// Like [`start`](Self::start).
    pub fn start_blocking(self) -> Result<EmbeddedCluster, ClusterError> {
        let runtime = ClusterRuntime::new(self.runtime.clone())?;
        runtime.handle().block_on(self.start_on(runtime))
    }

    /// Starts the brokers. When this returns, there is a controller, and all brokers know each
    /// other.
    ///
    /// # Errors
    /// - [`ClusterError::Cluster`] if the settings are invalid, another cluster uses the directory,
    ///   or the directory belongs to a single broker, a larger cluster or another program.
    /// - [`ClusterError::Broker`] if a broker does not start.
    /// - [`ClusterError::TimedOut`] if the brokers do not find each other.
    pub async fn start(self) -> Result<EmbeddedCluster, ClusterError> {
        let runtime = ClusterRuntime::new(self.runtime.clone())?;
        runtime.handle().run(self.start_on(runtime)).await
    }

    async fn start_on(self, runtime: ClusterRuntime) -> Result<EmbeddedCluster, ClusterError> {
        if !(1..=MAX_BROKERS).contains(&self.brokers) {
            let reason = format!(
                "{} brokers, but a cluster can have 1 to {MAX_BROKERS}: memory and start time \
                 grow with the square of their number",
                self.brokers
            );
            return Err(BrokerError::InvalidConfig(reason).into());
        }

        // Check the ports first, so that a start that cannot succeed creates no file.
        for id in 1..=self.brokers {
            self.address(id)?;
        }

        let (fs, dir) = self.location();
        check_owner(&fs, &dir, if self.is_secured { &SECURED_FILES } else { &[] }).await?;
        let data_dir = lock_with_retries(&log_files().wrap(fs.clone()), &dir).await?;

        let prepared = blocking(move || self.prepare(&fs, data_dir)).await;
        let prepared = prepared.map_err(|error| match error.try_into_panic() {
            // Pass on a panic from a closure that was given to `configure`.
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => BrokerError::Cancelled,
        });
        EmbeddedCluster::start_brokers(prepared??, runtime).await
    }

    /// Reads or creates the files of the cluster. Blocking.
    fn prepare(
        &self,
        fs: &SharedFileSystem,
        data_dir: DataDir,
    ) -> Result<PreparedCluster, BrokerError> {
        check_data_dir(&data_dir, self.brokers.try_into().unwrap_or(0))?;

        let store = RegistryStore::new(
            data_dir.file_system().clone(),
            data_dir.path(),
            CLUSTER_REGISTRY_FILE,
        );
        let reserve = store.reserve().clone();
        let has_data = count_brokers(&**fs, data_dir.path()) > 0;

        let host = match self.advertised_host.as_deref().and_then(bare_host) {
            Some(host) => host.to_owned(),
            None => self.listen.ip().to_string(),
        };
        let secured = SecuredSetup::open(&data_dir, self.is_secured, host)?;

        let cluster_secret = SecurityConfig::default().cluster_secret;
        let mut configs = Vec::new();
        for id in 1..=self.brokers {
            let dir = data_dir.path().join(format!("{BROKER_DIR}{id}"));
            let mut config = self.config(id, fs, dir, secured.as_ref())?;
            config.security.cluster_secret = cluster_secret.clone();
            configs.push(config);
        }
        let session_timeout = self.session_timeout_of(&configs[0])?;

        // Warn about ignored settings here, once, rather than at each start of each broker. A
        // broker ignores the session timeout, but the cluster has just applied it.
        let mut ignored = BTreeSet::new();
        for config in &mut configs {
            ignored.append(&mut config.ignored_settings);
        }
        ignored.remove("broker.session.timeout.ms");
        warn_of_ignored_settings("the brokers", &ignored);

        // This comes after the validation, because a rejected setting must not leave the directory
        // secured.
        if let Some(secured) = &secured {
            secured.save(&data_dir)?;
        }

        let registry = ClusterRegistry::open_as(
            store,
            RegistryConfig { session_timeout },
            configs[0].cluster_id.as_deref(),
        )?;
        registry.set_passwords(&configs[0].scram_users).map_err(to_broker_error)?;

        if let Some(secured) = &secured {
            secured.create_users(&registry)?;
            if self.data_dir.is_some() {
                for config in &configs {
                    create_private_dir(&config.data_dir)?;
                }
            }
        }

        apply_remembered_settings(&data_dir, &reserve, has_data, &mut configs)?;
        Ok(PreparedCluster {
            configs,
            registry,
            secured,
            data_dir,
            services: self.services.clone(),
        })
    }

    /// Returns the session timeout, which can also be given as a broker setting, as in Kafka.
    fn session_timeout_of(&self, config: &BrokerConfig) -> Result<Duration, BrokerError> {
        let timeout = match config.stored_settings.get("broker.session.timeout.ms") {
            Some(millis) => Duration::from_millis(millis.parse().unwrap_or(0)),
            None => self.session_timeout,
        };

        if timeout.is_zero() {
            return Err(BrokerError::InvalidConfig(
                "broker.session.timeout.ms must be more than 0".to_owned(),
            ));
        }
        Ok(timeout)
    }

    /// The file system and the directory of the cluster.
    fn location(&self) -> (SharedFileSystem, PathBuf) {
        match &self.data_dir {
            Some(dir) => (RealFileSystem::shared(), dir.clone()),
            None => (MemoryFileSystem::shared(), PathBuf::from("cluster")),
        }
    }

    /// The address of a broker for clients.
    fn address(&self, id: i32) -> Result<SocketAddr, BrokerError> {
        let mut bind = self.listen;
        if bind.port() == 0 {
            return Ok(bind);
        }

        let Ok(port) = u16::try_from(i32::from(bind.port()) + id - 1) else {
            return Err(BrokerError::InvalidConfig(format!(
                "no port left for broker {id}: broker 1 uses port {}, so choose a lower one",
                bind.port()
            )));
        };
        bind.set_port(port);
        Ok(bind)
    }

    /// Returns the configuration of one broker: our defaults, changed by the caller's settings.
    fn config(
        &self,
        id: i32,
        fs: &SharedFileSystem,
        dir: PathBuf,
        secured: Option<&SecuredSetup>,
    ) -> Result<BrokerConfig, BrokerError> {
        let bind = self.address(id)?;
        let advertised_host = self.advertised_host.clone();
        let external = ListenerConfig { bind, advertised_host, ..ListenerConfig::loopback(0) };
        let internal = ListenerConfig { name: INTERNAL.to_owned(), ..ListenerConfig::loopback(0) };
        let mut config = BrokerConfig {
            node_id: id,
            file_system: fs.clone(),
            listeners: vec![external, internal.clone()],
            inter_broker_listener_name: Some(INTERNAL.to_owned()),
            // Use 3, like clusters in production, if there are enough brokers.
            default_replication_factor: self.brokers.min(3).try_into().unwrap_or(3),
            ..BrokerConfig::new(&dir)
        };

        if let Some(secured) = secured {
            secured.configure(&mut config)?;
        }
        for change in &self.configure {
            change(&mut config)?;
        }
        // All brokers get the same `log.dirs`, but each needs its own directory. So undo this
        // setting, and warn about it unless it names the cluster's own directory.
        if config.explicit_settings.contains("log.dirs") {
            if self.data_dir.as_ref() != Some(&config.data_dir) {
                config.ignored_settings.insert("log.dirs".to_owned());
            }
            config.data_dir = dir;
        }

        restore_internal_listener(&mut config, internal);
        drop_unused_inter_broker_login(&mut config);
        if self.has_tool_listener {
            add_tool_listener(&mut config);
        }

        if secured.is_some() {
            SecuredSetup::enforce(&mut config)?;
        }

        // All brokers share the limit of this process for open files.
        let listeners = config.listeners.len() * usize::try_from(self.brokers).unwrap_or(1);
        for limit in [&mut config.socket.max_connections, &mut config.socket.max_broker_connections]
        {
            *limit = max_connections_of(listeners).min(*limit);
        }

        Ok(config)
    }
}

/// Adds the listener for requests between brokers again if the setting `listeners`, which replaces
/// all listeners, has removed it. It gets a name that the setting does not use.
fn restore_internal_listener(config: &mut BrokerConfig, mut internal: ListenerConfig) {
    if config.inter_broker_listener() != INTERNAL {
        return;
    }

    while config.declared_listeners.contains(&internal.name) {
        internal.name.insert_str(0, INTERNAL_PREFIX);
        config.inter_broker_listener_name = Some(internal.name.clone());
    }

    if config.listeners.iter().all(|listener| listener.name != internal.name) {
        config.listeners.push(internal);
    }
}

/// Removes the SASL mechanism for requests between brokers if it does not apply to their listener.
fn drop_unused_inter_broker_login(config: &mut BrokerConfig) {
    // If the settings name a client listener as the inter-broker listener, the configured login
    // is meant for that listener. Our brokers use their own, so it does not apply.
    let declared = config.declared_listeners.inter_broker();
    let names_client_listener = declared.is_some_and(|name| config.is_for_clients(name));
    if names_client_listener || config.declared_listeners.contains(INTERNAL) {
        config.security.inter_broker_mechanism = None;
    }

    // GSSAPI is Kafka's default mechanism, so ignore it unless the inter-broker listener really
    // uses SASL.
    let uses_sasl = config.security.protocol(config.inter_broker_listener()).has_sasl();
    if !uses_sasl && config.security.inter_broker_mechanism == Some(Mechanism::Gssapi) {
        config.security.inter_broker_mechanism = None;
    }
}

/// See [`EmbeddedClusterBuilder::tool_listener`].
fn add_tool_listener(config: &mut BrokerConfig) {
    let Some(first) = config.listeners.first() else { return };
    let bind = SocketAddr::new(first.bind.ip(), 0);
    config.security.set_protocol(TOOLS, config.security.protocol(&first.name));

    let listener = ListenerConfig { name: TOOLS.to_owned(), bind, ..ListenerConfig::loopback(0) };
    config.listeners.push(listener);
    config.tool_listener_name = Some(TOOLS.to_owned());
}
