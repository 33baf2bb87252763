//! [`AdminEngine`]: sends the requests of an admin client.

use std::collections::BTreeMap;
use std::fmt;
use std::fmt::Display;
use std::sync::Arc;

use milena_protocol::{ErrorCode, Request};

use super::api_driver::{AdminApiDriver, CallLimits};
use super::item_call::{AdminApiHandler, CallOptions, CallResults, ItemCall, PendingItems};
use super::items::{ItemId, check_unique, sorted_ids};
use crate::client::{
    CallQueue, CallReceiver, ClientEngine, ClientHandle, Completion, Pending, RequestManager, Slot,
    Target, Turn, UnsentRequest,
};
use crate::config::ClientConfig;
use crate::error::{Error, Result};
use crate::metadata::{MetadataHandle, MetadataTopics};
use crate::metrics::MetricsRole;
use crate::network::{NodeStateChange, OutboundRequest, RequestToken, Response};
use crate::signal::Signal;
use crate::time::Instant;

/// Maximum number of queued requests and requests in flight.
const REQUESTS_MAX: usize = 10_000;

/// Maximum number of requests in flight to one broker. A simple consumer sends requests for many
/// partitions to the same leader.
const IN_FLIGHT_MAX: usize = 100;

/// The response to a request of any API.
pub type PendingResponse = Pending<Response>;

/// The meaning of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is the result.
    Done,
    /// Repeat the request after the backoff. For errors with [`ErrorCode::refreshes_metadata`], the
    /// metadata is refreshed first, and the request may go to another broker.
    Retry(ErrorCode),
}

/// When a request is repeated before its deadline.
pub struct RetryPolicy {
    classify: Box<dyn FnMut(&Response) -> Verdict + Send>,
    /// Whether a request is repeated after a lost connection or a request timeout.
    lost: bool,
}

impl RetryPolicy {
    /// Never repeats a request.
    pub fn never() -> Self {
        Self { classify: Box::new(|_| Verdict::Done), lost: false }
    }

    /// Retries a request after a lost connection or a request timeout. Any response is returned to
    /// the caller, even if it contains an error.
    pub fn lost() -> Self {
        Self { lost: true, ..Self::never() }
    }

    /// Like [`lost`](Self::lost), and also repeats a request if `classify` returns
    /// [`Verdict::Retry`] for its response.
    pub fn classify(classify: impl FnMut(&Response) -> Verdict + Send + 'static) -> Self {
        Self { classify: Box::new(classify), lost: true }
    }

    /// Like [`lost`](Self::lost), and also repeats a request after a retriable error code. A
    /// response that cannot be decoded is not retried, and the caller gets the decoding error.
    pub fn errors_of<R: Request>(
        code_of: impl Fn(&R::Response) -> ErrorCode + Send + 'static,
    ) -> Self {
        Self::classify(move |response| {
            match response.decode::<R>().map(|decoded| code_of(&decoded)) {
                Ok(code) if code.is_retriable() => Verdict::Retry(code),
                _ => Verdict::Done,
            }
        })
    }

    fn classify_response(&mut self, response: &Response) -> Verdict {
        (self.classify)(response)
    }

    fn retries_lost(&self) -> bool {
        self.lost
    }
}

impl fmt::Debug for RetryPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RetryPolicy").field("lost", &self.lost).finish_non_exhaustive()
    }
}

/// A call that the driver has not seen yet.
#[derive(Debug)]
enum Submission {
    Request(Target, UnsentRequest, Call),
    Items(AdminApiDriver),
}

/// The callers' side of an [`AdminEngine`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct AdminHandle {
    queue: Arc<CallQueue<Submission>>,
    client: ClientHandle,
    max_retries: u32,
}

impl AdminHandle {
    /// Limits the retries of each later request.
    pub fn set_max_retries(&mut self, retries: u32) {
        self.max_retries = retries;
    }

    /// Queues a request. The result is the response, or an error at `deadline` (by the driver's
    /// clock) at the latest.
    pub fn submit(
        &self,
        target: Target,
        request: impl OutboundRequest + Sync + 'static,
        deadline: Instant,
        policy: RetryPolicy,
    ) -> PendingResponse {
        self.submit_request(target, UnsentRequest::new(request, deadline), policy)
    }

    fn submit_request(
        &self,
        target: Target,
        request: UnsentRequest,
        policy: RetryPolicy,
    ) -> PendingResponse {
        let request = UnsentRequest {
            retries_lost: policy.retries_lost(),
            max_retries: self.max_retries,
            ..request
        };
        self.queue.submit(|slot| Some(Submission::Request(target, request, Call { policy, slot })))
    }

