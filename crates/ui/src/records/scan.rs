//! Builds a list of records. It reads forward or backward from a position until it has enough rows,
//! or has used its budget.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::response::Response;
use milena::consumer::StartAt;
use milena::{Consumer, ConsumerRecords, TopicPartition};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::access::{
    Availability, MAX_PROGRESS_PARTITIONS, SHORT_POLL_MS, Selection, offsets_at, offsets_of_place,
    read_from, size_of_record, split_by_availability,
};
use super::decoding::RecordDecoder;
use super::follow::follow;
use super::merge::{Block, FoundRow, Merge, ROUND_BYTES};
use super::search::Search;
use crate::app::place::{Place, ReadDirection};
use crate::app::{App, AppState, millis, sum_offsets};
use crate::http::{ApiError, ApiResult, BodySender, stream};
use crate::topics::find_topic;

const JSON_LINES: &str = "application/x-ndjson";
const DEFAULT_ROWS: usize = 50;
const MAX_ROWS: usize = 200;
const TIME_BUDGET: Duration = Duration::from_secs(10);
/// If the time budget runs out after this long without a response, the scan is reported as stopped
/// by unresponsive brokers.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
const BROWSE_BYTES: usize = 16 << 20;
const SEARCH_BYTES: usize = 256 << 20;
/// The limit for rows that wait for their turn. Only thousands of partitions reach it.
const MAX_HELD_BYTES: usize = 4 << 20;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
const MAX_NAMED_PARTITIONS: usize = 5;

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct ListParams {
    from: String,
    /// With `from=follow`: the `next` of an earlier response.
    resume: String,
    partition: Option<i32>,
    committed: bool,
    q: String,
    /// Whether upper and lower case differ.
    case: bool,
    cols: String,
    limit: Option<usize>,
}

pub(crate) async fn list(
    State(app): AppState,
    Path(topic): Path<String>,
    Query(params): Query<ListParams>,
) -> ApiResult<Response> {
    let search = Search::parse(&params.q, !params.case).map_err(ApiError::invalid)?;
    let topic = find_topic(&app, &topic).await?;
    if app.cluster.latest().outage.is_some() {
        return Err(ApiError::unavailable("no broker answers"));
    }

    let chosen = match params.partition {
        Some(id) => std::slice::from_ref(topic.partition(id).ok_or_else(|| {
            ApiError::not_found(&format!("partition {id} in topic {}", topic.name))
        })?),
        None => &topic.partitions[..],
    };
    let Availability { available, unavailable } = split_by_availability(&app, chosen).await?;
    let selection = Selection {
        topic: Arc::clone(&topic.name),
        partitions: available,
        unavailable,
        is_whole_topic: params.partition.is_none(),
        is_committed_only: params.committed,
        search,
        columns: params.cols,
    };

    if params.from == "follow" {
        let (_, place) = app.records.places.parse(&params.resume)?;
        let permit = app.records.admit_follower()?;
        return Ok(stream(JSON_LINES, move |out| async move {
            let _permit = permit;
            follow(&app, &selection, &place, &out).await
        }));
    }

    let (direction, place) = app.records.places.parse(&params.from)?;
    let limit = params.limit.unwrap_or(DEFAULT_ROWS).clamp(1, MAX_ROWS);
    let permit = app.records.admit_reader().await?;
    let scan = Scan::open(app, selection, direction, place, limit).await?;
    Ok(stream(JSON_LINES, move |out| async move {
        let _permit = permit;
        scan.run(&out).await
    }))
}

struct Scan {
    app: Arc<App>,
    consumer: Consumer,
    decoder: RecordDecoder,
    selection: Selection,
    direction: ReadDirection,
    merge: Merge,
    /// The starts of unavailable partitions. The next page tries them again.
    postponed: BTreeMap<i32, StartAt>,
    started_at: Instant,
    totals: ScanTotals,
}

#[derive(Default)]
struct ScanTotals {
    /// The offsets from the place to the end of the logs.
    offsets: i64,
    records: usize,
    bytes: usize,
    found: usize,
    /// The timestamp that is furthest from the place.
    furthest: Option<i64>,
    /// The partitions whose Fetch had no response at the end of the budget.
    silent: Vec<i32>,
    /// The records of which only the raw bytes were searched.
    undecoded: usize,
    /// The first failure of the schema registry.
    registry_error: Option<String>,
    /// Whether the search has stopped at a record that needs the registry.
    is_blocked: bool,
}

