//! A program that assigns all partitions to a consumer without a group.

use std::sync::Arc;

use milena::consumer::StartAt;
use milena::{Consumer, TopicPartition};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;

use super::operator::Control;
use super::program::{Program, public};
use super::reading::{LoopEnd, Order, Reading, Source};
use crate::history::{Release, Step};
use crate::plan::{ReadStyle, TOPIC, secs};
use crate::sim::Phase;

type AssignedStarts = Vec<(TopicPartition, StartAt)>;

/// Runs until it is stopped, cancelled, or a handler fails.
pub(super) async fn run(
    program: Arc<Program>,
    mut orders: UnboundedReceiver<Order>,
    cancelled: oneshot::Receiver<()>,
) {
    let mut consumer = match Consumer::from_properties(program.properties()).build() {
        Ok(consumer) => consumer,
        Err(error) => return program.note_error(&error),
    };
    let reading = Reading::start(&program, Control::Standalone(consumer.control()));
    let assigned = assign(&reading, &mut consumer, |_| StartAt::Offset(0));
    tokio::select! {
        biased;
        _ = cancelled => {}
        () = read(&reading, &mut consumer, assigned, &mut orders) => {}
    }
    program.within("close", secs(5), consumer.close()).await;
}

async fn read(
    reading: &Reading,
    consumer: &mut Consumer,
    mut assigned: AssignedStarts,
    orders: &mut UnboundedReceiver<Order>,
) {
    let program = &reading.program;
    loop {
        // The same assignment again must change nothing, even for a partition that has failed
        // (behaviour consumer_05).
        if let Err(error) = consumer.assign(assigned.iter().cloned()) {
            program.note_error(&error);
        }
        let source = match program.plan.style {
            ReadStyle::Stream => Source::ConsumerStream(consumer.stream()),
            _ => Source::Consumer(consumer),
        };
        match reading.run(source, Some(orders)).await {
            LoopEnd::NewStream => {}
            LoopEnd::Ordered(Order::Resubscribe) => {
                assigned = assign(reading, consumer, |position| program.random_start(position));
            }
            // Each lookup may wait for a missing partition until its timeout.
            LoopEnd::Ordered(Order::LookUp) if program.sim.phase() != Phase::Running => {}
            LoopEnd::Ordered(Order::LookUp) => {
                let starts = program
                    .owned()
                    .into_iter()
                    .map(|partition| (public(partition), program.random_start(None)));
                let starts: Vec<_> = starts.collect();
                let _any = program
                    .within("partitions_for", program.api_timeout(), consumer.partitions_for(TOPIC))
                    .await;
                let _any = program
                    .within("offsets_for", program.api_timeout(), consumer.offsets_for(starts))
                    .await;
            }
            LoopEnd::NoMoreRecords => {
                return program.report("ended, though the consumer is not closed");
            }
            LoopEnd::Ordered(Order::Stop | Order::StopWithoutFaults) | LoopEnd::Failed => return,
        }
    }
}

/// Assigns all partitions that the topics can have. `start` gets the position until now.
fn assign(
    reading: &Reading,
    consumer: &mut Consumer,
    start: impl Fn(Option<i64>) -> StartAt,
) -> AssignedStarts {
    let Reading { program, control, .. } = reading;
    let plan = &program.sim.plan;
    let count = |topic| {
        if topic == TOPIC {
            plan.partitions_max
        } else {
            plan.consumers.side_topic.map_or(0, |topic| topic.partitions)
        }
    };
    let partitions = program
        .plan
        .topics
        .iter()
        .flat_map(|topic| (0..count(*topic)).map(|partition| (*topic, partition)));
    let starts: Vec<_> =
        partitions.map(|partition| (partition, start(control.position(partition)))).collect();
    let assigned: AssignedStarts = starts.iter().map(|(of, start)| (public(*of), *start)).collect();
    // Clear the assignment first. A partition that stays with the same start would continue at its
    // position.
    if let Err(error) = consumer.assign([]).and_then(|()| consumer.assign(assigned.iter().cloned()))
    {
        program.note_error(&error);
        return Vec::new();
    }
    for (partition, start) in starts {
        program.release(partition, Release::Dropped);
        program.begin(partition, Step::Assigned(start));
    }
    assigned
}
