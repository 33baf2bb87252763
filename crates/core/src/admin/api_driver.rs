//! [`AdminApiDriver`]: runs an admin call whose items belong to different brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use milena_protocol::{DecodeError, ErrorCode};

use super::item_call::{
    AdminApiHandler, AnyValue, CallOptions, CallResults, ItemCodec, ParsedItems, same_for_all,
};
use super::items::{ItemError, ItemId};
use crate::client::{ClientCore, Completion, Slot, Target, UnsentRequest};
use crate::cluster::NodeId;
use crate::metadata::RefreshReason;
use crate::network::{RequestFailure, RequestToken, Response, SharedRequest, Versioned};
use crate::requests::{FIND_WITH_KEYS, FindCoordinators, coordinators_in};
use crate::time::Instant;

/// How often the driver checks whether the broker of an unanswered request is still in the cluster.
/// An unanswered lookup also goes to a second broker after this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of retries for a topic that does not exist, and for a named broker that cannot be
/// reached. A few retries cover a new topic and a closed connection. More would only delay the
/// results of the other items.
const SHORT_RETRIES: u32 = 3;

/// The errors that are retried for a broker that is neither a leader nor a coordinator. Any other
/// error, such as an unknown topic, is returned to the caller.
const TRANSIENT_ERRORS: [ErrorCode; 4] = [
    ErrorCode::NOT_CONTROLLER,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
];

/// Added to the error of a repeated change. For example, a topic may "already exist" only because
/// the first attempt has created it.
const REPETITION: &str =
    "the request was repeated after a lost response: the first attempt may have made this change";

/// Before this version, a Metadata request can create topics.
const METADATA_WITHOUT_CREATION: i16 = 4;

/// Finds the broker of each item, sends one request per broker, and repeats only the items that
/// have failed. Kafka: `AdminApiDriver`.
#[derive(Debug)]
pub(super) struct AdminApiDriver {
    handler: AdminApiHandler,
    limits: CallLimits,
    /// The batches that wait for the next poll, or for the end of a retry backoff.
    unsent: Vec<UnsentBatch>,
    /// The batches that were submitted to the client core.
    submitted: BTreeMap<RequestToken, SubmittedBatch>,
    /// By [`ItemId`].
    results: ParsedItems,
    slot: Slot<CallResults>,
}

/// The options of a call, and how long and how often it is tried.
#[derive(Debug)]
pub(super) struct CallLimits {
    pub(super) options: CallOptions,
    pub(super) max_retries: u32,
    pub(super) started_at: Instant,
    pub(super) deadline: Instant,
}

/// The items of one request.
#[derive(Debug)]
struct Batch {
    /// In the order of their keys.
    ids: Vec<ItemId>,
    step: Step,
    failures: u32,
    last_error: Option<Arc<str>>,
    /// Whether the current request changes the cluster.
    is_change: bool,
    /// Whether an earlier request may have made the change (behaviour admin_06).
    is_repeated: bool,
    /// The broker that answered the last request that could have gone to any broker.
    source: Option<NodeId>,
}

#[derive(Debug)]
struct UnsentBatch {
    send_at: Instant,
    batch: Batch,
}

#[derive(Debug)]
struct SubmittedBatch {
    /// When the driver next checks whether the broker can still answer.
    check_at: Instant,
    batch: Batch,
}

/// Which request the items of a batch need next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    stage: Stage,
    form: RequestForm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// Ask any broker which broker is responsible for the items.
    Lookup,
    /// Send the call's own request to any broker.
    AnyBroker,
    /// Send the call's own request to the broker that the lookup has found.
    Broker(NodeId),
}

/// Whether a call or a lookup uses its preferred request or its fallback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RequestForm {
    /// The request that is tried first.
    Preferred,
    /// An older API or version, for brokers or items that do not support the preferred one.
    Fallback,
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

