//! [`TelemetryManager`]: pushes the client's metrics to the brokers (KIP-714). Kafka:
//! `ClientTelemetryReporter`.
//!
//! Telemetry must not disturb the client: it opens and closes no connection, and logs nothing above
//! `debug`.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_metrics::otlp::{self, PayloadHeader};
use milena_metrics::{Metric, MetricKind, MetricLabels};
use milena_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, PushTelemetryRequest,
};
use milena_protocol::records::Compression;
use milena_protocol::records::compression::compress;
use milena_protocol::{ApiKey, ErrorCode, Request, Uuid};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{Completion, RequestManager, Turn};
use crate::cluster::NodeId;
use crate::engine::Job;
use crate::metrics::ClientMetrics;
use crate::network::{ClientRequest, Lane, NodeStateChange, Response};
use crate::time::Instant;

/// The interval until a broker has sent a valid one.
const DEFAULT_INTERVAL: Duration = Duration::from_mins(5);
/// The pause after a subscription request that got no response. It is long, in case the request
/// itself makes a proxy close the connection.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The longest time by which the last push delays a close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum TelemetryPhase {
    SubscribeAt(Instant),
    Subscribing,
    CollectAt(Instant),
    Collecting,
    /// The payload waits for a connection.
    Collected(PushTelemetryRequest, PushedTotals),
    Pushing {
        is_last: bool,
        totals: PushedTotals,
    },
    Ended,
}

/// The counters at the time of a push. The next deltas start there.
#[derive(Debug, Default)]
struct PushedTotals {
    at: Instant,
    values: BTreeMap<(String, MetricLabels), f64>,
}

#[derive(Debug)]
pub(super) struct TelemetryManager {
    phase: TelemetryPhase,
    subscription: Arc<GetTelemetrySubscriptionsResponse>,
    /// The counters at the last accepted push. A rejected push does not update them, so the next
    /// push includes its deltas.
    pushed: Arc<PushedTotals>,
    /// The connected brokers that accept telemetry.
    nodes: BTreeSet<NodeId>,
    /// The client stays with one broker, which can then enforce the interval.
    node: Option<NodeId>,
    request_timeout: Duration,
    rng: SmallRng,
    close_at: Option<Instant>,
}

impl TelemetryManager {
    pub(super) fn new(request_timeout: Duration, seed: u64) -> Self {
        Self {
            phase: TelemetryPhase::SubscribeAt(Instant::ORIGIN),
            subscription: Arc::default(),
            pushed: Arc::default(),
            nodes: BTreeSet::new(),
            node: None,
            request_timeout,
            rng: SmallRng::seed_from_u64(seed),
            close_at: None,
        }
    }

    fn interval(&self) -> Duration {
        match u64::try_from(self.subscription.push_interval_ms) {
            Ok(millis) if millis > 0 => Duration::from_millis(millis),
            _ => DEFAULT_INTERVAL,
        }
    }

    /// Returns false if no connection takes the request now.
    fn send<S>(&mut self, request: impl Request, turn: &mut Turn<'_, S>) -> bool {
        let is_usable = |node: &NodeId| {
            self.nodes.contains(node) && !turn.client.network.is_unresponsive(*node)
        };
        if !self.node.as_ref().is_some_and(is_usable) {
            // The smallest of random keys picks a random broker.
            let usable = self.nodes.iter().copied().filter(is_usable);
            self.node = usable.min_by_key(|_| self.rng.random::<u32>());
        }
        let Some(node) = self.node else { return false };

        let request =
            ClientRequest { may_repeat: true, ..ClientRequest::new(request, self.request_timeout) };
        turn.client.send_beyond_limit(node, &request, turn.now).is_some()
    }

