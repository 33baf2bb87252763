//! Consumers that begin to read after a change: a [`Reader`] with `assign` and `seek`, and a
//! [`Subscriber`].

use std::collections::BTreeMap;
use std::sync::Arc;

use milena::consumer::StartAt;
use milena::{Consumer, ConsumerRecords, ErrorKind, GroupConsumer, Result, TopicPartition};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::cluster::{GROUP, ModelledCluster, TopicModel};
use super::{
    CALL_TIMEOUT, OrViolation, client_properties, draw_protocol, expect_refusal, new_producer,
};
use crate::note;
use crate::plan::ms;
use crate::rng::SimRng;
use crate::scripts::ScriptResult;
use crate::sim::Sim;

enum AnyConsumer {
    Standalone(Consumer),
    OfGroup(GroupConsumer),
}

/// Calls a method that both kinds of consumers have.
macro_rules! on_either {
    ($any:expr, $consumer:ident => $call:expr) => {
        match $any {
            AnyConsumer::Standalone($consumer) => $call,
            AnyConsumer::OfGroup($consumer) => $call,
        }
    };
}

/// A consumer that chooses its partition and its start itself.
pub(super) struct Reader {
    sim: Arc<Sim>,
    rng: SimRng,
    consumer: AnyConsumer,
    /// The partition that is still assigned since the last read. It may be paused.
    assigned: Option<TopicPartition>,
}

impl Reader {
    pub(super) fn standalone(sim: &Arc<Sim>, rng: SimRng) -> ScriptResult<Self> {
        let consumer = Consumer::from_properties(client_properties(sim, &[])).build();
        let consumer = AnyConsumer::Standalone(consumer.or_violation("build a consumer")?);
        Ok(Self { sim: Arc::clone(sim), rng, consumer, assigned: None })
    }

    /// The consumer keeps the default of auto.offset.reset, `latest`, so a start that falls back to
    /// it skips records.
    pub(super) fn of_group(sim: &Arc<Sim>, rng: SimRng) -> ScriptResult<Self> {
        let own = [("group.id", GROUP), ("enable.auto.commit", "false")];
        let consumer = GroupConsumer::from_properties(client_properties(sim, &own)).build();
        let consumer = AnyConsumer::OfGroup(consumer.or_violation("build a consumer")?);
        Ok(Self { sim: Arc::clone(sim), rng, consumer, assigned: None })
    }

    /// Starts in a partition, and checks that exactly the records from that start on arrive.
    pub(super) async fn read(
        &mut self,
        cluster: &mut ModelledCluster,
        topic: &'static str,
    ) -> ScriptResult {
        let Some(model) = cluster.topic(topic) else {
            // The consumer waits for a missing topic, and remembers that it was missing.
            self.start(&TopicPartition::new(topic, 0), StartAt::Beginning)?;
            sleep(self.rng.time(ms(0), ms(500))).await;
            return self.leave();
        };

        let partition = TopicPartition::new(topic, self.rng.pick(&[0, 0, model.partitions() - 1]));
        if model.is_denied {
            self.start(&partition, StartAt::Beginning)?;
            let polled = self.poll(Instant::now() + CALL_TIMEOUT).await?;
            expect_refusal(polled, &[ErrorKind::NotAuthorized], &format!("poll of {partition}"))?;
            return self.leave();
        }

        let start = if self.rng.one_in(4) {
            self.start_while_records_arrive(cluster, &partition).await?
        } else {
            self.start_in_log(cluster, &partition).await?
        };
        let model = cluster.topic(topic).ok_or("script stuck: the topic is gone")?;
        self.expect_records(model, &partition, start).await?;
        self.leave()
    }

    async fn start_in_log(
        &mut self,
        cluster: &mut ModelledCluster,
        partition: &TopicPartition,
    ) -> ScriptResult<StartAt> {
        cluster.write(partition, self.rng.range(1, 2)).await?;
        let time = StartAt::Timestamp(cluster.next_timestamp());
        let model = cluster.topic(&partition.topic);
        let end = model.map_or(0, |model| model.offset_of(partition.partition, StartAt::End));
        cluster.write(partition, self.rng.range(1, 2)).await?;

        let start = match self.consumer {
            AnyConsumer::Standalone(_) => self.rng.pick(&[StartAt::Beginning, time]),
            AnyConsumer::OfGroup(_) => {
                self.rng.pick(&[StartAt::Beginning, time, StartAt::Committed])
            }
        };
        if start == StartAt::Committed {
            cluster.commit(partition, end).await?;
        }

        self.start(partition, start)?;
        Ok(start)
    }

