//! [`AdminApiDriver`]: runs an admin call whose items belong to different brokers.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use milena_protocol::ErrorCode;
use rand::{SeedableRng as _, rngs::SmallRng};

use super::{AdminApiHandler, AdminError, AdminKey, ItemError, ItemResults, RequestForm, Slot};
use crate::{
    backoff::ExponentialBackoff,
    client::{ClientCore, Completion, Target, UnsentRequest},
    cluster::NodeId,
    metadata::RefreshReason,
    network::{RequestFailure, RequestToken, Response},
    time::Instant,
};

/// How often a request without a response checks that its broker is still in the cluster. A lookup then goes to a second broker.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of retries for a topic that does not exist, and for a named broker that cannot be reached. A few retries cover a new topic
/// and a closed connection. More would only delay the results of the other items.
const SHORT_RETRIES: u32 = 3;

type Lookup<H> = <<H as AdminApiHandler>::Key as AdminKey>::Lookup;

/// An [`AdminApiDriver`] of any API.
pub(super) trait AnyApiDriver: Debug + Send {
    /// Sends the requests that are due. Returns the time of the next poll, or `None` if the call has ended.
    fn poll(&mut self, client: &mut ClientCore, now: Instant) -> Option<Instant>;
    /// Handles a completion, if the request belongs to this call.
    fn handle_completion(&mut self, completion: &Completion, now: Instant);
    fn fail(&self, error: AdminError);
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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    /// The broker of the items. `None` for the lookup.
    node: Option<NodeId>,
    form: RequestForm,
}

impl Step {
    const LOOKUP: Self = Self { node: None, form: RequestForm::Preferred };
}

/// What happens next to an item without a result.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum NextStep {
    Send(Step),
    /// Look the broker up again after the backoff, because of this error.
    Retry(String),
}

impl<H: AdminApiHandler> AdminApiDriver<H> {
    /// The keys must be sorted.
    pub(super) fn new(
        handler: H,
        keys: Vec<H::Key>,
        backoff: ExponentialBackoff,
        now: Instant,
        deadline: Instant,
        slot: Slot<ItemResults<H::Key, H::Value>>,
    ) -> Self {
        let batch = Batch { keys, step: Step::LOOKUP, failures: 0, last_error: None };
        let unsent = if batch.keys.is_empty() { Vec::new() } else { vec![(now, batch)] };
        Self {
            handler,
            unsent,
            submitted: BTreeMap::new(),
            results: Vec::new(),
            backoff,
            started_at: now,
            deadline,
            slot,
        }
    }

    fn submit(&mut self, batch: Batch<H::Key>, client: &mut ClientCore, now: Instant) {
        let Step { node, form } = batch.step;
        let request = match node {
            Some(_) => self.handler.build_request(&batch.keys, form),
            None => Lookup::<H>::default().build_request(&batch.keys, form),
        };
        let request =
            UnsentRequest { hedge_after: Some(CHECK_INTERVAL), ..UnsentRequest::new(request, self.deadline) };
        let token = client.submit(node.map_or(Target::Any, Target::Node), request, now);
        self.submitted.insert(token, (now + CHECK_INTERVAL, batch));
    }

