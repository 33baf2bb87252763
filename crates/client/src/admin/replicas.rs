//! The calls that elect leaders and move replicas.

use std::collections::BTreeMap;

use milena_core::admin::{ItemCall, ItemError, ItemResults, ItemRoute, Subject, Target};
use milena_core::cluster::{NodeId, TopicPartition};
use milena_core::requests::{by_topic, of_topic};
use milena_protocol::ErrorCode;
use milena_protocol::messages::elect_leaders_request::TopicPartitions;
use milena_protocol::messages::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, ElectLeadersResponse,
    ListPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use super::client::Admin;
use super::{AdminRequest, Call, PerItem, ReassignmentOptions};
use crate::error::Error;

/// Which replica an election makes the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ElectionType {
    /// The first replica, if it is in sync.
    Preferred = 0,
    /// Any live replica of a partition without a leader. Acknowledged records can be lost.
    Unclean = 1,
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionReassignment {
    /// The old and the new replicas.
    pub replicas: Vec<NodeId>,
    /// The replicas that it adds.
    pub adding_replicas: Vec<NodeId>,
    /// The replicas that it removes at its end.
    pub removing_replicas: Vec<NodeId>,
}

impl Admin {
    /// Elects leaders. The result is false for a partition that needed no election.
    pub fn elect_leaders(
        &self,
        election_type: ElectionType,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> AdminRequest<PerItem<TopicPartition, bool>> {
        self.request_items(ItemCall::new(
            ItemRoute::to(Target::Controller, Subject::Partition),
            partitions,
            move |partitions, options| {
                let topics = by_topic(partitions.iter().map(|at| (at, at.partition)))
                    .map(|(topic, partitions)| TopicPartitions { topic, partitions });
                ElectLeadersRequest {
                    election_type: election_type as i8,
                    topic_partitions: Some(topics.collect()),
                    timeout_ms: options.timeout_ms,
                }
            },
            |_, response| ItemError::check(response.error_code, None).map(|()| elections(response)),
        ))
    }

    /// Elects the leaders of all partitions that need it, and returns these partitions.
    pub fn elect_all_leaders(
        &self,
        election_type: ElectionType,
    ) -> AdminRequest<PerItem<TopicPartition, bool>> {
        AdminRequest::new(self, async move |call: Call| {
            let request = ElectLeadersRequest {
                election_type: election_type as i8,
                topic_partitions: None,
                timeout_ms: call.timeout_ms(),
            };
            let response = call.ask_controller(request, |response| response.error_code).await?;
            Error::check_response(response.error_code, None)?;

            let view = call.admin.0.handle.metadata().view();
            let results = elections(response).into_iter().map(|(at, result)| {
                let subject = Subject::Partition(at.clone());
                (at, result.map_err(|error| subject.error(error, &view.cluster)))
            });
            Ok(PerItem(results.collect()))
        })
    }

    /// Starts to move partitions to these brokers, the preferred leader first. `None` cancels a
    /// reassignment.
    ///
    /// The call does not wait for the data to be copied: see
    /// [`list_partition_reassignments`](Self::list_partition_reassignments).
    pub fn alter_partition_reassignments(
        &self,
        targets: impl IntoIterator<Item = (TopicPartition, Option<Vec<NodeId>>)>,
    ) -> AdminRequest<PerItem<TopicPartition, ()>, ReassignmentOptions> {
        self.request_items(ItemCall::with_inputs(
            ItemRoute::to(Target::Controller, Subject::Partition),
            targets,
            |targets, options| {
                let entries = targets.iter().map(|(at, replicas)| {
                    let partition = ReassignablePartition {
                        partition_index: at.partition,
                        replicas: replicas.clone(),
                    };
                    (at, partition)
                });
                let topics = by_topic(entries)
                    .map(|(name, partitions)| ReassignableTopic { name, partitions })
                    .collect();
                AlterPartitionReassignmentsRequest {
                    topics,
                    timeout_ms: options.timeout_ms,
                    allow_replication_factor_change: !options.keeps_replication_factor,
                }
            },
            |_, response| {
                ItemError::check(response.error_code, response.error_message)?;
                let results = response.responses.into_iter().flat_map(|topic| {
                    of_topic(topic.name, topic.partitions, |one| {
                        (one.partition_index, ItemError::check(one.error_code, one.error_message))
                    })
                });
                Ok(results)
            },
        ))
    }

    /// Returns the reassignments in progress.
    pub fn list_partition_reassignments(
        &self,
    ) -> AdminRequest<BTreeMap<TopicPartition, PartitionReassignment>> {
        AdminRequest::new(self, async move |call: Call| {
            let request =
                ListPartitionReassignmentsRequest { timeout_ms: call.timeout_ms(), topics: None };
            let response = call.ask_controller(request, |response| response.error_code).await?;
            Error::check_response(response.error_code, response.error_message)?;

            let moving = response.topics.into_iter().flat_map(|topic| {
                of_topic(topic.name, topic.partitions, |one| {
                    let reassignment = PartitionReassignment {
                        replicas: one.replicas,
                        adding_replicas: one.adding_replicas,
                        removing_replicas: one.removing_replicas,
                    };
                    (one.partition_index, reassignment)
                })
            });
            Ok(moving.collect())
        })
    }
}

/// Returns for each partition whether a leader was elected. ELECTION_NOT_NEEDED is not an error.
fn elections(response: ElectLeadersResponse) -> impl ItemResults<TopicPartition, bool> {
    response.replica_election_results.into_iter().flat_map(|topic| {
        of_topic(topic.topic, topic.partition_result, |one| match one.error_code {
            ErrorCode::ELECTION_NOT_NEEDED => (one.partition_id, Ok(false)),
            code => (one.partition_id, ItemError::check(code, one.error_message).map(|()| true)),
        })
    })
}
