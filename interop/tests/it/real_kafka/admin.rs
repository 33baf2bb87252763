//! Topics and metadata: the admin client and Kafka's tools return the same.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use milena::admin::{NewTopic, TopicDescription};
use milena::{Admin, Consumer, Producer, Record};
use milena_interop::{milena, tools};
use milena_protocol::ErrorCode;
use milena_protocol::messages::MetadataResponseTopic;
use tokio::time::timeout;

use super::cluster::cluster;
use crate::support::{LIMIT, ticks, wait_for_metadata};

#[tokio::test(flavor = "multi_thread")]
async fn admin_client_and_topic_command_agree() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let admin = Admin::builder(&bootstrap).build()?;
    let configs = vec![("retention.ms".to_owned(), "3600000".to_owned())];
    let ours = NewTopic::new("ours").partitions(4).replication_factor(3).configs(configs);
    let created = admin.create_topic(ours).await?;
    assert_eq!((created.partitions, created.replication_factor), (Some(4), Some(3)));
    tools::create_topic(&bootstrap, "theirs", 2, 2)?;
    let is_of_this_test =
        |topic: &&MetadataResponseTopic| matches!(topic.name.as_deref(), Some("ours" | "theirs"));
    let count = |topics: &[MetadataResponseTopic]| topics.iter().filter(is_of_this_test).count();
    wait_for_metadata(&bootstrap, |topics| count(topics) == 2).await?;

    let theirs = tools::topics(&bootstrap, &["--describe", "--topic", "ours|theirs"])?;
    let described = describe(&admin, &["ours", "theirs"]).await?;
    for partition in described.values().flat_map(as_kafka_describes) {
        ensure!(theirs.contains(&partition), "{partition} is not in {theirs}");
    }
    assert_eq!(theirs.matches("Leader: ").count(), 6, "{theirs}");
    ensure!(theirs.contains("retention.ms=3600000"), "{theirs}");
    assert_eq!(described.get("ours").map(|topic| topic.id), Some(created.id));
    let configs = admin.describe_topic_configs("ours").await?;
    let retention =
        configs.iter().find(|entry| entry.name == "retention.ms").context("no retention.ms")?;
    assert_eq!((retention.value.as_deref(), retention.is_default), (Some("3600000"), false));

    tools::topics(&bootstrap, &["--delete", "--topic", "theirs"])?;
    admin.delete_topics(["ours"]).await?.all()?;
    wait_for_metadata(&bootstrap, |topics| count(topics) == 0).await?;
    let listed = tools::topics(&bootstrap, &["--list"])?;
    ensure!(!listed.lines().any(|topic| topic == "ours"), "{listed}");
    ensure!(
        admin.list_topics().await?.iter().all(|topic| topic.name != "theirs"),
        "the topic was not deleted"
    );
    admin.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_contains_all_brokers() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    // One bootstrap server is enough to find the other brokers.
    let bootstrap = format!("127.0.0.1:{}", kafka.port(2));
    let admin = Admin::builder(&bootstrap).all_topics().build()?;
    let watch = admin.metadata();

    // On a busy machine, Kafka can fence a broker for a moment. Without a refresh, the client would
    // learn of its return only after metadata.max.age.ms.
    let complete_view = async {
        let mut ticks = ticks();
        let mut view = watch.view();
        while view.cluster.nodes().len() < kafka.brokers().brokers() {
            ticks.tick().await;
            view = watch.refresh().await?;
        }
        anyhow::Ok(view)
    };
    let view = timeout(LIMIT, complete_view).await.context("no metadata for all brokers")??;

    let found: Vec<_> =
        view.cluster.nodes().map(|node| (node.host.to_string(), node.port)).collect();
    let wanted: Vec<_> = (1..=3).map(|id| ("127.0.0.1".to_owned(), kafka.port(id))).collect();
    assert_eq!(found, wanted);
    let tool_output = milena(&["-b", &bootstrap, "metadata"], b"")?.text()?;
    for (id, (host, port)) in (1..).zip(&found) {
        let row = [id.to_string(), host.clone(), port.to_string()];
        ensure!(
            tool_output.lines().any(|line| line.split_whitespace().take(3).eq(&row)),
            "no {row:?} in {tool_output}"
        );
    }
    admin.close().await;
    Ok(())
}

/// Here, the brokers do not create topics automatically (auto.create.topics.enable).
#[tokio::test(flavor = "multi_thread")]
async fn all_errors_name_the_missing_topic() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let producer = Producer::builder(&bootstrap).set("max.block.ms", "5000").build()?;
    let error =
        producer.send(Record::to("missing").value("v")).await.err().context("queued")?.to_string();
    ensure!(error.contains("`missing`") && error.contains("UNKNOWN_TOPIC_OR_PARTITION"), "{error}");
    producer.close(LIMIT).await?;

    let consumer = Consumer::builder(&bootstrap).build()?;
    let error = consumer.partitions_for("missing").await.err().context("partitions")?;
    ensure!((error.topic(), error.code()) == (Some("missing"), Some(unknown)), "{error:?}");
    consumer.close().await;

    let admin = Admin::builder(&bootstrap).build()?;
    let described = admin.describe_topics(["missing"]).await?.all().err().context("described")?;
    let deleted = admin.delete_topics(["missing"]).await?.all().err().context("deleted")?;
    assert_eq!([described.code(), deleted.code()], [Some(unknown); 2]);
    admin.close().await;

    let produce = ["-b", &bootstrap, "produce", "-t", "missing", "-X", "max.block.ms=1000"];
    let output = milena(&produce, b"v\n")?;
    assert_eq!(output.status.code(), Some(1), "{}", output.stderr);
    ensure!(output.stderr.contains("`missing`"), "{}", output.stderr);
    let listed = tools::topics(&bootstrap, &["--list"])?;
    ensure!(!listed.lines().any(|topic| topic == "missing"), "the topic was created: {listed}");
    Ok(())
}

async fn describe(admin: &Admin, topics: &[&str]) -> Result<BTreeMap<String, TopicDescription>> {
    let described = admin.describe_topics(topics).await?;
    described.into_iter().map(|(name, topic)| Ok((name, topic?))).collect()
}

/// The lines of `TopicCommand --describe`, without the fields that `TopicDescription` does not
/// have.
fn as_kafka_describes(topic: &TopicDescription) -> Vec<String> {
    let list = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let line = |partition: &milena::admin::PartitionDescription| {
        let leader =
            partition.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
        format!(
            "Topic: {}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}",
            topic.name,
            partition.partition,
            list(&partition.replicas),
            list(&partition.isr)
        )
    };
    topic.partitions.iter().map(line).collect()
}
