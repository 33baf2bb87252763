//! Creates, changes and deletes topics, and validates their names (Kafka:
//! `org.apache.kafka.common.internals.Topic`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::{ErrorCode, Uuid};
use milena_settings::form::list_items;
use milena_storage::LogConfig;

use super::engine::{Batch, ControllerEngine};
use super::requests::refuse;
use super::{ConfigChange, ConfigOp, ControllerError, CreateTopic, CreatedTopic, TopicSelector};
use crate::cluster_state::{PartitionRegistration, TopicState};
use crate::configs::{SettingScope, warn_of_ignored_settings};

/// Maximum number of new partitions in a request, for all of its topics together
/// (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
pub(crate) const MAX_PARTITIONS_PER_REQUEST: usize = 10_000;

impl ControllerEngine {
    /// Creates a topic. With `validate_only`, only checks the request.
    pub(crate) fn handle_create_topic(
        &mut self,
        request: CreateTopic,
        validate_only: bool,
    ) -> Result<CreatedTopic, ControllerError> {
        self.check_total_created(std::slice::from_ref(&request))?;
        self.check_new_name(&request.name)?;
        let configs = validate_configs(request.configs)?;

        let assignments = if request.assignments.is_empty() {
            let partitions = self.validate_partition_count(request.num_partitions)?;
            let factor = self.validate_replication_factor(request.replication_factor)?;
            // Each new topic starts with another broker, which spreads the leaders.
            let start = self.state.topics.len();
            self.assign(start, partitions, factor)?
        } else {
            if request.num_partitions != -1 || request.replication_factor != -1 {
                return refuse(
                    ErrorCode::INVALID_REQUEST,
                    "A manual partition assignment was specified, but numPartitions or \
                     replicationFactor was not set to -1.",
                );
            }
            self.validate_assignments(request.assignments, None)?
        };

        let created = CreatedTopic {
            id: request.id,
            num_partitions: i32::try_from(assignments.len()).unwrap_or(i32::MAX),
            replication_factor: assignments.first().map_or(0, |replicas| replicas.len() as i16),
            configs: configs.clone(),
        };
        if !validate_only {
            let usable = |id| self.is_usable(id);
            let partitions = assignments
                .into_iter()
                .map(|replicas| PartitionRegistration::new(replicas, usable));
            warn_of_ignored(&request.name, &configs);
            let topic = TopicState { id: request.id, configs, partitions: partitions.collect() };
            let first_new = 0;
            self.store_partitions(&request.name, topic, first_new);
        }

        Ok(created)
    }

    /// Adds partitions to a topic until it has `count`.
    pub(crate) fn handle_create_partitions(
        &mut self,
        name: &str,
        count: i32,
        assignments: Option<Vec<Vec<i32>>>,
        validate_only: bool,
    ) -> Result<(), ControllerError> {
        let Some(topic) = self.state.topics.get(name) else {
            return refuse(
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                "This server does not host this topic-partition.",
            );
        };

        let current = topic.partitions.len();
        self.check_total_added(&[(name, count)])?;
        let wanted = usize::try_from(count).unwrap_or(0);
        let added = match wanted.checked_sub(current) {
            None => {
                return refuse(
                    ErrorCode::INVALID_PARTITIONS,
                    format!(
                        "The topic {name} currently has {current} partition(s); {count} would not \
                         be an increase."
                    ),
                );
            }
            Some(0) => {
                return refuse(
                    ErrorCode::INVALID_PARTITIONS,
                    format!("Topic already has {current} partition(s)."),
                );
            }
            Some(added) => added,
        };
        // During a reassignment, a partition has more replicas than its target.
        let factor =
            topic.partitions.first().map_or(1, |partition| partition.target_replicas().len());
        let replicas = match assignments {
            None => self.assign(current, added, factor)?,
            Some(given) if given.len() == added => {
                self.validate_assignments((0..).zip(given).collect(), Some(factor))?
            }
            Some(given) => {
                return refuse(
                    ErrorCode::INVALID_REPLICA_ASSIGNMENT,
                    format!(
                        "Attempted to add {added} additional partition(s), but only {} \
                         assignment(s) were specified.",
                        given.len()
                    ),
                );
            }
        };

        if !validate_only {
            let mut topic = TopicState::clone(topic);
            let usable = |id| self.is_usable(id);
            topic.partitions.extend(
                replicas.into_iter().map(|replicas| PartitionRegistration::new(replicas, usable)),
            );
            self.store_partitions(name, topic, current);
        }

        Ok(())
    }

