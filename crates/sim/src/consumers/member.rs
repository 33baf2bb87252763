//! A program with a member of the group. It reads with `poll`, with a stream, with a task for each
//! partition, or with a processor.

use std::sync::Arc;
use std::time::Duration;

use milena::consumer::{GroupMembershipOperation, PartitionReader, Partitions, Pattern};
use milena::{GroupConsumer, Result};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::batching::{self, SharedBatch};
use super::listener::Listener;
use super::operator::Control;
use super::processor;
use super::program::{Program, partition_of, public};
use super::reading::{ERROR_BACKOFF, LoopEnd, Order, Reading, Source};
use crate::history::{NO_PARTITION, Release, Step};
use crate::plan::{
    CommitStyle, ReadStyle, SIDE_TOPIC, SUBSCRIPTIONS, Selection, UsagePattern, ms, secs,
};
use crate::process;
use crate::sim::Phase;

/// The timeout of a close that must commit and leave. A third of it is enough for that with the
/// longest backoff.
const FAULT_FREE_CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs until it is stopped, cancelled, or a handler fails.
pub(super) async fn run(
    program: Arc<Program>,
    mut orders: UnboundedReceiver<Order>,
    cancelled: oneshot::Receiver<()>,
) {
    let mut builder = GroupConsumer::from_properties(program.properties());
    let batch = SharedBatch::default();
    if program.plan.style != ReadStyle::Readers && program.plan.processor.is_none() {
        builder = builder.rebalance_listener(Listener::new(&program, &batch));
    }
    let mut consumer = match builder.build() {
        Ok(consumer) => consumer,
        Err(error) => return program.note_error(&error),
    };
    subscribe(&program, &mut consumer, program.plan.topics);
    if let Some(plan) = program.plan.processor {
        return processor::run(&program, plan, consumer, orders, cancelled).await;
    }
    let reading = Reading::start(&program, Control::Member(consumer.control()));
    if program.plan.style == ReadStyle::Readers {
        let mut partitions = consumer.into_partitions();
        let end = unless(cancelled, start_readers(&reading, &mut partitions, &mut orders)).await;
        return close(&program, end, |timeout, _| partitions.close(timeout)).await;
    }
    let end = unless(cancelled, read(&reading, &mut consumer, &batch, &mut orders)).await;
    if let LoopEnd::Ordered(_) = end {
        consumer.mark_handled();
    }
    close(&program, end, |timeout, operation| consumer.close_with(timeout, operation)).await;
}

async fn unless(cancelled: oneshot::Receiver<()>, work: impl Future<Output = LoopEnd>) -> LoopEnd {
    tokio::select! {
        biased;
        _ = cancelled => LoopEnd::Failed,
        end = work => end,
    }
}

