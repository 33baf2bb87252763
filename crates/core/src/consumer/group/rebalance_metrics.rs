//! [`RebalanceMetrics`]: the metrics and the `tracing` span of a rebalance. Kafka: `RebalanceMetricsManager`.

use tracing::Span;

use super::ConsumerTurn;
use crate::metrics::SensorId;
use crate::time::Instant;

/// The start and the span of the rebalance in progress.
#[derive(Debug, Default)]
pub(super) struct RebalanceMetrics(Option<(Instant, Span)>);

impl RebalanceMetrics {
    /// Does nothing during a rebalance.
    pub(super) fn begin(&mut self, reason: &str, turn: &ConsumerTurn<'_>) {
        let group = &*turn.state.group.member.group_id;
        self.0
            .get_or_insert_with(|| (turn.now, tracing::info_span!(parent: None, "rebalance", group, reason)));
    }

    pub(super) fn complete(&mut self, turn: &ConsumerTurn<'_>) {
        let Some((began_at, span)) = self.0.take() else { return };
        let member = &turn.state.group.member;
        tracing::debug!(parent: &span, generation = member.generation, "the rebalance is complete");
        let mut sensors = turn.client.network.metrics().lock();
        sensors.client().time(SensorId::Rebalances, turn.now - began_at);
        sensors.describe_client("group_member_id", &member.member_id);
    }

    pub(super) fn fail(&mut self, reason: &str, turn: &ConsumerTurn<'_>) {
        let Some((_, span)) = self.0.take() else { return };
        tracing::debug!(parent: &span, reason, "the rebalance has failed");
        turn.client.network.metrics().lock().client().record(SensorId::FailedRebalances, 1.0);
    }
}
