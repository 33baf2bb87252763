//! [`TopicSelection`]: a subscription by names or by a pattern.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// Decides whether to read a topic, by its name.
pub type TopicFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The topics that the application subscribes to.
#[derive(Clone)]
pub enum TopicSelection {
    /// These topics.
    Names(BTreeSet<Arc<str>>),
    /// All topics that match, including those created later.
    Matching(TopicFilter),
    /// All topics that match this RE2 expression. Only the coordinator evaluates it (KIP-848).
    BrokerRegex(String),
}

impl TopicSelection {
    pub(super) fn may_contain(&self, topic: &str) -> bool {
        match self {
            Self::Names(names) => names.contains(topic),
            Self::Matching(filter) => filter(topic),
            Self::BrokerRegex(_) => true,
        }
    }
}

impl fmt::Debug for TopicSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Names(names) => f.debug_tuple("Names").field(names).finish(),
            Self::Matching(_) => f.write_str("Matching(..)"),
            Self::BrokerRegex(regex) => f.debug_tuple("BrokerRegex").field(regex).finish(),
        }
    }
}
