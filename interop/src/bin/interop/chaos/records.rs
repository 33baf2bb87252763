//! Sends records, and compares the acknowledged ones with the content of the topics. Uses only the public API of the
//! client and the brokers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use milena::consumer::StartAt;
use milena::{Consumer, Delivery, Producer, Record, TopicPartition};
use tokio::sync::watch;

use super::Error;
use super::availability::ProbeTotals;

/// The timeout for operations after all faults have ended.
pub(crate) const LIMIT: Duration = Duration::from_secs(180);

/// The maximum number of deliveries before a sender waits for the oldest one.
const WINDOW: usize = 20_000;
/// The number of records to send before the results are checked again.
const SENDS_PER_CHECK: u64 = 64;
const VALUE_LEN: usize = 64;

/// The records that one producer has sent to one partition.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    count: u64,
    acknowledged: u64,
    /// The failed records. The broker may have written some of them.
    failed: BTreeSet<u64>,
    last_error: Option<String>,
    last_offset: Option<i64>,
}

/// The totals of one or more rounds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) faults: u64,
    pub(crate) sent: u64,
    pub(crate) acknowledged: u64,
    pub(crate) failed: u64,
    pub(crate) read: u64,
    pub(crate) probes: ProbeTotals,
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.faults += other.faults;
        self.sent += other.sent;
        self.acknowledged += other.acknowledged;
        self.failed += other.failed;
        self.read += other.read;
        self.probes += other.probes;
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, sent, acknowledged, failed, read, probes } = self;
        write!(
            f,
            "{faults} faults, {sent} sent, {acknowledged} acknowledged, {failed} failed, {read} read back; \
             healthy brokers took {} probes, the slowest in {:.0?}",
            probes.served, probes.slowest
        )
    }
}

/// Sends numbers to a partition at full speed until `stop` is set, and then waits for all results.
pub(crate) async fn send(
    producer: Arc<Producer>,
    id: u32,
    topic: String,
    partition: i32,
    mut stop: watch::Receiver<bool>,
) -> Result<Sent, Error> {
    let mut sent = Sent::default();
    let mut under_way: VecDeque<(u64, Delivery)> = VecDeque::new();
    let mut value = [b'.'; VALUE_LEN];
    value[..4].copy_from_slice(&id.to_be_bytes());
    while !*stop.borrow_and_update() {
        value[4..12].copy_from_slice(&sent.count.to_be_bytes());
        let record = Record::to(&topic).partition(partition).value(&value);
        let delivery = tokio::time::timeout(LIMIT, producer.send(record)).await??;
        under_way.push_back((sent.count, delivery));
        sent.count += 1;
        if sent.count.is_multiple_of(SENDS_PER_CHECK) {
            while let Some((number, delivery)) = under_way.front_mut()
                && let Some(outcome) = delivery.result()
            {
                sent.note(*number, outcome)?;
                under_way.pop_front();
            }
            // `send` rarely waits, so let the other tasks run.
            tokio::task::yield_now().await;
        }
        if under_way.len() >= WINDOW
            && let Some((number, delivery)) = under_way.pop_front()
        {
            sent.note(number, tokio::time::timeout(LIMIT, delivery).await?)?;
        }
    }
    for (number, delivery) in under_way {
        sent.note(number, tokio::time::timeout(LIMIT, delivery).await?)?;
    }
    Ok(sent)
}

impl Sent {
    fn note(
        &mut self,
        number: u64,
        outcome: milena::Result<milena::producer::RecordMetadata>,
    ) -> Result<(), Error> {
        match outcome {
            Ok(metadata) => {
                self.acknowledged += 1;
                if let Some(offset) = metadata.offset {
                    if self.last_offset.is_some_and(|last| last >= offset) {
                        return Err(format!(
                            "record {number} was acknowledged at {offset}, behind {:?}",
                            self.last_offset
                        )
                        .into());
                    }
                    self.last_offset = Some(offset);
                }
            }
            Err(error) => {
                self.failed.insert(number);
                self.last_error = Some(error.to_string());
            }
        }
        Ok(())
    }

    pub(crate) fn totals(&self) -> Totals {
        Totals {
            sent: self.count,
            acknowledged: self.acknowledged,
            failed: self.failed.len() as u64,
            ..Totals::default()
        }
    }

    pub(crate) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }
}

/// Reads a partition from its beginning, and compares it with the results of the producers. Returns the number of records.
pub(crate) async fn check(
    bootstrap: &str,
    topic: &str,
    partition: i32,
    sent: &BTreeMap<u32, Sent>,
) -> Result<u64, Error> {
    let mut consumer = Consumer::builder(bootstrap).build()?;
    let place = TopicPartition::new(topic, partition);
    let end = consumer.offsets_for([(place.clone(), StartAt::End)]).await?[&place];
    consumer.assign([(place, StartAt::Beginning)])?;
    let mut next: BTreeMap<u32, u64> = sent.keys().map(|id| (*id, 0)).collect();
    let (mut read, mut offset) = (0, 0);
    while offset < end {
        let fetched = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
        for record in &fetched {
            let record = record?;
            offset = record.offset + 1;
            read += 1;
            let (id, number) = parse(record.value.as_deref()).ok_or("a record that no producer has sent")?;
            let (Some(expected), Some(sent)) = (next.get_mut(&id), sent.get(&id)) else {
                return Err(format!("a record of producer {id}, which there is not").into());
            };
            let place =
                format!("{topic}-{partition}, offset {}: producer {id}'s record {number}", record.offset);
            if number < *expected {
                return Err(format!("{place} comes twice or too late: {expected} was due").into());
            }
            if let Some(lost) = (*expected..number).find(|number| !sent.failed.contains(number)) {
                return Err(format!("{place}: {lost} was acknowledged and is not there").into());
            }
            *expected = number + 1;
        }
    }
    consumer.close().await;
    for (id, sent) in sent {
        if let Some(lost) = (next[id]..sent.count).find(|number| !sent.failed.contains(number)) {
            return Err(format!("{topic}-{partition} ends before producer {id}'s record {lost}").into());
        }
    }
    Ok(read)
}

fn parse(value: Option<&[u8]>) -> Option<(u32, u64)> {
    let (id, rest) = value?.split_first_chunk::<4>()?;
    Some((u32::from_be_bytes(*id), u64::from_be_bytes(*rest.first_chunk::<8>()?)))
}
