//! [`MockCluster`]: Milena's embedded cluster, in memory.
//!
//! The brokers are real: they replicate, and they elect other leaders when one is down.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use milena::admin::ElectionType;
use milena::{Admin, ErrorCode, TopicPartition};
use milena_broker::{ClusterError, EmbeddedCluster, FaultGuard, Intercept, InterceptAction};
use milena_core::admin::{Target, metadata_request};
use milena_core::client::{CoordinatorKey, CoordinatorType};
use milena_protocol::ApiKey;
use milena_protocol::messages::{ApiVersionsRequest, MetadataRequest, MetadataResponse};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::background::LazyRuntime;
use crate::context::{ClientContext, DefaultProducerContext};
use crate::enums::{RDKafkaApiKey, RDKafkaRespErr};
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode, code_of};
use crate::notifier::block_on;

static BROKERS: LazyRuntime = LazyRuntime::new("milena-mock");

/// The coordinator of a transactional.id or of a group.
pub enum MockCoordinator {
    /// A transactional.id.
    Transaction(String),
    /// A group.id.
    Group(String),
}

/// Identifies faults, so that a later call can end them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum MockFault {
    Requests(i16),
    Delay(i32),
    Metadata,
    Versions,
}

/// The differences between the real metadata and the one that clients get.
#[derive(Clone, Default)]
struct MockMetadata {
    topic_errors: BTreeMap<String, ErrorCode>,
    leaderless: BTreeSet<TopicPartition>,
    racks: BTreeMap<i32, String>,
}

impl MockMetadata {
    fn apply(&self, response: &mut MetadataResponse) {
        for broker in &mut response.brokers {
            broker.rack = self.racks.get(&broker.node_id).cloned();
        }

        for topic in &mut response.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            if let Some(code) = self.topic_errors.get(name).filter(|code| !code.is_ok()) {
                topic.error_code = *code;
                topic.partitions = Vec::new();
            }

            for partition in &mut topic.partitions {
                if self.leaderless.contains(&TopicPartition::new(name, partition.partition_index)) {
                    partition.error_code = ErrorCode::LEADER_NOT_AVAILABLE;
                    partition.leader_id = -1;
                }
            }
        }
    }
}

/// The versions of an API that the brokers offer. With a negative `max`, the API is not offered.
#[derive(Clone, Copy)]
struct OfferedVersions {
    min: i16,
    max: i16,
}

pub(crate) struct MockBrokers {
    faults: Mutex<BTreeMap<MockFault, Vec<FaultGuard>>>,
    metadata: Mutex<MockMetadata>,
    versions: Mutex<BTreeMap<i16, OfferedVersions>>,
    pub(crate) cluster: EmbeddedCluster,
    runtime: Handle,
}

impl MockBrokers {
    pub(crate) fn start(count: i32) -> KafkaResult<Arc<Self>> {
        let builder = EmbeddedCluster::builder().brokers(count).memory().configure(move |config| {
            for (name, value) in [
                ("auto.create.topics.enable", "true"),
                ("num.partitions", "4"),
                ("default.replication.factor", &count.min(3).to_string()),
                ("group.min.session.timeout.ms", "1"),
                ("group.initial.rebalance.delay.ms", "0"),
            ] {
                config.set(name, value).expect("the broker has these settings");
            }
        });

        let runtime = BROKERS.handle()?;
        let cluster = run(&runtime, builder.runtime(runtime.clone()).start())?;
        Ok(Arc::new(Self {
            faults: Mutex::default(),
            metadata: Mutex::default(),
            versions: Mutex::default(),
            cluster,
            runtime,
        }))
    }

    /// Returns one broker, or all for the id −1.
    fn select(&self, id: i32) -> Vec<i32> {
        if id == -1 { self.cluster.broker_ids() } else { vec![id] }
    }

