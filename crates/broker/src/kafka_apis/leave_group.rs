//! LeaveGroup (key 13), versions 0 to 5.
//!
//! All fields are supported. From version 3, one request can remove several members.

use milena_protocol::ErrorCode;
use milena_protocol::messages::leave_group_response::MemberResponse;
use milena_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::group::LeavingMember;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(LeaveGroupRequest, 0..=5, replies, [Read on group], error_code);

const SEVERAL_MEMBERS_VERSION: i16 = 3;

async fn handle(context: RequestContext, request: LeaveGroupRequest) -> Result<Reply, CloseReason> {
    let names_members = context.version() >= SEVERAL_MEMBERS_VERSION;
    let members: Vec<LeavingMember> = if names_members {
        let members = request.members.into_iter();
        members
            .map(|member| LeavingMember {
                member_id: member.member_id,
                instance_id: member.group_instance_id,
            })
            .collect()
    } else {
        vec![LeavingMember { member_id: request.member_id, instance_id: None }]
    };

    if let Some(recorder) = context.recorder() {
        let must_leave = false;
        for member in &members {
            recorder.record_member(&request.group_id, &member.member_id, None, must_leave);
        }
    }

    let response = context.broker.groups.leave(request.group_id, members.clone()).await;
    Ok(context.reply_later(async move {
        match response.receive().await {
            Ok(left) if names_members => {
                let members = members.into_iter().zip(left).map(|(member, left)| MemberResponse {
                    member_id: member.member_id,
                    group_instance_id: member.instance_id,
                    error_code: left.err().unwrap_or(ErrorCode::NONE),
                });
                LeaveGroupResponse { members: members.collect(), ..Default::default() }
            }
            // The request has failed as a whole, or its version has only one member, whose error is
            // then the error of the response.
            left => {
                let left = left.and_then(|left| left.into_iter().collect::<Result<Vec<()>, _>>());
                let error_code = left.err().unwrap_or(ErrorCode::NONE);
                LeaveGroupResponse { error_code, ..Default::default() }
            }
        }
    }))
}