    /// Starts at a time that no record has yet. The first ones are written during the lookup.
    async fn start_while_records_arrive(
        &mut self,
        cluster: &mut ModelledCluster,
        partition: &TopicPartition,
    ) -> ScriptResult<StartAt> {
        // The first record opens the producer's connections.
        let producer = new_producer(&self.sim)?;
        cluster.write_with(&producer, partition, 1).await?;

        let start = StartAt::Timestamp(cluster.next_timestamp());
        let began_at = Instant::now();
        let delay = self.rng.time(ms(0), ms(60));
        let writing = cluster.write_with(&producer, partition, 3);
        let starting = async {
            tokio::time::sleep_until(began_at + delay).await;
            self.start(partition, start)
        };
        let (written, started) = tokio::join!(writing, starting);
        written.and(started)?;

        producer.close(CALL_TIMEOUT).await.or_violation("close a writer")?;
        Ok(start)
    }

    fn start(&mut self, partition: &TopicPartition, start: StartAt) -> ScriptResult {
        note!(self.sim.trace, "a reader starts {partition} at {start:?}");
        let is_assigned = self.assigned.replace(partition.clone()).as_ref() == Some(partition);

        let started = on_either!(&mut self.consumer, consumer => if is_assigned {
            let control = consumer.control();
            control.seek(partition, start).and_then(|()| control.resume(partition))
        } else {
            consumer.assign([(partition.clone(), start)])
        });
        started.or_violation("start")
    }

    /// Keeps the partition, pauses it or gives it up. Only a consumer that goes on fetching sees
    /// the next change when it happens.
    fn leave(&mut self) -> ScriptResult {
        let Some(partition) = self.assigned.clone() else { return Ok(()) };
        let left = match self.rng.below(3) {
            0 => Ok(()),
            1 => on_either!(&self.consumer, consumer => consumer.control().pause(&partition)),
            _ => {
                self.assigned = None;
                on_either!(&mut self.consumer, consumer => consumer.assign([]))
            }
        };
        left.or_violation("leave a partition")
    }

    /// Some polls are cancelled and repeated.
    async fn poll(&mut self, until: Instant) -> ScriptResult<Result<Option<ConsumerRecords>>> {
        while Instant::now() < until {
            let patience = self.rng.pick(&[ms(5), ms(500)]);
            let polled = on_either!(&mut self.consumer, consumer => timeout(patience, consumer.poll()).await);
            if let Ok(polled) = polled {
                return Ok(polled);
            }
        }

        let partition = self.assigned.as_ref().ok_or("script stuck: no partition is assigned")?;
        let position =
            on_either!(&self.consumer, consumer => consumer.control().position(partition));
        Err(match position {
            Some(offset) => format!("wrong start: {partition} waits at offset {offset}"),
            None => format!("stalled after a change: {partition} has no position"),
        })
    }

    async fn expect_records(
        &mut self,
        model: &TopicModel,
        partition: &TopicPartition,
        start: StartAt,
    ) -> ScriptResult {
        let first = usize::try_from(model.offset_of(partition.partition, start)).unwrap_or(0);
        let expected = &model.log(partition.partition).unwrap_or_default()[first..];
        let until = Instant::now() + CALL_TIMEOUT;

        let mut received = Received::default();
        while received.of(partition.partition).len() < expected.len() {
            received.add(self.poll(until).await?, &format!("poll of {partition} at {start:?}"))?;

            let found = received.of(partition.partition);
            if !expected.starts_with(found) {
                return Err(format!(
                    "wrong start: {partition} at {start:?} returns {found:?}, not {expected:?}"
                ));
            }
        }
        Ok(())
    }
}

/// The timestamps of the records that polls have returned, by partition.
#[derive(Debug, Default)]
pub(super) struct Received(BTreeMap<i32, Vec<i64>>);

