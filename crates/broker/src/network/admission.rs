//! Decides whether and when the broker serves a new connection (KIP-402, KIP-612).

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::sleep;

use super::ListenerContext;
use crate::configs::QuotaType;

impl ListenerContext {
    /// Waits for the limits of the broker and of the listener. The acceptor takes no other connection meanwhile. Returns the time that this
    /// connection must wait for the quota of its address, or `None` if it must be closed.
    pub(super) async fn admit(
        &self,
        listener: &str,
        address: SocketAddr,
        is_client: bool,
    ) -> Option<Duration> {
        let checked = if is_client { self.check_client(address).await } else { Ok(Duration::ZERO) };
        let delay = checked.inspect_err(|reason| self.log.closed(listener, address, reason)).ok()?;
        if let Some(evicted) = self.quotas.make_room().await {
            self.log.closed(listener, evicted.address, &evicted.reason);
        }
        Some(delay)
    }

    async fn check_client(&self, address: SocketAddr) -> Result<Duration, String> {
        self.quotas.check_address(address)?;
        let mut delay = Duration::ZERO;
        let Some(quotas) = self.handler.client_quotas() else { return Ok(delay) };
        if let Some(quota) = quotas.of_address(address.ip()) {
            quota.record(1.0);
            delay = quota.throttle_time();
            if delay > self.config.quota_window_size {
                quota.record(-1.0);
                return Err("the quota connection_creation_rate of the address is exceeded".to_owned());
            }
        }
        let rate = self
            .configs
            .broker_value("max.connection.creation.rate")
            .unwrap_or(self.config.max_connection_creation_rate);
        let of_broker = quotas.quota(QuotaType::ConnectionCreation, rate.into(), ());
        if of_broker.record(1.0) > of_broker.burst() {
            sleep(of_broker.throttle_time()).await;
        }
        Ok(delay)
    }
}
