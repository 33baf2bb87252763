//! [`ConnectionQuotas`]: limits the connections of a listener, and decides which one is closed for
//! a new one.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use crate::configs::{SharedConfigs, SocketConfig};

/// Minimum idle time before a connection may be closed for another one. Enough to send a first
/// request.
pub(super) const MIN_IDLE: Duration = Duration::from_secs(1);

/// A flag in [`Activity::unanswered`]: the connection was closed for another one.
const EVICTED: usize = 1 << (usize::BITS - 1);

/// Limits the connections of a listener (Kafka: `ConnectionQuotas`).
///
/// In Kafka, new connections wait at the limit, so idle clients can block all others. Here a new
/// connection replaces the one that has been idle longest, and waits only if none is idle.
#[derive(Debug)]
pub(super) struct ConnectionQuotas {
    max_connections: usize,
    max_connections_per_ip: usize,
    /// Can override both limits.
    configs: SharedConfigs,
    /// The connections for which the process has file descriptors.
    descriptor_limit: usize,
    connections: Mutex<Connections>,
    closed: Notify,
}

#[derive(Debug, Default)]
struct Connections {
    last_number: u64,
    by_number: BTreeMap<u64, TrackedConnection>,
}

#[derive(Debug)]
struct TrackedConnection {
    address: SocketAddr,
    activity: Arc<Activity>,
    /// `None` before the task is spawned.
    task: Option<AbortHandle>,
}

/// The activity of a connection.
#[derive(Debug)]
struct Activity {
    accepted_at: Instant,
    /// Milliseconds from `accepted_at` to the last request or response.
    active_after_ms: AtomicU64,
    /// Number of requests without a response.
    unanswered: AtomicUsize,
    is_logging_in: AtomicBool,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionSlot {
    quotas: Arc<ConnectionQuotas>,
    number: u64,
    activity: Arc<Activity>,
}

pub(super) struct ConnectionCounts {
    pub(super) open: usize,
    /// All connections since the start.
    pub(super) accepted: u64,
}

/// A connection that was closed for a new one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EvictedConnection {
    pub(super) address: SocketAddr,
    pub(super) reason: String,
}

impl ConnectionQuotas {
    pub(super) fn new(
        config: &SocketConfig,
        configs: SharedConfigs,
        descriptor_limit: usize,
    ) -> Self {
        Self {
            configs,
            descriptor_limit,
            max_connections: config.max_connections,
            max_connections_per_ip: config.max_connections_per_ip,
            connections: Mutex::default(),
            closed: Notify::new(),
        }
    }

    /// Creates the limits of the listener between brokers. A low limit for clients must not cut the
    /// brokers off from each other, or keep the controller's metadata from a broker that is
    /// starting.
    pub(super) fn for_brokers(config: &SocketConfig, descriptor_limit: usize) -> Self {
        Self {
            max_connections: config.max_broker_connections,
            max_connections_per_ip: usize::MAX,
            ..Self::new(config, SharedConfigs::default(), descriptor_limit)
        }
    }

    pub(super) fn counts(&self) -> ConnectionCounts {
        let connections = self.connections.lock();
        ConnectionCounts { open: connections.by_number.len(), accepted: connections.last_number }
    }

    /// Returns the reason to close a new connection, if its address has too many.
    pub(super) fn check_address(&self, address: SocketAddr) -> Result<(), String> {
        let limit = self
            .configs
            .broker_value("max.connections.per.ip")
            .unwrap_or(self.max_connections_per_ip);

        let connections = self.connections.lock();
        let of_address =
            connections.by_number.values().filter(|other| other.is_of(address.ip().to_canonical()));
        if connections.by_number.len() >= limit && of_address.count() >= limit {
            return Err(format!("max.connections.per.ip={limit} is reached"));
        }
        Ok(())
    }

