//! [`Setup`]: the checked command line, from which each run gets its cluster, its input and its
//! environment.
//!
//! It has no option of the comparison, because the faults can see it.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, bail, ensure};
use milena_broker::{BrokerConfig, BrokerError, ClusterError, EmbeddedCluster};
use milena_schemas::SchemaRegistry;
use milena_schemas::server::{ClusterBuilderExt as _, ClusterExt as _};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::container::{ContainerEngine, ListenAddress};
use super::feed::{Extent, Feed};
use super::feed_file::{FeedFile, FeedReader};
use super::input::{Input, RequestDriver};
use super::process::{CommandFailure, CommandOutput, Environment, LogFile, run_to_end};
use super::proxy::Proxy;
use super::rules::plan::Selection;
use super::rules::result::OutputRecord;
use super::run_dir::RunDir;
use crate::args::dependency::Dependency;
use crate::args::topic_spec::TopicSpec;
use crate::args::{CheckArgs, SCHEMA_REGISTRY_VARIABLE};
use crate::error::{CheckUsageError, usage_error};
use crate::printer::Printer;
use crate::service::ClusterSettings;

const BROKERS: i16 = 3;
/// The user of a secured cluster who may create, write and read topics.
const SASL_USER: &str = "client";
const SECURED_PLACEHOLDERS: [&str; 4] =
    ["{ca-file}", "{sasl.user}", "{sasl.password}", "{client-properties}"];

/// Who gets an [`Environment`].
#[derive(Clone, Copy)]
pub(super) enum Recipient<'a> {
    /// The program, which reaches its dependencies through these proxies.
    Program(&'a [Proxy]),
    /// The shell commands, such as `--reset`. They reach the dependencies directly, and the brokers
    /// through a listener of their own, so that the check neither disturbs them nor takes their
    /// requests for the program's.
    Scripts,
}

/// Where a [`Recipient`] finds the cluster and the dependencies.
struct Endpoints {
    bootstrap: String,
    registry_url: Option<String>,
    dependencies: Vec<Dependency>,
    /// The name of the file for `{client-properties}`, which has that bootstrap list.
    properties_file: &'static str,
}

pub(super) struct Setup {
    pub(super) args: CheckArgs,
    settings: ClusterSettings,
    reader: &'static dyn FeedReader,
    pub(super) printer: &'static dyn Printer,
    pub(super) seed: u64,
    pub(super) container_engine: Option<ContainerEngine>,
    pub(super) address: ListenAddress,
    topics: Vec<TopicSpec>,
    feeds: Vec<Arc<FeedFile>>,
    preloads: Vec<Arc<FeedFile>>,
    /// The timestamp of the first preloaded line. The fed lines follow the last of those.
    first_preloaded_at: i64,
    /// The timestamp of the first fed line. The last line has the time at which the check began.
    first_fed_at: i64,
    /// What `--observe` printed when it first succeeded before a run.
    initial_lines: Mutex<Option<Vec<String>>>,
    has_observed: AtomicBool,
    /// The files of `--logs` that this check has begun. A fault that is played again continues its
    /// file.
    logs: Mutex<BTreeSet<PathBuf>>,
}

impl Setup {
    /// Checks the arguments, and reads the files. The `further_topics` are created like those of
    /// the input.
    pub(super) async fn new(
        args: CheckArgs,
        settings: ClusterSettings,
        further_topics: &[String],
        reader: &'static dyn FeedReader,
        printer: &'static dyn Printer,
    ) -> anyhow::Result<Self> {
        validate(&args, &settings)?;
        let container_engine = ContainerEngine::new(&args, printer)?;

        let mut topics = args.topics.clone();
        let inputs = args.feeds.iter().chain(&args.preloads).map(|(topic, _)| topic);
        for name in inputs.chain(further_topics) {
            if topics.iter().all(|topic| topic.name != *name) {
                topics.push(TopicSpec { name: name.clone(), partitions: None, replicas: None });
            }
        }

        let read = |sources: &[(String, PathBuf)]| {
            let mut files = Vec::new();
            let mut lines = 0;
            for (topic, path) in sources {
                files.push(Arc::new(reader.read(topic, path, &args, &mut lines)?));
            }
            anyhow::Ok((files, i64::try_from(lines)?))
        };
        let (feeds, fed_lines) = read(&args.feeds)?;
        let (preloads, preloaded_lines) = read(&args.preloads)?;

        let address = match &container_engine {
            Some(engine) => engine.listen_address(&args).await?,
            None => ListenAddress::loopback(),
        };

        let first_fed_at = jiff::Timestamp::now().as_millisecond() - fed_lines;
        Ok(Self {
            seed: args.seed.unwrap_or_else(|| rand::random::<u64>() % 1_000_000),
            args,
            settings,
            reader,
            printer,
            container_engine,
            address,
            topics,
            feeds,
            preloads,
            first_preloaded_at: first_fed_at - preloaded_lines,
            first_fed_at,
            initial_lines: Mutex::default(),
            has_observed: false.into(),
            logs: Mutex::default(),
        })
    }