    /// Takes the next step. Returns when the one after it is due.
    fn advance<S>(&mut self, turn: &mut Turn<'_, S>) -> Instant {
        let is_last = self.close_at.is_some();
        self.phase = match std::mem::replace(&mut self.phase, TelemetryPhase::Ended) {
            TelemetryPhase::SubscribeAt(_) | TelemetryPhase::Subscribing if is_last => {
                TelemetryPhase::Ended
            }
            TelemetryPhase::SubscribeAt(at) if turn.now >= at => {
                let client_instance_id = self.subscription.client_instance_id;
                if self.send(GetTelemetrySubscriptionsRequest { client_instance_id }, turn) {
                    TelemetryPhase::Subscribing
                } else {
                    TelemetryPhase::SubscribeAt(at)
                }
            }
            TelemetryPhase::CollectAt(at) if turn.now >= at || is_last => {
                turn.client.run(Box::new(CollectionJob {
                    metrics: Arc::clone(turn.client.network.metrics()),
                    subscription: Arc::clone(&self.subscription),
                    pushed: Arc::clone(&self.pushed),
                    totals: PushedTotals { at: turn.now, values: BTreeMap::new() },
                    request: PushTelemetryRequest { terminating: is_last, ..Default::default() },
                }));
                TelemetryPhase::Collecting
            }
            TelemetryPhase::Collected(request, totals) if self.send(request.clone(), turn) => {
                TelemetryPhase::Pushing { is_last: request.terminating, totals }
            }
            phase => phase,
        };

        match self.phase {
            TelemetryPhase::SubscribeAt(at) | TelemetryPhase::CollectAt(at) if turn.now < at => at,
            TelemetryPhase::Ended => Instant::FAR_FUTURE,
            // Poll again soon, because no event may come: a close may begin at the end of this
            // turn, and the end of a connection's throttle time is not reported to managers.
            _ => self.close_at.unwrap_or(turn.now + CLOSE_TIMEOUT).unless_reached(turn.now),
        }
    }

    fn handle_subscription(&mut self, response: &Response, now: Instant) -> TelemetryPhase {
        let Ok(mut subscription) = response.decode::<GetTelemetrySubscriptionsRequest>() else {
            return TelemetryPhase::Ended;
        };

        // A broker may omit the instance id from its response if the client already has one.
        if self.subscription.client_instance_id != Uuid::ZERO {
            subscription.client_instance_id = self.subscription.client_instance_id;
        }
        tracing::debug!(?subscription, "received a telemetry subscription");

        match subscription.error_code {
            ErrorCode::NONE => self.subscription = Arc::new(subscription),
            ErrorCode::THROTTLING_QUOTA_EXCEEDED => {
                return TelemetryPhase::SubscribeAt(now + self.interval());
            }
            _ => return TelemetryPhase::Ended,
        }
        if self.subscription.requested_metrics.is_empty() {
            return TelemetryPhase::SubscribeAt(now + self.interval());
        }

        // Add jitter, so that clients that started together do not all push at the same moment.
        TelemetryPhase::CollectAt(now + self.interval().mul_f64(self.rng.random_range(0.5..1.5)))
    }

    fn handle_push(
        &mut self,
        code: ErrorCode,
        totals: PushedTotals,
        now: Instant,
    ) -> TelemetryPhase {
        tracing::debug!(%code, "a telemetry push has ended");
        match code {
            ErrorCode::NONE => self.pushed = Arc::new(totals),
            ErrorCode::TELEMETRY_TOO_LARGE | ErrorCode::THROTTLING_QUOTA_EXCEEDED => {}
            ErrorCode::UNKNOWN_SUBSCRIPTION_ID | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE => {
                return TelemetryPhase::SubscribeAt(now);
            }
            _ => return TelemetryPhase::Ended,
        }
        TelemetryPhase::CollectAt(now + self.interval())
    }
}

impl<S> RequestManager<S> for TelemetryManager {
    fn poll(&mut self, turn: &mut Turn<'_, S>) -> Instant {
        if self.nodes.is_empty() { Instant::FAR_FUTURE } else { self.advance(turn) }
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, S>) {
        let now = turn.now;
        let phase = std::mem::replace(&mut self.phase, TelemetryPhase::Ended);

        self.phase = match (phase, completion.result) {
            (TelemetryPhase::Subscribing, Ok(response)) => self.handle_subscription(&response, now),
            (TelemetryPhase::Subscribing, Err(_)) => {
                TelemetryPhase::SubscribeAt(now + RETRY_INTERVAL)
            }
            (TelemetryPhase::Pushing { is_last: false, totals }, Ok(response)) => {
                let code =
                    response.decode::<PushTelemetryRequest>().map(|response| response.error_code);
                self.handle_push(code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR), totals, now)
            }
            (TelemetryPhase::Pushing { is_last: false, .. }, Err(_)) => {
                TelemetryPhase::CollectAt(now + self.interval())
            }
            _ => TelemetryPhase::Ended,
        };
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut Turn<'_, S>) {
        if change.node.lane != Lane::Main {
            return;
        }

