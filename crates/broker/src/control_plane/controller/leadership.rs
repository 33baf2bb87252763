//! Changes of leaders and in-sync replicas: AlterPartition, controlled shutdown, ElectLeaders, and
//! the automatic leader rebalance (Kafka: `KafkaController.checkAndTriggerAutoLeaderRebalance`).

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::engine::{Batch, ControllerEngine};
use super::requests::refuse;
use super::{ControllerError, ElectionKind, IsrChange, elect};
use crate::cluster_state::PartitionRegistration;
use crate::metadata_cache::NO_LEADER;
use crate::replica_manager::StopReplicaPartition;

impl ControllerEngine {
    /// Changes the ISR of partitions for their leader (AlterPartition, KIP-497; Kafka:
    /// `KafkaController.processAlterPartition`). Each change has its own result: the current state
    /// or an error.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH if the request is from an old epoch of the broker.
    pub(crate) fn handle_alter_partition(
        &mut self,
        broker: i32,
        broker_epoch: i64,
        changes: &[IsrChange],
    ) -> Result<Vec<Result<PartitionRegistration, ErrorCode>>, ControllerError> {
        self.check_broker_epoch(broker, broker_epoch)?;

        let mut batch = Batch::default();
        let responses: Vec<_> =
            changes.iter().map(|change| self.alter_partition(broker, change, &mut batch)).collect();
        if !batch.is_empty() {
            self.commit(&batch);
            self.complete_reassignments();
        }

        Ok(responses)
    }

