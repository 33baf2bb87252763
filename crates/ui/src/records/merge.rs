//! [`Merge`]: decides which offsets to read next, and merges the rows of all partitions by time. It
//! does no I/O.
//!
//! Kafka can only read forward, so a backward scan reads blocks of offsets, each one before the
//! previous one. The first block has one record, and later ones grow. That way, a topic with large
//! values is not read far ahead, while the gaps of a compacted topic take only a few fetches. The
//! rows of one partition always keep the order of their offsets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use crate::app::place::ReadDirection;
use crate::app::sum_offsets;

/// A block is at most this many times as long as the previous one of its partition.
const GROWTH: i64 = 8;
/// The target size of all blocks that are read at the same time.
pub(super) const ROUND_BYTES: usize = 4 << 20;
const MAX_BLOCKS: usize = 128;

/// A record that matches.
pub(super) struct FoundRow {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) line: String,
}

/// Offsets of one partition, and what was found in them.
pub(super) struct Block {
    pub(super) offsets: Range<i64>,
    direction: ReadDirection,
    limit: usize,
    /// By offset.
    rows: VecDeque<FoundRow>,
    pub(super) records: usize,
    bytes: usize,
    /// The timestamp of the record that is next to the unread offsets.
    edge_timestamp: Option<i64>,
}

impl Block {
    /// Adds the next record. `line` is its row if it matches. The block shrinks so that it has at
    /// most `limit` rows.
    pub(super) fn add(&mut self, offset: i64, timestamp: i64, bytes: usize, line: Option<String>) {
        self.records += 1;
        self.bytes += bytes;
        if self.direction == ReadDirection::Forward || self.edge_timestamp.is_none() {
            self.edge_timestamp = Some(timestamp);
        }

        self.rows.extend(line.map(|line| FoundRow { offset, timestamp, line }));

        // Going forward, the block ends at its last wanted row. Going backward, the newest rows are
        // wanted, so drop the oldest, whose offset becomes unread again.
        if self.direction == ReadDirection::Forward && self.rows.len() == self.limit {
            self.offsets.end = offset + 1;
        } else if self.rows.len() > self.limit
            && let Some(dropped) = self.rows.pop_front()
        {
            self.offsets.start = dropped.offset + 1;
            self.edge_timestamp = Some(dropped.timestamp);
        }
    }
}

struct PartitionScan {
    unread: Range<i64>,
    /// In the direction of the scan.
    rows: VecDeque<FoundRow>,
    edge_timestamp: Option<i64>,
    last_length: i64,
    last_bytes: usize,
}

pub(super) struct Merge {
    direction: ReadDirection,
    /// The rows that are still wanted.
    limit: usize,
    partitions: BTreeMap<i32, PartitionScan>,
    /// The partitions with rows, by the rank of their first row.
    ready: BTreeSet<(i128, i32)>,
    /// The other partitions with unread offsets, by the rank of their `edge_timestamp`.
    due: BTreeSet<(i128, i32)>,
    held_bytes: usize,
}

impl Merge {
    pub(super) fn new(
        direction: ReadDirection,
        limit: usize,
        unread: impl IntoIterator<Item = (i32, Range<i64>)>,
    ) -> Self {
        let mut merge = Self {
            direction,
            limit,
            partitions: BTreeMap::new(),
            ready: BTreeSet::new(),
            due: BTreeSet::new(),
            held_bytes: 0,
        };

        for (id, unread) in unread {
            merge.insert(
                id,
                PartitionScan {
                    unread,
                    rows: VecDeque::new(),
                    edge_timestamp: None,
                    last_length: 0,
                    last_bytes: 0,
                },
            );
        }
        merge
    }

