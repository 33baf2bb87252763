//! The record to send, and the result of sending it.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
pub use milena_protocol::records::Header;
use milena_protocol::records::{Headers, TimestampType, batch_size_upper_bound};

/// A record to produce. It borrows all data, which is copied only once, into the batch.
///
/// ```
/// # use milena_core::record::{Header, Record};
/// let order_id = 42.to_string();
/// let headers = [Header::new("trace", "ab12")];
/// let created = Record::to("orders").key(&order_id).value("created").headers(&headers);
///
/// // A record without a value is a tombstone, which deletes its key from a compacted topic.
/// let deleted = Record::to("orders").key(&order_id);
/// assert_eq!(deleted.value, None);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition. `None` to let the partitioner select it.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch. `None` for the current time.
    pub timestamp: Option<i64>,
    /// The key. `None` for Kafka's null, which differs from an empty key.
    pub key: Option<&'a [u8]>,
    /// The value. `None` for Kafka's null, which is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers in order. A key may occur several times.
    pub headers: &'a [Header<'a>],
    /// The headers of a consumed record that is forwarded. They come before
    /// [`headers`](Self::headers).
    pub forwarded_headers: Option<&'a Headers>,
}

impl<'a> Record<'a> {
    /// Creates a record for `topic`, without key, value and headers.
    #[inline]
    pub const fn to(topic: &'a str) -> Self {
        Self {
            topic,
            partition: None,
            timestamp: None,
            key: None,
            value: None,
            headers: &[],
            forwarded_headers: None,
        }
    }

    /// Changes the topic.
    #[must_use]
    pub const fn topic(mut self, topic: &'a str) -> Self {
        self.topic = topic;
        self
    }

    /// Sets the key. Records with the same key go to the same partition.
    #[must_use]
    #[inline]
    pub fn key<T: AsRef<[u8]> + ?Sized>(self, key: &'a T) -> Self {
        self.maybe_key(Some(key))
    }

    /// Sets or removes the key.
    #[must_use]
    #[inline]
    pub fn maybe_key<T: AsRef<[u8]> + ?Sized>(mut self, key: Option<&'a T>) -> Self {
        self.key = key.map(AsRef::as_ref);
        self
    }

    /// Sets the value.
    #[must_use]
    #[inline]
    pub fn value<T: AsRef<[u8]> + ?Sized>(mut self, value: &'a T) -> Self {
        self.value = Some(value.as_ref());
        self
    }

    /// Sets the partition.
    #[must_use]
    #[inline]
    pub const fn partition(mut self, partition: i32) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Sets the timestamp, in milliseconds since the Unix epoch.
    #[must_use]
    #[inline]
    pub fn timestamp(mut self, at: impl Into<Timestamp>) -> Self {
        self.timestamp = Some(at.into().0);
        self
    }

    /// Sets the headers.
    #[must_use]
    #[inline]
    pub const fn headers(mut self, headers: &'a [Header<'a>]) -> Self {
        self.headers = headers;
        self
    }

    /// The maximum size in bytes of a batch with only this record.
    #[inline]
    #[doc(hidden)]
    pub fn batch_size_upper_bound(&self) -> usize {
        /// The additional bytes for the number of headers, if there are forwarded ones.
        const COUNT_MAX: usize = 5;
        let forwarded =
            self.forwarded_headers.map_or(0, |headers| headers.encoded_len() + COUNT_MAX);
        batch_size_upper_bound(self.key, self.value, self.headers) + forwarded
    }

    /// Copies the record into one that owns its data.
    pub fn to_owned(&self) -> RecordBuf {
        let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
        let forwarded = self.forwarded_headers.cloned().unwrap_or_default();
        RecordBuf {
            topic: self.topic.into(),
            partition: self.partition,
            timestamp: self.timestamp,
            key: copy(self.key),
            value: copy(self.value),
            headers: if self.headers.is_empty() { forwarded } else { forwarded.with(self.headers) },
        }
    }
}

/// A record to produce that owns its data, for queues, channels and other tasks.
///
/// Key and value are `Bytes`, so consumed data can be forwarded without copying it here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordBuf {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition. `None` to let the partitioner select it.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch. `None` for the current time.
    pub timestamp: Option<i64>,
    /// The key. `None` for Kafka's null.
    pub key: Option<Bytes>,
    /// The value. `None` for Kafka's null.
    pub value: Option<Bytes>,
    /// Headers in order.
    pub headers: Headers,
}

impl RecordBuf {
    /// Borrows the record, for `send`.
    pub fn as_record(&self) -> Record<'_> {
        Record {
            partition: self.partition,
            timestamp: self.timestamp,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            forwarded_headers: Some(&self.headers),
            ..Record::to(&self.topic)
        }
    }
}

/// The create time of a record, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timestamp(i64);

impl From<i64> for Timestamp {
    fn from(millis: i64) -> Self {
        Self(millis)
    }
}

impl From<SystemTime> for Timestamp {
    /// Times before 1970 become 1970, because Kafka does not support negative timestamps.
    fn from(time: SystemTime) -> Self {
        let millis = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        Self(i64::try_from(millis).unwrap_or(i64::MAX))
    }
}

/// The position of an acknowledged record (Kafka: `RecordMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordMetadata {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The offset. `None` with acks=0, or if the broker has returned DUPLICATE_SEQUENCE_NUMBER.
    pub offset: Option<i64>,
    /// In milliseconds since the Unix epoch. Set by the broker if the topic uses LogAppendTime.
    pub timestamp: i64,
    /// Whether the producer or the broker has set the timestamp.
    pub timestamp_type: TimestampType,
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn owned_record_has_all_headers_in_order() {
        let first = [Header::new("a", "1"), Header::null("b")];
        let consumed = Record::to("t").key("k").headers(&first).to_owned();
        let second = [Header::new("c", "3")];
        let record = Record { headers: &second, ..consumed.as_record() }.topic("u");
        let owned = record.to_owned();
        let headers: Vec<_> =
            owned.headers.iter().map(|h| (h.key.to_string_lossy().into_owned(), h.value)).collect();
        let expected = [("a", Some("1")), ("b", None), ("c", Some("3"))];
        assert_eq!(headers, expected.map(|(key, value)| (key.to_owned(), value.map(Bytes::from))));
        assert_eq!(
            (&*owned.topic, owned.key.as_deref(), owned.value),
            ("u", Some(&b"k"[..]), None)
        );
    }

    #[test]
    fn timestamp_is_milliseconds_since_the_epoch() {
        let time = UNIX_EPOCH + Duration::from_micros(1_999);
        assert_eq!(Record::to("t").timestamp(time).timestamp, Some(1));
        assert_eq!(Record::to("t").timestamp(7).timestamp, Some(7));
        assert_eq!(Timestamp::from(UNIX_EPOCH - Duration::from_secs(1)), Timestamp(0));
    }
}
