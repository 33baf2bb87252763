//! [`ConsumedPartition`]: the unread records and the offsets of an assigned partition.

use std::collections::VecDeque;
use std::iter::Peekable;

use milena::ConsumerRecord;
use milena::consumer::OffsetAndMetadata;
use milena::engines::FetchedRecords;
use milena_core::consumer::{FetchedBatches, RecordOrigin, SparseResponses};

use crate::Offset;
use crate::statistics::Partition;
use crate::topic_partition_list::NO_OFFSET;

/// What a queue returns instead of a record.
pub(super) enum ReadStop {
    End(i32),
    Failed(milena::Error),
}

pub(super) type ReadResult = Result<ConsumerRecord, ReadStop>;
enum UnreadItem {
    Records(Box<UnreadFetch>),
    Stop(ReadStop),
}

struct UnreadFetch {
    fetched: FetchedBatches,
    /// The decoder, with its decompressed batch. None before the first read, and in a pause.
    records: Option<Peekable<FetchedRecords>>,
    from: i64,
    until: i64,
    bytes: usize,
}

impl UnreadFetch {
    fn records(&mut self) -> &mut Peekable<FetchedRecords> {
        self.records.get_or_insert_with(|| FetchedRecords::new(self.fetched.rest_from(self.from)).peekable())
    }
}

#[derive(Default)]
pub(super) struct ConsumedOffsets {
    /// The offset after the last record or marker that the program has passed.
    pub(super) position: Option<i64>,
    /// The origin of that record. An offset that the program stores as a number belongs to the same topic.
    pub(super) origin: RecordOrigin,
    pub(super) stored: Option<(OffsetAndMetadata, RecordOrigin)>,
    /// The last commit that was started.
    pub(super) last_sent: Option<(OffsetAndMetadata, RecordOrigin)>,
    /// The last successful commit.
    pub(super) committed: Option<i64>,
    /// The last stored offset that needs no commit.
    pub(super) settled: Option<i64>,
    /// Where the end of the partition was last reported.
    pub(super) end: Option<i64>,
}

impl ConsumedOffsets {
    /// Returns the stored offset if it needs a commit.
    pub(super) fn unsettled(&self) -> Option<&(OffsetAndMetadata, RecordOrigin)> {
        self.stored.as_ref().filter(|(stored, _)| Some(stored.offset) != self.settled)
    }

    /// Takes back a stored offset that may lie past the target of a seek, because the program wants those records again.
    pub(super) fn seek(&mut self, target: Offset) {
        (self.position, self.origin) = (None, RecordOrigin::default());
        // `commit_consumer_state` repeats the last commit, which may have failed or may still be in flight.
        self.last_sent.take_if(|(sent, _)| match target {
            Offset::Offset(offset) => offset < sent.offset,
            _ => target != Offset::End,
        });
        self.stored = self.stored.take().and_then(|(stored, origin)| match target {
            Offset::Offset(offset) if offset < stored.offset => {
                (self.committed < Some(offset)).then(|| (offset.into(), origin))
            }
            Offset::Offset(_) | Offset::End => Some((stored, origin)),
            _ => None,
        });
    }
}

pub(super) struct ConsumedPartition {
    /// The offset in the assignment.
    pub(super) start: Offset,
    pub(super) offsets: ConsumedOffsets,
    unread: VecDeque<UnreadItem>,
    pub(super) unread_bytes: usize,
    /// Whether fetching is paused until the program has read more.
    pub(super) is_throttled: bool,
    /// Whether the program has read a record since the last check.
    pub(super) was_read: bool,
    /// Whether it is in the list of the main queue.
    pub(super) is_listed: bool,
    /// The records and bytes that the program has read.
    totals: (u64, u64),
}

