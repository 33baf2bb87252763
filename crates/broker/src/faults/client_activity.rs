//! [`ClientTable`]: the clients of a cluster, and how long a fault interrupts their writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::fetch_watch::FetchWatches;

/// The maximum number of clients that are listed. Further clients are still served.
const MAX_CLIENTS: usize = 500;
/// The maximum number of partitions of one client whose silence is measured.
const MAX_PARTITIONS: usize = 1_000;
const MAX_NAME_CHARS: usize = 100;
/// A client without a record in this time before a fault is idle. Its silence is not caused by the
/// fault.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The connections with the same client.id and library, as all brokers together see them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientStatus {
    /// Its client.id.
    pub client_id: String,
    /// Name and version of its library (KIP-511). Empty if the client has not sent them.
    pub library: String,
    /// The records that the brokers have appended for it.
    pub records: u64,
    /// The longest time in which one of its partitions got no record from it. `None` if it does not
    /// produce.
    pub partition_silence: Option<Duration>,
    /// The longest time in which no partition got a record from it. `None` if it does not produce.
    pub total_silence: Option<Duration>,
}

/// The clients by client.id and library.
#[derive(Debug, Default)]
pub(crate) struct ClientTable {
    clients: Mutex<BTreeMap<(String, String), Arc<ClientActivity>>>,
    is_measuring: AtomicBool,
    pub(crate) fetch_watches: FetchWatches,
}

/// The appends of a client. Each of its connections holds a reference.
#[derive(Debug, Default)]
pub(crate) struct ClientActivity(Mutex<Appends>);

#[derive(Debug, Default)]
struct Appends {
    records: u64,
    total: Option<Silence>,
    topics: BTreeMap<String, BTreeMap<i32, Silence>>,
    partition_count: usize,
}

#[derive(Debug, Clone, Copy)]
struct Silence {
    appended_at: Instant,
    longest: Duration,
}

impl Silence {
    fn new(now: Instant) -> Self {
        Self { appended_at: now, longest: Duration::ZERO }
    }

    fn longest(&self, now: Instant) -> Duration {
        self.longest.max(now.saturating_duration_since(self.appended_at))
    }

    fn end(&mut self, now: Instant) {
        *self = Self { appended_at: now, longest: self.longest(now) };
    }

    /// Starts a new measurement. Returns false if the client is idle.
    fn reset(&mut self, now: Instant) -> bool {
        self.longest = Duration::ZERO;
        self.longest(now) < IDLE_TIMEOUT
    }
}

impl ClientTable {
    /// Returns the entry for a new connection.
    pub(crate) fn connect(&self, client_id: &str, library: &str) -> Arc<ClientActivity> {
        let shorten = |name: &str| name.chars().take(MAX_NAME_CHARS).collect::<String>();
        let key = (shorten(client_id), shorten(library));

        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(&key)
            && is_connected(client)
        {
            return Arc::clone(client);
        }

        if clients.len() >= MAX_CLIENTS {
            clients.retain(|_, client| is_connected(client));
        }
        let client = Arc::default();
        if clients.len() < MAX_CLIENTS {
            clients.insert(key, Arc::clone(&client));
        }
        client
    }

    /// The client.ids of the connected clients.
    pub(crate) fn connected_ids(&self) -> Vec<String> {
        self.clients
            .lock()
            .iter()
            .filter(|(_, client)| is_connected(client))
            .map(|((id, _), _)| id.clone())
            .collect()
    }

    /// False until the first call of [`status`](Self::status), so that a cluster whose status
    /// nobody reads does not pay for the measurement.
    pub(crate) fn is_measuring(&self) -> bool {
        self.is_measuring.load(Ordering::Relaxed)
    }

    pub(crate) fn status(&self, now: Instant) -> Vec<ClientStatus> {
        self.is_measuring.store(true, Ordering::Relaxed);
        let mut clients = self.clients.lock();
        clients.retain(|_, client| is_connected(client));

        let statuses = clients.iter().map(|((client_id, library), client)| {
            let appends = client.0.lock();
            let partitions = appends.topics.values().flat_map(BTreeMap::values);
            ClientStatus {
                client_id: client_id.clone(),
                library: library.clone(),
                records: appends.records,
                partition_silence: partitions.map(|silence| silence.longest(now)).max(),
                total_silence: appends.total.map(|silence| silence.longest(now)),
            }
        });
        statuses.collect()
    }

    pub(crate) fn reset_silences(&self, now: Instant) {
        for client in self.clients.lock().values() {
            let mut appends = client.0.lock();
            appends.total.take_if(|silence| !silence.reset(now));
            appends.topics.retain(|_, partitions| {
                partitions.retain(|_, silence| silence.reset(now));
                !partitions.is_empty()
            });
            appends.partition_count = appends.topics.values().map(BTreeMap::len).sum();
        }
    }
}

impl ClientActivity {
    pub(crate) fn record_append(&self, topic: &str, partition: i32, records: u64, now: Instant) {
        let appends = &mut *self.0.lock();
        appends.records += records;
        appends.total.get_or_insert(Silence::new(now)).end(now);

        if let Some(silence) =
            appends.topics.get_mut(topic).and_then(|topic| topic.get_mut(&partition))
        {
            silence.end(now);
        } else if appends.partition_count < MAX_PARTITIONS {
            appends.partition_count += 1;
            let partitions = appends.topics.entry(topic.to_owned()).or_default();
            partitions.insert(partition, Silence::new(now));
        }
    }
}

/// The table holds one reference, and each open connection holds another.
fn is_connected(client: &Arc<ClientActivity>) -> bool {
    Arc::strong_count(client) > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ui_18_silence_counts_from_the_fault() {
        let table = ClientTable::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let client = table.connect("billing", "kcat 1");
        for (partition, second) in [(0, 0), (2, 0), (0, 20), (1, 20)] {
            client.record_append("t", partition, 1, at(second));
        }
        table.reset_silences(at(20));
        client.record_append("t", 0, 1, at(22));
        let status = table.status(at(23)).remove(0);
        assert_eq!(status.partition_silence, Some(Duration::from_secs(3)), "partition 2 was idle");
        assert_eq!((status.total_silence, status.records), (Some(Duration::from_secs(2)), 5));
        drop(client);
        assert_eq!(table.status(at(24)), []);
    }
}
