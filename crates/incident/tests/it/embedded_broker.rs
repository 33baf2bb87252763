//! The old producer with an embedded cluster.

use std::error::Error;
use std::sync::{Arc, Mutex};

use milena::consumer::StartAt;
use milena::{Consumer, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_incident::old_producer::{KeyedMessage, MetadataAttempt, Producer, ProducerConfig};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_producer_finds_the_new_leader_after_a_broker_failure() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().brokers(3).start().await?;
    cluster.create_topic("t", 1, 3).await?;
    let mut config = ProducerConfig::default();
    for (key, value) in [
        ("metadata.broker.list", cluster.bootstrap().as_str()),
        ("request.required.acks", "-1"),
        // Enough retries until the session of the killed broker has ended, also on a busy machine.
        ("message.send.max.retries", "600"),
        ("client.id", "old"),
    ] {
        config.set(key, value)?;
    }
    let refreshes = Arc::<Mutex<Vec<MetadataAttempt>>>::default();
    let reports = Arc::clone(&refreshes);
    let producer = Producer::builder(config)
        .on_refresh(move |report| reports.lock().unwrap().extend(report.attempts.clone()))
        .build()?;
    let producer = tokio::task::spawn_blocking(move || {
        producer
            .send(vec![KeyedMessage::new("t", "a"), KeyedMessage::new("t", "b").with_key("k")])?;
        Ok::<_, milena_incident::old_producer::SendError>(producer)
    })
    .await??;
    let first = std::mem::take(&mut *refreshes.lock().unwrap());
    assert_eq!(first.len(), 1, "only the first send refreshes: {first:?}");

    cluster.kill(cluster.leader("t", 0).ok_or("no leader")?)?;
    let seen = Arc::clone(&refreshes);
    // The killed broker may still answer requests that it has read before.
    let sent = tokio::task::spawn_blocking(move || {
        let mut sent = 0;
        while !seen.lock().unwrap().iter().any(|attempt| attempt.error.is_none()) {
            producer.send(vec![KeyedMessage::new("t", format!("c{sent}"))])?;
            sent += 1;
        }
        Ok::<_, milena_incident::old_producer::SendError>(sent)
    });
    let sent = sent.await??;
    let mut values = read_back(&cluster.bootstrap()).await?;
    // The producer has no sequence numbers. If a response is lost, the retry writes a duplicate.
    values.dedup();
    let expected =
        ["a".to_owned(), "b".to_owned()].into_iter().chain((0..sent).map(|n| format!("c{n}")));
    assert_eq!(values, expected.collect::<Vec<_>>());
    cluster.shutdown().await?;
    Ok(())
}

/// The values in the only partition of the topic.
async fn read_back(bootstrap: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let mut consumer = Consumer::builder(bootstrap).build()?;
    let partition = TopicPartition::new("t", 0);
    let end = consumer.offsets_for([(partition.clone(), StartAt::End)]).await?[&partition];
    consumer.assign([(partition, StartAt::Beginning)])?;
    let mut values = Vec::new();
    let mut next = 0;
    while next < end {
        let fetched = consumer.poll().await?.ok_or("closed")?;
        next = fetched.next_offset;
        for record in &fetched {
            values.push(String::from_utf8(record?.value.unwrap_or_default().to_vec())?);
        }
    }
    consumer.close().await;
    Ok(values)
}
