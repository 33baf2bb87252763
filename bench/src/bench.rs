//! [`Bench`]: the running Kafka, and the results of the current section.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Instant;

use anyhow::{Result, anyhow};
use milena_broker::security::CertificateAuthority;
use milena_interop::RealKafka;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use tempfile::TempDir;

use crate::WORKSPACE;
use crate::client::Client;
use crate::comparison::is_contender;
use crate::program::Program;
use crate::results::{Column, Figures, Results, Run};
use crate::workload::{Cluster, Contestant, Workload};

/// A smoke test divides the numbers of records by this.
const SMOKE_DIVISOR: u64 = 100;

pub struct Bench {
    is_smoke_test: bool,
    /// The clients that take part where clients run in turns. Empty means all.
    pub only_clients: Vec<String>,
    kafka: Option<Rc<RealKafka>>,
    files: TempDir,
    results: Results,
    columns: &'static [Column],
    rng: SmallRng,
}

impl Bench {
    pub fn new(is_smoke_test: bool) -> Result<Self> {
        Ok(Self {
            is_smoke_test,
            only_clients: Vec::new(),
            kafka: None,
            files: tempfile::tempdir()?,
            results: Results::default(),
            columns: &[],
            rng: rand::make_rng(),
        })
    }

    /// Runs a section. If it fails, the results have the runs before that, and the error.
    pub fn measure(
        &mut self,
        name: &str,
        run: fn(&mut Self) -> Result<()>,
        columns: &'static [Column],
    ) -> Results {
        self.columns = columns;
        let start = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(|| run(self)))
            .unwrap_or_else(|_| Err(anyhow!("a panic")));
        if let Err(error) = outcome {
            self.fail(name, &error);
            self.stop_kafka();
        }
        self.results.runs.iter_mut().for_each(|run| run.figures.keep(columns));
        Results {
            origin: origin(),
            seconds: start.elapsed().as_secs(),
            ..std::mem::take(&mut self.results)
        }
    }

    pub fn scaled(&self, count: u64) -> u64 {
        if self.is_smoke_test { count.div_ceil(SMOKE_DIVISOR) } else { count }
    }

    pub fn rounds(&self, rounds: usize) -> usize {
        if self.is_smoke_test { 1 } else { rounds }
    }

    /// The path of a temporary file.
    pub fn file(&self, name: &str) -> String {
        self.files.path().join(name).display().to_string()
    }

    pub fn add(&mut self, case: &str, client: &str, figures: Figures) {
        self.results.runs.push(Run { case: case.to_owned(), client: client.to_owned(), figures });
    }

    /// Adds the figures or the error of a run. Returns whether it has succeeded.
    pub fn add_outcome(&mut self, case: &str, client: &str, outcome: Result<Figures>) -> bool {
        let added = outcome.map(|figures| self.add(case, client, figures));
        added.inspect_err(|error| self.fail(&format!("{case}, {client}"), error)).is_ok()
    }

    /// Runs the contestants in turns, each for its number of rounds or until it fails or is
    /// screened out.
    ///
    /// Each round has a random order. A run changes the page cache and the brokers' heaps, so a
    /// fixed order would favour some clients.
    pub fn in_turns(
        &mut self,
        case: &str,
        mut contestants: Vec<Contestant>,
        mut run: impl FnMut(&Contestant) -> Result<Figures>,
    ) {
        eprintln!("{case}");
        if !self.only_clients.is_empty() {
            contestants
                .retain(|one| self.only_clients.iter().any(|name| name == one.client.name()));
        }
        self.results
            .rows
            .push((case.to_owned(), contestants.iter().map(|one| one.name.clone()).collect()));
        let mut round = 0;
        while !contestants.is_empty() {
            round += 1;
            contestants.shuffle(&mut self.rng);
            contestants.retain(|one| {
                self.add_outcome(case, &one.name, run(one)) && round < self.rounds(one.rounds)
            });
            contestants.retain(|one| {
                !one.is_screened || is_contender(&self.results, self.columns, case, &one.name)
            });
        }
    }

    /// Returns a warm Apache Kafka. Consecutive sections share it. Its listener `SSL` has a
    /// certificate from the file `ca.pem`.
    pub fn kafka(&mut self, brokers: usize) -> Result<Rc<RealKafka>> {
        if let Some(kafka) = self.kafka.as_ref().filter(|kafka| kafka.brokers() == brokers) {
            return Ok(Rc::clone(kafka));
        }
        self.stop_kafka();
        let authority = CertificateAuthority::new()?;
        let issued = authority.issue("CN=localhost", &["localhost"])?;
        std::fs::write(self.file("ca.pem"), authority.certificate())?;
        std::fs::write(
            self.file("broker.pem"),
            format!("{}{}", issued.key.expose(), issued.certificate),
        )?;
        let builder = RealKafka::builder()
            .brokers(brokers)
            .listener("SSL", "SSL")
            .property("ssl.keystore.type", "PEM")
            .property("ssl.keystore.location", self.file("broker.pem"))
            // Deleted topics must free their disk space at once.
            .property("log.segment.delete.delay.ms", "100")
            .property("log.initial.task.delay.ms", "100");
        let kafka =
            Rc::new(if self.is_smoke_test { builder } else { builder.jvm(&["-Xmx1g"]) }.start()?);
        self.warm_up(&Cluster::of_kafka(&kafka)?)?;
        Ok(Rc::clone(self.kafka.insert(kafka)))
    }

    pub fn stop_kafka(&mut self) {
        self.kafka = None;
    }

    /// Lets the brokers' JVMs compile their code for large and for small requests.
    fn warm_up(&self, cluster: &Cluster) -> Result<()> {
        let milena = Contestant::new(Client::Milena, 1);
        let paced =
            Workload::new(self.scaled(200_000)).producer(&["--rate", "20000", "--linger", "0"]);
        for workload in [Workload::new(self.scaled(3_000_000)), paced] {
            workload.consume(&workload.fill(cluster)?, &milena)?;
        }
        Ok(())
    }

    fn fail(&mut self, what: &str, error: &anyhow::Error) {
        let text = format!("{what}: {error:#}");
        eprintln!("FAILED: {text}");
        self.results
            .errors
            .extend(text.replace(WORKSPACE, "bench").lines().next().map(str::to_owned));
    }
}

