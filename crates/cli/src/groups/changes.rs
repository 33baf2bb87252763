//! `milena groups reset` and `delete`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use milena::admin::OffsetSpec;
use milena::{Admin, ErrorCode, TopicPartition};
use serde_json::json;

use super::report;
use super::view::number;
use crate::args::groups::{DeleteGroupsArgs, ResetArgs, ResetTarget, TopicSelector};
use crate::offsets::{Offsets, list_offsets, log_ranges, select_partitions};
use crate::output::Align::{Left, Right};
use crate::output::{partition_list, print, print_lines, table};
use crate::{Outcome, say};

struct OffsetChange {
    partition: TopicPartition,
    old: Option<i64>,
    new: i64,
}

struct ResetPlan {
    is_share_group: bool,
    changes: Vec<OffsetChange>,
}

pub(super) async fn reset(admin: &Admin, args: &ResetArgs) -> anyhow::Result<Outcome> {
    let mut plans = Vec::new();
    // Plan for all groups first, so that a mistake in the command changes nothing.
    for group in args.names.unique() {
        plans.push((
            group,
            plan(admin, group, args).await.with_context(|| format!("cannot reset group {group}"))?,
        ));
    }
    let mut errors = Vec::new();
    for (group, ResetPlan { is_share_group, mut changes }) in plans {
        if !args.dry_run {
            let offsets = changes.iter().map(|change| (change.partition.clone(), change.new));
            let request = match is_share_group {
                true => admin.alter_share_group_offsets(group, offsets),
                false => admin.alter_group_offsets(group, offsets),
            };
            let results = request.await?.into_iter().zip(changes);
            changes = results
                .filter_map(|((_, result), change)| succeeded(result, &mut errors).then_some(change))
                .collect();
        }
        print_changes(group, &changes, args.json)?;
    }
    if args.dry_run {
        say("dry run: no offset was changed");
    } else if errors.is_empty() {
        say("the offsets were changed (--dry-run only prints them)");
    }
    Ok(report(&errors))
}

async fn plan(admin: &Admin, group: &str, args: &ResetArgs) -> anyhow::Result<ResetPlan> {
    let (is_share_group, committed) = match admin.describe_group_progress([group]).await?.one() {
        Ok(found) => {
            if !found.description.members.is_empty() {
                ensure!(args.dry_run, "it has members: stop them first");
                say(&format!("group {group} has members: stop them before the reset"));
            }
            ensure!(found.description.is_share_group() || !args.share, "it is not a share group");
            (found.description.is_share_group(), found.offsets?)
        }
        Err(error) if error.code() != Some(ErrorCode::GROUP_ID_NOT_FOUND) => return Err(error.into()),
        Err(_) => {
            ensure!(args.create, "it does not exist: check its name, or add --create");
            (args.share, BTreeMap::new())
        }
    };
    let mut selectors = args.topics.clone();
    if args.all_topics {
        let topics: BTreeSet<_> = committed.keys().map(|partition| &partition.topic).collect();
        ensure!(!topics.is_empty(), "it has committed no offsets: name the topics with -t");
        selectors.extend(
            topics.into_iter().map(|topic| TopicSelector { topic: topic.to_string(), partitions: None }),
        );
    }
    let partitions = select_partitions(admin, &selectors).await?;
    let target = args.to.target();
    let at_time = match target {
        ResetTarget::Time(millis) => {
            list_offsets(admin, &partitions, OffsetSpec::AtTimestamp(millis)).await?
        }
        _ => Offsets::new(),
    };
    let ranges = log_ranges(admin, &partitions).await?;
    let mut changes = Vec::new();
    for (partition, log) in partitions.into_iter().zip(ranges) {
        let old = committed.get(&partition).map(|committed| committed.offset);
        let new = match (target, old) {
            (ResetTarget::Offset(offset), _) => offset,
            (ResetTarget::Time(_), _) => at_time.get(&partition).copied().unwrap_or(log.end),
            (ResetTarget::Shift(shift), Some(old)) => old.saturating_add(shift),
            (ResetTarget::Shift(_), None) => {
                say(&format!("skipped {partition}: it has no committed offset to shift"));
                continue;
            }
        };
        changes.push(OffsetChange { partition, old, new: new.clamp(log.start, log.end) });
    }
    ensure!(!changes.is_empty(), "it has committed no offsets in these partitions");
    Ok(ResetPlan { is_share_group, changes })
}

fn print_changes(group: &str, changes: &[OffsetChange], is_json: bool) -> anyhow::Result<Outcome> {
    let changes = changes
        .iter()
        .map(|OffsetChange { partition, old, new }| (&*partition.topic, partition.partition, *old, *new));
    if is_json {
        return print_lines(changes.map(|(topic, id, old, new)| json!({ "group": group, "topic": topic, "partition": id, "old": old, "new": new })));
    }
    let rows = changes.map(|(topic, id, old, new)| {
        [group.to_owned(), topic.to_owned(), id.to_string(), number(old), new.to_string()]
    });
    print(&table(
        [("GROUP", Left), ("TOPIC", Left), ("PARTITION", Right), ("OLD", Right), ("NEW", Right)],
        rows,
    ))
}

pub(super) async fn delete(admin: &Admin, args: &DeleteGroupsArgs) -> anyhow::Result<Outcome> {
    let mut errors = Vec::new();
    if args.topics.is_empty() {
        for (group, result) in admin.delete_groups(args.names.unique()).await? {
            if succeeded(result, &mut errors) {
                print(&format!("deleted {group}\n"))?;
            }
        }
        return Ok(report(&errors));
    }
    let partitions = select_partitions(admin, &args.topics).await?;
    for group in args.names.unique() {
        if admin.describe_share_groups([group]).await.is_ok_and(|described| described.one().is_ok()) {
            ensure!(
                args.topics.iter().all(|selector| selector.partitions.is_none()),
                "{group} is a share group: only the offsets of whole topics can be deleted"
            );
            let topics: BTreeSet<_> = args.topics.iter().map(|selector| &selector.topic).collect();
            for (topic, result) in admin.delete_share_group_offsets(group, topics).await? {
                if succeeded(result, &mut errors) {
                    print(&format!("deleted offsets of {group}: {topic}\n"))?;
                }
            }
            continue;
        }
        let results = admin.delete_group_offsets(group, partitions.clone()).await?.into_iter();
        let deleted: Vec<_> = results
            .filter_map(|(partition, result)| succeeded(result, &mut errors).then_some(partition))
            .collect();
        if !deleted.is_empty() {
            print(&format!("deleted offsets of {group}: {}\n", partition_list(&deleted)))?;
        }
    }
    Ok(report(&errors))
}

/// Returns whether an item has succeeded. Otherwise adds its error to `errors`.
fn succeeded(result: milena::Result<()>, errors: &mut Vec<String>) -> bool {
    result.map_err(|error| errors.push(error.to_string())).is_ok()
}
