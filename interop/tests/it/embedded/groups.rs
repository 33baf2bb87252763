//! Consumer groups with Kafka's programs and kcat.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use milena::admin::NewTopic;
use milena::consumer::Pattern;
use milena::{Consumer, Producer, Record};
use milena_broker::config::BoundedTime;
use milena_broker::{Broker, BrokerConfig};
use milena_interop::{Output, tools};

use super::broker_for_kafkas_programs;
use crate::support::{LIMIT, create_topic};

pub(crate) const TOPIC: &str = "shared";
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

#[tokio::test(flavor = "multi_thread")]
async fn console_consumer_continues_at_the_committed_offsets() -> Result<()> {
    let Some((broker, _folder)) = broker_for_kafkas_programs().await? else { return Ok(()) };
    let bootstrap = broker.bootstrap();
    create_topic(&bootstrap, NewTopic::new(TOPIC).partitions(3)).await?;
    for numbers in [0..1_000, 1_000..1_010] {
        produce(&bootstrap, numbers.clone()).await?;
        let read = tools::console_consumer(&bootstrap, TOPIC, numbers.len(), &["--group", "java"])?;
        assert_eq!(read.lines().map(str::to_owned).collect::<BTreeSet<_>>(), values(numbers));
    }
    let described = groups(&bootstrap, &["--describe", "--group", "java"])?;
    let mut committed = 0;
    for line in described.lines().filter(|line| line.starts_with("java ")) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let current = fields.get(3).context("no current offset")?;
        let end = fields.get(4).context("no end")?;
        assert_eq!((current, fields.get(5)), (end, Some(&"0")), "{described}");
        committed += current.parse::<usize>().with_context(|| described.clone())?;
    }
    assert_eq!(committed, 1_010, "{described}");
    assert_eq!(groups(&bootstrap, &["--list"])?.trim(), "java");
    let deleted = groups(&bootstrap, &["--delete", "--group", "java"])?;
    ensure!(deleted.contains("was successful"), "{deleted}");
    assert_eq!(groups(&bootstrap, &["--list"])?.trim(), "");
    broker.shutdown().await?;
    Ok(())
}