    /// Checks the total number of partitions in a request (Kafka:
    /// `ReplicationControlManager.validateTotalNumberOfPartitions`). As in Kafka, this is the first
    /// check, and it rejects all topics of the request.
    ///
    /// # Errors
    /// POLICY_VIOLATION.
    pub(crate) fn check_total_created(
        &self,
        topics: &[CreateTopic],
    ) -> Result<(), ControllerError> {
        check_total(topics.iter().map(|topic| {
            match (topic.assignments.len(), topic.num_partitions) {
                (0, -1) => self.config.default_partitions.try_into().unwrap_or(0),
                (0, count) => count.try_into().unwrap_or(0),
                (assigned, _) => assigned,
            }
        }))
    }

    /// Like [`check_total_created`](Self::check_total_created), for topics that get more
    /// partitions. Kafka has no such check; it rejects the request when it creates too many records
    /// (`QuorumController.MAX_RECORDS_PER_USER_OP`).
    ///
    /// # Errors
    /// POLICY_VIOLATION.
    pub(crate) fn check_total_added(&self, topics: &[(&str, i32)]) -> Result<(), ControllerError> {
        check_total(topics.iter().map(|(name, count)| {
            let Some(topic) = self.state.topics.get(*name) else { return 0 };
            let wanted = usize::try_from(*count).unwrap_or(0);
            wanted.saturating_sub(topic.partitions.len())
        }))
    }

    /// Deletes a topic. Returns its name and id.
    pub(crate) fn handle_delete_topic(
        &mut self,
        selector: &TopicSelector,
    ) -> Result<(String, Uuid), ControllerError> {
        let name = match selector {
            TopicSelector::Name(name) if self.state.topics.contains_key(name) => name.clone(),
            TopicSelector::Name(_) => {
                return refuse(
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    "This server does not host this topic-partition.",
                );
            }
            TopicSelector::Id(id) => match self.state.topic_by_id(*id) {
                Some((name, _)) => name.clone(),
                None => {
                    return refuse(
                        ErrorCode::UNKNOWN_TOPIC_ID,
                        "This server does not host this topic ID.",
                    );
                }
            },
        };

        let state = Arc::make_mut(&mut self.state);
        let Some(topic) = state.topics.remove(&name) else {
            return refuse(
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                "This server does not host this topic-partition.",
            );
        };
        let id = topic.id;
        state.deleting.insert(name.clone(), topic);

        self.commit(&Batch { deleted: BTreeSet::from([name.clone()]), ..Batch::default() });
        Ok((name, id))
    }

    /// Changes settings of a topic, all of them or none. With `validate_only`, only checks the
    /// request.
    ///
    /// # Errors
    /// INVALID_CONFIG, and UNKNOWN_TOPIC_OR_PARTITION.
    pub(crate) fn handle_incremental_alter_configs(
        &mut self,
        name: &str,
        changes: Vec<ConfigChange>,
        validate_only: bool,
    ) -> Result<(), ControllerError> {
        // Kafka checks the changes, the name and the values before it looks for the topic. The same
        // order here gives a client the same error.
        let topic = self.state.topics.get(name);
        let configs = apply_config_changes(
            topic.map(|topic| topic.configs.clone()).unwrap_or_default(),
            changes,
            |name| match name {
                "cleanup.policy" => LogConfig::default().get(name),
                _ => SettingScope::Topic.default_list(name),
            },
        )?;

        let code = if name.is_empty() {
            ErrorCode::INVALID_REQUEST
        } else {
            ErrorCode::INVALID_TOPIC_EXCEPTION
        };
        if let Err(message) = validate_topic_name(name) {
            return refuse(code, message);
        }
        let configs = validate_configs(
            configs.into_iter().map(|(name, value)| (name, Some(value))).collect(),
        )?;

        let Some(topic) = topic else {
            return refuse(
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                format!("The topic '{name}' does not exist."),
            );
        };
        if validate_only {
            return Ok(());
        }

        warn_of_ignored(name, &configs);
        let was_clean = !self.allows_unclean_election(topic);
        if let Some(topic) = Arc::make_mut(&mut self.state).topic_mut(name) {
            topic.configs = configs;
        }
        self.apply_min_insync_replicas(name);
        self.commit(&Batch { configs_changed: true, ..Batch::default() });

        let is_unclean =
            self.state.topics.get(name).is_some_and(|topic| self.allows_unclean_election(topic));
        if was_clean && is_unclean {
            self.elect_missing_leaders(name);
        }
        Ok(())
    }

