//! Records that were consumed or delivered.

#![allow(
    unsafe_code,
    reason = "`payload_mut` is unsafe in rdkafka's trait, but has no unsafe code here"
)]

mod conversions;
mod headers;

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

pub use conversions::{FromBytes, ToBytes};
pub use headers::{BorrowedHeaders, Header, Headers, HeadersIter, OwnedHeaders};
use milena::consumer::OffsetAndMetadata;
use milena::record::TimestampType;
use milena::{ConsumerRecord, TopicPartition};
use milena_core::consumer::RecordOrigin;

use crate::error::KafkaError;
use crate::util::millis_to_epoch;

/// A delivered record, or a record with its error.
pub type DeliveryResult<'a> = Result<BorrowedMessage<'a>, (KafkaError, BorrowedMessage<'a>)>;

/// The time of a record, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timestamp {
    /// The record has none.
    NotAvailable,
    /// The producer has set it.
    CreateTime(i64),
    /// The broker has set it.
    LogAppendTime(i64),
}

impl Timestamp {
    /// Returns the milliseconds, if the record has a time.
    pub fn to_millis(self) -> Option<i64> {
        let (Self::CreateTime(millis) | Self::LogAppendTime(millis)) = self else { return None };
        (millis != -1).then_some(millis)
    }

    /// Returns the current time.
    pub fn now() -> Self {
        SystemTime::now().into()
    }
}

impl From<i64> for Timestamp {
    fn from(millis: i64) -> Self {
        Self::CreateTime(millis)
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        millis_to_epoch(time).into()
    }
}

/// A record.
pub trait Message {
    /// The type of its headers.
    type Headers: Headers;

    /// Returns the key, unless it is null.
    fn key(&self) -> Option<&[u8]>;

    /// Returns the value, unless it is null.
    fn payload(&self) -> Option<&[u8]>;

    /// Returns the value for changes in place.
    ///
    /// # Safety
    /// The implementations in this crate have no safety requirements.
    unsafe fn payload_mut(&mut self) -> Option<&mut [u8]>;

    /// Returns the topic's name.
    fn topic(&self) -> &str;

    /// Returns the partition's id.
    fn partition(&self) -> i32;

    /// Returns the offset.
    fn offset(&self) -> i64;

    /// Returns the time.
    fn timestamp(&self) -> Timestamp;

    /// Returns the headers, if there are any.
    fn headers(&self) -> Option<&Self::Headers>;

    /// Returns the value as another type, such as `str`.
    fn payload_view<P: FromBytes + ?Sized>(&self) -> Option<Result<&P, P::Error>> {
        Some(P::from_bytes(self.payload()?))
    }

    /// Returns the key as another type, such as `str`.
    fn key_view<K: FromBytes + ?Sized>(&self) -> Option<Result<&K, K::Error>> {
        Some(K::from_bytes(self.key()?))
    }
}

/// A record that shares the memory of its fetch response.
pub struct BorrowedMessage<'a> {
    record: ConsumerRecord,
    /// Decoded at the first use.
    headers: OnceLock<OwnedHeaders>,
    /// The copy for `payload_mut`.
    own_payload: Option<Box<[u8]>>,
    client: PhantomData<&'a ()>,
}

impl BorrowedMessage<'_> {
    #[inline]
    pub(crate) fn new(record: ConsumerRecord, headers: Option<OwnedHeaders>) -> Self {
        Self {
            record,
            headers: headers.map_or_else(OnceLock::new, OnceLock::from),
            own_payload: None,
            client: PhantomData,
        }
    }

    /// Returns the offset to commit when this record is handled.
    pub(crate) fn next_offset(&self) -> (TopicPartition, (OffsetAndMetadata, RecordOrigin)) {
        let ConsumerRecord { topic, partition, offset, leader_epoch, .. } = &self.record;
        let name = TopicPartition::new(Arc::clone(topic), *partition);
        let next = OffsetAndMetadata::from(offset + 1).leader_epoch(*leader_epoch);
        (name, (next, milena::engines::record_origin(&self.record)))
    }

    /// Returns the size of the key in bytes.
    pub fn key_len(&self) -> usize {
        self.key().map_or(0, <[u8]>::len)
    }

    /// Returns the size of the value in bytes.
    pub fn payload_len(&self) -> usize {
        self.payload().map_or(0, <[u8]>::len)
    }

    /// Copies the record.
    pub fn detach(&self) -> OwnedMessage {
        let payload = self.payload().map(Vec::from);
        let key = self.key().map(Vec::from);
        let headers = self.headers().map(BorrowedHeaders::detach);

        OwnedMessage::new(
            payload,
            key,
            self.topic().into(),
            self.timestamp(),
            self.partition(),
            self.offset(),
            headers,
        )
    }
}

