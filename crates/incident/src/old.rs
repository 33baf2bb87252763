//! The old producer. It sends from one thread, like the applications of its time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::sync::mpsc;

use crate::args::IncidentArgs;
use crate::meter::{Meter, RecordStatus};
use crate::old_producer::{
    KeyedMessage, Partitioner, Producer, ProducerConfig, RefreshReport, SendError,
};
use crate::schedule::{RECORD, Schedule, WARM_UP};
use crate::time_line::Event;

/// Sends from its own thread. Dropping this stops the thread after the current call.
#[derive(Debug)]
pub(crate) struct OldProducer {
    ended: Arc<AtomicBool>,
}

impl OldProducer {
    /// Creates the producer with the settings of the run.
    ///
    /// # Errors
    /// The broker list is invalid.
    pub(crate) fn build(
        args: &IncidentArgs,
        bootstrap: &str,
        events: mpsc::Sender<Event>,
    ) -> anyhow::Result<Producer> {
        let interval = match args.interval.0 {
            Some(interval) => interval.as_millis().to_string(),
            None => "-1".to_owned(),
        };
        let mut config = ProducerConfig::default();
        for (key, value) in [
            ("metadata.broker.list", bootstrap),
            ("request.required.acks", "-1"),
            ("request.timeout.ms", &args.request_timeout.as_millis().to_string()),
            ("topic.metadata.refresh.interval.ms", &interval),
            ("client.id", "old-producer"),
        ] {
            config.set(key, value)?;
        }

        let on_refresh = move |report: &RefreshReport| {
            let event = Event::Refreshed { ended: Instant::now(), report: report.clone() };
            // Ignore the error: the receiver may already be gone.
            let _ = events.blocking_send(event);
        };
        Ok(Producer::builder(config)
            .seed(args.seed)
            .partitioner(ByNumber)
            .on_refresh(on_refresh)
            .build()?)
    }

    /// Sends a few records to each partition, so that the producer is connected and has the
    /// metadata before the run.
    ///
    /// # Errors
    /// The records are not acknowledged.
    pub(crate) async fn warm_up(
        producer: Producer,
        topic: String,
        partitions: i32,
    ) -> anyhow::Result<Producer> {
        let sent = tokio::task::spawn_blocking(move || {
            for _ in 0..WARM_UP {
                let messages = (0..partitions).map(|partition| message(&topic, partition));
                producer.send(messages.collect())?;
            }
            Ok::<_, SendError>(producer)
        });
        sent.await?.context("the old producer, before the run")
    }

    /// Starts the thread.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub(crate) fn start(
        producer: Producer,
        schedule: Schedule,
        meter: Arc<Meter>,
        events: mpsc::Sender<Event>,
    ) -> anyhow::Result<Self> {
        let ended = Arc::<AtomicBool>::default();
        let old = Self { ended: Arc::clone(&ended) };

        let run = move || send(&producer, schedule, &meter, &events, &ended);
        thread::Builder::new()
            .name("old-producer".to_owned())
            .spawn(run)
            .context("cannot start a thread")?;
        Ok(old)
    }
}

impl Drop for OldProducer {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

/// Sends all records that are due in one call. During a blocked call more records become due.
fn send(
    producer: &Producer,
    mut schedule: Schedule,
    meter: &Meter,
    events: &mpsc::Sender<Event>,
    ended: &AtomicBool,
) {
    while !ended.load(Ordering::Relaxed) {
        let due = schedule.take_due();
        if due.is_empty() {
            let Some(pause) = schedule.until_next() else { return };
            thread::sleep(pause.min(Duration::from_millis(100)));
            continue;
        }

        for record in &due {
            meter.begin(record.number, record.due, record.partition);
        }
        let messages = due.iter().map(|record| message(&schedule.topic, record.partition));
        let sent = producer.send(messages.collect());

        let status = if sent.is_ok() { RecordStatus::Acknowledged } else { RecordStatus::Failed };
        for record in &due {
            meter.end(record.number, status);
        }

        if let Err(error) = sent {
            let at = schedule.now();
            let who = "old";
            let _ = events.blocking_send(Event::Failed { at, who, error: error.to_string() });
        }
    }
}

fn message(topic: &str, partition: i32) -> KeyedMessage {
    KeyedMessage::new(topic, RECORD).with_partition_key(partition.to_be_bytes().to_vec())
}

/// Uses the key as the partition number.
#[derive(Debug)]
struct ByNumber;

impl Partitioner for ByNumber {
    fn partition(&self, key: &[u8], _partitions: i32) -> i32 {
        key.first_chunk().map_or(-1, |number| i32::from_be_bytes(*number))
    }
}