    /// Waits until there is room for a new connection. Returns the idle connection that was closed
    /// for it, if any.
    pub(super) async fn make_room(&self) -> Option<EvictedConnection> {
        let limit = || {
            self.configs
                .broker_value("max.connections")
                .unwrap_or(self.max_connections)
                .min(self.descriptor_limit)
        };

        while self.connections.lock().by_number.len() >= limit() {
            if let Some((address, idle)) = self.connections.lock().evict_idle() {
                let reason = format!(
                    "idle for {idle:?}, and max.connections={} is reached: a new connection \
                     replaces it. For more connections, raise this setting and `ulimit -n`",
                    limit()
                );
                return Some(EvictedConnection { address, reason });
            }

            // Wait with a timeout, because no event tells us when a connection becomes idle.
            let _timed_out = timeout(MIN_IDLE / 4, self.closed.notified()).await;
        }
        None
    }

    /// Adds a connection whose task `spawn` starts.
    pub(super) fn add(
        self: &Arc<Self>,
        address: SocketAddr,
        spawn: impl FnOnce(ConnectionSlot) -> AbortHandle,
    ) {
        let activity = Arc::new(Activity {
            accepted_at: Instant::now(),
            active_after_ms: AtomicU64::new(0),
            unanswered: AtomicUsize::new(0),
            is_logging_in: AtomicBool::new(false),
        });

        let number = {
            let mut connections = self.connections.lock();
            connections.last_number += 1;
            let number = connections.last_number;
            let connection = TrackedConnection { address, activity: activity.clone(), task: None };
            connections.by_number.insert(number, connection);
            number
        };

        // Call it without the lock: if the runtime is shutting down, it drops the task before
        // `spawn` returns, and that locks the connections.
        let task = spawn(ConnectionSlot { quotas: self.clone(), number, activity });
        if let Some(connection) = self.connections.lock().by_number.get_mut(&number) {
            connection.task = Some(task);
        }
    }
}

impl Connections {
    /// Closes the connection that has been idle longest. Returns its address and idle time.
    fn evict_idle(&mut self) -> Option<(SocketAddr, Duration)> {
        loop {
            // Evict unauthenticated connections first, because otherwise they could displace all
            // authenticated ones.
            let is_unauthenticated = |connection: &TrackedConnection| {
                connection.activity.is_logging_in.load(Ordering::Relaxed)
            };
            let has_unauthenticated = self.by_number.values().any(is_unauthenticated);
            let candidates = self.by_number.iter().filter(|(_, connection)| {
                connection.task.is_some() && is_unauthenticated(connection) == has_unauthenticated
            });

            let idle = candidates
                .filter_map(|(number, connection)| Some((connection.activity.idle()?, *number)));
            let (idle, number) =
                idle.max_by_key(|(idle, number)| (*idle, std::cmp::Reverse(*number)))?;
            if idle < MIN_IDLE {
                return None;
            }

            // The eviction fails if the connection has received a request in the meantime.
            if self.by_number.get(&number)?.activity.evict() {
                let evicted = self.by_number.remove(&number)?;
                evicted.task?.abort();
                return Some((evicted.address, idle));
            }
        }
    }
}

impl TrackedConnection {
    fn is_of(&self, ip: IpAddr) -> bool {
        self.address.ip().to_canonical() == ip
    }
}

impl Activity {
    fn record_activity(&self) {
        let after = u64::try_from(self.accepted_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.active_after_ms.store(after, Ordering::Relaxed);
    }

    /// Time since the last request or response. `None` while there is an unanswered request.
    fn idle(&self) -> Option<Duration> {
        let active_after = Duration::from_millis(self.active_after_ms.load(Ordering::Relaxed));
        let is_idle = self.unanswered.load(Ordering::Acquire) == 0;
        is_idle.then(|| self.accepted_at.elapsed().saturating_sub(active_after))
    }

    /// Marks the connection as closed, unless it has an unanswered request.
    fn evict(&self) -> bool {
        self.unanswered.compare_exchange(0, EVICTED, Ordering::AcqRel, Ordering::Relaxed).is_ok()
    }
}

impl ConnectionSlot {
    /// Counts a request. Returns false if the connection was closed for another one: then the
    /// request must not be handled.
    pub(super) fn count_request(&self) -> bool {
        let before = self.activity.unanswered.fetch_add(1, Ordering::AcqRel);
        self.activity.record_activity();
        before & EVICTED == 0
    }