    /// Takes requests back from brokers that refuse connections or have left the cluster. A broker that is only slow keeps its request.
    fn take_back_from_dead_brokers(&mut self, client: &mut ClientCore, now: Instant) {
        let mut dead = Vec::new();
        for (token, (check_at, batch)) in &mut self.submitted {
            let is_due = now >= *check_at;
            if is_due {
                *check_at = now + CHECK_INTERVAL;
            }
            let Some(node) = batch.step.node else { continue };
            let has_left = is_due && client.metadata.cluster().node(node).is_none();
            if has_left
                || (client.asked_node(*token).is_none() && client.network.connection_failed(node, now))
            {
                dead.push((*token, node));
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
        if batch.step.node.is_some() {
            let values = batch.parse(&self.handler, result, &mut errors);
            self.results.extend(values.into_iter().map(|(key, value)| (key, Ok(value))));
        } else {
            for (key, node) in batch.parse(&Lookup::<H>::default(), result, &mut errors) {
                next.entry(NextStep::Send(Step { node: Some(node), ..Step::LOOKUP })).or_default().push(key);
            }
        }
        for (key, error) in errors {
            if let ItemError::Request(RequestFailure::DeadlinePassed { cause, .. }) = &error {
                self.time_out(key, batch.last_error.as_ref().unwrap_or(cause), now);
            } else if let Some(step) = Self::step_after(&batch, &key, &error) {
                next.entry(step).or_default().push(key);
            } else {
                self.results.push((key, Err(error)));
            }
        }
        let mut rng = SmallRng::seed_from_u64(token.number);
        for (step, keys) in next {
            match step {
                NextStep::Send(step) => {
                    let keys_max =
                        Self::fallback_keys_max(step).filter(|_| step.form == RequestForm::Fallback);
                    for keys in keys.chunks(keys_max.unwrap_or(usize::MAX)) {
                        let last_error = batch.last_error.clone();
                        self.unsent.push((now, Batch { keys: keys.to_vec(), step, last_error, ..batch }));
                    }
                }
                NextStep::Retry(error) => {
                    let retry_at = now + self.backoff.after(batch.failures, &mut rng);
                    let (failures, last_error) = (batch.failures + 1, Some(error.into()));
                    self.unsent.push((retry_at, Batch { keys, step: Step::LOOKUP, failures, last_error }));
                }
            }
        }
    }

    fn fallback_keys_max(step: Step) -> Option<usize> {
        if step.node.is_some() { H::FALLBACK_KEYS_MAX } else { Lookup::<H>::FALLBACK_KEYS_MAX }
    }

    /// Returns `None` if the error is the result of the item.
    fn step_after(batch: &Batch<H::Key>, key: &H::Key, error: &ItemError) -> Option<NextStep> {
        let needs_fallback = match error {
            ItemError::Refused { code, .. } => H::FALLBACK_ERRORS.contains(code),
            ItemError::Request(failure) => matches!(failure, RequestFailure::UnsupportedVersion { .. }),
        };
        if needs_fallback
            && batch.step.form == RequestForm::Preferred
            && Self::fallback_keys_max(batch.step).is_some()
        {
            return Some(NextStep::Send(Step { form: RequestForm::Fallback, ..batch.step }));
        }
        let has_short_retry = batch.failures < SHORT_RETRIES;
        let is_retriable = match error {
            ItemError::Refused { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }
                if batch.step.node.is_none() =>
            {
                has_short_retry
            }
            ItemError::Refused { code, .. } => code.is_retriable(),
            ItemError::Request(RequestFailure::Disconnected { .. } | RequestFailure::TimedOut { .. }) => {
                has_short_retry || !matches!(key.target(), Target::Node(_))
            }
            ItemError::Request(_) => false,
        };
        is_retriable.then(|| NextStep::Retry(error.to_string()))
    }

    fn time_out(&mut self, key: H::Key, cause: &Arc<str>, now: Instant) {
        let (target, cause) = (key.target().to_string().into(), Arc::clone(cause));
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
        self.complete_batch(completion.token, completion.result.as_ref(), now);
    }

    fn fail(&self, error: AdminError) {
        self.slot.complete(Err(error));
    }
}

impl<K: AdminKey> Batch<K> {
    /// Returns the values in a response, and adds the other items to `errors`. Items that the response lacks get no result.
    fn parse<H: AdminApiHandler<Key = K>>(
        &self,
        handler: &H,
        result: Result<&Response, &RequestFailure>,
        errors: &mut Vec<(K, ItemError)>,
    ) -> Vec<(K, H::Value)> {
        let parse = |response| {
            handler.parse_response(&self.keys, self.step.form, response).map_err(RequestFailure::Malformed)
        };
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
