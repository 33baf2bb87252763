//! One run of a producer or a consumer, with a check of its records.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, ensure};
use milena_bench_programs::Process;
use milena_interop::RealKafka;

use crate::client::{Client, Task};
use crate::program::Program;
use crate::results::Figures;
use crate::wire::{self, Placement};

/// Running brokers of either kind.
#[derive(Clone)]
pub struct Cluster {
    pub bootstrap: String,
    pub processes: Vec<Process>,
}

impl Cluster {
    pub fn of_kafka(kafka: &RealKafka) -> Result<Self> {
        let jvm = |id| Process::find("java", &kafka.log_dir(id).with_file_name("server.properties"));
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
        Ok(Topic { name, cluster: self.clone() })
    }

    fn cpu_s(&self) -> Result<f64> {
        self.processes.iter().map(|process| Ok(process.cpu()?.as_secs_f64())).sum()
    }
}

/// Dropping it deletes the topic.
pub struct Topic {
    pub name: String,
    pub cluster: Cluster,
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
    arguments: &'static [&'static str],
}

impl Contestant {
    pub fn new(client: Client, rounds: usize) -> Self {
        Self { name: client.name().to_owned(), client, rounds, arguments: &[] }
    }

    /// Milena and franz-go get `rounds`. The slower clients get `other_rounds`, because their runs take most of the time.
    pub fn all(clients: &[Client], rounds: usize, other_rounds: usize) -> Vec<Self> {
        let rounds = |client| if Client::FASTEST.contains(client) { rounds } else { other_rounds };
        clients.iter().map(|client| Self::new(*client, rounds(client))).collect()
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
    pub threads: u64,
    pub is_in_group: bool,
    /// The address of the listener, and the file with its certificate authority.
    pub tls: Option<(String, String)>,
    pub producer_arguments: Vec<String>,
}

impl Workload {
    /// The base case.
    pub fn new(records: u64) -> Self {
        Self {
            records,
            size: 100,
            partitions: 6,
            threads: 1,
            is_in_group: true,
            tls: None,
            producer_arguments: Vec::new(),
        }
    }

    pub fn producer(mut self, arguments: &[&str]) -> Self {
        self.producer_arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    /// Creates a topic with the records.
    pub fn fill(&self, cluster: &Cluster) -> Result<Topic> {
        let topic = cluster.topic(self.partitions)?;
        self.produce(&topic, &Contestant::new(Client::Milena, 1))?;
        Ok(topic)
    }

    pub fn produce(&self, topic: &Topic, contestant: &Contestant) -> Result<Figures> {
        self.run(&self.program(Task::Produce, topic, contestant), topic, "ok")
    }

    pub fn consume(&self, topic: &Topic, contestant: &Contestant) -> Result<Figures> {
        let figures = self.run(&self.program(Task::Consume, topic, contestant), topic, "consumed")?;
        ensure!(
            figures.get("bytes") == figures.get("consumed") * self.size as f64,
            "wrong values: {figures:?}"
        );
        Ok(figures)
    }

    pub fn program(&self, task: Task, topic: &Topic, contestant: &Contestant) -> Program {
        let mut program =
            contestant.program(task).option("topic", &topic.name).option("records", self.records);
        program = match &self.tls {
            None => program.option("bootstrap", &topic.cluster.bootstrap),
            Some((address, ca)) if contestant.client == Client::Milena => {
                program.option("bootstrap", address).args([
                    "-Xsecurity.protocol=SSL",
                    "-Xssl.truststore.type=PEM",
                    &format!("-Xssl.truststore.location={ca}"),
                ])
            }
            Some((address, ca)) => program.option("bootstrap", address).option("ca", ca),
        };
        if self.threads > 1 {
            program = program.option("threads", self.threads);
        }
        match task {
            Task::Consume if self.is_in_group => program.option("group", unique_name()),
            Task::Consume => program.option("partitions", self.partitions),
            _ => program.option("size", self.size).args(&self.producer_arguments),
        }
    }

    fn run(&self, program: &Program, topic: &Topic, count_key: &str) -> Result<Figures> {
        let before = topic.cluster.cpu_s()?;
        let mut figures = program.run()?.figures()?;
        let records = figures.get(count_key);
        ensure!(records >= self.records as f64, "{records} of {} records", self.records);
        figures.set("records", records);
        figures.set("broker_cpu_us", (topic.cluster.cpu_s()? - before) * 1e6 / records);
        Ok(figures)
    }
}
