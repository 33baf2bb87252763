//! [`Store`]: keeps the state equal to the topic `_schemas`, and writes the changes of requests
//! into it.

use std::sync::Arc;
use std::time::Duration;

use milena_broker::internal::ServiceLogs;
use milena_broker::{ClusterError, NewRecord};
use tokio::sync::{Mutex, RwLock, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::api::{self, ApiRequest, Outcome};
use super::error::{ApiError, ApiResult};
use super::state::{Key, MAX_STATE_BYTES, State};

const TOPIC: &str = "_schemas";
const TOPIC_SETTINGS: [(&str, &str); 2] =
    [("cleanup.policy", "compact"), ("max.message.bytes", "16777216")];
/// Long enough for the election of a new leader, and shorter than the timeouts of clients.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of requests that parse and compare schemas at the same time.
const MAX_BUSY_THREADS: usize = 4;

pub(super) struct Store {
    logs: ServiceLogs,
    view: Arc<RwLock<View>>,
    /// Locked during a change. True if an earlier write may still appear in the topic, because it
    /// failed or was cancelled.
    has_open_write: Mutex<bool>,
    threads: Arc<Semaphore>,
}

#[derive(Default)]
struct View {
    state: State,
    position: Option<Position>,
}

/// How far the state has applied the records of the topic.
#[derive(Clone, PartialEq, Eq)]
struct Position {
    topic_id: String,
    next_offset: i64,
}

/// The outcome of a request, and the position of the state that it is based on.
struct Planned {
    outcome: Outcome,
    position: Option<Position>,
}

impl Store {
    pub(super) async fn open(logs: ServiceLogs) -> Result<Self, ClusterError> {
        logs.ensure_topic(TOPIC, &TOPIC_SETTINGS).await?;
        let threads = Arc::new(Semaphore::new(MAX_BUSY_THREADS));
        let store = Self { logs, view: Arc::default(), has_open_write: Mutex::new(false), threads };

        // Write a no-op, to settle any write that an earlier registry left unfinished.
        store.write(&[Key::Noop { subject: None }.record(None)]).await?;
        Ok(store)
    }

    /// Returns the body of the response. A change is in all in-sync replicas by then.
    pub(super) async fn handle(&self, request: ApiRequest) -> ApiResult<String> {
        let request = Arc::new(request);
        let planned = self.plan(&request).await?;
        if planned.outcome.records.is_empty() {
            return Ok(planned.outcome.body);
        }

        timeout(WRITE_TIMEOUT, self.change(&request, planned)).await.unwrap_or_else(|_| {
            let reason = format!(
                "timed out after {WRITE_TIMEOUT:?} waiting for a leader of {TOPIC} with enough \
                 in-sync replicas: the change may still take effect"
            );
            Err(ApiError::new(50002, reason))
        })
    }

    async fn change(&self, request: &Arc<ApiRequest>, planned: Planned) -> ApiResult<String> {
        let mut has_open_write = self.has_open_write.lock().await;
        self.logs.ensure_topic(TOPIC, &TOPIC_SETTINGS).await.map_err(store_error)?;

        if *has_open_write {
            // Once this no-op is written, an earlier write with an unknown outcome has either
            // appeared or never will. Without that, two schemas could get the same id.
            self.write(&[Key::Noop { subject: None }.record(None)]).await.map_err(store_error)?;
            *has_open_write = false;
        }

        // Another change may have come between the plan and the lock. Then the request is planned
        // again.
        self.catch_up().await.map_err(store_error)?;
        let is_current = self.view.read().await.position == planned.position;
        let Outcome { body, records } =
            if is_current { planned.outcome } else { self.plan(request).await?.outcome };

        if !records.is_empty() {
            *has_open_write = true;
            self.write(&records).await.map_err(store_error)?;
            *has_open_write = false;
        }
        Ok(body)
    }

    async fn plan(&self, request: &Arc<ApiRequest>) -> ApiResult<Planned> {
        // Without a leader, the known state is served.
        if !self.logs.has_topic(TOPIC) {
            let mut view = self.view.write().await;
            view.state.clear();
            view.position = None;
        } else if self.logs.has_leader(TOPIC) {
            self.catch_up().await.map_err(store_error)?;
        }

        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let view = Arc::clone(&self.view).read_owned().await;
        let request = Arc::clone(request);
        let planned = spawn_blocking(move || {
            let _permit = permit;
            let outcome = api::respond(&view.state, &request)?;
            let adds = request.method != "DELETE" && !outcome.records.is_empty();
            if adds && view.state.bytes > MAX_STATE_BYTES {
                let reason = format!(
                    "the registry has {} MiB: delete subjects permanently",
                    MAX_STATE_BYTES >> 20
                );
                return Err(ApiError::new(507, reason));
            }
            Ok(Planned { outcome, position: view.position.clone() })
        });
        planned.await.unwrap_or_else(|error| Err(ApiError::new(500, error)))
    }

    /// Returns when the records are in the topic and in the state.
    async fn write(&self, records: &[NewRecord]) -> Result<(), ClusterError> {
        self.logs.append(TOPIC, records, WRITE_TIMEOUT).await?;
        self.catch_up().await
    }

    /// Applies the new records of the topic, including those of other writers. Waits for a leader,
    /// without holding the lock.
    async fn catch_up(&self) -> Result<(), ClusterError> {
        loop {
            // The position is read before the end offset, so that the end cannot appear to be
            // behind it.
            let known = self.view.read().await.position.clone();
            let (id, end) = self.logs.end(TOPIC).await?;
            let from = match &known {
                Some(known) if known.topic_id == id && known.next_offset == end => return Ok(()),
                Some(known) if known.topic_id == id && known.next_offset < end => known.next_offset,
                // The topic is new, or an unclean election has truncated it.
                _ => 0,
            };

            let records = self.logs.read(TOPIC, from).await?;
            let mut view = self.view.write().await;
            if view.position != known {
                // Another request has applied records in the meantime.
                continue;
            }

            if from == 0 {
                view.state.clear();
            }
            for record in records.iter().filter(|record| record.offset < end) {
                let key = record.key.as_deref().unwrap_or_default();
                if let Err(error) = view.state.apply(key, record.value.as_deref()) {
                    tracing::warn!(
                        %error,
                        offset = record.offset,
                        "the schema registry skips a record of {TOPIC}"
                    );
                }
            }

            view.position = Some(Position { topic_id: id, next_offset: end });
            return Ok(());
        }
    }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn store_error(error: ClusterError) -> ApiError {
    ApiError::new(50001, format!("cannot use the topic {TOPIC}: {error}"))
}
