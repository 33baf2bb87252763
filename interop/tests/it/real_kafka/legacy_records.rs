//! Records in message formats 0 and 1. Kafka 4 no longer writes them, but it still reads old
//! segments.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use milena::admin::NewTopic;
use milena::{Producer, Record};
use milena_interop::milena;
use tokio::task::spawn_blocking;

use super::cluster::{exclusive_cluster, leader};
use crate::support::{LIMIT, create_topic, read_topic};

/// Messages from the Java client. See the README in that folder.
const GOLDEN: &str = include_str!("../../../../crates/protocol/tests/golden_records/legacy.txt");
const TOPIC: &str = "legacy";

#[tokio::test(flavor = "multi_thread")]
async fn legacy_segment_is_read_from_kafka_4() -> Result<()> {
    let Some(kafka) = exclusive_cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let brokers = kafka.brokers();
    // The records are several years old.
    let configs = vec![("retention.ms".to_owned(), "-1".to_owned())];
    let topic = NewTopic::new(TOPIC).partitions(1).replication_factor(1).configs(configs);
    create_topic(&bootstrap, topic).await?;
    // The broker writes the topic's id into the folder with the first append. Without it, it would
    // take the log for a stray.
    let producer = Producer::builder(&bootstrap).build()?;
    producer.send(Record::to(TOPIC).value("replaced")).await?.await?;
    producer.close(LIMIT).await?;
    let leader = leader(&bootstrap, TOPIC, 0).await?;
    let log = kafka.log(TOPIC, 0).await?;
    spawn_blocking(move || {
        brokers.kill(leader)?;
        fs::write(&log, segment_of_both_formats()?)?;
        for index in ["index", "timeindex"] {
            fs::remove_file(log.with_extension(index))?;
        }
        brokers.start(leader)
    })
    .await??;

    let read = read_topic(&bootstrap, TOPIC).await?;
    let records = read.get(&0).context("nothing was read")?.iter();
    let read: Vec<_> =
        records.map(|record| (record.offset, record.timestamp, record.value.as_deref())).collect();
    let wanted: [(i64, i64, Option<&[u8]>); 10] = [
        (42, -1, Some(b"v0")),
        (43, -1, Some(b"v1")),
        (44, -1, None),
        (45, -1, Some(b"")),
        (46, 1000, Some(b"v0")),
        (47, 999, Some(b"v1")),
        (48, 1_700_000_000_000, None),
        (49, 1001, Some(b"")),
        (50, 5000, Some(b"one")),
        (51, 5000, Some(b"two")),
    ];
    assert_eq!(read, wanted);
    let consumed =
        milena(&["-b", &bootstrap, "consume", "-t", TOPIC, "-o", "50", "-e"], b"")?.text()?;
    ensure!(consumed == "one\ntwo\n", "{consumed}");
    Ok(())
}

/// Three compressed messages, one after the other.
fn segment_of_both_formats() -> Result<Vec<u8>> {
    let mut segment = Vec::new();
    for (name, last_offset) in
        [("v0-mixed-lz4", 45i64), ("v1-mixed-gzip", 49), ("v1-log-append-time-snappy", 51)]
    {
        let set = GOLDEN.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let digits = set.with_context(|| format!("no {name}"))?.as_bytes().chunks_exact(2);
        let start = segment.len();
        for pair in digits {
            segment.push(u8::from_str_radix(std::str::from_utf8(pair)?, 16)?);
        }
        // The checksum does not cover the offset. In format 1, the inner offsets are relative to
        // it.
        segment
            .get_mut(start..start + 8)
            .context("a message without offset")?
            .copy_from_slice(&last_offset.to_be_bytes());
    }
    Ok(segment)
}
