//! [`ItemCall`]: a call with many items. It only translates messages; the core finds the brokers and decides about retries.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_core::admin::{AdminApiHandler, ItemError, ItemResults, RequestForm, Target, Versioned};
use milena_core::cluster::{NodeId, TopicPartition};
use milena_core::network::{Response, SharedRequest};
use milena_protocol::{DecodeError, Request};

use super::client::Admin;
use super::options::CallOptions;
use super::{AdminRequest, Call, PerItem};
use crate::error::{Result, Subject};

/// The broker of each item, and the item's name in errors.
pub(super) struct ItemRoute<K> {
    target: Box<dyn Fn(&K) -> Target + Send>,
    subject: fn(K) -> Subject,
}

impl<K> ItemRoute<K> {
    pub(super) fn new(target: impl Fn(&K) -> Target + Send + 'static, subject: fn(K) -> Subject) -> Self {
        Self { target: Box::new(target), subject }
    }

    /// The same broker for all items.
    pub(super) fn to(target: Target, subject: fn(K) -> Subject) -> Self {
        Self::new(move |_| target.clone(), subject)
    }
}

impl ItemRoute<TopicPartition> {
    pub(super) fn leaders() -> Self {
        Self::new(Target::leader_of, Subject::Partition)
    }
}

impl ItemRoute<NodeId> {
    pub(super) fn brokers() -> Self {
        Self::new(|id| Target::Node(*id), broker_subject)
    }
}

impl ItemRoute<String> {
    pub(super) fn group_coordinators() -> Self {
        Self::new(|id| Target::group_coordinator(id), group_subject)
    }

    pub(super) fn transaction_coordinators() -> Self {
        Self::new(
            |id| Target::transaction_coordinator(id),
            |id| Subject::Other(format!("transactional id `{id}`")),
        )
    }
}

pub(super) fn broker_subject(id: NodeId) -> Subject {
    Subject::Other(format!("broker {id}"))
}

pub(super) fn group_subject(id: impl fmt::Display) -> Subject {
    Subject::Other(format!("group `{id}`"))
}

type BuildRequest<K, I, R> = Box<dyn Fn(Vec<(K, I)>, CallOptions) -> R + Send>;
/// An error is that of all items of the request.
type ParseResponse<K, V, R> =
    Box<dyn Fn(&[K], <R as Request>::Response) -> Result<ItemResults<K, V>, ItemError> + Send>;

/// A call whose items have the key `K`, the input `I` and the result `V`, with requests of type `R`.
pub(super) struct ItemCall<K, I, V, R: Request> {
    route: ItemRoute<K>,
    /// In the caller's order.
    keys: Vec<K>,
    inputs: BTreeMap<K, I>,
    build: BuildRequest<K, I, R>,
    parse: ParseResponse<K, V, R>,
    options: CallOptions,
    keys_max: usize,
    skips_unreachable_brokers: bool,
    first_version: i16,
    last_version: i16,
}

