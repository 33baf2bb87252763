//! Sends a conversation to a cluster.
//!
//! Most changes that Kafka applies after its response can be awaited. Some cannot, and neither can
//! the fact that a JoinGroup gets no response yet. For those, a pause follows each request. A pause
//! that was too short looks like a difference, so callers repeat a conversation that differs with
//! the longer [`PAUSES`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use milena_protocol::ApiKey;
use serde_json::{Value, json};

use super::compare::{Difference, KnownDifferences};
use super::connection::{Connection, DISCONNECTED};
use super::layout::Layout;
use super::normalise::normalise;
use super::target::{PREFIX_MARK, Target, unique_prefix, wait_until};
use super::transcript::{Conversation, Step, Transcript};
use super::variables::Variables;

/// The pauses after each request, for the first attempt and for later ones.
pub const PAUSES: [Duration; 3] =
    [Duration::from_millis(25), Duration::from_millis(200), Duration::from_secs(1)];

/// Kafka never answers some invalid requests. Later attempts wait longer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Conversations mostly wait, so many run at a time.
const THREADS: usize = 32;

/// With several brokers, each new topic is much more work. On a busy machine, a long queue at the
/// controller would look like no response.
const THREADS_WITH_REPLICATION: usize = 4;

/// The APIs whose changes a Kafka broker learns from the metadata log.
const METADATA_APIS: [ApiKey; 11] = [
    ApiKey::AlterClientQuotas,
    ApiKey::AlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::CreateAcls,
    ApiKey::CreatePartitions,
    ApiKey::CreateTopics,
    ApiKey::DeleteAcls,
    ApiKey::DeleteTopics,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::Metadata,
];

/// Plays a conversation under new names, and deletes its topics, ACLs and quotas afterwards.
///
/// # Errors
/// The conversation is malformed, or the cluster does not work.
pub fn play(target: &Target, conversation: &Conversation, pause: Duration) -> Result<Transcript> {
    let text = Vec::from_iter(conversation.steps.iter().map(Step::to_string)).join("\n");
    let has_empty_group = text.contains(r#""group_id":"""#) || text.contains(r#"[""]"#);
    let shared =
        [text.contains("Acls ") || text.contains("u@"), text.contains("Quotas "), has_empty_group];
    let locks = target.shared_state.iter().zip(shared).filter(|(_, is_used)| *is_used);
    let _locks =
        Vec::from_iter(locks.map(|(lock, _)| lock.lock().unwrap_or_else(PoisonError::into_inner)));

    let mut player = Player {
        target,
        steps: &conversation.steps,
        variables: Variables::new(unique_prefix()),
        own: target.connect_to_all()?,
        idle: BTreeMap::new(),
        waiting: Vec::new(),
        responses: vec![json!({"error_code": "NO_RESPONSE"}); conversation.steps.len()],
    };
    for index in 0..conversation.steps.len() {
        player
            .play_step(index, pause)
            .with_context(|| format!("request {} of\n{text}", index + 1))?;
    }
    player.clean_up(shared)?;
    Ok(Transcript { conversation: conversation.clone(), responses: player.responses })
}

/// Plays the conversation of a recorded transcript, and returns the unlisted differences that
/// remain with the longest pauses.
///
/// # Errors
/// Like [`play`].
pub fn replay(
    target: &Target,
    recorded: &Transcript,
    known: &KnownDifferences,
) -> Result<Vec<Difference>> {
    let mut differences = Vec::new();
    for pause in PAUSES {
        differences = known.compare(recorded, &play(target, &recorded.conversation, pause)?);
        differences.retain(|difference| difference.listed_as.is_none());
        if differences.is_empty() {
            break;
        }
    }
    Ok(differences)
}

/// Calls `work` for as many items at a time as `target` can take, and returns the results in the
/// order of the items.
///
/// # Errors
/// The first error of `work`.
pub fn in_parallel<T: Sync, U: Send + Sync>(
    target: &Target,
    items: &[T],
    work: impl Fn(&T) -> Result<U> + Sync,
) -> Result<Vec<U>> {
    let jobs = Vec::from_iter(items.iter().map(|item| (item, OnceLock::new())));
    let next = AtomicUsize::new(0);
    let threads = if target.addresses.len() == 1 { THREADS } else { THREADS_WITH_REPLICATION };
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some((item, result)) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if result.get_or_init(|| work(item)).is_err() {
                        next.store(jobs.len(), Ordering::Relaxed);
                    }
                }
            });
        }
    });
    jobs.into_iter().filter_map(|(_, result)| result.into_inner()).collect()
}

struct Player<'a> {
    target: &'a Target,
    steps: &'a [Step],
    variables: Variables,
    /// One connection to each broker, for the requests of the test itself.
    own: Vec<Connection>,
    /// By client and index of the broker.
    idle: BTreeMap<(&'a str, usize), Connection>,
    /// The requests that wait for other members of their group, by the index of their step.
    waiting: Vec<(usize, Connection)>,
    responses: Vec<Value>,
}

