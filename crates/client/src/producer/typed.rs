//! [`TypedProducer`]: serializes keys and values of any type.

use std::cell::RefCell;
use std::slice;

use bytes::Bytes;
use milena_core::record::{Header, Record, RecordBuf, RecordMetadata};

use super::client::Producer;
use super::delivery::Delivery;
use crate::dependency::Unavailable;
use crate::error::{BoxError, Error, ErrorKind, Result};
use crate::record::{Headers, Part};

/// Turns keys or values into bytes. The crate `milena-schemas` has serializers for Avro, Protobuf
/// and JSON Schema.
pub trait Serializer<T: ?Sized>: Send + Sync {
    /// Appends the serialized key or value to `out.bytes`. Implement it as an `async fn`: it may
    /// wait, for example for a registry.
    ///
    /// Only Milena calls this method. To use a serializer, see [`Producer::typed`] and
    /// [`serialize_record`](Self::serialize_record).
    ///
    /// # Errors
    /// The value cannot be sent to this topic.
    fn serialize(
        &self,
        topic: &str,
        part: Part,
        value: &T,
        out: &mut Serialized,
    ) -> impl Future<Output = Result<(), BoxError>> + Send;

    /// Returns a copy of `record` whose key or value is `value`, for example to send it in a
    /// transaction. A header that described the former bytes, such as the schema id of a forwarded
    /// record, is removed. Unlike a [`TypedProducer`], this allocates for each record.
    ///
    /// # Errors
    /// An error of the serializer, as in [`TypedProducer::send`].
    fn serialize_record(
        &self,
        record: Record<'_>,
        part: Part,
        value: &T,
    ) -> impl Future<Output = Result<RecordBuf>> + Send
    where
        T: Sync,
    {
        async move {
            let mut out = Serialized::with_buffer(Vec::new());
            serialize(self, record.topic, part, value, &mut out).await?;
            let headers = replace_headers(&record, slice::from_ref(&out));
            let record = Record { headers: &[], forwarded_headers: Some(&headers), ..record };
            Ok(match part {
                Part::Key => record.key(&out.bytes).to_owned(),
                Part::Value => record.value(&out.bytes).to_owned(),
            })
        }
    }
}

/// The output of a [`Serializer`].
///
/// A program does not create one, because the bytes are only correct together with their change of
/// the record's headers.
///
/// ```compile_fail,E0599
/// let out = milena::producer::Serialized::default();
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Serialized {
    /// The key or the value.
    pub bytes: Vec<u8>,
    /// A header that describes the bytes. Existing headers with this name are removed, because they
    /// described the record's previous content.
    pub header_name: Option<&'static str>,
    /// The value of that header. Without one, no header is added.
    pub header_value: Option<Bytes>,
}

impl Serialized {
    fn with_buffer(bytes: Vec<u8>) -> Self {
        Self { bytes, header_name: None, header_value: None }
    }

    /// Returns the header that the record needs.
    fn header(&self) -> Option<Header<'_>> {
        Some(Header::new(self.header_name?, self.header_value.as_ref()?))
    }
}

/// A [`Producer`] that serializes values, made by [`Producer::typed`]. After [`keys`](Self::keys),
/// it also serializes keys.
///
/// ```no_run
/// # async fn run(producer: milena::Producer) -> milena::Result<()> {
/// use milena::producer::{Serialized, Serializer};
/// use milena::record::Part;
/// use milena::{BoxError, Record};
///
/// struct Text;
///
/// impl<T: std::fmt::Display + Sync> Serializer<T> for Text {
///     async fn serialize(&self, _topic: &str, _: Part, value: &T, out: &mut Serialized) -> Result<(), BoxError> {
///         use std::io::Write;
///         Ok(write!(out.bytes, "{value}")?)
///     }
/// }
///
/// let producer = producer.typed(Text);
/// producer.send_and_wait(Record::to("temperatures").key("Lisbon"), &21.5).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct TypedProducer<V, K = ()> {
    producer: Producer,
    values: V,
    keys: K,
}

thread_local! {
    /// The buffers of the last key and value. They can be reused, because `send` copies the bytes
    /// into a batch.
    static BUFFERS: RefCell<[Vec<u8>; 2]> = const { RefCell::new([Vec::new(), Vec::new()]) };
}

