//! The metrics that need the clock: the times of calls, of polls, and of the driver's thread.

use std::sync::Arc;
use std::time::Duration;

use milena_core::client::ClientHandle;
use milena_core::metrics::{ClientMetrics, SensorId};
use milena_core::time::Instant;
use milena_metrics::Metrics;

use crate::clock::Clock;

/// The metrics of a client, with its clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Meter<'a> {
    metrics: &'a ClientMetrics,
    clock: &'a Clock,
}

impl<'a> Meter<'a> {
    pub(crate) fn new(client: &'a ClientHandle, clock: &'a Clock) -> Self {
        Self { metrics: client.metrics(), clock }
    }

    pub(crate) fn snapshot(self) -> Metrics {
        if self.clock.process.is_forked() {
            return Metrics::default();
        }
        self.metrics.snapshot(self.clock.now())
    }

    pub(crate) fn count(self, id: SensorId) {
        if self.clock.process.is_forked() {
            return;
        }
        self.metrics.at(self.clock.now()).client().record(id, 1.0);
    }

    /// Measures the time until the result is dropped.
    pub(crate) fn time(self, id: SensorId) -> CallTimer<'a> {
        CallTimer { meter: self, id, began_at: self.clock.now() }
    }

    pub(crate) fn begin_poll(self) {
        self.metrics.at(self.clock.now()).begin_poll();
    }

    pub(crate) fn end_poll(self, now: Instant) {
        if self.clock.process.is_forked() {
            return;
        }
        self.metrics.at(now).end_poll();
    }
}

/// Records the time of a call when it is dropped, so that cancelled calls count too.
#[must_use]
pub(crate) struct CallTimer<'a> {
    meter: Meter<'a>,
    id: SensorId,
    began_at: Instant,
}

impl Drop for CallTimer<'_> {
    fn drop(&mut self) {
        if self.meter.clock.process.is_forked() {
            return;
        }
        let now = self.meter.clock.now();
        self.meter.metrics.at(now).client().time(self.id, now - self.began_at);
    }
}

/// Measures the iterations ("turns") of the driver's event loop. The runtime knows how long the
/// thread has worked, including the tasks of the connections.
pub(crate) struct DriverMeter {
    metrics: Arc<ClientMetrics>,
    runtime: tokio::runtime::RuntimeMetrics,
    turn_at: Instant,
    busy: Duration,
    idle: Duration,
}

impl DriverMeter {
    pub(crate) fn new(metrics: &Arc<ClientMetrics>) -> Self {
        Self {
            metrics: Arc::clone(metrics),
            runtime: tokio::runtime::Handle::current().metrics(),
            turn_at: Instant::ORIGIN,
            busy: Duration::ZERO,
            idle: Duration::ZERO,
        }
    }

    pub(crate) fn record_turn(&mut self, now: Instant) {
        // The driver's runtime has a single worker, with the index 0. Neither total may go
        // backwards, or the subtractions below would panic.
        let busy = self.runtime.worker_total_busy_duration(0).max(self.busy);
        let idle = (now - Instant::ORIGIN).saturating_sub(busy).max(self.idle);

        self.metrics
            .at(now)
            .client()
            .time(SensorId::Turns, now - self.turn_at)
            .time(SensorId::IoTime, busy - self.busy)
            .time(SensorId::IoWaitTime, idle - self.idle);

        self.turn_at = now;
        self.busy = busy;
        self.idle = idle;
    }
}

/// Passes the metrics to the `metrics` facade each second. The recorder runs on another thread, so
/// that it cannot delay requests.
#[cfg(feature = "metrics")]
pub(crate) async fn publish_periodically(metrics: Arc<ClientMetrics>, clock: Arc<Clock>) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let metrics = Arc::clone(&metrics);
        let now = clock.now();
        // Ignore a panic of the recorder.
        let _ = tokio::task::spawn_blocking(move || metrics.snapshot(now).publish()).await;
    }
}