    /// The lines of all files of `--feed`, with the number of their file in place of a partition.
    pub(super) fn fed_lines(&self) -> Vec<OutputRecord> {
        let mut lines = Vec::new();
        for (number, file) in (0..).zip(&self.feeds) {
            for record in &file.records {
                lines.push(OutputRecord::new(
                    number,
                    0,
                    record.key.as_deref(),
                    record.value.as_deref(),
                ));
            }
        }
        lines
    }

    pub(super) async fn start_cluster(
        &self,
        has_dead_host: bool,
    ) -> anyhow::Result<EmbeddedCluster> {
        // Many programs create their topics at their start. That needs a running broker for each
        // replica, also while one is dead.
        let brokers = if has_dead_host { BROKERS + 1 } else { BROKERS };
        let settings = self.settings.brokers.clone();
        let builder = EmbeddedCluster::builder().brokers(brokers.into()).runtime(Handle::current());
        let builder = builder.listen((self.address.ip, self.args.port.unwrap_or(0)).into());
        let builder = if self.args.secured { builder.secured() } else { builder };
        let builder =
            builder.advertised_host(&self.address.host).tool_listener().configure(move |config| {
                config.log.min_insync_replicas = 2;
                config.num_partitions = BROKERS.into();
                // A new controller moves leaders back to their preferred replicas after 5 s, which
                // would be a second fault in the run.
                config.auto_leader_rebalance = false;
                for (key, value) in &settings {
                    // The settings were checked before the first run.
                    let _ = config.set(key, value);
                }
            });

        let builder = match self.args.schema_registry {
            Some(port) => builder.schema_registry_at(port),
            None => builder,
        };

        let cluster = builder.start().await.map_err(|error| match error {
            ClusterError::Cluster(BrokerError::InvalidConfig(_) | BrokerError::Bind { .. })
            | ClusterError::Broker {
                source: BrokerError::InvalidConfig(_) | BrokerError::Bind { .. },
                ..
            } => usage_error(error),
            error => anyhow::Error::from(error).context("cannot start a cluster"),
        })?;

        self.create_topics(&cluster).await?;
        Ok(cluster)
    }