impl Message for BorrowedMessage<'_> {
    type Headers = BorrowedHeaders;

    fn key(&self) -> Option<&[u8]> {
        self.record.key.as_deref()
    }

    fn payload(&self) -> Option<&[u8]> {
        self.record.value.as_deref().or(self.own_payload.as_deref())
    }

    unsafe fn payload_mut(&mut self) -> Option<&mut [u8]> {
        if let Some(shared) = self.record.value.take() {
            self.own_payload = Some(Box::from(&*shared));
        }
        self.own_payload.as_deref_mut()
    }

    fn topic(&self) -> &str {
        &self.record.topic
    }

    fn partition(&self) -> i32 {
        self.record.partition
    }

    fn offset(&self) -> i64 {
        self.record.offset
    }

    fn timestamp(&self) -> Timestamp {
        match (self.record.timestamp, self.record.timestamp_type) {
            (-1, _) => Timestamp::NotAvailable,
            (millis, TimestampType::LogAppendTime) => Timestamp::LogAppendTime(millis),
            (millis, _) => Timestamp::CreateTime(millis),
        }
    }

    fn headers(&self) -> Option<&BorrowedHeaders> {
        if !self.record.headers.is_empty() {
            self.headers.get_or_init(|| OwnedHeaders::decode(&self.record.headers));
        }
        self.headers.get().map(OwnedHeaders::as_borrowed)
    }
}

impl fmt::Debug for BorrowedMessage<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Message({}-{} at offset {})", self.topic(), self.partition(), self.offset())
    }
}

/// A record that owns its bytes.
#[derive(Clone, Debug)]
pub struct OwnedMessage {
    payload: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    topic: String,
    timestamp: Timestamp,
    partition: i32,
    offset: i64,
    headers: Option<OwnedHeaders>,
}

impl OwnedMessage {
    /// Creates a record, for example for a test.
    pub fn new(
        payload: Option<Vec<u8>>,
        key: Option<Vec<u8>>,
        topic: String,
        timestamp: Timestamp,
        partition: i32,
        offset: i64,
        headers: Option<OwnedHeaders>,
    ) -> Self {
        Self { payload, key, topic, timestamp, partition, offset, headers }
    }

    /// Removes and returns the headers.
    pub fn detach_headers(&mut self) -> Option<OwnedHeaders> {
        self.headers.take()
    }

    /// Replaces the headers.
    pub fn replace_headers(self, headers: Option<OwnedHeaders>) -> Self {
        Self { headers, ..self }
    }

    /// Replaces the value.
    pub fn set_payload(self, payload: Option<Vec<u8>>) -> Self {
        Self { payload, ..self }
    }

    /// Replaces the key.
    pub fn set_key(self, key: Option<Vec<u8>>) -> Self {
        Self { key, ..self }
    }

    /// Replaces the topic.
    pub fn set_topic(self, topic: String) -> Self {
        Self { topic, ..self }
    }

    /// Replaces the time.
    pub fn set_timestamp(self, timestamp: Timestamp) -> Self {
        Self { timestamp, ..self }
    }

    /// Replaces the partition.
    pub fn set_partition(self, partition: i32) -> Self {
        Self { partition, ..self }
    }

    /// Replaces the offset.
    pub fn set_offset(self, offset: i64) -> Self {
        Self { offset, ..self }
    }
}

impl Message for OwnedMessage {
    type Headers = OwnedHeaders;

    fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    fn payload(&self) -> Option<&[u8]> {
        self.payload.as_deref()
    }

    unsafe fn payload_mut(&mut self) -> Option<&mut [u8]> {
        self.payload.as_deref_mut()
    }

    fn topic(&self) -> &str {
        &self.topic
    }

    fn partition(&self) -> i32 {
        self.partition
    }

    fn offset(&self) -> i64 {
        self.offset
    }

    fn timestamp(&self) -> Timestamp {
        self.timestamp
    }

    fn headers(&self) -> Option<&OwnedHeaders> {
        self.headers.as_ref()
    }
}
