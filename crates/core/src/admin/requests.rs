//! [`AdminEngine`]: sends the requests of an admin client.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;

use super::api_driver::{AdminApiDriver, AnyApiDriver};
use super::pending::Slot;
use super::{AdminApiHandler, AdminError, ItemResults, Pending, PendingResponse, RetryPolicy, Verdict};
use crate::backoff::ExponentialBackoff;
use crate::client::{ClientEngine, ClientHandle, Completion, RequestManager, Target, Turn, UnsentRequest};
use crate::config::ClientConfig;
use crate::metadata::{MetadataHandle, MetadataTopics};
use crate::metrics::MetricsRole;
use crate::network::{NodeStateChange, OutboundRequest, RequestToken};
use crate::signal::Signal;
use crate::time::Instant;

/// Maximum number of queued requests and requests in flight.
const REQUESTS_MAX: usize = 10_000;

/// Maximum number of requests in flight to one broker. A simple consumer sends requests for many partitions to the same leader.
const IN_FLIGHT_MAX: usize = 100;

#[derive(Debug)]
struct Submission {
    target: Target,
    request: UnsentRequest,
    call: Call,
}

#[derive(Debug, Default)]
struct Queue {
    submissions: VecDeque<Submission>,
    api_drivers: Vec<Box<dyn AnyApiDriver>>,
    /// The number of requests, queued and in flight.
    requests: usize,
    /// The error for new requests, after the engine has ended.
    refusal: Option<AdminError>,
}

/// The callers' side of an [`AdminEngine`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct AdminHandle {
    queue: Arc<Mutex<Queue>>,
    client: ClientHandle,
    backoff: ExponentialBackoff,
    max_retries: u32,
}

impl AdminHandle {
    /// Limits the retries of each later request.
    pub fn set_max_retries(&mut self, retries: u32) {
        self.max_retries = retries;
    }

    /// Queues a request. The result is the response, or an error at `deadline` (by the driver's clock) at the latest.
    pub fn submit(
        &self,
        target: Target,
        request: impl OutboundRequest + Sync + 'static,
        deadline: Instant,
        policy: RetryPolicy,
    ) -> PendingResponse {
        self.enqueue(|queue, slot| {
            let retries_lost = policy.retries_lost();
            let request = UnsentRequest {
                retries_lost,
                max_retries: self.max_retries,
                ..UnsentRequest::new(request, deadline)
            };
            queue.submissions.push_back(Submission { target, request, call: Call { policy, slot } });
        })
    }

    /// Queues a call whose items belong to different brokers. The results are in no order, and lack items that a response has left out.
    pub fn submit_items<H: AdminApiHandler>(
        &self,
        handler: H,
        mut keys: Vec<H::Key>,
        now: Instant,
        deadline: Instant,
    ) -> Pending<ItemResults<H::Key, H::Value>> {
        keys.sort();
        self.enqueue(|queue, slot| {
            queue.api_drivers.push(Box::new(AdminApiDriver::new(
                handler,
                keys,
                self.backoff,
                self.max_retries,
                now,
                deadline,
                slot,
            )));
        })
    }

    fn enqueue<T>(&self, add: impl FnOnce(&mut Queue, Slot<T>)) -> Pending<T> {
        let (slot, pending) = Slot::new();
        let mut queue = self.queue.lock();
        if let Some(refusal) = &queue.refusal {
            slot.complete(Err(refusal.clone()));
        } else if queue.requests >= REQUESTS_MAX {
            slot.complete(Err(AdminError::QueueFull(REQUESTS_MAX)));
        } else {
            queue.requests += 1;
            add(&mut queue, slot);
        }
        drop(queue);
        self.client.signal().notify();
        pending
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

    /// Ends the engine. Requests without a response fail with [`AdminError::Closed`].
    pub fn close(&self) {
        self.queue.lock().refusal.get_or_insert(AdminError::Closed);
        // Only the last telemetry push delays the close, and it has its own timeout.
        self.client.begin_close(Instant::FAR_FUTURE);
    }
}

/// An engine that sends requests of any API.
pub type AdminEngine = ClientEngine<()>;

impl AdminEngine {
    /// Creates an engine and its handle. Its metadata requests never create topics, whatever the configuration says.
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
        let queue = Arc::<Mutex<Queue>>::default();
        let requests =
            AdminRequests { queue: Arc::clone(&queue), calls: BTreeMap::new(), api_drivers: Vec::new() };
        let backoff = ExponentialBackoff::new(config.retry_backoff, config.retry_backoff_max);
        let engine = engine.with(requests).with_metrics(MetricsRole::Admin, &config, seed, |_| {});
        (engine, AdminHandle { queue, client, backoff, max_retries: u32::MAX })
    }
}

/// A request whose caller is waiting.
#[derive(Debug)]
struct Call {
    policy: RetryPolicy,
    slot: Slot,
}

/// Passes the callers' requests to the client core, and returns the results.
#[derive(Debug)]
struct AdminRequests {
    queue: Arc<Mutex<Queue>>,
    /// At most [`REQUESTS_MAX`].
    calls: BTreeMap<RequestToken, Call>,
    api_drivers: Vec<Box<dyn AnyApiDriver>>,
}

impl RequestManager<()> for AdminRequests {
    fn poll(&mut self, turn: &mut Turn<'_, ()>) -> Instant {
        let mut queue = self.queue.lock();
        let is_abandoned = |_: &RequestToken, call: &mut Call| call.slot.is_abandoned();
        for (token, _) in self.calls.extract_if(.., is_abandoned) {
            queue.requests -= 1;
            turn.client.cancel(token);
        }
        for Submission { target, request, call } in queue.submissions.drain(..) {
            self.calls.insert(turn.client.submit(target, request, turn.now), call);
        }
        self.api_drivers.append(&mut queue.api_drivers);
        drop(queue);
        let mut poll_at = Instant::FAR_FUTURE;
        self.api_drivers.retain_mut(|driver| {
            let next_at = driver.poll(turn.client, turn.now);
            match next_at {
                Some(at) => poll_at = poll_at.min(at),
                None => self.queue.lock().requests -= 1,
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
            return self
                .api_drivers
                .iter_mut()
                .for_each(|driver| driver.handle_completion(&completion, turn.now));
        };
        if let Ok(response) = &completion.result
            && let Verdict::Retry(code) = call.policy.classify_response(response)
            && completion.can_retry()
        {
            return turn.client.retry(completion, code, turn.now);
        }
        if let Some(call) = self.calls.remove(&token) {
            self.queue.lock().requests -= 1;
            call.slot.complete(completion.result.map_err(AdminError::from));
        }
    }
}

impl Drop for AdminRequests {
    /// All requests without a response fail, and new ones too. If [`AdminHandle::close`] was not called before, the driver has panicked.
    fn drop(&mut self) {
        let mut queue = self.queue.lock();
        let refusal = queue.refusal.get_or_insert(AdminError::DriverLost).clone();
        let unsent = std::mem::take(&mut queue.submissions);
        self.api_drivers.append(&mut queue.api_drivers);
        drop(queue);
        self.api_drivers.iter().for_each(|driver| driver.fail(refusal.clone()));
        let calls = std::mem::take(&mut self.calls).into_values();
        for Call { slot, .. } in calls.chain(unsent.into_iter().map(|submission| submission.call)) {
            slot.complete(Err(refusal.clone()));
        }
    }
}