impl Scan {
    async fn open(
        app: Arc<App>,
        selection: Selection,
        direction: ReadDirection,
        place: Place,
        limit: usize,
    ) -> ApiResult<Self> {
        let consumer = app.config.isolated_consumer(SHORT_POLL_MS, selection.is_committed_only)?;
        let starts = offsets_at(&consumer, &selection.partitions, StartAt::Beginning).await?;
        let ends = offsets_at(&consumer, &selection.partitions, StartAt::End).await?;
        let offsets = match place {
            Place::Common(StartAt::Beginning) => starts.clone(),
            Place::Common(StartAt::End) => ends.clone(),
            _ => offsets_of_place(&consumer, &selection.partitions, &place).await?,
        };

        let unread = offsets.iter().filter_map(|(id, offset)| {
            let start = *starts.get(id)?;
            let end = *ends.get(id)?;
            let offset = (*offset).max(start).min(end);
            let unread =
                if direction == ReadDirection::Backward { start..offset } else { offset..end };
            Some((*id, unread))
        });
        let totals = ScanTotals {
            offsets: sum_offsets(unread.clone().map(|(_, range)| range.end - range.start)),
            ..ScanTotals::default()
        };
        let merge = Merge::new(direction, limit, unread);

        let postponed = selection
            .unavailable
            .iter()
            .filter_map(|id| Some((id.partition, place.start_of(id.partition)?)))
            .collect();
        let decoder = RecordDecoder::new(&app);
        Ok(Self {
            app,
            consumer,
            decoder,
            selection,
            direction,
            merge,
            postponed,
            started_at: Instant::now(),
            totals,
        })
    }

    async fn run(mut self, out: &BodySender) -> ApiResult<()> {
        let start = self.place();
        out.send_line(json!({ "progress": self.progress() })).await?;

        let mut reported_at = Instant::now();
        let reason = loop {
            if let Some(reason) = self.stop_reason(ROUND_BYTES) {
                break reason;
            }
            self.read_round().await?;
            self.send_rows(out, Merge::pop).await?;
            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                out.send_line(json!({ "progress": self.progress() })).await?;
                reported_at = Instant::now();
            }
        };

        // Also send the rows that are still held, although unread records might come before them.
        // The exception is a list without a search that has used up its bytes on large values: it
        // has some rows to show, and leaves the rest to its next page.
        let leaves_rows_to_next_page =
            reason == "bytes" && self.totals.found > 0 && self.selection.search.is_empty();
        if !leaves_rows_to_next_page {
            self.send_rows(out, Merge::pop_any).await?;
        }

