//! Follows a topic. If the topic is too busy, it reads and sends only samples.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena::TopicPartition;
use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::access::{MAX_PROGRESS_PARTITIONS, Selection, offsets_at, read_from, size_of_record};
use super::decoding::RecordDecoder;
use crate::app::App;
use crate::app::place::{Place, ReadDirection};
use crate::app::topic_stats::known_offsets;
use crate::http::{ApiError, ApiResult, BodySender};

const LONG_POLL_MS: u32 = 500;
/// The limits below are for this interval.
const INTERVAL: Duration = Duration::from_secs(1);
const MAX_ROWS: usize = 200;
const MAX_BYTES: usize = 4 << 20;

/// The next offset of each partition, or its end if its leader has not answered yet.
type Positions = BTreeMap<TopicPartition, StartAt>;

#[derive(Default, Serialize)]
struct FollowProgress {
    read: i64,
    found: usize,
    /// The records of which only the raw bytes were searched.
    undecoded: usize,
    sampled: bool,
    /// The failure of the schema registry at the last record.
    registry_error: Option<String>,
    next: Option<String>,
}

/// Reads from `place`, and in the other partitions from their end.
pub(super) async fn follow(
    app: &App,
    selection: &Selection,
    place: &Place,
    out: &BodySender,
) -> ApiResult<()> {
    let mut consumer = app.config.isolated_consumer(LONG_POLL_MS, selection.is_committed_only)?;
    let all = selection.partitions.iter().chain(&selection.unavailable);

    // The first line of the response promises that all later records will follow, so look up the
    // end offsets before sending it.
    let ends = offsets_at(&consumer, &selection.partitions, StartAt::End).await?;
    let start_of = |partition| match (place.start_of(partition), ends.get(&partition)) {
        (Some(StartAt::Offset(offset)), end) => {
            StartAt::Offset(end.map_or(offset, |end| offset.min(*end)))
        }
        (_, end) => end.copied().map_or(StartAt::End, StartAt::Offset),
    };
    let mut positions: Positions = all.map(|id| (id.clone(), start_of(id.partition))).collect();
    read_from(&mut consumer, positions.clone())?;

    let mut progress =
        FollowProgress { next: format_place(app, &positions), ..FollowProgress::default() };
    let mut decoder = RecordDecoder::new(app);
    loop {
        out.send_line(json!({ "progress": progress })).await?;

        let ends_at = Instant::now() + INTERVAL;
        let read_before = progress.read;
        let mut rows = 0;
        let mut bytes = 0;
        'interval: while Instant::now() < ends_at {
            let Ok(polled) = timeout_at(ends_at, consumer.poll()).await else { break };
            let records =
                polled?.ok_or_else(|| ApiError::unavailable("the consumer was closed"))?;
            let partition = TopicPartition::new(Arc::clone(&selection.topic), records.partition);

            for record in &records {
                let record = record?;
                // The budget of this interval is used up. Stop fetching until the interval ends,
                // and then skip ahead, so that the page stays near the end of the topic.
                if rows == MAX_ROWS || bytes >= MAX_BYTES {
                    positions.insert(partition, StartAt::Offset(record.offset));
                    read_from(&mut consumer, [])?;
                    sleep_until(ends_at).await;
                    progress.sampled |=
                        skip_to_newest(app, &mut positions, progress.read - read_before).await;
                    read_from(&mut consumer, positions.clone())?;
                    break 'interval;
                }

                loop {
                    decoder.decode(&record).await;
                    progress.registry_error = decoder.outage().map(str::to_owned);
                    if !selection.is_blocked(&decoder) {
                        break;
                    }
                    // The search waits at this record until the registry is back.
                    out.send_line(json!({ "progress": progress })).await?;
                    sleep(INTERVAL).await;
                }

                progress.read += 1;
                progress.undecoded += usize::from(decoder.is_undecoded());
                bytes += size_of_record(&record);
                if let Some(line) = selection.row_of(&record, &decoder) {
                    rows += 1;
                    out.send(line.into()).await?;
                }
            }

            positions.insert(partition, StartAt::Offset(records.next_offset));
            tokio::task::yield_now().await;
        }

        progress.found += rows;
        if selection.is_whole_topic && add_new_partitions(app, &selection.topic, &mut positions) {
            read_from(&mut consumer, positions.clone())?;
        }

        // Long positions are stored in a bounded cache. Saving one for each line would evict those
        // that are still needed.
        progress.next = if positions.len() <= MAX_PROGRESS_PARTITIONS {
            format_place(app, &positions)
        } else {
            None
        };
    }
}

/// Adds the partitions that were added to the topic since the request began. Returns whether there
/// were any.
fn add_new_partitions(app: &App, topic: &Arc<str>, positions: &mut Positions) -> bool {
    let known = positions.len();
    let count = app.cluster.latest().topic(topic).map_or(0, |topic| topic.partitions.len());
    positions.extend(
        (known..count)
            .map(|id| (TopicPartition::new(Arc::clone(topic), id as i32), StartAt::Offset(0))),
    );
    known < count
}

fn format_place(app: &App, positions: &Positions) -> Option<String> {
    let known = positions.iter().filter(|(_, start)| **start != StartAt::End);
    app.records
        .places
        .format(ReadDirection::Forward, known.map(|(id, start)| (id.partition, *start)))
}

/// Moves the positions forward until about `count` records are left to read in all partitions
/// together. `count` is the number that fitted into the last interval. Returns whether any record
/// was skipped.
async fn skip_to_newest(app: &App, positions: &mut Positions, count: i64) -> bool {
    let known: Vec<_> = positions
        .iter()
        .filter(|(_, start)| **start != StartAt::End)
        .map(|(id, _)| id.clone())
        .collect();
    let ends = known_offsets(&app.admin, &known, OffsetSpec::Latest).await;

    let mut unread = Vec::new();
    for (id, start) in positions {
        if let (StartAt::Offset(offset), Some(&end)) = (start, ends.get(id))
            && *offset < end
        {
            unread.push((offset, end));
        }
    }

    let share = (count / unread.len().max(1) as i64).max(1);
    let mut has_skipped = false;
    for (offset, end) in unread {
        has_skipped |= *offset < end - share;
        *offset = (end - share).max(*offset);
    }
    has_skipped
}
