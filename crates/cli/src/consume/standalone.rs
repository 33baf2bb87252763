//! Reads partitions without a group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use milena::consumer::StartAt;
use milena::{Consumer, ErrorKind, TopicPartition};
use tokio::time::timeout;

use super::Printer;
use super::log_end::at_log_end;
use super::pieces::NoMembership;
use crate::args::ConsumeArgs;
use crate::client::{self, topic_error};
use crate::cluster::Cluster;
use crate::offsets::Offsets;
use crate::output::for_command;
use crate::{Outcome, say};

/// After this time without records, `-e` checks whether the logs end earlier than expected.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn consume(
    cluster: &Cluster,
    args: &ConsumeArgs,
    mut printer: Printer<'_>,
) -> anyhow::Result<Outcome> {
    let defaults = args.exits_at_end().then_some(client::MISSING_TOPIC_TIMEOUT);
    let mut consumer = client::consumer(cluster, defaults.as_slice(), &args.properties.properties)?;
    let starts = starts(&consumer, args).await?;

    // The partitions that are still being read, with the offsets at which to stop.
    let mut ends = ends(&consumer, args, &starts).await?;

    // Skip the partitions with nothing to read. One whose requested offset is beyond its end stays,
    // so that its error is reported.
    ends.retain(|partition, end| starts.get(partition) != Some(end));
    consumer.assign(
        ends.keys().map(|partition| (partition.clone(), StartAt::Offset(starts[partition]))),
    )?;

    let mut outcome = Outcome::Done;
    while !printer.is_done() && !ends.is_empty() {
        let Ok(polled) = timeout(IDLE_TIMEOUT, consumer.poll()).await else {
            if args.exits_at_end() {
                end_at_log_ends(&consumer, &mut ends).await?;
            }
            continue;
        };

        match polled {
            Ok(Some(records)) => {
                let partition = TopicPartition::new(Arc::clone(&records.topic), records.partition);
                let Some(&end) = ends.get(&partition) else { continue };
                printer.print(&records, end, &mut NoMembership).await?;
                if records.next_offset >= end {
                    ends.remove(&partition);
                    consumer.control().pause(&partition)?;
                }
            }
            Ok(None) => break,
            Err(error) => {
                let (Some(topic), Some(partition)) = (error.topic(), error.partition()) else {
                    return Err(error.into());
                };
                if error.kind() == ErrorKind::UnknownTopic {
                    return Err(error.into());
                }

                // Continue with the other partitions.
                say(&for_command(&error));
                ends.remove(&TopicPartition::new(topic, partition));
                outcome = Outcome::Failed;
            }
        }
    }

    consumer.close().await;
    Ok(outcome)
}

/// Stops reading the partitions whose logs have no more records.
async fn end_at_log_ends(consumer: &Consumer, ends: &mut Offsets) -> milena::Result<()> {
    let control = consumer.control();
    let without_lag = ends.keys().filter(|partition| control.lag(partition) == Some(0));
    let positions: Offsets = without_lag
        .filter_map(|partition| Some((partition.clone(), control.position(partition)?)))
        .collect();

    let ended = at_log_end(positions, async |wanted| consumer.offsets_for(wanted).await).await?;
    for partition in ended.keys() {
        ends.remove(partition);
        control.pause(partition)?;
    }
    Ok(())
}

/// The offsets to stop at, by partition. Without `-e` and `--until`, they are never reached.
async fn ends(
    consumer: &Consumer,
    args: &ConsumeArgs,
    starts: &Offsets,
) -> milena::Result<Offsets> {
    let mut ends = if args.exits_at_end() {
        consumer
            .offsets_for(starts.keys().map(|partition| (partition.clone(), StartAt::End)))
            .await?
    } else {
        starts.keys().map(|partition| (partition.clone(), i64::MAX)).collect()
    };

    if let Some(until) = args.until {
        let limits =
            consumer.offsets_for(starts.keys().map(|partition| (partition.clone(), until))).await?;

        // All three maps have the same keys. An --until before the start leaves nothing to read.
        for ((end, limit), start) in ends.values_mut().zip(limits.values()).zip(starts.values()) {
            *end = (*end).min(*limit.max(start));
        }
    }
    Ok(ends)
}

/// The offsets to start from, by partition.
async fn starts(
    consumer: &Consumer,
    args: &ConsumeArgs,
) -> anyhow::Result<BTreeMap<TopicPartition, i64>> {
    let start = args.offset.unwrap_or(StartAt::Beginning);
    let mut wanted = BTreeMap::new();
    for topic in args.topics() {
        let known =
            consumer.partitions_for(topic).await.map_err(|error| topic_error(topic, error))?;
        let known: Vec<i32> = known.iter().map(|known| known.partition).collect();
        if let Some(partition) = args.partitions.iter().find(|partition| !known.contains(partition))
        {
            bail!(
                "topic {topic} has no partition {partition}: it has the partitions [0, {})",
                known.len()
            );
        }

        let ids = if args.partitions.is_empty() { &known } else { &args.partitions };
        wanted.extend(ids.iter().map(|id| (TopicPartition::new(topic.as_str(), *id), start)));
    }

    Ok(consumer.offsets_for(wanted).await?)
}