    fn alter_partition(
        &mut self,
        broker: i32,
        change: &IsrChange,
        batch: &mut Batch,
    ) -> Result<PartitionRegistration, ErrorCode> {
        let (name, topic) =
            self.state.topic_by_id(change.topic_id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        let partition =
            topic.partition(change.partition).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;

        if change.leader_epoch > partition.leader_epoch
            || change.partition_epoch > partition.partition_epoch
        {
            // The leader knows a newer state than this controller, so there is a newer controller.
            return Err(ErrorCode::NOT_CONTROLLER);
        }
        if change.leader_epoch < partition.leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if partition.leader != broker {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        let isr: Vec<i32> = change.isr.iter().map(|(id, _)| *id).collect();
        if isr == partition.isr {
            // The ISR is already as requested. The leader is probably repeating a request whose
            // response was lost.
            return Ok(partition.clone());
        }
        if change.partition_epoch < partition.partition_epoch {
            return Err(ErrorCode::INVALID_UPDATE_VERSION);
        }

        let has_duplicates = (1..isr.len()).any(|at| isr[at..].contains(&isr[at - 1]));
        let has_only_replicas = isr.iter().all(|id| partition.replicas.contains(id));
        if has_duplicates || !isr.contains(&broker) || !has_only_replicas {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        let is_eligible =
            |&(id, epoch): &(i32, i64)| self.may_be_in_sync(id, epoch, name, change.partition);
        if !change.isr.iter().all(is_eligible) {
            return Err(ErrorCode::INELIGIBLE_REPLICA);
        }

        let name = name.clone();
        let partition_epoch = partition.partition_epoch + 1;
        let next = PartitionRegistration { isr, partition_epoch, ..partition.clone() };
        self.set_partition(&name, change.partition, next.clone());
        batch.announce(&name, change.partition);
        Ok(next)
    }

    /// Whether a replica can join the ISR: its broker is alive, not shutting down, and has the
    /// epoch that the leader knows (KIP-841, KIP-903).
    fn may_be_in_sync(&self, broker: i32, epoch: i64, topic: &str, partition: i32) -> bool {
        // A leader stays in its own ISR, even if it is shutting down.
        if self.state.partition(topic, partition).is_some_and(|state| state.leader == broker) {
            return true;
        }

        self.is_eligible(broker, topic, partition)
            && (epoch == -1 || self.live[&broker].epoch == epoch)
    }

    /// Prepares the shutdown of a broker: moves its leaderships, and removes it from ISRs that have
    /// other members. Returns the partitions with several replicas that it still leads, because no
    /// other replica can.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH if the request is from an old epoch of the broker.
    pub(crate) fn handle_controlled_shutdown(
        &mut self,
        broker: i32,
        broker_epoch: i64,
    ) -> Result<Vec<(String, i32)>, ControllerError> {
        self.check_broker_epoch(broker, broker_epoch)?;
        if let Some(live) = self.live.get_mut(&broker) {
            live.shutting_down = true;
        }

        let mut changes = Vec::new();
        let mut remaining = Vec::new();
        for (name, topic) in &self.state.topics {
            for (number, state) in (0i32..).zip(&topic.partitions) {
                let is_replicated = state.replicas.len() > 1;
                if !is_replicated || !state.replicas.contains(&broker) {
                    continue;
                }

                match self.remove_from_isr(broker, (name, number), state) {
                    Some(next) => changes.push((name.clone(), number, next)),
                    None if state.leader == broker => remaining.push((name.clone(), number)),
                    None => {}
                }
            }
        }

        if !changes.is_empty() {
            let mut batch = Batch::default();
            for (name, number, next) in changes {
                let leader_epoch = next.leader_epoch;
                self.set_partition(&name, number, next);
                batch.change(&name, number);
                let stop = StopReplicaPartition { partition: number, leader_epoch, delete: false };
                batch.stop(broker, &name, stop);
            }
            self.commit(&batch);
        }

        Ok(remaining)
    }

    /// The partition without `broker` in the ISR. `None` if the ISR would be empty, or does not
    /// contain the broker.
    fn remove_from_isr(
        &self,
        broker: i32,
        (topic, number): (&str, i32),
        partition: &PartitionRegistration,
    ) -> Option<PartitionRegistration> {
        if partition.leader == broker {
            let eligible = |id| self.is_eligible(id, topic, number);
            let election =
                elect(ElectionKind::Clean, &partition.replicas, &partition.isr, eligible)?;
            return Some(partition.with_leader(election.leader, election.isr));
        }

        let isr: Vec<i32> = partition.isr.iter().copied().filter(|id| *id != broker).collect();
        let leaves = isr.len() < partition.isr.len() && !isr.is_empty();
        leaves.then(|| partition.with_leader(partition.leader, isr))
    }

    /// Elects leaders (ElectLeaders, KIP-460). `kind` is [`ElectionKind::Preferred`] or
    /// [`ElectionKind::Unclean`]. Without `partitions`, considers all partitions that need an
    /// election.
    pub(crate) fn handle_elect_leaders(
        &mut self,
        kind: ElectionKind,
        partitions: Option<Vec<(String, i32)>>,
    ) -> Vec<((String, i32), Result<(), ControllerError>)> {
        // A request for all partitions gets no results for those that need no election.
        let is_for_all_partitions = partitions.is_none();
        let partitions = partitions.unwrap_or_else(|| self.all_partitions());

        let mut batch = Batch::default();
        let mut responses = Vec::new();
        for (name, number) in partitions {
            let response = match self.elect_on_demand(kind, &name, number) {
                Ok(next) => {
                    self.set_partition(&name, number, next);
                    batch.change(&name, number);
                    Ok(())
                }
                Err(error) => Err(error),
            };

            let is_needless =
                response.as_ref().is_err_and(|error| error.code == ErrorCode::ELECTION_NOT_NEEDED);
            if !(is_for_all_partitions && is_needless) {
                responses.push(((name, number), response));
            }
        }

        if !batch.is_empty() {
            self.commit(&batch);
        }
        responses
    }

    fn all_partitions(&self) -> Vec<(String, i32)> {
        let mut all = Vec::new();
        for (name, topic) in &self.state.topics {
            let numbers = (0i32..).take(topic.partitions.len());
            all.extend(numbers.map(|number| (name.clone(), number)));
        }
        all
    }

    fn elect_on_demand(
        &self,
        kind: ElectionKind,
        topic: &str,
        number: i32,
    ) -> Result<PartitionRegistration, ControllerError> {
        let Some(partition) = self.state.partition(topic, number) else {
            return refuse(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "The partition does not exist.");
        };

        let not_needed = match kind {
            ElectionKind::Preferred => partition.replicas.first() == Some(&partition.leader),
            ElectionKind::Clean | ElectionKind::Unclean => partition.leader != NO_LEADER,
        };
        if not_needed {
            return refuse(
                ErrorCode::ELECTION_NOT_NEEDED,
                "Leader election not needed for topic partition.",
            );
        }

        match self.elect_leader(kind, (topic, number), partition, &partition.isr) {
            Some(election) => Ok(partition.with_leader(election.leader, election.isr)),
            None if kind == ElectionKind::Preferred => refuse(
                ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                format!("The preferred leader of {topic}-{number} is not alive or not in sync."),
            ),
            None => refuse(
                ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                format!("No replica of {topic}-{number} is alive."),
            ),
        }
    }

    /// Sets the default of `unclean.leader.election.enable`, and elects the leaders that this
    /// allows.
    pub(super) fn set_unclean_default(&mut self, is_enabled: bool) {
        let was_enabled = std::mem::replace(&mut self.config.unclean_leader_election, is_enabled);
        if is_enabled && !was_enabled {
            let unclean =
                self.state.topics.iter().filter(|(_, topic)| self.allows_unclean_election(topic));
            let names: Vec<_> = unclean.map(|(name, _)| name.clone()).collect();
            self.batched(|engine| {
                for name in &names {
                    engine.elect_missing_leaders(name);
                }
            });
        }
    }

    /// Elects missing leaders after a topic was changed to allow unclean elections.
    pub(super) fn elect_missing_leaders(&mut self, topic: &str) {
        let partitions = self.state.topics.get(topic).map_or(0, |topic| topic.partitions.len());
        let named = (0i32..).take(partitions).map(|number| (topic.to_owned(), number)).collect();
        // Ignore errors: partitions without a live replica get a leader when a replica returns.
        let _responses = self.handle_elect_leaders(ElectionKind::Unclean, Some(named));
    }

    pub(super) fn check_broker_epoch(
        &self,
        broker: i32,
        epoch: i64,
    ) -> Result<(), ControllerError> {
        match self.live.get(&broker) {
            Some(live) if epoch == -1 || live.epoch == epoch => Ok(()),
            Some(live) => refuse(
                ErrorCode::STALE_BROKER_EPOCH,
                format!("Broker {broker} has epoch {}, not {epoch}.", live.epoch),
            ),
            None => refuse(ErrorCode::STALE_BROKER_EPOCH, format!("Broker {broker} is not alive.")),
        }
    }
}

/// Time from the election of a controller to its first check of the leader balance.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(5);

/// The partitions whose preferred leader is one broker.
#[derive(Default)]
struct PreferredPartitions {
    count: usize,
    led_by_others: Vec<(String, i32)>,
}

impl ControllerEngine {
    /// The time of the next rebalance. `None` before the first call of
    /// [`handle_time`](Self::handle_time), or if it is disabled.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        self.next_rebalance
    }

    /// Runs a rebalance that is due. `now` is the time since any fixed moment. The first call only
    /// schedules the first check.
    pub(crate) fn handle_time(&mut self, now: Duration) {
        let Some(rebalance) = self.config.leader_rebalance else { return };

        // Check soon after an election. The previous controller has probably died, and its
        // partitions have then left their preferred leader.
        let first = FIRST_CHECK_DELAY.min(rebalance.check_interval);
        let due = *self.next_rebalance.get_or_insert(now.saturating_add(first));
        if now < due {
            return;
        }

        self.next_rebalance = Some(now.saturating_add(rebalance.check_interval));
        let unbalanced = self.unbalanced(rebalance.imbalance_percentage);
        if !unbalanced.is_empty() {
            // Ignore errors: preferred replicas that are dead or not in sync are checked again next
            // time.
            let _responses = self.handle_elect_leaders(ElectionKind::Preferred, Some(unbalanced));
        }
    }

    /// Returns the partitions to move back to their preferred leader. Each live broker is checked
    /// on its own: with a `percentage` of 10, a broker that is the preferred leader of 20
    /// partitions gets them back if other brokers lead 3 or more of them.
    fn unbalanced(&self, percentage: u32) -> Vec<(String, i32)> {
        let mut by_broker: BTreeMap<i32, PreferredPartitions> = BTreeMap::new();
        for (name, topic) in &self.state.topics {
            for (number, partition) in (0i32..).zip(&topic.partitions) {
                let Some(&preferred_leader) = partition.replicas.first() else { continue };
                if !self.is_alive(preferred_leader) {
                    continue;
                }

                let preferred = by_broker.entry(preferred_leader).or_default();
                preferred.count += 1;
                if partition.leader != preferred_leader && !partition.is_reassigning() {
                    preferred.led_by_others.push((name.clone(), number));
                }
            }
        }

        let mut unbalanced = Vec::new();
        for PreferredPartitions { count, led_by_others } in by_broker.into_values() {
            if led_by_others.len() * 100 > count * percentage as usize {
                unbalanced.extend(led_by_others);
            }
        }
        unbalanced
    }
}
