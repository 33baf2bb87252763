//! [`Client`]: the part that producers, consumers and admin clients have in common.
//!
//! Start with `events.rs`: as in librdkafka, callbacks wait in a queue until the application polls.

mod events;
pub(crate) mod lookups;
mod own_metadata;
mod snapshot;
mod tokens;
mod traffic;

use std::ffi::CString;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

pub(crate) use events::{ClientEvent, EventQueue};
#[cfg(not(feature = "tracing"))]
use log as logger;
use milena::Admin;
use milena::consumer::GroupControl;
use milena::metadata::{MetadataWatch, RefreshReason};
use milena::security::Sasl;
use milena_core::client::ClientHandle;
use milena_core::warnings::WarningKind;
pub(crate) use own_metadata::OwnMetadata;
use parking_lot::Mutex;
use tokens::TokenRequests;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
#[cfg(feature = "tracing")]
use tracing as logger;
use traffic::{TrafficTotals, debug_contexts};

use crate::config::{NativeClientConfig, RDKafkaLogLevel};
pub use crate::context::{ClientContext, DefaultClientContext, OAuthToken};
use crate::enums::RDKafkaType;
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::mocking::{MockBrokers, MockCluster};
use crate::notifier::block_on;
use crate::{ClientConfig, Statistics, background};

/// A client without its context.
pub struct NativeClient {
    pub(crate) config: NativeClientConfig,
    pub(crate) cluster: milena::ClientConfig,
    /// The login in `cluster`, if it has a password.
    password_login: Option<Sasl>,
    pub(crate) events: Arc<EventQueue>,
    pub(crate) tokens: Arc<TokenRequests>,
    pub(crate) runtime: Handle,
    pub(crate) group: OnceLock<GroupControl>,
    /// Not set in a client that only makes lookups and admin calls.
    own_metadata: OnceLock<Arc<OwnMetadata>>,
    /// Starts with the first lookup.
    admin: Mutex<Option<Admin>>,
    tasks: Mutex<JoinSet<()>>,
    traffic: Arc<Mutex<TrafficTotals>>,
    mock: Option<Arc<MockBrokers>>,
    kind: RDKafkaType,
    /// Distinguishes the clients of a process in the statistics.
    number: u64,
    created_at: Instant,
}

impl NativeClient {
    /// Returns the argument for the functions in [`bindings`](crate::bindings).
    pub fn ptr(&self) -> *mut Self {
        std::ptr::from_ref(self).cast_mut()
    }

    pub(crate) fn admin(&self) -> milena::Result<Admin> {
        self.events.process.check()?;

        let mut admin = self.admin.lock();
        if let Some(admin) = &*admin {
            return Ok(admin.clone());
        }

        let config = self.cluster.clone().set("enable.metrics.push", "false");
        Ok(admin.insert(Admin::new(config)?).clone())
    }

    /// Makes `fetch_metadata` keep the metadata of this producer or consumer up to date.
    pub(crate) fn attach_metadata(&self, watch: MetadataWatch) -> Arc<OwnMetadata> {
        Arc::clone(self.own_metadata.get_or_init(|| Arc::new(OwnMetadata::new(watch))))
    }

    /// Runs a task until the client is dropped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().spawn_on(task, &self.runtime);
    }

    /// Calls `tick` after each interval until the client is dropped; never with an interval of 0.
    pub(crate) fn repeat(&self, interval: Duration, tick: impl Fn() + Send + 'static) {
        if interval.is_zero() {
            return;
        }

        self.spawn(async move {
            loop {
                tokio::time::sleep(interval).await;
                tick();
            }
        });
    }

    /// Counts the traffic for the statistics, and logs the part that the property `debug` selects.
    fn observe_traffic(&self, client: &ClientHandle) {
        let has_statistics = self.config.number("statistics.interval.ms") > 0;
        let totals = has_statistics.then(|| Arc::clone(&self.traffic));
        let debug = self.config.text("debug").to_owned();
        let client_id = self.config.text("client.id").to_owned();

        client.metrics().set_observer(Box::new(move |node, traffic| {
            if let Some(totals) = &totals {
                totals.lock().record(node, traffic);
            }

            let is_selected = |word: &str| debug_contexts(traffic).contains(&word.trim());
            if debug.split_terminator(',').any(is_selected) {
                logger::debug!(target: "librdkafka", "{client_id}: broker {node}: {traffic:?}");
            }
        }));
    }

    /// Connects, and starts the events for statistics, warnings and failed connections.
    pub(crate) fn start_events(&self, client: &ClientHandle) {
        let events = Arc::clone(&self.events);
        let metadata = client.metadata();

        self.observe_traffic(client);
        let warnings = Arc::clone(&events);
        client.observe_warnings(Box::new(move |kind, text| {
            warnings.push(ClientEvent::Warning(kind, text.to_owned()));
        }));

        if self.config.given("bootstrap.servers").is_some() || self.mock.is_some() {
            metadata.request_update(RefreshReason::Requested);
            self.spawn(Arc::clone(&events).report_failures(metadata.clone()));
        }

        self.repeat(self.config.millis("statistics.interval.ms"), move || {
            events.push(ClientEvent::Statistics);
        });
    }
}

