//! The requests of a member to its coordinator: heartbeats, LeaveGroup, and the parts that others
//! share.

use std::time::Duration;

use milena_protocol::messages::{HeartbeatRequest, LeaveGroupRequest, MemberIdentity};
use milena_protocol::{ApiKey, EncodeError, Frame, Message, Request, VersionRange, encode_request};

use super::GroupMetadata;
use super::member_session::MemberSession;
use crate::client::{ClientCore, Target, UnsentRequest};
use crate::consumer::offset_query::is_retriable_failure;
use crate::network::{OutboundRequest, RequestFailure, RequestToken};
use crate::time::Instant;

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

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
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

/// The heartbeats of a member, one at a time. They continue while the application does not poll,
/// and during a rebalance.
#[derive(Debug)]
pub(super) struct Heartbeats {
    interval: Duration,
    session_timeout: Duration,
    next_at: Instant,
    in_flight: Option<HeartbeatInFlight>,
}

#[derive(Debug)]
struct HeartbeatInFlight {
    token: RequestToken,
    /// The member id and generation that the request has.
    member: GroupMetadata,
}

impl Heartbeats {
    pub(super) fn new(interval: Duration, session_timeout: Duration) -> Self {
        Self { interval, session_timeout, next_at: Instant::ORIGIN, in_flight: None }
    }

    /// Starts the interval again, because another request has shown the coordinator that the member
    /// is alive.
    pub(super) fn restart(&mut self, now: Instant) {
        self.next_at = now + self.interval;
    }

    /// Sends a heartbeat if one is due. Returns when the next one is due.
    pub(super) fn poll(
        &mut self,
        coordinator: &Target,
        member: &GroupMetadata,
        session: &mut MemberSession,
        client: &mut ClientCore,
        now: Instant,
    ) -> Instant {
        if self.in_flight.is_some() {
            return Instant::FAR_FUTURE;
        }
        if now < self.next_at && !session.needs_heartbeat() {
            return self.next_at;
        }

        let request = HeartbeatRequest {
            group_id: member.group_id.to_string(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: member.instance_id.clone(),
        };
        let request = UnsentRequest {
            retries_lost: true,
            may_repeat: true,
            ..UnsentRequest::new(request, now + self.session_timeout)
        };

        let token = client.submit(coordinator.clone(), request, now);
        self.in_flight = Some(HeartbeatInFlight { token, member: member.clone() });
        session.note_heartbeat_sent();
        self.restart(now);
        Instant::FAR_FUTURE
    }

    pub(super) fn awaits_response(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Whether this request is the heartbeat in flight.
    pub(super) fn is_in_flight(&self, token: RequestToken) -> bool {
        self.in_flight.as_ref().is_some_and(|heartbeat| heartbeat.token == token)
    }

    /// Ends the heartbeat in flight. Returns the membership that it was sent for.
    pub(super) fn end(&mut self) -> Option<GroupMetadata> {
        self.in_flight.take().map(|heartbeat| heartbeat.member)
    }

    /// Cancels the heartbeat in flight, because its membership has ended.
    pub(super) fn cancel(&mut self, client: &mut ClientCore) {
        if let Some(heartbeat) = self.in_flight.take() {
            client.cancel(heartbeat.token);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn consumer_46_reason_is_cut_at_255_characters() {
        assert_eq!(super::reason(&"é".repeat(300)), Some("é".repeat(255)));
    }
}