/// The indexes of the key and the value in a pair of buffers.
const KEY: usize = 0;
const VALUE: usize = 1;
/// The maximum size of a buffer that is kept for the next record.
const BUFFER_MAX: usize = 1 << 20;
/// Up to this number, the headers of a record are joined without an allocation.
const INLINE_HEADERS: usize = 8;

impl Producer {
    /// Returns a producer that serializes values. It shares the buffer and connections of this one.
    pub fn typed<V>(&self, serializer: V) -> TypedProducer<V> {
        TypedProducer { producer: self.clone(), values: serializer, keys: () }
    }
}

impl<V, K> TypedProducer<V, K> {
    /// Sets the serializer for keys.
    pub fn keys<S>(self, serializer: S) -> TypedProducer<V, S> {
        TypedProducer { producer: self.producer, values: self.values, keys: serializer }
    }

    /// The producer that sends the bytes.
    pub fn producer(&self) -> &Producer {
        &self.producer
    }

    /// Like [`Producer::send`], with `value` instead of the record's value.
    ///
    /// # Errors
    /// An error of the serializer, or one of [`Producer::send`]. The former is
    /// [`ErrorKind::Refused`], or a retriable [`ErrorKind::Unreachable`] if a schema registry or
    /// another [`dependency`](crate::dependency()) is down.
    pub async fn send<T: ?Sized>(&self, record: Record<'_>, value: &T) -> Result<Delivery>
    where
        V: Serializer<T>,
    {
        let mut parts = take_buffers();
        serialize(&self.values, record.topic, Part::Value, value, &mut parts[VALUE]).await?;
        let sent = self.send_parts(record.value(&parts[VALUE].bytes), &parts).await;
        keep_buffers(parts);
        sent
    }

    /// Like [`send`](Self::send), but with `key` instead of the record's key.
    ///
    /// # Errors
    /// The same as there.
    pub async fn send_with_key<Q: ?Sized, T: ?Sized>(
        &self,
        record: Record<'_>,
        key: &Q,
        value: &T,
    ) -> Result<Delivery>
    where
        K: Serializer<Q>,
        V: Serializer<T>,
    {
        let mut parts = take_buffers();
        serialize(&self.keys, record.topic, Part::Key, key, &mut parts[KEY]).await?;
        serialize(&self.values, record.topic, Part::Value, value, &mut parts[VALUE]).await?;

        let sent =
            self.send_parts(record.key(&parts[KEY].bytes).value(&parts[VALUE].bytes), &parts).await;
        keep_buffers(parts);
        sent
    }

    /// Sends `key` with a null value, which deletes the key in a compacted topic.
    ///
    /// # Errors
    /// The same as for [`send`](Self::send).
    pub async fn send_tombstone<Q: ?Sized>(&self, record: Record<'_>, key: &Q) -> Result<Delivery>
    where
        K: Serializer<Q>,
    {
        let mut parts = take_buffers();
        serialize(&self.keys, record.topic, Part::Key, key, &mut parts[KEY]).await?;
        let sent =
            self.send_parts(Record { value: None, ..record.key(&parts[KEY].bytes) }, &parts).await;
        keep_buffers(parts);
        sent
    }

    /// Like [`Producer::send_and_wait`], with `value` instead of the record's value.
    ///
    /// # Errors
    /// An error of [`send`](Self::send), or of the record's delivery.
    pub async fn send_and_wait<T: ?Sized>(
        &self,
        record: Record<'_>,
        value: &T,
    ) -> Result<RecordMetadata>
    where
        V: Serializer<T>,
    {
        let delivery = self.send(record, value).await?;
        self.producer.wait_without_linger(delivery).await
    }

    /// Like [`send_and_wait`](Self::send_and_wait), but with `key` instead of the record's key.
    ///
    /// # Errors
    /// The same as there.
    pub async fn send_with_key_and_wait<Q: ?Sized, T: ?Sized>(
        &self,
        record: Record<'_>,
        key: &Q,
        value: &T,
    ) -> Result<RecordMetadata>
    where
        K: Serializer<Q>,
        V: Serializer<T>,
    {
        let delivery = self.send_with_key(record, key, value).await?;
        self.producer.wait_without_linger(delivery).await
    }

    /// Like [`send_and_wait`](Self::send_and_wait), for a [tombstone](Self::send_tombstone).
    ///
    /// # Errors
    /// The same as there.
    pub async fn send_tombstone_and_wait<Q: ?Sized>(
        &self,
        record: Record<'_>,
        key: &Q,
    ) -> Result<RecordMetadata>
    where
        K: Serializer<Q>,
    {
        let delivery = self.send_tombstone(record, key).await?;
        self.producer.wait_without_linger(delivery).await
    }

    /// Sends a record with the headers that its serialized parts need. It allocates only if an old
    /// header must be removed, or if there are many headers.
    async fn send_parts(&self, record: Record<'_>, parts: &[Serialized; 2]) -> Result<Delivery> {
        let names = parts.each_ref().map(|part| part.header_name);
        let is_old = |header: &Header<'_>| names.contains(&Some(header.key));
        let has_old = record.headers.iter().any(is_old)
            || record
                .forwarded_headers
                .is_some_and(|all| names.iter().flatten().any(|name| all.last(name).is_some()));
        if !has_old && parts.iter().all(|part| part.header().is_none()) {
            return self.producer.send(record).await;
        }

        let added = parts.each_ref().map(Serialized::header);
        if !has_old && record.headers.len() + added.len() <= INLINE_HEADERS {
            let mut headers = [Header { key: "", value: None }; INLINE_HEADERS];
            let mut count = 0;
            for header in record.headers.iter().chain(added.iter().flatten()) {
                headers[count] = *header;
                count += 1;
            }
            return self.producer.send(record.headers(&headers[..count])).await;
        }

        let headers = replace_headers(&record, parts);
        self.producer
            .send(Record { headers: &[], forwarded_headers: Some(&headers), ..record })
            .await
    }
}

/// Returns all headers of the record, with those of the serialized parts instead of older ones with
/// their names.
///
/// A reader prefers a schema id in a header to one at the start of the bytes. If the input's header
/// stayed on an output that has its id as a prefix, readers would decode that prefix as data, and
/// get wrong values without an error.
fn replace_headers(record: &Record<'_>, parts: &[Serialized]) -> Headers {
    let forwarded = Vec::from_iter(record.forwarded_headers.into_iter().flatten());
    let keys = Vec::from_iter(forwarded.iter().map(|header| header.key.to_string_lossy()));
    let forwarded = forwarded
        .iter()
        .zip(&keys)
        .map(|(header, key)| Header { key, value: header.value.as_deref() });

    let mut headers = Vec::from_iter(forwarded.chain(record.headers.iter().copied()));
    headers.retain(|header| parts.iter().all(|part| part.header_name != Some(header.key)));
    headers.extend(parts.iter().filter_map(Serialized::header));
    Headers::default().with(&headers)
}

fn take_buffers() -> [Serialized; 2] {
    BUFFERS.take().map(Serialized::with_buffer)
}

fn keep_buffers(parts: [Serialized; 2]) {
    BUFFERS.set(parts.map(|Serialized { mut bytes, .. }| {
        bytes.clear();
        if bytes.capacity() <= BUFFER_MAX { bytes } else { Vec::new() }
    }));
}

/// The error of a serializer. Its text already includes the serializer's message, so its source
/// only tells a processor whether a dependency was down.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct SerializerError {
    text: String,
    source: Option<Unavailable>,
}

async fn serialize<T: ?Sized>(
    serializer: &(impl Serializer<T> + ?Sized),
    topic: &str,
    part: Part,
    value: &T,
    out: &mut Serialized,
) -> Result<()> {
    serializer.serialize(topic, part, value, out).await.map_err(|error| {
        let source = Unavailable::is_cause_of(&*error).then_some(Unavailable);
        let cause = SerializerError {
            text: format!("cannot serialize a {part} for topic {topic}: {error}"),
            source,
        };
        match source {
            Some(_) => Error::new(ErrorKind::Unreachable, cause).retriable(true),
            None => Error::new(ErrorKind::Refused, cause),
        }
    })
}