impl<K, I, V, R> ItemCall<K, I, V, R>
where
    K: Clone + Ord + fmt::Debug + fmt::Display + Send + 'static,
    I: Clone + Send + 'static,
    V: fmt::Debug + Send + 'static,
    R: Request,
{
    /// `build` and `parse` get the items of one broker, sorted.
    pub(super) fn new(
        route: ItemRoute<K>,
        items: impl IntoIterator<Item = (K, I)>,
        build: impl Fn(Vec<(K, I)>, CallOptions) -> R + Send + 'static,
        parse: impl Fn(&[K], R::Response) -> Result<ItemResults<K, V>, ItemError> + Send + 'static,
    ) -> Self {
        let (keys, inputs) = items.into_iter().map(|item| (item.0.clone(), item)).unzip();
        Self {
            route,
            keys,
            inputs,
            build: Box::new(build),
            parse: Box::new(parse),
            options: CallOptions::default(),
            keys_max: usize::MAX,
            skips_unreachable_brokers: false,
            first_version: 0,
            last_version: i16::MAX,
        }
    }

    pub(super) fn one_item_per_request(self) -> Self {
        Self { keys_max: 1, ..self }
    }

    pub(super) fn skip_unreachable_brokers(self) -> Self {
        Self { skips_unreachable_brokers: true, ..self }
    }

    pub(super) fn at_least(self, first_version: i16) -> Self {
        Self { first_version, ..self }
    }

    pub(super) fn at_most(self, last_version: i16) -> Self {
        Self { last_version, ..self }
    }

    pub(super) fn send(
        mut self,
        call: &Call,
    ) -> impl Future<Output = Result<PerItem<K, V>>> + Send + use<K, I, V, R> {
        self.options = CallOptions { timeout_ms: call.timeout_ms(), ..call.options };
        let (keys, subject) = (std::mem::take(&mut self.keys), self.route.subject);
        call.send_items(self, keys, subject)
    }

    pub(super) fn into_request<O>(self, admin: &Admin) -> AdminRequest<PerItem<K, V>, O> {
        AdminRequest::new(admin, move |call| self.send(&call))
    }
}

impl<K, I, V, R> AdminApiHandler for ItemCall<K, I, V, R>
where
    K: Clone + Ord + fmt::Debug + Send + 'static,
    I: Clone + Send + 'static,
    V: fmt::Debug + Send + 'static,
    R: Request,
{
    type Key = K;
    type Value = V;

    fn target(&self, key: &K) -> Target {
        (self.route.target)(key)
    }

    fn keys_max(&self) -> usize {
        self.keys_max
    }

    fn retries_on_quota_violation(&self) -> bool {
        !self.options.fails_on_quota_violation
    }

    fn skips_unreachable_brokers(&self) -> bool {
        self.skips_unreachable_brokers
    }

    fn set_time_left(&mut self, time_left: Duration) {
        self.options.timeout_ms =
            self.options.timeout_ms.min(time_left.as_millis().try_into().unwrap_or(i32::MAX));
    }

    fn build_request(&self, keys: &[K], _: RequestForm) -> SharedRequest {
        let items = keys.iter().filter_map(|key| Some((key.clone(), self.inputs.get(key)?.clone())));
        let request = Versioned::new((self.build)(items.collect(), self.options));
        request.at_least(self.first_version).at_most(self.last_version).into()
    }

    fn parse_response(
        &self,
        keys: &[K],
        _: RequestForm,
        response: &Response,
    ) -> Result<ItemResults<K, V>, DecodeError> {
        let parsed = (self.parse)(keys, response.decode::<R>()?);
        Ok(parsed.unwrap_or_else(|error| keys.iter().map(|key| (key.clone(), Err(error.clone()))).collect()))
    }
}

/// Shows no inputs, because some are secrets.
impl<K, I, V, R: Request> fmt::Debug for ItemCall<K, I, V, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ItemCall").field("api", &R::API_KEY).finish_non_exhaustive()
    }
}

pub(super) fn without_input<K>(keys: impl IntoIterator<Item = K>) -> impl Iterator<Item = (K, ())> {
    keys.into_iter().map(|key| (key, ()))
}

pub(super) fn keys_of<K>(items: Vec<(K, ())>) -> Vec<K> {
    items.into_iter().map(|(key, ())| key).collect()
}

/// Reads the entries of one topic in a response. `read` returns the partition's id and its value.
pub(super) fn of_topic<E, T>(
    topic: String,
    entries: Vec<E>,
    read: impl Fn(E) -> (i32, T),
) -> impl Iterator<Item = (TopicPartition, T)> {
    let topic: Arc<str> = topic.into();
    entries.into_iter().map(read).map(move |(id, value)| (TopicPartition::new(Arc::clone(&topic), id), value))
}

pub(super) fn partitions_in(topic: String, ids: Vec<i32>) -> impl Iterator<Item = TopicPartition> {
    of_topic(topic, ids, |id| (id, ())).map(|(partition, ())| partition)
}