    async fn create_topics(&self, cluster: &EmbeddedCluster) -> anyhow::Result<()> {
        for TopicSpec { name, partitions, replicas } in &self.topics {
            let mut configs: Vec<(&str, &str)> = self
                .settings
                .topics
                .iter()
                .map(|(key, value)| (key.as_str(), value.as_str()))
                .collect();

            let has_min_insync = configs.iter().any(|(key, _)| *key == "min.insync.replicas");
            if *replicas == Some(1) && !has_min_insync {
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
        Ok(())
    }

    /// Writes the files of `--preload`, and returns the input, of which nothing is released yet.
    pub(super) async fn input(
        &self,
        cluster: &Arc<EmbeddedCluster>,
        extent: Extent,
    ) -> anyhow::Result<Input> {
        let registry = self.schema_registry(cluster)?;
        let start = |files, first_timestamp, extent| {
            Feed::start(cluster, registry.as_ref(), self.reader, files, first_timestamp, extent)
        };

        let preload = start(&self.preloads, self.first_preloaded_at, Extent::Whole).await?;
        preload.release(f64::INFINITY);
        preload.wait_for_writers().await.context("cannot write the lines of --preload")?;

        Ok(match &self.args.drive {
            Some(script) => Input::Drive(RequestDriver::new(script.clone())),
            None if self.feeds.is_empty() => Input::None,
            None => Input::Feed(start(&self.feeds, self.first_fed_at, extent).await?),
        })
    }

    /// Starts a proxy for each dependency, in the order of the options.
    pub(super) async fn start_proxies(&self) -> anyhow::Result<Vec<Proxy>> {
        let mut proxies = Vec::new();
        for dependency in &self.args.dependencies {
            let name = &dependency.name;
            let port = proxy_port(&self.args, dependency).unwrap_or(0);
            let started = Proxy::start(dependency, (self.address.ip, port).into()).await;
            proxies.push(started.map_err(|error| {
                usage_error(format!("the proxy for {name} cannot listen on port {port}: {error}"))
            })?);
        }
        Ok(proxies)
    }

    /// Returns a client for the check's own use of the cluster's schema registry, if it has one.
    pub(super) fn schema_registry(
        &self,
        cluster: &EmbeddedCluster,
    ) -> anyhow::Result<Option<SchemaRegistry>> {
        Ok(self.local_registry_url(cluster).map(|url| SchemaRegistry::new(&url)).transpose()?)
    }

    /// The host in the program's URL may be a name that only containers can resolve.
    fn local_registry_url(&self, cluster: &EmbeddedCluster) -> Option<String> {
        let port = cluster.schema_registry_url()?.rsplit(':').next()?.parse().ok()?;
        Some(format!("http://{}", SocketAddr::new(self.address.ip, port)))
    }

    fn endpoints(&self, cluster: &EmbeddedCluster, recipient: Recipient<'_>) -> Endpoints {
        match recipient {
            Recipient::Program(proxies) => Endpoints {
                bootstrap: cluster.bootstrap(),
                registry_url: cluster.schema_registry_url(),
                dependencies: proxies
                    .iter()
                    .map(|proxy| proxy.substitute(&self.address.host))
                    .collect(),
                properties_file: "client.properties",
            },
            Recipient::Scripts => Endpoints {
                bootstrap: cluster.tool_bootstrap(),
                registry_url: self.local_registry_url(cluster),
                dependencies: self.args.dependencies.clone(),
                properties_file: "scripts.properties",
            },
        }
    }

    /// Returns the variables and placeholders of a run, and writes the files that they name.
    pub(super) fn environment(
        &self,
        run: &str,
        cluster: &EmbeddedCluster,
        dir: &RunDir,
        recipient: Recipient<'_>,
    ) -> std::io::Result<Environment> {
        let Endpoints { bootstrap, registry_url, dependencies, properties_file } =
            self.endpoints(cluster, recipient);

        let mut environment =
            Environment { working_dir: self.args.working_dir.clone(), ..Environment::default() };
        if let (Some(ca), Some(password)) = (cluster.ca_pem(), cluster.password(SASL_USER)) {
            let properties = dir.write_properties(properties_file, cluster, &bootstrap)?;
            let values =
                [dir.write("ca.pem", ca)?, SASL_USER.to_owned(), password.to_owned(), properties];
            environment
                .placeholders
                .extend(SECURED_PLACEHOLDERS.map(str::to_owned).into_iter().zip(values));
        }

        let mut values = vec![
            ("{bootstrap}", self.args.env.as_str(), bootstrap),
            ("{scenario}", "MILENA_SCENARIO", run.to_owned()),
            ("{dir}", "MILENA_RUN_DIR", dir.state().display().to_string()),
        ];
        if let Some(url) = registry_url {
            values.push(("{schema-registry}", self.args.schema_registry_env.as_str(), url));
        }
        for (placeholder, variable, value) in values {
            environment.placeholders.push((placeholder.to_owned(), value));
            environment.variables.push((variable.to_owned(), placeholder.to_owned()));
        }

        environment.placeholders.extend(dependencies.iter().flat_map(Dependency::placeholders));
        environment.variables.extend(self.args.variables.iter().cloned());
        Ok(environment)
    }

    /// Whether the topics that the check creates have `compact` in their cleanup.policy.
    pub(super) fn is_input_compacted(&self) -> bool {
        let ClusterSettings { brokers, topics } = &self.settings;
        let of_topic = topics.iter().rfind(|(key, _)| key == "cleanup.policy");
        let of_broker = brokers.iter().rfind(|(key, _)| key == "log.cleanup.policy");
        of_topic.or(of_broker).is_some_and(|(_, policy)| policy.contains("compact"))
    }

    pub(super) fn selection(&self) -> Selection<'_> {
        Selection {
            named: &self.args.scenarios,
            skipped: &self.args.skipped,
            is_quick: self.args.quick,
        }
    }

    pub(super) fn create_log(&self, run: &str) -> anyhow::Result<Option<LogFile>> {
        let Some(dir) = &self.args.logs else { return Ok(None) };
        let path = dir.join(format!("{run}.log"));
        let is_first = self.logs.lock().insert(path.clone());
        let file =
            if is_first { File::create(&path) } else { File::options().append(true).open(&path) };
        let file = file.with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Some(LogFile { file, printer: self.printer }))
    }

