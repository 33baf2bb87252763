//! Kafka's programs that compare replicas. `real_kafka/tools.txt` has its other tools.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use milena::{Producer, Record};
use milena_interop::tools;
use tempfile::TempDir;

use super::{cluster, log_dir};
use crate::support::LIMIT;

const RECORDS: i64 = 3_000;

#[tokio::test(flavor = "multi_thread")]
async fn kafkas_programs_find_equal_replicas() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let (cluster, folder) = cluster().await?;
    let bootstrap = cluster.bootstrap();
    cluster.create_topic("t", 3, 3).await?;
    produce(&bootstrap, "t").await?;
    replicas_agree(&bootstrap)?;
    cluster.shutdown().await?;
    segments(&folder)
}

async fn produce(bootstrap: &str, topic: &str) -> Result<()> {
    // Batches that fit into segments.
    let builder = Producer::builder(bootstrap).set("acks", "all");
    let producer = builder.set("max.request.size", "32768").build()?;
    let mut deliveries = Vec::new();
    for number in 0..RECORDS {
        let record = Record::to(topic).partition(i32::try_from(number % 3)?);
        let value = format!("number {number}: {}", "sphinx of black quartz ".repeat(4));
        deliveries.push(producer.send(record.value(&value)).await?);
    }
    for delivery in deliveries {
        delivery.await?;
    }
    producer.close(LIMIT).await?;
    Ok(())
}

/// Runs the replica verification, which never ends by itself. Waits for the first report with all
/// partitions.
fn replicas_agree(bootstrap: &str) -> Result<()> {
    let arguments =
        ["--broker-list", bootstrap, "--topics-include", "t", "--report-interval-ms", "500"];
    let more = ["--time", "-2"];
    let mut program = tools::start(
        "org.apache.kafka.tools.ReplicaVerificationTool",
        &[&arguments[..], &more].concat(),
    )?;
    program.wait_for(|line| {
        line.contains("max lag is 0 for partition") && line.contains("at offset 1000 among 3")
    })?;
    Ok(())
}

/// The followers have the same records on disk as the leader, and Kafka can read them.
fn segments(folder: &TempDir) -> Result<()> {
    let mut dumps = Vec::new();
    for broker in [1, 3] {
        let mut files: Vec<PathBuf> = std::fs::read_dir(log_dir(folder, broker, "t-0"))?
            .map(|entry| Ok(entry?.path()))
            .collect::<Result<_>>()?;
        files.retain(|file| file.extension().is_some_and(|found| found == "log"));
        files.sort();
        ensure!(files.len() > 1, "the log has only one segment: {files:?}");
        let files: Vec<&Path> = files.iter().map(PathBuf::as_path).collect();
        let dump = tools::dump_log_segments(&files)?;
        let payloads =
            dump.lines().filter_map(|line| Some(line.split_once(" payload: ")?.1.to_owned()));
        dumps.push(payloads.collect::<Vec<_>>());
    }
    assert_eq!(dumps[0].len(), 1_000);
    ensure!(dumps[0] == dumps[1], "the replicas differ");
    Ok(())
}
