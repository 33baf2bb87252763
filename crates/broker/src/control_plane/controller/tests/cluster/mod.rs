//! A controller with several brokers. This file has the fixture that the tests share.

mod brokers;
mod elections;
mod replicas;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::{ErrorCode, Uuid};
use milena_storage::EpochEntry;

use crate::cluster_state::{ClusterState, PartitionRegistration};
use crate::control_plane::controller::{
    ConfigChange, ConfigOp, ControlBody, ControlRequest, ControllerConfig, ControllerEngine,
    CreateTopic, Effect, IsrChange,
};
use crate::control_plane::registry::RegisteredBroker;
use crate::metadata_cache::{BrokerEndpoint, BrokerInfo, MetadataUpdate};
use crate::replica_manager::{IntactLogs, LeaderAndIsr, LeaderlessLog, StopReplica};

const TOPIC: &str = "t";
const ID: Uuid = Uuid([b't'; 16]);

/// A controller and its registered brokers.
struct Cluster {
    engine: ControllerEngine,
    brokers: BTreeMap<i32, RegisteredBroker>,
    next_epoch: i64,
}

impl Cluster {
    /// A cluster with these brokers. They have answered all requests.
    fn of(ids: impl IntoIterator<Item = i32>) -> Self {
        let engine = elected(ClusterState::new("c".to_owned()));
        let mut cluster = Self { engine, brokers: BTreeMap::new(), next_epoch: 1 };
        cluster.join(ids);
        cluster
    }

    /// A cluster with one topic, which has one partition on `replicas`.
    fn with_partition(ids: impl IntoIterator<Item = i32>, replicas: &[i32]) -> Self {
        let mut cluster = Self::of(ids);
        cluster.create(TOPIC, vec![replicas.to_vec()]);
        cluster.requests();
        cluster
    }

    fn create(&mut self, name: &str, assignments: Vec<Vec<i32>>) {
        let request = CreateTopic {
            name: name.to_owned(),
            id: Uuid([name.as_bytes()[0]; 16]),
            num_partitions: -1,
            replication_factor: -1,
            assignments: (0..).zip(assignments).collect(),
            configs: Vec::new(),
        };
        self.engine.handle_create_topic(request, false).unwrap();
    }

    fn register(&mut self, id: i32) {
        let port = 9_000 + u16::try_from(id).unwrap();
        let endpoint =
            BrokerEndpoint { listener: "INTERNAL".to_owned(), host: "host".to_owned(), port };
        let info = BrokerInfo { id, rack: None, endpoints: vec![endpoint] };
        let epoch = self.next_epoch;
        let intact_logs = Arc::new(IntactLogs { open_since: Some(0), ..IntactLogs::default() });
        self.brokers.insert(id, RegisteredBroker::new(epoch, info, intact_logs));
        self.next_epoch += 1;
    }

    fn join(&mut self, ids: impl IntoIterator<Item = i32>) -> Vec<ControlRequest> {
        for id in ids {
            self.register(id);
        }
        self.engine.handle_brokers(&self.brokers);
        self.requests()
    }

    fn join_with(&mut self, id: i32, intact_logs: IntactLogs) {
        self.register(id);
        self.brokers.get_mut(&id).unwrap().intact_logs = Arc::new(intact_logs);
        self.join([]);
    }

    /// Reports the end of a broker's log in the current leader epoch. The first leader has written
    /// all its records.
    fn report(&mut self, id: i32, end_offset: i64) {
        let leader_epoch = self.partition().leader_epoch;
        let epochs = vec![EpochEntry { epoch: 0, start_offset: 0 }];
        let log = LeaderlessLog { leader_epoch, end_offset, epochs, ..Default::default() };
        self.brokers.get_mut(&id).unwrap().leaderless_logs = Arc::new([((ID, 0), log)].into());
        self.join([]);
    }

    fn fail(&mut self, ids: &[i32]) -> Vec<ControlRequest> {
        self.brokers.retain(|id, _| !ids.contains(id));
        self.engine.handle_brokers(&self.brokers);
        self.requests()
    }