    /// Runs `--reset`, and returns what `--observe` prints after it.
    ///
    /// Rows that an earlier run has left would stand in for those that this run loses, so every run
    /// must start from the same lines. Before the first run, both commands may fail, because the
    /// program may not have created its tables yet.
    pub(super) async fn reset(
        &self,
        environment: &Environment,
        is_first_run: bool,
    ) -> anyhow::Result<Vec<String>> {
        if let Some(script) = &self.args.reset
            && let Err(error) = self.run_script("--reset", script, environment).await
            && (!is_first_run || error.is::<CheckUsageError>())
        {
            return Err(error);
        }

        let lines = match self.observe(environment).await {
            Err(error) if error.is::<CheckUsageError>() => return Err(error),
            Err(_) => return Ok(Vec::new()),
            Ok(observed) => observed.lines,
        };

        ensure!(
            *self.initial_lines.lock().get_or_insert_with(|| lines.clone()) == lines,
            "--observe still shows the result of an earlier run. Use --reset with a command that \
             deletes it"
        );
        Ok(lines)
    }

    /// Returns the sorted lines of `--observe`; none without that option.
    pub(super) async fn observe(&self, environment: &Environment) -> anyhow::Result<CommandOutput> {
        let Some(script) = &self.args.observe else { return Ok(CommandOutput::default()) };
        let mut observed = self.run_script("--observe", script, environment).await?;
        self.has_observed.store(true, Ordering::Relaxed);
        observed.lines.sort_unstable();
        Ok(observed)
    }

    /// Whether `--observe` has ever succeeded.
    pub(super) fn has_observed(&self) -> bool {
        self.has_observed.load(Ordering::Relaxed)
    }

    /// A command that does not exist is a [`CheckUsageError`].
    pub(super) async fn run_script(
        &self,
        option: &str,
        script: &str,
        environment: &Environment,
    ) -> anyhow::Result<CommandOutput> {
        run_to_end(environment.shell(script), self.args.timeout).await.map_err(|error| {
            match error.downcast_ref::<CommandFailure>() {
                Some(failure) if failure.is_unknown_command() => {
                    usage_error(format!("{option} cannot run: {failure}"))
                }
                _ => error.context(format!("{option} failed")),
            }
        })
    }
}

fn proxy_port(args: &CheckArgs, dependency: &Dependency) -> Option<u16> {
    args.dependency_ports.iter().rfind(|(name, _)| *name == dependency.name).map(|(_, port)| *port)
}

fn validate_dependencies(args: &CheckArgs) -> anyhow::Result<()> {
    let mut names = BTreeSet::new();
    for dependency in &args.dependencies {
        let name = &dependency.name;
        ensure!(names.insert(name), "two dependencies have the name {name}: rename one");

        let mut texts = args.command.iter().chain(args.variables.iter().map(|(_, value)| value));
        let has_placeholder = texts.any(|text| {
            text.contains(&format!("{{{name}}}")) || text.contains(&format!("{{{name}.port}}"))
        });
        let port = proxy_port(args, dependency);
        ensure!(
            has_placeholder || port.is_some(),
            "the program cannot find the proxy for {name}: use {{{name}}} in --set-env or in its \
             arguments, or choose the port with --dependency-port"
        );

        let is_local = ["localhost", "127.0.0.1"].contains(&dependency.host.as_str());
        ensure!(
            !is_local || port != Some(dependency.port),
            "the proxy for {name} cannot have the port of the dependency itself: run the \
             dependency on another port"
        );
    }

    for (name, _) in &args.dependency_ports {
        ensure!(
            names.contains(name),
            "--dependency-port names no dependency: add --dependency {name}=HOST:PORT"
        );
    }
    Ok(())
}

