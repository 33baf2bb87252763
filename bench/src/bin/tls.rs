//! Measures the cost of TLS and of a login. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Parser};
use milena::{Admin, NewTopic};
use milena_bench::contest::{Column, Contestant, in_turns, ratios, spreads};
use milena_bench::{Client, Program, ProgramKind, greatest, median, monotonic};
use milena_broker::EmbeddedCluster;
use milena_interop::RealKafka;
use milena_security::server::CertificateAuthority;
use serde::Deserialize;
use tokio::runtime::Runtime;

#[derive(Parser)]
#[command(about = "Measures the cost of TLS and of a login")]
enum Measurement {
    /// Producers and consumers with and without TLS, in turns, against one real Kafka broker
    Cpu(CpuArgs),
    /// The time from the start of a process to its first acknowledgement over SASL_SSL, on the embedded cluster
    FirstAck,
}

#[derive(Args)]
struct CpuArgs {
    /// The clients: milena, franz-go, librdkafka
    #[arg(long, value_delimiter = ',', default_value = "milena,franz-go,librdkafka")]
    clients: Vec<Client>,
    /// The number of measured rounds
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// The number of records of 1 KiB per run
    #[arg(long, default_value_t = 500_000)]
    records: u64,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
}

const TIMEOUT: Duration = Duration::from_secs(300);
const STARTS: usize = 100;
const COLUMNS: [Column; 2] = [("records/s", 0), ("CPU µs/KiB", 3)];

/// The fields that the last lines of producers and consumers share.
#[derive(Deserialize)]
struct Throughput {
    #[serde(alias = "consumed")]
    ok: u64,
    rec_per_s: f64,
    cpu_us_per_rec: f64,
}

fn main() -> Result<()> {
    let runtime = Runtime::new()?;
    match Measurement::parse() {
        Measurement::Cpu(args) => cpu(&runtime, &args),
        Measurement::FirstAck => first_ack(&runtime),
    }
}

fn cpu(runtime: &Runtime, args: &CpuArgs) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let [ca, keystore] = ["ca.pem", "broker.pem"].map(|name| dir.path().join(name).display().to_string());
    let kafka = start_kafka(&ca, &keystore)?;
    let (plain, secured, records) = (kafka.bootstrap(), kafka.bootstrap_of("SSL"), args.records.to_string());
    let truststore = format!("ssl.truststore.location={ca}");
    let admin = Admin::new(&plain)?;
    let create =
        |topic: &str| runtime.block_on(admin.create_topic(NewTopic::new(topic).partitions(6)).into_future());
    let run = |(program, connection): &(Program, Vec<&str>), more: &[&str]| {
        let output =
            program.run(&[&connection[..], &["--records", &records], more].concat(), TIMEOUT)?.stdout;
        let figures: Throughput = serde_json::from_str(output.lines().last().context("no output")?)?;
        ensure!(figures.ok == args.records, "records are missing: {output}");
        Ok(Some(vec![figures.rec_per_s, figures.cpu_us_per_rec]))
    };
    let contestants = |kind| {
        let mut all = Vec::new();
        for client in &args.clients {
            let tls = match client {
                Client::Milena => {
                    vec!["-Xsecurity.protocol=SSL", "-Xssl.truststore.type=PEM", "-X", &truststore]
                }
                _ => vec!["--ca", &ca],
            };
            let (name, program) = (client.name(), client.program(kind, &args.peers)?);
            all.push(Contestant::new(
                format!("{name}, TLS"),
                (program.clone(), [tls, vec!["--bootstrap", &secured]].concat()),
            ));
            all.push(Contestant::new(name.to_owned(), (program, vec!["--bootstrap", &plain])));
        }
        anyhow::Ok(all)
    };
    let (mut producers, mut consumers) =
        (contestants(ProgramKind::Produce)?, contestants(ProgramKind::Consume)?);
    in_turns(&mut producers, args.rounds, |producer, round, at| {
        let topic = format!("tls-{round}-{at}");
        create(&topic)?;
        let figures = run(&producer.program, &["--topic", &topic, "--size", "1024"])?;
        // The consumers read the first topic.
        if (round, at) != (0, 0) {
            runtime.block_on(admin.delete_topics([topic]).into_future())?.all()?;
        }
        Ok(figures)
    })?;
    in_turns(&mut consumers, args.rounds, |consumer, _, _| run(&consumer.program, &["--topic", "tls-0-0"]))?;
    for (task, all) in [("Produce", producers), ("Consume", consumers)] {
        println!("{task}, {records} records of 1 KiB, {} rounds: least / middle / greatest", args.rounds);
        println!("{}\n{}", spreads(&all, &COLUMNS), ratios(&all));
        for [with, without] in all.as_chunks().0 {
            println!("{}: TLS adds {:.3} µs/KiB", without.name, with.medians()[1] - without.medians()[1]);
        }
    }
    Ok(())
}

/// Writes the two PEM files, and starts a broker with an additional listener `SSL`.
fn start_kafka(ca: &str, keystore: &str) -> Result<RealKafka> {
    let authority = CertificateAuthority::new()?;
    let issued = authority.issue("CN=localhost", &["localhost"])?;
    std::fs::write(ca, authority.certificate())?;
    std::fs::write(keystore, format!("{}{}", issued.key.expose(), issued.certificate))?;
    RealKafka::builder()
        .jvm(&["-Xmx1g"])
        .listener("SSL", "SSL")
        .property("ssl.keystore.type", "PEM")
        .property("ssl.keystore.location", keystore)
        .property("log.segment.delete.delay.ms", "1000")
        .start()
}

fn first_ack(runtime: &Runtime) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let cluster = runtime.block_on(EmbeddedCluster::builder().data_dir(dir.path()).secured().start())?;
    runtime.block_on(cluster.create_topic("t", 6, 3))?;
    let properties = dir.path().join("client.properties").display().to_string();
    let program = Program::new(std::env::current_exe()?.with_file_name("one_record"));
    let mut millis = Vec::new();
    for _ in 0..STARTS {
        let started_at = monotonic().as_secs_f64();
        let acknowledged_at: f64 = program.run(&[&properties, "t"], TIMEOUT)?.stdout.trim().parse()?;
        millis.push((acknowledged_at - started_at) * 1e3);
    }
    millis.sort_by(f64::total_cmp);
    let (middle, p90, greatest) = (median(&millis), millis[STARTS * 9 / 10], greatest(&millis));
    println!(
        "first acknowledgement over SASL_SSL, {STARTS} processes: median {middle:.1} ms, p90 {p90:.1} ms, greatest {greatest:.1} ms"
    );
    Ok(())
}
