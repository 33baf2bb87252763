//! Java's transactional producer, `kafka-transactions` and `DumpLogSegments` with an embedded
//! broker.

use std::path::Path;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use milena::admin::NewTopic;
use milena_broker::{Broker, BrokerConfig};
use milena_interop::tools;
use milena_protocol::messages::{PartitionProduceData, ProduceRequest, TopicProduceData};
use milena_protocol::records::{BatchBuilder, Seal};
use tokio::net::TcpStream;

use super::kafka_tools::KafkaTools;
use crate::support::{call, create_topic};

const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

impl KafkaTools {
    fn transactions(&mut self, arguments: &str, expected: &[&str]) -> Result<String> {
        self.run(
            &format!("TransactionsCommand --bootstrap-server {} {arguments}", self.bootstrap),
            expected,
        )
    }

    fn consume(&mut self, arguments: &str, expected: &[&str]) -> Result<String> {
        let command =
            "consumer.ConsoleConsumer --partition 0 --offset 0 --isolation-level read_committed";
        self.run(&format!("{command} --bootstrap-server {} {arguments}", self.bootstrap), expected)
    }

    fn check_files(&mut self, logs: &Path) -> Result<()> {
        let dump = |partition, rest| {
            format!(
                "DumpLogSegments --files {}/{partition}/00000000000000000000.{rest}",
                logs.display()
            )
        };
        self.run(
            &dump("t-0", "log --deep-iteration"),
            &["endTxnMarker: COMMIT coordinatorEpoch: 0", "endTxnMarker: ABORT"],
        )?;
        let index = self.run(
            &dump("t-0", "txnindex"),
            &["version: 0 producerId: 777 firstOffset: 0 lastOffset: 2 lastStableOffset: 1"],
        )?;
        ensure!(index.matches("producerId").count() == 3, "{index}");
        let mut expected = STATES.to_vec();
        expected.extend([
            r#""transactionalId":"kept""#,
            r#""topic":"t","partitionIds":[0]"#,
            r#""clientTransactionVersion":2"#,
        ]);
        self.run(&dump("__transaction_state-0", "log --transaction-log-decoder"), &expected)
            .map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_48_kafkas_tools_work() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(folder.path());
    config.set("transaction.partition.verification.enable", "false")?;
    config.set("transaction.state.log.num.partitions", "1")?;
    let broker = Broker::start(config).await?;
    let bootstrap = broker.bootstrap();
    create_topic(&bootstrap, NewTopic::new("t").partitions(1)).await?;
    begin_hanging_transaction(&bootstrap).await?;
    let mut tools = KafkaTools::start(bootstrap)?;

    tools.run("open slow", &[])?;
    tools.transactions("list", &["slow 1", "Ongoing"])?;
    tools.transactions("describe --transactional-id slow", &["Ongoing 900000", "t-0"])?;
    tools.transactions("describe-producers --topic t --partition 0", &["777 0 -1 0"])?;
    let hanging = tools.transactions("find-hanging --broker-id 1", &["t 0 777 0"])?;
    assert_eq!(hanging.matches(" t 0 ").count(), 1, "{hanging}");
    tools.transactions("abort --topic t --partition 0 --start-offset 0", &[])?;
    tools.transactions("forceTerminateTransaction --transactionalId slow", &[])?;
    tools.transactions("list", &["Empty"])?;

    tools.run("abort discarded", &[])?;
    tools.run("commit kept", &[])?;
    tools.consume("--topic t --max-messages 1", &["kept"])?;
    // Five records for the first id, and four for each of the others.
    let formatter = "org.apache.kafka.tools.consumer.TransactionLogMessageFormatter";
    tools.consume(
        &format!("--topic __transaction_state --max-messages 13 --formatter {formatter}"),
        &STATES,
    )?;
    tools.check_files(&folder.path().join("logs"))?;
    Ok(broker.shutdown().await?)
}

/// Writes a batch that is one hour old, and that no coordinator knows.
async fn begin_hanging_transaction(bootstrap: &str) -> Result<()> {
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(
        i64::try_from(SystemTime::UNIX_EPOCH.elapsed()?.as_millis())? - 3_600_000,
        None,
        Some(b"hanging"),
        &[],
    );
    let seal = Seal {
        producer_id: 777,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..Seal::default()
    };
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Some(batch.seal(seal).into()) }];
    let topic_data =
        vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let request = ProduceRequest {
        transactional_id: Some("lost".into()),
        acks: 1,
        topic_data,
        ..Default::default()
    };
    call(&mut TcpStream::connect(bootstrap).await?, 9, &request).await.map(drop)
}
