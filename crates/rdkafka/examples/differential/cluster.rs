//! [`ScriptCluster`]: the broker of one run of a script.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use milena::Admin;
use milena::admin::NewPartitions;
use milena_broker::{EmbeddedCluster, FaultGuard, Intercept, InterceptAction, NewRecord};
use milena_protocol::messages::{FetchRequest, JoinGroupRequest, ListOffsetsRequest};
use milena_protocol::{ApiKey, ErrorCode};
use parking_lot::Mutex;

use crate::interpreter::host::{
    ADDED_PARTITION, GroupView, INITIAL_RECORDS, PARTITIONS, topic_and_index,
};

/// What clients get when they look up the end of a partition. They do that in the background, so
/// with the true end it would depend on timing whether they skip a record that the next step
/// appends.
const LATEST_OFFSET: i64 = 6;

const SETTINGS: [(&str, &str); 6] = [
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.consumer.min.heartbeat.interval.ms", "400"),
    ("group.consumer.heartbeat.interval.ms", "400"),
    ("group.consumer.assignment.interval.ms", "0"),
];

pub(crate) struct ScriptCluster {
    /// The injected errors, by client and API.
    faults: BTreeMap<(String, String), FaultGuard>,
    response_hooks: Vec<FaultGuard>,
    generations: Arc<Mutex<BTreeMap<String, i32>>>,
    /// The errors for the next fetch responses with records, by client.
    fetch_errors: Arc<Mutex<BTreeMap<String, Vec<ErrorCode>>>>,
    cluster: EmbeddedCluster,
}

impl ScriptCluster {
    pub(crate) async fn start() -> Result<Self> {
        let builder = EmbeddedCluster::builder()
            .brokers(1)
            .runtime(tokio::runtime::Handle::current())
            .session_timeout(Duration::from_secs(60));
        let cluster = SETTINGS
            .iter()
            .fold(builder, |builder, (name, value)| builder.set(name, value))
            .start()
            .await?;
        // Otherwise the first search for the coordinator fails, and librdkafka waits a second.
        cluster.create_topic("__consumer_offsets", 1, 1).await?;
        cluster.create_topic("t", 2, 1).await?;
        cluster.create_topic("u", 1, 1).await?;
        let mut started = Self {
            faults: BTreeMap::new(),
            response_hooks: Vec::new(),
            generations: Arc::default(),
            fetch_errors: Arc::default(),
            cluster,
        };
        for partition in PARTITIONS {
            started.append(partition, INITIAL_RECORDS).await?;
        }
        started.install_response_hooks()?;
        Ok(started)
    }

    pub(crate) fn bootstrap(&self) -> String {
        self.cluster.bootstrap()
    }