        let mut end = self.progress();
        end["reason"] = reason.into();
        end["first_silent"] =
            self.totals.silent.iter().take(MAX_NAMED_PARTITIONS).copied().collect();
        end["silent"] = self.totals.silent.len().into();
        end["next"] = self.place().into();
        end["start"] = start.into();
        out.send_line(json!({ "end": end })).await
    }

    /// Returns why the scan must stop before it reads another `planned_bytes`, if it must.
    fn stop_reason(&self, planned_bytes: usize) -> Option<&'static str> {
        let byte_budget =
            if self.selection.search.is_empty() { BROWSE_BYTES } else { SEARCH_BYTES };
        let is_too_large = self.totals.bytes + planned_bytes >= byte_budget
            || self.merge.held_bytes() >= MAX_HELD_BYTES;

        let reasons = [
            ("end", self.merge.is_at_end()),
            ("limit", self.merge.is_full()),
            ("bytes", is_too_large),
            ("registry", self.totals.is_blocked),
            ("silent", !self.totals.silent.is_empty()),
            ("time", self.started_at.elapsed() >= TIME_BUDGET),
        ];
        reasons.into_iter().find_map(|(reason, applies)| applies.then_some(reason))
    }

    async fn send_rows(
        &mut self,
        out: &BodySender,
        pop: fn(&mut Merge) -> Option<FoundRow>,
    ) -> ApiResult<()> {
        while let Some(row) = pop(&mut self.merge) {
            self.totals.found += 1;
            out.send(row.line.into()).await?;
        }
        Ok(())
    }

    /// Reads the next blocks. A block that is incomplete at the end of the budget counts as unread.
    async fn read_round(&mut self) -> ApiResult<()> {
        let mut blocks = self.merge.plan();
        let topic = Arc::clone(&self.selection.topic);
        let partition = |id: i32| TopicPartition::new(Arc::clone(&topic), id);
        read_from(
            &mut self.consumer,
            blocks.iter().map(|(id, block)| (partition(*id), StartAt::Offset(block.offsets.start))),
        )?;

        while !blocks.is_empty() && self.stop_reason(0).is_none() {
            let polled_at = Instant::now();
            let Ok(polled) = timeout_at(self.started_at + TIME_BUDGET, self.consumer.poll()).await
            else {
                if polled_at.elapsed() >= SILENCE_TIMEOUT {
                    self.totals.silent = blocks.into_keys().collect();
                }
                break;
            };

            let records =
                polled?.ok_or_else(|| ApiError::unavailable("the consumer was closed"))?;
            let Some(mut block) = blocks.remove(&records.partition) else { continue };
            let next_offset = self.fill(&mut block, &records).await?;
            if next_offset < block.offsets.end {
                blocks.insert(records.partition, block);
            } else {
                self.consumer.control().pause(&partition(records.partition))?;
                self.totals.records += block.records;
                self.merge.complete(records.partition, block, next_offset);
            }

            // Yield, because a poll never waits while records are buffered. Otherwise the user
            // could not cancel the scan until all of them were searched (behaviour ui_05).
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Adds records to their block. Returns the first offset that was not added.
    async fn fill(&mut self, block: &mut Block, records: &ConsumerRecords) -> ApiResult<i64> {
        let further = if self.direction == ReadDirection::Backward { i64::min } else { i64::max };
        for record in records {
            let record = record?;
            if record.offset >= block.offsets.end {
                return Ok(record.offset);
            }
            // After a truncation, the consumer starts again at the beginning.
            if record.offset < block.offsets.start {
                continue;
            }
            // Check the time for each record, because each unknown schema id costs a request.
            if self.started_at.elapsed() >= TIME_BUDGET {
                return Ok(record.offset);
            }

            self.decoder.decode(&record).await;
            if let Some(error) = self.decoder.outage() {
                self.totals.registry_error.get_or_insert_with(|| error.to_owned());
                if self.selection.is_blocked(&self.decoder) {
                    self.totals.is_blocked = true;
                    return Ok(record.offset);
                }
            }

            self.totals.undecoded += usize::from(self.decoder.is_undecoded());
            let bytes = size_of_record(&record);
            self.totals.bytes += bytes;
            self.totals.furthest =
                Some(further(self.totals.furthest.unwrap_or(record.timestamp), record.timestamp));
            let line = self.selection.row_of(&record, &self.decoder);
            block.add(record.offset, record.timestamp, bytes, line);
        }
        Ok(records.next_offset)
    }

    fn place(&self) -> Option<String> {
        let reached = self.merge.place().map(|(id, offset)| (id, StartAt::Offset(offset)));
        self.app.records.places.format(self.direction, reached.chain(self.postponed.clone()))
    }

    fn progress(&self) -> Value {
        let reached = if self.merge.is_at_end() {
            self.totals.furthest
        } else {
            self.merge.reached_timestamp()
        };
        let unavailable = &self.selection.unavailable;
        let first_unavailable: Value =
            unavailable.iter().take(MAX_NAMED_PARTITIONS).map(|id| id.partition).collect();

        // Long positions are stored in a bounded cache. Saving one for each line would evict those
        // that are still needed.
        let has_next = self.selection.partitions.len() <= MAX_PROGRESS_PARTITIONS;

        json!({
            "read": self.totals.records,
            "total": self.totals.offsets,
            "remaining": self.merge.remaining(),
            "bytes": self.totals.bytes,
            "found": self.totals.found,
            "undecoded": self.totals.undecoded,
            "registry_error": self.totals.registry_error,
            "reached": reached,
            "elapsed_ms": millis(self.started_at.elapsed()),
            "first_unavailable": first_unavailable,
            "unavailable": unavailable.len(),
            "next": if has_next { self.place() } else { None },
        })
    }
}