impl AdminApiDriver {
    /// `ids` are all items, in the order of their keys.
    pub(super) fn new(
        handler: AdminApiHandler,
        ids: &[ItemId],
        limits: CallLimits,
        slot: Slot<CallResults>,
    ) -> Self {
        let mut unsent = Vec::new();
        for stage in [Stage::Lookup, Stage::AnyBroker] {
            let step = Step { stage, form: RequestForm::Preferred };
            let begins_here = |id: &ItemId| Step::first(&handler.items[id.0].target) == step;
            let batch = Batch {
                ids: ids.iter().copied().filter(begins_here).collect(),
                step,
                failures: 0,
                last_error: None,
                is_change: false,
                is_repeated: false,
                source: None,
            };
            if !batch.ids.is_empty() {
                unsent.push(UnsentBatch { send_at: limits.started_at, batch });
            }
        }

        let results = same_for_all(ids, None);
        Self { handler, limits, unsent, submitted: BTreeMap::new(), results, slot }
    }

    /// Sends the requests that are due. Returns the time of the next poll, or `None` if the call
    /// has ended.
    pub(super) fn poll(&mut self, client: &mut ClientCore, now: Instant) -> Option<Instant> {
        if self.slot.is_abandoned() {
            self.submitted.keys().for_each(|token| client.cancel(*token));
            return None;
        }

        self.skip_unreachable_brokers(client, now);
        self.take_back_from_dead_brokers(client, now);

        for unsent in std::mem::take(&mut self.unsent) {
            // At the deadline, the client core fails the request without sending it.
            if now >= unsent.send_at.min(self.limits.deadline) {
                self.submit(unsent.batch, client, now);
            } else {
                self.unsent.push(unsent);
            }
        }

        let send_times = self.unsent.iter().map(|unsent| unsent.send_at);
        let check_times = self.submitted.values().map(|submitted| submitted.check_at);
        let Some(next_at) = send_times.chain(check_times).min() else {
            self.complete_call(client);
            return None;
        };
        Some(self.limits.deadline.min(next_at))
    }

    /// Hands the results of all items to the caller.
    fn complete_call(&mut self, client: &ClientCore) {
        let cluster = client.metadata.cluster();
        let results = self.results.drain(..).zip(&self.handler.items);
        let results = results.map(|(result, item)| {
            Some(result?.map_err(|error| item.subject.error(error, cluster)))
        });
        self.slot.complete(Ok(results.collect()));
    }

    /// Handles a completion, if the request belongs to this call.
    pub(super) fn handle_completion(
        &mut self,
        completion: &Completion,
        client: &mut ClientCore,
        now: Instant,
    ) {
        if let Some(SubmittedBatch { batch, .. }) = self.submitted.get_mut(&completion.token)
            && !matches!(batch.step.stage, Stage::Broker(_))
        {
            batch.source = completion.node.map(|node| node.id);
        }
        self.complete_batch(completion.token, completion.result.as_ref(), client, now);
    }

    fn target(&self, id: ItemId) -> &Target {
        &self.handler.items[id.0].target
    }

    fn targets(&self, batch: &Batch) -> Vec<&Target> {
        batch.ids.iter().map(|id| self.target(*id)).collect()
    }

    fn codec(&self, form: RequestForm) -> &ItemCodec {
        match &self.handler.fallback {
            Some(fallback) if form == RequestForm::Fallback => fallback,
            _ => &self.handler.preferred,
        }
    }

    fn submit(&mut self, mut batch: Batch, client: &mut ClientCore, now: Instant) {
        let time_left = self.limits.deadline.max(now) - now;
        let mut options = self.limits.options;
        options.timeout_ms =
            options.timeout_ms.min(time_left.as_millis().try_into().unwrap_or(i32::MAX));

        let Step { stage, form } = batch.step;
        let (target, request) = match stage {
            Stage::Lookup => (Target::Any, build_lookup(&self.targets(&batch))),
            Stage::AnyBroker => (Target::Any, (self.codec(form).build)(&batch.ids, options)),
            Stage::Broker(node) => {
                (Target::Node(node), (self.codec(form).build)(&batch.ids, options))
            }
        };

        // On a retry, prefer another broker: the one that answered last time may have stale
        // metadata.
        if target == Target::Any
            && batch.failures > 0
            && let Some(source) = batch.source.take()
        {
            client.network.deprioritize(source, now);
        }

        let mut request = UnsentRequest::new(request, self.limits.deadline);
        request.hedge_after = request.may_repeat.then_some(CHECK_INTERVAL);
        batch.is_change = !request.may_repeat;
        let token = client.submit(target, request, now);

        // A call that can do without this broker checks it early enough to end before the deadline.
        let mut interval = CHECK_INTERVAL;
        if self.handler.skips_unreachable_brokers {
            interval = interval.min(time_left / 2);
        }
        self.submitted.insert(token, SubmittedBatch { check_at: now + interval, batch });
    }

