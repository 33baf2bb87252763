//! One run of a producer or a consumer, with a check of its records.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Result, ensure};
use milena::TopicPartition;
use milena_bench_programs::Process;
use milena_interop::RealKafka;
use milena_interop::proxy::Proxy;

use crate::check::{Found, Positions};
use crate::client::{Client, Task};
use crate::program::Program;
use crate::results::Figures;
use crate::wire::{self, Placement};

/// The rounds of each cell that a claim rests on.
pub const ROUNDS: usize = 3;
const DEFAULTS: &[&str] = &["--defaults"];

/// The running brokers of a Kafka cluster.
#[derive(Clone)]
pub struct Cluster {
    pub bootstrap: String,
    processes: Vec<Process>,
}

impl Cluster {
    pub fn of_kafka(kafka: &RealKafka) -> Result<Self> {
        let jvm =
            |id| Process::find("java", &kafka.log_dir(id).with_file_name("server.properties"));
        Ok(Self {
            bootstrap: kafka.bootstrap(),
            processes: (1..=kafka.brokers()).map(jvm).collect::<Result<_>>()?,
        })
    }

    /// Creates a topic with a replica on each broker.
    pub fn topic(&self, partitions: i32) -> Result<Topic> {
        self.placed_topic(&Placement::Any(partitions, self.bootstrap.split(',').count() as i16))
    }

    pub fn placed_topic(&self, placement: &Placement) -> Result<Topic> {
        let name = unique_name();
        wire::create_topic(&self.bootstrap, &name, placement)?;
        let positions = (0..placement.partitions() as i32)
            .map(|id| (TopicPartition::new(&*name, id), 0))
            .collect();
        let topic = Topic { name, cluster: self.clone(), positions: Mutex::new(positions) };
        // Kafka names a leader before that has the log. It could then refuse a producer's first
        // batch, and accept the second.
        topic.read_new()?.expect(0)?;
        Ok(topic)
    }

    fn cpu_s(&self) -> Result<f64> {
        self.processes.iter().map(|process| Ok(process.cpu()?.as_secs_f64())).sum()
    }
}

/// Dropping it deletes the topic.
pub struct Topic {
    pub name: String,
    pub cluster: Cluster,
    positions: Mutex<Positions>,
}

impl Topic {
    /// Reads the records that have arrived since the last call.
    pub fn read_new(&self) -> Result<Found> {
        Found::read(
            &self.cluster.bootstrap,
            &mut self.positions.lock().expect("no reader has panicked"),
        )
    }

    pub fn read_new_transactions(&self) -> Result<Found> {
        Found::read_committed(
            &self.cluster.bootstrap,
            &mut self.positions.lock().expect("no reader has panicked"),
        )
    }
}

impl Drop for Topic {
    fn drop(&mut self) {
        if let Err(error) = wire::delete_topic(&self.cluster.bootstrap, &self.name) {
            eprintln!("cannot delete {}: {error:#}", self.name);
        }
    }
}

/// A new name for a topic or a group.
pub fn unique_name() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    format!("bench-{}", COUNT.fetch_add(1, Ordering::Relaxed))
}

/// A row of a table: a client with its own arguments.
#[derive(Clone)]
pub struct Contestant {
    pub name: String,
    pub client: Client,
    pub rounds: usize,
    /// It gets no further round once it is far behind the best peer.
    pub is_screened: bool,
    arguments: &'static [&'static str],
}

impl Contestant {
    pub fn new(client: Client, rounds: usize) -> Self {
        Self { name: client.name().to_owned(), client, rounds, is_screened: false, arguments: &[] }
    }

    pub fn all(clients: &[Client]) -> Vec<Self> {
        clients.iter().map(|client| Self::new(*client, ROUNDS)).collect()
    }

    /// Slow peers take most of the time, and no claim rests on them. Most claims compare Milena
    /// with franz-go, so it has all rounds.
    pub fn screened(contestants: Vec<Self>) -> Vec<Self> {
        contestants
            .into_iter()
            .map(|one| Self { is_screened: !Client::FASTEST.contains(&one.client), ..one })
            .collect()
    }

    /// Takes back the tuning that the peers' programs have for loopback.
    pub fn with_defaults(self) -> Self {
        Self { arguments: if self.client == Client::Milena { &[] } else { DEFAULTS }, ..self }
    }

    pub fn is_peer_with_defaults(&self) -> bool {
        self.arguments == DEFAULTS
    }