    /// Returns the blocks to read next, by partition.
    pub(super) fn plan(&self) -> BTreeMap<i32, Block> {
        let share = ROUND_BYTES / self.due.len().clamp(1, MAX_BLOCKS);
        let blocks = self.due.iter().take(MAX_BLOCKS).map(|(_, id)| {
            let PartitionScan { unread, last_length, last_bytes, .. } = &self.partitions[id];

            // Estimate from the last block how many offsets fit into this partition's share.
            let fitting = last_length.saturating_mul(share as i64) / (*last_bytes).max(1) as i64;
            let length =
                fitting.min(last_length.saturating_mul(GROWTH)).clamp(1, unread.end - unread.start);

            let offsets = match self.direction {
                ReadDirection::Backward => unread.end - length..unread.end,
                ReadDirection::Forward => unread.start..unread.start + length,
            };

            let block = Block {
                offsets,
                direction: self.direction,
                limit: self.limit,
                rows: VecDeque::new(),
                records: 0,
                bytes: 0,
                edge_timestamp: None,
            };
            (*id, block)
        });
        blocks.collect()
    }

    /// Takes a block that was read to its end. The partition has no record from there up to
    /// `next_offset`.
    pub(super) fn complete(&mut self, id: i32, block: Block, next_offset: i64) {
        let Some(mut scan) = self.partitions.remove(&id) else { return };
        self.due.remove(&(self.rank(scan.edge_timestamp), id));
        self.held_bytes += block.rows.iter().map(|row| row.line.len()).sum::<usize>();

        scan.edge_timestamp = block.edge_timestamp.or(scan.edge_timestamp);
        scan.last_length = block.offsets.end - block.offsets.start;
        scan.last_bytes = block.bytes;

        match self.direction {
            ReadDirection::Backward => {
                scan.unread.end = block.offsets.start;
                scan.rows = block.rows.into_iter().rev().collect();
            }
            ReadDirection::Forward => {
                scan.unread.start = next_offset;
                scan.rows = block.rows;
            }
        }
        self.insert(id, scan);
    }

    /// Returns the next row, unless an unread record may come before it.
    pub(super) fn pop(&mut self) -> Option<FoundRow> {
        let (rank, _) = self.ready.first()?;
        if self.due.first().is_some_and(|(unread, _)| unread < rank) {
            None
        } else {
            self.pop_any()
        }
    }

    /// Returns the next row of those that were found, when the scan has to stop.
    pub(super) fn pop_any(&mut self) -> Option<FoundRow> {
        if self.is_full() {
            return None;
        }

        let (_, id) = self.ready.pop_first()?;
        let mut scan = self.partitions.remove(&id)?;
        let row = scan.rows.pop_front()?;
        self.insert(id, scan);

        self.limit -= 1;
        self.held_bytes -= row.line.len();
        Some(row)
    }