    /// Fails the items whose broker is unreachable when their check is due, if the call can succeed
    /// without them (behaviour metadata_67).
    fn skip_unreachable_brokers(&mut self, client: &mut ClientCore, now: Instant) {
        if !self.handler.skips_unreachable_brokers {
            return;
        }
        let has_successful_item = self.results.iter().flatten().any(Result::is_ok);
        if !has_successful_item {
            return;
        }

        self.submitted.retain(|token, SubmittedBatch { check_at, batch }| {
            let Stage::Broker(node) = batch.step.stage else { return true };
            let Some(reason) = client.network.unavailability(node, now) else { return true };
            if now < *check_at {
                return true;
            }

            client.cancel(*token);
            let failure = RequestFailure::Disconnected {
                node_address: format!("broker {node}").into(),
                reason,
            };
            for id in &batch.ids {
                self.results[id.0] = Some(Err(failure.clone().into()));
            }
            false
        });
    }

    /// Takes requests back from brokers that refuse connections or have left the cluster. A broker
    /// that is only slow keeps its request.
    fn take_back_from_dead_brokers(&mut self, client: &mut ClientCore, now: Instant) {
        let mut dead = Vec::new();
        for (token, SubmittedBatch { check_at, batch }) in self.submitted.iter_mut() {
            let is_due = now >= *check_at;
            if is_due {
                *check_at = now + CHECK_INTERVAL;
            }

            let Stage::Broker(node) = batch.step.stage else { continue };
            let has_left = is_due
                && client.metadata.cluster().node(node).is_none()
                && !client.network.is_unlisted(node);
            if has_left
                || (client.asked_node(*token).is_none()
                    && client.network.connection_failed(node, now))
            {
                dead.push((*token, node));
            } else if is_due && client.network.is_unresponsive(node) {
                *check_at = client.ask_about_broker(node, now);
            } else if is_due {
                client.metadata.request_update(RefreshReason::Unresponsive(node));
            }
        }

        for (token, node) in dead {
            client.cancel(token);
            let reason = client
                .network
                .unavailability(node, now)
                .unwrap_or_else(|| "it is not available".into());
            let failure = RequestFailure::Disconnected {
                node_address: format!("broker {node}").into(),
                reason,
            };
            self.complete_batch(token, Err(&failure), client, now);
        }
    }

    fn complete_batch(
        &mut self,
        token: RequestToken,
        result: Result<&Response, &RequestFailure>,
        client: &mut ClientCore,
        now: Instant,
    ) {
        let Some(SubmittedBatch { batch, .. }) = self.submitted.remove(&token) else { return };
        let parsed = self.parse_items(&batch, result);

        // Items with the same next step share a request.
        let mut next: BTreeMap<NextStep, Vec<ItemId>> = BTreeMap::new();
        for (&id, result) in batch.ids.iter().zip(parsed) {
            match result {
                // The response has left the item out.
                None => {}
                Some(Ok(value)) => match value.downcast_ref() {
                    Some(FoundBroker(node)) => {
                        let step =
                            Step { stage: Stage::Broker(*node), form: RequestForm::Preferred };
                        next.entry(NextStep::Send(step)).or_default().push(id);
                    }
                    None => self.results[id.0] = Some(Ok(value)),
                },
                Some(Err(ItemError::Request(RequestFailure::DeadlinePassed { cause, .. }))) => {
                    let better_cause =
                        client.metadata.lockout_reason().or_else(|| batch.last_error.clone());
                    self.time_out(id, &better_cause.unwrap_or(cause), now);
                }
                Some(Err(error)) => match self.step_after(&batch, id, &error) {
                    Some(step) => next.entry(step).or_default().push(id),
                    None => self.results[id.0] = Some(Err(batch.mention_repetition(error))),
                },
            }
        }

        for (step, ids) in next {
            match step {
                NextStep::Send(step) => self.queue_step(&batch, &ids, step, now),
                NextStep::Retry(step, error) => {
                    let send_at = now + client.backoff().after(batch.failures);
                    let failures = batch.failures + 1;
                    let last_error = Some(error.into());
                    let is_repeated = batch.is_repeated || (batch.is_change && result.is_err());
                    let batch = Batch { ids, step, failures, last_error, is_repeated, ..batch };
                    self.unsent.push(UnsentBatch { send_at, batch });
                }
            }
        }
    }