impl Player<'_> {
    fn play_step(&mut self, index: usize, pause: Duration) -> Result<()> {
        let Step { client, destination, api, version, request } = &self.steps[index];
        let broker = self.find_broker(destination)?;
        let mut connection = match self.idle.remove(&(client, broker)) {
            Some(connection) => connection,
            None => Connection::open(&self.target.addresses[broker], client)?,
        };
        connection.send(*api, *version, &self.variables.fill(client, request)?)?;
        let timeout = RESPONSE_TIMEOUT + pause * 20;
        let response = match api {
            ApiKey::JoinGroup | ApiKey::SyncGroup => {
                connection.receive(*api, *version, pause * 4)?
            }
            // Without acknowledgements, the only answer is whether the connection stays open.
            ApiKey::Produce if request["acks"] == 0 => {
                connection.send(ApiKey::ApiVersions, 0, &json!({}))?;
                let probe = connection.receive(ApiKey::ApiVersions, 0, timeout)?;
                let Some(probe) = probe else { return Ok(()) };
                Some(json!({"error_code": probe["error_code"]}))
            }
            _ => connection.receive(*api, *version, timeout)?,
        };
        match response {
            None => self.waiting.push((index, connection)),
            Some(response) => {
                if response["error_code"] != DISCONNECTED {
                    self.idle.insert((client, broker), connection);
                }
                self.record(index, response)?;
            }
        }
        self.wait_for_effects(*api, pause)?;
        for (earlier, mut connection) in std::mem::take(&mut self.waiting) {
            match connection.receive(self.steps[earlier].api, self.steps[earlier].version, pause)? {
                None => self.waiting.push((earlier, connection)),
                Some(response) => {
                    self.record(earlier, response)?;
                    if earlier < index {
                        self.responses[earlier]["requests_later"] = json!(index - earlier);
                    }
                }
            }
        }
        Ok(())
    }

    fn record(&mut self, index: usize, mut response: Value) -> Result<()> {
        let step = &self.steps[index];
        self.variables.learn(step, &response)?;
        let kind = format!("{}Response", step.api.name());
        normalise(
            Layout::new(step.api, step.version),
            &kind,
            &mut response,
            &self.variables.prefix,
        );
        self.responses[index] = response;
        Ok(())
    }

    fn wait_for_effects(&mut self, api: ApiKey, pause: Duration) -> Result<()> {
        if METADATA_APIS.contains(&api) {
            self.target.wait_for_metadata(&mut self.own)?;
        }
        if matches!(api, ApiKey::EndTxn | ApiKey::InitProducerId) {
            let coordinator = self.find_broker("txn")?;
            let request = json!({"transactional_ids": ["~txn"]});
            wait_until(|| {
                Ok(!self
                    .call(coordinator, ApiKey::DescribeTransactions, 0, &request)?
                    .to_string()
                    .contains("Prepare"))
            })?;
        }
        // These conversations run one at a time, and all of their effects have been awaited.
        if !api.name().ends_with("Acls") && !api.name().ends_with("Quotas") {
            thread::sleep(pause);
        }
        Ok(())
    }

    /// Returns the index of the broker that a destination means.
    fn find_broker(&mut self, destination: &str) -> Result<usize> {
        if let Ok(id) = destination.parse::<usize>() {
            return Ok(id - 1);
        }
        let key = destination.trim_start_matches("not-");
        let request = json!({"key": format!("~{key}"), "key_type": i8::from(key == "txn")});
        let id = self.call(0, ApiKey::FindCoordinator, 3, &request)?["node_id"]
            .as_u64()
            .context("no coordinator")? as usize;
        Ok(if key == destination { id - 1 } else { id % self.own.len() })
    }

    fn call(&mut self, broker: usize, api: ApiKey, version: i16, request: &Value) -> Result<Value> {
        self.own[broker].call(api, version, &self.variables.fill("test", request)?)
    }

    fn clean_up(
        &mut self,
        shared @ [has_acls, has_quotas, has_empty_group]: [bool; 3],
    ) -> Result<()> {
        self.call(
            0,
            ApiKey::DeleteTopics,
            5,
            &json!({"topic_names": ["~topic", "~other"], "timeout_ms": 30_000}),
        )?;
        if has_acls {
            let any = json!({
                "resource_type_filter": 1,
                "resource_name_filter": null,
                "pattern_type_filter": 1,
                "principal_filter": null,
                "host_filter": null,
                "operation": 1,
                "permission_type": 1,
            });
            self.call(0, ApiKey::DeleteAcls, 3, &json!({"filters": [any]}))?;
        }
        if has_quotas {
            self.delete_quotas()?;
        }
        if has_empty_group {
            for broker in 0..self.own.len() {
                self.call(broker, ApiKey::DeleteGroups, 2, &json!({"groups_names": [""]}))?;
            }
        }
        if shared.contains(&true) {
            self.target.wait_for_metadata(&mut self.own)?;
        }
        Ok(())
    }

    fn delete_quotas(&mut self) -> Result<()> {
        let described = self.call(0, ApiKey::DescribeClientQuotas, 1, &json!({}))?;
        for entry in described["entries"].as_array().into_iter().flatten() {
            let entity = entry["entity"].to_string();
            let is_marker =
                entity.contains(PREFIX_MARK) && !entity.contains(&self.variables.prefix);
            if !is_marker {
                let values = entry["values"].as_array().into_iter().flatten();
                let ops: Value =
                    values.map(|value| json!({"key": value["key"], "remove": true})).collect();
                self.call(
                    0,
                    ApiKey::AlterClientQuotas,
                    1,
                    &json!({"entries": [{"entity": entry["entity"], "ops": ops}]}),
                )?;
            }
        }
        Ok(())
    }
}
