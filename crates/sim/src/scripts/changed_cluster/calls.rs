//! [`Callers`]: sends, lookups and refreshes, also two at once and cancelled ones.

use std::sync::Arc;
use std::time::Duration;

use milena::consumer::StartAt;
use milena::metadata::{MetadataView, MetadataWatch};
use milena::{Consumer, Delivery, ErrorKind, Producer, Record, Result, TopicPartition};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{ModelledCluster, PARTITIONS_MAX, TopicModel};
use super::{CALL_TIMEOUT, OrViolation, TOPICS, client_properties, expect_refusal, new_producer};
use crate::note;
use crate::plan::{ms, secs};
use crate::rng::SimRng;
use crate::scripts::ScriptResult;
use crate::sim::Sim;

/// The longest time in which `send` refuses a missing partition. The client may need five
/// responses to believe a new topic id and two to believe that the partition is missing, each after
/// a backoff of up to 1.2 s.
const REFUSAL_TIME_MAX: Duration = secs(12);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Client {
    Producer,
    Consumer,
}

#[derive(Debug, Clone, Copy)]
enum Question {
    Send { partition: i32, timestamp: i64 },
    Partitions(Client),
    Offset { partition: i32, start: StartAt },
    Refresh(Client),
}

#[derive(Debug, Clone, Copy)]
struct Call {
    topic: &'static str,
    question: Question,
}

#[derive(Debug)]
enum Answer {
    /// `send` has refused the record after this time.
    NotQueued(milena::Error, Duration),
    Delivered(Result<Option<i64>>),
    Partitions(Result<usize>),
    Offset(Result<i64>),
    View(Result<Arc<MetadataView>>),
}

/// A producer, and a consumer that only makes lookups.
pub(super) struct Callers {
    sim: Arc<Sim>,
    rng: SimRng,
    producer: Producer,
    consumer: Consumer,
}

impl Callers {
    pub(super) fn new(sim: &Arc<Sim>, rng: SimRng) -> ScriptResult<Self> {
        let limit = CALL_TIMEOUT.as_millis().to_string();
        let properties = client_properties(sim, &[("default.api.timeout.ms", &limit)]);
        let consumer =
            Consumer::from_properties(properties).build().or_violation("build a consumer")?;
        Ok(Self { sim: Arc::clone(sim), rng, producer: new_producer(sim)?, consumer })
    }

    /// Makes one or two calls, and judges their answers.
    pub(super) async fn call(
        &mut self,
        cluster: &mut ModelledCluster,
        topic: &'static str,
    ) -> ScriptResult {
        let call = self.draw_call(cluster, topic);
        if self.rng.one_in(4) {
            let patience = self.rng.time(ms(0), ms(40));
            self.cancel(call, patience, cluster).await?;
        }

        // The earlier call often has its request in flight when the later one begins. Its response
        // says nothing about the later call's topic, or nothing new.
        let other_topic = self.rng.pick(&TOPICS);
        let earlier = self.draw_call(cluster, other_topic);
        let has_earlier = self.rng.one_in(2) && !call.may_interfere_with(earlier);
        let looks_up_new_topic = self.rng.one_in(2);
        let new_topic = format!("missing-{}", self.rng.number());
        let lead = self.rng.time(ms(0), ms(20));

        let beside = async {
            if looks_up_new_topic {
                let _never_found = tokio::join!(
                    timeout(lead, self.producer.partitions_for(&new_topic)),
                    timeout(lead, self.consumer.partitions_for(&new_topic)),
                );
            }
        };
        let first = async { if has_earlier { Some(self.answer(earlier).await) } else { None } };
        let second = async {
            sleep(lead).await;
            self.answer(call).await
        };
        let ((), first, second) = tokio::join!(beside, first, second);

        if let Some(first) = first {
            self.judge(earlier, first?, cluster)?;
        }
        self.judge(call, second?, cluster)
    }

