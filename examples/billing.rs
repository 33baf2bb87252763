//! A service for `milena check`: writes an invoice for each order, until SIGTERM or Ctrl-C. It
//! prints what it has read and written.
//!
//! ```sh
//! cargo build -p milena-examples --example billing
//! milena check --topic orders:3 --topic invoices:3 --feed orders=examples/data/earthquakes.jsonl \
//!     -- target/debug/examples/billing commit=after-work consumer.auto.offset.reset=earliest
//! ```
//!
//! Without `commit=after-work`, it commits automatically and does not wait for its invoices, so a
//! crash can lose some. With `commit=transaction`, it writes each invoice exactly once. With
//! `commit=processor`, a processor does the work. `producer.NAME=VALUE` and `consumer.NAME=VALUE`
//! are settings.
#![allow(clippy::print_stdout, reason = "an example")]

use std::fmt::Arguments;
use std::time::{Duration, SystemTime};

use milena::consumer::IsolationLevel;
use milena::processor::Order;
use milena::producer::{TransactSession, TransactionOutcome};
use milena::{Consumer, ConsumerRecord, Delivery, ErrorKind, GroupConsumer, Producer, Record};
use tokio::task::JoinSet;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let bootstrap =
        std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap_or_else(|_| "localhost:9092".to_owned());
    let mut producer = Producer::builder(bootstrap.as_str()).set("client.id", "billing");
    let mut consumer =
        Consumer::builder(bootstrap.as_str()).set("client.id", "billing").group("billing");

    let mut commit = "auto".to_owned();
    for argument in std::env::args().skip(1) {
        let (name, value) = argument.split_once('=').ok_or("an argument must be NAME=VALUE")?;
        match name.split_once('.') {
            Some(("producer", name)) => producer = producer.set(name, value),
            Some(("consumer", name)) => consumer = consumer.set(name, value),
            None if name == "commit" => value.clone_into(&mut commit),
            _ => return Err(format!("unknown argument `{argument}`").into()),
        }
    }

    let stop = stop_signal()?;
    note(format_args!("started"));

    match commit.as_str() {
        "auto" => bill(consumer.build()?, producer.build()?, false, stop).await?,
        "after-work" => {
            bill(consumer.auto_commit(false).build()?, producer.build()?, true, stop).await?;
        }
        "processor" => bill_concurrently(consumer.build()?, producer.build()?, stop).await?,
        "transaction" => {
            let mut consumer = consumer
                .isolation_level(IsolationLevel::ReadCommitted)
                .auto_commit(false)
                .build()?;
            consumer.subscribe(["orders"])?;
            let producer = producer.transactional("billing").build().await?;
            bill_exactly_once(TransactSession::new(consumer, producer)?, stop).await?;
        }
        _ => return Err("commit must be auto, after-work, processor or transaction".into()),
    }

    note(format_args!("closed"));
    Ok(())
}

async fn bill(
    mut consumer: GroupConsumer,
    producer: Producer,
    commits_after_work: bool,
    stop: impl Future,
) -> Result<(), Box<dyn std::error::Error>> {
    consumer.subscribe(["orders"])?;

    let mut stop = std::pin::pin!(stop);
    let mut deliveries = JoinSet::new();
    loop {
        let polled = tokio::select! {
            polled = consumer.poll() => polled?,
            _ = &mut stop => None,
        };
        let Some(orders) = polled else { break };

        for order in &orders {
            let order = order?;
            let delivery = producer.send(invoice_for(&order)).await?;
            deliveries.spawn(note_result(key_of(&order), delivery));
        }

        while let Some(result) = deliveries.try_join_next() {
            result??;
        }

        // A commit before the acknowledgements would lose the invoices in a crash.
        if commits_after_work {
            wait_for(&mut deliveries).await?;
            match consumer.commit().await {
                // A later commit covers the orders, or they are redelivered.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed
                    ) => {}
                committed => committed?,
            }
        }
    }

    // Closing the consumer can commit, so every invoice must be acknowledged first.
    wait_for(&mut deliveries).await?;
    producer.close(CLOSE_TIMEOUT).await?;
    consumer.mark_handled();
    Ok(consumer.close(CLOSE_TIMEOUT).await?)
}

async fn bill_concurrently(
    mut consumer: GroupConsumer,
    producer: Producer,
    stop: impl Future,
) -> milena::Result<()> {
    consumer.subscribe(["orders"])?;
    let run = consumer.process(Order::ByKey).run_until(stop, async |order| {
        let delivery = producer.send(invoice_for(&order)).await?;
        Ok(note_result(key_of(&order), delivery).await?)
    });
    run.await
}

async fn bill_exactly_once(mut session: TransactSession, stop: impl Future) -> milena::Result<()> {
    let mut stop = std::pin::pin!(stop);
    loop {
        let next = tokio::select! {
            next = session.next() => next?,
            _ = &mut stop => None,
        };
        let Some(mut batch) = next else { break };

        note(format_args!("began"));
        for order in batch.records() {
            batch.send(invoice_for(&order?)).await?;
        }

        match batch.commit().await? {
            TransactionOutcome::Committed => note(format_args!("committed")),
            aborted => note(format_args!("aborted {aborted:?}")),
        }
    }

    session.close(CLOSE_TIMEOUT).await
}

fn invoice_for(order: &ConsumerRecord) -> Record<'_> {
    note(format_args!("read {} {} {}", key_of(order), order.partition, order.offset));
    Record::to("invoices")
        .maybe_key(order.key.as_ref())
        .value(order.value.as_deref().unwrap_or_default())
}

fn key_of(order: &ConsumerRecord) -> String {
    String::from_utf8_lossy(order.key.as_deref().unwrap_or_default()).into_owned()
}

async fn note_result(key: String, delivery: Delivery) -> milena::Result<()> {
    let placed = delivery.await.inspect_err(|error| note(format_args!("failed {key} {error}")))?;
    note(format_args!("acked {key} {} {}", placed.partition, placed.offset.unwrap_or(-1)));
    Ok(())
}

async fn wait_for(
    deliveries: &mut JoinSet<milena::Result<()>>,
) -> Result<(), Box<dyn std::error::Error>> {
    while let Some(result) = deliveries.join_next().await {
        result??;
    }
    Ok(())
}

/// Prints a line that starts with the milliseconds since the Unix epoch.
fn note(text: Arguments<'_>) {
    println!("{} {text}", SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis());
}

/// Returns a future that completes at SIGTERM or Ctrl-C.
fn stop_signal() -> std::io::Result<impl Future> {
    #[cfg(unix)]
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = tokio::signal::windows::ctrl_close()?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    })
}
