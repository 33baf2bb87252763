//! [`ControllerEngine`]: the decisions of the controller, without clock, disk or network.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::{ControllerError, Effect, ElectionKind, RequestId, refuse};
use crate::cluster_state::{ClusterState, PartitionRegistration, TopicState};
use crate::control_plane::registry::RegisteredBroker;
use crate::metadata_cache::{BrokerInfo, NO_LEADER};
use crate::replica_manager::{IntactLogs, LeaderlessLogs, StopReplicaPartition};

/// Settings of the controller.
#[derive(Debug, Clone)]
pub(crate) struct ControllerConfig {
    /// The broker that runs the controller.
    pub(crate) node_id: i32,
    /// `num.partitions`.
    pub(crate) default_partitions: i32,
    /// `default.replication.factor`.
    pub(crate) default_replication_factor: i16,
    /// `unclean.leader.election.enable`: the default for topics.
    pub(crate) unclean_leader_election: bool,
    /// The automatic leader rebalance, if enabled (`auto.leader.rebalance.enable`).
    pub(crate) leader_rebalance: Option<LeaderRebalance>,
    /// The listener for requests between brokers.
    pub(crate) inter_broker_listener: String,
}

/// Settings for moving leaderships back to the preferred replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaderRebalance {
    /// `leader.imbalance.check.interval.seconds`.
    pub(crate) check_interval: Duration,
    /// `leader.imbalance.per.broker.percentage`: allowed percentage of partitions that are not led
    /// by their preferred leader.
    pub(crate) imbalance_percentage: u32,
}

/// The controller (Kafka: `KafkaController`).
///
/// A decision first changes `state` and emits [`Effect::Persist`], and only then the effects that
/// send it to the brokers. A decision also increases the leader epoch of its partitions, because
/// brokers ignore a LeaderAndIsr without a newer epoch.
#[derive(Debug, Clone)]
pub(crate) struct ControllerEngine {
    pub(super) config: ControllerConfig,
    pub(super) state: Arc<ClusterState>,
    /// All live brokers, including those that are shutting down.
    pub(super) live: BTreeMap<i32, LiveBroker>,
    /// Requests to live brokers that have not been answered yet.
    pub(super) in_flight: BTreeMap<RequestId, InFlightControlRequest>,
    pub(super) next_request: i64,
    pub(super) effects: VecDeque<Effect>,
    /// Collected changes, while [`batched`](Self::batched) runs.
    pub(super) collected: Option<Batch>,
    /// Time of the next leader rebalance. `None` before the first call of
    /// [`handle_time`](Self::handle_time).
    pub(super) next_rebalance: Option<Duration>,
    /// The lowest `min.insync.replicas` of the live brokers. `None` before the driver has set it.
    pub(super) default_min_insync_replicas: Option<i32>,
}

#[derive(Debug, Clone)]
pub(super) struct LiveBroker {
    pub(super) epoch: i64,
    pub(super) info: BrokerInfo,
    pub(super) shutting_down: bool,
    /// Whether its log directory has failed.
    pub(super) log_dir_failed: bool,
    /// Partitions whose log it cannot use, by topic.
    pub(super) offline: BTreeMap<String, BTreeSet<i32>>,
    pub(super) intact_logs: Arc<IntactLogs>,
    pub(super) leaderless_logs: Arc<LeaderlessLogs>,
}