    /// Returns the result of each item of a batch. Without a readable response, all items have the
    /// same error.
    fn parse_items(
        &self,
        batch: &Batch,
        result: Result<&Response, &RequestFailure>,
    ) -> ParsedItems {
        let fail_all = |failure: RequestFailure| same_for_all(&batch.ids, Some(&failure.into()));
        let response = match result {
            Ok(response) => response,
            Err(failure) => return fail_all(failure.clone()),
        };

        let parsed = match batch.step.stage {
            Stage::Lookup => parse_lookup(&self.targets(batch), response),
            _ => (self.codec(batch.step.form).parse)(&batch.ids, response),
        };
        parsed.unwrap_or_else(|error| fail_all(RequestFailure::Malformed(error)))
    }

    /// Queues the next step for some items of the batch `previous`, in as many requests as needed.
    fn queue_step(&mut self, previous: &Batch, ids: &[ItemId], step: Step, now: Instant) {
        let items_max = match (step.stage, step.form) {
            (Stage::Lookup, RequestForm::Preferred) => usize::MAX,
            // Old versions of FindCoordinator have room for only one key.
            (Stage::Lookup, RequestForm::Fallback) => 1,
            (_, form) => self.codec(form).items_max,
        };

        for ids in ids.chunks(items_max) {
            let last_error = previous.last_error.clone();
            let batch = Batch { ids: ids.to_vec(), step, last_error, ..*previous };
            self.unsent.push(UnsentBatch { send_at: now, batch });
        }
    }

    /// Decides what to do with an item after an error. Returns `None` if the error is final.
    fn step_after(&self, batch: &Batch, id: ItemId, error: &ItemError) -> Option<NextStep> {
        let target = self.target(id);
        let is_lookup = batch.step.stage == Stage::Lookup;

        let has_fallback = if is_lookup {
            matches!(target, Target::Coordinator(_))
        } else {
            self.handler.fallback.is_some()
        };
        let needs_fallback = match error {
            ItemError::Refused { code, .. } => self.handler.fallback_errors.contains(code),
            ItemError::Request(failure) => {
                matches!(failure, RequestFailure::UnsupportedVersion { .. })
            }
        };
        if needs_fallback && batch.step.form == RequestForm::Preferred && has_fallback {
            return Some(NextStep::Send(Step { form: RequestForm::Fallback, ..batch.step }));
        }

        let has_short_retry = batch.failures < SHORT_RETRIES;
        let is_retriable = match error {
            ItemError::Refused { code, .. } => match (*code, target) {
                (ErrorCode::THROTTLING_QUOTA_EXCEEDED, _) => {
                    !self.limits.options.fails_on_quota_violation
                }
                (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, _) if is_lookup => has_short_retry,
                (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Target::Coordinator(_)) => false,
                (code, Target::Leader { .. } | Target::Coordinator(_)) => code.is_retriable(),
                (code, _) => TRANSIENT_ERRORS.contains(&code),
            },
            ItemError::Request(
                RequestFailure::Disconnected { .. } | RequestFailure::TimedOut { .. },
            ) => has_short_retry || !matches!(target, Target::Node(_)),
            ItemError::Request(_) => false,
        };
        if !is_retriable || batch.failures >= self.limits.max_retries {
            return None;
        }

        // The item may have moved to another broker, so a retry starts with the lookup again.
        Some(NextStep::Retry(Step::first(target), error.to_string()))
    }

    fn time_out(&mut self, id: ItemId, cause: &Arc<str>, now: Instant) {
        let target = self.target(id).to_string().into();
        let cause = Arc::clone(cause);
        let failure =
            RequestFailure::DeadlinePassed { target, waited: now - self.limits.started_at, cause };
        self.results[id.0] = Some(Err(failure.into()));
    }
}

