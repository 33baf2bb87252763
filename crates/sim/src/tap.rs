//! Describes requests and responses for the trace.

use std::fmt::{Debug, Write};

use bytes::Bytes;
use milena_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, FetchRequest, FetchResponse,
    LeaderAndIsrRequest, ProduceRequest, ProduceResponse,
};
use milena_protocol::records::BatchHeader;
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, Message, Request, RequestHead, decode_request_head,
    decode_response_header, messages,
};

/// A request that the trace describes in detail.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seen {
    api: ApiKey,
    version: i16,
}

/// Describes a request. `None` for frequent requests that are not interesting.
pub(crate) fn request(frame: &Bytes) -> Option<(Seen, String)> {
    let mut decoder = Decoder::new(frame.clone());
    let head: RequestHead = decode_request_head(&mut decoder).ok()?;
    let seen = Seen { api: head.api()?, version: head.api_version };
    let summary = match seen.api {
        ApiKey::Produce => produce(&ProduceRequest::decode(&mut decoder, seen.version).ok()?),
        ApiKey::Fetch => fetch(&FetchRequest::decode(&mut decoder, seen.version).ok()?)?,
        ApiKey::AlterPartition => {
            alter_partition(&AlterPartitionRequest::decode(&mut decoder, seen.version).ok()?)
        }
        ApiKey::LeaderAndIsr => {
            leader_and_isr(&LeaderAndIsrRequest::decode(&mut decoder, seen.version).ok()?)
        }
        ApiKey::StopReplica | ApiKey::ControlledShutdown => String::new(),
        api => format!(" {}", small_messages(api)?.0(&mut decoder, seen.version)?),
    };
    Some((seen, format!("{}{summary}", seen.api.name())))
}

type Describe = fn(&mut Decoder, i16) -> Option<String>;

/// The requests and responses of groups, offsets and transactions are described with all their
/// fields.
fn small_messages(api: ApiKey) -> Option<(Describe, Describe)> {
    fn whole<M: Message + Debug>(decoder: &mut Decoder, version: i16) -> Option<String> {
        Some(format!("{:?}", M::decode(decoder, version).ok()?))
    }
    fn both<R: Request<Response: Debug> + Debug>() -> Option<(Describe, Describe)> {
        Some((whole::<R>, whole::<R::Response>))
    }
    match api {
        ApiKey::FindCoordinator => both::<messages::FindCoordinatorRequest>(),
        ApiKey::JoinGroup => both::<messages::JoinGroupRequest>(),
        ApiKey::SyncGroup => both::<messages::SyncGroupRequest>(),
        ApiKey::Heartbeat => both::<messages::HeartbeatRequest>(),
        ApiKey::LeaveGroup => both::<messages::LeaveGroupRequest>(),
        ApiKey::ConsumerGroupHeartbeat => both::<messages::ConsumerGroupHeartbeatRequest>(),
        ApiKey::OffsetCommit => both::<messages::OffsetCommitRequest>(),
        ApiKey::OffsetFetch => both::<messages::OffsetFetchRequest>(),
        ApiKey::ListOffsets => both::<messages::ListOffsetsRequest>(),
        ApiKey::OffsetForLeaderEpoch => both::<messages::OffsetForLeaderEpochRequest>(),
        ApiKey::InitProducerId => both::<messages::InitProducerIdRequest>(),
        ApiKey::AddPartitionsToTxn => both::<messages::AddPartitionsToTxnRequest>(),
        ApiKey::AddOffsetsToTxn => both::<messages::AddOffsetsToTxnRequest>(),
        ApiKey::TxnOffsetCommit => both::<messages::TxnOffsetCommitRequest>(),
        ApiKey::EndTxn => both::<messages::EndTxnRequest>(),
        ApiKey::ShareGroupHeartbeat => both::<messages::ShareGroupHeartbeatRequest>(),
        ApiKey::ShareFetch => both::<messages::ShareFetchRequest>(),
        ApiKey::ShareAcknowledge => both::<messages::ShareAcknowledgeRequest>(),
        ApiKey::InitializeShareGroupState => both::<messages::InitializeShareGroupStateRequest>(),
        ApiKey::ReadShareGroupState => both::<messages::ReadShareGroupStateRequest>(),
        ApiKey::WriteShareGroupState => both::<messages::WriteShareGroupStateRequest>(),
        _ => None,
    }
}