    fn store_partitions(&mut self, name: &str, topic: TopicState, first_new: usize) {
        let mut batch = Batch::default();
        for (number, _) in (0i32..).zip(&topic.partitions).skip(first_new) {
            batch.change(name, number);
        }

        Arc::make_mut(&mut self.state).topics.insert(name.to_owned(), Arc::new(topic));
        self.commit(&batch);
    }

    /// Distributes partitions over the registered brokers, starting with a different broker for
    /// each topic (Kafka: `StripedReplicaPlacer`).
    ///
    /// A broker that is down, is shutting down or has a failed disk gets replicas only if there are
    /// too few other brokers. It then comes last in the list of replicas, so that it is not the
    /// preferred leader, and it joins the ISR when it is back.
    fn assign(
        &self,
        start: usize,
        partitions: usize,
        factor: usize,
    ) -> Result<Vec<Vec<i32>>, ControllerError> {
        let registered = self.state.registered_brokers().count();
        if factor > registered {
            return refuse(
                ErrorCode::INVALID_REPLICATION_FACTOR,
                format!(
                    "Unable to replicate the partition {factor} time(s): The target replication \
                     factor of {factor} cannot be reached because only {registered} broker(s) are \
                     registered."
                ),
            );
        }

        let (usable, others): (Vec<_>, Vec<_>) =
            self.state.registered_brokers().partition(|id| self.is_usable(*id));
        let replicas = |partition| {
            let turn = start + partition;
            rotated(&usable, turn).chain(rotated(&others, turn)).take(factor).collect()
        };
        Ok((0..partitions).map(replicas).collect())
    }

    fn check_new_name(&self, name: &str) -> Result<(), ControllerError> {
        if self.state.deleting.contains_key(name) {
            return refuse(
                ErrorCode::TOPIC_ALREADY_EXISTS,
                format!("Topic '{name}' is marked for deletion."),
            );
        }
        if let Err(message) = validate_topic_name(name) {
            return refuse(ErrorCode::INVALID_TOPIC_EXCEPTION, message);
        }
        if self.state.topics.contains_key(name) {
            return refuse(
                ErrorCode::TOPIC_ALREADY_EXISTS,
                format!("Topic '{name}' already exists."),
            );
        }

        // Only a name with one of these characters can collide with another one.
        if !name.contains(['.', '_']) {
            return Ok(());
        }
        match self.state.topics.keys().find(|other| collide(name, other)) {
            Some(other) => refuse(
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                format!("Topic '{name}' collides with existing topic: {other}"),
            ),
            None => Ok(()),
        }
    }

    fn validate_partition_count(&self, asked: i32) -> Result<usize, ControllerError> {
        let count = if asked == -1 { self.config.default_partitions } else { asked };
        match usize::try_from(count) {
            Ok(count) if count > 0 => Ok(count),
            _ => refuse(
                ErrorCode::INVALID_PARTITIONS,
                "Number of partitions must be larger than 0, or -1 to use the default value.",
            ),
        }
    }

    fn validate_replication_factor(&self, asked: i16) -> Result<usize, ControllerError> {
        let factor = if asked == -1 { self.config.default_replication_factor } else { asked };
        match usize::try_from(factor) {
            Ok(factor) if factor > 0 => Ok(factor),
            _ => refuse(
                ErrorCode::INVALID_REPLICATION_FACTOR,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ),
        }
    }