impl Batch {
    fn mention_repetition(&self, mut error: ItemError) -> ItemError {
        if self.is_repeated
            && let ItemError::Refused { code, message } = &mut error
        {
            *message =
                Some(format!("{} ({REPETITION})", message.as_deref().unwrap_or(code.message())));
        }
        error
    }
}

/// The result of a lookup for one item.
struct FoundBroker(NodeId);

/// Returns a Metadata request that creates no topic. `None` asks for all topics.
pub fn metadata_request(topics: Option<Vec<String>>) -> Versioned<MetadataRequest> {
    let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let topics = topics.map(|names| names.into_iter().map(topic).collect());

    Versioned::new(MetadataRequest {
        topics,
        allow_auto_topic_creation: false,
        ..Default::default()
    })
    .at_least(METADATA_WITHOUT_CREATION)
}

/// Builds one request that finds the brokers of all targets. Kafka: `AdminApiLookupStrategy`.
///
/// If one target is a coordinator, all must be coordinators of that type.
fn build_lookup(targets: &[&Target]) -> SharedRequest {
    let names: BTreeSet<_> = targets.iter().copied().filter_map(name_of).collect();
    let names = names.into_iter().map(str::to_owned).collect();

    match targets {
        [Target::Coordinator(first), ..] => {
            SharedRequest(Arc::new(FindCoordinators(first.coordinator_type, names)))
        }
        _ => metadata_request(Some(names)).into(),
    }
}

/// Returns the [`FoundBroker`] of each target, in order.
fn parse_lookup(targets: &[&Target], response: &Response) -> Result<ParsedItems, DecodeError> {
    let nodes = match targets {
        [Target::Coordinator(_), ..] => find_coordinators(targets, response)?,
        _ => find_in_metadata(targets, &response.decode::<MetadataRequest>()?),
    };

    Ok(nodes
        .into_iter()
        .map(|node| Some(node.map(|id| Box::new(FoundBroker(id)) as AnyValue)))
        .collect())
}

fn find_coordinators(
    targets: &[&Target],
    response: &Response,
) -> Result<Vec<Result<NodeId, ItemError>>, DecodeError> {
    let all = coordinators_in(response.decode::<FindCoordinatorRequest>()?, response.version);
    let by_name: BTreeMap<_, _> =
        all.iter().map(|found| (Some(found.key.as_str()), found)).collect();

    let find = |target| {
        let found = if response.version < FIND_WITH_KEYS {
            all.first()
        } else {
            by_name.get(&name_of(target)).copied()
        };
        let found = found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        ItemError::check(found.error_code, found.error_message.clone()).map(|()| found.node_id)
    };

    Ok(targets.iter().copied().map(find).collect())
}

fn name_of(target: &Target) -> Option<&str> {
    match target {
        Target::Coordinator(key) => Some(&key.id),
        Target::Leader { topic, .. } => Some(topic),
        _ => None,
    }
}

fn find_in_metadata(
    targets: &[&Target],
    metadata: &MetadataResponse,
) -> Vec<Result<NodeId, ItemError>> {
    let mut topics = BTreeMap::new();
    for topic in &metadata.topics {
        let leaders: BTreeMap<_, _> =
            topic.partitions.iter().map(|info| (info.partition_index, info.leader_id)).collect();
        topics.insert(topic.name.as_deref().unwrap_or_default(), (topic.error_code, leaders));
    }

    let find_broker = |id, code, message: &str| {
        if metadata.brokers.iter().any(|broker| broker.node_id == id) {
            Ok(id)
        } else {
            Err(ItemError::Refused { code, message: Some(message.to_owned()) })
        }
    };

    let find = |target: &Target| match target {
        Target::Leader { topic, partition } => {
            let (code, leaders) =
                topics.get(&**topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            ItemError::check(*code, None)?;

            let leader = *leaders.get(partition).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            if leader < 0 { Err(ErrorCode::LEADER_NOT_AVAILABLE.into()) } else { Ok(leader) }
        }
        Target::Node(id) => find_broker(
            *id,
            ErrorCode::BROKER_NOT_AVAILABLE,
            "the cluster has no live broker with this id",
        ),
        _ => find_broker(
            metadata.controller_id,
            ErrorCode::NOT_CONTROLLER,
            "the cluster has no controller",
        ),
    };

    targets.iter().copied().map(find).collect()
}
