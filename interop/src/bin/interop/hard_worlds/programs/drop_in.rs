//! The programs on rdkafka's API. `hard_worlds.py` makes the same calls with librdkafka: change
//! both together.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use milena_rdkafka::consumer::{
    BaseConsumer, CommitMode, Consumer as _, ConsumerContext, Rebalance,
};
use milena_rdkafka::error::{KafkaError, KafkaResult};
use milena_rdkafka::message::{DeliveryResult, OwnedMessage};
use milena_rdkafka::producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer};
use milena_rdkafka::types::RDKafkaErrorCode;
use milena_rdkafka::{ClientConfig, ClientContext, Message as _, Offset, TopicPartitionList};

use super::command::{Arguments, CALL_TIMEOUT, MemberInput, SendCommand, report, report_record};

const MAX_POLL_RECORDS: usize = 500;
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const QUEUE_FULL_BACKOFF: Duration = Duration::from_millis(50);

type ReportingProducer = ThreadedProducer<DeliveryReporter>;

pub(super) fn run(arguments: &Arguments<'_>) -> Result<()> {
    match arguments.role {
        "produce" => produce(arguments),
        "transact" => transact(arguments),
        _ => {
            let input = MemberInput::start();
            input.supervise(|| member(arguments, &input));
            Ok(())
        }
    }
}

struct DeliveryReporter {
    is_transactional: bool,
}

impl ClientContext for DeliveryReporter {}

impl ProducerContext for DeliveryReporter {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, number: usize) {
        match result {
            _ if self.is_transactional => {}
            Ok(_) => report("ok", &(number..number + 1), ""),
            Err((error, _)) => report("failed", &(number..number + 1), error),
        }
    }
}

fn config(arguments: &Arguments<'_>, prefix: &'static str) -> ClientConfig {
    arguments.settings(prefix).map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn new_producer(arguments: &Arguments<'_>) -> KafkaResult<ReportingProducer> {
    let is_transactional = arguments.role != "produce";
    let producer: ReportingProducer = config(arguments, "producer.")
        .create_with_context(DeliveryReporter { is_transactional })?;
    if is_transactional {
        retry(|| producer.init_transactions(CALL_TIMEOUT))?;
    }
    Ok(producer)
}

fn retry(call: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    loop {
        match call() {
            Err(KafkaError::Transaction(error)) if error.is_retriable() => eprintln!("{error}"),
            // rdkafka flushes before it commits.
            Err(KafkaError::Flush(RDKafkaErrorCode::OperationTimedOut)) => {
                eprintln!("the flush timed out");
            }
            result => return result,
        }
    }
}

fn send(
    producer: &ReportingProducer,
    mut record: BaseRecord<'_, str, [u8], usize>,
) -> KafkaResult<()> {
    loop {
        match producer.send(record) {
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), unsent)) => {
                record = unsent;
            }
            result => return result.map_err(|(error, _)| error),
        }
        std::thread::sleep(QUEUE_FULL_BACKOFF);
    }
}

fn send_number(
    arguments: &Arguments<'_>,
    producer: &ReportingProducer,
    command: &SendCommand,
    number: usize,
) -> KafkaResult<()> {
    let key = command.key(number);
    let value = command.value(number, &arguments.filler);
    let mut record = BaseRecord::with_opaque_to(arguments.topic, number).payload(value.as_slice());
    record.key = key.as_deref();
    record.timestamp = (command.timestamp != 0).then_some(command.timestamp);
    send(producer, record)
}

fn produce(arguments: &Arguments<'_>) -> Result<()> {
    let producer = new_producer(arguments)?;
    println!("ready");
    for line in std::io::stdin().lines() {
        let command = SendCommand::parse(&line?)?;
        for number in command.numbers.clone() {
            if let Err(error) = send_number(arguments, &producer, &command, number) {
                report("refused", &(number..number + 1), error);
            }
        }
    }
    Ok(producer.flush(CALL_TIMEOUT)?)
}

