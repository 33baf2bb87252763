//! [`Defect`]: an intentional error in the brokers. It shows that the checkers find errors.

use bytes::Bytes;
use milena_core::consumer::share::AcknowledgeType;
use milena_protocol::messages::{
    EndTxnRequest, FetchRequest, OffsetCommitRequest, ProduceRequest, ShareAcknowledgeRequest,
    SyncGroupRequest, TxnOffsetCommitRequest, UpdateMetadataRequest,
};
use milena_protocol::{
    ApiKey, Decoder, Message, Request, RequestHead, decode_request_head, encode_request,
};

/// Every n-th fetch is affected, so that most of the run is correct.
const FETCHES_PER_SKIP: i32 = 20;

/// An error in all brokers. It is simulated by changing the requests that they receive, not their
/// code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// A broker ignores the topics in UpdateMetadata.
    LostMetadata,
    /// Records are acknowledged before the followers have them, although the producer uses
    /// acks=all.
    EarlyAcknowledgement,
    /// Some fetch responses start one offset too late.
    SkippedRecord,
    /// A leader does not report that a follower has different records, so the follower does not
    /// truncate its log.
    MissingTruncation,
    /// The coordinator gives all members the same assignment.
    SharedAssignment,
    /// The coordinator accepts commits, but stores offsets that are wrong by this much.
    ShiftedCommit(i64),
    /// The coordinator aborts when it should commit, and the other way round.
    SwappedEnd,
    /// Consumers with read_committed get all records.
    IgnoredIsolation,
    /// The leader treats acknowledgements of the first type as if they had the second type.
    MistakenAcknowledgement(AcknowledgeType, AcknowledgeType),
}

impl Defect {
    /// Changes a request before the broker gets it.
    pub(crate) fn spoil(self, frame: Bytes) -> Bytes {
        self.spoiled(&frame).unwrap_or(frame)
    }

    fn spoiled(self, frame: &Bytes) -> Option<Bytes> {
        let mut decoder = Decoder::new(frame.clone());
        let head = decode_request_head(&mut decoder).ok()?;
        match (self, head.api()?) {
            (Self::EarlyAcknowledgement, ApiKey::Produce) => {
                let mut request = ProduceRequest::decode(&mut decoder, head.api_version).ok()?;
                request.acks = 1;
                encode(&head, &request)
            }
            (Self::SkippedRecord | Self::MissingTruncation, ApiKey::Fetch) => {
                let mut request = FetchRequest::decode(&mut decoder, head.api_version).ok()?;
                let is_consumer = request.replica_id.max(request.replica_state.replica_id) < 0;
                for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    if self == Self::MissingTruncation {
                        partition.last_fetched_epoch = -1;
                    } else if is_consumer && head.correlation_id % FETCHES_PER_SKIP == 0 {
                        partition.fetch_offset += 1;
                    }
                }
                encode(&head, &request)
            }
            (Self::SharedAssignment, ApiKey::SyncGroup) => {
                let mut request = SyncGroupRequest::decode(&mut decoder, head.api_version).ok()?;
                let first = request.assignments.first()?.assignment.clone();
                request.assignments.iter_mut().for_each(|of| of.assignment = first.clone());
                encode(&head, &request)
            }
            (Self::ShiftedCommit(shift), ApiKey::OffsetCommit) => {
                let mut request =
                    OffsetCommitRequest::decode(&mut decoder, head.api_version).ok()?;
                request
                    .topics
                    .iter_mut()
                    .flat_map(|topic| &mut topic.partitions)
                    .for_each(|of| of.committed_offset += shift);
                encode(&head, &request)
            }
            (Self::ShiftedCommit(shift), ApiKey::TxnOffsetCommit) => {
                let mut request =
                    TxnOffsetCommitRequest::decode(&mut decoder, head.api_version).ok()?;
                for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    partition.committed_offset += shift;
                }
                encode(&head, &request)
            }
            (Self::LostMetadata, ApiKey::UpdateMetadata) => {
                let request = UpdateMetadataRequest::decode(&mut decoder, head.api_version).ok()?;
                encode(&head, &UpdateMetadataRequest { topic_states: Vec::new(), ..request })
            }
            (Self::SwappedEnd, ApiKey::EndTxn) => {
                let request = EndTxnRequest::decode(&mut decoder, head.api_version).ok()?;
                encode(&head, &EndTxnRequest { committed: !request.committed, ..request })
            }
            (Self::IgnoredIsolation, ApiKey::Fetch) => {
                let request = FetchRequest::decode(&mut decoder, head.api_version).ok()?;
                encode(&head, &FetchRequest { isolation_level: 0, ..request })
            }
            (Self::MistakenAcknowledgement(sent, stored), ApiKey::ShareAcknowledge) => {
                let mut request =
                    ShareAcknowledgeRequest::decode(&mut decoder, head.api_version).ok()?;
                let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                for batch in partitions.flat_map(|partition| &mut partition.acknowledgement_batches)
                {
                    if batch.acknowledge_types == [sent as i8] {
                        batch.acknowledge_types = vec![stored as i8];
                    }
                }
                encode(&head, &request)
            }
            _ => None,
        }
    }
}

fn encode<R: Request>(head: &RequestHead, request: &R) -> Option<Bytes> {
    let frame =
        encode_request(request, head.api_version, head.correlation_id, head.client_id.as_deref());
    // The network does not include the length prefix.
    frame.ok().map(|frame| frame.to_bytes().slice(4..))
}