fn produce(request: &ProduceRequest) -> String {
    let mut summary = String::new();
    for data in request.topic_data.iter().flat_map(|topic| &topic.partition_data) {
        let Some(header) =
            data.records.as_ref().and_then(|records| BatchHeader::parse(records).ok())
        else {
            continue;
        };
        let _infallible = write!(
            summary,
            " [{}: {} records, producer {} epoch {} sequence {}]",
            data.index,
            header.record_count,
            header.producer_id,
            header.producer_epoch,
            header.base_sequence
        );
    }
    summary
}

/// Ignores the fetches of followers, because there are too many.
fn fetch(request: &FetchRequest) -> Option<String> {
    if request.replica_id.max(request.replica_state.replica_id) >= 0 {
        return None;
    }
    let mut summary = format!(" of session {} epoch {}", request.session_id, request.session_epoch);
    for data in request.topics.iter().flat_map(|topic| &topic.partitions) {
        let _infallible = write!(summary, " [{}: from {}]", data.partition, data.fetch_offset);
    }
    Some(summary)
}

fn alter_partition(request: &AlterPartitionRequest) -> String {
    let mut summary = format!(" of b{}", request.broker_id);
    for data in request.topics.iter().flat_map(|topic| &topic.partitions) {
        let isr: Vec<_> =
            data.new_isr_with_epochs.iter().map(|one| (one.broker_id, one.broker_epoch)).collect();
        let _infallible = write!(
            summary,
            " [{}: epoch {}, version {}, in sync {isr:?}]",
            data.partition_index, data.leader_epoch, data.partition_epoch
        );
    }
    summary
}

fn leader_and_isr(request: &LeaderAndIsrRequest) -> String {
    let mut summary =
        format!(" of controller b{} epoch {}", request.controller_id, request.controller_epoch);
    for state in request.topic_states.iter().flat_map(|topic| &topic.partition_states) {
        let _infallible = write!(
            summary,
            " [{}: b{} leads in epoch {}, version {}, in sync {:?}]",
            state.partition_index,
            state.leader,
            state.leader_epoch,
            state.partition_epoch,
            state.isr
        );
    }
    summary
}

/// Describes the response to such a request.
pub(crate) fn respond(seen: Seen, frame: &Bytes) -> Option<String> {
    let mut decoder = Decoder::new(frame.slice(4..));
    decode_response_header(&mut decoder, seen.api, seen.version).ok()?;
    let mut summary = format!("{} answered", seen.api.name());
    let mut add = |partition: i32, code: ErrorCode, more: String| {
        let _infallible = write!(summary, " [{partition}: {code}{more}]");
    };
    match seen.api {
        ApiKey::Produce => {
            let response = ProduceResponse::decode(&mut decoder, seen.version).ok()?;
            for outcome in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
                add(outcome.index, outcome.error_code, format!(", at {}", outcome.base_offset));
            }
        }
        ApiKey::Fetch => {
            let response = FetchResponse::decode(&mut decoder, seen.version).ok()?;
            add(-1, response.error_code, format!(", session {}", response.session_id));
            for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
                let bytes = data.records.as_ref().map_or(0, Bytes::len);
                let replica = data.preferred_read_replica;
                let more = format!(
                    ", {bytes} bytes, high watermark {}, read from {replica}",
                    data.high_watermark
                );
                add(data.partition_index, data.error_code, more);
            }
        }
        ApiKey::AlterPartition => {
            let response = AlterPartitionResponse::decode(&mut decoder, seen.version).ok()?;
            add(-1, response.error_code, String::new());
            for outcome in response.topics.iter().flat_map(|topic| &topic.partitions) {
                let now = format!(
                    ", epoch {}, version {}, in sync {:?}",
                    outcome.leader_epoch, outcome.partition_epoch, outcome.isr
                );
                add(outcome.partition_index, outcome.error_code, now);
            }
        }
        api => return small_messages(api)?.1(&mut decoder, seen.version),
    }
    Some(summary)
}
