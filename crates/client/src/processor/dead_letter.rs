//! [`DeadLetter`]: a record whose retries are exhausted, with the headers of Kafka's dead letters
//! (KIP-1191).

use std::sync::Arc;

use milena_core::record::{Header, Record};

use crate::consumer::records::ConsumerRecord;
use crate::error::{ErrorCode, Result};
use crate::producer::client::Producer;

/// Error messages are truncated to this size, so that they cannot make a dead letter too large for
/// its topic.
const MESSAGE_BYTES_MAX: usize = 1_000;

#[derive(Debug)]
pub(super) struct DeadLetter {
    pub(super) record: ConsumerRecord,
    pub(super) attempts: u32,
    pub(super) message: String,
}

#[derive(Clone, Debug)]
pub(super) struct DeadLetterTopic {
    pub(super) producer: Producer,
    pub(super) name: Arc<str>,
}

impl DeadLetterTopic {
    pub(super) fn new(producer: &Producer, name: &str) -> Self {
        Self { producer: producer.without_record_size_limit(), name: name.into() }
    }

    /// Returns an error if the brokers say that the topic does not exist, or that the producer may
    /// not write to it.
    pub(super) async fn check(&self) -> Result<()> {
        let checked = self.producer.shared.check_writable(&self.name).await;
        checked.map_err(|error| {
            error.context(format!("cannot use the dead-letter topic `{}`", self.name))
        })
    }

    /// Writes a dead letter, and waits for its acknowledgement.
    pub(super) async fn write(&self, letter: &DeadLetter, group_id: &str) -> Result<()> {
        let DeadLetter { record, attempts, message } = letter;
        let partition = record.partition.to_string();
        let offset = record.offset.to_string();
        let attempts = attempts.to_string();
        let headers = [
            Header::new("__dlq.errors.topic", &*record.topic),
            Header::new("__dlq.errors.partition", &partition),
            Header::new("__dlq.errors.offset", &offset),
            Header::new("__dlq.errors.group", group_id),
            Header::new("__dlq.errors.delivery.count", &attempts),
            Header::new(
                "__dlq.errors.message",
                &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)],
            ),
            // Tells `milena replay` that this is the whole record. A broker's dead letter lacks the
            // record's headers.
            Header::new("__dlq.errors.copy", "complete"),
        ];

        // Give the dead letter a new timestamp. With the old one, retention could delete it
        // immediately.
        let copy =
            Record { timestamp: None, ..Record::from(record) }.topic(&self.name).headers(&headers);
        let queued = self.producer.send(copy);
        // Send it with an empty trace context. The producer then keeps the record's own trace
        // headers, instead of replacing them with the trace in which the processor runs.
        #[cfg(feature = "opentelemetry")]
        let queued =
            opentelemetry::context::FutureExt::with_context(queued, opentelemetry::Context::new());

        match queued.await?.await {
            Err(error) if error.code() == Some(ErrorCode::MESSAGE_TOO_LARGE) => {
                let size = copy.batch_size_upper_bound();
                Err(error
                    .context(format!("raise `max.message.bytes` of that topic to at least {size}")))
            }
            written => written.map(drop),
        }
    }
}
