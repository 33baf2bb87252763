//! [`AdminApiDriver`]: runs an admin call whose items belong to different brokers.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{DecodeError, ErrorCode};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use super::lookups::{build_lookup, parse_lookup};
use super::{AdminApiHandler, ItemError, ItemResults, RequestForm};
use crate::backoff::ExponentialBackoff;
use crate::client::{ClientCore, Completion, Slot, Target, UnsentRequest};
use crate::cluster::NodeId;
use crate::metadata::RefreshReason;
use crate::network::{RequestFailure, RequestToken, Response};
use crate::time::Instant;

/// How often a request without a response checks that its broker is still in the cluster. A lookup then goes to a second broker.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of retries for a topic that does not exist, and for a named broker that cannot be reached. A few retries cover a new topic
/// and a closed connection. More would only delay the results of the other items.
const SHORT_RETRIES: u32 = 3;

/// The errors that are retried for a broker that is neither a leader nor a coordinator. Others, such as an unknown topic, are its answer.
const TRANSIENT_ERRORS: [ErrorCode; 4] = [
    ErrorCode::NOT_CONTROLLER,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
];
const REPETITION: &str =
    "the request was repeated after a lost response: the first attempt may have made this change";

/// An [`AdminApiDriver`] of any API.
pub(super) trait AnyApiDriver: Debug + Send {
    /// Sends the requests that are due. Returns the time of the next poll, or `None` if the call has ended.
    fn poll(&mut self, client: &mut ClientCore, now: Instant) -> Option<Instant>;
    /// Handles a completion, if the request belongs to this call.
    fn handle_completion(&mut self, completion: &Completion, now: Instant);
}

/// Finds the broker of each item, sends one request per broker, and repeats only the items that have failed. Kafka: `AdminApiDriver`.
#[derive(Debug)]
pub(super) struct AdminApiDriver<H: AdminApiHandler> {
    handler: H,
    /// The batches that wait for their backoff, with its end.
    unsent: Vec<(Instant, Batch<H::Key>)>,
    /// The batches that the client core has, with the time of their next check.
    submitted: BTreeMap<RequestToken, (Instant, Batch<H::Key>)>,
    results: ItemResults<H::Key, H::Value>,
    backoff: ExponentialBackoff,
    max_retries: u32,
    started_at: Instant,
    deadline: Instant,
    slot: Slot<ItemResults<H::Key, H::Value>>,
}

/// The items of one request.
#[derive(Debug)]
struct Batch<K> {
    keys: Vec<K>,
    step: Step,
    failures: u32,
    last_error: Option<Arc<str>>,
    /// Whether the current request changes the cluster.
    is_change: bool,
    /// Whether an earlier request may have made the change (admin_06).
    is_repeated: bool,
    /// The broker that has answered the last request for any broker.
    source: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    stage: Stage,
    form: RequestForm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Lookup,
    AnyBroker,
    Broker(NodeId),
}

impl Step {
    fn first(target: &Target) -> Self {
        Self {
            stage: if *target == Target::Any { Stage::AnyBroker } else { Stage::Lookup },
            form: RequestForm::Preferred,
        }
    }
}

/// What happens next to an item without a result.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum NextStep {
    Send(Step),
    /// Start again after the backoff, because of this error.
    Retry(Step, String),
}

impl<H: AdminApiHandler> AdminApiDriver<H> {
    /// The keys must be sorted.
    pub(super) fn new(
        handler: H,
        keys: Vec<H::Key>,
        backoff: ExponentialBackoff,
        max_retries: u32,
        now: Instant,
        deadline: Instant,
        slot: Slot<ItemResults<H::Key, H::Value>>,
    ) -> Self {
        let mut by_step: BTreeMap<Step, Vec<H::Key>> = BTreeMap::new();
        for key in keys {
            by_step.entry(Step::first(&handler.target(&key))).or_default().push(key);
        }
        let batch = |(step, keys)| {
            (
                now,
                Batch {
                    keys,
                    step,
                    failures: 0,
                    last_error: None,
                    is_change: false,
                    is_repeated: false,
                    source: None,
                },
            )
        };
        let unsent = by_step.into_iter().map(batch).collect();
        Self {
            handler,
            unsent,
            submitted: BTreeMap::new(),
            results: Vec::new(),
            backoff,
            max_retries,
            started_at: now,
            deadline,
            slot,
        }
    }

    fn targets(&self, batch: &Batch<H::Key>) -> Vec<Target> {
        batch.keys.iter().map(|key| self.handler.target(key)).collect()
    }

