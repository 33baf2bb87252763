//! Reads as a member of a share group. It accepts only the records that it has written out; the
//! close releases the others.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use milena::admin::{ConfigAlteration, ConfigResource};
use milena::consumer::StartAt;
use milena::properties::ClientKind;
use milena::{Admin, ShareConsumer, ShareRecord, TopicPartition};
use tokio::time::timeout;

use super::member::{CLOSE_TIMEOUT, tolerate};
use super::pieces::Membership;
use super::{Printer, read_until_stopped, setting, stopped_outcome};
use crate::args::groups::TopicSelector;
use crate::args::{ConsumeArgs, Global};
use crate::client::{self, Scope};
use crate::cluster::Cluster;
use crate::offsets::{Offsets, log_ranges, select_partitions};
use crate::output::partition_list;
use crate::settings::Property;
use crate::signals::Stop;
use crate::{Outcome, say, usage_error};

/// How often the member reports failed acknowledgements, and checks whether `-e` has reached the
/// end.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long `-e` waits for records of a partition in which the group has no start offset. Kafka
/// reports that offset only after the first acknowledgement.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the member waits at its start to learn whether the group exists. This is short, because
/// the member does not poll meanwhile, and so cannot warn of a missing coordinator.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of max.poll.records.
const POLL_RECORDS_MAX: u64 = 500;
/// The default of max.poll.interval.ms.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(300);
/// From this delivery on, the release of a record causes a warning. By default, a group gives a
/// record up after its fifth delivery.
const WARNED_DELIVERY_COUNT: i16 = 4;

pub(super) async fn consume(
    global: &Global,
    cluster: &Cluster,
    group: &str,
    args: &ConsumeArgs,
    printer: Printer<'_>,
    stop: &Stop,
) -> anyhow::Result<Outcome> {
    // Wait for the registry before fetching, because a run that fetches records and then fails uses
    // up one of their delivery attempts.
    if let Some(decoder) = printer.decoder() {
        tokio::select! {
            ready = decoder.wait_for_registry(args.topics()) => ready?,
            () = stop.first_signal() => return Ok(stopped_outcome(args, stop).await),
        }
    }

    let registry_timeout = printer.decoder().map(|decoder| decoder.registry_timeout);
    let mut consumer = subscribe(cluster, group, args, registry_timeout)?;
    let admin = client::admin(cluster, &args.properties.of(ClientKind::Admin), Scope::Requests)?;
    cluster.announce();

    let millis =
        setting(global, args, "max.poll.interval.ms").and_then(|millis| millis.parse().ok());
    let max_poll_interval = millis.map_or(POLL_INTERVAL_MAX, Duration::from_millis);
    let member = ShareMember { admin, group, args, max_poll_interval };
    let mut warning = None;
    let reading = Box::pin(member.read(&mut consumer, printer, &mut warning));
    let read = read_until_stopped(reading, args, stop).await;

    // Close first, because standard error may be the same full pipe as the output.
    let closed = consumer.close(CLOSE_TIMEOUT).await;
    if let Some(warning) = warning {
        say(&warning);
    }

    let outcome = read?;
    closed?;
    Ok(outcome)
}

fn subscribe(
    cluster: &Cluster,
    group: &str,
    args: &ConsumeArgs,
    registry_timeout: Option<Duration>,
) -> anyhow::Result<ShareConsumer> {
    // A record that is locked but not printed loses one of its delivery attempts. So fetch no more
    // than requested, and do not fetch ahead: the reader of the output can slow down at any time,
    // and only the locks of polled records can be renewed.
    let mut defaults = vec![("share.acquire.mode", "record_limit")];
    let limit = args.count.map(|count| count.clamp(1, POLL_RECORDS_MAX).to_string());
    if let Some(limit) = &limit {
        defaults.push(("max.poll.records", limit.as_str()));
    }

    // Extend the poll interval, because the member does not poll while it waits for the registry.
    let interval = registry_timeout
        .map(|timeout| (timeout + POLL_INTERVAL_MAX).as_millis().min(i32::MAX as u128).to_string());
    if let Some(interval) = &interval {
        defaults.push(("max.poll.interval.ms", interval.as_str()));
    }

    let mut overrides = args.properties.properties.clone();
    overrides.extend([
        Property::new("group.id", group),
        Property::new("share.acknowledgement.mode", "explicit"),
    ]);

    let mut consumer = client::share_consumer(cluster, &defaults, &overrides)?;
    consumer.subscribe(args.topics()).map_err(usage_error)?;
    Ok(consumer)
}