impl Drop for NativeClient {
    fn drop(&mut self) {
        if self.events.process.is_forked() {
            // The tasks and the mock brokers belong to threads of the parent process.
            std::mem::forget((std::mem::take(self.tasks.get_mut()), self.mock.take()));
        }
    }
}

/// The context of a client, and the calls that all clients have.
pub struct Client<C: ClientContext = DefaultClientContext> {
    pub(crate) native: Box<NativeClient>,
    context: Arc<C>,
    log_level: usize,
}

impl<C: ClientContext> Client<C> {
    /// Creates a client for lookups. It connects at the first call.
    pub fn new(
        config: &ClientConfig,
        properties: NativeClientConfig,
        kind: RDKafkaType,
        context: C,
    ) -> KafkaResult<Self> {
        static CREATED: AtomicU64 = AtomicU64::new(1);

        let log_level = match (properties.given("debug"), properties.given("log_level")) {
            (Some(_), _) => RDKafkaLogLevel::Debug as usize,
            (None, Some(_)) => properties.number("log_level"),
            (None, None) => config.log_level as usize,
        };
        let mock = match properties.number("test.mock.num.brokers") {
            0 => None,
            count => Some(MockBrokers::start(count as i32)?),
        };

        let events = Arc::<EventQueue>::default();
        let tokens = TokenRequests::new(properties.given("sasl.oauthbearer.config"));
        let provider = C::ENABLE_REFRESH_OAUTH_TOKEN
            .then(|| Arc::clone(&tokens).provider(Arc::clone(&events.notifier)));

        let mock_bootstrap = mock.as_ref().map(|mock| mock.cluster.bootstrap());
        let cluster = properties.cluster(mock_bootstrap.as_deref());
        let password_login = properties.password_login();

        let native = NativeClient {
            cluster: properties.secure(cluster, password_login.clone(), provider)?,
            password_login,
            config: properties,
            events,
            tokens,
            runtime: background::CLIENTS.handle()?,
            group: OnceLock::new(),
            own_metadata: OnceLock::new(),
            admin: Mutex::default(),
            tasks: Mutex::default(),
            traffic: Arc::default(),
            mock,
            kind,
            number: CREATED.fetch_add(1, Ordering::Relaxed),
            created_at: Instant::now(),
        };

        let client = Self { native: Box::new(native), context: Arc::new(context), log_level };
        client.log_properties();
        Ok(client)
    }

    fn log_properties(&self) {
        let config = &self.native.config;
        for name in config.ignored() {
            self.log(RDKafkaLogLevel::Debug, "CONF", &format!("{name} has no effect in Milena"));
        }

        let protocol = config.text("security.protocol");
        for name in [
            "ssl.ca.location",
            "ssl.ca.pem",
            "ssl.key.location",
            "ssl.key.pem",
            "ssl.keystore.location",
            "sasl.mechanisms",
            "sasl.password",
        ] {
            // The layers of `sasl_ssl` are `sasl` and `ssl`, like the prefixes of the properties.
            let is_used = protocol.split('_').any(|layer| name.starts_with(layer));
            if config.given(name).is_some() && !is_used {
                let text = format!("{name} is not used, because security.protocol is {protocol}");
                self.log(RDKafkaLogLevel::Warning, "CONFWARN", &text);
            }
        }

        for (name, value) in [
            ("enable.ssl.certificate.verification", "false"),
            ("ssl.endpoint.identification.algorithm", "none"),
        ] {
            if config.text(name) == value {
                let text = format!("with {name}={value}, another host can pose as a broker");
                self.log(RDKafkaLogLevel::Warning, "CONFWARN", &text);
            }
        }
    }

    /// Returns the client without its context.
    pub fn native_client(&self) -> &NativeClient {
        &self.native
    }

    /// Returns the argument for the functions in [`bindings`](crate::bindings).
    pub fn native_ptr(&self) -> *mut NativeClient {
        self.native.ptr()
    }

    /// Returns the context.
    pub fn context(&self) -> &Arc<C> {
        &self.context
    }

