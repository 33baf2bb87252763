//! Programs that read with Milena's public API, alone or in a group.
//!
//! Start with `reading.rs`, the main loop of all programs except those that use a `processor` or do
//! their own `batching`. `standalone.rs` and `member.rs` build their consumers and end them. A
//! `Program` records each step for the checkers. Each machine runs one program after the other, and
//! disturbs them.

mod batching;
mod listener;
mod machine;
mod member;
mod memory;
mod operator;
mod processor;
mod program;
mod reading;
mod settling;
mod side_topic;
mod standalone;

use std::sync::Arc;

pub(crate) use settling::{collect, is_catching_up, unsettled};
use tokio::task::JoinSet;

use crate::sim::Sim;

/// Starts the machines of the consumers. They run until the tasks are dropped.
pub(crate) fn start(sim: &Arc<Sim>, tasks: &mut JoinSet<()>) {
    let plan = &sim.plan.consumers;
    for (machine, plan) in sim.plan.consumer_ids().zip(&plan.machines) {
        tasks.spawn(machine::run(Arc::clone(sim), machine, plan.clone()));
    }
    if plan
        .machines
        .iter()
        .filter_map(|machine| machine.processor)
        .any(|plan| plan.has_dead_letters)
    {
        tasks.spawn(processor::create_dead_letter_topic(Arc::clone(sim)));
    }
    if let Some(topic) = plan.side_topic {
        tasks.spawn(side_topic::fill(Arc::clone(sim), topic));
    }
}