    /// Queues a call whose items belong to different brokers. It fails if it names an item twice.
    pub fn submit_items<K: Clone + Ord + Display, V: 'static>(
        &self,
        call: ItemCall<K, V>,
        options: CallOptions,
        started_at: Instant,
        deadline: Instant,
    ) -> PendingItems<K, V> {
        let ItemCall { keys, handler, .. } = call;
        let ids = check_unique(&keys).map(|()| sorted_ids(&keys));
        let limits = CallLimits { options, max_retries: self.max_retries, started_at, deadline };

        PendingItems::new(keys, self.submit_driver(handler, ids, limits))
    }

    fn submit_driver(
        &self,
        handler: AdminApiHandler,
        ids: Result<Vec<ItemId>>,
        limits: CallLimits,
    ) -> Pending<CallResults> {
        self.queue.submit(|mut slot| match ids {
            Ok(ids) => Some(Submission::Items(AdminApiDriver::new(handler, &ids, limits, slot))),
            Err(error) => {
                slot.complete(Err(error));
                None
            }
        })
    }

    /// The metadata of the cluster. The engine refreshes it.
    pub fn metadata(&self) -> &MetadataHandle {
        self.client.metadata()
    }

    /// The callers' side of the client.
    pub fn client(&self) -> &ClientHandle {
        &self.client
    }

    /// Wakes the driver.
    pub fn signal(&self) -> &Arc<Signal> {
        self.client.signal()
    }

    /// Ends the engine. Requests without a response fail.
    pub fn close(&self) {
        self.queue.close();
        // Only the last telemetry push delays the close, and it has its own timeout.
        self.client.begin_close(Instant::FAR_FUTURE);
    }
}

/// An engine that sends requests of any API.
pub type AdminEngine = ClientEngine<()>;

impl AdminEngine {
    /// Creates an engine and its handle. Its metadata requests never create topics, whatever the
    /// configuration says.
    pub fn new(
        config: &ClientConfig,
        topics: MetadataTopics,
        seed: u64,
        now: Instant,
    ) -> (Self, AdminHandle) {
        let mut config = config.clone();
        config.allow_auto_create_topics = Some(false);
        config.max_in_flight = IN_FLIGHT_MAX;

        let (engine, client) = Self::without_managers(&config, topics, (), seed, now);
        let (queue, submissions) = CallQueue::bounded(client.signal(), REQUESTS_MAX);
        let requests =
            AdminRequests { submissions, calls: BTreeMap::new(), api_drivers: Vec::new() };
        let engine = engine.with(requests).with_metrics(MetricsRole::Admin, &config, seed, |_| {});

        (engine, AdminHandle { queue, client, max_retries: u32::MAX })
    }
}

/// A request whose caller is waiting.
#[derive(Debug)]
struct Call {
    policy: RetryPolicy,
    slot: Slot<Response>,
}

/// Passes the callers' requests to the client core, and returns the results.
#[derive(Debug)]
struct AdminRequests {
    submissions: CallReceiver<Submission>,
    /// At most [`REQUESTS_MAX`].
    calls: BTreeMap<RequestToken, Call>,
    api_drivers: Vec<AdminApiDriver>,
}

impl RequestManager<()> for AdminRequests {
    fn poll(&mut self, turn: &mut Turn<'_, ()>) -> Instant {
        let is_abandoned = |_: &RequestToken, call: &mut Call| call.slot.is_abandoned();
        for (token, _) in self.calls.extract_if(.., is_abandoned) {
            turn.client.cancel(token);
        }

        for submission in self.submissions.drain() {
            match submission {
                Submission::Request(target, request, call) => {
                    self.calls.insert(turn.client.submit(target, request, turn.now), call);
                }
                Submission::Items(driver) => self.api_drivers.push(driver),
            }
        }

        let mut poll_at = Instant::FAR_FUTURE;
        self.api_drivers.retain_mut(|driver| {
            let next_at = driver.poll(turn.client, turn.now);
            if let Some(next_at) = next_at {
                poll_at = poll_at.min(next_at);
            }
            next_at.is_some()
        });

        poll_at
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut Turn<'_, ()>) {
        turn.client.fail_unauthenticated(change);
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ()>) {
        let token = completion.token;
        let Some(call) = self.calls.get_mut(&token) else {
            // The request belongs to a call with items. The other drivers ignore it.
            for driver in &mut self.api_drivers {
                driver.handle_completion(&completion, turn.client, turn.now);
            }
            return;
        };

        if let Ok(response) = &completion.result
            && let Verdict::Retry(code) = call.policy.classify_response(response)
            && completion.can_retry()
        {
            return turn.client.retry(completion, code, turn.now);
        }

        if let Some(mut call) = self.calls.remove(&token) {
            let cluster = turn.client.metadata.cluster();
            call.slot.complete(
                completion.result.map_err(|failure| Error::from_failure(failure, cluster)),
            );
        }
    }
}
