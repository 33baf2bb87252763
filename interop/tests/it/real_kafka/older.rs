//! A broker of an older version, which supports other versions of the requests.

use anyhow::{Context as _, Result, ensure};
use milena::admin::NewTopic;
use milena::{Admin, Producer, Record};
use milena_interop::{RealKafka, milena};

use super::values;
use crate::support::{CODECS, LIMIT, create_topic, read_topic};

#[tokio::test(flavor = "multi_thread")]
async fn clients_work_with_kafka_3_9_1() -> Result<()> {
    let Some(kafka) = RealKafka::builder().version("3.9.1").start_or_skip() else { return Ok(()) };
    let (bootstrap, topic) = (kafka.bootstrap(), "older");
    create_topic(&bootstrap, NewTopic::new(topic).partitions(1)).await?;
    let mut wanted = Vec::new();
    for codec in CODECS {
        let producer = Producer::builder(&bootstrap).set("compression.type", codec).build()?;
        for number in 0..100 {
            let value = format!("{codec} {number}");
            drop(producer.send(Record::to(topic).key("k").value(&value)).await?);
            wanted.push(value);
        }
        producer.close(LIMIT).await?;
    }
    let read = read_topic(&bootstrap, topic).await?;
    assert_eq!(values(read.get(&0).context("no records")?)?, wanted);
    let consumed = milena(&["-b", &bootstrap, "consume", "-t", topic, "-e"], b"")?.text()?;
    ensure!(consumed.lines().eq(&wanted), "{consumed}");

    let admin = Admin::builder(&bootstrap).build()?;
    ensure!(!admin.describe_topic_configs(topic).await?.is_empty(), "a topic without settings");
    admin.delete_topics([topic]).await?.all()?;
    admin.close().await;
    Ok(())
}
