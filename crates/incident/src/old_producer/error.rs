//! The errors of the old producer.

use std::io;
use std::sync::Arc;

use milena_protocol::{DecodeError, EncodeError, ErrorCode};

use super::BrokerAddress;

/// A request to a broker failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The connection failed.
    #[error("cannot connect to {broker}: {source}")]
    Connect {
        /// The broker.
        broker: BrokerAddress,
        /// The error of the operating system. `TimedOut` after request.timeout.ms.
        source: Arc<io::Error>,
    },
    /// The connection was lost, or there was no response within request.timeout.ms. The broker may
    /// have handled the request.
    #[error("no response from {broker}: {source}")]
    NoResponse {
        /// The broker.
        broker: BrokerAddress,
        /// The error of the operating system. `TimedOut` after request.timeout.ms.
        source: Arc<io::Error>,
    },
    /// The response cannot be decoded.
    #[error("invalid response from {broker}: {source}")]
    InvalidResponse {
        /// The broker.
        broker: BrokerAddress,
        /// The decoding error.
        source: DecodeError,
    },
    /// The response belongs to another request, or is incomplete.
    #[error("the response from {broker} does not match the request: {what}")]
    Mismatch {
        /// The broker.
        broker: BrokerAddress,
        /// The difference.
        what: String,
    },
    /// The request cannot be encoded.
    #[error("cannot encode the request: {0}")]
    Encode(#[from] EncodeError),
}

/// Messages were not sent, or it is unknown whether they were.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// `FailedToSendMessageException`: no retries are left. Some of the messages may have been
    /// written.
    #[error(
        "failed to send {messages} messages to topics {topics:?} after {tries} attempts: {cause}"
    )]
    FailedToSend {
        /// The number of messages without an acknowledgement.
        messages: usize,
        /// Their topics.
        topics: Vec<String>,
        /// The number of attempts: message.send.max.retries + 1.
        tries: u32,
        /// The error of the last attempt.
        cause: Box<SendError>,
    },
    /// No broker in the list has answered (`KafkaException` in `ClientUtils.fetchTopicMetadata`).
    #[error(
        "cannot fetch metadata for topics {topics:?}: no response from the brokers {}; last \
         error: {last}",
        list(brokers)
    )]
    NoMetadata {
        /// The topics of the request.
        topics: Vec<String>,
        /// The brokers, in the order of the requests.
        brokers: Vec<BrokerAddress>,
        /// The error of the last broker.
        last: RequestError,
    },
    /// The brokers do not know the topic, or the producer is not authorized for it.
    #[error("no metadata for topic {0}: create it, or enable auto.create.topics.enable")]
    UnknownTopic(String),
    /// No partition of the topic has a leader.
    #[error("topic {0} has no partition with a leader")]
    NoLeader(String),
    /// The partitioner returned a partition that does not exist.
    #[error(
        "partition {partition} does not exist: topic {topic} has the partitions 0 to {}",
        .partitions - 1
    )]
    NoSuchPartition {
        /// The topic.
        topic: String,
        /// The result of the partitioner.
        partition: i32,
        /// The number of partitions.
        partitions: i32,
    },
    /// A request to a broker failed.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A broker has rejected the messages.
    #[error("{broker} rejected {topic}-{partition}: {code}: {}", code.message())]
    Rejected {
        /// The broker.
        broker: BrokerAddress,
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The error code.
        code: ErrorCode,
    },
    /// The producer is closed (`ProducerClosedException`).
    #[error("the producer is closed")]
    Closed,
}

fn list(brokers: &[BrokerAddress]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
