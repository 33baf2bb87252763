//! The records that a program sends.

use crate::IntoOpaque;
use crate::message::{OwnedHeaders, ToBytes};

/// A record with a value for its delivery callback.
#[derive(Debug)]
pub struct BaseRecord<'a, K: ToBytes + ?Sized = (), P: ToBytes + ?Sized = (), D: IntoOpaque = ()> {
    /// The topic's name.
    pub topic: &'a str,
    /// None to let the partitioner choose.
    pub partition: Option<i32>,
    /// The value. None for null.
    pub payload: Option<&'a P>,
    /// The key. None for null.
    pub key: Option<&'a K>,
    /// Milliseconds since the Unix epoch. None for the current time.
    pub timestamp: Option<i64>,
    /// The headers.
    pub headers: Option<OwnedHeaders>,
    /// The value for the delivery callback.
    pub delivery_opaque: D,
}

/// A record for a [`FutureProducer`](super::FutureProducer).
#[derive(Debug)]
#[allow(missing_docs, reason = "the fields are those of BaseRecord")]
pub struct FutureRecord<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized> {
    pub topic: &'a str,
    pub partition: Option<i32>,
    pub payload: Option<&'a P>,
    pub key: Option<&'a K>,
    pub timestamp: Option<i64>,
    pub headers: Option<OwnedHeaders>,
}

macro_rules! setters {
    ($($field:ident: $type:ty),*) => {$(
        #[doc = concat!("Sets the ", stringify!($field), ".")]
        pub fn $field(self, $field: $type) -> Self {
            Self { $field: Some($field), ..self }
        }
    )*};
}

impl<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized> BaseRecord<'a, K, P> {
    /// Creates an empty record for a topic.
    pub fn to(topic: &'a str) -> Self {
        Self::with_opaque_to(topic, ())
    }
}

impl<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized, D: IntoOpaque> BaseRecord<'a, K, P, D> {
    setters!(partition: i32, payload: &'a P, key: &'a K, timestamp: i64, headers: OwnedHeaders);

    /// Creates an empty record for a topic, with a value for the delivery callback.
    pub fn with_opaque_to(topic: &'a str, delivery_opaque: D) -> Self {
        FutureRecord::to(topic).with_opaque(delivery_opaque)
    }

    /// Changes the topic.
    pub fn topic(self, topic: &'a str) -> Self {
        Self { topic, ..self }
    }

    /// Changes the value for the delivery callback.
    pub fn delivery_opaque(self, delivery_opaque: D) -> Self {
        Self { delivery_opaque, ..self }
    }

    pub(super) fn split(self) -> (FutureRecord<'a, K, P>, D) {
        let Self { topic, partition, payload, key, timestamp, headers, delivery_opaque } = self;
        (FutureRecord { topic, partition, payload, key, timestamp, headers }, delivery_opaque)
    }
}

impl<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized> FutureRecord<'a, K, P> {
    setters!(partition: i32, payload: &'a P, key: &'a K, timestamp: i64, headers: OwnedHeaders);

    /// Creates an empty record for a topic.
    pub fn to(topic: &'a str) -> Self {
        Self { topic, partition: None, payload: None, key: None, timestamp: None, headers: None }
    }

    pub(super) fn with_opaque<D: IntoOpaque>(self, delivery_opaque: D) -> BaseRecord<'a, K, P, D> {
        let Self { topic, partition, payload, key, timestamp, headers } = self;
        BaseRecord { topic, partition, payload, key, timestamp, headers, delivery_opaque }
    }
}