    /// Checks the replicas in a request. Each partition must have `factor` replicas, or as many as
    /// the first one.
    fn validate_assignments(
        &self,
        mut assignments: Vec<(i32, Vec<i32>)>,
        factor: Option<usize>,
    ) -> Result<Vec<Vec<i32>>, ControllerError> {
        let invalid = |message: String| refuse(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message);
        assignments.sort_unstable();
        let factor =
            factor.or(assignments.first().map(|(_, replicas)| replicas.len())).unwrap_or(0);

        for (expected, (partition, replicas)) in (0i32..).zip(&assignments) {
            if *partition != expected {
                return invalid(format!(
                    "partitions should be a consecutive 0-based integer sequence; {expected} is \
                     missing"
                ));
            }
            if replicas.is_empty() || replicas.len() != factor {
                return invalid(format!(
                    "The manual partition assignment includes a partition with {} replica(s), but \
                     others have {factor}.",
                    replicas.len()
                ));
            }

            let distinct: BTreeSet<_> = replicas.iter().collect();
            if distinct.len() != replicas.len() {
                return invalid(format!(
                    "The replicas {replicas:?} of partition {partition} contain a broker twice."
                ));
            }
            self.check_registered(replicas)?;

            let can_lead = |id: &i32| self.live.get(id).is_some_and(|broker| !broker.shutting_down);
            if !replicas.iter().any(can_lead) {
                return invalid(format!(
                    "All brokers in the manual partition assignment {replicas:?} are fenced or in \
                     controlled shutdown, so the partition would have no leader."
                ));
            }
        }

        Ok(assignments.into_iter().map(|(_, replicas)| replicas).collect())
    }

    /// Checks that a request assigns replicas only to registered brokers. They may be down.
    pub(super) fn check_registered(&self, replicas: &[i32]) -> Result<(), ControllerError> {
        match replicas.iter().find(|id| !self.state.is_registered(**id)) {
            Some(unknown) => refuse(
                ErrorCode::INVALID_REPLICA_ASSIGNMENT,
                format!(
                    "The manual partition assignment includes broker {unknown}, but no such \
                     broker is registered."
                ),
            ),
            None => Ok(()),
        }
    }
}

/// Returns each broker once, starting at index `turn` and wrapping around. For example, turn 1 of
/// the brokers 1, 2, 3 is 2, 3, 1.
fn rotated(brokers: &[i32], turn: usize) -> impl Iterator<Item = i32> {
    let (front, back) = brokers.split_at(turn % brokers.len().max(1));
    back.iter().chain(front).copied()
}

fn check_total(partitions: impl Iterator<Item = usize>) -> Result<(), ControllerError> {
    let total = partitions.fold(0, usize::saturating_add);
    if total <= MAX_PARTITIONS_PER_REQUEST {
        return Ok(());
    }
    refuse(
        ErrorCode::POLICY_VIOLATION,
        format!(
            "Excessively large number of partitions per request: {total}, but at most \
             {MAX_PARTITIONS_PER_REQUEST} are allowed, of all its topics together."
        ),
    )
}

fn warn_of_ignored(topic: &str, configs: &BTreeMap<String, String>) {
    let ignored = configs.keys().filter(|name| SettingScope::Topic.stored_setting(name).is_some());
    warn_of_ignored_settings(&format!("topic {topic}"), ignored);
}

fn validate_configs(
    configs: Vec<(String, Option<String>)>,
) -> Result<BTreeMap<String, String>, ControllerError> {
    let mut checked = BTreeMap::new();
    let mut config = LogConfig::default();

    for (name, value) in configs {
        let Some(value) = value else {
            return refuse(
                ErrorCode::INVALID_CONFIG,
                format!("Null value not supported for topic configs: {name}"),
            );
        };

        let result = match SettingScope::Topic.check(&name, &value) {
            Some(result) => result,
            None if config.get(&name).is_some() => {
                config.set(&name, &value).map_err(|error| error.to_string())
            }
            // Keep Kafka's wording, because clients match on it.
            None => Err(format!("Unknown topic config name: {name:.200}")),
        };
        if let Err(message) = result {
            return refuse(ErrorCode::INVALID_CONFIG, message);
        }
        checked.insert(name, value);
    }

    if config.min_compaction_lag_ms > config.max_compaction_lag_ms {
        return refuse(
            ErrorCode::INVALID_CONFIG,
            "min.compaction.lag.ms must not exceed max.compaction.lag.ms.",
        );
    }
    Ok(checked)
}

