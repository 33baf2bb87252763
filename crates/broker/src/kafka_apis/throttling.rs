//! Applies the quotas of a client to its requests (KIP-219).
//!
//! A client over its quota gets the response at once, with `throttle_time_ms`. Its connection is
//! muted for that time.

use std::future::poll_fn;
use std::time::Duration;

use milena_protocol::{ApiKey, ErrorCode};

use super::RequestContext;
use super::api_row::ActiveRequest;
use crate::configs::QuotaType;
use crate::control_plane::controller::{ControllerError, MAX_PARTITIONS_PER_REQUEST, refuse};
use crate::network::{ClientQuota, CloseReason, Reply};
use crate::tasks::BoxFuture;

impl RequestContext {
    /// Returns the client's quota; `None` if it has no limit.
    pub(super) fn quota(&self, quota_type: QuotaType) -> Option<ClientQuota> {
        let client_id = self.head.client_id.as_deref().unwrap_or_default();
        self.broker.quotas.of_client(quota_type, &self.session, client_id)
    }

    /// Mutes the connection while the client is over a quota. Returns that time in milliseconds.
    pub(super) fn throttle(&self, quota_type: QuotaType) -> i32 {
        let time = self.quota(quota_type).map_or(Duration::ZERO, |quota| quota.throttle_time());
        self.session.mute.extend(time);
        i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
    }

    /// Throttles by all quotas that apply to a response. A fetch checks `consumer_byte_rate`
    /// itself, before it reads.
    pub(super) fn throttle_response(&self) -> i32 {
        let of_api = match self.api {
            ApiKey::Produce => self.throttle(QuotaType::Produce),
            ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics => {
                self.throttle(QuotaType::ControllerMutation)
            }
            _ => 0,
        };
        of_api.max(self.throttle(QuotaType::Request))
    }

    /// Counts partitions that the client creates or deletes (KIP-599).
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED if the client is over its quota already. Versions without this
    /// error are only throttled.
    pub(super) fn record_mutations(&self, partitions: usize) -> Result<(), ControllerError> {
        // The controller refuses to create more than MAX_PARTITIONS_PER_REQUEST partitions. Do not
        // count such a request, or a typo in the partition count would throttle the client for a
        // long time.
        let is_possible =
            self.api == ApiKey::DeleteTopics || partitions <= MAX_PARTITIONS_PER_REQUEST;
        if partitions == 0 || !is_possible {
            return Ok(());
        }
        let Some(quota) = self.quota(QuotaType::ControllerMutation) else { return Ok(()) };

        let is_only_throttled = matches!(
            (self.api, self.version()),
            (ApiKey::CreateTopics, ..6)
                | (ApiKey::DeleteTopics, ..5)
                | (ApiKey::CreatePartitions, ..3)
        );
        let wait = quota.throttle_time();
        if !is_only_throttled && !wait.is_zero() {
            let message =
                format!("The quota controller_mutation_rate is exceeded: try again in {wait:?}.");
            return refuse(ErrorCode::THROTTLING_QUOTA_EXCEEDED, message);
        }

        quota.record(partitions as f64);
        Ok(())
    }
}

/// Counts the time for which a request occupies a thread against `request_percentage`. Time spent
/// waiting does not count.
pub(super) async fn serve_timed(
    quota: ClientQuota,
    serving: ActiveRequest,
) -> Result<Reply, CloseReason> {
    Ok(match timed(quota.clone(), serving).await? {
        Reply::Later(later) => Reply::Later(timed(quota, later)),
        Reply::InTurn(later) => Reply::InTurn(timed(quota, later)),
        now @ Reply::Now(_) => now,
    })
}

fn timed<T: 'static>(
    quota: ClientQuota,
    mut future: BoxFuture<'static, T>,
) -> BoxFuture<'static, T> {
    Box::pin(poll_fn(move |task| {
        ClientQuota::record_time(Some(&quota), || future.as_mut().poll(task))
    }))
}