/// `DumpLogSegments` reads members and offsets from the log, and the console consumer's formatters
/// read them from the topic.
#[tokio::test(flavor = "multi_thread")]
async fn coordinator_41_kafkas_tools_read_our_records() -> Result<()> {
    let Some((broker, folder)) = broker_for_kafkas_programs().await? else { return Ok(()) };
    let bootstrap = broker.bootstrap();
    create_topic(&bootstrap, NewTopic::new(TOPIC).partitions(3)).await?;
    produce(&bootstrap, 0..30).await?;
    tools::console_consumer(&bootstrap, TOPIC, 30, &["--group", "java"])?;
    // The group's partition begins with its members, and an offset of each partition.
    for (formatter, lines) in [("OffsetsMessageFormatter", 3), ("GroupMetadataMessageFormatter", 1)]
    {
        let formatter = format!("org.apache.kafka.tools.consumer.{formatter}");
        let more = ["--partition", "4", "--offset", "earliest", "--formatter", &formatter];
        let read = tools::console_consumer(&bootstrap, OFFSETS_TOPIC, 4, &more)?;
        assert_eq!(read.matches(r#""group":"java""#).count(), lines, "{read}");
    }
    broker.shutdown().await?;
    let dump = dump_offsets_topic(folder.path())?;
    assert!(dump.contains(r#""type":"1","data":{"group":"java","topic":"shared""#), "{dump}");
    assert!(
        dump.contains(r#""protocolType":"consumer","generation":1,"protocol":"range""#),
        "{dump}"
    );
    assert!(dump.contains(r#""clientHost":"/127.0.0.1""#), "{dump}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn coordinator_41_kafkas_tools_work_with_a_consumer_group() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(folder.path());
    config.groups.consumer.heartbeat_interval = BoundedTime::fixed(Duration::from_millis(200));
    let broker = Broker::start(config).await?;
    let bootstrap = broker.bootstrap();
    create_topic(&bootstrap, NewTopic::new(TOPIC).partitions(3)).await?;
    produce(&bootstrap, 0..30).await?;
    let topic = ["--bootstrap-server", &bootstrap, "--topic", TOPIC];
    let more = ["--group-id", "java", "--group-protocol", "consumer", "--reset-policy", "earliest"];
    let mut member =
        tools::start("org.apache.kafka.tools.VerifiableConsumer", &[&topic[..], &more].concat())?;
    member.wait_for(|line| {
        line.contains("offsets_committed") && line.contains(r#""success":true"#)
    })?;
    let described =
        groups(&bootstrap, &["--describe", "--group", "java", "--members", "--verbose"])?;
    assert_eq!(described.matches("shared:0,1,2").count(), 2, "current and target: {described}");
    member.terminate()?;

    groups(
        &bootstrap,
        &["--reset-offsets", "--group", "next", "--topic", TOPIC, "--to-offset", "9", "--execute"],
    )?;
    let more = ["--group", "next", "--command-property", "group.protocol=consumer"];
    let read = tools::console_consumer(&bootstrap, TOPIC, 3, &more)?;
    assert_eq!(read.lines().map(str::to_owned).collect::<BTreeSet<_>>(), values(27..30));
    let more = ["--num-records", "30", "--timeout", "120000", "--hide-header"];
    let report =
        tools::output("org.apache.kafka.tools.ConsumerPerformance", &[&topic[..], &more].concat())?;
    assert_eq!(report.split(", ").nth(4), Some("30"), "{report}");

    let mut by_pattern = Consumer::builder(&bootstrap)
        .group("pattern")
        .set("group.protocol", "consumer")
        .set("auto.offset.reset", "earliest")
        .build()?;
    by_pattern.subscribe_pattern(Pattern::for_broker("sha.*"))?;
    tokio::time::timeout(LIMIT, by_pattern.poll()).await??;
    by_pattern.mark_handled();
    by_pattern.close(LIMIT).await?;
    broker.shutdown().await?;
    let dump = dump_offsets_topic(folder.path())?;
    for field in [
        "metadataHash",
        "subscribedTopicNames",
        "assignmentTimestamp",
        "topicPartitions",
        "assignmentEpochs",
        "regularExpression",
    ] {
        assert!(dump.contains(field), "no {field} in {dump}");
    }
    Ok(())
}

/// Runs `DumpLogSegments --offsets-decoder`, which must be able to read all records.
fn dump_offsets_topic(data: &Path) -> Result<String> {
    let mut logs = Vec::new();
    for partition in 0..6 {
        let files = super::segments::files(data, &format!("{OFFSETS_TOPIC}-{partition}"))?;
        logs.extend(
            files
                .iter()
                .map(|file| file.display().to_string())
                .filter(|file| file.ends_with(".log")),
        );
    }
    let dump = tools::output(
        "org.apache.kafka.tools.DumpLogSegments",
        &["--offsets-decoder", "--files", &logs.join(",")],
    )?;
    ensure!(!dump.contains("Error at offset") && !dump.contains("Unknown record"), "{dump}");
    Ok(dump)
}

#[tokio::test(flavor = "multi_thread")]
async fn kcat_continues_at_the_committed_offsets() -> Result<()> {
    let (broker, _folder) = super::broker().await?;
    let bootstrap = broker.bootstrap();
    create_topic(&bootstrap, NewTopic::new(TOPIC).partitions(3)).await?;
    for numbers in [0..1_000, 1_000..1_010] {
        produce(&bootstrap, numbers.clone()).await?;
        let count = numbers.len().to_string();
        let consume = ["-b", &bootstrap, "-G", "cats", "-q", "-c", &count];
        let more = ["-X", "auto.offset.reset=earliest", TOPIC];
        let read = tools::kcat(&[&consume[..], &more].concat(), b"")?;
        let Some(read) = read.map(Output::text).transpose()? else { return Ok(()) };
        assert_eq!(read.lines().map(str::to_owned).collect::<BTreeSet<_>>(), values(numbers));
    }
    broker.shutdown().await?;
    Ok(())
}

pub(crate) async fn produce(bootstrap: &str, numbers: Range<usize>) -> Result<()> {
    let producer = Producer::builder(bootstrap).build()?;
    for number in numbers {
        let partition = i32::try_from(number % 3)?;
        let value = number.to_string();
        drop(producer.send(Record::to(TOPIC).partition(partition).value(&value)).await?);
    }
    producer.close(LIMIT).await?;
    Ok(())
}

fn values(numbers: Range<usize>) -> BTreeSet<String> {
    numbers.map(|number| number.to_string()).collect()
}

fn groups(bootstrap: &str, arguments: &[&str]) -> Result<String> {
    let arguments = [&["--bootstrap-server", bootstrap], arguments].concat();
    tools::run("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", &arguments, b"")?
        .text()
}
