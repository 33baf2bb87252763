//! [`TypedProducer`]: serializes values of any type.

use std::cell::RefCell;

use milena_core::record::Record;

use super::client::Producer;
use super::delivery::Delivery;
use crate::error::{BoxError, Error, ErrorKind, Fault, Result};

/// Turns values into bytes. A client of a schema registry can implement this.
pub trait Serializer<T: ?Sized>: Send + Sync {
    /// Appends the serialized value to `out`.
    ///
    /// # Errors
    /// The value cannot be sent to this topic.
    fn serialize(&self, topic: &str, value: &T, out: &mut Vec<u8>) -> Result<(), BoxError>;
}

/// A [`Producer`] that serializes values, made by [`Producer::typed`].
///
/// ```no_run
/// # async fn run(producer: milena::Producer) -> milena::Result<()> {
/// use milena::producer::Serializer;
/// use milena::{BoxError, Record};
///
/// struct Text;
///
/// impl<T: std::fmt::Display> Serializer<T> for Text {
///     fn serialize(&self, _topic: &str, value: &T, out: &mut Vec<u8>) -> Result<(), BoxError> {
///         use std::io::Write;
///         Ok(write!(out, "{value}")?)
///     }
/// }
///
/// let producer = producer.typed(Text);
/// producer.send(Record::to("temperatures").key("Lisbon"), &21.5).await?.await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct TypedProducer<S> {
    producer: Producer,
    serializer: S,
}

thread_local! {
    /// The buffer of the last value. It can be reused, because `send` copies the bytes into a batch.
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The maximum size of a buffer that is kept for the next value.
const BUFFER_MAX: usize = 1 << 20;

impl Producer {
    /// Returns a producer that serializes values. It shares the buffer and connections of this one.
    pub fn typed<S>(&self, serializer: S) -> TypedProducer<S> {
        TypedProducer { producer: self.clone(), serializer }
    }
}

impl<S> TypedProducer<S> {
    /// The producer that sends the bytes.
    pub fn producer(&self) -> &Producer {
        &self.producer
    }

    /// Like [`Producer::send`], with `value` instead of the record's value.
    ///
    /// # Errors
    /// An error of the serializer ([`ErrorKind::Refused`]), or one of [`Producer::send`].
    pub async fn send<T: ?Sized>(&self, record: Record<'_>, value: &T) -> Result<Delivery>
    where
        S: Serializer<T>,
    {
        let mut buffer = BUFFER.take();
        buffer.clear();
        self.serializer.serialize(record.topic, value, &mut buffer).map_err(|error| {
            let text = format!("cannot serialize a value for topic {}: {error}", record.topic);
            Error::new(ErrorKind::Refused, Fault::Caller, text)
        })?;
        let sent = self.producer.send(record.value(&buffer)).await;
        if buffer.capacity() <= BUFFER_MAX {
            BUFFER.set(buffer);
        }
        sent
    }
}
