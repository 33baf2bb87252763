//! Reads the output: with a consumer during the run, and from the logs at its end.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::{ConsumerConfig, ConsumerEngine, StartAt};
use milena_protocol::records::{RecordBatch, RecordBatches};
use tokio::task::JoinSet;

use crate::client::{now, parse_records, run_client, wall_clock};
use crate::history::OutputRecord;
use crate::note;
use crate::plan::{OUTPUT, TOPIC};
use crate::sim::Sim;

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// Reads until the run is over.
pub(crate) async fn read(sim: Arc<Sim>, config: ConsumerConfig, seed: u64) {
    let (engine, handle) = ConsumerEngine::new(&config, wall_clock(), seed, now(&sim));
    let mut driver = JoinSet::new();
    driver.spawn(run_client(Arc::clone(&sim), sim.plan.member_ids().end, engine, handle.client().clone()));
    handle.assign(
        (0..sim.plan.partitions).map(|id| (TopicPartition::new(OUTPUT, id), StartAt::Offset(0))).collect(),
    );
    sim.history().transactions.read = (0..sim.plan.partitions).map(|id| (id, Vec::new())).collect();
    while let Some(outcome) = poll_fn(|cx| handle.poll_next(cx)).await {
        let history = &mut sim.history().transactions;
        match outcome {
            Ok(fetched) => {
                let (partition, records) =
                    (fetched.partition.partition, parse_records(&fetched, OutputRecord::parse));
                note!(sim.trace, "output {partition} up to {}: {records:?}", fetched.next_offset);
                history
                    .read
                    .entry(partition)
                    .or_default()
                    .extend(records.into_iter().map(|(_, record)| record));
                history.positions.insert(partition, fetched.next_offset);
            }
            Err(error) => history.errors.push(format!("cannot read: {error}")),
        }
    }
}

/// Whether the consumer has as many results as there are inputs, and is at the end of each replica.
pub(crate) fn is_complete(sim: &Sim) -> bool {
    let history = &sim.history().transactions;
    let results = history.read.values().map(Vec::len).sum::<usize>() as i64;
    sim.hosts.iter().all(|host| {
        let replicas = host.replicas();
        let of = |topic| replicas.iter().filter(move |replica| replica.topic == topic);
        results >= of(TOPIC).map(|input| input.log_end_offset).sum()
            && of(OUTPUT)
                .all(|log| history.positions.get(&log.partition).copied().unwrap_or(0) == log.log_end_offset)
    })
}

pub(super) fn batches_of(sim: &Sim, broker: i32, topic: &str, partition: i32) -> Vec<RecordBatch> {
    let bytes = sim.host(broker).and_then(|host| host.with_broker(|broker| broker.batches(topic, partition)));
    bytes.into_iter().flatten().flat_map(RecordBatches::new).flatten().collect()
}

/// Finds the committed records of each log by its markers, without the broker's index of transactions.
pub(crate) fn collect(sim: &Sim) {
    let history = &mut sim.history().transactions;
    for (broker, partition) in
        sim.plan.brokers.iter().flat_map(|id| (0..sim.plan.partitions).map(|partition| (*id, partition)))
    {
        let (mut open, mut committed) = (BTreeMap::<i64, Vec<_>>::new(), BTreeMap::new());
        for batch in batches_of(sim, broker, OUTPUT, partition) {
            let header = batch.header();
            if sim.plan.transactions.as_ref().is_some_and(|plan| header.producer_epoch < plan.first_epoch) {
                history.coverage.insert("the epochs of a producer id ran out".to_owned());
            }
            for record in batch.records(usize::MAX).into_iter().flatten().flatten() {
                if header.attributes.is_control() {
                    let ended = open.remove(&header.producer_id);
                    committed.extend(
                        ended.filter(|_| record.key.as_deref() == Some(COMMIT_KEY)).unwrap_or_default(),
                    );
                } else if let Some(result) = record.value.as_deref().and_then(OutputRecord::parse) {
                    open.entry(header.producer_id).or_default().push((record.offset, result));
                }
            }
        }
        history.hanging.extend(open.into_keys().map(|producer_id| (broker, partition, producer_id)));
        history.logged.insert((broker, partition), committed.into_values().collect());
    }
}
