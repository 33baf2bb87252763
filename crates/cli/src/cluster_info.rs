//! `milena quorum`, `features` and `log-dirs`.

use milena::Admin;
use milena::admin::FeatureUpdate;
use serde_json::json;

use crate::Outcome;
use crate::args::admin::{AdminArgs, FeaturesArgs, LogDirsArgs};
use crate::output::{print, print_lines, print_rows, successes};

pub(crate) async fn quorum(admin: &Admin, args: &AdminArgs) -> anyhow::Result<Outcome> {
    let milena::admin::QuorumInfo {
        leader, leader_epoch, high_watermark, voters, observers, ..
    } = admin.describe_metadata_quorum().await?;
    let leader_end =
        voters.iter().find(|voter| voter.id == leader).and_then(|leader| leader.log_end_offset);

    let nodes = voters
        .iter()
        .map(|node| ("follower", node))
        .chain(observers.iter().map(|node| ("observer", node)));
    let rows = nodes.map(|(role, node)| {
        json!({
            "node": node.id,
            "role": if node.id == leader { "leader" } else { role },
            "log_end_offset": node.log_end_offset,
            "lag": leader_end.zip(node.log_end_offset).map(|(end, own)| end - own),
            "directory_id": node.directory_id.to_string(),
            "last_fetch_timestamp": node.last_fetch_timestamp,
            "last_caught_up_timestamp": node.last_caught_up_timestamp,
        })
    });

    if args.json {
        let nodes: Vec<_> = rows.collect();
        return print_lines([json!({
            "leader": leader,
            "leader_epoch": leader_epoch,
            "high_watermark": high_watermark,
            "nodes": nodes,
        })]);
    }

    print(&format!("leader {leader}, epoch {leader_epoch}, high watermark {high_watermark}\n"))?;
    print_rows(args.json, ["node", "role", "log_end_offset", "lag", "directory_id"], rows)
}

pub(crate) async fn features(admin: &Admin, args: &FeaturesArgs) -> anyhow::Result<Outcome> {
    if !args.changes_levels() {
        let features = admin.describe_features().await?;
        let rows = features.supported.iter().map(|(name, levels)| {
            let level = features.finalized.get(name).unwrap_or(&0);
            json!({
                "feature": name,
                "level": level,
                "min": levels.start(),
                "max": levels.end(),
                "epoch": features.finalized_epoch,
            })
        });
        return print_rows(args.common.json, ["feature", "level", "min", "max"], rows);
    }

    let up = args.upgrade.iter().map(|(name, level)| (name, FeatureUpdate::Upgrade(*level)));
    let down =
        args.downgrade.iter().map(|(name, level)| (name, FeatureUpdate::SafeDowngrade(*level)));
    let (changed, outcome) =
        successes(admin.update_features(up.chain(down)).validate_only(args.dry_run).await?);
    if changed.is_empty() {
        return Ok(outcome);
    }

    let rows =
        changed.iter().map(|(name, ())| json!({ "feature": name, "changed": !args.dry_run }));
    print_rows(args.common.json, ["feature", "changed"], rows).and(Ok(outcome))
}

pub(crate) async fn log_dirs(admin: &Admin, args: &LogDirsArgs) -> anyhow::Result<Outcome> {
    let mut brokers = args.broker.clone();
    if brokers.is_empty() {
        brokers.extend(admin.describe_cluster().await?.brokers.iter().map(|broker| broker.id));
    }

    // Fail if a topic does not exist. Otherwise a mistyped name would look like a topic without
    // data.
    admin.describe_topics(&args.topic).await?.all()?;

    let (described, outcome) = successes(admin.describe_log_dirs(brokers).await?);
    let dirs =
        described.iter().flat_map(|(broker, dirs)| dirs.iter().map(move |dir| (broker, dir)));

    if args.topic.is_empty() && !args.all_topics {
        let rows = dirs.map(|(broker, dir)| {
            json!({
                "broker": broker,
                "path": dir.path,
                "replicas": dir.replicas.len(),
                "size": dir.replicas.values().map(|log| log.size).fold(0, i64::saturating_add),
                "usable": dir.usable_bytes,
                "total": dir.total_bytes,
                "error": dir.error.map(|code| code.to_string()),
            })
        });
        let columns = ["broker", "path", "replicas", "size", "usable", "total", "error"];
        return print_rows(args.common.json, columns, rows).and(Ok(outcome));
    }

    let rows = dirs.flat_map(|(broker, dir)| {
        let logs = dir.replicas.iter().filter(|(at, _)| {
            args.all_topics || args.topic.iter().any(|topic| **topic == *at.topic)
        });
        logs.map(move |(at, log)| {
            json!({
                "broker": broker,
                "path": dir.path,
                "topic": &*at.topic,
                "partition": at.partition,
                "size": log.size,
                "lag": log.offset_lag,
                "future": log.is_future,
            })
        })
    });

    print_rows(args.common.json, ["broker", "path", "topic", "partition", "size", "lag"], rows)
        .and(Ok(outcome))
}
