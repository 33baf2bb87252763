//! [`ItemCall`]: the requests and responses of an admin call with many items.
//!
//! The driver knows items only by their [`ItemId`], and their values only as `dyn Any`. That way
//! the driver is compiled once, instead of once for each type of call.

use std::any::Any;
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use milena_protocol::{DecodeError, ErrorCode, Message, Request};

use super::items::{
    ItemError, ItemId, ItemResults, ItemRoute, RoutedItem, or_incomplete, place_of,
};
use crate::client::Pending;
use crate::cluster::NodeId;
use crate::error::Result;
use crate::network::{Response, SharedRequest, TypedRequest};

/// The options of an admin call. Each call reads only those that apply to it.
#[derive(Clone, Copy, Debug, Default)]
pub struct CallOptions {
    /// The time that the broker has for one attempt.
    pub timeout_ms: i32,
    /// The broker only checks the request.
    pub validate_only: bool,
    /// Whether THROTTLING_QUOTA_EXCEEDED fails an item instead of being retried.
    pub fails_on_quota_violation: bool,
    /// Whether creating topics waits until the brokers know the new partitions' leaders.
    pub waits_for_leaders: bool,
    /// Settings come with their descriptions.
    pub includes_documentation: bool,
    /// The list of brokers includes those that are not alive.
    pub includes_fenced_brokers: bool,
    /// Whether the end offset is the last stable offset instead of the high watermark.
    pub is_read_committed: bool,
    /// A reassignment must not change the number of replicas.
    pub keeps_replication_factor: bool,
    /// The broker to ask instead of the leaders.
    pub broker: Option<NodeId>,
}

/// The value of an item. It has the type `V` of its [`ItemCall`].
pub(super) type AnyValue = Box<dyn Any + Send>;
/// The result of each item of a request, in its order. `None` if the response has left the item
/// out.
pub(super) type ParsedItems = Vec<Option<Result<AnyValue, ItemError>>>;
/// Like [`ParsedItems`], for the whole call and in the caller's order.
pub(super) type CallResults = Vec<Option<Result<AnyValue>>>;

type BuildRequest = Box<dyn Fn(&[ItemId], CallOptions) -> SharedRequest + Send>;
type ParseResponse = Box<dyn Fn(&[ItemId], &Response) -> Result<ParsedItems, DecodeError> + Send>;
type ResponseTo<R> = <<R as TypedRequest>::Message as Request>::Response;

/// Builds one kind of request and reads its response. The items are those of one broker, in the
/// order of their keys.
pub(super) struct ItemCodec {
    pub(super) build: BuildRequest,
    pub(super) parse: ParseResponse,
    pub(super) items_max: usize,
}

/// An [`ItemCall`] without its types. Kafka: `AdminApiHandler`.
pub(super) struct AdminApiHandler {
    /// By [`ItemId`].
    pub(super) items: Vec<RoutedItem>,
    pub(super) preferred: ItemCodec,
    pub(super) fallback: Option<ItemCodec>,
    /// The errors after which an item is tried with the fallback.
    pub(super) fallback_errors: &'static [ErrorCode],
    pub(super) skips_unreachable_brokers: bool,
}

/// Shows no inputs, because some are secrets.
impl fmt::Debug for AdminApiHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminApiHandler").field("items", &self.items).finish_non_exhaustive()
    }
}

/// A call whose items have the key `K` and the result `V`. It only translates messages: the driver
/// finds the brokers and retries.
///
/// `build` and `parse` get the items of one broker, sorted. If `parse` fails, all of these items
/// fail with its error.
#[derive(Debug)]
#[must_use]
pub struct ItemCall<K, V> {
    pub(super) keys: Arc<[K]>,
    pub(super) handler: AdminApiHandler,
    value: PhantomData<fn() -> V>,
}

impl<K: Clone + Ord + Send + Sync + 'static, V: Send + 'static> ItemCall<K, V> {
    /// Creates a call whose request needs only the keys.
    pub fn new<R: TypedRequest, P: ItemResults<K, V>>(
        route: ItemRoute<K>,
        keys: impl IntoIterator<Item = K>,
        build: impl Fn(Vec<K>, CallOptions) -> R + Send + 'static,
        parse: impl Fn(&[K], ResponseTo<R>) -> Result<P, ItemError> + Send + 'static,
    ) -> Self {
        let keys = Vec::from_iter(keys).into();
        let codec = Self::codec(&keys, builder(Arc::clone(&keys), build), parse);
        Self::from_codec(route, keys, codec)
    }