        let versions = turn.client.network.api_versions(change.node);
        let accepts_telemetry = versions
            .is_some_and(|versions| versions.versions(ApiKey::GetTelemetrySubscriptions).is_some());
        if accepts_telemetry {
            self.nodes.insert(change.node.id);
        } else {
            self.nodes.remove(&change.node.id);
        }
    }

    fn handle_job(&mut self, job: Box<dyn Job>, _: &mut Turn<'_, S>) {
        if let Ok(job) = (job as Box<dyn Any>).downcast::<CollectionJob>() {
            self.phase = TelemetryPhase::Collected(job.request, job.totals);
        }
    }

    /// Sends the last push.
    fn close(&mut self, turn: &mut Turn<'_, S>) -> bool {
        if self.nodes.is_empty() {
            return true;
        }
        let close_at = *self.close_at.get_or_insert(turn.now + CLOSE_TIMEOUT);
        if turn.now >= close_at {
            return true;
        }

        self.advance(turn);
        matches!(self.phase, TelemetryPhase::Ended)
    }
}

/// Creates a payload outside of the driver, because that takes long with many partitions.
#[derive(Debug)]
struct CollectionJob {
    metrics: Arc<ClientMetrics>,
    subscription: Arc<GetTelemetrySubscriptionsResponse>,
    pushed: Arc<PushedTotals>,
    totals: PushedTotals,
    request: PushTelemetryRequest,
}

impl CollectionJob {
    /// Returns the metric as it is pushed, if the broker wants it.
    fn select(&mut self, mut metric: Metric) -> Option<Metric> {
        let name = otlp::telemetry_name(&metric);
        if !otlp::is_requested(&name, &self.subscription.requested_metrics) {
            return None;
        }

        if self.subscription.delta_temporality && metric.kind == MetricKind::Counter {
            let key = (name, metric.labels.clone());
            let total = metric.value;
            // The counters of a topic restart at zero after a long pause. A total below the pushed
            // one shows that, and is then the delta itself.
            if let Some(&pushed) = self.pushed.values.get(&key)
                && pushed <= total
            {
                metric.value -= pushed;
            }
            self.totals.values.insert(key, total);
        }

        Some(metric)
    }
}

impl Job for CollectionJob {
    fn run(&mut self) {
        let is_delta = self.subscription.delta_temporality;
        let now = self.totals.at;
        let metrics = self
            .metrics
            .snapshot(now)
            .into_iter()
            .filter_map(|metric| self.select(metric))
            .collect();

        let resource = self.metrics.lock().resource.clone();
        let start_time =
            self.metrics.unix_nanos(if is_delta { self.pushed.at } else { Instant::ORIGIN });
        let header =
            PayloadHeader { resource, is_delta, start_time, time: self.metrics.unix_nanos(now) };
        let payload = otlp::encode(&metrics, &header);

        // The broker lists the codecs in the order of its preference. Use the first one that works.
        let compressed = self.subscription.accepted_compression_types.iter().find_map(|id| {
            let codec = Compression::from_id((*id).into()).ok()?;
            let mut compressed = Vec::new();
            compress(codec, None, &payload, &mut compressed).ok()?;
            Some((*id, compressed))
        });
        let (compression_type, payload) = compressed.unwrap_or((0, payload));

        self.request = PushTelemetryRequest {
            client_instance_id: self.subscription.client_instance_id,
            subscription_id: self.subscription.subscription_id,
            terminating: self.request.terminating,
            compression_type,
            metrics: payload.into(),
        };
    }
}
