//! [`SentRecords`]: the records that Milena's producer has, in order for each partition.
//!
//! Only the first record of each partition is polled. So a record needs no task, and a slow
//! partition does not delay the others.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use milena::{Delivery, ErrorKind, TopicPartition};

use super::retained::{DeliveryReport, RetainedRecord};
use crate::Statistics;
use crate::client::EventQueue;
use crate::error::{RDKafkaErrorCode, code_of};
use crate::topic_partition_list::NO_OFFSET;

/// The most reports that are taken under one lock.
pub(super) const REPORTS_MAX: usize = 512;

/// The index of a partition in [`SentRecords`].
#[derive(Clone, Copy)]
pub(super) struct SentPartitionId(usize);

#[derive(Default)]
pub(super) struct SentRecords {
    partitions: Vec<SentPartition>,
    /// The partitions with records. They take turns.
    active: VecDeque<SentPartitionId>,
}

struct SentPartition {
    name: TopicPartition,
    records: VecDeque<(Delivery, RetainedRecord)>,
    block: BytesMut,
    totals: DeliveryTotals,
}

#[derive(Default)]
struct DeliveryTotals {
    records: u64,
    bytes: u64,
    errors: u64,
}

impl SentRecords {
    pub(super) fn add_partition(&mut self, name: TopicPartition) -> SentPartitionId {
        self.partitions.push(SentPartition {
            name,
            records: VecDeque::new(),
            block: BytesMut::new(),
            totals: DeliveryTotals::default(),
        });
        SentPartitionId(self.partitions.len() - 1)
    }

    /// Adds a record. `retain` gets the partition's block and its number of records.
    pub(super) fn push(
        &mut self,
        id: SentPartitionId,
        mut delivery: Delivery,
        polls: &Waker,
        retain: impl FnOnce(&mut BytesMut, usize) -> RetainedRecord,
    ) {
        let SentPartition { records, block, .. } = &mut self.partitions[id.0];
        if records.is_empty() {
            self.active.push_back(id);

            // Poll the first record once. That registers the waker, so its result will wake the
            // program's polls.
            if Pin::new(&mut delivery).poll(&mut Context::from_waker(polls)).is_ready() {
                polls.wake_by_ref();
            }
        }

        records.push_back((delivery, retain(block, records.len())));
    }

    /// Takes records that have a result, until there are [`REPORTS_MAX`] reports.
    pub(super) fn take_completed(
        &mut self,
        polls: &Waker,
        events: &EventQueue,
        reports: &mut Vec<DeliveryReport>,
    ) {
        for _ in 0..self.active.len() {
            let Some(id) = self.active.pop_front_if(|_| reports.len() < REPORTS_MAX) else {
                return;
            };
            let partition = &mut self.partitions[id.0];

            let mut last_error = None;
            while reports.len() < REPORTS_MAX
                && let Some(report) = partition.pop(polls, &mut last_error)
            {
                reports.push(report);
            }
            if let Some(error) = last_error
                && error.kind() != ErrorKind::Closed
            {
                events.report_and_get_code(error);
            }

            if partition.records.is_empty() {
                // An idle partition gives its memory back.
                partition.records = VecDeque::new();
                partition.block = BytesMut::new();
            } else {
                self.active.push_back(id);
            }
        }
    }

    /// Takes the records that were sent at least once, or all records, without waiting for their
    /// results.
    pub(super) fn purge(&mut self, includes_unsent: bool, reports: &mut Vec<DeliveryReport>) {
        self.active.retain(|id| {
            let partition = &mut self.partitions[id.0];
            while let Some((delivery, _)) = partition.records.front()
                && (includes_unsent || delivery.attempts() > 0)
            {
                let report = partition.pop(Waker::noop(), &mut None).or_else(|| {
                    // The record has no result yet, so the Sender still has it and may send it.
                    // Report it as in flight, even if it has not been sent so far.
                    let (_, record) = partition.records.pop_front()?;
                    Some(partition.failure(RDKafkaErrorCode::PurgeInflight, record))
                });
                reports.extend(report);
            }

            !partition.records.is_empty()
        });
    }

    pub(super) fn describe(&self, statistics: &mut Statistics) {
        for SentPartition { name, records, totals, .. } in &self.partitions {
            statistics.txmsgs += totals.records as i64;
            statistics.txmsg_bytes += totals.bytes as i64;

            let Some(partition) = statistics.partition_mut(name) else { continue };
            let in_flight = records.partition_point(|(delivery, _)| delivery.attempts() > 0);
            partition.msgs_inflight = in_flight as i64;
            partition.msgq_cnt = (records.len() - in_flight) as i64;
            partition.msgq_bytes =
                records.range(in_flight..).map(|(_, record)| record.size() as u64).sum();

            partition.txmsgs = totals.records;
            partition.txbytes = totals.bytes;
            partition.msgs = totals.records + totals.errors + records.len() as u64;

            let leader = partition.leader;
            if let Some(broker) =
                statistics.brokers.values_mut().find(|broker| broker.nodeid == leader)
            {
                broker.waitresp_msg_cnt += in_flight as i64;
            }
        }
    }
}

impl SentPartition {
    /// Takes the first record if it has a result. Otherwise the result will wake `polls`.
    fn pop(
        &mut self,
        polls: &Waker,
        last_error: &mut Option<milena::Error>,
    ) -> Option<DeliveryReport> {
        let (first, _) = self.records.front_mut()?;
        let Poll::Ready(result) = Pin::new(first).poll(&mut Context::from_waker(polls)) else {
            return None;
        };
        let (delivery, mut record) = self.records.pop_front()?;

        let code = match result {
            Ok(written) => {
                self.totals.records += 1;
                self.totals.bytes += record.size() as u64;
                record.timestamp = written.timestamp;
                record.timestamp_type = written.timestamp_type;
                return Some(DeliveryReport {
                    topic: written.topic,
                    partition: written.partition,
                    offset: Ok(written.offset.unwrap_or(NO_OFFSET)),
                    record,
                });
            }
            Err(error) => delivery_code(last_error.insert(error), &delivery),
        };
        Some(self.failure(code, record))
    }

    fn failure(&mut self, code: RDKafkaErrorCode, record: RetainedRecord) -> DeliveryReport {
        self.totals.errors += 1;
        DeliveryReport {
            topic: Arc::clone(&self.name.topic),
            partition: self.name.partition,
            offset: Err(code),
            record,
        }
    }
}

fn delivery_code(error: &milena::Error, delivery: &Delivery) -> RDKafkaErrorCode {
    match error.kind() {
        ErrorKind::Timeout if error.code().is_none() => RDKafkaErrorCode::MessageTimedOut,
        ErrorKind::Closed | ErrorKind::Aborted => purge_code(delivery),
        _ => code_of(error),
    }
}

/// Tells the program whether a purged record may have been written: only `PurgeInflight` may.
fn purge_code(delivery: &Delivery) -> RDKafkaErrorCode {
    if delivery.attempts() == 0 {
        RDKafkaErrorCode::PurgeQueue
    } else {
        RDKafkaErrorCode::PurgeInflight
    }
}
