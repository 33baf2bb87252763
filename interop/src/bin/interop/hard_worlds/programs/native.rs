//! The programs on Milena's own API.

use std::time::Duration;

use anyhow::Result;
use milena::consumer::{GroupControl, RebalanceListener};
use milena::producer::{TransactSession, Transaction, TransactionOutcome};
use milena::{
    Delivery, ErrorKind, GroupConsumer, Producer, Record, TopicPartition, TransactionalProducer,
};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use super::command::{Arguments, CALL_TIMEOUT, MemberInput, SendCommand, report, report_record};

/// A member checks for the end of its input at this interval.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) fn run(arguments: &Arguments<'_>) -> Result<()> {
    // The worker prints the results while the main thread waits for its input.
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    match arguments.role {
        "produce" => runtime.block_on(produce(arguments)),
        "transact" => runtime.block_on(transact(arguments)),
        role => {
            let input = MemberInput::start();
            input.supervise(|| match role {
                "copy" => runtime.block_on(copy(arguments, &input)),
                _ => runtime.block_on(consume(arguments, &input)),
            });
            Ok(())
        }
    }
}

fn record<'a>(
    topic: &'a str,
    send: &SendCommand,
    key: Option<&'a str>,
    value: &'a [u8],
) -> Record<'a> {
    let record = Record::to(topic).maybe_key(key).value(value);
    if send.timestamp == 0 { record } else { record.timestamp(send.timestamp) }
}

async fn produce(arguments: &Arguments<'_>) -> Result<()> {
    let producer = Producer::from_properties(arguments.settings("producer.")).build()?;
    let (deliveries, unreported) = unbounded_channel();
    let reporting = tokio::spawn(report_deliveries(unreported));
    println!("ready");
    for line in std::io::stdin().lines() {
        let send = SendCommand::parse(&line?)?;
        for number in send.numbers.clone() {
            let key = send.key(number);
            let value = send.value(number, &arguments.filler);
            match producer.send(record(arguments.topic, &send, key.as_deref(), &value)).await {
                Ok(delivery) => deliveries.send((number, delivery))?,
                Err(error) => report("refused", &(number..number + 1), error),
            }
        }
    }
    drop(deliveries);
    reporting.await?;
    Ok(producer.close(CALL_TIMEOUT).await?)
}

async fn report_deliveries(mut deliveries: UnboundedReceiver<(usize, Delivery)>) {
    while let Some((number, delivery)) = deliveries.recv().await {
        let numbers = number..number + 1;
        match delivery.await {
            Ok(_) => report("ok", &numbers, ""),
            Err(error) => {
                report(if error.maybe_written() { "failed" } else { "refused" }, &numbers, error);
            }
        }
    }
}

async fn transactional_producer(
    arguments: &Arguments<'_>,
) -> milena::Result<TransactionalProducer> {
    retry(async || {
        TransactionalProducer::from_properties(arguments.settings("producer.")).build().await
    })
    .await
}

async fn retry<T>(mut call: impl AsyncFnMut() -> milena::Result<T>) -> milena::Result<T> {
    loop {
        match call().await {
            Err(error) if error.kind() == ErrorKind::Timeout && !error.is_fatal() => {
                eprintln!("{error}");
            }
            result => return result,
        }
    }
}

async fn transact(arguments: &Arguments<'_>) -> Result<()> {
    let mut producer = transactional_producer(arguments).await?;
    println!("ready");
    let mut lines = std::io::stdin().lines().map_while(Result::ok);
    while let Some(line) = lines.next() {
        let send = SendCommand::parse(&line)?;
        let mut transaction = producer.begin().await?;
        let mut outcome = send_all(arguments, &send, &transaction).await;
        let commits = lines.next().is_some_and(|end| end == "commit");
        if commits && outcome.is_ok() {
            outcome = retry(async || transaction.commit().await).await.map(|()| Vec::new());
            if outcome.is_ok() {
                report("ok", &send.numbers, "");
                continue;
            }
        }
        let reason = outcome.as_ref().err().map(ToString::to_string).unwrap_or_default();
        // The aborted records should be in the log.
        for delivery in outcome.unwrap_or_default() {
            _ = delivery.await;
        }
        let aborted = retry(async || transaction.abort().await).await;
        drop(transaction);
        match aborted {
            Ok(()) => report(if commits { "refused" } else { "aborted" }, &send.numbers, reason),
            Err(fatal) => {
                report(if commits { "failed" } else { "aborted" }, &send.numbers, &fatal);
                println!("restarted {fatal}");
                producer = transactional_producer(arguments).await?;
            }
        }
    }
    Ok(producer.close(CALL_TIMEOUT).await?)
}