/// A placeholder without its option would reach the program as it is.
fn validate_placeholders(args: &CheckArgs) -> anyhow::Result<()> {
    let values = args.variables.iter().map(|(_, value)| value);
    for text in args.command.iter().chain(values).chain(args.scripts()) {
        if !args.secured
            && let Some(placeholder) =
                SECURED_PLACEHOLDERS.iter().find(|placeholder| text.contains(**placeholder))
        {
            bail!("{placeholder} needs --secured");
        }
        ensure!(
            args.schema_registry.is_some() || !text.contains("{schema-registry}"),
            "{{schema-registry}} needs --schema-registry"
        );
    }
    Ok(())
}

/// Runs that are played side by side must not share a port or a database.
fn validate_parallel_runs(args: &CheckArgs) -> anyhow::Result<()> {
    let has_fixed_port = args.port.is_some()
        || !args.dependency_ports.is_empty()
        || args.schema_registry.is_some_and(|port| port != 0);
    ensure!(!has_fixed_port, "runs cannot share a fixed port: remove --jobs");

    // These placeholders and variables have another value in each run.
    let mut names = vec!["{dir}", "MILENA_RUN_DIR", "{scenario}", "MILENA_SCENARIO"];
    for (name, value) in &args.variables {
        if value.contains("{dir}") || value.contains("{scenario}") {
            names.push(name);
        }
    }

    let names_its_run = |script: &String| names.iter().any(|name| script.contains(name));
    ensure!(
        args.scripts().all(names_its_run),
        "runs cannot share a database or an address: remove --jobs, or use {{dir}} or \
         {{scenario}} in each shell command, such as --reset"
    );
    Ok(())
}

fn validate(args: &CheckArgs, settings: &ClusterSettings) -> anyhow::Result<()> {
    let mut config = BrokerConfig::new("unused");
    for (key, value) in &settings.brokers {
        config.set(key, value)?;
    }

    for (option, schemas) in
        [("--feed-schema", &args.feed_schemas), ("--feed-key-schema", &args.feed_key_schemas)]
    {
        for (topic, _) in schemas {
            let is_fed = args.feeds.iter().chain(&args.preloads).any(|(name, _)| name == topic);
            ensure!(is_fed, "{option} needs records for {topic}: add --feed {topic}=FILE");
            ensure!(args.schema_registry.is_some(), "{option} needs --schema-registry");
        }
    }

    ensure!(
        args.break_script.is_some() == args.repair_script.is_some(),
        "--break and --repair need each other"
    );
    ensure!(args.rate.is_none() || !args.feeds.is_empty(), "--rate needs --feed");
    ensure!(
        args.container_host.is_none() || args.container.is_some(),
        "--container-host needs --container"
    );
    ensure!(
        args.schema_registry.is_some() || args.schema_registry_env == SCHEMA_REGISTRY_VARIABLE,
        "--schema-registry-env needs --schema-registry"
    );

    validate_placeholders(args)?;
    validate_dependencies(args)?;
    if args.jobs > 1 {
        validate_parallel_runs(args)?;
    }

    if let Some(dir) = &args.logs {
        std::fs::create_dir_all(dir)
            .with_context(|| format!("cannot create {} for --logs", dir.display()))?;
    }

    // A wrong path must not show only after minutes.
    for path in [&args.json, &args.html, &args.junit].into_iter().flatten() {
        let has_dir = path.parent().is_some_and(|dir| dir.as_os_str().is_empty() || dir.is_dir());
        ensure!(
            has_dir && !path.is_dir(),
            "cannot write {}: name a file in a directory that exists",
            path.display()
        );
    }
    Ok(())
}
