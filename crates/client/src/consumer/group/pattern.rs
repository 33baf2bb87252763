//! [`Pattern`]: a regular expression for the names of topics.

use std::sync::Arc;

use milena_core::consumer::group::TopicSelection;
use regex_lite::Regex;

use crate::error::{Error, ErrorKind, Fault, Result};

/// A regular expression for [`subscribe_pattern`](super::GroupConsumer::subscribe_pattern). It must match the whole name of a
/// topic, as in Kafka.
///
/// ```
/// assert!(milena::consumer::Pattern::new("orders-.*").is_ok());
/// assert!(milena::consumer::Pattern::new("orders-(").is_err());
/// ```
#[derive(Clone, Debug)]
pub struct Pattern(pub(super) TopicSelection);

impl Pattern {
    /// Creates a pattern that this client matches against the topics of each metadata refresh (metadata.max.age.ms).
    ///
    /// # Errors
    /// The expression is invalid.
    pub fn new(regex: &str) -> Result<Self> {
        // The expression must be valid alone, too: `a)(b` would be valid in the parentheses.
        let whole =
            Regex::new(regex).and_then(|_| Regex::new(&format!("^(?:{regex})$"))).map_err(|error| {
                Error::new(
                    ErrorKind::Refused,
                    Fault::Caller,
                    format!("invalid topic pattern `{regex}`: {error}"),
                )
            })?;
        Ok(Self(TopicSelection::Matching(Arc::new(move |topic| whole.is_match(topic)))))
    }

    /// Creates a pattern in RE2 syntax that the group's coordinator matches. It needs `group.protocol=consumer`, and
    /// exclude.internal.topics does not apply. If it is invalid, `poll` returns the error. Kafka: `SubscriptionPattern`.
    pub fn for_broker(regex: impl Into<String>) -> Self {
        Self(TopicSelection::BrokerRegex(regex.into()))
    }
}