/// Returns a warning if the group may soon give up some of these records, which are released.
fn release_warning(released: &[ShareRecord]) -> Option<String> {
    let is_at_risk = |record: &&ShareRecord| record.delivery_count >= WARNED_DELIVERY_COUNT;
    let first = released.iter().find(is_at_risk)?;
    let total = released.iter().filter(is_at_risk).count();
    let records = if total == 1 { "record was" } else { "records were" };
    Some(format!(
        "{total} {records} released without being printed after {WARNED_DELIVERY_COUNT} or more \
         deliveries, starting with offset {} of {}-{}; the group gives a record up at its \
         share.delivery.count.limit (5 by default), so use -X max.poll.records=1 for a slow reader",
        first.offset, first.topic, first.partition
    ))
}

struct ShareMember<'a> {
    admin: Admin,
    group: &'a str,
    args: &'a ConsumeArgs,
    /// How long the records stay locked for a reader that has stopped.
    max_poll_interval: Duration,
}

impl ShareMember<'_> {
    /// Sets `warning` to the [`release_warning`] for the records that it leaves unprinted, also if
    /// this future is dropped.
    async fn read(
        &self,
        consumer: &mut ShareConsumer,
        mut printer: Printer<'_>,
        warning: &mut Option<String>,
    ) -> anyhow::Result<Outcome> {
        let ends = if self.args.exits_at_end() { Some(self.end_offsets().await?) } else { None };
        self.prepare_start().await?;

        let mut checked_at = Instant::now();
        let mut printed_at = Instant::now();
        while !printer.is_done() {
            if checked_at.elapsed() >= CHECK_INTERVAL {
                consumer.commit().await.or_else(tolerate)?;
                if let Some(ends) = &ends
                    && self.is_at_end(ends, printed_at).await?
                {
                    break;
                }
                checked_at = Instant::now();
            }

            match timeout(CHECK_INTERVAL, consumer.poll()).await {
                Ok(Ok(Some(records))) => {
                    let mut membership = PrintingShareMember {
                        consumer,
                        records: &records,
                        accepted: 0,
                        committed_at: Instant::now(),
                        max_poll_interval: self.max_poll_interval,
                        refused: BTreeSet::new(),
                        warning,
                    };
                    printer.print_shared(&records, &mut membership).await?;
                    printed_at = Instant::now();
                }
                Ok(Ok(None)) => break,
                Ok(Err(error)) => tolerate(error)?,
                Err(_) => {}
            }
        }
        Ok(Outcome::Done)
    }

    /// Applies `-o` to the group. Explains why a new group, or a group that has already started,
    /// prints no old records.
    async fn prepare_start(&self) -> anyhow::Result<()> {
        let Self { admin, group, args, .. } = self;
        let describing = async {
            admin.describe_share_groups([group]).await.and_then(milena::admin::PerItem::one)
        };
        let described = timeout(DESCRIBE_TIMEOUT, describing).await;

        let topics = args.topics().join(" -t ");
        let advice = format!(
            "to read all records, stop its members and run `milena groups reset {group} -t \
             {topics} --to-earliest`"
        );
        match (args.offset, described) {
            (None, Ok(Err(error)))
                if error.code() == Some(milena::ErrorCode::GROUP_ID_NOT_FOUND) =>
            {
                say(&format!(
                    "a new share group reads only new records, unless its share.auto.offset.reset \
                     is set; {advice}"
                ));
            }
            (Some(StartAt::Beginning), Ok(Ok(_))) => {
                say(&format!(
                    "share group {group} exists, so -o applies only to partitions that it has not \
                     started; {advice}"
                ));
            }
            _ => {}
        }

        let Some(start) = args.offset else { return Ok(()) };
        let reset = if start == StartAt::Beginning { "earliest" } else { "latest" };
        let change = ConfigAlteration::new(ConfigResource::Group((*group).to_owned()))
            .set("share.auto.offset.reset", reset);
        let changed = admin.incremental_alter_configs([change]).await?.one();
        changed
            .with_context(|| format!("cannot set share.auto.offset.reset of group {group} for -o"))
    }

    /// Returns the end offsets of the partitions that are not empty.
    async fn end_offsets(&self) -> anyhow::Result<Offsets> {
        let topics = self
            .args
            .topics()
            .iter()
            .map(|topic| TopicSelector { topic: topic.clone(), partitions: None });
        let partitions = select_partitions(&self.admin, &topics.collect::<Vec<_>>()).await?;
        let logs = log_ranges(&self.admin, &partitions).await?;

        Ok(partitions
            .into_iter()
            .zip(logs)
            .filter(|(_, log)| log.start < log.end)
            .map(|(at, log)| (at, log.end))
            .collect())
    }

    /// Whether the group has finished all records before `ends`.
    async fn is_at_end(&self, ends: &Offsets, printed_at: Instant) -> milena::Result<bool> {
        let starts = self.admin.list_share_group_offsets([self.group]).await?.one()?;
        let is_idle = printed_at.elapsed() >= IDLE_TIMEOUT;
        let is_at_end = ends.iter().all(|(partition, end)| match starts.get(partition) {
            Some(start) => start.start_offset >= *end || start.lag == Some(0),
            None => is_idle,
        });

        let unknown: Vec<_> =
            ends.keys().filter(|partition| !starts.contains_key(*partition)).cloned().collect();
        if is_at_end && !unknown.is_empty() {
            say(&format!(
                "no records for {} s, and the group has no offset in {}: it starts at their end, \
                 or their leaders deliver nothing",
                IDLE_TIMEOUT.as_secs(),
                partition_list(&unknown)
            ));
        }
        Ok(is_at_end)
    }
}

