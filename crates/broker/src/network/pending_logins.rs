//! [`PendingLogins`]: the limits for connections that have not logged in yet.
//!
//! Such connections hold at most 48 MiB on a listener (security_37):
//!
//! - [`MAX_PENDING_LOGINS`] connections with less than 256 KiB each: the buffers of a TLS handshake, and one small frame.
//! - [`MAX_LARGE_TOKENS`] of them with up to 4 MiB more: a token of `sasl.server.max.receive.size` (512 KiB), and its decoded copies.

use std::sync::Arc;
use std::time::Duration;

use milena_security::server::SlowCheck;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::sleep;

use super::CloseReason;

/// Further connections wait in the operating system's backlog.
const MAX_PENDING_LOGINS: usize = 128;
const MAX_LARGE_TOKENS: usize = 4;
/// Threads that run PBKDF2 for PLAIN.
const MAX_PASSWORD_CHECKS: usize = 2;
/// Time limit for a login while other connections wait, so that silent clients cannot keep the others out.
const CROWDED_LOGIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Counts the connections of a listener from `accept` to the end of their TLS handshake and login.
#[derive(Debug)]
pub(super) struct PendingLogins {
    places: Arc<Semaphore>,
    pub(super) large_tokens: Semaphore,
    password_checks: Arc<Semaphore>,
    key_reads: Arc<Semaphore>,
    /// Whether a connection waits for a place.
    is_crowded: watch::Sender<bool>,
    timeout: Duration,
}

impl PendingLogins {
    pub(super) fn new(timeout: Duration) -> Self {
        let places = Arc::new(Semaphore::new(MAX_PENDING_LOGINS));
        Self {
            places,
            password_checks: Arc::new(Semaphore::new(MAX_PASSWORD_CHECKS)),
            key_reads: Arc::new(Semaphore::new(1)),
            large_tokens: Semaphore::new(MAX_LARGE_TOKENS),
            is_crowded: watch::Sender::new(false),
            timeout,
        }
    }

    /// Waits for a place. Only the acceptor calls it.
    pub(super) async fn admit(&self) -> Option<OwnedSemaphorePermit> {
        if self.places.available_permits() == 0 {
            self.is_crowded.send_replace(true);
        }
        let place = Arc::clone(&self.places).acquire_owned().await.ok();
        self.is_crowded.send_if_modified(std::mem::take);
        place
    }

    /// Waits for the right to use a blocking thread. The logs need those threads too.
    pub(super) async fn permit_for(&self, check: &SlowCheck) -> Option<OwnedSemaphorePermit> {
        Arc::clone(if check.reads_keys() { &self.key_reads } else { &self.password_checks })
            .acquire_owned()
            .await
            .ok()
    }

    /// Waits until a login that starts now has taken too long.
    pub(super) async fn overdue(&self) -> CloseReason {
        let crowded = async {
            sleep(CROWDED_LOGIN_TIMEOUT).await;
            // It cannot fail: `self` has the sender.
            let _is_crowded = self.is_crowded.subscribe().wait_for(|is_crowded| *is_crowded).await.is_ok();
        };
        CloseReason(tokio::select! {
            () = sleep(self.timeout) => format!("no login within {:?}", self.timeout),
            () = crowded => format!("no login within {CROWDED_LOGIN_TIMEOUT:?}, and other connections wait"),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn security_37_silent_logins_are_evicted_after_a_second() {
        let pending = Arc::new(PendingLogins::new(Duration::from_secs(10)));
        let started_at = Instant::now();
        for number in 0..3 * MAX_PENDING_LOGINS {
            let (place, pending) = (pending.admit().await, Arc::clone(&pending));
            assert_eq!(started_at.elapsed().as_secs() as usize, number / MAX_PENDING_LOGINS);
            tokio::spawn(async move {
                pending.overdue().await;
                drop(place);
            });
        }
        assert_eq!(pending.overdue().await.0, "no login within 10s", "no connection waits any more");
    }
}