    /// Creates a call whose items have an input, such as the settings of a new topic.
    pub fn with_inputs<I: Clone + Send + Sync + 'static, R: TypedRequest, P: ItemResults<K, V>>(
        route: ItemRoute<K>,
        items: impl IntoIterator<Item = (K, I)>,
        build: impl Fn(Vec<(K, I)>, CallOptions) -> R + Send + 'static,
        parse: impl Fn(&[K], ResponseTo<R>) -> Result<P, ItemError> + Send + 'static,
    ) -> Self {
        let items = Vec::from_iter(items);
        let keys = Vec::from_iter(items.iter().map(|(key, _)| key.clone())).into();
        let codec = Self::codec(&keys, builder(items.into(), build), parse);
        Self::from_codec(route, keys, codec)
    }

    /// Adds an older API or version. It is used for brokers that do not support the preferred
    /// request, and for items that failed with one of `errors`.
    pub fn fallback<R: TypedRequest, P: ItemResults<K, V>>(
        mut self,
        errors: &'static [ErrorCode],
        build: impl Fn(Vec<K>, CallOptions) -> R + Send + 'static,
        parse: impl Fn(&[K], ResponseTo<R>) -> Result<P, ItemError> + Send + 'static,
    ) -> Self {
        self.handler.fallback =
            Some(Self::codec(&self.keys, builder(Arc::clone(&self.keys), build), parse));
        self.handler.fallback_errors = errors;
        self
    }

    /// Sends one request for each item. After [`fallback`](Self::fallback), this applies only to
    /// the fallback.
    pub fn one_item_per_request(mut self) -> Self {
        let codec = self.handler.fallback.as_mut().unwrap_or(&mut self.handler.preferred);
        codec.items_max = 1;
        self
    }

    /// Lets the items of a broker that cannot be reached fail early, when another item has
    /// succeeded.
    pub fn skip_unreachable_brokers(mut self) -> Self {
        self.handler.skips_unreachable_brokers = true;
        self
    }

    fn from_codec(route: ItemRoute<K>, keys: Arc<[K]>, preferred: ItemCodec) -> Self {
        let handler = AdminApiHandler {
            items: route.apply(&keys),
            preferred,
            fallback: None,
            fallback_errors: &[],
            skips_unreachable_brokers: false,
        };
        Self { keys, handler, value: PhantomData }
    }

    fn codec<M: Message, P: ItemResults<K, V>>(
        keys: &Arc<[K]>,
        build: BuildRequest,
        parse: impl Fn(&[K], M) -> Result<P, ItemError> + Send + 'static,
    ) -> ItemCodec {
        let keys = Arc::clone(keys);
        let parse = Box::new(move |ids: &[ItemId], response: &Response| {
            let response = M::decode(&mut response.decoder(), response.version)?;
            Ok(match parse(&select(&keys, ids), response) {
                Ok(results) => arrange(ids, &keys, results),
                Err(error) => same_for_all(ids, Some(&error)),
            })
        });

        ItemCodec { build, parse, items_max: usize::MAX }
    }
}

fn builder<T: Clone + Send + Sync + 'static, R: TypedRequest>(
    items: Arc<[T]>,
    build: impl Fn(Vec<T>, CallOptions) -> R + Send + 'static,
) -> BuildRequest {
    Box::new(move |ids, options| SharedRequest(Arc::new(build(select(&items, ids), options))))
}

fn select<T: Clone>(items: &[T], ids: &[ItemId]) -> Vec<T> {
    ids.iter().map(|id| items[id.0].clone()).collect()
}

/// Puts the results of a response into the order of the request.
fn arrange<K: Ord, V: Send + 'static>(
    ids: &[ItemId],
    keys: &[K],
    results: impl ItemResults<K, V>,
) -> ParsedItems {
    let mut parsed = same_for_all(ids, None);
    for (key, result) in results {
        if let Some(place) = place_of(&key, ids, keys) {
            parsed[place] = Some(result.map(|value| Box::new(value) as AnyValue));
        }
    }
    parsed
}

/// Returns this error for each item, or no result.
pub(super) fn same_for_all(ids: &[ItemId], error: Option<&ItemError>) -> ParsedItems {
    ids.iter().map(|_| error.cloned().map(Err)).collect()
}

/// The future results of an [`ItemCall`], in the caller's order. Dropping it cancels the call.
#[derive(Debug)]
#[must_use = "dropping the future cancels the call"]
pub struct PendingItems<K, V> {
    keys: Arc<[K]>,
    results: Pending<CallResults>,
    value: PhantomData<fn() -> V>,
}

impl<K: Clone + Display, V: 'static> PendingItems<K, V> {
    pub(super) fn new(keys: Arc<[K]>, results: Pending<CallResults>) -> Self {
        Self { keys, results, value: PhantomData }
    }

    /// The results, if they have arrived. They can be taken only once, here or by awaiting.
    pub fn try_take(&mut self) -> Option<<Self as Future>::Output> {
        self.results.try_take().map(|results| self.with_types(results))
    }

    fn with_types(&self, results: Result<CallResults>) -> Result<Vec<(K, Result<V>)>> {
        let mut typed = Vec::new();
        for (key, result) in self.keys.iter().zip(results?) {
            let result = match result {
                Some(Ok(value)) => value.downcast().ok().map(|value| Ok(*value)),
                Some(Err(error)) => Some(Err(error)),
                None => None,
            };
            typed.push(or_incomplete(key.clone(), result));
        }
        Ok(typed)
    }
}

impl<K: Clone + Display, V: 'static> Future for PendingItems<K, V> {
    type Output = Result<Vec<(K, Result<V>)>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.results).poll(cx).map(|results| self.with_types(results))
    }
}