    pub(super) fn is_full(&self) -> bool {
        self.limit == 0
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Returns the time up to which all partitions were searched. `None` before each was read once,
    /// and at the end.
    pub(super) fn reached_timestamp(&self) -> Option<i64> {
        let (_, id) = self.ready.first().into_iter().chain(self.due.first()).min()?;
        let scan = &self.partitions[id];
        scan.rows.front().map(|row| row.timestamp).or(scan.edge_timestamp)
    }

    /// Returns the number of offsets that are left to scan from the [`place`](Self::place) on.
    pub(super) fn remaining(&self) -> i64 {
        let scans = self.place().zip(self.partitions.values());
        let lengths = scans.map(|((_, at), scan)| match self.direction {
            ReadDirection::Backward => at - scan.unread.start,
            ReadDirection::Forward => scan.unread.end - at,
        });
        sum_offsets(lengths)
    }

    /// Returns the offsets from which another scan returns the remaining rows.
    pub(super) fn place(&self) -> impl Iterator<Item = (i32, i64)> {
        self.partitions.iter().map(|(id, scan)| match self.direction {
            ReadDirection::Backward => {
                (*id, scan.rows.front().map_or(scan.unread.end, |row| row.offset + 1))
            }
            ReadDirection::Forward => {
                (*id, scan.rows.front().map_or(scan.unread.start, |row| row.offset))
            }
        })
    }

    fn insert(&mut self, id: i32, scan: PartitionScan) {
        match scan.rows.front() {
            Some(row) => self.ready.insert((self.rank(Some(row.timestamp)), id)),
            None if scan.unread.is_empty() => return,
            None => self.due.insert((self.rank(scan.edge_timestamp), id)),
        };
        self.partitions.insert(id, scan);
    }

    /// Orders timestamps in the direction of the scan, lowest rank first. A partition without a
    /// timestamp was not read yet and could have the next row, so it ranks before all others.
    fn rank(&self, timestamp: Option<i64>) -> i128 {
        let sign = if self.direction == ReadDirection::Backward { -1 } else { 1 };
        timestamp.map_or(i128::MIN, |timestamp| sign * i128::from(timestamp))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: i64 = 1_000_000_000;

    /// Reads all pages of logs whose timestamps are their offsets. Returns the even offsets, and
    /// the number of rounds.
    fn read_all(logs: &[Vec<i64>], direction: ReadDirection, limit: usize) -> (Vec<i64>, usize) {
        let mut found = Vec::new();
        let mut rounds = 0;
        let mut merge = Merge::new(direction, limit, (0..logs.len() as i32).map(|id| (id, 0..END)));
        while !merge.is_at_end() {
            rounds += 1;
            for (id, mut block) in merge.plan() {
                let log = &logs[id as usize];
                let start = block.offsets.start;
                for &offset in log {
                    if (start..block.offsets.end).contains(&offset) {
                        block.add(offset, offset, 100, (offset % 2 == 0).then(String::new));
                    }
                }
                let next = log.iter().copied().find(|offset| *offset >= block.offsets.end);
                merge.complete(id, block, next.unwrap_or(END));
            }
            found.extend(std::iter::from_fn(|| merge.pop()).map(|row| row.offset));
            if merge.is_full() {
                let unread = |(id, at)| {
                    (id, if direction == ReadDirection::Forward { at..END } else { 0..at })
                };
                merge = Merge::new(direction, limit, merge.place().map(unread).collect::<Vec<_>>());
            }
        }
        (found, rounds)
    }

    #[test]
    fn pages_have_each_match_once_and_in_order() {
        let logs =
            [(0..500).step_by(3).collect(), (200..260).collect(), Vec::new(), vec![4, 9_000]];
        let mut even: Vec<i64> =
            logs.concat().into_iter().filter(|offset| offset % 2 == 0).collect();
        even.sort_unstable();
        for limit in [1, 7, 50] {
            assert_eq!(read_all(&logs, ReadDirection::Forward, limit).0, even);
            assert!(read_all(&logs, ReadDirection::Backward, limit).0.iter().rev().eq(&even));
        }
    }

    #[test]
    fn ui_03_gaps_take_few_fetches() {
        let logs = [vec![END / 2, END - 2]];
        assert_eq!(read_all(&logs, ReadDirection::Forward, 50), (logs[0].clone(), 3));
        assert!(read_all(&logs, ReadDirection::Backward, 50).1 <= 12);
    }

    #[test]
    fn huge_offsets_do_not_overflow_the_rest() {
        let merge = Merge::new(ReadDirection::Backward, 50, [(0, 0..i64::MAX), (1, 0..i64::MAX)]);
        assert_eq!(merge.remaining(), i64::MAX);
    }

    #[test]
    fn ui_02_empty_partitions_need_no_fetch() {
        assert!(Merge::new(ReadDirection::Backward, 50, [(0, 0..0), (1, 7..7)]).is_at_end());
    }

    #[test]
    fn ui_06_blocks_of_large_values_stay_small() {
        let mut merge = Merge::new(ReadDirection::Backward, 50, [(0, 0..100)]);
        let (id, mut block) = merge.plan().pop_first().unwrap();
        block.add(99, 0, ROUND_BYTES / 2, None);
        merge.complete(id, block, 100);
        assert_eq!(merge.plan()[&0].offsets, 97..99);
    }
}
