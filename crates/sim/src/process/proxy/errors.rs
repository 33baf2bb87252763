//! The error codes that the proxy puts into responses.
//!
//! Any code can appear in any response, with two exceptions that no client could handle correctly:
//! a success for work that was not done, and a definite rejection of work that was done.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use milena_protocol::messages::ProduceRequest;
use milena_protocol::records::BatchHeader;
use milena_protocol::{ApiKey, Decoder, ErrorCode, Message};

use crate::rng::SimRng;

/// Codes that Kafka does not have. Confluent's brokers send 5120.
const UNKNOWN: [ErrorCode; 4] =
    [ErrorCode(5_120), ErrorCode(200), ErrorCode(-2), ErrorCode(i16::MAX)];

/// A set of error codes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Codes {
    Retriable,
    Unknown,
    Any,
}

impl Codes {
    /// Draws the code for a request that the broker does not get. `is_repeat` says that it may have
    /// done this work before.
    pub(super) fn draw(self, api: ApiKey, is_repeat: bool, rng: &mut SimRng) -> ErrorCode {
        loop {
            let code = rng.pick(ErrorCode::ALL);
            match self {
                Self::Unknown => return rng.pick(&UNKNOWN),
                _ if is_false_success(api, code) => {}
                Self::Any if !is_repeat => return code,
                Self::Any | Self::Retriable if code.is_retriable() => return code,
                Self::Any | Self::Retriable => {}
            }
        }
    }
}

/// Whether the code states a result on which the client must rely.
fn is_false_success(api: ApiKey, code: ErrorCode) -> bool {
    match api {
        _ if code.is_ok() => true,
        // This code would claim that the batch is in the log.
        ApiKey::Produce => code == ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
        // This code would claim that the records are not in the log.
        ApiKey::Fetch => code == ErrorCode::OFFSET_OUT_OF_RANGE,
        // This code would claim that the group has no offsets.
        ApiKey::OffsetFetch => code == ErrorCode::GROUP_ID_NOT_FOUND,
        _ => false,
    }
}

/// Draws a code that a broker can send after it has done the work.
pub(super) fn unknown_result(api: ApiKey, rng: &mut SimRng) -> ErrorCode {
    let own = match api {
        ApiKey::Produce => {
            [ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND, ErrorCode::NOT_LEADER_OR_FOLLOWER]
        }
        ApiKey::Fetch
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::ShareFetch
        | ApiKey::ShareAcknowledge => {
            [ErrorCode::KAFKA_STORAGE_ERROR, ErrorCode::NOT_LEADER_OR_FOLLOWER]
        }
        _ => [ErrorCode::COORDINATOR_NOT_AVAILABLE, ErrorCode::NOT_COORDINATOR],
    };
    rng.pick(&[
        own[0],
        own[1],
        ErrorCode::REQUEST_TIMED_OUT,
        ErrorCode::UNKNOWN_SERVER_ERROR,
        UNKNOWN[0],
    ])
}

/// The producer id, its epoch, and the partition's number.
type Writer = (i64, i16, i32);

/// The part of a request that must not be done twice.
pub(super) enum Work {
    None,
    /// The first and the last sequence number of each batch.
    Batches(Vec<(Writer, i32, i32)>),
    /// The body of a request that ends a transaction.
    EndTxn(Bytes),
}

pub(super) fn work_of(api: ApiKey, version: i16, mut body: Decoder) -> Work {
    match api {
        ApiKey::Produce => {
            let request = ProduceRequest::decode(&mut body, version).unwrap_or_default();
            let batches =
                request.topic_data.iter().flat_map(|topic| &topic.partition_data).filter_map(
                    |data| {
                        let batch = BatchHeader::parse(data.records.as_ref()?)
                            .ok()
                            .filter(|batch| batch.producer_id >= 0)?;
                        let last = batch.base_sequence.saturating_add(batch.last_offset_delta);
                        Some((
                            (batch.producer_id, batch.producer_epoch, data.index),
                            batch.base_sequence,
                            last,
                        ))
                    },
                );
            Work::Batches(batches.collect())
        }
        ApiKey::EndTxn => Work::EndTxn(body.raw(body.remaining(), "body").unwrap_or_default()),
        _ => Work::None,
    }
}

/// The work that brokers may have done for a process.
#[derive(Default)]
pub(super) struct PassedWork {
    last_sequences: BTreeMap<Writer, i32>,
    ends: BTreeSet<Bytes>,
}

impl PassedWork {
    pub(super) fn contains(&self, work: &Work) -> bool {
        match work {
            Work::None => false,
            Work::Batches(batches) => batches.iter().any(|(writer, first, _)| {
                self.last_sequences.get(writer).is_some_and(|last| first <= last)
            }),
            Work::EndTxn(body) => self.ends.contains(body),
        }
    }

    pub(super) fn insert(&mut self, work: &Work) {
        match work {
            Work::None => {}
            Work::Batches(batches) => {
                for (writer, _, last) in batches {
                    let known = self.last_sequences.entry(*writer).or_insert(*last);
                    *known = (*known).max(*last);
                }
            }
            Work::EndTxn(body) => drop(self.ends.insert(body.clone())),
        }
    }
}
