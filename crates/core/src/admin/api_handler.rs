//! [`AdminApiHandler`]: the requests and responses of an admin call with many items.

use std::fmt::Debug;
use std::time::Duration;

use milena_protocol::{DecodeError, ErrorCode};

use crate::client::Target;
use crate::cluster::TopicPartition;
use crate::network::{RequestFailure, Response, SharedRequest};

/// The result of each item of a call or a response.
pub type ItemResults<K, V> = Vec<(K, Result<V, ItemError>)>;

/// The items of a response, or the reason why it cannot be decoded.
pub(super) type ParsedItems<H> =
    Result<ItemResults<<H as AdminApiHandler>::Key, <H as AdminApiHandler>::Value>, DecodeError>;

/// Builds the requests of a call and reads their responses. Kafka: `AdminApiHandler`.
pub trait AdminApiHandler: Debug + Send + 'static {
    /// An item of the call, such as a group or a partition.
    type Key: Clone + Ord + Debug + Send;
    /// The result of an item.
    type Value: Debug + Send;

    /// The maximum number of items in a request of [`RequestForm::Fallback`]. `None` if there is no such request.
    const FALLBACK_KEYS_MAX: Option<usize> = None;
    /// After these errors, an item is requested again in [`RequestForm::Fallback`].
    const FALLBACK_ERRORS: &[ErrorCode] = &[];

    /// The role of an item's broker.
    fn target(&self, key: &Self::Key) -> Target;

    /// The maximum number of items in a request of [`RequestForm::Preferred`].
    fn keys_max(&self) -> usize {
        usize::MAX
    }

    /// Whether an item is requested again after THROTTLING_QUOTA_EXCEEDED.
    fn retries_on_quota_violation(&self) -> bool {
        true
    }

    /// Whether the items of a broker that cannot be reached fail early, when another item has succeeded.
    fn skips_unreachable_brokers(&self) -> bool {
        false
    }

    /// Receives the time until the deadline, before each request.
    fn set_time_left(&mut self, _time_left: Duration) {}

    /// Builds the request for items of one broker. The keys are sorted, and there is at least one.
    fn build_request(&self, keys: &[Self::Key], form: RequestForm) -> SharedRequest;

    /// Reads the response to that request.
    ///
    /// # Errors
    /// The response cannot be decoded.
    fn parse_response(&self, keys: &[Self::Key], form: RequestForm, response: &Response)
    -> ParsedItems<Self>;
}

/// Which of the two requests of a handler is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestForm {
    /// The request that is tried first.
    Preferred,
    /// An older API or version, for brokers or items that do not support the preferred one.
    Fallback,
}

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
pub fn only_item<K: Clone, V>(keys: &[K], result: Result<V, ItemError>) -> ItemResults<K, V> {
    keys.iter().cloned().zip([result]).collect()
}

/// Groups the entries of a request by topic. The partitions must be sorted.
pub fn by_topic<'a, T>(
    entries: impl Iterator<Item = (&'a TopicPartition, T)>,
) -> impl Iterator<Item = (String, Vec<T>)> {
    let mut topics: Vec<(String, Vec<T>)> = Vec::new();
    for (partition, entry) in entries {
        match topics.last_mut() {
            Some((name, entries)) if **name == *partition.topic => entries.push(entry),
            _ => topics.push((partition.topic.to_string(), vec![entry])),
        }
    }
    topics.into_iter()
}
