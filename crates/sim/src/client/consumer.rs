//! An application that reads all partitions from their start. If the topic is deleted and created again, it starts again
//! at the beginning.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::{ConsumerEngine, ConsumerHandle, FetchedBatches, StartAt};
use milena_core::error::{Error, ErrorKind};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::driver::{now, run_client, wall_clock};
use crate::chance::Chance;
use crate::history::{Abandoned, Assignment, Read, RecordId};
use crate::note;
use crate::plan::{ConsumerPlan, TOPIC};
use crate::sim::{Phase, Sim};

/// No batch of a run is larger.
const MAX_INFLATED: usize = 1 << 24;

struct Consumer {
    sim: Arc<Sim>,
    id: u32,
    plan: ConsumerPlan,
    chance: Chance,
    handle: ConsumerHandle,
    /// How often partitions were assigned.
    assignments: u32,
    /// The next offset in each partition.
    positions: BTreeMap<i32, i64>,
}

/// Reads until the run is over.
pub(crate) fn start_consumer(
    tasks: &mut JoinSet<()>,
    sim: &Arc<Sim>,
    id: u32,
    plan: ConsumerPlan,
    mut chance: Chance,
) {
    let (engine, handle) = ConsumerEngine::new(&plan.config, wall_clock(), chance.number(), now(sim));
    tasks.spawn(run_client(Arc::clone(sim), id, engine, handle.client().clone()));
    let (sim, positions) = (Arc::clone(sim), (0..sim.plan.partitions_max).map(|id| (id, 0)).collect());
    let consumer = Consumer { sim, id, plan, chance, handle, assignments: 0, positions };
    tasks.spawn(consumer.run());
}

impl Consumer {
    async fn run(mut self) {
        self.assign();
        let mut reassign_at = self.next_assignment_at();
        loop {
            let handle = self.handle.clone();
            let fetched = tokio::select! {
                biased;
                () = sleep_until(reassign_at) => {
                    if self.sim.phase() == Phase::Running {
                        if self.chance.percent(50) {
                            self.seek_to_beginning();
                        }
                        self.assign();
                    }
                    reassign_at = self.next_assignment_at();
                    continue;
                }
                fetched = poll_fn(|cx| handle.poll_next(cx)) => fetched,
            };
            match fetched {
                Some(Ok(fetched)) => self.read(&fetched),
                Some(Err(error)) => self.handle_error(&error),
                None => {
                    let ended = format!("consumer {} has ended though it has partitions", self.id);
                    return self.sim.history().broken.push(ended);
                }
            }
            sleep(self.chance.time(Duration::ZERO, self.plan.pause)).await;
        }
    }

    fn next_assignment_at(&mut self) -> Instant {
        Instant::now() + self.chance.time(Duration::from_millis(1), self.plan.reassigns_within)
    }

    fn seek_to_beginning(&mut self) {
        self.positions.values_mut().for_each(|offset| *offset = 0);
    }

    /// Assigns all partitions, from where they were read to.
    fn assign(&mut self) {
        note!(self.sim.trace, "c{} assigns {:?}", self.id, self.positions);
        let (number, offsets) = (self.assignments, self.positions.clone());
        let assignment = Assignment { at: self.sim.now(), consumer: self.id, number, offsets };
        self.sim.history().consumer_assignments.push(assignment);
        self.assignments += 1;
        let offsets = self
            .positions
            .iter()
            .map(|(id, offset)| (TopicPartition::new(TOPIC, *id), StartAt::Offset(*offset)));
        // A partition that stays with the same start would continue at its position.
        self.handle.assign(BTreeMap::new());
        self.handle.assign(offsets.collect());
    }

    fn read(&mut self, fetched: &FetchedBatches) {
        let partition = fetched.partition.partition;
        let read = records_of(fetched).into_iter().map(|(offset, record)| Read {
            at: self.sim.now(),
            consumer: self.id,
            assignment: self.assignments - 1,
            topic_id: fetched.topic_id,
            partition,
            offset,
            record,
        });
        self.sim.history().read.extend(read);
        let (from, next) = (fetched.from, fetched.next_offset);
        note!(self.sim.trace, "c{} reads {partition} from {from} up to {next}", self.id);
        self.positions.insert(partition, next);
    }

    /// A lost position affects all partitions, because the topic was recreated.
    fn handle_error(&mut self, error: &Error) {
        note!(self.sim.trace, "c{} cannot read: {error}", self.id);
        self.sim.history().abandoned.push(Abandoned {
            consumer: self.id,
            partition: error.partition().unwrap_or(-1),
            error: error.to_string(),
            is_lost_position: matches!(error.kind(), ErrorKind::OffsetOutOfRange | ErrorKind::LogTruncated),
        });
        self.seek_to_beginning();
        self.assign();
    }
}

/// The records of a poll, with their offsets.
pub(crate) fn records_of(fetched: &FetchedBatches) -> Vec<(i64, RecordId)> {
    parse_records(fetched, RecordId::parse)
}

pub(crate) fn parse_records<T>(fetched: &FetchedBatches, parse: fn(&[u8]) -> Option<T>) -> Vec<(i64, T)> {
    let records = fetched.batches.iter().flat_map(|batch| batch.records(MAX_INFLATED)).flatten().flatten();
    let records = records.filter(|record| (fetched.from..fetched.next_offset).contains(&record.offset));
    records.filter_map(|record| Some((record.offset, parse(record.value.as_deref()?)?))).collect()
}
