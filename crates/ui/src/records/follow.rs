//! Follows a topic. Of a fast topic, it reads and sends only samples.

use std::time::Duration;

use milena::StartAt;
use serde_json::json;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::access::{offsets_at, read_from};
use super::json::row_line;
use super::scan::{Selection, size_of_record};
use crate::app::App;
use crate::http::{ApiError, ApiResult, BodySender};

const LONG_POLL_MS: u32 = 500;
/// The limits below are for this interval.
const INTERVAL: Duration = Duration::from_secs(1);
const MAX_ROWS: usize = 200;
const MAX_BYTES: usize = 4 << 20;

pub(super) async fn follow(app: &App, selection: &Selection, out: &BodySender) -> ApiResult<()> {
    let mut consumer = app.config.consumer(LONG_POLL_MS)?;
    let all = [&selection.partitions[..], &selection.unavailable].concat();
    // The first line promises all later records, so the offsets must be known before it.
    let ends = offsets_at(&consumer, &selection.partitions, StartAt::End).await?;
    read_from(
        &mut consumer,
        all.iter()
            .map(|id| (id.clone(), ends.get(&id.partition).copied().map_or(StartAt::End, StartAt::Offset))),
    )?;
    let (mut read, mut found, mut is_sampled) = (0_u64, 0, false);
    loop {
        out.send_line(json!({ "progress": { "read": read, "found": found, "sampled": is_sampled } })).await?;
        let (ends_at, mut rows, mut bytes) = (Instant::now() + INTERVAL, 0, 0);
        'interval: while Instant::now() < ends_at {
            let Ok(polled) = timeout_at(ends_at, consumer.poll()).await else { break };
            let records = polled?.ok_or_else(|| ApiError::unavailable("the consumer was closed"))?;
            for record in &records {
                if rows == MAX_ROWS || bytes >= MAX_BYTES {
                    is_sampled = true;
                    read_from(&mut consumer, [])?;
                    sleep_until(ends_at).await;
                    read_from(&mut consumer, all.iter().map(|id| (id.clone(), StartAt::End)))?;
                    break 'interval;
                }
                let record = record?;
                read += 1;
                bytes += size_of_record(&record);
                if selection.search.matches(&record) {
                    rows += 1;
                    out.send(row_line(&record, &selection.columns).into()).await?;
                }
            }
            tokio::task::yield_now().await;
        }
        found += rows;
    }
}
