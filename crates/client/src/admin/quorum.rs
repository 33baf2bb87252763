//! The calls for the KRaft quorum of the controllers.

use milena_core::cluster::NodeId;
use milena_protocol::Uuid;
use milena_protocol::messages::add_raft_voter_request::Listener;
use milena_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use milena_protocol::messages::describe_quorum_response::{Node, ReplicaState};
use milena_protocol::messages::{
    AddRaftVoterRequest, DescribeQuorumRequest, DescribeQuorumResponse, RemoveRaftVoterRequest,
    UnregisterControllerRequest,
};

use super::client::Admin;
use super::{AdminRequest, Call, known};
use crate::error::Error;

/// The state of the log of the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumInfo {
    /// The active controller.
    pub leader: NodeId,
    /// Its epoch.
    pub leader_epoch: i32,
    /// The end of the committed records.
    pub high_watermark: i64,
    /// The nodes that elect the leader, including the leader itself.
    pub voters: Vec<QuorumReplica>,
    /// The nodes that only read the log.
    pub observers: Vec<QuorumReplica>,
}

/// A voter or an observer of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumReplica {
    /// Its node id.
    pub id: NodeId,
    /// The id of its metadata directory; zero in a static quorum.
    pub directory_id: Uuid,
    /// The end of its log, if the leader knows it.
    pub log_end_offset: Option<i64>,
    /// The time of its last fetch, in milliseconds since the Unix epoch.
    pub last_fetch_timestamp: Option<i64>,
    /// The last time at which it had the whole log.
    pub last_caught_up_timestamp: Option<i64>,
    /// The listeners of a voter.
    pub endpoints: Vec<RaftVoterEndpoint>,
}

/// A listener of a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RaftVoterEndpoint {
    /// Its name, in capitals.
    pub listener: String,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
}

impl RaftVoterEndpoint {
    /// Creates an endpoint.
    pub fn new(listener: impl Into<String>, host: impl Into<String>, port: u16) -> Self {
        Self { listener: listener.into(), host: host.into(), port }
    }
}

impl Admin {
    /// Returns the active controller, and how far the other nodes have replicated the metadata.
    pub fn describe_metadata_quorum(&self) -> AdminRequest<QuorumInfo> {
        let topic = TopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![PartitionData { partition_index: 0 }],
        };
        // A node that is not the leader reports that in the entry of the partition, so this code
        // decides about a retry.
        let code_of = |response: &DescribeQuorumResponse| {
            let log = response.topics.first().and_then(|topic| topic.partitions.first());
            log.map_or(response.error_code, |log| log.error_code)
        };

        AdminRequest::new(self, async move |call: Call| {
            let response =
                call.ask_controller(DescribeQuorumRequest { topics: vec![topic] }, code_of).await?;
            Error::check_response(response.error_code, response.error_message)?;

            let log = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
            let log = log.ok_or_else(|| Error::incomplete("the quorum"))?;
            Error::check_response(log.error_code, log.error_message)?;

            let replicas = |states: &[ReplicaState]| {
                states.iter().map(|state| replica(state, &response.nodes)).collect()
            };
            Ok(QuorumInfo {
                leader: log.leader_id,
                leader_epoch: log.leader_epoch,
                high_watermark: log.high_watermark,
                voters: replicas(&log.current_voters),
                observers: replicas(&log.observers),
            })
        })
    }

    /// Makes an observer a voter (KIP-853). Needs kraft.version 1.
    pub fn add_raft_voter(
        &self,
        voter_id: NodeId,
        voter_directory_id: Uuid,
        endpoints: impl IntoIterator<Item = RaftVoterEndpoint>,
    ) -> AdminRequest<()> {
        let listeners = endpoints
            .into_iter()
            .map(|at| Listener { name: at.listener, host: at.host, port: at.port })
            .collect();

        AdminRequest::new(self, async move |call: Call| {
            let request = AddRaftVoterRequest {
                cluster_id: None,
                timeout_ms: call.timeout_ms(),
                voter_id,
                voter_directory_id,
                listeners,
                ack_when_committed: true,
            };
            let response = call.ask_controller(request, |response| response.error_code).await?;
            Error::check_response(response.error_code, response.error_message)
        })
    }

    /// Removes a voter (KIP-853). Needs kraft.version 1.
    pub fn remove_raft_voter(
        &self,
        voter_id: NodeId,
        voter_directory_id: Uuid,
    ) -> AdminRequest<()> {
        AdminRequest::new(self, async move |call: Call| {
            let request = RemoveRaftVoterRequest { cluster_id: None, voter_id, voter_directory_id };
            let response = call.ask_controller(request, |response| response.error_code).await?;
            Error::check_response(response.error_code, response.error_message)
        })
    }

    /// Removes the registration of a controller that has left the cluster permanently.
    pub fn unregister_controller(&self, controller_id: NodeId) -> AdminRequest<()> {
        AdminRequest::new(self, async move |call: Call| {
            let response = call
                .ask_controller(UnregisterControllerRequest { controller_id }, |response| {
                    response.error_code
                })
                .await?;
            Error::check_response(response.error_code, response.error_message)
        })
    }
}

fn replica(state: &ReplicaState, nodes: &[Node]) -> QuorumReplica {
    let listeners = nodes
        .iter()
        .filter(|node| node.node_id == state.replica_id)
        .flat_map(|node| &node.listeners);
    QuorumReplica {
        id: state.replica_id,
        directory_id: state.replica_directory_id,
        log_end_offset: known(state.log_end_offset),
        last_fetch_timestamp: known(state.last_fetch_timestamp),
        last_caught_up_timestamp: known(state.last_caught_up_timestamp),
        endpoints: listeners
            .map(|at| RaftVoterEndpoint::new(&at.name, &at.host, at.port))
            .collect(),
    }
}