impl Received {
    pub(super) fn add(
        &mut self,
        polled: Result<Option<ConsumerRecords>>,
        call: &str,
    ) -> ScriptResult {
        let records = polled.or_violation(call)?.ok_or("script stuck: a consumer is closed")?;
        for record in &records {
            let record = record.or_violation(call)?;
            self.0.entry(record.partition).or_default().push(record.timestamp);
        }
        Ok(())
    }

    pub(super) fn of(&self, partition: i32) -> &[i64] {
        self.0.get(&partition).map_or(&[], Vec::as_slice)
    }
}

/// The only member of a group. It never commits, so each subscription begins at offset 0.
pub(super) struct Subscriber {
    rng: SimRng,
    consumer: GroupConsumer,
    is_classic: bool,
}

impl Subscriber {
    pub(super) fn new(sim: &Sim, mut rng: SimRng) -> ScriptResult<Self> {
        let protocol = draw_protocol(sim, &mut rng);
        let own = [
            ("group.id", "subscribers"),
            ("group.protocol", protocol),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "earliest"),
        ];
        let consumer = GroupConsumer::from_properties(client_properties(sim, &own)).build();
        let consumer = consumer.or_violation("build a consumer")?;
        Ok(Self { rng, consumer, is_classic: protocol == "classic" })
    }

    /// Subscribes to the topic, reads it, and unsubscribes.
    pub(super) async fn read(
        &mut self,
        cluster: &mut ModelledCluster,
        topic: &'static str,
    ) -> ScriptResult {
        let call = format!("subscription of {topic}");
        let Some(is_denied) = cluster.topic(topic).map(|model| model.is_denied) else {
            let described = self.consumer.partitions_for(topic).await;
            return expect_refusal(described, &[ErrorKind::UnknownTopic], &call);
        };
        if is_denied && self.rng.one_in(2) {
            let described = self.consumer.partitions_for(topic).await;
            return expect_refusal(described, &[ErrorKind::NotAuthorized], &call);
        }

        // No poll returns this refusal, and the next subscription must not either.
        if is_denied && self.rng.one_in(2) {
            self.consumer.subscribe([topic]).or_violation(&call)?;
            sleep(self.rng.time(ms(0), ms(1_500))).await;
            return self.consumer.unsubscribe().await.or_violation(&call);
        }

        if !is_denied {
            cluster.write(&TopicPartition::new(topic, 0), 1).await?;
        }
        self.consumer.subscribe([topic]).or_violation(&call)?;
        let until = Instant::now() + CALL_TIMEOUT;

        match cluster.topic(topic) {
            Some(model) if !is_denied => self.expect_records(model, until, &call).await?,
            _ => {
                let polled = self.poll(until, &call).await?;
                expect_refusal(polled, &[ErrorKind::NotAuthorized], &call)?;
            }
        }
        self.consumer.unsubscribe().await.or_violation(&call)
    }

    async fn poll(
        &mut self,
        until: Instant,
        call: &str,
    ) -> ScriptResult<Result<Option<ConsumerRecords>>> {
        let polled = timeout_at(until, self.consumer.poll()).await;
        polled.map_err(|_| format!("stalled after a change: {call}"))
    }

    async fn expect_records(
        &mut self,
        model: &TopicModel,
        until: Instant,
        call: &str,
    ) -> ScriptResult {
        // A classic group assigns the partitions that its leader knows, so it may lack new ones.
        let required = if self.is_classic { 1 } else { model.partitions() };
        let log_of = |partition| model.log(partition).unwrap_or_default();

        let mut received = Received::default();
        let mut generation = None;
        while (0..required).any(|partition| received.of(partition) != log_of(partition)) {
            let polled = self.poll(until, call).await?;

            // When the leader of a classic group finds a new partition, it rebalances. Its eager
            // assignor revokes all partitions, and without a commit, each begins at offset 0 again.
            // With KIP-848, the member keeps its partitions, so no record may be repeated.
            let current = Some(self.consumer.control().group_metadata().generation);
            if self.is_classic && current != generation {
                generation = current;
                received = Received::default();
            }
            received.add(polled, call)?;

            if received.0.iter().any(|(partition, found)| !log_of(*partition).starts_with(found)) {
                return Err(format!("wrong start: {call} returns {received:?}, not {model:?}"));
            }
        }
        Ok(())
    }
}
