//! `milena topics reassign`. Kafka: `ReassignPartitionsCommand`.
//!
//! Start with `plan.rs`, which decides which replicas move.

mod plan;
mod throttle;

use std::collections::BTreeMap;
use std::time::Duration;

use milena::Admin;
use milena::admin::TopicPartitionReplica;
use serde_json::json;

use self::plan::{Moves, moves_in_progress, planned_moves};
use crate::args::admin::ReassignArgs;
use crate::offsets::select_partitions;
use crate::output::{print, print_lines, print_rows, size, successes};
use crate::{Outcome, say};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often [`verify`] reads the replicas before it reports a failure.
const VERIFY_ATTEMPTS: usize = 20;

pub(crate) async fn run(admin: &Admin, args: &ReassignArgs) -> anyhow::Result<Outcome> {
    let running = moves_in_progress(admin).await?;
    let has_plan = args.file.is_some() || !args.brokers.is_empty();
    let mut moves =
        if has_plan { planned_moves(admin, args, &running).await? } else { running.clone() };
    if args.cancel {
        let selected = select_partitions(admin, &args.topic).await?;
        moves.retain(|at, _| args.topic.is_empty() || selected.binary_search(at).is_ok());
        // A cancelled move goes back to the replicas that it came from.
        moves.values_mut().for_each(|one| std::mem::swap(&mut one.from, &mut one.to));
    }

    print_moves(&moves, args.common.json)?;
    if args.dry_run {
        say("dry run: no partition was moved");
        return Ok(Outcome::Done);
    }

    let rate = args.throttle.filter(|_| !moves.is_empty());
    let throttled: Moves = running.into_iter().chain(moves.clone()).collect();
    if let Some(rate) = rate {
        throttle::set(admin, &throttled, rate).await?;
        say("if this command ends before the move, remove the throttle with `milena topics \
             reassign --clear-throttle`");
    }

    // A target of `None` cancels a move. Without a plan and --cancel, the command only follows the
    // moves.
    let targets = moves
        .iter()
        .filter(|_| has_plan || args.cancel)
        .map(|(at, one)| (at.clone(), has_plan.then(|| one.to.clone())));
    let (_, mut outcome) = successes(admin.alter_partition_reassignments(targets).await?);
    if outcome == Outcome::Done && !args.no_wait && !args.cancel && !moves.is_empty() {
        outcome = follow(admin, &moves, args.common.json).await?;
    }

    if args.clear_throttle {
        let topics = admin.list_topics().await?;
        throttle::clear(admin, topics.iter().map(|topic| topic.name.as_str()).collect()).await?;
    } else if rate.is_some() {
        throttle::clear(admin, throttled.keys().map(|at| &*at.topic).collect()).await?;
    }
    Ok(outcome)
}

fn print_moves(moves: &Moves, is_json: bool) -> anyhow::Result<Outcome> {
    if moves.is_empty() {
        say("no partition needs to move");
        return Ok(Outcome::Done);
    }

    let rows = moves.iter().map(|(at, one)| {
        json!({ "topic": &*at.topic, "partition": at.partition, "from": one.from, "to": one.to })
    });
    print_rows(is_json, ["topic", "partition", "from", "to"], rows)
}

/// Prints the progress whenever it changes, until none of the partitions moves any more.
async fn follow(admin: &Admin, moves: &Moves, is_json: bool) -> anyhow::Result<Outcome> {
    let mut printed = None;
    loop {
        let mut running = moves_in_progress(admin).await?;
        running.retain(|at, _| moves.contains_key(at));

        let total = moves.len();
        let done = moves.len() - running.len();
        let left = bytes_left(admin, &running).await?;
        if printed.replace((done, left)) != Some((done, left)) {
            if is_json {
                print_lines([json!({ "partitions": total, "done": done, "bytes_left": left })])?;
            } else {
                let left = size(left);
                print(&format!("{done} of {total} partitions done, {left} left to copy\n"))?;
            }
        }

        if running.is_empty() {
            return verify(admin, moves).await;
        }
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
}

/// Checks that no other client has cancelled or replaced the moves. It retries, because Kafka's
/// brokers learn of a finished move a little later than the controller.
async fn verify(admin: &Admin, moves: &Moves) -> anyhow::Result<Outcome> {
    for _ in 0..VERIFY_ATTEMPTS {
        let current = plan::replicas_of(admin, moves.keys()).await?;
        if moves.iter().all(|(at, one)| current.get(at) == Some(&one.to)) {
            return Ok(Outcome::Done);
        }
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }

    say("some partitions do not have the planned replicas: their reassignment was cancelled or \
         replaced");
    Ok(Outcome::Failed)
}

/// Estimates how much the new replicas must still copy to be as large as the largest old one.
async fn bytes_left(admin: &Admin, running: &Moves) -> milena::Result<u64> {
    let replicas = running.iter().flat_map(|(at, one)| {
        one.from
            .iter()
            .copied()
            .chain(one.added())
            .map(|id| TopicPartitionReplica::new(at.clone(), id))
    });

    // A dead broker counts as empty.
    let sizes: BTreeMap<_, _> = admin
        .describe_replica_log_dirs(replicas)
        .await?
        .into_iter()
        .filter_map(|(replica, logs)| {
            Some((replica, logs.ok()?.values().map(|log| log.size.unsigned_abs()).max()?))
        })
        .collect();

    let left = running.iter().map(|(at, one)| {
        let size_on =
            |id| sizes.get(&TopicPartitionReplica::new(at.clone(), id)).copied().unwrap_or(0);
        let whole = one.from.iter().copied().map(size_on).max().unwrap_or(0);
        one.added().map(|id| whole.saturating_sub(size_on(id))).sum::<u64>()
    });
    Ok(left.sum())
}
