//! [`Polled`]: a value that one task reads from the cluster for all tabs.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

/// The shortest pause between two polls, however many requests ask for one.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
/// How long a request waits for a poll, before it takes the old value.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Polled<T> {
    latest: watch::Sender<PollResult<T>>,
    requested: Notify,
}

#[derive(Default)]
struct PollResult<T> {
    value: Arc<T>,
    /// `None` before the first poll.
    stale_at: Option<Instant>,
}

impl<T> Polled<T> {
    /// Returns the last value, however old it is.
    pub(crate) fn latest(&self) -> Arc<T> {
        Arc::clone(&self.latest.borrow().value)
    }

    /// Returns the value, after a poll if it is stale.
    pub(crate) async fn current(&self) -> Arc<T> {
        if self.is_stale() { self.refresh().await } else { self.latest() }
    }

    /// Returns the value after the next poll.
    pub(crate) async fn refresh(&self) -> Arc<T> {
        let mut changes = self.latest.subscribe();
        self.request();
        let _ = timeout(REFRESH_TIMEOUT, changes.changed()).await;

        // Before the first poll there is no old value to take, so this wait has no timeout.
        let _ = changes.wait_for(|latest| latest.stale_at.is_some()).await;
        self.latest()
    }

    /// Asks for a poll, without waiting for it.
    pub(crate) fn request(&self) {
        self.requested.notify_one();
    }

    pub(crate) fn set(&self, value: T, interval: Duration) {
        let stale_at = Some(Instant::now() + interval);
        self.latest.send_replace(PollResult { value: Arc::new(value), stale_at });
    }

    /// Waits until a poll is requested, or until the value is stale and wanted. Returns whether it
    /// was requested.
    pub(crate) async fn wait_until_due(&self, is_wanted: impl Fn() -> bool) -> bool {
        if !self.is_stale() {
            sleep(MIN_INTERVAL).await;
        }

        loop {
            if timeout(MIN_INTERVAL, self.requested.notified()).await.is_ok() {
                return true;
            }
            if self.is_stale() && is_wanted() {
                return false;
            }
        }
    }

    fn is_stale(&self) -> bool {
        self.latest.borrow().stale_at.is_none_or(|stale_at| stale_at <= Instant::now())
    }
}
