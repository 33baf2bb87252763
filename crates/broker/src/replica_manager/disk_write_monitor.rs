//! [`DiskWriteMonitor`]: detects that writes to the page cache wait for the disk.

use std::sync::atomic::{AtomicU64, Ordering};

use milena_storage::fs::DiskFaults;
use tokio::time::Instant;

/// A write slower than this counts as slow. It normally takes microseconds, unless the operating
/// system makes it wait for the disk: too many dirty pages, or a stuck file system journal.
const SLOW_WRITE_MS: u64 = 20;
/// After a slow write, the following writes use blocking threads for this many times its duration:
/// for 5 s after a write of 100 ms.
const PAUSE_FACTOR: u64 = 50;

/// Decides from the duration of the last writes whether this broker may write on threads that serve
/// connections.
#[derive(Debug)]
pub(crate) struct DiskWriteMonitor {
    /// Injected faults. A disk that a test slows down counts as slow from the first write, since
    /// these threads serve other brokers of an embedded cluster, too.
    faults: DiskFaults,
    created: Instant,
    /// Start of the write in progress, in milliseconds since `created`; 0 for none. With several
    /// writes at once, only the last one is recorded.
    writing_since: AtomicU64,
    /// End of the period in which writes use blocking threads, in milliseconds since `created`; 0
    /// if no write was slow.
    slow_until: AtomicU64,
}

impl DiskWriteMonitor {
    pub(crate) fn new(faults: DiskFaults) -> Self {
        let writing_since = AtomicU64::new(0);
        let slow_until = AtomicU64::new(0);
        Self { faults, created: Instant::now(), writing_since, slow_until }
    }

    /// Whether a write may run on a thread that serves connections.
    pub(super) fn is_fast(&self) -> bool {
        !self.faults.is_slow() && self.is_fast_at(|| self.now())
    }

    /// `now` is a function, so that the clock is read only if a write is in progress or has been
    /// slow.
    fn is_fast_at(&self, now: impl Fn() -> u64) -> bool {
        let since = self.writing_since.load(Ordering::Relaxed);
        let slow_until = self.slow_until.load(Ordering::Relaxed);
        let hangs = since != 0 && now().saturating_sub(since) > SLOW_WRITE_MS;
        !hangs && (slow_until == 0 || now() >= slow_until)
    }

    /// Runs a write on a thread that serves connections, and records how long it took.
    pub(super) fn measure<T>(&self, write: impl FnOnce() -> T) -> T {
        let began = self.now();
        self.writing_since.store(began, Ordering::Relaxed);
        let result = write();
        self.record_write(began, self.now());
        result
    }

    fn record_write(&self, began: u64, now: u64) {
        self.writing_since.store(0, Ordering::Relaxed);

        let took_ms = now.saturating_sub(began);
        if took_ms > SLOW_WRITE_MS {
            tracing::warn!(
                took_ms,
                "a write to the page cache waited for the disk: writes use blocking threads for a \
                 while"
            );
            self.slow_until.store(now + took_ms * PAUSE_FACTOR, Ordering::Relaxed);
        }
    }

    /// Milliseconds since `created`, plus one, because 0 stands for "none" in the fields.
    fn now(&self) -> u64 {
        u64::try_from(self.created.elapsed().as_millis()).unwrap_or(u64::MAX / 2) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_write_blocks_inline_writes_during_and_after_it() {
        let pace = DiskWriteMonitor::new(DiskFaults::default());
        pace.writing_since.store(100, Ordering::Relaxed);
        assert!(pace.is_fast_at(|| 120));
        assert!(!pace.is_fast_at(|| 121));
        pace.record_write(100, 130);
        assert!(!pace.is_fast_at(|| 1_629));
        assert!(pace.is_fast_at(|| 1_630));
        pace.record_write(1_630, 1_631);
        assert!(pace.is_fast_at(|| 1_631));
    }
}
