//! The wall clock, random ids and blocking threads. A simulation replaces all three.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use milena_protocol::Uuid;
use tokio::task::JoinError;

/// Maximum timeout. Longer ones are reduced to it, because timers could overflow.
pub(crate) const MAX_TIMEOUT: Duration = Duration::from_hours(24 * 365);

/// The wall clock, for record timestamps. Timeouts use tokio's clock, which tests can pause. Clones
/// share the skew.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock {
    /// In milliseconds.
    skew: Arc<AtomicI64>,
}

impl Clock {
    /// Milliseconds since the Unix epoch.
    pub(crate) fn now_ms(&self) -> i64 {
        #[cfg(any(test, feature = "simulation"))]
        if let Some((world, broker)) = super::world::current() {
            return world.wall_clock_ms(broker);
        }

        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        // Record timestamps are never negative.
        now_ms.saturating_add(self.skew.load(Ordering::Relaxed)).max(0)
    }

    /// Sets the error of the clock in milliseconds.
    pub(crate) fn set_skew(&self, ms: i64) {
        self.skew.store(ms, Ordering::Relaxed);
    }
}

fn random_bytes() -> [u8; 16] {
    #[cfg(any(test, feature = "simulation"))]
    if let Some((world, broker)) = super::world::current() {
        // Multiplying by a large odd constant spreads the 64 random bits over all 16 bytes.
        let random = u128::from(world.random(broker));
        return random.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835).to_le_bytes();
    }
    rand::random()
}

/// A random id. Never [`Uuid::ZERO`], and never with a leading hyphen, because tools would read it
/// as an option (`Uuid.randomUuid`).
pub(crate) fn random_uuid() -> Uuid {
    loop {
        let mut bytes: [u8; 16] = random_bytes();

        // The bits of version 4 and of the variant, as in RFC 4122.
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;

        let id = Uuid(bytes);
        if !id.is_zero() && !id.to_string().starts_with('-') {
            return id;
        }
    }
}

/// Marks a place at which other threads may change the logs. A simulation has only one thread, so
/// it runs their work here.
pub(crate) fn preemption_point() {
    #[cfg(any(test, feature = "simulation"))]
    if let Some((world, broker)) = super::world::current() {
        world.preempt(broker);
    }
}

/// Runs `work` on a blocking thread, where it does not delay other tasks. It is completed even if
/// this future is dropped.
///
/// Use it for everything that waits for a disk: in the simulation, it has simulated delays.
///
/// # Errors
/// If the runtime is shutting down.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    #[cfg(any(test, feature = "simulation"))]
    if let Some(delay) = super::world::current().map(|(world, broker)| world.blocking_delay(broker))
    {
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        return Ok(work());
    }

    tokio::task::spawn_blocking(work).await
}