impl LiveBroker {
    fn new(registered: RegisteredBroker) -> Self {
        let RegisteredBroker { epoch, info, log_dir_failed, intact_logs, leaderless_logs } =
            registered;
        Self {
            epoch,
            info,
            shutting_down: false,
            log_dir_failed,
            offline: BTreeMap::new(),
            intact_logs,
            leaderless_logs,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct InFlightControlRequest {
    pub(super) broker: i32,
    /// The topics in the request, sorted.
    pub(super) topics: Vec<Arc<str>>,
}

/// The next state of a partition after brokers joined or died.
struct PartitionChange {
    topic: String,
    number: i32,
    next: PartitionRegistration,
    /// False if only the ELRs change, which the brokers are not told about.
    has_new_epoch: bool,
}

impl ControllerEngine {
    /// Creates a newly elected controller. `state` comes from the election and has the new
    /// controller epoch. It decides nothing before the first call of
    /// [`handle_brokers`](Self::handle_brokers).
    pub(crate) fn elected(config: ControllerConfig, state: Arc<ClusterState>) -> Self {
        Self {
            config,
            state,
            live: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            next_request: 0,
            effects: VecDeque::new(),
            collected: None,
            next_rebalance: None,
            default_min_insync_replicas: None,
        }
    }

    /// The state to be saved.
    pub(crate) fn state(&self) -> &Arc<ClusterState> {
        &self.state
    }

    /// The epoch of this controller.
    pub(crate) fn controller_epoch(&self) -> i32 {
        self.state.controller_epoch
    }

    /// Returns the next effect.
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether all live brokers have answered all requests about the topic: its leaders have their
    /// roles, and all metadata caches contain it.
    pub(crate) fn is_complete(&self, topic: &str) -> bool {
        let is_about_topic = |request: &InFlightControlRequest| {
            request.topics.binary_search_by(|name| (**name).cmp(topic)).is_ok()
        };
        !self.in_flight.values().any(is_about_topic)
    }

    /// Applies the list of live brokers. A broker with a new epoch has restarted.
    ///
    /// Known brokers get the new list and the changes. New ones get everything, and for a new
    /// controller, all brokers are new.
    pub(crate) fn handle_brokers(&mut self, registered: &BTreeMap<i32, RegisteredBroker>) {
        let is_elected_just_now = self.live.is_empty();

        // A broker that has restarted is handled twice: its old epoch dies here, and its new one
        // joins below.
        let has_same_epoch = |id: &i32, epoch: i64| {
            registered.get(id).is_some_and(|registered| registered.epoch == epoch)
        };
        let live_before = self.live.len();
        self.live.retain(|id, broker| has_same_epoch(id, broker.epoch));
        let has_dead_brokers = self.live.len() < live_before;
        self.in_flight.retain(|_, request| self.live.contains_key(&request.broker));

        let has_failed_log_dirs = self.record_failed_log_dirs(registered);
        let has_reports = self.record_leaderless_logs(registered);
        if has_failed_log_dirs || has_dead_brokers {
            self.update_partitions_after_failure();
        }

        let joined: BTreeSet<i32> =
            registered.keys().copied().filter(|id| !self.live.contains_key(id)).collect();
        if !joined.is_empty() {
            for id in &joined {
                self.live.insert(*id, LiveBroker::new(registered[id].clone()));
            }

            // A broker that restarted while there was no controller has lost its roles, and needs a
            // new leader epoch.
            let restarted = if is_elected_just_now {
                self.restarted_without_controller()
            } else {
                BTreeSet::new()
            };
            self.update_partitions(&restarted, joined);
        }

        if has_reports {
            self.elect_by_reported_logs();
        }
        self.complete_deletions();
        self.complete_reassignments();
    }

    /// Unregisters a broker that is down, so that it gets no further replicas (UnregisterBroker).
    /// The broker keeps the replicas that it has. If it returns after all, the controller assumes
    /// that it may have lost records.
    ///
    /// # Errors
    /// INVALID_REQUEST for a live broker, and BROKER_ID_NOT_REGISTERED.
    pub(crate) fn handle_unregister_broker(&mut self, broker: i32) -> Result<(), ControllerError> {
        if self.is_alive(broker) {
            return refuse(
                ErrorCode::INVALID_REQUEST,
                format!("Broker {broker} is alive: stop it first."),
            );
        }
        if !self.state.is_registered(broker) {
            return refuse(
                ErrorCode::BROKER_ID_NOT_REGISTERED,
                format!("Broker ID {broker} is not currently registered"),
            );
        }

        Arc::make_mut(&mut self.state).broker_epochs.remove(&broker);
        self.effects.push_back(Effect::Persist);
        Ok(())
    }

    /// Records newly failed log directories. Returns whether there are any. The replicas on such a
    /// broker are offline until it registers again (Kafka:
    /// `KafkaController.processLogDirEventNotification`).
    fn record_failed_log_dirs(&mut self, registered: &BTreeMap<i32, RegisteredBroker>) -> bool {
        let mut any = false;
        for (id, broker) in self.live.iter_mut() {
            let has_failed = registered.get(id).is_some_and(|registered| registered.log_dir_failed);
            any |= has_failed && !broker.log_dir_failed;
            broker.log_dir_failed |= has_failed;
        }
        any
    }

    /// Records new reports about logs without a leader. Returns whether there are any.
    fn record_leaderless_logs(&mut self, registered: &BTreeMap<i32, RegisteredBroker>) -> bool {
        let mut any = false;
        for (id, broker) in self.live.iter_mut() {
            if let Some(registered) = registered.get(id) {
                any |= broker.leaderless_logs != registered.leaderless_logs;
                broker.leaderless_logs = Arc::clone(&registered.leaderless_logs);
            }
        }
        any
    }

    /// Handles the response of a broker to a request. `failed` has the partitions whose log it
    /// cannot use.
    pub(crate) fn handle_response(&mut self, id: RequestId, failed: &[(Arc<str>, i32)]) {
        let Some(request) = self.in_flight.remove(&id) else { return };

        if let Some(broker) = self.live.get_mut(&request.broker) {
            let mut has_changed = false;
            for (topic, partition) in failed {
                has_changed |=
                    broker.offline.entry(topic.to_string()).or_default().insert(*partition);
            }

            // If the whole log directory has failed, all of the broker's replicas were already
            // treated as offline.
            if has_changed && !broker.log_dir_failed {
                self.update_partitions_after_failure();
            }
        }

        self.complete_deletions();
    }

    /// Checks all partitions after brokers or replicas have gone offline.
    fn update_partitions_after_failure(&mut self) {
        let restarted = BTreeSet::new();
        let joined = BTreeSet::new();
        self.update_partitions(&restarted, joined);
    }

    /// Checks all partitions: removes dead brokers, `restarted` ones and replicas that may have
    /// lost records from the ISRs, and elects missing leaders. Sends the changes to all brokers,
    /// and everything to the brokers in `joined`.
    fn update_partitions(&mut self, restarted: &BTreeSet<i32>, joined: BTreeSet<i32>) {
        // Decide first: `has_intact_log` needs the broker epochs that are overwritten next.
        let changes = self.partition_changes(restarted, &joined);

        let state = Arc::make_mut(&mut self.state);
        for (id, broker) in &self.live {
            let seen = state.broker_epochs.entry(*id).or_insert(broker.epoch);
            *seen = broker.epoch.max(*seen);
        }

        let mut batch = Batch { joined, brokers_changed: true, ..Batch::default() };
        // The brokers that partitions with an empty ISR are waiting for.
        let mut absent = BTreeSet::new();
        for PartitionChange { topic: name, number, next, has_new_epoch } in changes {
            if next.isr.is_empty() && has_new_epoch {
                absent.extend(
                    next.replicas.iter().copied().filter(|id| !self.is_online(*id, &name, number)),
                );
            }
            self.set_partition(&name, number, next);
            if has_new_epoch {
                batch.change(&name, number);
            }
        }

        if !absent.is_empty() {
            tracing::warn!(
                brokers = ?absent,
                "the last in-sync replicas of partitions may have lost records: the partitions \
                 have no leader until these brokers return. If they never will, set \
                 unclean.leader.election.enable"
            );
        }

        self.commit(&batch);
    }

    fn partition_changes(
        &self,
        restarted: &BTreeSet<i32>,
        joined: &BTreeSet<i32>,
    ) -> Vec<PartitionChange> {
        let mut changes = Vec::new();

        for (name, topic) in &self.state.topics {
            let unclean = self.allows_unclean_election(topic);
            for (number, partition) in (0i32..).zip(&topic.partitions) {
                let demoted = demote(partition, |id| {
                    joined.contains(&id) && !self.has_intact_log(id, (topic.id, number))
                });
                let current = demoted.as_ref().unwrap_or(partition);

                let mut next =
                    self.next_partition_state((name, number), current, unclean, restarted);
                // If only `demote` has shrunk the ISR, the brokers must learn of that too, so it
                // needs a new epoch.
                if next.is_none() && current.isr != partition.isr {
                    next = Some(current.with_leader(current.leader, current.isr.clone()));
                }

                let has_new_epoch = next.is_some();
                if let Some(next) = next.or(demoted) {
                    changes.push(PartitionChange {
                        topic: name.clone(),
                        number,
                        next,
                        has_new_epoch,
                    });
                }
            }
        }

        changes
    }

    /// The next state of a partition after brokers joined or died. `None` if it does not change.
    fn next_partition_state(
        &self,
        (topic, number): (&str, i32),
        partition: &PartitionRegistration,
        unclean: bool,
        restarted: &BTreeSet<i32>,
    ) -> Option<PartitionRegistration> {
        let online: Vec<i32> =
            partition.isr.iter().copied().filter(|id| self.is_online(*id, topic, number)).collect();
        let trusted: Vec<i32> =
            online.iter().copied().filter(|id| !restarted.contains(id)).collect();
        // If only restarted replicas are left, keep them: all of them were in sync.
        let isr = if trusted.is_empty() { online } else { trusted };

        let keeps_leader =
            isr.contains(&partition.leader) && !restarted.contains(&partition.leader);
        if keeps_leader {
            let has_shrunk = isr.len() < partition.isr.len();
            return has_shrunk.then(|| partition.with_leader(partition.leader, isr));
        }

        let kind = if unclean { ElectionKind::Unclean } else { ElectionKind::Clean };

        // The last leader may have lost records, and no other member of the ISR is online. None of
        // the offline members is better than the others, so the ISR is emptied, and `update_elr`
        // makes all of them eligible leader replicas.
        let is_leader_demoted =
            partition.leader != NO_LEADER && !partition.isr.contains(&partition.leader);
        if isr.is_empty() && is_leader_demoted {
            let emptied = partition.with_leader(NO_LEADER, isr);
            return match self.elect_leader(kind, (topic, number), &emptied, &[]) {
                Some(election) => Some(partition.with_leader(election.leader, election.isr)),
                None => Some(emptied),
            };
        }

        if let Some(election) = self.elect_leader(kind, (topic, number), partition, &isr) {
            return Some(partition.with_leader(election.leader, election.isr));
        }

        // No replica can lead. If the whole ISR is offline, one member stays in it, and the
        // partition waits for that one.
        let isr = if isr.is_empty() { Vec::from_iter(last_in_sync(partition)) } else { isr };
        let has_changed = partition.leader != NO_LEADER || isr != partition.isr;
        has_changed.then(|| partition.with_leader(NO_LEADER, isr))
    }

    /// The live brokers that have restarted since the previous controller saved its state.
    fn restarted_without_controller(&self) -> BTreeSet<i32> {
        let seen = &self.state.broker_epochs;
        let restarted = self.live.iter().filter(|(id, broker)| seen.get(id) != Some(&broker.epoch));
        restarted.map(|(id, _)| *id).collect()
    }

    pub(super) fn allows_unclean_election(&self, topic: &TopicState) -> bool {
        match topic.configs.get("unclean.leader.election.enable") {
            Some(value) => value.trim().eq_ignore_ascii_case("true"),
            None => self.config.unclean_leader_election,
        }
    }

    pub(super) fn is_alive(&self, broker: i32) -> bool {
        self.live.contains_key(&broker)
    }

    /// Whether the broker is alive and can use its replica.
    pub(super) fn is_online(&self, broker: i32, topic: &str, partition: i32) -> bool {
        let Some(broker) = self.live.get(&broker) else { return false };
        let has_failed_log =
            broker.offline.get(topic).is_some_and(|offline| offline.contains(&partition));
        !broker.log_dir_failed && !has_failed_log
    }

    /// Whether the broker can get new partitions: its log directory works, and it is not shutting
    /// down.
    pub(super) fn is_usable(&self, broker: i32) -> bool {
        self.live.get(&broker).is_some_and(|broker| !broker.log_dir_failed && !broker.shutting_down)
    }

    /// Whether the broker can become the leader.
    pub(super) fn is_eligible(&self, broker: i32, topic: &str, partition: i32) -> bool {
        self.is_online(broker, topic, partition) && !self.live[&broker].shutting_down
    }

    /// Stores the next state of a partition, after updating its ELR.
    pub(super) fn set_partition(
        &mut self,
        topic: &str,
        number: i32,
        mut next: PartitionRegistration,
    ) {
        if let Some(before) = self.state.partition(topic, number) {
            self.update_elr(topic, before, &mut next);
        }

        let topic = Arc::make_mut(&mut self.state).topic_mut(topic);
        let index = usize::try_from(number).unwrap_or(usize::MAX);
        if let Some(partition) = topic.and_then(|topic| topic.partitions.get_mut(index)) {
            *partition = next;
        }
    }

    /// Removes topics from `deleting` that all live brokers have deleted.
    fn complete_deletions(&mut self) {
        let is_done = |name: &&String| self.is_complete(name);
        let done: Vec<String> = self.state.deleting.keys().filter(is_done).cloned().collect();
        if done.is_empty() {
            return;
        }

        let state = Arc::make_mut(&mut self.state);
        for name in &done {
            state.deleting.remove(name);
            // Forget the topic's failed replicas, because a new topic with this name gets new logs.
            for broker in self.live.values_mut() {
                broker.offline.remove(name);
            }
        }

        self.effects.push_back(Effect::Persist);
    }
}

/// Moves the replicas that may have lost records from the ISR and the ELR to `last_known_elr`.
/// Returns `None` if there is no such replica in either list.
fn demote(
    partition: &PartitionRegistration,
    may_have_lost: impl Fn(i32) -> bool,
) -> Option<PartitionRegistration> {
    let lost: Vec<i32> = partition
        .isr
        .iter()
        .chain(&partition.elr)
        .copied()
        .filter(|id| may_have_lost(*id))
        .collect();
    if lost.is_empty() {
        return None;
    }

    let mut next = partition.clone();
    next.isr.retain(|id| !lost.contains(id));
    next.elr.retain(|id| !lost.contains(id));
    next.last_known_elr.extend(lost);
    Some(next)
}

/// The replica that stays in the ISR when all in-sync replicas are dead. The partition waits for
/// its return.
fn last_in_sync(partition: &PartitionRegistration) -> Option<i32> {
    if partition.isr.contains(&partition.leader) {
        Some(partition.leader)
    } else {
        partition.isr.first().copied()
    }
}

/// Partition numbers by topic.
pub(super) type Partitions = BTreeMap<String, BTreeSet<i32>>;

/// The changes of one event. The engine's state already contains them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Batch {
    /// New brokers. They get all roles and all metadata.
    pub(super) joined: BTreeSet<i32>,
    /// Whether all brokers get the list of live brokers, even without another change.
    pub(super) brokers_changed: bool,
    /// Whether settings of a topic changed. Brokers read them from the saved state.
    pub(super) configs_changed: bool,
    /// Deleted topics.
    pub(super) deleted: BTreeSet<String>,
    /// Partitions whose changes go to their replicas and to all metadata caches.
    pub(super) changed: Partitions,
    /// Partitions whose changes go to all metadata caches. Contains `changed`.
    pub(super) announced: Partitions,
    /// Replicas that must be stopped, by broker.
    pub(super) stopped: BTreeMap<i32, BTreeMap<String, Vec<StopReplicaPartition>>>,
}

impl Batch {
    /// Whether no partition changed.
    pub(super) fn is_empty(&self) -> bool {
        self.announced.is_empty()
    }

    pub(super) fn change(&mut self, topic: &str, partition: i32) {
        self.changed.entry(topic.to_owned()).or_default().insert(partition);
        self.announce(topic, partition);
    }

    pub(super) fn announce(&mut self, topic: &str, partition: i32) {
        self.announced.entry(topic.to_owned()).or_default().insert(partition);
    }

    pub(super) fn stop(&mut self, broker: i32, topic: &str, partition: StopReplicaPartition) {
        self.stopped
            .entry(broker)
            .or_default()
            .entry(topic.to_owned())
            .or_default()
            .push(partition);
    }

    /// Adds the changes of a later event.
    pub(super) fn merge(&mut self, later: &Self) {
        self.joined.extend(later.joined.iter().copied());
        self.brokers_changed |= later.brokers_changed;
        self.configs_changed |= later.configs_changed;
        self.deleted.extend(later.deleted.iter().cloned());
        merge_partitions(&mut self.changed, &later.changed);
        merge_partitions(&mut self.announced, &later.announced);

        for (broker, topics) in &later.stopped {
            let stopped = self.stopped.entry(*broker).or_default();
            for (topic, partitions) in topics {
                stopped.entry(topic.clone()).or_default().extend(partitions.iter().copied());
            }
        }
    }
}

fn merge_partitions(own: &mut Partitions, later: &Partitions) {
    for (topic, partitions) in later {
        own.entry(topic.clone()).or_default().extend(partitions.iter().copied());
    }
}