    fn draw_call(&mut self, cluster: &mut ModelledCluster, topic: &'static str) -> Call {
        // The last partition is the one that a change most often adds or removes.
        let count = cluster.topic(topic).map_or(1, TopicModel::partitions);
        let partition = self.rng.pick(&[0, count - 1, count - 1]);
        let timestamp = cluster.next_timestamp();
        let client = self.rng.pick(&[Client::Producer, Client::Consumer]);

        let question = match self.rng.below(10) {
            0..3 => Question::Send { partition, timestamp },
            3 => Question::Send { partition: self.rng.pick(&[count, PARTITIONS_MAX]), timestamp },
            4 | 5 => Question::Partitions(client),
            6 => Question::Refresh(client),
            _ => {
                let time = StartAt::Timestamp(timestamp - self.rng.pick(&[0, 5, 20]));
                let start = self.rng.pick(&[StartAt::Beginning, StartAt::End, time]);
                Question::Offset { partition, start }
            }
        };
        Call { topic, question }
    }

    /// Begins a call, and drops it after `patience`. A record that was queued by then is written
    /// all the same, so its delivery is judged.
    async fn cancel(
        &self,
        call: Call,
        patience: Duration,
        cluster: &mut ModelledCluster,
    ) -> ScriptResult {
        let answer = match call.question {
            Question::Send { partition, timestamp } => {
                match timeout(patience, self.send(call.topic, partition, timestamp)).await {
                    Ok(queued) => Some(delivered(queued, patience).await),
                    Err(_) => None,
                }
            }
            _ => timeout(patience, self.answer(call)).await.ok().transpose()?,
        };

        let Some(answer) = answer else {
            self.sim.visit("changed cluster: a call was cancelled");
            return Ok(());
        };
        self.judge(call, answer, cluster)
    }

    async fn send(&self, topic: &str, partition: i32, timestamp: i64) -> Result<Delivery> {
        let record = Record::to(topic).partition(partition).timestamp(timestamp).value("v");
        self.producer.send(record).await
    }

    async fn answer(&self, call: Call) -> ScriptResult<Answer> {
        note!(self.sim.trace, "the script calls {call:?}");
        let Call { topic, question } = call;

        Ok(match question {
            Question::Send { partition, timestamp } => {
                let began_at = Instant::now();
                let queued = self.send(topic, partition, timestamp).await;
                delivered(queued, began_at.elapsed()).await
            }
            Question::Partitions(client) => {
                let partitions = match client {
                    Client::Producer => self.producer.partitions_for(topic).await,
                    Client::Consumer => self.consumer.partitions_for(topic).await,
                };
                Answer::Partitions(partitions.map(|partitions| partitions.len()))
            }
            Question::Offset { partition, start } => {
                let partition = TopicPartition::new(topic, partition);
                let offsets = self.consumer.offsets_for([(partition.clone(), start)]).await;
                Answer::Offset(offsets.map(|offsets| offsets[&partition]))
            }
            Question::Refresh(client) => {
                let view = timeout(CALL_TIMEOUT, self.watch(client).refresh()).await;
                Answer::View(view.map_err(|_| format!("stalled after a change: {call:?}"))?)
            }
        })
    }

    fn watch(&self, client: Client) -> MetadataWatch {
        match client {
            Client::Producer => self.producer.metadata(),
            Client::Consumer => self.consumer.metadata(),
        }
    }