    /// Marks the start or the end of the TLS handshake and the login.
    pub(super) fn set_logging_in(&self, is_logging_in: bool) {
        self.activity.record_activity();
        self.activity.is_logging_in.store(is_logging_in, Ordering::Relaxed);
    }

    /// Records that more data of a large request has arrived.
    pub(super) fn record_progress(&self) {
        self.activity.record_activity();
    }

    pub(super) fn count_responses(&self, count: usize) {
        self.activity.record_activity();
        self.activity.unanswered.fetch_sub(count, Ordering::AcqRel);
    }

    /// Returns the time since the last request or response. `None` while there is an unanswered
    /// request.
    pub(super) fn idle_time(&self) -> Option<Duration> {
        self.activity.idle()
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.quotas.connections.lock().by_number.remove(&self.number);
        self.quotas.closed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::advance;

    use super::*;

    fn address(host: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, host], 9_000))
    }

    fn quotas(max_connections: usize, max_connections_per_ip: usize) -> Arc<ConnectionQuotas> {
        Arc::new(ConnectionQuotas::new(
            &SocketConfig { max_connections, max_connections_per_ip, ..Default::default() },
            SharedConfigs::default(),
            usize::MAX,
        ))
    }

    /// Creates a connection whose task does nothing.
    fn connect(quotas: &Arc<ConnectionQuotas>, host: u8) -> ConnectionSlot {
        let mut entered = None;
        quotas.add(address(host), |slot| {
            entered = Some(slot);
            tokio::spawn(pending::<()>()).abort_handle()
        });
        entered.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn new_connection_replaces_the_longest_idle_one() {
        let quotas = quotas(3, usize::MAX);
        let slots = [1, 2, 3].map(|host| connect(&quotas, host));
        assert!(
            timeout(MIN_IDLE / 2, quotas.make_room()).await.is_err(),
            "no connection is idle for long enough"
        );
        // The first connection has an unanswered request. The second one was active after the third
        // one was accepted.
        assert!(slots[0].count_request() && slots[1].count_request());
        advance(MIN_IDLE).await;
        slots[1].count_responses(1);
        advance(MIN_IDLE).await;
        assert_eq!(quotas.make_room().await.unwrap().address, address(3));
        assert!(!slots[2].count_request(), "a request on an evicted connection is not handled");
        let _fourth = connect(&quotas, 4);
        assert_eq!(quotas.make_room().await.unwrap().address, address(2));
    }

    #[tokio::test(start_paused = true)]
    async fn security_54_new_connection_waits_for_a_busy_one_to_end() {
        let quotas = quotas(1, usize::MAX);
        let busy = connect(&quotas, 1);
        assert!(busy.count_request());
        let mut room = std::pin::pin!(quotas.make_room());
        assert!(timeout(100 * MIN_IDLE, &mut room).await.is_err());
        drop(busy);
        assert_eq!(timeout(Duration::ZERO, room).await, Ok(None));
    }

    #[tokio::test]
    async fn security_54_limit_per_ip_spares_other_addresses() {
        let quotas = quotas(10, 2);
        let slots = [9, 1, 1].map(|host| connect(&quotas, host));
        assert!(quotas.check_address(address(1)).unwrap_err().contains("max.connections.per.ip"));
        assert_eq!(quotas.check_address(address(9)), Ok(()));
        drop(slots);
        assert_eq!(quotas.check_address(address(1)), Ok(()), "a closed connection does not count");
    }

    #[test]
    fn task_that_ends_at_once_leaves_no_entry() {
        let quotas = quotas(1, 1);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let handle = runtime.handle().clone();
        // From now on, the runtime drops all spawned tasks.
        drop(runtime);
        quotas.add(address(1), |slot| handle.spawn(async move { drop(slot) }).abort_handle());
        assert!(quotas.connections.lock().by_number.is_empty());
    }
}
