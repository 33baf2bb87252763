//! Kafka's own programs and clients of other projects with an embedded cluster of three brokers,
//! some of which are killed.

mod foreign;
mod java;
mod kills;
mod secured;
mod tools_of_kafka;

use std::path::PathBuf;

use anyhow::Result;
use milena_broker::EmbeddedCluster;
use tempfile::TempDir;

/// Three brokers with a new data folder.
async fn cluster() -> Result<(EmbeddedCluster, TempDir)> {
    let folder = tempfile::tempdir()?;
    let builder = EmbeddedCluster::builder().brokers(3).data_dir(folder.path());
    // Small segments, so that each log has several of them.
    let builder = builder.configure(|config| config.log.segment_bytes = 64 << 10);
    Ok((builder.start().await?, folder))
}

/// The folder with a broker's log of a partition.
fn log_dir(folder: &TempDir, broker: i32, partition: &str) -> PathBuf {
    folder.path().join(format!("broker-{broker}")).join("logs").join(partition)
}
