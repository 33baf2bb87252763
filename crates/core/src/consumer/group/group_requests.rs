//! Parts of the requests to a coordinator.

use std::time::Duration;

use milena_protocol::messages::{LeaveGroupRequest, MemberIdentity};
use milena_protocol::{ApiKey, EncodeError, Frame, Message, Request, VersionRange, encode_request};

use super::GroupMetadata;
use crate::consumer::offset_query::is_retriable_failure;
use crate::network::{OutboundRequest, RequestFailure};

/// From this version, LeaveGroup has a list of members.
const LEAVE_WITH_MEMBERS: i16 = 3;
/// The maximum length of a reason in characters (KIP-800).
const REASON_MAX: usize = 255;

/// Shortens a reason to the length that brokers accept.
pub(super) fn reason(text: &str) -> Option<String> {
    Some(text.chars().take(REASON_MAX).collect())
}

/// One member leaves its group.
#[derive(Debug)]
pub(super) struct LeaveGroup {
    pub(super) member: GroupMetadata,
    pub(super) reason: String,
}

impl OutboundRequest for LeaveGroup {
    fn api_key(&self) -> ApiKey {
        LeaveGroupRequest::API_KEY
    }

    fn versions(&self) -> VersionRange {
        LeaveGroupRequest::VERSIONS
    }

    fn encode(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Frame, EncodeError> {
        let GroupMetadata { group_id, member_id, instance_id, .. } = self.member.clone();
        let group_id = group_id.to_string();
        let request = if version >= LEAVE_WITH_MEMBERS {
            let reason = reason(&self.reason);
            let member = MemberIdentity { member_id, group_instance_id: instance_id, reason };
            LeaveGroupRequest { group_id, members: vec![member], ..Default::default() }
        } else {
            LeaveGroupRequest { group_id, member_id, ..Default::default() }
        };
        encode_request(&request, version, correlation_id, Some(client_id))
    }
}

pub(crate) fn to_millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

/// Whether a new request may succeed after this failure.
pub(crate) fn is_temporary(failure: &RequestFailure) -> bool {
    is_retriable_failure(failure) || matches!(failure, RequestFailure::DeadlinePassed { .. })
}

#[cfg(test)]
mod tests {
    #[test]
    fn consumer_46_reason_is_cut_at_255_characters() {
        assert_eq!(super::reason(&"é".repeat(300)), Some("é".repeat(255)));
    }
}
