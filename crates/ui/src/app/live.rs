//! [`Live`]: the server-sent events of `/api/live`.
//!
//! All streams read one log, so a slow tab has no queue of its own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::Response;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use crate::app::{App, AppState, now_ms};
use crate::http::{ApiError, ApiResult, stream};

const KEPT_MS: i64 = 60_000;
const MAX_KEPT_BYTES: usize = 4 << 20;
const MAX_STREAMS: usize = 64;
const MAX_CHANNELS: usize = 16;
/// How often an idle stream gets a comment line, because proxies close silent connections.
const PING_INTERVAL: Duration = Duration::from_secs(15);

/// The recent events, and the channels that have subscribers.
pub(crate) struct Live {
    log: watch::Sender<EventLog>,
    subscribers: Mutex<BTreeMap<String, usize>>,
    /// The channels that are kept up to date even if no browser tab subscribes to them.
    pinned: Mutex<BTreeSet<&'static str>>,
    streams: Arc<Semaphore>,
}

struct LiveEvent {
    id: i64,
    at: i64,
    channel: String,
    /// The lines after the id.
    text: Bytes,
}

#[derive(Default)]
struct EventLog {
    /// The latest event of each name, for events that carry a complete state. These never expire.
    states: BTreeMap<&'static str, LiveEvent>,
    changes: VecDeque<LiveEvent>,
    change_bytes: usize,
    last_id: i64,
    last_expired_id: i64,
}

impl EventLog {
    fn event(&mut self, channel: &str, text: Bytes, now: i64) -> LiveEvent {
        self.last_id += 1;
        LiveEvent { id: self.last_id, at: now, channel: channel.to_owned(), text }
    }

    fn push_change(&mut self, channel: &str, text: Bytes, now: i64) {
        while let Some(old) = self
            .changes
            .pop_front_if(|old| old.at < now - KEPT_MS || self.change_bytes > MAX_KEPT_BYTES)
        {
            self.change_bytes -= old.text.len();
            self.last_expired_id = old.id;
        }

        self.change_bytes += text.len();
        let event = self.event(channel, text, now);
        self.changes.push_back(event);
    }

    /// Returns the text of the events after the id `seen`, and advances `seen` to the newest event.
    /// If some of those events have expired, returns the event `reset`, followed by all events that
    /// are still kept.
    fn read(&self, channels: &[String], seen: &mut i64) -> Vec<Bytes> {
        let mut parts = Vec::new();
        if !(self.last_expired_id..=self.last_id).contains(seen) {
            parts.push(Bytes::from_static(b"retry: 1000\nevent: reset\ndata: {}\n\n"));
            *seen = 0;
        }

        let changes = self.changes.iter().rev().take_while(|event| event.id > *seen);
        let states = self.states.values().filter(|event| event.id > *seen);
        let mut events: Vec<_> =
            changes.chain(states).filter(|event| channels.contains(&event.channel)).collect();
        events.sort_by_key(|event| event.id);

        parts.extend(
            events
                .iter()
                .flat_map(|event| [Bytes::from(format!("id: {}\n", event.id)), event.text.clone()]),
        );

        *seen = self.last_id;
        parts
    }
}

impl Live {
    pub(crate) fn new() -> Self {
        // Event ids start at the current time, so they are higher than those of an earlier process.
        // A tab that was opened before a restart then gets `reset`.
        let first_id = now_ms() * 1000;
        Self {
            log: watch::Sender::new(EventLog {
                last_id: first_id,
                last_expired_id: first_id,
                ..EventLog::default()
            }),
            subscribers: Mutex::default(),
            pinned: Mutex::default(),
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
        }
    }

    /// Sends an event that is kept for a minute.
    pub(crate) fn publish_change(&self, channel: &str, name: &str, data: &Value) {
        let text = event_text(name, data);
        self.log.send_modify(|log| log.push_change(channel, text, now_ms()));
    }

    /// Sends an event that replaces the last one of this name, unless both are equal.
    pub(crate) fn publish_state(&self, channel: &str, name: &'static str, data: &Value) {
        let text = event_text(name, data);
        self.log.send_if_modified(|log| {
            let is_new = log.states.get(name).is_none_or(|old| old.text != text);
            if is_new {
                let event = log.event(channel, text, now_ms());
                log.states.insert(name, event);
            }
            is_new
        });
    }

    /// Removes the states of a channel that is no longer kept up to date.
    pub(crate) fn remove_states(&self, channel: &str) {
        self.log.send_modify(|log| log.states.retain(|_, event| event.channel != channel));
    }

    pub(crate) fn is_wanted(&self, channel: &str) -> bool {
        self.is_pinned(channel) || self.subscribers.lock().contains_key(channel)
    }

    pub(crate) fn is_pinned(&self, channel: &str) -> bool {
        self.pinned.lock().contains(channel)
    }

    pub(crate) fn set_pinned(&self, channel: &'static str, is_pinned: bool) {
        if is_pinned {
            self.pinned.lock().insert(channel);
        } else {
            self.pinned.lock().remove(channel);
        }
    }
}

fn event_text(name: &str, data: &Value) -> Bytes {
    format!("event: {name}\ndata: {data}\n\n").into()
}

/// Keeps its channels up to date until it is dropped.
struct LiveSubscription {
    app: Arc<App>,
    channels: Vec<String>,
}

impl LiveSubscription {
    fn new(app: Arc<App>, want: &str) -> Self {
        let channels: Vec<String> = want.split(',').take(MAX_CHANNELS).map(str::to_owned).collect();
        for channel in &channels {
            *app.live.subscribers.lock().entry(channel.clone()).or_default() += 1;
        }
        Self { app, channels }
    }
}

impl Drop for LiveSubscription {
    fn drop(&mut self) {
        self.app.live.subscribers.lock().retain(|channel, count| {
            *count -= self.channels.iter().filter(|own| *own == channel).count();
            *count > 0
        });
    }
}

#[derive(Deserialize)]
pub(crate) struct LiveParams {
    want: String,
}

pub(crate) async fn get(
    State(app): AppState,
    Query(params): Query<LiveParams>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let permit = Arc::clone(&app.live.streams)
        .try_acquire_owned()
        .map_err(|_| ApiError::busy("live streams"))?;
    let mut seen =
        headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok()).unwrap_or(0);
    let mut log = app.live.log.subscribe();

    Ok(stream("text/event-stream", move |out| async move {
        let _permit = permit;
        let subscription = LiveSubscription::new(app, &params.want);
        loop {
            let parts = log.borrow_and_update().read(&subscription.channels, &mut seen);
            for part in parts {
                out.send(part).await?;
            }

            if timeout(PING_INTERVAL, log.changed()).await.is_err() {
                out.send(Bytes::from_static(b":\n\n")).await?;
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reader_gets_missed_events_or_a_reset() {
        let mut log = EventLog::default();
        for (channel, text, at) in
            [("a", "old", 0), ("a", "kept", 2), ("b", "other", 2), ("a", "new", KEPT_MS + 1)]
        {
            log.push_change(channel, text.into(), at);
        }
        let read =
            |mut seen| String::from_utf8(log.read(&["a".to_owned()], &mut seen).concat()).unwrap();
        assert_eq!(read(2), "id: 4\nnew");
        assert_eq!(read(4), "");
        for unknown in [0, 5] {
            assert!(read(unknown).ends_with("event: reset\ndata: {}\n\nid: 2\nkeptid: 4\nnew"));
        }
    }
}