async fn send_all(
    arguments: &Arguments<'_>,
    send: &SendCommand,
    transaction: &Transaction<'_>,
) -> milena::Result<Vec<Delivery>> {
    let mut deliveries = Vec::new();
    for number in send.numbers.clone() {
        let key = send.key(number);
        let value = send.value(number, &arguments.filler);
        let record = record(arguments.topic, send, key.as_deref(), &value);
        deliveries.push(transaction.send_with_delivery(record).await?);
    }
    Ok(deliveries)
}

/// Prints where the partitions must continue that the member has lost by the session timeout.
#[derive(Default)]
struct SessionTimeoutReporter {
    timed_out: Vec<TopicPartition>,
}

impl RebalanceListener for SessionTimeoutReporter {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        _: &[TopicPartition],
    ) -> milena::Result<()> {
        if self.timed_out.is_empty() {
            return Ok(());
        }

        let committed = control.committed(self.timed_out.clone()).await?;
        for partition in self.timed_out.drain(..) {
            let offset = committed.get(&partition).copied().unwrap_or(0);
            println!("timed-out {} {offset}", partition.partition);
        }
        Ok(())
    }

    async fn lost(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        // A member that was expelled, or has left its group, no longer has its id. The records that
        // it reads again count as doubled.
        if !control.group_metadata().member_id.is_empty() {
            self.timed_out = partitions.to_vec();
        }
        Ok(())
    }
}

fn subscribe(arguments: &Arguments<'_>) -> Result<GroupConsumer> {
    let mut builder = GroupConsumer::from_properties(arguments.settings("consumer."));
    if arguments.reports_session_timeouts() {
        builder = builder.rebalance_listener(SessionTimeoutReporter::default());
    }
    let mut consumer = builder.build()?;
    consumer.subscribe([arguments.topic])?;
    println!("ready");
    Ok(consumer)
}

/// Returns only fatal errors.
fn tolerate<T>(result: milena::Result<T>) -> milena::Result<Option<T>> {
    match result {
        Err(error) if !error.is_fatal() => {
            eprintln!("{error}");
            Ok(None)
        }
        result => result.map(Some),
    }
}

async fn consume(arguments: &Arguments<'_>, input: &MemberInput) -> Result<()> {
    let mut consumer = subscribe(arguments)?;
    while !input.has_ended() {
        let Ok(polled) = timeout(POLL_TIMEOUT, consumer.poll()).await else { continue };
        let Some(records) = tolerate(polled)?.flatten() else { continue };
        input.stall();
        for record in &records {
            report_record(records.partition, record?.value.as_deref())?;
        }
        if arguments.commits_manually() {
            tolerate(consumer.commit().await)?;
        }
    }
    consumer.mark_handled();
    tolerate(consumer.close(CALL_TIMEOUT).await)?;
    Ok(())
}

async fn copy(arguments: &Arguments<'_>, input: &MemberInput) -> Result<()> {
    let producer = transactional_producer(arguments).await?;
    let mut session = TransactSession::new(subscribe(arguments)?, producer)?;
    let output = format!("{}-copy", arguments.topic);
    while !input.has_ended() {
        let Ok(next) = timeout(POLL_TIMEOUT, session.next()).await else { continue };
        let Some(mut batch) = tolerate(next)?.flatten() else { continue };
        input.stall();
        for record in batch.records() {
            let record = record?;
            batch.send(Record::from(&record).topic(&output).partition(record.partition)).await?;
        }
        if let Some(TransactionOutcome::Aborted(error)) = tolerate(batch.commit().await)? {
            eprintln!("not committed: {error}");
        }
    }
    tolerate(session.close(CALL_TIMEOUT).await)?;
    Ok(())
}
