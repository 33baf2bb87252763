//! The error codes that Kafka really sends for each API.
//!
//! A random code rarely hits the few that have a branch of their own in a client, and a client may
//! give up at a code that makes no sense. These codes do make sense, so the checkers can require
//! that the client recovers from them. They come from the comments of Kafka's response classes,
//! without those that would lie about the data.

use bytes::Bytes;
use milena_protocol::messages::{ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest};
use milena_protocol::{ApiKey, Decoder, ErrorCode, Message};

use crate::rng::SimRng;

const OF_COORDINATORS: &[ErrorCode] = &[
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
];
const OF_LEADERS: &[ErrorCode] = &[
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::KAFKA_STORAGE_ERROR,
];
const OF_LEADER_EPOCHS: &[ErrorCode] =
    &[ErrorCode::FENCED_LEADER_EPOCH, ErrorCode::UNKNOWN_LEADER_EPOCH];
const OF_GENERATIONS: &[ErrorCode] = &[
    ErrorCode::REBALANCE_IN_PROGRESS,
    ErrorCode::ILLEGAL_GENERATION,
    ErrorCode::UNKNOWN_MEMBER_ID,
];
const OF_COMMITS: &[ErrorCode] =
    &[ErrorCode::REQUEST_TIMED_OUT, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
const OF_MEMBER_EPOCHS: &[ErrorCode] =
    &[ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::FENCED_MEMBER_EPOCH];
const OF_TRANSACTIONS: &[ErrorCode] = &[ErrorCode::CONCURRENT_TRANSACTIONS];
const OF_SHARE_SESSIONS: &[ErrorCode] =
    &[ErrorCode::SHARE_SESSION_NOT_FOUND, ErrorCode::INVALID_SHARE_SESSION_EPOCH];

/// A kind of request with its own error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestKind {
    pub(super) api: ApiKey,
    /// Whether it is the heartbeat with which a member joins. A coordinator never answers that it
    /// does not know such a member.
    is_join: bool,
}

impl RequestKind {
    pub(super) fn of(api: ApiKey, version: i16, body: Bytes) -> Self {
        let body = &mut Decoder::new(body);
        let is_join = match api {
            ApiKey::ConsumerGroupHeartbeat => ConsumerGroupHeartbeatRequest::decode(body, version)
                .is_ok_and(|request| request.member_epoch == 0),
            ApiKey::ShareGroupHeartbeat => ShareGroupHeartbeatRequest::decode(body, version)
                .is_ok_and(|request| request.member_epoch == 0),
            _ => false,
        };
        Self { api, is_join }
    }
}

/// The codes after which a client must go on  without a fatal error.
fn recoverable(RequestKind { api, is_join }: RequestKind) -> &'static [&'static [ErrorCode]] {
    match api {
        _ if is_join => &[OF_COORDINATORS],
        ApiKey::Metadata => {
            &[&[ErrorCode::LEADER_NOT_AVAILABLE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]]
        }
        ApiKey::FindCoordinator => &[&[ErrorCode::COORDINATOR_NOT_AVAILABLE]],
        ApiKey::Produce => &[
            OF_LEADERS,
            &[
                ErrorCode::UNKNOWN_TOPIC_ID,
                ErrorCode::NOT_ENOUGH_REPLICAS,
                ErrorCode::REQUEST_TIMED_OUT,
            ],
        ],
        ApiKey::Fetch => &[
            OF_LEADERS,
            OF_LEADER_EPOCHS,
            &[
                ErrorCode::UNKNOWN_TOPIC_ID,
                ErrorCode::INCONSISTENT_TOPIC_ID,
                ErrorCode::REPLICA_NOT_AVAILABLE,
                ErrorCode::OFFSET_NOT_AVAILABLE,
                ErrorCode::UNKNOWN_SERVER_ERROR,
            ],
        ],
        ApiKey::ListOffsets | ApiKey::OffsetForLeaderEpoch => &[
            OF_LEADERS,
            OF_LEADER_EPOCHS,
            &[ErrorCode::LEADER_NOT_AVAILABLE, ErrorCode::OFFSET_NOT_AVAILABLE],
        ],
        ApiKey::JoinGroup => {
            &[OF_COORDINATORS, &[ErrorCode::REBALANCE_IN_PROGRESS, ErrorCode::UNKNOWN_MEMBER_ID]]
        }
        ApiKey::SyncGroup | ApiKey::Heartbeat => &[OF_COORDINATORS, OF_GENERATIONS],
        ApiKey::LeaveGroup => &[OF_COORDINATORS, &[ErrorCode::UNKNOWN_MEMBER_ID]],
        ApiKey::ConsumerGroupHeartbeat | ApiKey::ShareGroupHeartbeat => {
            &[OF_COORDINATORS, OF_MEMBER_EPOCHS]
        }
        ApiKey::OffsetCommit => &[OF_COORDINATORS, OF_GENERATIONS, OF_COMMITS],
        ApiKey::OffsetFetch => &[OF_COORDINATORS, &[ErrorCode::UNSTABLE_OFFSET_COMMIT]],
        ApiKey::InitProducerId | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn => {
            &[OF_COORDINATORS, OF_TRANSACTIONS]
        }
        ApiKey::AddPartitionsToTxn => {
            &[OF_COORDINATORS, OF_TRANSACTIONS, &[ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]]
        }
        ApiKey::TxnOffsetCommit => &[
            OF_COORDINATORS,
            OF_TRANSACTIONS,
            OF_COMMITS,
            &[ErrorCode::ILLEGAL_GENERATION, ErrorCode::UNKNOWN_MEMBER_ID],
        ],
        ApiKey::ShareFetch => {
            &[OF_LEADERS, OF_SHARE_SESSIONS, &[ErrorCode::SHARE_SESSION_LIMIT_REACHED]]
        }
        ApiKey::ShareAcknowledge => &[OF_LEADERS, OF_SHARE_SESSIONS],
        _ => &[],
    }
}

/// The codes that a client must report to its program, and that may end the client.
fn permanent(api: ApiKey) -> &'static [ErrorCode] {
    match api {
        ApiKey::Metadata
        | ApiKey::Produce
        | ApiKey::Fetch
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::AddPartitionsToTxn => &[ErrorCode::TOPIC_AUTHORIZATION_FAILED],
        ApiKey::JoinGroup => &[
            ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ErrorCode::GROUP_MAX_SIZE_REACHED,
            ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        ],
        ApiKey::InitProducerId => &[ErrorCode::CLUSTER_AUTHORIZATION_FAILED],
        ApiKey::EndTxn => {
            &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, ErrorCode::TRANSACTION_ABORTABLE]
        }
        _ => &[ErrorCode::GROUP_AUTHORIZATION_FAILED],
    }
}

/// Draws a code for a request, and says whether a client must recover from it. `None` if the API
/// has no list here.
pub(super) fn draw(kind: RequestKind, rng: &mut SimRng) -> Option<(ErrorCode, bool)> {
    let codes = recoverable(kind).concat();
    if codes.is_empty() {
        return None;
    }
    // A permanent error often ends the program, which then does not get to its other APIs.
    Some(if rng.one_in(8) {
        (rng.pick(permanent(kind.api)), false)
    } else {
        (rng.pick(&codes), true)
    })
}