    fn submit(&mut self, mut batch: Batch<H::Key>, client: &mut ClientCore, now: Instant) {
        let Step { stage, form } = batch.step;
        self.handler.set_time_left(self.deadline.max(now) - now);
        let (target, request) = match stage {
            Stage::Lookup => (Target::Any, build_lookup(&self.targets(&batch), form)),
            Stage::AnyBroker => (Target::Any, self.handler.build_request(&batch.keys, form)),
            Stage::Broker(node) => (Target::Node(node), self.handler.build_request(&batch.keys, form)),
        };
        // The request is repeated, so that broker may lag behind.
        if let Some(source) = batch.source.take_if(|_| target == Target::Any && batch.failures > 0) {
            client.network.distrust(source, now);
        }
        let mut request = UnsentRequest::new(request, self.deadline);
        request.hedge_after = request.may_repeat.then_some(CHECK_INTERVAL);
        batch.is_change = !request.may_repeat;
        let token = client.submit(target, request, now);
        let mut interval = CHECK_INTERVAL;
        if self.handler.skips_unreachable_brokers() {
            interval = interval.min((self.deadline.max(now) - now) / 2);
        }
        self.submitted.insert(token, (now + interval, batch));
    }

    /// Fails the items of brokers that cannot be reached at their check, if the call can do without them (metadata_67).
    fn skip_unreachable_brokers(&mut self, client: &mut ClientCore, now: Instant) {
        if !self.handler.skips_unreachable_brokers() || self.results.iter().all(|(_, result)| result.is_err())
        {
            return;
        }
        self.submitted.retain(|token, (check_at, batch)| {
            let Stage::Broker(node) = batch.step.stage else { return true };
            let Some(reason) = client.network.unavailability(node, now).filter(|_| now >= *check_at) else {
                return true;
            };
            client.cancel(*token);
            let failure =
                RequestFailure::Disconnected { node_address: format!("broker {node}").into(), reason };
            self.results.extend(batch.keys.drain(..).map(|key| (key, Err(failure.clone().into()))));
            false
        });
    }

    /// Takes requests back from brokers that refuse connections or have left the cluster. A broker that is only slow keeps its request.
    fn take_back_from_dead_brokers(&mut self, client: &mut ClientCore, now: Instant) {
        let mut dead = Vec::new();
        for (token, (check_at, batch)) in &mut self.submitted {
            let is_due = now >= *check_at;
            if is_due {
                *check_at = now + CHECK_INTERVAL;
            }
            let Stage::Broker(node) = batch.step.stage else { continue };
            let has_left =
                is_due && client.metadata.cluster().node(node).is_none() && !client.network.is_unlisted(node);
            if has_left
                || (client.asked_node(*token).is_none() && client.network.connection_failed(node, now))
            {
                dead.push((*token, node));
            } else if is_due && client.network.is_suspected(node) {
                *check_at = client.ask_about_broker(node, now);
            } else if is_due {
                client.metadata.request_update(RefreshReason::Suspected(node));
            }
        }
        for (token, node) in dead {
            client.cancel(token);
            let reason =
                client.network.unavailability(node, now).unwrap_or_else(|| "it is not available".into());
            let failure =
                RequestFailure::Disconnected { node_address: format!("broker {node}").into(), reason };
            self.complete_batch(token, Err(&failure), now);
        }
    }

    fn complete_batch(
        &mut self,
        token: RequestToken,
        result: Result<&Response, &RequestFailure>,
        now: Instant,
    ) {
        let Some((_, batch)) = self.submitted.remove(&token) else { return };
        let mut next: BTreeMap<NextStep, Vec<H::Key>> = BTreeMap::new();
        let mut errors = Vec::new();
        let form = batch.step.form;
        if batch.step.stage == Stage::Lookup {
            let parse = |response: &Response| {
                Ok(batch
                    .keys
                    .iter()
                    .cloned()
                    .zip(parse_lookup(&self.targets(&batch), form, response)?)
                    .collect())
            };
            for (key, node) in batch.parse(parse, result, &mut errors) {
                let step = Step { stage: Stage::Broker(node), form: RequestForm::Preferred };
                next.entry(NextStep::Send(step)).or_default().push(key);
            }
        } else {
            let values = batch.parse(
                |response| self.handler.parse_response(&batch.keys, form, response),
                result,
                &mut errors,
            );
            self.results.extend(values.into_iter().map(|(key, value)| (key, Ok(value))));
        }
        for (key, error) in errors {
            if let ItemError::Request(RequestFailure::DeadlinePassed { cause, .. }) = &error {
                self.time_out(key, batch.last_error.as_ref().unwrap_or(cause), now);
            } else if let Some(step) = self.step_after(&batch, &key, &error) {
                next.entry(step).or_default().push(key);
            } else {
                self.results.push((key, Err(batch.mention_repetition(error))));
            }
        }
        let mut rng = SmallRng::seed_from_u64(token.number);
        for (step, keys) in next {
            match step {
                NextStep::Send(step) => {
                    let keys_max = match (step.stage, step.form) {
                        (Stage::Lookup, RequestForm::Preferred) => usize::MAX,
                        (Stage::Lookup, RequestForm::Fallback) => 1,
                        (_, RequestForm::Preferred) => self.handler.keys_max(),
                        (_, RequestForm::Fallback) => H::FALLBACK_KEYS_MAX.unwrap_or(usize::MAX),
                    };
                    for keys in keys.chunks(keys_max) {
                        let last_error = batch.last_error.clone();
                        self.unsent.push((now, Batch { keys: keys.to_vec(), step, last_error, ..batch }));
                    }
                }
                NextStep::Retry(step, error) => {
                    let retry_at = now + self.backoff.after(batch.failures, &mut rng);
                    let (failures, last_error) = (batch.failures + 1, Some(error.into()));
                    let is_repeated = batch.is_repeated || (batch.is_change && result.is_err());
                    self.unsent
                        .push((retry_at, Batch { keys, step, failures, last_error, is_repeated, ..batch }));
                }
            }
        }
    }