    pub fn variant(self, name: &str, arguments: &'static [&'static str]) -> Self {
        Self { name: format!("{}, {name}", self.name), arguments, ..self }
    }

    pub fn program(&self, task: Task) -> Program {
        self.client.program(task).args(self.arguments)
    }
}

#[derive(Clone)]
pub struct Workload {
    pub records: u64,
    pub size: u64,
    pub partitions: i32,
    pub is_in_group: bool,
    /// The address of the listener, and the file with its certificate authority.
    pub tls: Option<(String, String)>,
    /// The address of a proxy.
    pub proxy: Option<String>,
    /// The connection string of PostgreSQL, for [`Task::Sink`].
    pub database: Option<String>,
    pub producer_arguments: Vec<String>,
}

impl Workload {
    /// The base case.
    pub fn new(records: u64) -> Self {
        Self {
            records,
            size: 100,
            partitions: 6,
            is_in_group: true,
            tls: None,
            proxy: None,
            database: None,
            producer_arguments: Vec::new(),
        }
    }

    pub fn producer(mut self, arguments: &[&str]) -> Self {
        self.producer_arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    pub fn behind(self, proxy: &Proxy) -> Self {
        Self { proxy: Some(proxy.bootstrap()), ..self }
    }

    /// Creates a topic with the records.
    pub fn fill(&self, cluster: &Cluster) -> Result<Topic> {
        let topic = cluster.topic(self.partitions)?;
        self.measure(Task::Produce, &topic, &Contestant::new(Client::Milena, 1))?;
        Ok(topic)
    }

    pub fn produce(&self, topic: &Topic, contestant: &Contestant) -> Result<Figures> {
        Ok(self.run(Task::Produce, topic, contestant)?.0)
    }

    pub fn consume(&self, topic: &Topic, contestant: &Contestant) -> Result<Figures> {
        Ok(self.run(Task::Consume, topic, contestant)?.0)
    }

    /// Returns the figures, and when the work was done. A producer's records are read back and
    /// counted.
    pub fn run(
        &self,
        task: Task,
        topic: &Topic,
        contestant: &Contestant,
    ) -> Result<(Figures, Instant)> {
        let (figures, ended_at) = self.measure(task, topic, contestant)?;
        let records = figures.get("records");
        match task {
            Task::Consume | Task::Sink => {
                ensure!(
                    figures.get("bytes") == records * self.size as f64,
                    "wrong values: {figures:?}"
                )
            }
            _ => topic.read_new()?.expect(records as u64)?,
        }
        Ok((figures, ended_at))
    }

    pub fn program(&self, task: Task, topic: &Topic, contestant: &Contestant) -> Program {
        let mut program =
            contestant.program(task).option("topic", &topic.name).option("records", self.records);
        program = match &self.tls {
            None => {
                program.option("bootstrap", self.proxy.as_ref().unwrap_or(&topic.cluster.bootstrap))
            }
            Some((address, ca)) if contestant.client == Client::Milena => {
                program.option("bootstrap", address).args([
                    "-Xsecurity.protocol=SSL",
                    "-Xssl.truststore.type=PEM",
                    &format!("-Xssl.truststore.location={ca}"),
                ])
            }
            Some((address, ca)) => program.option("bootstrap", address).option("ca", ca),
        };
        match task {
            Task::Consume if self.is_in_group => program.option("group", unique_name()),
            Task::Consume => program.option("partitions", self.partitions),
            Task::Sink => {
                let database =
                    self.database.as_ref().expect("the workload of a sink has a database");
                program
                    .option("group", unique_name())
                    .option("database", database)
                    .option("max-records", 5_000)
            }
            _ => program.option("size", self.size).args(&self.producer_arguments),
        }
    }

    fn measure(
        &self,
        task: Task,
        topic: &Topic,
        contestant: &Contestant,
    ) -> Result<(Figures, Instant)> {
        let before = topic.cluster.cpu_s()?;
        let ended = self.program(task, topic, contestant).run()?;
        let mut figures = ended.figures()?;
        let records =
            figures.get(if matches!(task, Task::Consume | Task::Sink) { "consumed" } else { "ok" });
        ensure!(records >= self.records as f64, "{records} of {} records", self.records);
        figures.set("records", records);
        figures.set("broker_cpu_us", (topic.cluster.cpu_s()? - before) * 1e6 / records);
        Ok((figures, ended.printed_at))
    }
}
