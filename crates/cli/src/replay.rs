//! `milena replay`: sends dead letters back to the partitions that they came from.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, bail, ensure};
use milena::consumer::StartAt;
use milena::properties::ClientKind;
use milena::record::Header;
use milena::{Admin, Consumer, ConsumerRecord, Producer, Record, TopicPartition};

use crate::Outcome;
use crate::args::{Global, ReplayArgs};
use crate::client::{self, Scope, topic_error};
use crate::cluster::Cluster;
use crate::output::print;
use crate::settings::Property;

/// The default of offsets.retention.minutes. The command's group never has members, so its offsets expire this long after the last run.
const OFFSETS_RETENTION: Duration = Duration::from_hours(7 * 24);
const ERROR_HEADER_PREFIX: &str = "__dlq.errors.";
/// The default settings of the replaying producer. The original topic has accepted each record once, so the producer accepts whatever fits
/// into its buffer. The topic's limit applies after compression, so a large record may fit only if it is compressed again.
const PRODUCER_DEFAULTS: [(&str, &str); 4] = [
    ("max.request.size", "33554432"),
    ("compression.type", "gzip"),
    ("allow.auto.create.topics", "false"),
    ("linger.ms", "0"),
];

pub(crate) async fn run(global: &Global, args: &ReplayArgs) -> anyhow::Result<Outcome> {
    if let Some(reason) = Cluster::without_data(global) {
        bail!("there is no topic {}: {reason}", args.topic);
    }
    Cluster::with(global, async |cluster| {
        let settings = |kind| args.properties.of(kind);
        let mut producer_settings = settings(ClientKind::Producer);
        producer_settings.push(Property::new("acks", "all"));
        let mut replay = Replay {
            args,
            admin: client::admin(cluster, &settings(ClientKind::Admin), Scope::Requests)?,
            consumer: client::consumer(
                cluster,
                &[client::MISSING_TOPIC_TIMEOUT],
                &settings(ClientKind::Consumer),
            )?,
            producer: client::producer(cluster, &PRODUCER_DEFAULTS, &producer_settings)?,
            count: 0,
        };
        replay.replay_topic().await?;
        print(&format!("dead letters replayed from {}: {}\n", args.topic, replay.count))?;
        Ok(Outcome::Done)
    })
    .await
}

struct Replay<'a> {
    args: &'a ReplayArgs,
    admin: Admin,
    consumer: Consumer,
    producer: Producer,
    count: usize,
}

impl Replay<'_> {
    async fn replay_topic(&mut self) -> anyhow::Result<()> {
        let ReplayArgs { topic, group, .. } = self.args;
        let partitions =
            self.consumer.partitions_for(topic).await.map_err(|error| topic_error(topic, error))?;
        let all_at = |place| {
            partitions.iter().map(move |info| (TopicPartition::new(topic.as_str(), info.partition), place))
        };
        let starts = self.consumer.offsets_for(all_at(StartAt::Beginning)).await?;
        // A record that fails again returns to this topic. With fixed ends, it cannot circle forever.
        let ends = self.consumer.offsets_for(all_at(StartAt::End)).await?;
        let committed = self.admin.list_group_offsets([group]).await?.all()?.pop().unwrap_or_default();
        let expired_before = SystemTime::UNIX_EPOCH.elapsed()?.saturating_sub(OFFSETS_RETENTION);
        let recent = StartAt::Timestamp(expired_before.as_millis().try_into()?);
        for (partition, first_recent) in self.consumer.offsets_for(all_at(recent)).await? {
            let has_old_letters = starts.get(&partition).is_some_and(|start| *start < first_recent);
            ensure!(
                !has_old_letters || committed.contains_key(&partition),
                "{partition} has dead letters that are older than 7 days, and the group {group} has no offset there. Offsets expire after \
                 that time, so these records may have been replayed already. Choose where to start with `milena groups reset {group} \
                 --create -t {topic}` and --to-earliest or --to-datetime"
            );
        }
        for ((partition, log_start), end) in starts.into_iter().zip(ends.into_values()) {
            let start = committed.get(&partition).map_or(log_start, |commit| commit.offset.max(log_start));
            self.replay_partition(&partition, start, end).await?;
        }
        Ok(())
    }

    async fn replay_partition(
        &mut self,
        partition: &TopicPartition,
        mut position: i64,
        end: i64,
    ) -> anyhow::Result<()> {
        // If the group refuses commits, fail before anything is sent.
        self.commit(partition, position).await?;
        self.consumer.assign([(partition.clone(), StartAt::Offset(position))])?;
        while position < end {
            let letters = self.consumer.poll().await?.context("the consumer was closed")?;
            position = letters.next_offset.min(end);
            let mut failure = None;
            for letter in &letters {
                let letter = letter?;
                if letter.offset >= end {
                    break;
                }
                // One record at a time. Any record that was sent after a refused one would be repeated by each later run.
                if let Err(error) = send_back(&self.producer, &letter).await {
                    (position, failure) = (letter.offset, Some(error));
                    break;
                }
                self.count += 1;
            }
            self.commit(partition, position).await?;
            if let Some(error) = failure {
                return Err(error.context(format!(
                    "cannot replay the record at offset {position} of {partition} (to skip it, move the group {} with `milena groups reset`)",
                    self.args.group
                )));
            }
        }
        Ok(())
    }

    async fn commit(&self, partition: &TopicPartition, offset: i64) -> anyhow::Result<()> {
        self.admin.alter_group_offsets(&self.args.group, [(partition.clone(), offset)]).await?.all()?;
        Ok(())
    }
}

async fn send_back(producer: &Producer, letter: &ConsumerRecord) -> anyhow::Result<()> {
    let topic = error_header(letter, "topic")?;
    let partition =
        error_header(letter, "partition")?.parse().context("its original partition is not a number")?;
    let all_headers = Vec::from_iter(&letter.headers);
    let mut headers = Vec::new();
    for header in &all_headers {
        let key = header.key.as_str().context("the key of a header is not UTF-8")?;
        if !key.starts_with(ERROR_HEADER_PREFIX) {
            headers.push(Header { key, value: header.value.as_deref() });
        }
    }
    // Without its headers, a record can be undecodable, because its schema id may have been in one.
    ensure!(
        error_header(letter, "copy").is_ok_and(|copy| copy == "complete"),
        "it lacks the header `{ERROR_HEADER_PREFIX}copy=complete` of a processor, so it may not be the whole record. A share group's \
         dead letter never has the record's own headers. Copy the original instead, with the offset in `{ERROR_HEADER_PREFIX}offset`: \
         `milena consume {topic} -p {partition} -o OFFSET -c 1 --json --raw | milena produce {topic} --json --raw`"
    );
    let record = Record { key: letter.key.as_deref(), value: letter.value.as_deref(), ..Record::to(&topic) };
    producer.send(record.partition(partition).headers(&headers)).await?.await?;
    Ok(())
}

fn error_header(letter: &ConsumerRecord, name: &str) -> anyhow::Result<String> {
    let key = format!("{ERROR_HEADER_PREFIX}{name}");
    let value = letter.headers.last(&key).and_then(|header| header.value);
    let value =
        value.with_context(|| format!("it is not a dead letter, because it has no header `{key}`"))?;
    Ok(String::from_utf8_lossy(&value).into_owned())
}