fn subscribe(program: &Program, consumer: &mut GroupConsumer, topics: &[&'static str]) {
    let subscribed = match program.plan.selection {
        Selection::Names => consumer.subscribe(topics),
        Selection::Pattern => {
            Pattern::new(&topics.join("|")).and_then(|pattern| consumer.subscribe_pattern(pattern))
        }
        Selection::BrokerPattern => {
            consumer.subscribe_pattern(Pattern::for_broker(topics.join("|")))
        }
    };
    match subscribed {
        Ok(()) => program.with_state(|state| state.topics = topics.to_vec()),
        Err(error) => program.note_error(&error),
    }
}

async fn read(
    reading: &Reading,
    consumer: &mut GroupConsumer,
    batch: &SharedBatch,
    orders: &mut UnboundedReceiver<Order>,
) -> LoopEnd {
    let program = &reading.program;
    loop {
        let source = match program.plan.style {
            ReadStyle::Stream => Source::MemberStream(consumer.stream()),
            _ => Source::Member(consumer),
        };
        let end = match reading.group() {
            Some(control) if program.plan.writes_batches => {
                batching::run(reading, control, batch, source, orders).await
            }
            _ => reading.run(source, Some(orders)).await,
        };
        match end {
            LoopEnd::NewStream => {}
            LoopEnd::Ordered(Order::Resubscribe) => resubscribe(program, consumer).await,
            LoopEnd::Ordered(Order::LookUp) => look_up(reading).await,
            LoopEnd::NoMoreRecords => {
                program.report("ended, though the consumer is not closed");
                return LoopEnd::Failed;
            }
            end => return end,
        }
    }
}

async fn resubscribe(program: &Program, consumer: &mut GroupConsumer) {
    let has_two_topics = program.sim.plan.consumers.side_topic.is_some();
    if !has_two_topics || program.rng().one_in(3) {
        consumer.mark_handled();
        let patience = if program.follows(UsagePattern::DropsFutures, 2) {
            program.up_to(ms(50))
        } else {
            secs(5)
        };
        // An error can only come from a rebalance callback.
        if let Ok(Err(_)) = timeout(patience, consumer.unsubscribe()).await {
            program.listener.lock().has_unseen_error = false;
        }
    }
    let topics =
        if has_two_topics { program.rng().pick(&SUBSCRIPTIONS) } else { program.plan.topics };
    subscribe(program, consumer, topics);
}

async fn look_up(Reading { program, control, .. }: &Reading) {
    let Control::Member(control) = control else { return };
    let owned = program.owned();
    for partition in &owned {
        program.record(*partition, Step::AsksForCommitted);
    }
    let _any = program
        .within(
            "committed",
            program.api_timeout(),
            control.committed(owned.into_iter().map(public)),
        )
        .await;
}

async fn start_readers(
    reading: &Reading,
    partitions: &mut Partitions,
    orders: &mut UnboundedReceiver<Order>,
) -> LoopEnd {
    let program = &reading.program;
    loop {
        let next = tokio::select! {
            biased;
            Some(order) = orders.recv() => {
                match order {
                    Order::Stop | Order::StopWithoutFaults => return LoopEnd::Ordered(order),
                    Order::LookUp | Order::Resubscribe => {}
                }
                continue;
            }
            next = partitions.next() => next,
        };
        match next {
            Ok(Some(reader)) => {
                let of = reader.topic_partition();
                program.begin(partition_of(&of.topic, of.partition), Step::GotReader);
                process::spawn(run_reader(reading.clone(), reader));
            }
            Ok(None) => {
                program.report("ended, though the consumer is not closed");
                return LoopEnd::Failed;
            }
            Err(error) => {
                program.note_error(&error);
                if error.is_fatal() {
                    return LoopEnd::Failed;
                }
                sleep(ERROR_BACKOFF).await;
            }
        }
    }
}

async fn run_reader(reading: Reading, mut reader: PartitionReader) {
    let program = &reading.program;
    let of = reader.topic_partition();
    let partition = partition_of(&of.topic, of.partition);
    // A few tiny records that a sleeping reader has not read must not keep whole responses in
    // memory, including the busy partition's data.
    let is_quiet = program.sim.plan.consumers.side_topic.is_some_and(|topic| topic.is_busy)
        && partition.0 == SIDE_TOPIC
        && partition.1 > 0;
    if is_quiet && program.sim.phase() == Phase::Running {
        sleep(program.up_to(secs(10))).await;
    }
    let is_revoked = reading.run(Source::Reader(&mut reader), None).await == LoopEnd::NoMoreRecords;
    if is_revoked {
        program.work().await;
        if program.plan.commits != CommitStyle::Automatic {
            reading.commit(Some(&reader)).await;
        }
    }
    program.release(partition, if is_revoked { Release::Lost } else { Release::Dropped });
}

/// Ends the consumer in one of the ways in which programs do. `close` owns it.
async fn close<F: Future<Output = Result<()>>>(
    program: &Program,
    end: LoopEnd,
    close: impl FnOnce(Duration, GroupMembershipOperation) -> F,
) {
    use GroupMembershipOperation::{Default, LeaveGroup, RemainInGroup};
    program.with_state(|state| state.topics.clear());
    if end == LoopEnd::Ordered(Order::StopWithoutFaults) {
        return close_without_faults(program, close(FAULT_FREE_CLOSE_TIMEOUT, Default)).await;
    }
    if program.rng().one_in(4) {
        drop(close);
    } else {
        let limit = ms(program.rng().pick(&[0, 5, 100, 1_000, 1_000, 5_000]));
        let operation = program.rng().pick(&[Default, Default, Default, LeaveGroup, RemainInGroup]);
        let patience = if program.follows(UsagePattern::DropsFutures, 3) {
            program.up_to(ms(50))
        } else {
            Duration::MAX
        };
        if let Ok(closed) =
            timeout(patience, program.within("close", limit, close(limit, operation))).await
        {
            if let Err(error) = closed {
                program.sim.visit("the close of a member failed");
                program.sim.ignore_error(&error);
            }
            return;
        }
    }
    // The consumer closes in the background, until the process ends.
    sleep(program.up_to(secs(1))).await;
}

async fn close_without_faults(program: &Program, close: impl Future<Output = Result<()>>) {
    let called = program.next_event();
    let expected: Vec<_> = program.with_state(|state| {
        let handled = state
            .owned
            .iter()
            .filter(|(_, owned)| state.has_auto_commit() && owned.handled.is_some());
        let leaves = state.setting("group.instance.id").is_none();
        handled.map(|(partition, _)| *partition).chain(leaves.then_some(NO_PARTITION)).collect()
    });
    // A reader or a callback may need more time than the close has.
    let is_busy = program.rng().percent(50);
    program.pending_faults.lock().stall = is_busy.then_some(FAULT_FREE_CLOSE_TIMEOUT * 2);
    match program.within("close", FAULT_FREE_CLOSE_TIMEOUT, close).await {
        Err(error) if !is_busy => program.note_error(&error),
        _ => program.sim.visit("a member closed in a healthy cluster"),
    }
    for partition in expected {
        program.record(partition, Step::Closed { called });
    }
}
