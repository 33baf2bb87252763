//! `milena replay`: sends dead letters back to the partitions that they came from.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, bail, ensure};
use milena::admin::ConfigResource;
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

const ERROR_HEADER_PREFIX: &str = "__dlq.errors.";
/// The default settings of the replaying producer. The original topic has accepted each record
/// once, so the producer accepts whatever fits into its buffer. The topic's limit applies after
/// compression, so a large record may fit only if it is compressed again.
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
        cluster.announce();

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
            partitions
                .iter()
                .map(move |info| (TopicPartition::new(topic.as_str(), info.partition), place))
        };

        let mut starts = self.consumer.offsets_for(all_at(StartAt::Beginning)).await?;
        // Fix the end offsets now. A record that fails again returns to this topic, and would
        // otherwise be replayed in an endless loop.
        let ends = self.consumer.offsets_for(all_at(StartAt::End)).await?;

        let committed =
            self.admin.list_group_offsets([group]).await?.all()?.pop().unwrap_or_default();
        let mut uncommitted = BTreeMap::new();
        for (partition, start) in &mut starts {
            if let Some(commit) = committed.get(partition) {
                *start = commit.offset.max(*start);
            } else {
                uncommitted.insert(partition.clone(), *start);
            }
        }
        if !uncommitted.is_empty() {
            self.check_never_replayed(&uncommitted).await?;
        }

        // Commit before sending anything. This keeps the offsets of all partitions from expiring,
        // even if the run stops at the first partition. And if the group refuses commits, the
        // command fails before it has replayed a record.
        self.admin.alter_group_offsets(group, starts.clone()).await?.all()?;

        for ((partition, start), end) in starts.into_iter().zip(ends.into_values()) {
            self.replay_partition(&partition, start, end).await?;
        }
        Ok(())
    }

    /// Fails if these partitions, which are given with their log starts, may lack a committed
    /// offset only because it has expired.
    ///
    /// The group never has members, so its offsets expire offsets.retention.minutes after the last
    /// run. A dead letter that is younger than that cannot have been replayed, because the commit
    /// of that run would still exist. If the setting cannot be read, any dead letter may have been
    /// replayed.
    async fn check_never_replayed(
        &self,
        starts: &BTreeMap<TopicPartition, i64>,
    ) -> anyhow::Result<()> {
        let ReplayArgs { topic, group, .. } = self.args;
        let (recent, reason) = match self.offsets_retention().await {
            Ok(retention) => {
                let expired_before = SystemTime::UNIX_EPOCH.elapsed()?.saturating_sub(retention);
                let reason = "some are older than offsets.retention.minutes".to_owned();
                (StartAt::Timestamp(expired_before.as_millis().try_into()?), reason)
            }
            Err(error) => {
                (StartAt::End, format!("offsets.retention.minutes cannot be read ({error})"))
            }
        };

        let mut old = self
            .consumer
            .offsets_for(starts.keys().map(|partition| (partition.clone(), recent)))
            .await?;
        old.retain(|partition, first_recent| starts.get(partition) < Some(first_recent));

        // The advice names only these partitions, because a reset of the others would repeat their
        // dead letters.
        let old =
            Vec::from_iter(old.keys().map(|partition| partition.partition.to_string())).join(",");
        ensure!(
            old.is_empty(),
            "the dead letters in {topic}:{old} may have been replayed already: the group {group} \
             has no offsets there, and {reason}. Choose where to start with `milena groups reset \
             {group} --create -t {topic}:{old}` and --to-earliest or --to-datetime"
        );
        Ok(())
    }

    /// Returns the shortest retention of all brokers, because any of them may have been the group's
    /// coordinator.
    async fn offsets_retention(&self) -> anyhow::Result<Duration> {
        let brokers = self.admin.describe_cluster().await?.brokers;
        let resources = brokers.iter().map(|broker| ConfigResource::Broker(broker.id));
        let settings = self.admin.describe_configs(resources).await?.all()?.concat();

        let entries =
            settings.into_iter().filter(|entry| entry.name == "offsets.retention.minutes");
        let minutes = entries.filter_map(|entry| entry.value?.parse::<u32>().ok()).min();
        Ok(Duration::from_mins(minutes.context("the brokers do not show it")?.into()))
    }

    async fn replay_partition(
        &mut self,
        partition: &TopicPartition,
        mut position: i64,
        end: i64,
    ) -> anyhow::Result<()> {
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
                // Send one record at a time. The committed offset stops at a refused record, so
                // each later run would repeat any record that was sent after it.
                if let Err(error) = send_back(&self.producer, &letter).await {
                    position = letter.offset;
                    failure = Some(error);
                    break;
                }
                self.count += 1;
            }

            self.admin
                .alter_group_offsets(&self.args.group, [(partition.clone(), position)])
                .await?
                .all()?;
            if let Some(error) = failure {
                return Err(error.context(format!(
                    "cannot replay the record at offset {position} of {partition} (to skip it, \
                     move the group {} with `milena groups reset`)",
                    self.args.group
                )));
            }
        }
        Ok(())
    }
}

async fn send_back(producer: &Producer, letter: &ConsumerRecord) -> anyhow::Result<()> {
    let topic = error_header(letter, "topic")?;
    let partition = error_header(letter, "partition")?
        .parse()
        .context("its original partition is not a number")?;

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
        "it lacks the header `{ERROR_HEADER_PREFIX}copy=complete` of a processor, so it may not \
         be the whole record. A share group's dead letter never has the record's own headers. \
         Copy the original instead, with the offset in `{ERROR_HEADER_PREFIX}offset`: `milena \
         consume {topic} -p {partition} -o OFFSET -c 1 --json --raw | milena produce {topic} \
         --json --raw`"
    );

    let record =
        Record { key: letter.key.as_deref(), value: letter.value.as_deref(), ..Record::to(&topic) };
    producer.send(record.partition(partition).headers(&headers)).await?.await?;
    Ok(())
}

fn error_header(letter: &ConsumerRecord, name: &str) -> anyhow::Result<String> {
    let key = format!("{ERROR_HEADER_PREFIX}{name}");
    let value = letter.headers.last(&key).and_then(|header| header.value);
    let value = value
        .with_context(|| format!("it is not a dead letter, because it has no header `{key}`"))?;
    Ok(String::from_utf8_lossy(&value).into_owned())
}
