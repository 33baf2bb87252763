//! JoinGroup (key 11), versions 0 to 9.
//!
//! All fields are supported.

use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::group::{JoinGroup, JoinResult, JoinedGeneration};
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(JoinGroupRequest, 0..=9, replies, [Read on group], error_code);

/// From this version, a new member gets its id first and joins again with it (KIP-394).
const KNOWN_MEMBER_VERSION: i16 = 4;
/// From this version, a missing protocol name is null. Earlier versions use an empty string.
const NULL_PROTOCOL_VERSION: i16 = 7;
/// From this version, the response can tell a static leader to keep the assignment (KIP-814).
const SKIP_ASSIGNMENT_VERSION: i16 = 9;
const STREAMS_ASSIGNOR: &str = "stream";

async fn handle(context: RequestContext, request: JoinGroupRequest) -> Result<Reply, CloseReason> {
    let version = context.version();
    let millis = |millis: i32| Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    let session_timeout = millis(request.session_timeout_ms);

    let recorder = context.recorder();
    if let (Some(recorder), Some(protocol)) = (&recorder, request.protocols.first()) {
        recorder.record_assignor(&protocol.name);
    }

    let join = JoinGroup {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        client_id: context.head.client_id.clone().unwrap_or_default(),
        client_host: format!("/{}", context.session.address.ip()),
        session_timeout,
        // Version 0 has no rebalance timeout.
        rebalance_timeout: if version >= 1 {
            millis(request.rebalance_timeout_ms)
        } else {
            session_timeout
        },
        protocol_type: request.protocol_type,
        protocols: request
            .protocols
            .into_iter()
            .map(|protocol| (protocol.name, protocol.metadata))
            .collect(),
        require_known_member: version >= KNOWN_MEMBER_VERSION,
        supports_skipping_assignment: version >= SKIP_ASSIGNMENT_VERSION,
    };

    let member_id = join.member_id.clone();
    // Static members and Kafka Streams stay in their group on purpose, so that a quick restart
    // causes no rebalance.
    let is_streams = join.protocols.iter().any(|(name, _)| name == STREAMS_ASSIGNOR);
    let must_leave = join.instance_id.is_none() && !is_streams;
    let journal_entry = recorder.map(|recorder| (recorder, join.group_id.clone()));

    let pending = context.broker.groups.join(join).await;
    Ok(context.reply_later(async move {
        match pending.receive().await {
            Ok(JoinResult::Joined(joined)) => {
                if let Some((recorder, group)) = journal_entry {
                    recorder.record_member(
                        &group,
                        &joined.member_id,
                        Some(session_timeout),
                        must_leave,
                    );
                }
                response(joined, version)
            }
            Ok(JoinResult::MemberIdRequired(id)) => {
                error_response(ErrorCode::MEMBER_ID_REQUIRED, id, version)
            }
            Err(error) => error_response(error, member_id, version),
        }
    }))
}

fn response(joined: JoinedGeneration, version: i16) -> JoinGroupResponse {
    let protocol = joined.protocol;
    let members = joined.members.into_iter().map(|member| JoinGroupResponseMember {
        member_id: member.member_id,
        group_instance_id: member.instance_id,
        metadata: member.metadata,
    });
    JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: joined.protocol_type,
        protocol_name: if version >= NULL_PROTOCOL_VERSION {
            protocol
        } else {
            Some(protocol.unwrap_or_default())
        },
        leader: joined.leader,
        member_id: joined.member_id,
        skip_assignment: joined.skip_assignment,
        members: members.collect(),
        ..Default::default()
    }
}

fn error_response(error_code: ErrorCode, member_id: String, version: i16) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code,
        ..response(JoinedGeneration { generation: -1, member_id, ..Default::default() }, version)
    }
}
