//! [`ResponseTimeout`]: how long a broker waits for the response of another one.

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, timeout};

/// The first and shortest timeout.
const MIN_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// `replica.socket.timeout.ms`: the longest timeout.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Factor between the duration of the last exchange and the next timeout.
const EXCHANGE_FACTOR: u32 = 3;

/// The timeout for a broker's response. After it, the request is sent again on a new connection. Short at first, and doubled after each
/// timeout.
///
/// Kafka's brokers always wait for 30 s. If a firewall drops a connection without a reset, followers fetch nothing and brokers get no new
/// leaders during that time.
///
/// Use it only for requests that can be sent twice: Fetch, AlterPartition and AddPartitionsToTxn (protected by their epochs), control
/// requests and WriteTxnMarkers (protected by a sequence number).
#[derive(Debug, Clone)]
pub(crate) struct ResponseTimeout(Duration);

impl ResponseTimeout {
    pub(crate) const fn new() -> Self {
        Self(MIN_RESPONSE_TIMEOUT)
    }

    /// Returns the result of `exchange`, or `None` after the timeout.
    pub(crate) async fn wait_for<T>(&mut self, exchange: impl Future<Output = T>) -> Option<T> {
        let sent_at = Instant::now();
        let answer = timeout(self.0, exchange).await.ok();
        self.0 = match answer {
            Some(_) => {
                (sent_at.elapsed() * EXCHANGE_FACTOR).clamp(MIN_RESPONSE_TIMEOUT, MAX_RESPONSE_TIMEOUT)
            }
            None => (self.0 * 2).min(MAX_RESPONSE_TIMEOUT),
        };
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timeout_doubles_and_follows_the_last_exchange() {
        let mut response_timeout = ResponseTimeout::new();
        let mut waited = Vec::new();
        for _ in 0..6 {
            let since = Instant::now();
            assert_eq!(response_timeout.wait_for(pending::<()>()).await, None);
            waited.push(since.elapsed().as_secs());
        }
        assert_eq!(waited, [2, 4, 8, 16, 30, 30]);
        assert!(response_timeout.wait_for(sleep(Duration::from_secs(3))).await.is_some());
        assert!(
            response_timeout.wait_for(sleep(Duration::from_secs(8))).await.is_some(),
            "three times the last exchange"
        );
        assert!(response_timeout.wait_for(sleep(Duration::ZERO)).await.is_some());
        assert!(
            response_timeout.wait_for(sleep(Duration::from_secs(3))).await.is_none(),
            "the last exchange was fast"
        );
    }
}