impl ConsumedPartition {
    pub(super) fn new(start: Offset) -> Self {
        let start = if start == Offset::Invalid { Offset::Stored } else { start };
        Self {
            start,
            offsets: ConsumedOffsets::default(),
            unread: VecDeque::new(),
            unread_bytes: 0,
            is_throttled: false,
            was_read: true,
            is_listed: false,
            totals: (0, 0),
        }
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    pub(super) fn push_records(&mut self, fetched: FetchedBatches) {
        let (from, until, bytes) = (fetched.from, fetched.next_offset, fetched.memory());
        self.unread_bytes += bytes;
        self.unread.push_back(UnreadItem::Records(Box::new(UnreadFetch {
            fetched,
            records: None,
            from,
            until,
            bytes,
        })));
    }

    pub(super) fn push_error(&mut self, error: milena::Error) {
        self.unread.push_back(UnreadItem::Stop(ReadStop::Failed(error)));
    }

    /// Reports the end of the partition, once for each offset.
    pub(super) fn push_end(&mut self, partition: i32, offset: i64) {
        if self.offsets.end.replace(offset) != Some(offset) {
            self.unread.push_back(UnreadItem::Stop(ReadStop::End(partition)));
        }
    }

    /// Takes the next record. After the last one of a fetch, the position passes the transaction markers behind it.
    pub(super) fn pop(&mut self, stores_offsets: bool) -> Option<ReadResult> {
        self.was_read = true;
        while let UnreadItem::Records(fetch) = self.unread.front_mut()? {
            let next = match fetch.records().next().transpose() {
                Ok(next) => next,
                Err(error) => {
                    // Milena's consumer has stopped at this record. Later ones would move the stored offset past it.
                    self.clear();
                    return Some(Err(ReadStop::Failed(error)));
                }
            };
            let mut leader_epoch = None;
            if let Some(record) = &next {
                (fetch.from, leader_epoch) = (record.offset + 1, record.leader_epoch);
                self.totals = (
                    self.totals.0 + 1,
                    self.totals.1 + record.value.as_ref().map_or(0, |value| value.len() as u64),
                );
            }
            let (mut position, origin) = (fetch.from, fetch.fetched.record_origin());
            if fetch.records().peek().is_none() {
                // The markers may be of a later leader.
                leader_epoch = leader_epoch.filter(|_| position == fetch.until);
                position = fetch.until;
                self.unread_bytes -= fetch.bytes;
                self.unread.pop_front();
            }
            (self.offsets.position, self.offsets.origin) = (Some(position), origin);
            if stores_offsets {
                self.offsets.stored =
                    Some((OffsetAndMetadata::from(position).leader_epoch(leader_epoch), origin));
            }
            if let Some(record) = next {
                return Some(Ok(record));
            }
        }
        let UnreadItem::Stop(stop) = self.unread.pop_front()? else { return None };
        Some(Err(stop))
    }

    fn fetches(&self) -> impl Iterator<Item = &UnreadFetch> {
        self.unread.iter().filter_map(|item| match item {
            UnreadItem::Records(fetch) => Some(&**fetch),
            UnreadItem::Stop(_) => None,
        })
    }

    pub(super) fn held_batches(&self) -> impl Iterator<Item = &FetchedBatches> {
        self.fetches().map(|fetch| &fetch.fetched)
    }

    /// Copies the unread records out of these responses.
    pub(super) fn release_responses(&mut self, sparse: &SparseResponses) {
        for item in &mut self.unread {
            if let UnreadItem::Records(fetch) = item
                && sparse.release(&mut fetch.fetched)
            {
                fetch.records = None;
            }
        }
    }

    /// Drops the decompressed batch. The next read decompresses it again.
    pub(super) fn close_decoder(&mut self) {
        if let Some(UnreadItem::Records(fetch)) = self.unread.front_mut() {
            fetch.records = None;
        }
    }

    /// Returns the unread part of the first fetch.
    pub(super) fn first_unread(&self) -> Option<FetchedBatches> {
        self.fetches().next().map(|fetch| fetch.fetched.rest_from(fetch.from))
    }

    /// Drops the unread records.
    pub(super) fn clear(&mut self) {
        (self.unread, self.unread_bytes, self.offsets.end) = Default::default();
    }

    /// `in_log` has the first offset of the log, the next one to fetch, and the end.
    pub(super) fn describe(&self, in_log: Option<[i64; 3]>, out: &mut Partition) {
        let ConsumedOffsets { position, committed, end, .. } = self.offsets;
        let stored = self.offsets.stored.as_ref().map(|(stored, _)| stored.offset);
        [out.app_offset, out.stored_offset, out.committed_offset, out.eof_offset] =
            [position, stored, committed, end].map(|offset| offset.unwrap_or(NO_OFFSET));
        out.desired = true;
        out.fetch_state = if in_log.is_some() { "active" } else { "offset-wait" }.to_owned();
        out.fetchq_cnt = self.fetches().map(|fetch| fetch.until - fetch.from).sum();
        out.fetchq_size = self.unread_bytes as u64;
        (out.rxmsgs, out.rxbytes) = self.totals;
        out.msgs = out.rxmsgs;
        if let Some([low, next, high]) = in_log {
            [out.lo_offset, out.next_offset, out.hi_offset, out.ls_offset] = [low, next, high, high];
            let unread_from = next - out.fetchq_cnt;
            [out.consumer_lag, out.consumer_lag_stored] =
                [committed, stored].map(|offset| (high - offset.unwrap_or(unread_from)).max(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored_at(offset: i64, committed: Option<i64>) -> ConsumedOffsets {
        let stored = Some((offset.into(), RecordOrigin::default()));
        ConsumedOffsets { position: Some(offset), stored, committed, ..Default::default() }
    }

    #[test]
    fn rdkafka_62_seek_never_raises_the_stored_offset() {
        for (target, committed, expected) in [
            (Offset::Offset(4), None, Some(4)),
            (Offset::Offset(4), Some(3), Some(4)),
            (Offset::Offset(4), Some(4), None),
            (Offset::Offset(4), Some(5), None),
            (Offset::Offset(6), Some(6), Some(6)),
            (Offset::Offset(9), None, Some(6)),
            (Offset::End, None, Some(6)),
            (Offset::Beginning, None, None),
        ] {
            let mut offsets = stored_at(6, committed);
            offsets.seek(target);
            let stored = offsets.stored.map(|(stored, _)| stored.offset);
            assert_eq!((stored, offsets.position), (expected, None), "{target:?}, {committed:?}");
        }
    }

    #[test]
    fn rdkafka_62_seek_back_forgets_a_later_commit() {
        for (target, is_kept) in [
            (Offset::Offset(5), false),
            (Offset::Beginning, false),
            (Offset::Offset(6), true),
            (Offset::End, true),
        ] {
            let mut offsets = stored_at(6, None);
            offsets.last_sent = Some((6.into(), RecordOrigin::default()));
            offsets.seek(target);
            assert_eq!(offsets.last_sent.is_some(), is_kept, "{target:?}");
        }
    }

    #[test]
    fn end_is_reported_once_for_each_offset() {
        let mut partition = ConsumedPartition::new(Offset::Invalid);
        assert_eq!(partition.start, Offset::Stored);
        for (offset, is_reported) in [(5, true), (5, false), (6, true)] {
            partition.push_end(2, offset);
            assert_eq!(partition.has_unread(), is_reported);
            assert_eq!(matches!(partition.pop(true), Some(Err(ReadStop::End(2)))), is_reported);
        }
    }

    /// Reads a batch of three records with values of four bytes, and a transaction marker.
    #[tokio::test]
    async fn offsets_and_totals_follow_the_reads() -> Result<(), Box<dyn std::error::Error>> {
        let cluster = milena_broker::EmbeddedCluster::builder().memory().start().await?;
        cluster.create_topic("t", 1, 1).await?;
        let producer = milena::Producer::builder(cluster.bootstrap()).set("linger.ms", "60000");
        let mut producer = producer.transactional("x").build().await?;
        let mut transaction = producer.begin().await?;
        for _ in 0..3 {
            transaction.send(milena::Record::to("t").value("four")).await?;
        }
        transaction.commit().await?;
        let consumer = milena::Consumer::builder(cluster.bootstrap()).group("g");
        let mut consumer = consumer.set("isolation.level", "read_committed").build()?;
        consumer.assign([(milena::TopicPartition::new("t", 0), milena::consumer::StartAt::Beginning)])?;
        let control = consumer.control();
        let group = milena::engines::group_core(&control);
        group.begin_poll(None);
        let event = std::future::poll_fn(|cx| group.poll_event(cx, milena::engines::now(&control))).await;
        let Some(milena_core::consumer::group::GroupEvent::Fetched(Ok(fetched))) = event else {
            panic!("no records")
        };

        let mut partition = ConsumedPartition::new(Offset::Beginning);
        partition.push_records(fetched);
        let memory = partition.held_batches().map(FetchedBatches::memory).sum::<usize>() as u64;
        assert!(memory > 0);
        for (read, position, unread, bytes) in [(1, 1, 3, memory), (2, 2, 2, memory), (3, 4, 0, 0)] {
            assert!(matches!(partition.pop(true), Some(Ok(record)) if record.offset + 1 == read as i64));
            partition.close_decoder();
            assert!(partition.fetches().all(|fetch| fetch.records.is_none()));
            assert_eq!(partition.first_unread().map(|rest| rest.from), (unread > 0).then_some(position));
            let stored = partition.offsets.stored.as_ref().map(|(stored, _)| stored.leader_epoch);
            assert_eq!(stored, Some((unread > 0).then_some(0)), "the marker may be of another leader");
            let mut out = Partition::default();
            partition.describe(Some([0, 4, 10]), &mut out);
            assert_eq!((out.app_offset, out.stored_offset, out.fetchq_cnt), (position, position, unread));
            assert_eq!((out.rxmsgs, out.rxbytes, out.fetchq_size), (read, 4 * read, bytes));
            assert_eq!([out.consumer_lag, out.consumer_lag_stored], [10 - position; 2]);
        }
        Ok(())
    }

    #[test]
    fn error_is_returned_after_the_items_before_it() {
        let mut partition = ConsumedPartition::new(Offset::Beginning);
        partition.push_end(0, 5);
        partition.push_error(milena::Error::other("failed"));
        let items = [(); 3].map(|()| partition.pop(true));
        assert!(matches!(items, [Some(Err(ReadStop::End(0))), Some(Err(ReadStop::Failed(_))), None]));
    }
}
