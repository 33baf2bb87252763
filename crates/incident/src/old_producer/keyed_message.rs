//! [`KeyedMessage`]: what the old producer sends (`kafka.producer.KeyedMessage`).

use bytes::Bytes;

/// A message for a topic, with an optional key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyedMessage {
    /// The topic.
    pub topic: String,
    /// The key, which is stored with the message.
    pub key: Option<Bytes>,
    /// Selects the partition instead of the key. It is not stored.
    pub partition_key: Option<Bytes>,
    /// The value.
    pub message: Bytes,
}

impl KeyedMessage {
    /// A message without a key. All messages of a topic without a key go to one partition, which
    /// changes with each metadata refresh.
    pub fn new(topic: impl Into<String>, message: impl Into<Bytes>) -> Self {
        Self { topic: topic.into(), key: None, partition_key: None, message: message.into() }
    }

    /// Sets the key.
    #[must_use]
    pub fn with_key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Sets the key that selects the partition.
    #[must_use]
    pub fn with_partition_key(mut self, key: impl Into<Bytes>) -> Self {
        self.partition_key = Some(key.into());
        self
    }

    pub(crate) fn partition_key_or_key(&self) -> Option<&Bytes> {
        self.partition_key.as_ref().or(self.key.as_ref())
    }
}
