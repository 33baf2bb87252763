//! Mirrors a million records and a group from an embedded broker to a real Kafka, and kills the command twice on the way.
//!
//! Kafka's console consumer then reads the target: all of it, and the rest of the group. The first argument is the number of brokers.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use milena_interop::{RealKafka, milena, start_milena, tools};

const RECORDS: usize = 1_000_000;
const HANDLED_BY_GROUP: usize = 654_321;
const KILLS_AFTER: [usize; 2] = [200_000, 600_000];
const TIMEOUT: Duration = Duration::from_secs(300);

/// The format of the console consumer with [`PRINTED_FIELDS`].
const FORMAT: &str = r"CreateTime:%T\tPartition:%p\tOffset:%o\t%h\t%k\t%s\n";
const PRINTED_FIELDS: [&str; 5] = [
    "print.timestamp=true",
    "print.partition=true",
    "print.offset=true",
    "print.headers=true",
    "print.key=true",
];

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let brokers = arguments.first().map_or(Ok(3), |count| count.parse())?;
    let dir = tempfile::tempdir()?;
    let mut broker = start_milena(&["broker", "--port", "0", "--data", &dir.path().to_string_lossy()])?;
    let source = broker.wait_for(|line| line.starts_with("127.0.0.1:"))?;
    command(&source, "topics create -t t -p 6")?;
    let lines: Vec<_> = (0..RECORDS).map(|number| format!("{}:{number:0100}\n", number % 1_000)).collect();
    milena(
        &["produce", "-b", &source, "-t", "t", "-K", ":", "-H", "origin=test"],
        lines.concat().as_bytes(),
    )?
    .text()?;
    command(&source, &format!("consume -t t -g billing -c {HANDLED_BY_GROUP}"))?;

    let kafka = RealKafka::builder()
        .brokers(brokers)
        .property("default.replication.factor", brokers.to_string())
        .start()?;
    let target = kafka.bootstrap();
    let mirror = ["mirror", "--from", &source, "--to", &target, "-t", "t", "--groups"];
    for records in KILLS_AFTER {
        let (running, started_at) = (start_milena(&mirror)?, Instant::now());
        // The checkpoints do not exist at first.
        while !progress(&target).is_ok_and(|[_, written]| written >= records) {
            ensure!(started_at.elapsed() < TIMEOUT, "the mirror makes no progress: {}", running.tail());
        }
        drop(running);
        let [checkpoint, written] = progress(&target)?;
        println!("killed with {written} records in the target, and checkpoints for {checkpoint}");
        ensure!(written < RECORDS, "the mirror has ended before the kill");
    }
    print!("{}", milena(&mirror, b"")?.text()?);
    ensure!(progress(&target)? == [RECORDS; 2], "the target has another number of records");
    compare(&source, &target, "new", RECORDS)?;
    compare(&source, &target, "billing", RECORDS - HANDLED_BY_GROUP)
}

fn command(bootstrap: &str, line: &str) -> Result<String> {
    milena(&line.split(' ').chain(["-b", bootstrap]).collect::<Vec<_>>(), b"")?.text()
}

/// Returns the number of records before the checkpoints, and of all records in the target.
fn progress(target: &str) -> Result<[usize; 2]> {
    let group: serde_json::Value =
        serde_json::from_str(&command(target, "groups describe milena-mirror --json")?)?;
    let partitions = || group["partitions"].as_array().into_iter().flatten();
    Ok(["committed", "end"]
        .map(|field| partitions().filter_map(|partition| partition[field].as_u64()).sum::<u64>() as usize))
}

/// Checks that a group gets the same records from both clusters.
fn compare(source: &str, target: &str, group: &str, count: usize) -> Result<()> {
    let expected =
        command(source, &format!("consume -t t -e -g {group} -f {FORMAT}"))?.replace("origin=", "origin:");
    let fields = PRINTED_FIELDS.into_iter().flat_map(|field| ["--formatter-property", field]);
    let found =
        tools::console_consumer(target, "t", count, &fields.chain(["--group", group]).collect::<Vec<_>>())?;
    let [mut expected, mut found] = [&expected, &found].map(|text| text.lines().collect::<Vec<_>>());
    expected.sort_unstable();
    found.sort_unstable();
    ensure!(
        expected == found,
        "group {group} gets other records: {:?}",
        expected.iter().zip(&found).find(|(a, b)| a != b)
    );
    println!("group {group} gets the same {} records from both clusters", found.len());
    Ok(())
}