    fn change_metadata(&self, change: impl FnOnce(&mut MockMetadata)) -> KafkaResult<()> {
        let mut metadata = self.metadata.lock();
        change(&mut metadata);

        let changed = metadata.clone();
        let action =
            InterceptAction::change::<MetadataRequest>(move |response| changed.apply(response));
        self.replace_fault(MockFault::Metadata, |cluster| {
            cluster.intercept(Intercept::on(ApiKey::Metadata), action)
        })
    }

    fn call<T>(&self, call: impl AsyncFnOnce(Admin) -> milena::Result<T>) -> KafkaResult<T> {
        let result = block_on(None, async { call(Admin::new(self.cluster.bootstrap())?).await });
        result
            .ok_or(KafkaError::Canceled)?
            .map_err(|error| KafkaError::MockCluster(code_of(&error)))
    }

    fn leader_of(&self, name: &TopicPartition) -> KafkaResult<i32> {
        self.cluster
            .leader(&name.topic, name.partition)
            .ok_or(KafkaError::MockCluster(RDKafkaErrorCode::UnknownTopicOrPartition))
    }

    /// Makes these brokers the first replicas of a partition, and waits until they are in sync.
    fn add_replicas(&self, name: &TopicPartition, first: &[i32]) -> KafkaResult<()> {
        let isr = || self.cluster.isr(&name.topic, name.partition);
        let replicas = first
            .iter()
            .copied()
            .chain(isr().into_iter().filter(|id| !first.contains(id)))
            .collect();

        self.call(async |admin| {
            admin.alter_partition_reassignments([(name.clone(), Some(replicas))]).await?.one()
        })?;

        let in_sync =
            self.cluster.wait("the new replica", |_| first.iter().all(|id| isr().contains(id)));
        run(&self.runtime, in_sync)
    }

    fn move_leader(&self, name: &TopicPartition, leader: i32) -> KafkaResult<()> {
        // A preferred election chooses the first replica.
        self.add_replicas(name, &[leader])?;
        self.call(async |admin| {
            admin.elect_leaders(ElectionType::Preferred, [name.clone()]).await?.one()
        })?;

        let elected = self.cluster.wait("the new leader", |_| self.leader_of(name) == Ok(leader));
        run(&self.runtime, elected)
    }

    fn replace_fault(
        &self,
        name: MockFault,
        begin: impl FnOnce(&EmbeddedCluster) -> Result<FaultGuard, ClusterError>,
    ) -> KafkaResult<()> {
        run(&self.runtime, async {
            self.faults.lock().insert(name, vec![begin(&self.cluster)?]);
            Ok(())
        })
    }
}

/// Blocks until a call of the cluster has ended.
fn run<T>(runtime: &Handle, call: impl Future<Output = Result<T, ClusterError>>) -> KafkaResult<T> {
    let _runtime = runtime.enter();
    block_on(None, call).ok_or(KafkaError::Canceled)?.map_err(|error| {
        log::warn!("mock cluster: {error}");
        KafkaError::MockCluster(match error {
            ClusterError::Refused { code, .. } => RDKafkaRespErr::of(code.0).into(),
            ClusterError::UnknownBroker { .. } => RDKafkaErrorCode::BrokerNotAvailable,
            _ => RDKafkaErrorCode::Fail,
        })
    })
}

/// A cluster for tests. It creates unknown topics with four partitions, and ends when it is
/// dropped.
pub struct MockCluster<'c, C: ClientContext>(Arc<MockBrokers>, PhantomData<&'c C>);

impl MockCluster<'static, DefaultProducerContext> {
    /// Starts brokers with the ids from 1.
    pub fn new(broker_count: i32) -> KafkaResult<Self> {
        MockBrokers::start(broker_count).map(Self::of)
    }
}

