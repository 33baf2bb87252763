//! Selects partitions, and looks up their offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::ensure;
use milena::admin::{OffsetSpec, TopicDescription};
use milena::{Admin, TopicPartition};

use crate::args::groups::TopicSelector;
use crate::client::topic_error;

/// An offset for each partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// Returns offsets in the logs. A partition without a record at the requested time or later is left
/// out.
///
/// # Errors
/// The first error of a partition.
pub(crate) async fn list_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> milena::Result<Offsets> {
    let found = admin
        .list_offsets(partitions.iter().map(|partition| (partition.clone(), spec)))
        .await?
        .all()?;

    Ok(partitions
        .iter()
        .zip(found)
        .filter_map(|(partition, offset)| Some((partition.clone(), offset?)))
        .collect())
}

/// Returns the log start offset and the high watermark of each partition, in the order of
/// `partitions`.
///
/// # Errors
/// The first error of a partition.
pub(crate) async fn log_ranges(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> anyhow::Result<Vec<Range<i64>>> {
    let starts = list_offsets(admin, partitions, OffsetSpec::Earliest).await?;
    let ends = list_offsets(admin, partitions, OffsetSpec::Latest).await?;

    let range_of = |partition| match (starts.get(partition), ends.get(partition)) {
        (Some(start), Some(end)) if start <= end => Ok(*start..*end),
        _ => Err(anyhow::anyhow!("the leader of {partition} returned no valid offsets")),
    };
    partitions.iter().map(range_of).collect()
}

pub(crate) fn partitions_of(topic: &TopicDescription) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(topic.name.as_str(), partition.partition))
}

/// Returns the selected partitions, sorted and each once.
pub(crate) async fn select_partitions(
    admin: &Admin,
    selectors: &[TopicSelector],
) -> anyhow::Result<Vec<TopicPartition>> {
    let names: BTreeSet<_> = selectors.iter().map(|selector| &selector.topic).collect();
    let mut topics = BTreeMap::new();
    for (name, described) in admin.describe_topics(&names).await? {
        topics.insert(name.clone(), described.map_err(|error| topic_error(&name, error))?);
    }

    let mut selected = BTreeSet::new();
    for TopicSelector { topic, partitions } in selectors {
        let Some(ids) = partitions else {
            selected.extend(partitions_of(&topics[topic]));
            continue;
        };

        let count = topics[topic].partitions.len();
        for id in ids {
            let exists = usize::try_from(*id).is_ok_and(|id| id < count);
            ensure!(
                exists,
                "topic {topic} has no partition {id}: it has the partitions [0, {count})"
            );
            selected.insert(TopicPartition::new(topic.as_str(), *id));
        }
    }
    Ok(selected.into_iter().collect())
}
