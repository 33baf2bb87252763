//! Creates and checks the topics in the target.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use milena::admin::{NewTopic, TopicDescription};
use milena::metadata::Uuid;
use milena::{Admin, ErrorKind};

use super::target_limits::{TIMESTAMP_TYPE, TargetLimits, TopicSettings};
use crate::say;

/// The settings that describe a topic's data. Others, such as min.insync.replicas, depend on the cluster.
const COPIED_SETTINGS: [&str; 8] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];
/// These are copied also if they have Kafka's default, because the default of the target may keep less.
const RETENTION_SETTINGS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// Creates the missing topics. Returns the limits of each topic in the target.
pub(super) async fn prepare(
    source: &Admin,
    target: &Admin,
    topics: &[TopicDescription],
) -> anyhow::Result<BTreeMap<String, TargetLimits>> {
    let existing = target
        .describe_topics(topics.iter().map(|topic| &topic.name))
        .await
        .context("cannot read the target")?;
    let mut limits = BTreeMap::new();
    for (topic, (name, existing)) in topics.iter().zip(existing) {
        ensure!(
            !topic.is_internal,
            "topic {name} is internal and cannot be copied; for offsets use --groups"
        );
        match existing {
            Ok(existing) => {
                ensure!(
                    existing.id != topic.id || topic.id == Uuid::default(),
                    "the source and the target are the same cluster"
                );
                let (needed, found) = (topic.partitions.len(), existing.partitions.len());
                ensure!(
                    found >= needed,
                    "topic {name} has {needed} partitions in the source, but only {found} in the target"
                );
            }
            Err(error) if error.kind() == ErrorKind::UnknownTopic => {
                create(source, target, topic)
                    .await
                    .with_context(|| format!("cannot create topic {name} in the target"))?;
            }
            Err(error) => return Err(error).context("cannot read the target"),
        }
        let settings = TopicSettings::read(target, &name).await?;
        if settings.as_ref().is_some_and(TopicSettings::has_log_append_time) {
            say(&format!(
                "topic {name} has {TIMESTAMP_TYPE}=LogAppendTime in the target, so its records get new timestamps"
            ));
        }
        limits.insert(name, TargetLimits::new(settings.as_ref()));
    }
    Ok(limits)
}

async fn create(source: &Admin, target: &Admin, topic: &TopicDescription) -> anyhow::Result<()> {
    let mut settings =
        source.describe_topic_configs(&topic.name).await.context("cannot read its settings in the source")?;
    settings.retain(|setting| {
        let name = setting.name.as_str();
        RETENTION_SETTINGS.contains(&name) || !setting.is_default && COPIED_SETTINGS.contains(&name)
    });
    let new = NewTopic::new(&topic.name)
        .partitions(topic.partitions.len().try_into()?)
        .configs(settings.into_iter().filter_map(|setting| Some((setting.name, setting.value?))))
        .config(TIMESTAMP_TYPE, "CreateTime");
    target.create_topic(new).await?;
    Ok(())
}
