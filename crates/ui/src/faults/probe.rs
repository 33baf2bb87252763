//! [`ProbeProducer`]: sends records at a steady rate with acks=all, and measures how long they
//! wait.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use milena::admin::NewTopic;
use milena::{Delivery, ErrorCode, Producer, Record};
use serde::Serialize;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::app::{App, millis};

pub(super) const PROBE_TOPIC: &str = "milena-probe";
const RECORDS_PER_SECOND: u32 = 300;
const VALUE: &[u8] = &[b'.'; 100];
const MIN_PARTITIONS: usize = 6;

/// The records of an interval.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct Waits {
    /// Includes records that still wait.
    pub(super) longest_ms: f64,
    pub(super) acknowledged: u32,
    pub(super) failed: u32,
}

struct ProbedPartition {
    preferred_leader: i32,
    /// The records without a result, with the times at which they were sent. The queue is bounded,
    /// because delivery.timeout.ms fails old records.
    in_flight: VecDeque<(Instant, Delivery)>,
    waits: Waits,
}

pub(super) struct ProbeProducer {
    producer: Producer,
    partitions: Vec<ProbedPartition>,
    ticks: Interval,
    /// Whether the producer has failed permanently.
    pub(super) has_failed: bool,
}

impl ProbeProducer {
    /// Creates the topic if it does not exist. The brokers have the ids 1 to `brokers`.
    pub(super) async fn start(app: &App, brokers: usize) -> milena::Result<Self> {
        // Use only two replicas, so that some partitions are not affected when one broker fails.
        let replicas = |first: usize| {
            (first..first + brokers.min(2)).map(|index| (index % brokers) as i32 + 1).collect()
        };
        let topic = NewTopic::new(PROBE_TOPIC)
            .assignments(
                (0..MIN_PARTITIONS.next_multiple_of(brokers.max(1))).map(replicas).collect(),
            )
            .configs([
                ("retention.ms", "600000"),
                ("segment.ms", "60000"),
                ("min.insync.replicas", "1"),
            ]);
        if app.cluster.current().await.topic(PROBE_TOPIC).is_none()
            && let Err(error) = app.admin.create_topic(topic).await
            && error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS)
        {
            return Err(error);
        }

        let builder = Producer::from_properties(app.config.producer_settings.clone());
        let producer = builder.set("client.id", PROBE_TOPIC).set("linger.ms", "0").build()?;
        let partitions =
            producer.partitions_for(PROBE_TOPIC).await?.into_iter().map(|info| ProbedPartition {
                preferred_leader: info.replicas.first().copied().unwrap_or_default(),
                in_flight: VecDeque::new(),
                waits: Waits::default(),
            });
        let partitions: Vec<_> = partitions.collect();

        // Each tick sends one record to each partition.
        let mut ticks =
            interval(Duration::from_secs(partitions.len().max(1) as u64) / RECORDS_PER_SECOND);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        Ok(Self { producer, partitions, ticks, has_failed: false })
    }

    /// Sends and measures until the future is dropped. Cancel-safe.
    pub(super) async fn run(&mut self) {
        poll_fn(|context| {
            while self.ticks.poll_tick(context).is_ready() {
                self.send();
            }

            for ProbedPartition { in_flight, waits, .. } in &mut self.partitions {
                while let Some((sent_at, delivery)) = in_flight.front_mut()
                    && let Poll::Ready(result) = Pin::new(delivery).poll(context)
                {
                    waits.longest_ms = waits.longest_ms.max(millis(sent_at.elapsed()));
                    waits.acknowledged += u32::from(result.is_ok());
                    waits.failed += u32::from(result.is_err());
                    in_flight.pop_front();
                }
            }
            Poll::<()>::Pending
        })
        .await;
    }

    fn send(&mut self) {
        for (id, partition) in (0..).zip(&mut self.partitions) {
            match self.producer.try_send(Record::to(PROBE_TOPIC).partition(id).value(VALUE)) {
                Ok(delivery) => partition.in_flight.push_back((Instant::now(), delivery)),
                Err(error) => {
                    partition.waits.failed += 1;
                    self.has_failed |= error.is_fatal();
                }
            }
        }
    }

    /// Returns the preferred leader of each partition, and its waits since the last call.
    pub(super) fn take_waits(&mut self) -> Vec<(i32, Waits)> {
        let waits = self.partitions.iter_mut().map(|partition| {
            let mut waits = std::mem::take(&mut partition.waits);
            if let Some((sent_at, _)) = partition.in_flight.front() {
                waits.longest_ms = waits.longest_ms.max(millis(sent_at.elapsed()));
            }
            (partition.preferred_leader, waits)
        });
        waits.collect()
    }
}