    /// Returns `None` if the error is the result of the item.
    fn step_after(&self, batch: &Batch<H::Key>, key: &H::Key, error: &ItemError) -> Option<NextStep> {
        let (target, is_lookup) = (self.handler.target(key), batch.step.stage == Stage::Lookup);
        let has_fallback =
            if is_lookup { matches!(target, Target::Coordinator(_)) } else { H::FALLBACK_KEYS_MAX.is_some() };
        let needs_fallback = match error {
            ItemError::Refused { code, .. } => H::FALLBACK_ERRORS.contains(code),
            ItemError::Request(failure) => matches!(failure, RequestFailure::UnsupportedVersion { .. }),
        };
        if needs_fallback && batch.step.form == RequestForm::Preferred && has_fallback {
            return Some(NextStep::Send(Step { form: RequestForm::Fallback, ..batch.step }));
        }
        let has_short_retry = batch.failures < SHORT_RETRIES;
        let is_retriable = match error {
            ItemError::Refused { code, .. } => match (*code, &target) {
                (ErrorCode::THROTTLING_QUOTA_EXCEEDED, _) => self.handler.retries_on_quota_violation(),
                (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, _) if is_lookup => has_short_retry,
                (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Target::Coordinator(_)) => false,
                (code, Target::Leader { .. } | Target::Coordinator(_)) => code.is_retriable(),
                (code, _) => TRANSIENT_ERRORS.contains(&code),
            },
            ItemError::Request(RequestFailure::Disconnected { .. } | RequestFailure::TimedOut { .. }) => {
                has_short_retry || !matches!(target, Target::Node(_))
            }
            ItemError::Request(_) => false,
        };
        (is_retriable && batch.failures < self.max_retries)
            .then(|| NextStep::Retry(Step::first(&target), error.to_string()))
    }

    fn time_out(&mut self, key: H::Key, cause: &Arc<str>, now: Instant) {
        let (target, cause) = (self.handler.target(&key).to_string().into(), Arc::clone(cause));
        let failure = RequestFailure::DeadlinePassed { target, waited: now - self.started_at, cause };
        self.results.push((key, Err(failure.into())));
    }
}

impl<H: AdminApiHandler> AnyApiDriver for AdminApiDriver<H> {
    fn poll(&mut self, client: &mut ClientCore, now: Instant) -> Option<Instant> {
        if self.slot.is_abandoned() {
            self.submitted.keys().for_each(|token| client.cancel(*token));
            return None;
        }
        self.skip_unreachable_brokers(client, now);
        self.take_back_from_dead_brokers(client, now);
        for (send_at, batch) in std::mem::take(&mut self.unsent) {
            // At the deadline, the client core fails the request without sending it.
            if now >= send_at.min(self.deadline) {
                self.submit(batch, client, now);
            } else {
                self.unsent.push((send_at, batch));
            }
        }
        let next_at =
            self.unsent.iter().chain(self.submitted.values()).map(|(at, _)| self.deadline.min(*at)).min();
        if next_at.is_none() {
            self.slot.complete(Ok(std::mem::take(&mut self.results)));
        }
        next_at
    }

    fn handle_completion(&mut self, completion: &Completion, now: Instant) {
        if let Some((_, batch)) = self.submitted.get_mut(&completion.token)
            && !matches!(batch.step.stage, Stage::Broker(_))
        {
            batch.source = completion.node.map(|node| node.id);
        }
        self.complete_batch(completion.token, completion.result.as_ref(), now);
    }
}

impl<K: Clone + Ord> Batch<K> {
    fn mention_repetition(&self, mut error: ItemError) -> ItemError {
        if self.is_repeated
            && let ItemError::Refused { code, message } = &mut error
        {
            *message = Some(format!("{} ({REPETITION})", message.as_deref().unwrap_or(code.message())));
        }
        error
    }

    /// Returns the values in a response, and adds the other items to `errors`. Items that the response lacks get no result.
    fn parse<V>(
        &self,
        parse: impl FnOnce(&Response) -> Result<ItemResults<K, V>, DecodeError>,
        result: Result<&Response, &RequestFailure>,
        errors: &mut Vec<(K, ItemError)>,
    ) -> Vec<(K, V)> {
        let parse = |response| parse(response).map_err(RequestFailure::Malformed);
        let mut items = result.map_err(Clone::clone).and_then(parse).map(BTreeMap::from_iter);
        let mut values = Vec::new();
        for key in &self.keys {
            match items.as_mut().map(|items| items.remove(key)) {
                Ok(Some(Ok(value))) => values.push((key.clone(), value)),
                Ok(Some(Err(error))) => errors.push((key.clone(), error)),
                Ok(None) => {}
                Err(failure) => errors.push((key.clone(), failure.clone().into())),
            }
        }
        values
    }
}
