//! [`MockCluster`]: Milena's embedded cluster, in memory.
//!
//! The brokers are real: they replicate, and they elect other leaders when one is down.

use std::{collections::BTreeMap, marker::PhantomData, sync::Arc, time::Duration};

use milena::{Admin, ElectionType, ErrorCode, TopicPartition};
use milena_broker::{ClusterError, EmbeddedCluster, FaultGuard, Intercept, InterceptAction};
use milena_protocol::{
    ApiKey,
    messages::{ApiVersionsRequest, MetadataRequest},
};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::{
    ClientContext,
    background::LazyRuntime,
    error::{KafkaError, KafkaResult, RDKafkaErrorCode, code_of},
    notifier::block_on,
    producer::DefaultProducerContext,
    types::{RDKafkaApiKey, RDKafkaRespErr},
};

static BROKERS: LazyRuntime = LazyRuntime::new("milena-mock");

const NOT_IMPLEMENTED: KafkaResult<()> = Err(KafkaError::MockCluster(RDKafkaErrorCode::NotImplemented));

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
    TopicErrors,
    Versions,
}

pub(crate) struct MockBrokers {
    faults: Mutex<BTreeMap<MockFault, Vec<FaultGuard>>>,
    topic_errors: Mutex<BTreeMap<String, ErrorCode>>,
    versions: Mutex<BTreeMap<i16, (i16, i16)>>,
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
        let cluster = run(&runtime, builder.start())?;
        Ok(Arc::new(Self {
            faults: Mutex::default(),
            topic_errors: Mutex::default(),
            versions: Mutex::default(),
            cluster,
            runtime,
        }))
    }

    /// Returns one broker, or all for the id −1.
    fn select(&self, id: i32) -> Vec<i32> {
        if id == -1 { self.cluster.broker_ids() } else { vec![id] }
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

/// A cluster for tests. It creates unknown topics with four partitions, and ends when it is dropped.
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

    /// Answers the next requests of clients with these errors, one each. `RD_KAFKA_RESP_ERR__TRANSPORT` closes the connection.
    pub fn request_errors(&self, api: RDKafkaApiKey, errors: &[RDKafkaRespErr]) {
        let guards = errors.iter().filter_map(|error| {
            let action = match error {
                RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR => InterceptAction::delay(Duration::ZERO),
                RDKafkaRespErr::RD_KAFKA_RESP_ERR__TRANSPORT => InterceptAction::disconnect(),
                _ => InterceptAction::error(ErrorCode(*error as i16)),
            };
            self.0
                .cluster
                .intercept(Intercept::on(ApiKey::from_i16(api.into())?).clients_only().times(1), action)
                .ok()
        });
        self.0.faults.lock().entry(MockFault::Requests(api.into())).or_default().extend(guards);
    }

    /// Removes the remaining errors of an API.
    pub fn clear_request_errors(&self, api: RDKafkaApiKey) {
        self.0.faults.lock().remove(&MockFault::Requests(api.into()));
    }

    /// Sets the error of a topic in the metadata.
    pub fn topic_error(&self, topic: &str, error: RDKafkaRespErr) -> KafkaResult<()> {
        self.0.topic_errors.lock().insert(topic.to_owned(), ErrorCode(error as i16));
        let errors = self.0.topic_errors.lock().clone();
        let action = InterceptAction::change::<MetadataRequest>(move |response| {
            for topic in &mut response.topics {
                if let Some(code) =
                    topic.name.as_ref().and_then(|name| errors.get(name)).filter(|code| !code.is_ok())
                {
                    (topic.error_code, topic.partitions) = (*code, Vec::new());
                }
            }
        });
        self.0.replace_fault(MockFault::TopicErrors, |cluster| {
            cluster.intercept(Intercept::on(ApiKey::Metadata).clients_only(), action)
        })
    }

    /// Sets the versions of an API that new connections are offered. Without a maximum, the API is not offered.
    pub fn apiversion(&self, api: RDKafkaApiKey, min: Option<i16>, max: Option<i16>) -> KafkaResult<()> {
        self.0.versions.lock().insert(api.into(), (min.unwrap_or(0), max.unwrap_or(-1)));
        let versions = self.0.versions.lock().clone();
        let action = InterceptAction::change::<ApiVersionsRequest>(move |response| {
            response.api_keys.retain_mut(|api| {
                if let Some(range) = versions.get(&api.api_key) {
                    (api.min_version, api.max_version) = *range;
                }
                api.max_version >= 0
            });
        });
        self.0.replace_fault(MockFault::Versions, |cluster| {
            cluster.intercept(Intercept::on(ApiKey::ApiVersions).clients_only(), action)
        })
    }

    /// Moves the leadership of a partition to a broker. None returns `NotImplemented`: use [`broker_down`](Self::broker_down).
    pub fn partition_leader(&self, topic: &str, partition: i32, broker: Option<i32>) -> KafkaResult<()> {
        let (Some(leader), MockBrokers { cluster, runtime, .. }) = (broker, &*self.0) else {
            return NOT_IMPLEMENTED;
        };
        let refused = |error| KafkaError::MockCluster(code_of(&error));
        let (admin, name) =
            (Admin::new(cluster.bootstrap()).map_err(refused)?, TopicPartition::new(topic, partition));
        let replicas = std::iter::once(leader)
            .chain(cluster.isr(topic, partition).into_iter().filter(|id| *id != leader))
            .collect();
        milena::blocking::wait(admin.alter_partition_reassignments([(name.clone(), Some(replicas))]))
            .and_then(milena::PerItem::one)
            .map_err(refused)?;
        run(
            runtime,
            cluster.wait("the new replica", |cluster| cluster.isr(topic, partition).contains(&leader)),
        )?;
        milena::blocking::wait(admin.elect_leaders(ElectionType::Preferred, [name]))
            .and_then(milena::PerItem::one)
            .map_err(refused)?;
        run(
            runtime,
            cluster.wait("the new leader", |cluster| cluster.leader(topic, partition) == Some(leader)),
        )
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
        let mut down = self.0.select(broker).into_iter().filter(|id| !self.0.cluster.running().contains(id));
        down.try_for_each(|id| run(&self.0.runtime, self.0.cluster.restart(id)))
    }

    /// Delays the traffic of a broker, or of all for the id −1.
    pub fn broker_round_trip_time(&self, broker: i32, delay: Duration) -> KafkaResult<()> {
        self.0
            .select(broker)
            .into_iter()
            .try_for_each(|id| self.0.replace_fault(MockFault::Delay(id), |cluster| cluster.delay(id, delay)))
    }

    /// Returns `NotImplemented`: a leader chooses the replica to read from by racks.
    pub fn partition_follower(&self, _topic: &str, _partition: i32, _broker: i32) -> KafkaResult<()> {
        NOT_IMPLEMENTED
    }

    /// Returns `NotImplemented`: the watermarks are those of real logs.
    pub fn follower_watermarks(
        &self,
        _topic: &str,
        _partition: i32,
        _low: Option<i64>,
        _high: Option<i64>,
    ) -> KafkaResult<()> {
        NOT_IMPLEMENTED
    }

    /// Returns `NotImplemented`: a running broker keeps its rack.
    pub fn broker_rack(&self, _broker: i32, _rack: &str) -> KafkaResult<()> {
        NOT_IMPLEMENTED
    }

    /// Returns `NotImplemented`: the coordinator is the leader of a partition of an internal topic.
    pub fn coordinator(&self, _coordinator: MockCoordinator, _broker: i32) -> KafkaResult<()> {
        NOT_IMPLEMENTED
    }
}