/// Applies changes to `configs`, in order. Does not check the new values. `default_list` returns
/// `None` for a setting that is not a list.
pub(crate) fn apply_config_changes(
    mut configs: BTreeMap<String, String>,
    changes: Vec<ConfigChange>,
    default_list: impl Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, String>, ControllerError> {
    let mut named = BTreeSet::new();
    for ConfigChange { name, op, value } in changes {
        if !named.insert(name.clone()) {
            return refuse(
                ErrorCode::INVALID_REQUEST,
                format!("Error due to duplicate config keys: {name} occurs twice."),
            );
        }

        let value = match (op, value) {
            (ConfigOp::Delete, _) => {
                configs.remove(&name);
                continue;
            }
            (_, None) => {
                return refuse(
                    ErrorCode::INVALID_CONFIG,
                    format!("Null value not supported for: {name}"),
                );
            }
            (ConfigOp::Set, Some(value)) => value,
            (ConfigOp::Append | ConfigOp::Subtract, Some(value)) => {
                let Some(default) = default_list(&name) else {
                    return refuse(
                        ErrorCode::INVALID_CONFIG,
                        format!("Cannot append or subtract: {name} is not a list."),
                    );
                };
                edit_list(configs.get(&name).unwrap_or(&default), op, &value)
            }
        };

        configs.insert(name, value);
    }
    Ok(configs)
}

/// Adds items to a list, or removes them.
fn edit_list(current: &str, op: ConfigOp, edit: &str) -> String {
    let mut skipped = BTreeSet::new();
    if op == ConfigOp::Subtract {
        skipped.extend(list_items(edit));
    }

    // `insert` returns false for an item that is already in `skipped`. That filters out both the
    // subtracted items and duplicates.
    list_items(current)
        .chain(list_items(edit))
        .filter(|item| skipped.insert(*item))
        .collect::<Vec<_>>()
        .join(",")
}

/// Maximum length of a name. With `-` and a partition number, it must still be a valid file name.
const MAX_NAME_LENGTH: usize = 249;

/// Validates a topic name. The error message is sent to the client.
pub(crate) fn validate_topic_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("Topic name is invalid: the empty string is not allowed".to_owned());
    }
    if name == "." || name == ".." {
        return Err("Topic name is invalid: '.' or '..' is not allowed".to_owned());
    }
    if name.len() > MAX_NAME_LENGTH {
        return Err(format!(
            "Topic name is invalid: the length of '{name}' is longer than the max allowed length \
             {MAX_NAME_LENGTH}"
        ));
    }

    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if !name.chars().all(legal) {
        return Err(format!(
            "Topic name is invalid: '{name}' contains one or more characters other than ASCII \
             alphanumerics, '.', '_' and '-'"
        ));
    }
    Ok(())
}

/// Whether two names differ only in `.` and `_`. Metrics could not distinguish them.
fn collide(one: &str, other: &str) -> bool {
    let unified = |name: &str| name.replace('.', "_");
    one != other && unified(one) == unified(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_names_equal_those_of_kafka() {
        let longest = "a".repeat(249);
        for name in ["a", "A.b_c-9", "...", longest.as_str()] {
            assert_eq!(validate_topic_name(name), Ok(()), "{name}");
        }
        let too_long = "a".repeat(250);
        for name in ["", ".", "..", "a b", "a/b", "ä", "a\0", too_long.as_str()] {
            assert!(validate_topic_name(name).is_err(), "{name}");
        }
        assert!(collide("a.b", "a_b") && !collide("a.b", "a.b") && !collide("a.b", "a-b"));
    }
}