    /// Only the oldest matching intercept applies to a request, so these must be installed again
    /// after each new fault.
    fn install_response_hooks(&mut self) -> Result<()> {
        let limit_offsets = InterceptAction::change::<ListOffsetsRequest>(|response| {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.offset = partition.offset.min(LATEST_OFFSET);
            }
        });
        let mut hooks =
            vec![self.cluster.intercept(Intercept::on(ApiKey::ListOffsets), limit_offsets)?];
        for client in ["a", "b"] {
            let generations = Arc::clone(&self.generations);
            let note_generation = InterceptAction::change::<JoinGroupRequest>(move |response| {
                if response.error_code.is_ok() {
                    generations.lock().insert(client.to_owned(), response.generation_id);
                }
            });
            hooks.push(
                self.cluster.intercept(
                    Intercept::on(ApiKey::JoinGroup).client_id(client),
                    note_generation,
                )?,
            );
            let errors = Arc::clone(&self.fetch_errors);
            let replace_records = InterceptAction::change::<FetchRequest>(move |response| {
                for partition in
                    response.responses.iter_mut().flat_map(|topic| &mut topic.partitions)
                {
                    if let Some(records) =
                        partition.records.as_mut().filter(|records| !records.is_empty())
                        && let Some(error) = errors.lock().get_mut(client).and_then(Vec::pop)
                    {
                        records.clear();
                        partition.error_code = error;
                    }
                }
            });
            hooks.push(
                self.cluster
                    .intercept(Intercept::on(ApiKey::Fetch).client_id(client), replace_records)?,
            );
        }
        self.response_hooks = hooks;
        Ok(())
    }

    pub(crate) async fn append(&self, partition: &str, count: i64) -> Result<()> {
        let (topic, index) = topic_and_index(partition);
        self.cluster.produce(topic, index, &vec![NewRecord::default(); count as usize]).await?;
        Ok(())
    }

    pub(crate) async fn grow(&self) -> Result<()> {
        let (topic, index) = topic_and_index(ADDED_PARTITION);
        if self.cluster.partition_count(topic) > Some(index) {
            return Ok(());
        }

        let admin = Admin::new(self.bootstrap())?;
        admin.create_partitions([NewPartitions::new(topic, index + 1)]).await?.all()?;
        // The append also waits until the partition has a leader.
        self.append(ADDED_PARTITION, INITIAL_RECORDS).await
    }

    pub(crate) async fn describe_group(&self) -> Result<GroupView> {
        let group = self.cluster.group("g").await?;
        let assignments = group.members.into_iter().map(|member| {
            (
                member.client_id,
                member.partitions.iter().map(|(topic, index)| format!("{topic}{index}")).collect(),
            )
        });
        let committed = group.offsets.iter().filter_map(|offset| {
            Some((format!("{}{}", offset.topic, offset.partition), offset.committed?))
        });
        Ok(GroupView {
            is_rebalancing: !matches!(group.state.as_str(), "Stable" | "Empty" | "Dead"),
            assignments: assignments.collect(),
            generations: self.generations.lock().clone(),
            committed: committed.collect(),
        })
    }

    pub(crate) async fn read_logs(&self) -> Result<BTreeMap<String, Vec<String>>> {
        let mut logs = BTreeMap::<_, Vec<_>>::new();
        for topic in ["t", "u"] {
            for record in self.cluster.committed_records(topic).await? {
                if let Some(value) = record.value {
                    logs.entry(format!("{topic}{}", record.partition))
                        .or_default()
                        .push(str::from_utf8(&value)?.trim().to_owned());
                }
            }
        }
        Ok(logs)
    }

    pub(crate) fn fail_requests(
        &mut self,
        client: String,
        api: String,
        error: &str,
        times: Option<u64>,
    ) -> Result<()> {
        let key = (0..100).filter_map(ApiKey::from_i16).find(|key| key.name() == api);
        let requests =
            Intercept::on(key.with_context(|| format!("unknown API `{api}`"))?).client_id(&client);
        let action = match error {
            "delay" => InterceptAction::delay(Duration::from_millis(200)),
            "disconnect" => InterceptAction::disconnect(),
            "lost-response" => InterceptAction::disconnect_after_handling(),
            name => InterceptAction::error(parse_error(name)?),
        };
        let fault = self.cluster.intercept(requests.times(times.unwrap_or(u64::MAX)), action)?;
        self.faults.insert((client, api), fault);
        self.install_response_hooks()
    }

    pub(crate) fn fail_fetches(&self, client: String, error: &str, times: usize) -> Result<()> {
        self.fetch_errors.lock().insert(client, vec![parse_error(error)?; times]);
        Ok(())
    }

    pub(crate) fn heal(&mut self, client: String, api: String) {
        self.faults.remove(&(client, api));
    }

    pub(crate) async fn expire(&self, client: &str) -> Result<()> {
        self.cluster.expire_client(client).await?;
        Ok(())
    }
}

fn parse_error(name: &str) -> Result<ErrorCode> {
    ErrorCode::ALL
        .iter()
        .copied()
        .find(|code| code.name() == name)
        .with_context(|| format!("unknown error code `{name}`"))
}
