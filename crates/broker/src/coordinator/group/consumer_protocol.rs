//! The subscriptions and assignments that consumers embed in the classic protocol (Kafka:
//! `ConsumerProtocol`).

use std::collections::BTreeSet;

use bytes::Bytes;
use milena_protocol::messages::ConsumerProtocolSubscription;
use milena_protocol::{Decoder, Encoder, Message};

/// The protocol type of consumers, whose subscriptions the broker can read.
pub(crate) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// Reads a subscription or an assignment; None if it is malformed.
pub(crate) fn decode_embedded<M: Message>(bytes: &Bytes) -> Option<M> {
    let mut decoder = Decoder::new(bytes.clone());
    let version = decoder.i16("version").ok()?;
    // Later versions only add fields at the end.
    M::decode(&mut decoder, version.min(M::VERSIONS.max)).ok()
}

/// Reads the topics of a subscription. Like Kafka, it reads only the fields of version 0, because
/// some clients declare a later version without sending its additional fields.
pub(super) fn decode_topics(subscription: &Bytes) -> Option<Vec<String>> {
    let mut decoder = Decoder::new(subscription.clone());
    decoder.i16("version").ok()?;
    Some(ConsumerProtocolSubscription::decode(&mut decoder, 0).ok()?.topics)
}

/// Returns the topics of all these subscriptions; None if one is malformed.
pub(super) fn topics_of<'a>(
    subscriptions: impl Iterator<Item = &'a Bytes>,
) -> Option<BTreeSet<String>> {
    let mut topics = BTreeSet::new();
    for subscription in subscriptions {
        topics.extend(decode_topics(subscription)?);
    }
    Some(topics)
}

/// Writes a subscription or an assignment; None if a string is too long.
pub(crate) fn encode_embedded<M: Message>(message: &M, version: i16) -> Option<Bytes> {
    let mut encoder = Encoder::new();
    encoder.i16(version);
    message.encode(&mut encoder, version).ok()?;
    Some(encoder.finish().concat().into())
}
