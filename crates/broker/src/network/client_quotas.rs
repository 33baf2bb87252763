//! [`ClientQuotaManager`]: measures the rates of clients, and computes how long they must pause.
//!
//! Each rate is a token bucket. A burst gets the same pause as with Kafka's sampled windows, but a
//! steady client is throttled evenly.

use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::session::ConnectionSession;
use crate::configs::{QuotaType, SharedConfigs, SocketConfig};

/// Clients choose their ids, so the number of buckets needs a limit. Further clients share one
/// bucket for each type of quota.
const MAX_BUCKETS: usize = 100_000;
/// Interval for removing the buckets of idle clients.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The usage of all quotas on one broker.
#[derive(Debug)]
pub(crate) struct ClientQuotaManager {
    configs: SharedConfigs,
    window: Duration,
    window_count: u32,
    /// Buckets are found by a keyed hash, so that a long client id occupies no memory.
    hasher: RandomState,
    buckets: Mutex<QuotaBuckets>,
}

#[derive(Debug)]
struct QuotaBuckets {
    by_key: HashMap<u64, QuotaBucket>,
    swept_at: Instant,
}

#[derive(Debug)]
struct QuotaBucket {
    used: f64,
    used_at: Instant,
    rate: f64,
}

impl QuotaBucket {
    fn used(&self, now: Instant) -> f64 {
        (self.used - self.rate * (now - self.used_at).as_secs_f64()).max(0.0)
    }
}

impl ClientQuotaManager {
    pub(crate) fn new(config: &SocketConfig, configs: SharedConfigs) -> Arc<Self> {
        let buckets =
            Mutex::new(QuotaBuckets { by_key: HashMap::default(), swept_at: Instant::now() });
        let window = config.quota_window_size;
        let window_count = config.quota_window_num;
        Arc::new(Self { configs, window, window_count, hasher: RandomState::new(), buckets })
    }

    /// Returns the quota of a client; `None` if it has no limit. Brokers never have one.
    pub(crate) fn of_client(
        self: &Arc<Self>,
        quota_type: QuotaType,
        session: &ConnectionSession,
        client_id: &str,
    ) -> Option<ClientQuota> {
        let (rate, owner) = self.configs.load().quotas.of_client(
            quota_type,
            session.principal.name(),
            client_id,
        )?;
        if session.is_broker {
            return None;
        }
        Some(self.quota(quota_type, rate, owner))
    }

    /// Returns the quota for new connections from an address (KIP-612).
    pub(crate) fn of_address(self: &Arc<Self>, address: IpAddr) -> Option<ClientQuota> {
        let address = address.to_canonical();
        let rate = self.configs.load().quotas.of_address(address)?;
        Some(self.quota(QuotaType::ConnectionCreation, rate, address))
    }

    /// Returns the quota that all clients with the same `owner` share.
    pub(super) fn quota(
        self: &Arc<Self>,
        quota_type: QuotaType,
        rate: f64,
        owner: impl Hash,
    ) -> ClientQuota {
        ClientQuota {
            manager: Arc::clone(self),
            quota_type,
            rate,
            key: self.hasher.hash_one((quota_type, owner)),
        }
    }
}

/// One quota of a client.
#[derive(Debug, Clone)]
pub(crate) struct ClientQuota {
    manager: Arc<ClientQuotaManager>,
    quota_type: QuotaType,
    /// The allowed amount in each second.
    rate: f64,
    key: u64,
}

impl ClientQuota {
    /// Adds to the usage, and returns the usage.
    pub(crate) fn record(&self, amount: f64) -> f64 {
        let mut buckets = self.manager.buckets.lock();
        let now = Instant::now();
        if now - buckets.swept_at >= SWEEP_INTERVAL {
            buckets.by_key.retain(|_, bucket| bucket.used(now) > 0.0);
            buckets.swept_at = now;
        }

        let has_room = buckets.by_key.len() < MAX_BUCKETS || buckets.by_key.contains_key(&self.key);
        let key = if has_room { self.key } else { self.quota_type as u64 };
        let used = buckets.by_key.get(&key).map_or(0.0, |bucket| bucket.used(now)) + amount;
        buckets.by_key.insert(key, QuotaBucket { used, used_at: now, rate: self.rate });
        used
    }

    /// Runs `work`, and records its time in percent of a second.
    pub(crate) fn record_time<T>(quota: Option<&Self>, work: impl FnOnce() -> T) -> T {
        let Some(quota) = quota else { return work() };
        let started_at = Instant::now();
        let result = work();
        quota.record(started_at.elapsed().as_secs_f64() * 100.0);
        result
    }

    /// Returns the amount that an idle client can use without a pause.
    pub(crate) fn burst(&self) -> f64 {
        // Kafka divides by the complete windows, which excludes the current one. Its token bucket
        // for mutations has all windows.
        let current = u32::from(self.quota_type != QuotaType::ControllerMutation);
        self.rate
            * self.manager.window.as_secs_f64()
            * f64::from(self.manager.window_count.saturating_sub(current))
    }

    /// Returns the time until the client is within its quota, in whole milliseconds.
    pub(crate) fn throttle_time(&self) -> Duration {
        let millis = (self.record(0.0) - self.burst()) / self.rate * 1_000.0;
        let time = Duration::from_millis(millis.round().clamp(0.0, f64::from(i32::MAX)) as u64);
        match self.quota_type {
            // As in Kafka, one slow request does not cause a long pause.
            QuotaType::Request => time.min(self.manager.window),
            _ => time,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn manager() -> Arc<ClientQuotaManager> {
        ClientQuotaManager::new(&SocketConfig::default(), SharedConfigs::default())
    }

    #[tokio::test(start_paused = true)]
    async fn security_53_burst_gets_the_pause_of_kafka() {
        let manager = manager();
        let quota = manager.quota(QuotaType::Produce, 10_000.0, "a");
        quota.record(150_110.0);
        assert_eq!(quota.throttle_time(), Duration::from_millis(5_011));
        assert_eq!(
            manager.quota(QuotaType::Produce, 10_000.0, "b").throttle_time(),
            Duration::ZERO
        );
        advance(Duration::from_millis(5_011)).await;
        assert_eq!(quota.throttle_time(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn security_53_client_that_pauses_gets_its_rate() {
        let quota = manager().quota(QuotaType::Fetch, 1_000.0, "a");
        let started_at = Instant::now();
        for _ in 0..220 {
            quota.record(500.0);
            advance(quota.throttle_time()).await;
        }
        assert_eq!(
            started_at.elapsed(),
            Duration::from_secs(100),
            "110 kB, of which 10 kB are the burst"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn many_client_ids_occupy_limited_memory() {
        let manager = manager();
        for id in 0..MAX_BUCKETS + 10 {
            manager.quota(QuotaType::Produce, 1.0, id).record(1.0);
        }
        assert_eq!(manager.buckets.lock().by_key.len(), MAX_BUCKETS + 1);
        advance(Duration::from_secs(10)).await;
        manager.quota(QuotaType::Produce, 1.0, 0).record(1.0);
        assert_eq!(manager.buckets.lock().by_key.len(), 1);
    }
}