    /// Returns the error that has made the client unusable, with its reason.
    pub fn fatal_error(&self) -> Option<(RDKafkaErrorCode, String)> {
        // Called for its side effect: in the child of a fork, it sets the fatal error.
        self.is_forked();
        self.native.events.fatal.get().cloned()
    }

    /// Replaces the user and the password of PLAIN or SCRAM, from the next login on. Open
    /// connections stay open. With another mechanism, this has no effect.
    pub fn sasl_set_credentials(&self, username: &str, password: &str) -> KafkaResult<()> {
        // rdkafka passes both as C strings, so a NUL byte is an error.
        for text in [username, password].into_iter().filter(|text| text.contains('\0')) {
            CString::new(text)?;
        }

        let Some(login) = &self.native.password_login else { return Ok(()) };
        login
            .set_credentials(username, password)
            .map_err(|_| KafkaError::Global(RDKafkaErrorCode::InvalidArgument))
    }

    /// Returns the cluster that test.mock.num.brokers has started.
    pub fn mock_cluster(&self) -> Option<MockCluster<'_, C>> {
        self.native.mock.clone().map(MockCluster::of)
    }

    /// Whether this is the child of a fork, where the client must not lock or wait. The first such
    /// call reports the fatal error.
    #[inline]
    pub(crate) fn is_forked(&self) -> bool {
        let Err(error) = self.native.events.process.check() else { return false };

        let fatal = (RDKafkaErrorCode::Fatal, error.to_string());
        let is_first = self.native.events.fatal.set(fatal).is_ok();
        if is_first {
            self.context.error(KafkaError::Global(RDKafkaErrorCode::Fatal), &error.to_string());
        }
        true
    }

    pub(crate) fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        if level as usize <= self.log_level {
            self.context.log(level, facility, text);
        }
    }

    /// Logs the reason of an error. Returns its code.
    pub(crate) fn log_and_get_code(&self, error: RDKafkaError) -> RDKafkaErrorCode {
        self.log(RDKafkaLogLevel::Warning, "FAIL", &error.string());
        error.code()
    }

    /// Blocks until a call has ended. Returns None after the deadline.
    pub(crate) fn wait<F: Future>(&self, deadline: Option<Instant>, call: F) -> Option<F::Output> {
        block_on(deadline, self.native.tokens.respond_during(&*self.context, call))
    }

    /// Starts a task that requests OAuth tokens from the context, even while the program does not
    /// poll.
    pub(crate) fn refresh_tokens_in_background(&self)
    where
        C: 'static,
    {
        if C::ENABLE_REFRESH_OAUTH_TOKEN {
            let context = Arc::downgrade(&self.context);
            self.native.spawn(Arc::clone(&self.native.tokens).respond_always(context));
        }
    }

    /// Returns an iterator over the queued events. Each step runs the context's callback for one
    /// event and then yields the event, because a consumer has further work for some of them.
    ///
    /// Events that arrive meanwhile wait for the next call. Otherwise the iteration would never end
    /// if the callback for statistics took longer than statistics.interval.ms.
    pub(crate) fn handle_events(
        &self,
        statistics: impl Fn() -> Statistics,
    ) -> impl Iterator<Item = ClientEvent> {
        // Run at least once, so that requests for tokens are served even if there is no event.
        (0..self.native.events.len().max(1)).map_while(move |_| self.handle_event(&statistics))
    }

    fn handle_event(&self, statistics: impl FnOnce() -> Statistics) -> Option<ClientEvent> {
        self.native.tokens.respond(&*self.context);
        let event = self.native.events.pop()?;

        match &event {
            ClientEvent::Statistics => {
                self.context.stats_raw(&serde_json::to_vec(&statistics()).unwrap_or_default());
            }
            ClientEvent::Reason(reason) => self.log(RDKafkaLogLevel::Warning, "FAIL", reason),
            ClientEvent::Warning(kind, text) => {
                // These are the facilities of librdkafka, on which programs may have alerts.
                let facility = match kind {
                    WarningKind::Retry => "FAIL",
                    WarningKind::OffsetReset => "OFFSET",
                };
                self.log(RDKafkaLogLevel::Warning, facility, text);
            }
            ClientEvent::BrokerFailure(error) | ClientEvent::Failure(error) => {
                // As with librdkafka, the callback gets the cause of a fatal error.
                let code = match (error.code(), self.native.events.fatal.get()) {
                    (RDKafkaErrorCode::Fatal, Some((cause, _))) => *cause,
                    (code, _) => code,
                };
                self.context.error(KafkaError::Global(code), &error.string());
            }
            ClientEvent::Commit(..) => {}
        }

        Some(event)
    }
}