fn origin() -> String {
    let output = |program: Program| {
        program.run().map_or_else(|_| "unknown".to_owned(), |ended| ended.stdout.trim().to_owned())
    };
    let date = output(Program::new("date").args(["-u", "+%F"]));
    let commit =
        output(Program::new("git").args(["-C", WORKSPACE, "rev-parse", "--short", "HEAD"]));
    let cpu =
        output(Program::new("sed").args(["-n", "/^model name/{s/.*: //p;q}", "/proc/cpuinfo"]));
    let disk = output(
        Program::new("findmnt")
            .args(["-nfo", "FSTYPE"])
            .option("target", std::env::temp_dir().display()),
    );
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("{date}, commit {commit}, {cores} cores ({cpu}), Kafka's logs on {disk}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use anyhow::Context as _;
    use rand::SeedableRng;

    use super::*;

    fn sorted(letters: &str) -> String {
        let mut letters: Vec<char> = letters.chars().collect();
        letters.sort_unstable();
        letters.into_iter().collect()
    }

    #[test]
    fn failure_stops_only_its_client() -> Result<()> {
        let mut bench = Bench::new(false)?;
        let mut order = String::new();
        bench.in_turns("case", Contestant::all(&Client::ALL[..4]), |one| {
            order.push_str(&one.name[..1]);
            (one.client != Client::Java).then(Figures::default).context("no JVM")
        });
        assert_eq!(sorted(&order), "fffjlllmmm");
        assert_eq!(bench.results.errors, ["case, java: no JVM"]);
        Ok(())
    }

    #[test]
    fn rounds_are_shuffled_but_the_rows_keep_their_order() -> Result<()> {
        let mut bench = Bench::new(false)?;
        let mut order = Vec::new();
        bench.rng = SmallRng::seed_from_u64(1);
        let contestants =
            Client::ALL[..3].iter().map(|client| Contestant::new(*client, 100)).collect();
        bench.in_turns("case", contestants, |one| {
            order.push(one.name.clone());
            Ok(Figures::default())
        });
        assert_eq!(
            order.chunks(3).collect::<BTreeSet<_>>().len(),
            6,
            "each order of three clients"
        );
        assert_eq!(bench.results.clients("case"), ["milena", "franz-go", "java"]);
        Ok(())
    }

    #[test]
    fn only_a_peer_far_behind_in_each_figure_is_screened_out() -> Result<()> {
        let mut bench = Bench::new(false)?;
        let mut order = String::new();
        bench.columns = &[("rec_per_s", ""), ("cpu_us_per_rec", "")];
        bench.in_turns("case", Contestant::screened(Contestant::all(&Client::ALL[..4])), |one| {
            order.push_str(&one.name[..1]);
            let mut figures = Figures::default();
            let at = one.client as usize;
            figures.set("rec_per_s", [90.0, 9.0, 5.0, 1.0][at]);
            figures.set("cpu_us_per_rec", [0.1, 1.0, 1.6, 1.4][at]);
            Ok(figures)
        });
        assert_eq!(sorted(&order), "fffjlllmmm");
        Ok(())
    }
}