impl<C: ClientContext> MockCluster<'_, C> {
    pub(crate) fn of(brokers: Arc<MockBrokers>) -> Self {
        Self(brokers, PhantomData)
    }

    /// Returns the value for bootstrap.servers.
    pub fn bootstrap_servers(&self) -> String {
        self.0.cluster.bootstrap()
    }

    /// Creates a topic, with at most one replica on each broker.
    pub fn create_topic(
        &self,
        topic: &str,
        partition_count: i32,
        replication_factor: i32,
    ) -> KafkaResult<()> {
        let factor = replication_factor.min(self.0.cluster.running().len() as i32) as i16;
        run(&self.0.runtime, self.0.cluster.create_topic(topic, partition_count, factor))
    }

    /// Answers the next requests of clients with these errors, one each.
    /// `RD_KAFKA_RESP_ERR__TRANSPORT` closes the connection.
    pub fn request_errors(&self, api: RDKafkaApiKey, errors: &[RDKafkaRespErr]) {
        let guards = errors.iter().filter_map(|error| {
            let action = match error {
                // A delay of zero lets this request through, and uses up its place in the list.
                RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR => {
                    InterceptAction::delay(Duration::ZERO)
                }
                RDKafkaRespErr::RD_KAFKA_RESP_ERR__TRANSPORT => InterceptAction::disconnect(),
                _ => InterceptAction::error(ErrorCode(*error as i16)),
            };
            let intercept = Intercept::on(ApiKey::from_i16(api.into())?).times(1);
            self.0.cluster.intercept(intercept, action).ok()
        });

        self.0.faults.lock().entry(MockFault::Requests(api.into())).or_default().extend(guards);

        // Only the oldest matching intercept applies. Reinstall the one that rewrites all metadata,
        // so that it does not hide the new ones.
        _ = self.0.change_metadata(|_| ());
    }

    /// Removes the remaining errors of an API.
    pub fn clear_request_errors(&self, api: RDKafkaApiKey) {
        self.0.faults.lock().remove(&MockFault::Requests(api.into()));
    }

    /// Sets the error of a topic in the metadata.
    pub fn topic_error(&self, topic: &str, error: RDKafkaRespErr) -> KafkaResult<()> {
        self.0.change_metadata(|metadata| {
            _ = metadata.topic_errors.insert(topic.to_owned(), ErrorCode(error as i16));
        })
    }

    /// Sets the versions of an API that new connections are offered. Without a maximum, the API is
    /// not offered.
    pub fn apiversion(
        &self,
        api: RDKafkaApiKey,
        min: Option<i16>,
        max: Option<i16>,
    ) -> KafkaResult<()> {
        let offered = OfferedVersions { min: min.unwrap_or(0), max: max.unwrap_or(-1) };
        self.0.versions.lock().insert(api.into(), offered);

        let versions = self.0.versions.lock().clone();
        let action = InterceptAction::change::<ApiVersionsRequest>(move |response| {
            response.api_keys.retain_mut(|api| {
                if let Some(offered) = versions.get(&api.api_key) {
                    api.min_version = offered.min;
                    api.max_version = offered.max;
                }
                api.max_version >= 0
            });
        });

        self.0.replace_fault(MockFault::Versions, |cluster| {
            cluster.intercept(Intercept::on(ApiKey::ApiVersions), action)
        })
    }

    /// Moves the leadership of a partition to a broker. With None, clients find no leader.
    pub fn partition_leader(
        &self,
        topic: &str,
        partition: i32,
        broker: Option<i32>,
    ) -> KafkaResult<()> {
        let name = TopicPartition::new(topic, partition);

        match broker {
            Some(leader) => self.0.move_leader(&name, leader)?,
            // This only checks that the partition exists.
            None => _ = self.0.leader_of(&name)?,
        }

        let cluster = &self.0.cluster;
        cluster.mock_partition(topic, partition, |mocked| mocked.is_leaderless = broker.is_none());

        self.0.change_metadata(|metadata| {
            if broker.is_none() {
                metadata.leaderless.insert(name);
            } else {
                metadata.leaderless.remove(&name);
            }
        })
    }

    /// Kills a broker, or all for the id −1. Its records stay.
    pub fn broker_down(&self, broker: i32) -> KafkaResult<()> {
        let kill = async |id| match self.0.cluster.kill(id) {
            Err(ClusterError::NotRunning(_)) => Ok(()),
            result => result,
        };
        self.0.select(broker).into_iter().try_for_each(|id| run(&self.0.runtime, kill(id)))
    }

    /// Starts a broker again, or all for the id −1.
    pub fn broker_up(&self, broker: i32) -> KafkaResult<()> {
        for id in self.0.select(broker) {
            if !self.0.cluster.running().contains(&id) {
                run(&self.0.runtime, self.0.cluster.restart(id))?;
            }
        }
        Ok(())
    }

    /// Delays the traffic of a broker, or of all for the id −1.
    pub fn broker_round_trip_time(&self, broker: i32, delay: Duration) -> KafkaResult<()> {
        self.0.select(broker).into_iter().try_for_each(|id| {
            self.0.replace_fault(MockFault::Delay(id), |cluster| cluster.delay(id, delay))
        })
    }

    /// Sends the consumers of a partition to a broker, which gets a replica. The id −1 ends that.
    pub fn partition_follower(&self, topic: &str, partition: i32, broker: i32) -> KafkaResult<()> {
        let name = TopicPartition::new(topic, partition);
        let leader = self.0.leader_of(&name)?;

        let follower = (broker != -1).then_some(broker);
        if follower.is_some_and(|id| id != leader) {
            self.0.add_replicas(&name, &[leader, broker])?;
        }
        self.0.cluster.mock_partition(topic, partition, |mocked| mocked.read_replica = follower);
        Ok(())
    }

    /// Limits the offsets that consumers get from the follower of a partition. None removes a
    /// limit.
    pub fn follower_watermarks(
        &self,
        topic: &str,
        partition: i32,
        low: Option<i64>,
        high: Option<i64>,
    ) -> KafkaResult<()> {
        self.0.leader_of(&TopicPartition::new(topic, partition))?;
        self.0.cluster.mock_partition(topic, partition, |mocked| {
            mocked.follower_start = low;
            mocked.follower_end = high.filter(|offset| *offset >= 0);
        });
        Ok(())
    }

    /// Sets the rack of a broker in the metadata, or of all for the id −1.
    pub fn broker_rack(&self, broker: i32, rack: &str) -> KafkaResult<()> {
        if broker != -1 && !self.0.cluster.broker_ids().contains(&broker) {
            return Err(KafkaError::MockCluster(RDKafkaErrorCode::BrokerNotAvailable));
        }

        let racks = self.0.select(broker).into_iter().map(|id| (id, rack.to_owned()));
        self.0.change_metadata(|metadata| metadata.racks.extend(racks))
    }

    /// Moves a coordinator to a broker, together with all ids in the same partition of the internal
    /// topic.
    pub fn coordinator(&self, coordinator: MockCoordinator, broker: i32) -> KafkaResult<()> {
        let (topic, coordinator_type, id) = match coordinator {
            MockCoordinator::Group(id) => ("__consumer_offsets", CoordinatorType::Group, id),
            MockCoordinator::Transaction(id) => {
                ("__transaction_state", CoordinatorType::Transaction, id)
            }
        };

        // Kafka chooses the partition with Java's `String.hashCode`.
        let hash = id
            .encode_utf16()
            .fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));

        // Looking up a coordinator makes the cluster create the internal topic.
        let target = Target::Coordinator(CoordinatorKey { coordinator_type, id: id.into() });
        let metadata = self.0.call(async |admin| {
            admin.send_request(target, metadata_request(Some(vec![topic.to_owned()]))).await
        })?;

        let count = metadata.topics.first().map_or(0, |topic| topic.partitions.len()).max(1);
        let partition = hash.checked_abs().unwrap_or(0) % count as i32;
        self.0.move_leader(&TopicPartition::new(topic, partition), broker)
    }
}