    /// Returns all requests, and answers them.
    fn requests(&mut self) -> Vec<ControlRequest> {
        let mut all = Vec::new();
        loop {
            let requests = self.unanswered();
            if requests.is_empty() {
                return all;
            }
            for request in requests {
                self.engine.handle_response(request.id, &[]);
                all.push(request);
            }
        }
    }

    fn unanswered(&mut self) -> Vec<ControlRequest> {
        let effects: Vec<Effect> = std::iter::from_fn(|| self.engine.poll_effect()).collect();
        if effects.iter().any(|effect| matches!(effect, Effect::Send(_))) {
            assert_eq!(
                effects.first(),
                Some(&Effect::Persist),
                "the state must be stored before requests are sent"
            );
        }
        let sent = |effect| match effect {
            Effect::Send(request) => Some(request),
            Effect::Persist => None,
        };
        effects.into_iter().filter_map(sent).collect()
    }

    fn partition(&self) -> &PartitionRegistration {
        self.engine.state().partition(TOPIC, 0).unwrap()
    }

    /// Leader, leader epoch and ISR.
    fn leader_and_isr(&self) -> (i32, i32, Vec<i32>) {
        let partition = self.partition();
        (partition.leader, partition.leader_epoch, partition.isr.clone())
    }

    fn epoch(&self, broker: i32) -> i64 {
        self.brokers[&broker].epoch
    }

    /// Sends AlterPartition from the leader.
    fn alter_partition(&mut self, isr: &[i32]) -> Result<PartitionRegistration, ErrorCode> {
        let partition = self.partition().clone();
        let isr =
            isr.iter().map(|id| (*id, self.brokers.get(id).map_or(-1, |broker| broker.epoch)));
        let change = IsrChange {
            topic_id: ID,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: isr.collect(),
        };
        self.alter(partition.leader, change)
    }

    fn alter(
        &mut self,
        leader: i32,
        change: IsrChange,
    ) -> Result<PartitionRegistration, ErrorCode> {
        let epoch = self.epoch(leader);
        self.engine.handle_alter_partition(leader, epoch, &[change]).unwrap().remove(0)
    }

    fn allow_unclean_election(&mut self) {
        let change = ConfigChange {
            name: "unclean.leader.election.enable".to_owned(),
            op: ConfigOp::Set,
            value: Some("true".to_owned()),
        };
        self.engine.handle_incremental_alter_configs(TOPIC, vec![change], false).unwrap();
    }
}

fn elected(mut state: ClusterState) -> ControllerEngine {
    state.controller_epoch += 1;
    let config = ControllerConfig {
        node_id: 1,
        default_partitions: 1,
        default_replication_factor: 3,
        unclean_leader_election: false,
        leader_rebalance: None,
        inter_broker_listener: "INTERNAL".to_owned(),
    };
    ControllerEngine::elected(config, Arc::new(state))
}

fn roles(requests: &[ControlRequest], to: i32) -> Vec<&LeaderAndIsr> {
    requests
        .iter()
        .filter(|request| request.broker == to)
        .filter_map(|request| match &request.body {
            ControlBody::LeaderAndIsr(body) => Some(body),
            _ => None,
        })
        .collect()
}

fn updates(requests: &[ControlRequest], to: i32) -> Vec<&MetadataUpdate> {
    requests
        .iter()
        .filter(|request| request.broker == to)
        .filter_map(|request| match &request.body {
            ControlBody::UpdateMetadata(body) => Some(body),
            _ => None,
        })
        .collect()
}

fn stops(requests: &[ControlRequest], to: i32) -> Vec<&StopReplica> {
    requests
        .iter()
        .filter(|request| request.broker == to)
        .filter_map(|request| match &request.body {
            ControlBody::StopReplica(body) => Some(body),
            _ => None,
        })
        .collect()
}

fn addressees(requests: &[ControlRequest]) -> BTreeSet<i32> {
    requests.iter().map(|request| request.broker).collect()
}

fn is_update(request: &ControlRequest) -> bool {
    matches!(request.body, ControlBody::UpdateMetadata(_))
}
