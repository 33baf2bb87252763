//! The items of an admin call: their brokers, their order, and their errors.

use std::fmt::Display;

use milena_protocol::ErrorCode;

use crate::client::Target;
use crate::cluster::{Cluster, NodeId, TopicPartition};
use crate::error::{Error, ErrorKind, Result};
use crate::network::RequestFailure;

/// The index of an item in the caller's list.
#[derive(Clone, Copy, Debug)]
pub(super) struct ItemId(pub(super) usize);

/// The result of each item of a response.
pub trait ItemResults<K, V>: IntoIterator<Item = (K, Result<V, ItemError>)> {}

impl<K, V, T: IntoIterator<Item = (K, Result<V, ItemError>)>> ItemResults<K, V> for T {}

/// Why an item of a call has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ItemError {
    /// A broker has returned an error.
    #[error("{code}: {}", .message.as_deref().unwrap_or(.code.message()))]
    Refused {
        /// The broker's error.
        code: ErrorCode,
        /// The broker's text.
        message: Option<String>,
    },
    /// The request has no response.
    #[error(transparent)]
    Request(#[from] RequestFailure),
}

impl ItemError {
    /// Returns the error of a broker, if `code` is one.
    ///
    /// # Errors
    /// `code` is an error.
    pub fn check(code: ErrorCode, message: Option<String>) -> Result<(), Self> {
        if code.is_ok() {
            Ok(())
        } else {
            Err(Self::Refused { code, message: message.filter(|text| !text.is_empty()) })
        }
    }
}

impl From<ErrorCode> for ItemError {
    fn from(code: ErrorCode) -> Self {
        Self::Refused { code, message: None }
    }
}

/// Returns the items of a response that has only one.
pub fn only_item<K: Clone, V>(
    keys: &[K],
    result: Result<V, ItemError>,
) -> Option<(K, Result<V, ItemError>)> {
    Some((keys.first()?.clone(), result))
}

/// The item of an admin call that an error names.
#[derive(Debug)]
pub enum Subject {
    /// A topic.
    Topic(String),
    /// A partition.
    Partition(TopicPartition),
    /// Any other item, with its kind: ``group `billing` ``.
    Other(String),
}

impl Subject {
    /// Returns the error of this item. `cluster` is the client's metadata at that time.
    pub fn error(&self, error: ItemError, cluster: &Cluster) -> Error {
        let error = match error {
            ItemError::Refused { code, .. } => Error::of_code(code, error),
            ItemError::Request(failure) => Error::from_failure(failure, cluster),
        };

        match self {
            Self::Topic(topic) => {
                error.context(format!("topic `{topic}`")).in_topic(&topic.as_str().into())
            }
            Self::Partition(partition) => error.context(partition).at(partition),
            Self::Other(name) => error.context(name),
        }
    }
}

/// One item of a call, after its [`ItemRoute`] was applied.
#[derive(Debug)]
pub(super) struct RoutedItem {
    pub(super) target: Target,
    pub(super) subject: Subject,
}

/// The broker of each item, and the item's name in errors.
pub struct ItemRoute<K> {
    target: Box<dyn Fn(&K) -> Target>,
    subject: fn(K) -> Subject,
}

impl<K: Clone> ItemRoute<K> {
    /// Each item has its own broker.
    pub fn new(target: impl Fn(&K) -> Target + 'static, subject: fn(K) -> Subject) -> Self {
        Self { target: Box::new(target), subject }
    }

    /// All items have the same broker.
    pub fn to(target: Target, subject: fn(K) -> Subject) -> Self {
        Self::new(move |_| target.clone(), subject)
    }

    pub(super) fn apply(self, keys: &[K]) -> Vec<RoutedItem> {
        let route = |key: &K| RoutedItem {
            target: (self.target)(key),
            subject: (self.subject)(key.clone()),
        };
        keys.iter().map(route).collect()
    }
}

impl ItemRoute<TopicPartition> {
    /// Each partition goes to its leader.
    pub fn leaders() -> Self {
        Self::new(Target::leader_of, Subject::Partition)
    }
}

impl ItemRoute<NodeId> {
    /// The items are the brokers.
    pub fn brokers() -> Self {
        Self::new(|id| Target::Node(*id), |id| Subject::Other(format!("broker {id}")))
    }
}

impl ItemRoute<String> {
    /// Each group goes to its coordinator.
    pub fn group_coordinators() -> Self {
        Self::new(|id| Target::group_coordinator(id), |id| Subject::Other(format!("group `{id}`")))
    }

    /// Each transactional id goes to its coordinator.
    pub fn transaction_coordinators() -> Self {
        Self::new(
            |id| Target::transaction_coordinator(id),
            |id| Subject::Other(format!("transactional id `{id}`")),
        )
    }
}

impl<K> std::fmt::Debug for ItemRoute<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ItemRoute").finish_non_exhaustive()
    }
}

/// Returns the ids of the items in the order of their keys. Items with the same key keep their
/// order.
pub(super) fn sorted_ids<K: Ord>(keys: &[K]) -> Vec<ItemId> {
    let mut ids: Vec<_> = (0..keys.len()).map(ItemId).collect();
    ids.sort_by_key(|id| &keys[id.0]);
    ids
}

/// Refuses a call that names an item twice.
///
/// # Errors
/// The text names the first item that is repeated.
pub fn check_unique<K: Ord + Display>(keys: &[K]) -> Result<()> {
    // Equal keys are neighbours in the sorted order, and the second one is the repetition.
    let ids = sorted_ids(keys);
    let repeated = ids.windows(2).filter_map(|pair| match *pair {
        [ItemId(earlier), ItemId(later)] if keys[earlier] == keys[later] => Some(later),
        _ => None,
    });

    let Some(first) = repeated.min() else { return Ok(()) };
    Err(Error::new(ErrorKind::Refused, format!("the call names `{}` twice", keys[first])))
}

/// Sorts results into the order of `keys`. A key without a result gets an error.
pub fn in_order<K: Ord + Display, V>(
    keys: Vec<K>,
    results: impl IntoIterator<Item = (K, Result<V>)>,
) -> Vec<(K, Result<V>)> {
    let ids = sorted_ids(&keys);
    let mut found: Vec<_> = keys.iter().map(|_| None).collect();

    for (key, result) in results {
        if let Some(place) = place_of(&key, &ids, &keys) {
            found[ids[place].0].get_or_insert(result);
        }
    }

    keys.into_iter().zip(found).map(|(key, result)| or_incomplete(key, result)).collect()
}

/// Finds a key in `ids`, which are in the order of their keys.
pub(super) fn place_of<K: Ord>(key: &K, ids: &[ItemId], keys: &[K]) -> Option<usize> {
    ids.binary_search_by(|id| keys[id.0].cmp(key)).ok()
}

/// Fails an item that is missing from the response.
pub(super) fn or_incomplete<K: Display, V>(key: K, result: Option<Result<V>>) -> (K, Result<V>) {
    let result = result.unwrap_or_else(|| Err(Error::incomplete(&key.to_string())));
    (key, result)
}
