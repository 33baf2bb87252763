//! Creates and checks the topics in the target.

use anyhow::{Context as _, ensure};
use milena::{Admin, ErrorKind, NewTopic, TopicDescription, Uuid};

use crate::{client::retry_while_topic_unknown, say};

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
const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// Creates the missing topics. Returns the largest max.message.bytes in the target.
pub(super) async fn prepare(
    source: &Admin,
    target: &Admin,
    topics: &[TopicDescription],
) -> anyhow::Result<usize> {
    let existing = target
        .describe_topics(topics.iter().map(|topic| &topic.name))
        .await
        .context("cannot read the target")?;
    let mut batch_size_max = 0;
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
        let settings = retry_while_topic_unknown(async || match target.describe_topic_configs(&name).await {
            // The copy works without this permission.
            Err(error) if error.kind() == ErrorKind::NotAuthorized => Ok(Vec::new()),
            settings => Ok(settings?),
        });
        for setting in settings.await? {
            match (setting.name.as_str(), setting.value.as_deref()) {
                ("max.message.bytes", Some(size)) => {
                    batch_size_max = batch_size_max.max(size.parse().unwrap_or(0));
                }
                (TIMESTAMP_TYPE, Some("LogAppendTime")) => {
                    say(&format!(
                        "topic {name} has {TIMESTAMP_TYPE}=LogAppendTime in the target, so its records get new timestamps"
                    ));
                }
                _ => {}
            }
        }
    }
    Ok(batch_size_max)
}

async fn create(source: &Admin, target: &Admin, topic: &TopicDescription) -> anyhow::Result<()> {
    let mut settings =
        source.describe_topic_configs(&topic.name).await.context("cannot read its settings in the source")?;
    settings.retain(|setting| !setting.is_default && COPIED_SETTINGS.contains(&setting.name.as_str()));
    let new = NewTopic::new(&topic.name)
        .partitions(topic.partitions.len().try_into()?)
        .configs(settings.into_iter().filter_map(|setting| Some((setting.name, setting.value?))))
        .config(TIMESTAMP_TYPE, "CreateTime");
    target.create_topic(new).await?;
    Ok(())
}
