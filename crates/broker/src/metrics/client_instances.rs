//! [`ClientInstances`]: the clients that push metrics (KIP-714), and when each may send again.
//! Kafka: `ClientMetricsManager`.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::messages::PushTelemetryRequest;
use milena_protocol::records::Compression;
use milena_protocol::{ErrorCode, Uuid};

use super::MetricsWriter;
use crate::configs::ClientSubscription;

/// The maximum number of tracked clients, as in Kafka. A further client replaces the one that
/// expires first.
const INSTANCES_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(crate) struct ClientInstances {
    instances: BTreeMap<Uuid, ClientInstance>,
    unknown_subscriptions: u64,
}

#[derive(Debug, Default)]
struct ClientInstance {
    subscription_id: i32,
    next_subscribe_at: Duration,
    next_push_at: Duration,
    /// The client counts as gone from this time on.
    expires_at: Duration,
    has_terminated: bool,
}

impl ClientInstances {
    /// Returns a client. One that comes from another broker is added.
    fn instance(
        &mut self,
        id: Uuid,
        subscription: &ClientSubscription,
        now: Duration,
    ) -> Result<&mut ClientInstance, ErrorCode> {
        if id.is_zero() {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        if self.instances.len() >= INSTANCES_MAX
            && !self.instances.contains_key(&id)
            && let Some((&first, _)) =
                self.instances.iter().min_by_key(|(_, instance)| instance.expires_at)
        {
            self.instances.remove(&first);
        }

        let instance = self.instances.entry(id).or_default();
        if instance.has_terminated {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        if instance.subscription_id != subscription.id {
            *instance = ClientInstance { subscription_id: subscription.id, ..Default::default() };
        }
        instance.expires_at = now + subscription.lifetime();
        Ok(instance)
    }

    pub(crate) fn subscribe(
        &mut self,
        id: Uuid,
        subscription: &ClientSubscription,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let instance = self.instance(id, subscription, now)?;
        if now < instance.next_subscribe_at {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }

        // The first push may come early, because clients add a jitter.
        instance.next_subscribe_at = now + subscription.interval;
        instance.next_push_at = now;
        Ok(())
    }

    /// Returns the codec of a push that is allowed now.
    pub(crate) fn push(
        &mut self,
        request: &PushTelemetryRequest,
        subscription: &ClientSubscription,
        now: Duration,
    ) -> Result<Compression, ErrorCode> {
        let instance = self.instance(request.client_instance_id, subscription, now)?;
        instance.has_terminated = request.terminating;
        if now < instance.next_push_at && !request.terminating {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }

        // After the next two errors, the client subscribes again at once.
        instance.next_subscribe_at = now;
        instance.next_push_at = now + subscription.interval;
        if request.subscription_id != subscription.id {
            self.unknown_subscriptions += 1;
            return Err(ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
        }

        let codec = Compression::from_id(request.compression_type.into());
        let codec = codec.map_err(|_| ErrorCode::UNSUPPORTED_COMPRESSION_TYPE)?;
        instance.next_subscribe_at = instance.next_push_at;
        Ok(codec)
    }

    pub(crate) fn write(&self, now: Duration, out: &mut MetricsWriter<'_>) {
        let live = self
            .instances
            .values()
            .filter(|instance| !instance.has_terminated && now < instance.expires_at);
        out.group("kafka.server:type=client-metrics")
            .gauge("instance-count", live.count(), "Clients with telemetry.")
            .gauge(
                "unknown-subscription-request-count",
                self.unknown_subscriptions,
                "Pushes with an old subscription id.",
            );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);
    const SUBSCRIPTION: &ClientSubscription =
        &ClientSubscription { id: 7, metrics: Vec::new(), interval: INTERVAL };

    #[test]
    fn admin_24_early_and_outdated_requests_are_refused() {
        let id = Uuid([1; 16]);
        let push = |subscription_id, compression_type, terminating| {
            Some(PushTelemetryRequest {
                client_instance_id: id,
                subscription_id,
                compression_type,
                terminating,
                ..Default::default()
            })
        };
        let mut clients = ClientInstances::default();
        // Without a push, the client asks for its subscription.
        for (second, request, expected) in [
            (0, None, ErrorCode::NONE),
            (1, None, ErrorCode::THROTTLING_QUOTA_EXCEEDED),
            (5, push(7, 0, false), ErrorCode::NONE),
            (14, push(7, 0, false), ErrorCode::THROTTLING_QUOTA_EXCEEDED),
            (14, None, ErrorCode::THROTTLING_QUOTA_EXCEEDED),
            (15, push(8, 0, false), ErrorCode::UNKNOWN_SUBSCRIPTION_ID),
            (15, None, ErrorCode::NONE),
            (16, push(7, 9, false), ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
            (16, None, ErrorCode::NONE),
            (17, push(7, 4, false), ErrorCode::NONE),
            (18, push(7, 0, true), ErrorCode::NONE),
            (99, push(7, 0, false), ErrorCode::INVALID_REQUEST),
            (99, None, ErrorCode::INVALID_REQUEST),
            (99, Some(PushTelemetryRequest::default()), ErrorCode::INVALID_REQUEST),
        ] {
            let now = Duration::from_secs(second);
            let error = match &request {
                Some(request) => clients.push(request, SUBSCRIPTION, now).err(),
                None => clients.subscribe(id, SUBSCRIPTION, now).err(),
            };
            assert_eq!(error.unwrap_or_default(), expected, "at {second}: {request:?}");
        }
    }

    #[test]
    fn admin_24_number_of_instances_is_limited() {
        let mut clients = ClientInstances::default();
        for number in 1..INSTANCES_MAX as u128 + 10 {
            clients.subscribe(Uuid(number.to_be_bytes()), SUBSCRIPTION, INTERVAL).unwrap();
        }
        assert_eq!(clients.instances.len(), INSTANCES_MAX);
    }
}
