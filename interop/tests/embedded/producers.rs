//! Kafka's programs that produce many records: `ProducerPerformance` and `VerifiableProducer`.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use milena::{Consumer, NewTopic, StartAt, TopicPartition};
use milena_interop::tools;

use crate::broker_for_kafkas_programs;
use crate::support::{create_topic, read_topic};

#[tokio::test(flavor = "multi_thread")]
async fn producer_performance_gets_all_acknowledgements() -> Result<()> {
    let Some((broker, _folder)) = broker_for_kafkas_programs().await? else { return Ok(()) };
    let bootstrap = broker.bootstrap();
    let acks_all = ["acks=all"];
    let not_idempotent = ["acks=1", "enable.idempotence=false", "compression.type=zstd"];
    for (topic, more) in [("idempotent", &acks_all[..]), ("not-idempotent", &not_idempotent)] {
        create_topic(&bootstrap, NewTopic::new(topic).partitions(3)).await?;
        let report = tools::producer_performance(&bootstrap, topic, 100_000, 100, more)?;
        ensure!(report.contains("100000 records sent"), "{report}");
        ensure!(!report.contains("Exception"), "{report}");
        let consumer = Consumer::builder(&bootstrap).build()?;
        let partitions = (0..3).map(|id| (TopicPartition::new(topic, id), StartAt::End));
        let ends = consumer.offsets_for(partitions).await?;
        assert_eq!(ends.into_values().sum::<i64>(), 100_000, "{topic}");
        consumer.close().await;
    }
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiable_producer_finds_all_acknowledged_records() -> Result<()> {
    let Some((broker, _folder)) = broker_for_kafkas_programs().await? else { return Ok(()) };
    let (bootstrap, topic) = (broker.bootstrap(), "verified");
    create_topic(&bootstrap, NewTopic::new(topic).partitions(3)).await?;
    let lines = tools::verifiable_producer(&bootstrap, topic, 10_000)?;
    let mut acknowledged = BTreeSet::new();
    for line in lines.lines() {
        let event: serde_json::Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        match event["name"].as_str() {
            Some("producer_send_success") => {
                let value = event["value"].as_str().context("no value")?.to_owned();
                let (partition, offset) = (event["partition"].as_i64(), event["offset"].as_i64());
                acknowledged.insert((
                    partition.context("no partition")?,
                    offset.context("no offset")?,
                    value,
                ));
            }
            Some("tool_data") => {
                assert_eq!((event["sent"].as_i64(), event["acked"].as_i64()), (Some(10_000), Some(10_000)));
            }
            Some("producer_send_error") => anyhow::bail!("{line}"),
            _ => {}
        }
    }
    let mut read = BTreeSet::new();
    for (partition, records) in read_topic(&bootstrap, topic).await? {
        for record in records {
            let value = String::from_utf8(record.value.context("the value is null")?.to_vec())?;
            read.insert((i64::from(partition), record.offset, value));
        }
    }
    assert_eq!(acknowledged.len(), 10_000);
    ensure!(read == acknowledged, "the records in the topic differ from the acknowledged ones");
    broker.shutdown().await?;
    Ok(())
}
