//! The automatic leader rebalance (Kafka: `KafkaController.checkAndTriggerAutoLeaderRebalance`).

use std::collections::BTreeMap;
use std::time::Duration;

use super::ElectionKind;
use super::engine::ControllerEngine;

/// Time from the election of a controller to its first check.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(5);

impl ControllerEngine {
    /// The time of the next rebalance. `None` before the first call of [`handle_time`](Self::handle_time), or if it is disabled.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Duration> {
        self.next_rebalance
    }

    /// Runs a rebalance that is due. `now` is the time since any fixed moment. The first call only schedules the first check.
    pub fn handle_time(&mut self, now: Duration) {
        let Some(rebalance) = self.config.leader_rebalance else { return };
        // The first check is early, because the old controller often led partitions when it died.
        let first = FIRST_CHECK_DELAY.min(rebalance.check_interval);
        let due = *self.next_rebalance.get_or_insert(now.saturating_add(first));
        if now < due {
            return;
        }
        self.next_rebalance = Some(now.saturating_add(rebalance.check_interval));
        let unbalanced = self.unbalanced(rebalance.imbalance_percentage);
        if !unbalanced.is_empty() {
            // Ignore errors: preferred replicas that are dead or not in sync are checked again next time.
            let _answers = self.handle_elect_leaders(ElectionKind::Preferred, Some(unbalanced));
        }
    }

    /// The partitions without their preferred leader, for all live brokers above the allowed percentage.
    fn unbalanced(&self, percentage: u32) -> Vec<(String, i32)> {
        let mut preferred: BTreeMap<i32, (usize, Vec<(String, i32)>)> = BTreeMap::new();
        for (name, topic) in &self.state.topics {
            for (number, partition) in (0i32..).zip(&topic.partitions) {
                let Some(first) = partition.replicas.first().filter(|id| self.is_alive(**id)) else {
                    continue;
                };
                let (count, error_for_other_replicas) = preferred.entry(*first).or_default();
                *count += 1;
                if partition.leader != *first && !partition.is_reassigning() {
                    error_for_other_replicas.push((name.clone(), number));
                }
            }
        }
        let too_many = |(count, error_for_other_replicas): &(usize, Vec<_>)| {
            error_for_other_replicas.len() * 100 > count * percentage as usize
        };
        preferred
            .into_values()
            .filter(too_many)
            .flat_map(|(_, error_for_other_replicas)| error_for_other_replicas)
            .collect()
    }
}
