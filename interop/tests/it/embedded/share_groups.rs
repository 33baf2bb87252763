//! `kafka-console-share-consumer`, `kafka-share-groups` and `DumpLogSegments` with an embedded
//! broker.

use std::time::Duration;

use anyhow::Result;
use milena::Admin;
use milena::admin::{GroupState, NewTopic};
use milena_broker::{Broker, BrokerConfig};
use milena_interop::tools;
use tokio::time::{interval, timeout};

use super::kafka_tools::KafkaTools;
use crate::support::{LIMIT, create_topic};

impl KafkaTools {
    fn on_broker(&mut self, command: &str, expected: &[&str]) -> Result<String> {
        self.run(&format!("{command} --bootstrap-server {}", self.bootstrap), expected)
    }

    fn share_groups(&mut self, arguments: &str, expected: &[&str]) -> Result<String> {
        self.on_broker(
            &format!("consumer.group.ShareGroupCommand --timeout 120000 {arguments}"),
            expected,
        )
    }

    /// Also waits until the consumer has left, because its close has a timeout.
    async fn share_consume(&mut self, arguments: &str, expected: &str) -> Result<()> {
        let command = "consumer.ConsoleShareConsumer --topic t --group queue --max-messages 1 \
            --formatter-property print.delivery=true";
        self.on_broker(&format!("{command} {arguments}"), &[expected])?;
        let admin = Admin::new(&self.bootstrap)?;
        let mut ticks = interval(Duration::from_millis(20));
        let emptied = async {
            while admin.describe_share_groups(["queue"]).await?.one()?.state != GroupState::Empty {
                ticks.tick().await;
            }
            Ok(())
        };
        timeout(LIMIT, emptied).await?
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn share_30_kafkas_tools_work() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(folder.path());
    config.offsets_topic_num_partitions = 1;
    config.set("share.coordinator.state.topic.num.partitions", "1")?;
    config.set("errors.deadletterqueue.auto.create.topics.enable", "true")?;
    let broker = Broker::start(config).await?;
    create_topic(&broker.bootstrap(), NewTopic::new("t").partitions(1)).await?;
    let mut tools = KafkaTools::start(broker.bootstrap())?;
    let settings = "share.auto.offset.reset=earliest,share.isolation.level=read_committed,\
        errors.deadletterqueue.topic.name=dlq.t";
    tools.on_broker(
        &format!("ConfigCommand --alter --group queue --add-config {settings}"),
        &["Completed"],
    )?;
    tools.run("abort discarded", &[])?;
    tools.run("commit job", &[])?;

    tools.share_consume("--release", "Delivery:1 job").await?;
    tools.share_groups("--describe --group queue", &["queue t 0 2 1"])?;
    tools.share_consume("--timeout-ms 120000", "Delivery:2 job").await?;
    tools.share_groups("--describe --group queue", &["queue t 0 4 0"])?;
    tools.share_groups("--list --state", &["queue Empty"])?;
    tools.share_groups("--describe --group queue --state", &["Empty 0"])?;
    tools.on_broker("GroupsCommand --list", &["queue Share share"])?;
    tools.share_groups(
        "--reset-offsets --group queue --topic t --to-earliest --execute",
        &["queue t 0 0"],
    )?;
    tools.share_consume("--reject", "Delivery:1 job").await?;
    let consume = "consumer.ConsoleConsumer --topic dlq.t --partition 0 --offset 0 --max-messages \
        1 --formatter-property print.headers=true";
    tools.on_broker(
        &format!("{consume} --command-property allow.auto.create.topics=false"),
        &["__dlq.errors.offset:2"],
    )?;
    tools.share_groups("--delete-offsets --group queue --topic t", &["t Successful"])?;
    tools.share_groups("--delete --group queue", &["was successful"])?;

    let dump = |topic, decoder| {
        format!(
            "DumpLogSegments --{decoder}-decoder --files {}/logs/{topic}-0/{:020}.log",
            folder.path().display(),
            0
        )
    };
    let batch = r#""firstOffset":2,"lastOffset":2,"deliveryState":0,"deliveryCount":1"#;
    tools.run(
        &dump("__share_group_state", "share-group-state"),
        &[batch, r#""stateEpoch":1"#, r#""startOffset":4"#],
    )?;
    let fields = [
        "subscribedTopicNames",
        "assignmentEpoch",
        "topicPartitions",
        "assignedPartitions",
        "initializedTopics",
    ];
    let groups = tools.run(&dump("__consumer_offsets", "offsets"), &fields)?;
    assert!(!groups.contains("Error"), "{groups}");
    Ok(broker.shutdown().await?)
}
