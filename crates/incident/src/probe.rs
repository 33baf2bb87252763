//! Watches the leaders by asking the brokers directly, independent of both producers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use milena_protocol::HostPort;
use milena_protocol::messages::MetadataResponse;
use tokio::sync::mpsc;

use crate::old_producer::{BrokerAddress, SyncProducer, SystemEnvironment};

/// The interval between two requests to a broker.
const EVERY: Duration = Duration::from_millis(50);
/// The timeout of a request. Short, because the other brokers are asked at the same time.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The cluster as one broker describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) brokers: BTreeMap<i32, String>,
    /// By partition.
    pub(crate) leaders: BTreeMap<i32, Option<i32>>,
    /// By partition.
    pub(crate) replicas: BTreeMap<i32, Vec<i32>>,
}

/// A new view, with the time at which it arrived.
pub(crate) struct Seen {
    pub(crate) at: Instant,
    pub(crate) view: View,
}

impl View {
    fn of(response: &MetadataResponse, topic: &str) -> Self {
        let brokers = response.brokers.iter().map(|broker| {
            let port = u16::try_from(broker.port).unwrap_or_default();
            (broker.node_id, HostPort { host: &broker.host, port }.to_string())
        });
        let mut view = Self { brokers: brokers.collect(), ..Self::default() };

        let topics = response.topics.iter().filter(|found| found.name.as_deref() == Some(topic));
        for partition in topics.flat_map(|topic| &topic.partitions) {
            let leader =
                Some(partition.leader_id).filter(|leader| view.brokers.contains_key(leader));
            view.leaders.insert(partition.partition_index, leader);
            view.replicas.insert(partition.partition_index, partition.replica_nodes.clone());
        }

        view
    }

    /// Whether all partitions have a leader.
    pub(crate) fn is_led(&self) -> bool {
        !self.leaders.is_empty() && self.leaders.values().all(Option::is_some)
    }

    /// The partitions with a replica on one of these brokers. With acks=all they have to wait for
    /// it.
    pub(crate) fn touched_by(&self, brokers: &BTreeSet<i32>) -> BTreeSet<i32> {
        let touched = self
            .replicas
            .iter()
            .filter(|(_, replicas)| replicas.iter().any(|id| brokers.contains(id)));
        touched.map(|(partition, _)| *partition).collect()
    }

    /// Returns the brokers that have left the cluster since `before`, once all partitions have
    /// leaders again.
    pub(crate) fn has_moved_from(&self, before: &Self) -> Option<BTreeSet<i32>> {
        let gone: BTreeSet<i32> =
            before.brokers.keys().filter(|id| !self.brokers.contains_key(id)).copied().collect();
        (!gone.is_empty() && self.is_led()).then_some(gone)
    }

    /// The partitions with a new leader, such as `2 → 1, 5 → 3`.
    pub(crate) fn moves_from(&self, before: &Self) -> String {
        let moved = self
            .leaders
            .iter()
            .filter(|(partition, leader)| before.leaders.get(partition) != Some(*leader));
        let moves: Vec<String> = moved
            .map(|(partition, leader)| {
                let leader = leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
                format!("{partition} → {leader}")
            })
            .collect();
        moves.join(", ")
    }
}

/// Asks each broker from its own thread, so that a dead one does not block the others. Dropping
/// this stops the threads.
#[derive(Debug)]
pub(crate) struct Probe {
    ended: Arc<AtomicBool>,
}

impl Probe {
    /// Starts the threads. They send each view that differs from the last one of the same broker.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub(crate) fn start(
        brokers: &[BrokerAddress],
        topic: &str,
        seen: &mpsc::Sender<Seen>,
    ) -> anyhow::Result<Self> {
        let probe = Self { ended: Arc::default() };
        for broker in brokers {
            let ended = Arc::clone(&probe.ended);
            let seen = seen.clone();
            let topic = topic.to_owned();
            let producer = SyncProducer::new(
                broker.clone(),
                "milena-incident-probe",
                TIMEOUT,
                Arc::new(SystemEnvironment::new()),
            );

            let spawned = thread::Builder::new()
                .name(format!("probe-{broker}"))
                .spawn(move || watch(producer, &topic, &ended, &seen));
            spawned.context("cannot start a thread")?;
        }

        Ok(probe)
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

fn watch(mut producer: SyncProducer, topic: &str, ended: &AtomicBool, seen: &mpsc::Sender<Seen>) {
    let mut last = None;
    for correlation_id in 0.. {
        if ended.load(Ordering::Relaxed) {
            return;
        }

        if let Ok(response) = producer.fetch_metadata([topic], correlation_id) {
            let view = View::of(&response, topic);
            if last.as_ref() != Some(&view) {
                last = Some(view.clone());
                if seen.blocking_send(Seen { at: Instant::now(), view }).is_err() {
                    return;
                }
            }
        }

        thread::sleep(EVERY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(brokers: &[i32], leaders: &[i32]) -> View {
        View {
            brokers: brokers.iter().map(|id| (*id, format!("b{id}:1"))).collect(),
            leaders: (0..).zip(leaders.iter().map(|id| Some(*id).filter(|id| *id >= 0))).collect(),
            replicas: (0..).zip(leaders.iter().map(|id| vec![*id, *id % 3 + 1])).collect(),
        }
    }

    #[test]
    fn leaders_have_moved_when_all_partitions_have_a_new_one() {
        let before = view(&[1, 2, 3], &[1, 2, 3, 3]);
        assert!(before.is_led());
        assert_eq!(before.touched_by(&BTreeSet::from([3])), BTreeSet::from([1, 2, 3]));
        assert_eq!(before.has_moved_from(&before), None);
        assert_eq!(
            view(&[1, 2, 3], &[1, 2, 2, 3]).has_moved_from(&before),
            None,
            "an election without a dead broker"
        );
        assert_eq!(view(&[1, 2], &[1, 2, 2, -1]).has_moved_from(&before), None);
        let after = view(&[1, 2], &[1, 2, 2, 1]);
        assert_eq!(after.has_moved_from(&before), Some(BTreeSet::from([3])));
        assert_eq!(after.moves_from(&before), "2 → 2, 3 → 1");
        assert!(!view(&[1], &[]).is_led());
    }
}
