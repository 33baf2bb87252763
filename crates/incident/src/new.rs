//! Milena's producer.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use milena::{Producer, Record};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use crate::args::IncidentArgs;
use crate::meter::{Meter, RecordStatus};
use crate::schedule::{RECORD, Schedule, WARM_UP};
use crate::time_line::Event;

/// Kafka's and Milena's request.timeout.ms.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends until this is dropped.
#[derive(Debug)]
pub(crate) struct NewProducer {
    task: AbortHandle,
    producer: Arc<Producer>,
}

impl NewProducer {
    /// Creates the producer. It has the default settings, except for linger.ms=0, like the old
    /// producer, and a shorter request.timeout.ms if the run is shortened.
    ///
    /// # Errors
    /// The bootstrap list is invalid.
    pub(crate) fn build(args: &IncidentArgs, bootstrap: &str) -> anyhow::Result<Producer> {
        let builder = Producer::builder(bootstrap).set("client.id", "new-producer");
        let mut builder = builder.set("linger.ms", "0");

        let timeout = args.scaled(REQUEST_TIMEOUT);
        if timeout != REQUEST_TIMEOUT {
            builder = builder.set("request.timeout.ms", &timeout.as_millis().max(1).to_string());
        }
        Ok(builder.build()?)
    }

    /// Sends a few records to each partition, like the old producer.
    ///
    /// # Errors
    /// The records are not acknowledged.
    pub(crate) async fn warm_up(
        producer: &Producer,
        topic: &str,
        partitions: i32,
    ) -> anyhow::Result<()> {
        for _ in 0..WARM_UP {
            for partition in 0..partitions {
                deliver(producer, topic, partition)
                    .await
                    .context("the new producer, before the run")?;
            }
        }
        Ok(())
    }

    pub(crate) fn start(
        producer: Producer,
        schedule: Schedule,
        meter: Arc<Meter>,
        events: mpsc::Sender<Event>,
    ) -> Self {
        let producer = Arc::new(producer);
        let task =
            tokio::spawn(send(Arc::clone(&producer), schedule, meter, events)).abort_handle();
        Self { task, producer }
    }

    /// Closes the producer. Waits only a moment for records in flight.
    pub(crate) async fn close(self) {
        self.task.abort();
        let _ = self.producer.close(Duration::from_millis(100)).await;
    }
}

impl Drop for NewProducer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn send(
    producer: Arc<Producer>,
    mut schedule: Schedule,
    meter: Arc<Meter>,
    events: mpsc::Sender<Event>,
) {
    let mut deliveries = JoinSet::new();
    while let Some(pause) = schedule.until_next() {
        sleep(pause).await;

        for record in schedule.take_due() {
            meter.begin(record.number, record.due, record.partition);

            let producer = Arc::clone(&producer);
            let meter = Arc::clone(&meter);
            let events = events.clone();
            let topic = Arc::clone(&schedule.topic);
            let schedule = schedule.clone();
            // Each record has its own task, so that one that waits for the buffer does not block
            // the others. The order does not matter here.
            deliveries.spawn(async move {
                let outcome = deliver(&producer, &topic, record.partition).await;
                let status =
                    if outcome.is_ok() { RecordStatus::Acknowledged } else { RecordStatus::Failed };
                meter.end(record.number, status);

                if let Err(error) = outcome {
                    let at = schedule.now();
                    let who = "new";
                    let _ = events.send(Event::Failed { at, who, error: error.to_string() }).await;
                }
            });

            // Remove the tasks that have finished, so that the set does not grow.
            while deliveries.try_join_next().is_some() {}
        }
    }

    while deliveries.join_next().await.is_some() {}
}

async fn deliver(producer: &Producer, topic: &str, partition: i32) -> anyhow::Result<()> {
    producer.send(Record::to(topic).value(RECORD).partition(partition)).await?.await?;
    Ok(())
}