fn transact(arguments: &Arguments<'_>) -> Result<()> {
    let mut producer = new_producer(arguments)?;
    println!("ready");
    let mut lines = std::io::stdin().lines().map_while(Result::ok);
    while let Some(line) = lines.next() {
        let command = SendCommand::parse(&line)?;
        let mut outcome = producer.begin_transaction().and_then(|()| {
            command
                .numbers
                .clone()
                .try_for_each(|number| send_number(arguments, &producer, &command, number))
        });
        let commits = lines.next().is_some_and(|end| end == "commit");
        if commits {
            outcome = outcome.and_then(|()| retry(|| producer.commit_transaction(CALL_TIMEOUT)));
            if outcome.is_ok() {
                report("ok", &command.numbers, "");
                continue;
            }
        }
        _ = producer.flush(CALL_TIMEOUT);
        let reason = outcome.err().map(|error| error.to_string()).unwrap_or_default();
        match retry(|| producer.abort_transaction(CALL_TIMEOUT)) {
            Ok(()) => report(if commits { "refused" } else { "aborted" }, &command.numbers, reason),
            Err(fatal) => {
                report(if commits { "failed" } else { "aborted" }, &command.numbers, &fatal);
                println!("restarted {fatal}");
                producer = new_producer(arguments)?;
            }
        }
    }
    Ok(())
}

/// The polled records that are not committed yet.
#[derive(Default)]
struct PolledRecords(Mutex<Vec<OwnedMessage>>);

impl PolledRecords {
    fn lock(&self) -> MutexGuard<'_, Vec<OwnedMessage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientContext for PolledRecords {}

impl ConsumerContext for PolledRecords {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if let Rebalance::Revoke(revoked) = rebalance {
            self.lock().retain(|record| {
                revoked.find_partition(record.topic(), record.partition()).is_none()
            });
        }
    }
}

fn member(arguments: &Arguments<'_>, input: &MemberInput) -> Result<()> {
    let producer = (arguments.role == "copy").then(|| new_producer(arguments)).transpose()?;
    let consumer: BaseConsumer<_> =
        config(arguments, "consumer.").create_with_context(PolledRecords::default())?;
    consumer.subscribe(&[arguments.topic])?;
    println!("ready");
    let polled = consumer.context();
    while !input.has_ended() {
        while polled.lock().len() < MAX_POLL_RECORDS {
            let timeout = if polled.lock().is_empty() { POLL_TIMEOUT } else { Duration::ZERO };
            match consumer.poll(timeout) {
                None => break,
                Some(Err(fatal @ KafkaError::MessageConsumptionFatal(_))) => {
                    return Err(fatal.into());
                }
                Some(Err(error)) => eprintln!("{error}"),
                Some(Ok(record)) => {
                    input.stall();
                    if producer.is_none() {
                        report_record(record.partition(), record.payload())?;
                    }
                    polled.lock().push(record.detach());
                }
            }
        }
        let batch = std::mem::take(&mut *polled.lock());
        if batch.is_empty() {
            continue;
        }
        if let Some(producer) = &producer {
            copy(arguments.topic, &batch, &consumer, producer)?;
        } else if arguments.commits_manually()
            && let Err(error) = consumer.commit_consumer_state(CommitMode::Sync)
        {
            eprintln!("not committed: {error}");
        }
    }
    Ok(())
}

fn copy(
    topic: &str,
    batch: &[OwnedMessage],
    consumer: &BaseConsumer<PolledRecords>,
    producer: &ReportingProducer,
) -> Result<()> {
    let output = format!("{topic}-copy");
    let ends: BTreeMap<_, _> =
        batch.iter().map(|record| (record.partition(), record.offset() + 1)).collect();
    let mut offsets = TopicPartitionList::new();
    for (partition, end) in ends {
        offsets.add_partition_offset(topic, partition, Offset::Offset(end))?;
    }
    let member = consumer.group_metadata().context("the consumer has no group")?;
    let committed = producer.begin_transaction().and_then(|()| {
        for record in batch {
            let copy = BaseRecord::with_opaque_to(&output, 0).partition(record.partition());
            send(producer, copy.payload(record.payload().unwrap_or_default()))?;
        }
        retry(|| producer.send_offsets_to_transaction(&offsets, &member, CALL_TIMEOUT))?;
        retry(|| producer.commit_transaction(CALL_TIMEOUT))
    });
    if let Err(error) = committed {
        eprintln!("not committed: {error}");
        retry(|| producer.abort_transaction(CALL_TIMEOUT))?;
        let starts: BTreeMap<_, _> =
            batch.iter().rev().map(|one| (one.partition(), one.offset())).collect();
        for (partition, start) in starts {
            consumer.seek(topic, partition, Offset::Offset(start), CALL_TIMEOUT)?;
        }
    }
    Ok(())
}
