//! [`Heartbeats`]: sends the heartbeats of a member.

use std::time::Duration;

use milena_protocol::messages::HeartbeatRequest;

use super::GroupMetadata;
use crate::client::{ClientCore, Target, UnsentRequest};
use crate::network::RequestToken;
use crate::time::Instant;

/// The heartbeats of a member, one at a time. They continue while the application does not poll, and during a rebalance.
#[derive(Debug)]
pub(super) struct Heartbeats {
    interval: Duration,
    session_timeout: Duration,
    next_at: Instant,
    in_flight: Option<(RequestToken, GroupMetadata)>,
}

impl Heartbeats {
    pub(super) fn new(interval: Duration, session_timeout: Duration) -> Self {
        Self { interval, session_timeout, next_at: Instant::ORIGIN, in_flight: None }
    }

    /// Starts the interval again, because another request has shown the coordinator that the member is alive.
    pub(super) fn restart(&mut self, now: Instant) {
        self.next_at = now + self.interval;
    }

    /// Sends a heartbeat if one is due. Returns when the next one is due.
    pub(super) fn poll(
        &mut self,
        coordinator: &Target,
        member: &GroupMetadata,
        client: &mut ClientCore,
        now: Instant,
    ) -> Instant {
        if self.in_flight.is_some() {
            return Instant::FAR_FUTURE;
        }
        if now < self.next_at {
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
        self.in_flight = Some((token, member.clone()));
        self.restart(now);
        Instant::FAR_FUTURE
    }

    pub(super) fn awaits_response(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Whether this request is the heartbeat in flight.
    pub(super) fn is_in_flight(&self, token: RequestToken) -> bool {
        self.in_flight.as_ref().is_some_and(|(in_flight, _)| *in_flight == token)
    }

    /// Ends the heartbeat in flight. Returns the membership that it was sent for.
    pub(super) fn end(&mut self) -> Option<GroupMetadata> {
        self.in_flight.take().map(|(_, member)| member)
    }

    /// Cancels the heartbeat in flight, because its membership has ended.
    pub(super) fn cancel(&mut self, client: &mut ClientCore) {
        if let Some((token, _)) = self.in_flight.take() {
            client.cancel(token);
        }
    }
}