    fn judge(&self, call: Call, answer: Answer, cluster: &mut ModelledCluster) -> ScriptResult {
        note!(self.sim.trace, "{call:?} returns {answer:?}");
        let name = format!("{call:?}");
        let model = cluster.topic(call.topic);
        // The kinds of errors that the call must have, if its topic cannot be used.
        let refusal: Option<&[ErrorKind]> = match model {
            Some(model) if model.is_denied => Some(&[ErrorKind::NotAuthorized]),
            Some(_) => None,
            None => Some(&[ErrorKind::UnknownTopic, ErrorKind::Timeout]),
        };
        let count = model.map_or(0, TopicModel::partitions);

        match (call.question, answer, refusal) {
            (Question::Refresh(_), Answer::View(view), _) => {
                self.judge_view(&*view.or_violation(&name)?, cluster)
            }

            (_, Answer::NotQueued(error, _), Some(kinds)) => {
                expect_refusal::<()>(Err(error), kinds, &name)
            }
            (Question::Send { partition, .. }, Answer::NotQueued(error, took), None) => {
                if partition < count {
                    return Err(error).or_violation(&name);
                }
                if took > REFUSAL_TIME_MAX {
                    return Err(format!("stalled after a change: {name} has taken {took:?}"));
                }
                expect_refusal::<()>(Err(error), &[ErrorKind::UnknownPartition], &name)
            }
            (Question::Send { partition, timestamp }, Answer::Delivered(result), None)
                if partition < count =>
            {
                let to = TopicPartition::new(call.topic, partition);
                cluster.note_written(&to, result.or_violation(&name)?, timestamp)
            }
            // `send` may queue a record by the old view, but no broker may acknowledge it.
            (_, Answer::Delivered(result), _) => {
                use ErrorKind::{NotAuthorized, Timeout, UnknownPartition, UnknownTopic};
                let kinds = [NotAuthorized, Timeout, UnknownPartition, UnknownTopic];
                expect_refusal(result, &kinds, &name)
            }

            // The producer uses each topic that it has been asked about, so its answer may lag.
            (Question::Partitions(Client::Producer), Answer::Partitions(Ok(1..)), _) => Ok(()),
            (_, Answer::Partitions(result), Some(kinds)) => expect_refusal(result, kinds, &name),
            (_, Answer::Partitions(result), None) => {
                let expected = model.map_or(0, |model| model.logs.len());
                expect_equal(&result.or_violation(&name)?, &expected, &name)
            }

            (_, Answer::Offset(result), Some(kinds)) => expect_refusal(result, kinds, &name),
            (Question::Offset { partition, start }, Answer::Offset(result), None) => {
                let expected = model.map_or(0, |model| model.offset_of(partition, start));
                expect_equal(&result.or_violation(&name)?, &expected, &name)
            }

            (_, answer, _) => Err(format!("script stuck: {answer:?} is no answer to {name}")),
        }
    }

    /// After a refresh, the view has the present state of each topic that the client uses.
    fn judge_view(&self, view: &MetadataView, cluster: &ModelledCluster) -> ScriptResult {
        let state = self.sim.registry.cluster_state();
        for name in TOPICS {
            let found = view.cluster.topic(name).map(|topic| (topic.id, topic.partitions.len()));
            let is_used = found.is_some() || view.topic_errors.contains_key(name);
            let is_allowed = cluster.topic(name).is_some_and(|model| !model.is_denied);
            let real = state.topics.get(name).filter(|_| is_allowed);

            if is_used {
                let expected = real.map(|topic| (topic.id, topic.partitions.len()));
                expect_equal(&found, &expected, &format!("{name} after a refresh"))?;
            }
        }
        Ok(())
    }
}

impl Call {
    /// Whether the answer to one of the calls depends on which of them reaches the leader first.
    fn may_interfere_with(self, other: Self) -> bool {
        let partition_of = |call: Self| match call.question {
            Question::Send { partition, .. } | Question::Offset { partition, .. } => {
                Some(partition)
            }
            Question::Partitions(_) | Question::Refresh(_) => None,
        };
        let is_send = |call: Self| matches!(call.question, Question::Send { .. });

        self.topic == other.topic
            && partition_of(self) == partition_of(other)
            && (is_send(self) || is_send(other))
    }
}

async fn delivered(queued: Result<Delivery>, took: Duration) -> Answer {
    match queued {
        Ok(delivery) => Answer::Delivered(delivery.await.map(|written| written.offset)),
        Err(error) => Answer::NotQueued(error, took),
    }
}

fn expect_equal<T: PartialEq + std::fmt::Debug>(found: &T, expected: &T, of: &str) -> ScriptResult {
    if found == expected {
        Ok(())
    } else {
        Err(format!("stale answer: {of} is {found:?}, but the cluster has {expected:?}"))
    }
}