/// A member of a share group while the records of its last poll are printed.
struct PrintingShareMember<'a> {
    consumer: &'a mut ShareConsumer,
    records: &'a [ShareRecord],
    /// The number of records that are written out.
    accepted: usize,
    committed_at: Instant,
    max_poll_interval: Duration,
    /// The partitions in which an acknowledgement has failed. Their locks are lost, or the broker
    /// refuses to renew them, so each further renewal would only repeat the warning.
    refused: BTreeSet<TopicPartition>,
    warning: &'a mut Option<String>,
}

impl Drop for PrintingShareMember<'_> {
    /// Records are left only if the command ends, and its close then releases them.
    fn drop(&mut self) {
        *self.warning = release_warning(&self.records[self.accepted..]);
    }
}

impl PrintingShareMember<'_> {
    async fn commit(&mut self) -> milena::Result<()> {
        for (partition, result) in self.consumer.commit_per_partition().await {
            if let Err(failure) = result {
                self.refused.insert(partition);
                tolerate(failure.error)?;
            }
        }

        self.committed_at = Instant::now();
        Ok(())
    }
}

impl Membership for PrintingShareMember<'_> {
    type Position = usize;

    fn note_written(&mut self, next: usize) {
        self.records[self.accepted..next].iter().for_each(ShareRecord::accept);
        self.accepted = next;
    }

    async fn commit_if_due(&mut self) -> anyhow::Result<()> {
        if self.committed_at.elapsed() >= CHECK_INTERVAL {
            self.commit().await?;
        }
        Ok(())
    }

    /// Never drops a record, even if its lock is lost. It may then be printed twice, but if it were
    /// dropped at each delivery, the group would give it up without anybody having printed it.
    async fn keep_alive(&mut self) -> anyhow::Result<bool> {
        // Commit first, because only a commit tells whether the last renewal was refused.
        self.commit().await?;
        self.keep_locks(Duration::ZERO);

        // Any poll restarts max.poll.interval.ms. As long as a locked record lacks its
        // acknowledgement, the poll fails at once, and so does not fetch further records.
        let has_locked_record = self.records[self.accepted..].iter().any(|open| !open.is_lost());
        if has_locked_record
            && let Ok(Ok(Some(records))) = timeout(Duration::ZERO, self.consumer.poll()).await
        {
            // The last lock has ended just before the poll.
            records.iter().for_each(ShareRecord::release);
            if let Some(warning) = release_warning(&records) {
                say(&warning);
            }
        }
        Ok(true)
    }

    fn keep_locks(&mut self, extra: Duration) {
        for record in &self.records[self.accepted..] {
            let is_refused = |refused: &TopicPartition| {
                refused.partition == record.partition && refused.topic == record.topic
            };
            if !self.refused.iter().any(is_refused) {
                record.keep_locked(self.max_poll_interval + extra);
            }
        }
    }
}
