//! `milena groups reset` and `delete`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use milena::admin::{OffsetChange, OffsetResetPlan};
use milena::{Admin, ErrorCode};
use serde_json::json;

use super::report;
use super::view::number;
use crate::args::groups::{DeleteGroupsArgs, ResetArgs, TopicSelector};
use crate::offsets::select_partitions;
use crate::output::Align::{Left, Right};
use crate::output::{partition_list, print, print_lines, table};
use crate::{Outcome, say};

pub(super) async fn reset(admin: &Admin, args: &ResetArgs) -> anyhow::Result<Outcome> {
    let mut plans = Vec::new();
    // Plan for all groups first, so that a mistake in the command changes nothing.
    for group in args.names.unique() {
        plans.push(
            plan(admin, group, args)
                .await
                .with_context(|| format!("cannot reset group {group}"))?,
        );
    }

    let mut errors = Vec::new();
    for mut plan in plans {
        if !args.dry_run {
            // Keep only the changes that succeed, because only they are printed.
            let results = plan.apply(admin).await?.into_iter().zip(plan.changes);
            plan.changes = Vec::new();
            for ((_, result), change) in results {
                if succeeded(result, &mut errors) {
                    plan.changes.push(change);
                }
            }
        }
        print_changes(&plan.group_id, &plan.changes, args.json)?;
    }

    if args.dry_run {
        say("dry run: no offset was changed");
    } else if errors.is_empty() {
        say("the offsets were changed (--dry-run only prints them)");
    }
    Ok(report(&errors))
}

async fn plan(admin: &Admin, group: &str, args: &ResetArgs) -> anyhow::Result<OffsetResetPlan> {
    let committed = match admin.describe_group_progress([group]).await?.one() {
        Ok(found) => {
            if !found.description.members.is_empty() {
                ensure!(args.dry_run, "it has members: stop them first");
                say(&format!("group {group} has members: stop them before the reset"));
            }
            ensure!(found.description.is_share_group() || !args.share, "it is not a share group");
            found.offsets?
        }
        Err(error) if error.code() != Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
            return Err(error.into());
        }
        Err(_) => {
            ensure!(args.create, "it does not exist: check its name, or add --create");
            BTreeMap::new()
        }
    };

    let mut selectors = args.topics.clone();
    if args.all_topics {
        let topics: BTreeSet<_> = committed.keys().map(|partition| &partition.topic).collect();
        ensure!(!topics.is_empty(), "it has committed no offsets: specify the topics with -t");
        selectors.extend(
            topics
                .into_iter()
                .map(|topic| TopicSelector { topic: topic.to_string(), partitions: None }),
        );
    }

    let partitions = select_partitions(admin, &selectors).await?;
    let mut plan = admin.plan_offset_reset(group, partitions.clone(), args.to.target()).await?;
    plan.is_share_group |= args.share;

    for partition in partitions {
        if plan.changes.binary_search_by_key(&&partition, |change| &change.partition).is_err() {
            say(&format!("skipped {partition}: it has no committed offset to shift"));
        }
    }
    ensure!(!plan.changes.is_empty(), "it has committed no offsets in these partitions");
    Ok(plan)
}

fn print_changes(group: &str, changes: &[OffsetChange], is_json: bool) -> anyhow::Result<Outcome> {
    if is_json {
        return print_lines(changes.iter().map(|OffsetChange { partition, old, new, .. }| {
            json!({
                "group": group,
                "topic": &*partition.topic,
                "partition": partition.partition,
                "old": old,
                "new": new,
            })
        }));
    }

    let rows = changes.iter().map(|OffsetChange { partition, old, new, .. }| {
        [
            group.to_owned(),
            partition.topic.to_string(),
            partition.partition.to_string(),
            number(*old),
            new.to_string(),
        ]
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
        let is_share_group = admin
            .describe_share_groups([group])
            .await
            .is_ok_and(|described| described.one().is_ok());
        if is_share_group {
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
    let Err(error) = result else { return true };
    errors.push(error.to_string());
    false
}
