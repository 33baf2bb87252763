//! A consumer with read_committed. It reads the ledger and the output again and again, sometimes
//! starting in the middle of a transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena::consumer::StartAt;
use milena::{Consumer, ConsumerRecords, Result, TopicPartition};
use tokio::time::Instant;

use crate::history::{CommittedRead, InputId, ReadPass};
use crate::plan::{LEDGER, OUTPUT, OWN_PARTITIONS, ms};
use crate::sim::Phase;
use crate::supervisor::Program;

pub(super) async fn read(program: Arc<Program>) -> Result<()> {
    let mut consumer =
        Consumer::from_properties(program.properties(&program.plan.consumer)).build()?;
    let partitions = || {
        [LEDGER, OUTPUT]
            .into_iter()
            .flat_map(|topic| (0..OWN_PARTITIONS).map(move |id| (topic, id)))
    };
    consumer.assign(
        partitions().map(|(topic, id)| (TopicPartition::new(topic, id), StartAt::Beginning)),
    )?;
    let mut passes: BTreeMap<_, _> =
        partitions().map(|partition| (partition, begin_pass(&program, partition, 0))).collect();
    let mut seek_at = Instant::now();
    while !program.is_stopping() {
        match program.poll(consumer.poll()).await {
            None => {}
            Some(Ok(None)) => break,
            Some(Ok(Some(records))) => {
                let topic = if *records.topic == *LEDGER { LEDGER } else { OUTPUT };
                note_records(&program, passes[&(topic, records.partition)], &records)?;
            }
            Some(Err(error)) => program.tolerate(error).await?,
        }
        if program.sim.phase() > Phase::Running
            || Instant::now() < seek_at
            || !program.has("reads-again")
        {
            continue;
        }
        seek_at = Instant::now() + program.rng().time(ms(1), ms(700));
        for (partition @ (topic, id), pass) in &mut passes {
            let (reached, _) = program.sim.history().transactions.passes[*pass].reached;
            let from = if program.rng().one_in(3) {
                program.rng().below(reached.unsigned_abs())
            } else {
                0
            };
            let start =
                if from == 0 { StartAt::Beginning } else { StartAt::Offset(from.cast_signed()) };
            consumer.control().seek(&TopicPartition::new(*topic, *id), start)?;
            *pass = begin_pass(&program, *partition, from.cast_signed());
        }
    }
    consumer.close().await;
    Ok(())
}

/// Returns the index of the new pass.
fn begin_pass(program: &Program, (topic, partition): (&'static str, i32), from: i64) -> usize {
    let passes = &mut program.sim.history().transactions.passes;
    passes.push(ReadPass {
        instance: program.instance,
        topic,
        partition,
        from,
        reached: (from, program.sim.now()),
        reads: Vec::new(),
    });
    passes.len() - 1
}

fn note_records(program: &Program, pass: usize, records: &ConsumerRecords) -> Result<()> {
    let at = program.sim.now();
    let reads = records
        .iter()
        .map(|record| record.map(|read| CommittedRead { at, id: InputId::of(&read) }));
    let reads = reads.collect::<Result<Vec<_>>>()?;
    let ConsumerRecords { topic, partition, next_offset, .. } = records;
    program.note(format_args!(
        "pass {pass} has {} records of {topic}-{partition} below {next_offset}",
        reads.len()
    ));
    let pass = &mut program.sim.history().transactions.passes[pass];
    pass.reads.extend(reads);
    pass.reached = (*next_offset, at);
    Ok(())
}
