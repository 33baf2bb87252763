// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

//! Fills every struct at random with what a version can carry.

#![allow(clippy::redundant_closure_for_method_calls, reason = "one form for all types")]
#![allow(unused_variables, reason = "some messages have a field called version")]

use bytes::Bytes;
use milena_protocol::{ErrorCode, Uuid, messages};

use super::fill::{Fill, Random};

impl Fill for messages::add_offsets_to_txn_request::AddOffsetsToTxnRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            group_id: random.string(),
        }
    }
}

impl Fill for messages::add_offsets_to_txn_response::AddOffsetsToTxnResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { throttle_time_ms: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::add_partitions_to_txn_request::AddPartitionsToTxnRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactions: if version >= 4 {
                random.vec(|random| {
                    messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            v3_and_below_transactional_id: if version <= 3 {
                random.string()
            } else {
                String::new()
            },
            v3_and_below_producer_id: if version <= 3 { random.int() } else { 0 },
            v3_and_below_producer_epoch: if version <= 3 { random.int() as i16 } else { 0 },
            v3_and_below_topics: if version <= 3 {
                random.vec(|random| {
                    messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            verify_only: random.bool(),
            topics: random.vec(|random| {
                messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::add_partitions_to_txn_response::AddPartitionsToTxnResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: if version >= 4 { ErrorCode(random.int() as i16) } else { ErrorCode::NONE },
            results_by_transaction: if version >= 4 {
                random.vec(|random| {
                    messages::add_partitions_to_txn_response::AddPartitionsToTxnResult::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            results_by_topic_v3_and_below: if version <= 3 {
                random.vec(|random| {
                    messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::add_partitions_to_txn_response::AddPartitionsToTxnResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            topic_results: random.vec(|random| {
                messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            results_by_partition: random.vec(|random| {
                messages::add_partitions_to_txn_response::AddPartitionsToTxnPartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::add_partitions_to_txn_response::AddPartitionsToTxnPartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            partition_error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::add_raft_voter_request::AddRaftVoterRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            cluster_id: random.option(|random| random.string()),
            timeout_ms: random.int() as i32,
            voter_id: random.int() as i32,
            voter_directory_id: Uuid(random.bytes()),
            listeners: random
                .vec(|random| messages::add_raft_voter_request::Listener::fill(random, version)),
            ack_when_committed: if version == 1 { random.bool() } else { true },
        }
    }
}

impl Fill for messages::add_raft_voter_request::Listener {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), host: random.string(), port: random.int() as u16 }
    }
}

impl Fill for messages::add_raft_voter_response::AddRaftVoterResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::alter_client_quotas_request::AlterClientQuotasRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            entries: random.vec(|random| {
                messages::alter_client_quotas_request::EntryData::fill(random, version)
            }),
            validate_only: random.bool(),
        }
    }
}

impl Fill for messages::alter_client_quotas_request::EntryData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            entity: random.vec(|random| {
                messages::alter_client_quotas_request::EntityData::fill(random, version)
            }),
            ops: random
                .vec(|random| messages::alter_client_quotas_request::OpData::fill(random, version)),
        }
    }
}

impl Fill for messages::alter_client_quotas_request::EntityData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { entity_type: random.string(), entity_name: random.option(|random| random.string()) }
    }
}

impl Fill for messages::alter_client_quotas_request::OpData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { key: random.string(), value: random.int() as f64, remove: random.bool() }
    }
}

impl Fill for messages::alter_client_quotas_response::AlterClientQuotasResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            entries: random.vec(|random| {
                messages::alter_client_quotas_response::EntryData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_client_quotas_response::EntryData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            entity: random.vec(|random| {
                messages::alter_client_quotas_response::EntityData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_client_quotas_response::EntityData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { entity_type: random.string(), entity_name: random.option(|random| random.string()) }
    }
}

impl Fill for messages::alter_configs_request::AlterConfigsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resources: random.vec(|random| {
                messages::alter_configs_request::AlterConfigsResource::fill(random, version)
            }),
            validate_only: random.bool(),
        }
    }
}

impl Fill for messages::alter_configs_request::AlterConfigsResource {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resource_type: random.int() as i8,
            resource_name: random.string(),
            configs: random.vec(|random| {
                messages::alter_configs_request::AlterableConfig::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_configs_request::AlterableConfig {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), value: random.option(|random| random.string()) }
    }
}

impl Fill for messages::alter_configs_response::AlterConfigsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            responses: random.vec(|random| {
                messages::alter_configs_response::AlterConfigsResourceResponse::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_configs_response::AlterConfigsResourceResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            resource_type: random.int() as i8,
            resource_name: random.string(),
        }
    }
}

impl Fill for messages::alter_partition_reassignments_request::AlterPartitionReassignmentsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            timeout_ms: random.int() as i32,
            allow_replication_factor_change: if version == 1 { random.bool() } else { true },
            topics: random.vec(|random| {
                messages::alter_partition_reassignments_request::ReassignableTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_partition_reassignments_request::ReassignableTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::alter_partition_reassignments_request::ReassignablePartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_partition_reassignments_request::ReassignablePartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            replicas: random.option(|random| random.vec(|random| random.int() as i32)),
        }
    }
}

impl Fill
    for messages::alter_partition_reassignments_response::AlterPartitionReassignmentsResponse
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            allow_replication_factor_change: if version == 1 { random.bool() } else { true },
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            responses: random.vec(|random| {
                messages::alter_partition_reassignments_response::ReassignableTopicResponse::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_partition_reassignments_response::ReassignableTopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::alter_partition_reassignments_response::ReassignablePartitionResponse::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_partition_reassignments_response::ReassignablePartitionResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::alter_partition_request::AlterPartitionRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            broker_id: random.int() as i32,
            broker_epoch: random.int(),
            topics: random
                .vec(|random| messages::alter_partition_request::TopicData::fill(random, version)),
        }
    }
}

impl Fill for messages::alter_partition_request::TopicData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::alter_partition_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_partition_request::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            leader_epoch: random.int() as i32,
            new_isr: if version == 2 {
                random.vec(|random| random.int() as i32)
            } else {
                Vec::new()
            },
            new_isr_with_epochs: if version == 3 {
                random.vec(|random| {
                    messages::alter_partition_request::BrokerState::fill(random, version)
                })
            } else {
                Vec::new()
            },
            leader_recovery_state: random.int() as i8,
            partition_epoch: random.int() as i32,
        }
    }
}

impl Fill for messages::alter_partition_request::BrokerState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { broker_id: random.int() as i32, broker_epoch: random.int() }
    }
}

impl Fill for messages::alter_partition_response::AlterPartitionResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            topics: random
                .vec(|random| messages::alter_partition_response::TopicData::fill(random, version)),
        }
    }
}

impl Fill for messages::alter_partition_response::TopicData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::alter_partition_response::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_partition_response::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            leader_id: random.int() as i32,
            leader_epoch: random.int() as i32,
            isr: random.vec(|random| random.int() as i32),
            leader_recovery_state: random.int() as i8,
            partition_epoch: random.int() as i32,
        }
    }
}

impl Fill for messages::alter_replica_log_dirs_request::AlterReplicaLogDirsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            dirs: random.vec(|random| {
                messages::alter_replica_log_dirs_request::AlterReplicaLogDir::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::alter_replica_log_dirs_request::AlterReplicaLogDir {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            path: random.string(),
            topics: random.vec(|random| {
                messages::alter_replica_log_dirs_request::AlterReplicaLogDirTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_replica_log_dirs_request::AlterReplicaLogDirTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::alter_replica_log_dirs_response::AlterReplicaLogDirsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::alter_replica_log_dirs_response::AlterReplicaLogDirTopicResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_replica_log_dirs_response::AlterReplicaLogDirTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partitions: random.vec(|random| {
                messages::alter_replica_log_dirs_response::AlterReplicaLogDirPartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_replica_log_dirs_response::AlterReplicaLogDirPartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partitions: random.vec(|random| {
                messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestPartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, start_offset: random.int() }
    }
}

impl Fill for messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            responses: random.vec(|random| {
                messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponseTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponsePartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill
    for messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponsePartition
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::alter_user_scram_credentials_request::AlterUserScramCredentialsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            deletions: random.vec(|random| {
                messages::alter_user_scram_credentials_request::ScramCredentialDeletion::fill(
                    random, version,
                )
            }),
            upsertions: random.vec(|random| {
                messages::alter_user_scram_credentials_request::ScramCredentialUpsertion::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_user_scram_credentials_request::ScramCredentialDeletion {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), mechanism: random.int() as i8 }
    }
}

impl Fill for messages::alter_user_scram_credentials_request::ScramCredentialUpsertion {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            mechanism: random.int() as i8,
            iterations: random.int() as i32,
            salt: Bytes::from(random.payload()),
            salted_password: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            user: random.string(),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::api_versions_request::ApiVersionsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            client_software_name: if version >= 3 { random.string() } else { String::new() },
            client_software_version: if version >= 3 { random.string() } else { String::new() },
            cluster_id: if version == 5 { random.option(|random| random.string()) } else { None },
            node_id: if version == 5 { random.int() as i32 } else { -1 },
        }
    }
}

impl Fill for messages::api_versions_response::ApiVersionsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            api_keys: random
                .vec(|random| messages::api_versions_response::ApiVersion::fill(random, version)),
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            supported_features: if version >= 3 {
                random.vec(|random| {
                    messages::api_versions_response::SupportedFeatureKey::fill(random, version)
                })
            } else {
                Vec::new()
            },
            finalized_features_epoch: if version >= 3 { random.int() } else { -1 },
            finalized_features: if version >= 3 {
                random.vec(|random| {
                    messages::api_versions_response::FinalizedFeatureKey::fill(random, version)
                })
            } else {
                Vec::new()
            },
            zk_migration_ready: if version >= 3 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::api_versions_response::ApiVersion {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            api_key: random.int() as i16,
            min_version: random.int() as i16,
            max_version: random.int() as i16,
        }
    }
}

impl Fill for messages::api_versions_response::SupportedFeatureKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            min_version: random.int() as i16,
            max_version: random.int() as i16,
        }
    }
}

impl Fill for messages::api_versions_response::FinalizedFeatureKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            max_version_level: random.int() as i16,
            min_version_level: random.int() as i16,
        }
    }
}

impl Fill
    for messages::consumer_group_current_member_assignment_key::ConsumerGroupCurrentMemberAssignmentKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill
    for messages::consumer_group_current_member_assignment_value::ConsumerGroupCurrentMemberAssignmentValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_epoch: random.int() as i32,
            previous_member_epoch: random.int() as i32,
            state: random.int() as i8,
            assigned_partitions: random.vec(|random| {
                messages::consumer_group_current_member_assignment_value::TopicPartitions::fill(
                    random, version,
                )
            }),
            partitions_pending_revocation: random.vec(|random| {
                messages::consumer_group_current_member_assignment_value::TopicPartitions::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::consumer_group_current_member_assignment_value::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
            assignment_epochs: random.option(|random| random.vec(|random| random.int() as i32)),
        }
    }
}

impl Fill for messages::consumer_group_describe_request::ConsumerGroupDescribeRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            group_ids: random.vec(|random| random.string()),
            include_authorized_operations: random.bool(),
        }
    }
}

impl Fill for messages::consumer_group_describe_response::ConsumerGroupDescribeResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            groups: random.vec(|random| {
                messages::consumer_group_describe_response::DescribedGroup::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::consumer_group_describe_response::DescribedGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            group_id: random.string(),
            group_state: random.string(),
            group_epoch: random.int() as i32,
            assignment_epoch: random.int() as i32,
            assignor_name: random.string(),
            members: random.vec(|random| {
                messages::consumer_group_describe_response::Member::fill(random, version)
            }),
            authorized_operations: random.int() as i32,
        }
    }
}

impl Fill for messages::consumer_group_describe_response::Member {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            instance_id: random.option(|random| random.string()),
            rack_id: random.option(|random| random.string()),
            member_epoch: random.int() as i32,
            client_id: random.string(),
            client_host: random.string(),
            subscribed_topic_names: random.vec(|random| random.string()),
            subscribed_topic_regex: random.option(|random| random.string()),
            assignment: messages::consumer_group_describe_response::Assignment::fill(
                random, version,
            ),
            target_assignment: messages::consumer_group_describe_response::Assignment::fill(
                random, version,
            ),
            member_type: if version == 1 { random.int() as i8 } else { -1 },
        }
    }
}

impl Fill for messages::consumer_group_describe_response::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            topic_name: random.string(),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::consumer_group_describe_response::Assignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::consumer_group_describe_response::TopicPartitions::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            member_id: random.string(),
            member_epoch: random.int() as i32,
            instance_id: random.option(|random| random.string()),
            rack_id: random.option(|random| random.string()),
            rebalance_timeout_ms: random.int() as i32,
            subscribed_topic_names: random.option(|random| random.vec(|random| random.string())),
            subscribed_topic_regex: if version == 1 {
                random.option(|random| random.string())
            } else {
                None
            },
            server_assignor: random.option(|random| random.string()),
            topic_partitions: random.option(|random| {
                random.vec(|random| {
                    messages::consumer_group_heartbeat_request::TopicPartitions::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::consumer_group_heartbeat_request::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::consumer_group_heartbeat_response::ConsumerGroupHeartbeatResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            member_id: random.option(|random| random.string()),
            member_epoch: random.int() as i32,
            heartbeat_interval_ms: random.int() as i32,
            assignment: random.option(|random| {
                messages::consumer_group_heartbeat_response::Assignment::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::consumer_group_heartbeat_response::Assignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::consumer_group_heartbeat_response::TopicPartitions::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::consumer_group_heartbeat_response::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::consumer_group_member_metadata_key::ConsumerGroupMemberMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill for messages::consumer_group_member_metadata_value::ConsumerGroupMemberMetadataValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            instance_id: random.option(|random| random.string()),
            rack_id: random.option(|random| random.string()),
            client_id: random.string(),
            client_host: random.string(),
            subscribed_topic_names: random.vec(|random| random.string()),
            subscribed_topic_regex: random.option(|random| random.string()),
            rebalance_timeout_ms: random.int() as i32,
            server_assignor: random.option(|random| random.string()),
            classic_member_metadata: random.option(|random| {
                messages::consumer_group_member_metadata_value::ClassicMemberMetadata::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::consumer_group_member_metadata_value::ClassicMemberMetadata {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            session_timeout_ms: random.int() as i32,
            supported_protocols: random.vec(|random| {
                messages::consumer_group_member_metadata_value::ClassicProtocol::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::consumer_group_member_metadata_value::ClassicProtocol {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), metadata: Bytes::from(random.payload()) }
    }
}

impl Fill for messages::consumer_group_metadata_key::ConsumerGroupMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill for messages::consumer_group_metadata_value::ConsumerGroupMetadataValue {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { epoch: random.int() as i32, metadata_hash: random.int() }
    }
}

impl Fill for messages::consumer_group_partition_metadata_key::ConsumerGroupPartitionMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill
    for messages::consumer_group_partition_metadata_value::ConsumerGroupPartitionMetadataValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::consumer_group_partition_metadata_value::TopicMetadata::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::consumer_group_partition_metadata_value::TopicMetadata {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            topic_name: random.string(),
            num_partitions: random.int() as i32,
            partition_metadata: random.vec(|random| {
                messages::consumer_group_partition_metadata_value::PartitionMetadata::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::consumer_group_partition_metadata_value::PartitionMetadata {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition: random.int() as i32, racks: random.vec(|random| random.string()) }
    }
}

impl Fill for messages::consumer_group_regular_expression_key::ConsumerGroupRegularExpressionKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), regular_expression: random.string() }
    }
}

impl Fill
    for messages::consumer_group_regular_expression_value::ConsumerGroupRegularExpressionValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| random.string()),
            version: random.int(),
            timestamp: random.int(),
        }
    }
}

impl Fill for messages::consumer_group_target_assignment_member_key::ConsumerGroupTargetAssignmentMemberKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill
    for messages::consumer_group_target_assignment_member_value::ConsumerGroupTargetAssignmentMemberValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::consumer_group_target_assignment_member_value::TopicPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::consumer_group_target_assignment_member_value::TopicPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill
    for messages::consumer_group_target_assignment_metadata_key::ConsumerGroupTargetAssignmentMetadataKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill
    for messages::consumer_group_target_assignment_metadata_value::ConsumerGroupTargetAssignmentMetadataValue
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { assignment_epoch: random.int() as i32, assignment_timestamp: random.int() }
    }
}

impl Fill for messages::consumer_protocol_assignment::ConsumerProtocolAssignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            assigned_partitions: random.vec(|random| {
                messages::consumer_protocol_assignment::TopicPartition::fill(random, version)
            }),
            user_data: random.option(|random| Bytes::from(random.payload())),
        }
    }
}

impl Fill for messages::consumer_protocol_assignment::TopicPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::consumer_protocol_subscription::ConsumerProtocolSubscription {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| random.string()),
            user_data: random.option(|random| Bytes::from(random.payload())),
            owned_partitions: if version >= 1 {
                random.vec(|random| {
                    messages::consumer_protocol_subscription::TopicPartition::fill(random, version)
                })
            } else {
                Vec::new()
            },
            generation_id: if version >= 2 { random.int() as i32 } else { -1 },
            rack_id: if version == 3 { random.option(|random| random.string()) } else { None },
        }
    }
}

impl Fill for messages::consumer_protocol_subscription::TopicPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::controlled_shutdown_request::ControlledShutdownRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            broker_id: random.int() as i32,
            broker_epoch: if version >= 2 { random.int() } else { -1 },
        }
    }
}

impl Fill for messages::controlled_shutdown_response::ControlledShutdownResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            remaining_partitions: random.vec(|random| {
                messages::controlled_shutdown_response::RemainingPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::controlled_shutdown_response::RemainingPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string(), partition_index: random.int() as i32 }
    }
}

impl Fill for messages::create_acls_request::CreateAclsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            creations: random
                .vec(|random| messages::create_acls_request::AclCreation::fill(random, version)),
        }
    }
}

impl Fill for messages::create_acls_request::AclCreation {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            resource_type: random.int() as i8,
            resource_name: random.string(),
            resource_pattern_type: random.int() as i8,
            principal: random.string(),
            host: random.string(),
            operation: random.int() as i8,
            permission_type: random.int() as i8,
        }
    }
}

impl Fill for messages::create_acls_response::CreateAclsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::create_acls_response::AclCreationResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::create_acls_response::AclCreationResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::create_delegation_token_request::CreateDelegationTokenRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            owner_principal_type: if version == 3 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
            owner_principal_name: if version == 3 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
            renewers: random.vec(|random| {
                messages::create_delegation_token_request::CreatableRenewers::fill(random, version)
            }),
            max_lifetime_ms: random.int(),
        }
    }
}

impl Fill for messages::create_delegation_token_request::CreatableRenewers {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { principal_type: random.string(), principal_name: random.string() }
    }
}

impl Fill for messages::create_delegation_token_response::CreateDelegationTokenResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            principal_type: random.string(),
            principal_name: random.string(),
            token_requester_principal_type: if version == 3 {
                random.string()
            } else {
                String::new()
            },
            token_requester_principal_name: if version == 3 {
                random.string()
            } else {
                String::new()
            },
            issue_timestamp_ms: random.int(),
            expiry_timestamp_ms: random.int(),
            max_timestamp_ms: random.int(),
            token_id: random.string(),
            hmac: Bytes::from(random.payload()),
            throttle_time_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::create_partitions_request::CreatePartitionsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::create_partitions_request::CreatePartitionsTopic::fill(random, version)
            }),
            timeout_ms: random.int() as i32,
            validate_only: random.bool(),
        }
    }
}

impl Fill for messages::create_partitions_request::CreatePartitionsTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            count: random.int() as i32,
            assignments: random.option(|random| {
                random.vec(|random| {
                    messages::create_partitions_request::CreatePartitionsAssignment::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::create_partitions_request::CreatePartitionsAssignment {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { broker_ids: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::create_partitions_response::CreatePartitionsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::create_partitions_response::CreatePartitionsTopicResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::create_partitions_response::CreatePartitionsTopicResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::create_topics_request::CreateTopicsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::create_topics_request::CreatableTopic::fill(random, version)
            }),
            timeout_ms: random.int() as i32,
            validate_only: random.bool(),
        }
    }
}

impl Fill for messages::create_topics_request::CreatableTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            num_partitions: random.int() as i32,
            replication_factor: random.int() as i16,
            assignments: random.vec(|random| {
                messages::create_topics_request::CreatableReplicaAssignment::fill(random, version)
            }),
            configs: random.vec(|random| {
                messages::create_topics_request::CreatableTopicConfig::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::create_topics_request::CreatableReplicaAssignment {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            broker_ids: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::create_topics_request::CreatableTopicConfig {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), value: random.option(|random| random.string()) }
    }
}

impl Fill for messages::create_topics_response::CreateTopicsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::create_topics_response::CreatableTopicResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::create_topics_response::CreatableTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            topic_id: if version == 7 { Uuid(random.bytes()) } else { Uuid::ZERO },
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            topic_config_error_code: if version >= 5 {
                ErrorCode(random.int() as i16)
            } else {
                ErrorCode::NONE
            },
            num_partitions: if version >= 5 { random.int() as i32 } else { -1 },
            replication_factor: if version >= 5 { random.int() as i16 } else { -1 },
            configs: if version >= 5 {
                random.option(|random| {
                    random.vec(|random| {
                        messages::create_topics_response::CreatableTopicConfigs::fill(
                            random, version,
                        )
                    })
                })
            } else {
                Some(Vec::new())
            },
        }
    }
}

impl Fill for messages::create_topics_response::CreatableTopicConfigs {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            value: random.option(|random| random.string()),
            read_only: random.bool(),
            config_source: random.int() as i8,
            is_sensitive: random.bool(),
        }
    }
}

impl Fill for messages::delete_acls_request::DeleteAclsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            filters: random.vec(|random| {
                messages::delete_acls_request::DeleteAclsFilter::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_acls_request::DeleteAclsFilter {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            resource_type_filter: random.int() as i8,
            resource_name_filter: random.option(|random| random.string()),
            pattern_type_filter: random.int() as i8,
            principal_filter: random.option(|random| random.string()),
            host_filter: random.option(|random| random.string()),
            operation: random.int() as i8,
            permission_type: random.int() as i8,
        }
    }
}

impl Fill for messages::delete_acls_response::DeleteAclsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            filter_results: random.vec(|random| {
                messages::delete_acls_response::DeleteAclsFilterResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_acls_response::DeleteAclsFilterResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            matching_acls: random.vec(|random| {
                messages::delete_acls_response::DeleteAclsMatchingAcl::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_acls_response::DeleteAclsMatchingAcl {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            resource_type: random.int() as i8,
            resource_name: random.string(),
            pattern_type: random.int() as i8,
            principal: random.string(),
            host: random.string(),
            operation: random.int() as i8,
            permission_type: random.int() as i8,
        }
    }
}

impl Fill for messages::delete_groups_request::DeleteGroupsRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { groups_names: random.vec(|random| random.string()) }
    }
}

impl Fill for messages::delete_groups_response::DeleteGroupsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::delete_groups_response::DeletableGroupResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_groups_response::DeletableGroupResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            error_code: ErrorCode(random.int() as i16),
            error_message: if version == 3 {
                random.option(|random| random.string())
            } else {
                None
            },
        }
    }
}

impl Fill for messages::delete_records_request::DeleteRecordsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::delete_records_request::DeleteRecordsTopic::fill(random, version)
            }),
            timeout_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::delete_records_request::DeleteRecordsTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::delete_records_request::DeleteRecordsPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_records_request::DeleteRecordsPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, offset: random.int() }
    }
}

impl Fill for messages::delete_records_response::DeleteRecordsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::delete_records_response::DeleteRecordsTopicResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_records_response::DeleteRecordsTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::delete_records_response::DeleteRecordsPartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::delete_records_response::DeleteRecordsPartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            low_watermark: random.int(),
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string() }
    }
}

impl Fill for messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            responses: random.vec(|random| {
                messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_name: random.string(),
            topic_id: Uuid(random.bytes()),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::delete_share_group_state_request::DeleteShareGroupStateRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::delete_share_group_state_request::DeleteStateData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_share_group_state_request::DeleteStateData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::delete_share_group_state_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_share_group_state_request::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition: random.int() as i32 }
    }
}

impl Fill for messages::delete_share_group_state_response::DeleteShareGroupStateResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            results: random.vec(|random| {
                messages::delete_share_group_state_response::DeleteStateResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::delete_share_group_state_response::DeleteStateResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::delete_share_group_state_response::PartitionResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_share_group_state_response::PartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::delete_topics_request::DeleteTopicsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: if version == 6 {
                random.vec(|random| {
                    messages::delete_topics_request::DeleteTopicState::fill(random, version)
                })
            } else {
                Vec::new()
            },
            topic_names: if version <= 5 {
                random.vec(|random| random.string())
            } else {
                Vec::new()
            },
            timeout_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::delete_topics_request::DeleteTopicState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.option(|random| random.string()), topic_id: Uuid(random.bytes()) }
    }
}

impl Fill for messages::delete_topics_response::DeleteTopicsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            responses: random.vec(|random| {
                messages::delete_topics_response::DeletableTopicResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::delete_topics_response::DeletableTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version == 6 {
                random.option(|random| random.string())
            } else {
                Some(random.string())
            },
            topic_id: if version == 6 { Uuid(random.bytes()) } else { Uuid::ZERO },
            error_code: ErrorCode(random.int() as i16),
            error_message: if version >= 5 {
                random.option(|random| random.string())
            } else {
                None
            },
        }
    }
}

impl Fill for messages::describe_acls_request::DescribeAclsRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            resource_type_filter: random.int() as i8,
            resource_name_filter: random.option(|random| random.string()),
            pattern_type_filter: random.int() as i8,
            principal_filter: random.option(|random| random.string()),
            host_filter: random.option(|random| random.string()),
            operation: random.int() as i8,
            permission_type: random.int() as i8,
        }
    }
}

impl Fill for messages::describe_acls_response::DescribeAclsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            resources: random.vec(|random| {
                messages::describe_acls_response::DescribeAclsResource::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_acls_response::DescribeAclsResource {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resource_type: random.int() as i8,
            resource_name: random.string(),
            pattern_type: random.int() as i8,
            acls: random.vec(|random| {
                messages::describe_acls_response::AclDescription::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_acls_response::AclDescription {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            principal: random.string(),
            host: random.string(),
            operation: random.int() as i8,
            permission_type: random.int() as i8,
        }
    }
}

impl Fill for messages::describe_client_quotas_request::DescribeClientQuotasRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            components: random.vec(|random| {
                messages::describe_client_quotas_request::ComponentData::fill(random, version)
            }),
            strict: random.bool(),
        }
    }
}

impl Fill for messages::describe_client_quotas_request::ComponentData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            entity_type: random.string(),
            match_type: random.int() as i8,
            r#match: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::describe_client_quotas_response::DescribeClientQuotasResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            entries: random.option(|random| {
                random.vec(|random| {
                    messages::describe_client_quotas_response::EntryData::fill(random, version)
                })
            }),
        }
    }
}

impl Fill for messages::describe_client_quotas_response::EntryData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            entity: random.vec(|random| {
                messages::describe_client_quotas_response::EntityData::fill(random, version)
            }),
            values: random.vec(|random| {
                messages::describe_client_quotas_response::ValueData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_client_quotas_response::EntityData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { entity_type: random.string(), entity_name: random.option(|random| random.string()) }
    }
}

impl Fill for messages::describe_client_quotas_response::ValueData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { key: random.string(), value: random.int() as f64 }
    }
}

impl Fill for messages::describe_cluster_request::DescribeClusterRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            include_cluster_authorized_operations: random.bool(),
            endpoint_type: if version >= 1 { random.int() as i8 } else { 1 },
            include_fenced_brokers: if version == 2 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::describe_cluster_response::DescribeClusterResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            endpoint_type: if version >= 1 { random.int() as i8 } else { 1 },
            cluster_id: random.string(),
            controller_id: random.int() as i32,
            brokers: random.vec(|random| {
                messages::describe_cluster_response::DescribeClusterBroker::fill(random, version)
            }),
            cluster_authorized_operations: random.int() as i32,
        }
    }
}

impl Fill for messages::describe_cluster_response::DescribeClusterBroker {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            broker_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: random.option(|random| random.string()),
            is_fenced: if version == 2 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::describe_configs_request::DescribeConfigsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resources: random.vec(|random| {
                messages::describe_configs_request::DescribeConfigsResource::fill(random, version)
            }),
            include_synonyms: random.bool(),
            include_documentation: if version >= 3 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::describe_configs_request::DescribeConfigsResource {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            resource_type: random.int() as i8,
            resource_name: random.string(),
            configuration_keys: random.option(|random| random.vec(|random| random.string())),
        }
    }
}

impl Fill for messages::describe_configs_response::DescribeConfigsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            results: random.vec(|random| {
                messages::describe_configs_response::DescribeConfigsResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_configs_response::DescribeConfigsResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            resource_type: random.int() as i8,
            resource_name: random.string(),
            configs: random.vec(|random| {
                messages::describe_configs_response::DescribeConfigsResourceResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::describe_configs_response::DescribeConfigsResourceResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            value: random.option(|random| random.string()),
            read_only: random.bool(),
            config_source: random.int() as i8,
            is_sensitive: random.bool(),
            synonyms: random.vec(|random| {
                messages::describe_configs_response::DescribeConfigsSynonym::fill(random, version)
            }),
            config_type: if version >= 3 { random.int() as i8 } else { 0 },
            documentation: if version >= 3 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
        }
    }
}

impl Fill for messages::describe_configs_response::DescribeConfigsSynonym {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            value: random.option(|random| random.string()),
            source: random.int() as i8,
        }
    }
}

impl Fill for messages::describe_delegation_token_request::DescribeDelegationTokenRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            owners: random.option(|random| {
                random.vec(|random| {
                    messages::describe_delegation_token_request::DescribeDelegationTokenOwner::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::describe_delegation_token_request::DescribeDelegationTokenOwner {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { principal_type: random.string(), principal_name: random.string() }
    }
}

impl Fill for messages::describe_delegation_token_response::DescribeDelegationTokenResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            tokens: random.vec(|random| {
                messages::describe_delegation_token_response::DescribedDelegationToken::fill(
                    random, version,
                )
            }),
            throttle_time_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::describe_delegation_token_response::DescribedDelegationToken {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            principal_type: random.string(),
            principal_name: random.string(),
            token_requester_principal_type: if version == 3 {
                random.string()
            } else {
                String::new()
            },
            token_requester_principal_name: if version == 3 {
                random.string()
            } else {
                String::new()
            },
            issue_timestamp: random.int(),
            expiry_timestamp: random.int(),
            max_timestamp: random.int(),
            token_id: random.string(),
            hmac: Bytes::from(random.payload()),
            renewers: random.vec(|random| {
                messages::describe_delegation_token_response::DescribedDelegationTokenRenewer::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::describe_delegation_token_response::DescribedDelegationTokenRenewer {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { principal_type: random.string(), principal_name: random.string() }
    }
}

impl Fill for messages::describe_groups_request::DescribeGroupsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            groups: random.vec(|random| random.string()),
            include_authorized_operations: if version >= 3 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::describe_groups_response::DescribeGroupsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            groups: random.vec(|random| {
                messages::describe_groups_response::DescribedGroup::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_groups_response::DescribedGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: if version == 6 {
                random.option(|random| random.string())
            } else {
                None
            },
            group_id: random.string(),
            group_state: random.string(),
            protocol_type: random.string(),
            protocol_data: random.string(),
            members: random.vec(|random| {
                messages::describe_groups_response::DescribedGroupMember::fill(random, version)
            }),
            authorized_operations: if version >= 3 { random.int() as i32 } else { i32::MIN },
        }
    }
}

impl Fill for messages::describe_groups_response::DescribedGroupMember {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            group_instance_id: if version >= 4 {
                random.option(|random| random.string())
            } else {
                None
            },
            client_id: random.string(),
            client_host: random.string(),
            member_metadata: Bytes::from(random.payload()),
            member_assignment: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::describe_log_dirs_request::DescribeLogDirsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.option(|random| {
                random.vec(|random| {
                    messages::describe_log_dirs_request::DescribableLogDirTopic::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::describe_log_dirs_request::DescribableLogDirTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::describe_log_dirs_response::DescribeLogDirsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: if version >= 3 { ErrorCode(random.int() as i16) } else { ErrorCode::NONE },
            results: random.vec(|random| {
                messages::describe_log_dirs_response::DescribeLogDirsResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_log_dirs_response::DescribeLogDirsResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            log_dir: random.string(),
            topics: random.vec(|random| {
                messages::describe_log_dirs_response::DescribeLogDirsTopic::fill(random, version)
            }),
            total_bytes: if version >= 4 { random.int() } else { -1 },
            usable_bytes: if version >= 4 { random.int() } else { -1 },
            is_cordoned: if version == 5 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::describe_log_dirs_response::DescribeLogDirsTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::describe_log_dirs_response::DescribeLogDirsPartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::describe_log_dirs_response::DescribeLogDirsPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            partition_size: random.int(),
            offset_lag: random.int(),
            is_future_key: random.bool(),
        }
    }
}

impl Fill for messages::describe_producers_request::DescribeProducersRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::describe_producers_request::TopicRequest::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_producers_request::TopicRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partition_indexes: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::describe_producers_response::DescribeProducersResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::describe_producers_response::TopicResponse::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_producers_response::TopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::describe_producers_response::PartitionResponse::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_producers_response::PartitionResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            active_producers: random.vec(|random| {
                messages::describe_producers_response::ProducerState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_producers_response::ProducerState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            producer_id: random.int(),
            producer_epoch: random.int() as i32,
            last_sequence: random.int() as i32,
            last_timestamp: random.int(),
            coordinator_epoch: random.int() as i32,
            current_txn_start_offset: random.int(),
        }
    }
}

impl Fill for messages::describe_quorum_request::DescribeQuorumRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random
                .vec(|random| messages::describe_quorum_request::TopicData::fill(random, version)),
        }
    }
}

impl Fill for messages::describe_quorum_request::TopicData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partitions: random.vec(|random| {
                messages::describe_quorum_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_quorum_request::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32 }
    }
}

impl Fill for messages::describe_quorum_response::DescribeQuorumResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: if version == 2 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
            topics: random
                .vec(|random| messages::describe_quorum_response::TopicData::fill(random, version)),
            nodes: if version == 2 {
                random.vec(|random| messages::describe_quorum_response::Node::fill(random, version))
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::describe_quorum_response::TopicData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partitions: random.vec(|random| {
                messages::describe_quorum_response::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_quorum_response::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: if version == 2 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
            leader_id: random.int() as i32,
            leader_epoch: random.int() as i32,
            high_watermark: random.int(),
            current_voters: random.vec(|random| {
                messages::describe_quorum_response::ReplicaState::fill(random, version)
            }),
            observers: random.vec(|random| {
                messages::describe_quorum_response::ReplicaState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_quorum_response::Node {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            listeners: random
                .vec(|random| messages::describe_quorum_response::Listener::fill(random, version)),
        }
    }
}

impl Fill for messages::describe_quorum_response::Listener {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), host: random.string(), port: random.int() as u16 }
    }
}

impl Fill for messages::describe_quorum_response::ReplicaState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            replica_id: random.int() as i32,
            replica_directory_id: if version == 2 { Uuid(random.bytes()) } else { Uuid::ZERO },
            log_end_offset: random.int(),
            last_fetch_timestamp: if version >= 1 { random.int() } else { -1 },
            last_caught_up_timestamp: if version >= 1 { random.int() } else { -1 },
        }
    }
}

impl Fill for messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            groups: random.vec(|random| {
                messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill
    for messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self { group_id: random.string(),
topics: random.option(|random| random.vec(|random| messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestTopic::fill(random, version))),
 }
    }
}

impl Fill
    for messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestTopic
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            groups: random.vec(|random| {
                messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill
    for messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseTopic::fill(
                    random, version,
                )
            }),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill
    for messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseTopic
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self { topic_name: random.string(),
topic_id: Uuid(random.bytes()),
partitions: random.vec(|random| messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition::fill(random, version)),
 }
    }
}

impl Fill
    for messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            start_offset: random.int(),
            leader_epoch: random.int() as i32,
            lag: if version == 1 { random.int() } else { -1 },
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::describe_topic_partitions_request::DescribeTopicPartitionsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: random.vec(|random| {
                messages::describe_topic_partitions_request::TopicRequest::fill(random, version)
            }),
            response_partition_limit: random.int() as i32,
            cursor: random.option(|random| {
                messages::describe_topic_partitions_request::Cursor::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_topic_partitions_request::TopicRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string() }
    }
}

impl Fill for messages::describe_topic_partitions_request::Cursor {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string(), partition_index: random.int() as i32 }
    }
}

impl Fill for messages::describe_topic_partitions_response::DescribeTopicPartitionsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic::fill(
                    random, version,
                )
            }),
            next_cursor: random
                .option(|random| messages::describe_topic_partitions_response::Cursor::fill(random, version)),
        }
    }
}

impl Fill for messages::describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            name: random.option(|random| random.string()),
            topic_id: Uuid(random.bytes()),
            is_internal: random.bool(),
            partitions: random.vec(|random| {
                messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition::fill(
                    random, version,
                )
            }),
            topic_authorized_operations: random.int() as i32,
        }
    }
}

impl Fill
    for messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            partition_index: random.int() as i32,
            leader_id: random.int() as i32,
            leader_epoch: random.int() as i32,
            replica_nodes: random.vec(|random| random.int() as i32),
            isr_nodes: random.vec(|random| random.int() as i32),
            eligible_leader_replicas: random
                .option(|random| random.vec(|random| random.int() as i32)),
            last_known_elr: random.option(|random| random.vec(|random| random.int() as i32)),
            offline_replicas: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::describe_topic_partitions_response::Cursor {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string(), partition_index: random.int() as i32 }
    }
}

impl Fill for messages::describe_transactions_request::DescribeTransactionsRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { transactional_ids: random.vec(|random| random.string()) }
    }
}

impl Fill for messages::describe_transactions_response::DescribeTransactionsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            transaction_states: random.vec(|random| {
                messages::describe_transactions_response::TransactionState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_transactions_response::TransactionState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            transactional_id: random.string(),
            transaction_state: random.string(),
            transaction_timeout_ms: random.int() as i32,
            transaction_start_time_ms: random.int(),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            topics: random.vec(|random| {
                messages::describe_transactions_response::TopicData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::describe_transactions_response::TopicData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill
    for messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            users: random.option(|random| {
                random.vec(|random| {
                    messages::describe_user_scram_credentials_request::UserName::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::describe_user_scram_credentials_request::UserName {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string() }
    }
}

impl Fill
    for messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResponse
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            results: random.vec(|random| {
                messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill
    for messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            user: random.string(),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            credential_infos: random.vec(|random| {
                messages::describe_user_scram_credentials_response::CredentialInfo::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::describe_user_scram_credentials_response::CredentialInfo {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { mechanism: random.int() as i8, iterations: random.int() as i32 }
    }
}

impl Fill for messages::elect_leaders_request::ElectLeadersRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            election_type: if version >= 1 { random.int() as i8 } else { 0 },
            topic_partitions: random.option(|random| {
                random.vec(|random| {
                    messages::elect_leaders_request::TopicPartitions::fill(random, version)
                })
            }),
            timeout_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::elect_leaders_request::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partitions: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::elect_leaders_response::ElectLeadersResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: if version >= 1 { ErrorCode(random.int() as i16) } else { ErrorCode::NONE },
            replica_election_results: random.vec(|random| {
                messages::elect_leaders_response::ReplicaElectionResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::elect_leaders_response::ReplicaElectionResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: random.string(),
            partition_result: random.vec(|random| {
                messages::elect_leaders_response::PartitionResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::elect_leaders_response::PartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_id: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::end_txn_request::EndTxnRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            committed: random.bool(),
        }
    }
}

impl Fill for messages::end_txn_response::EndTxnResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            producer_id: if version == 5 { random.int() } else { -1 },
            producer_epoch: if version == 5 { random.int() as i16 } else { -1 },
        }
    }
}

impl Fill for messages::expire_delegation_token_request::ExpireDelegationTokenRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { hmac: Bytes::from(random.payload()), expiry_time_period_ms: random.int() }
    }
}

impl Fill for messages::expire_delegation_token_response::ExpireDelegationTokenResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            expiry_timestamp_ms: random.int(),
            throttle_time_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::fetch_request::FetchRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            cluster_id: if version >= 12 { random.option(|random| random.string()) } else { None },
            replica_id: if version <= 14 { random.int() as i32 } else { -1 },
            replica_state: if version >= 15 {
                messages::fetch_request::ReplicaState::fill(random, version)
            } else {
                messages::fetch_request::ReplicaState::default()
            },
            max_wait_ms: random.int() as i32,
            min_bytes: random.int() as i32,
            max_bytes: random.int() as i32,
            isolation_level: random.int() as i8,
            session_id: if version >= 7 { random.int() as i32 } else { 0 },
            session_epoch: if version >= 7 { random.int() as i32 } else { -1 },
            topics: random.vec(|random| messages::fetch_request::FetchTopic::fill(random, version)),
            forgotten_topics_data: if version >= 7 {
                random.vec(|random| messages::fetch_request::ForgottenTopic::fill(random, version))
            } else {
                Vec::new()
            },
            rack_id: if version >= 11 { random.string() } else { String::new() },
        }
    }
}

impl Fill for messages::fetch_request::ReplicaState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { replica_id: random.int() as i32, replica_epoch: random.int() }
    }
}

impl Fill for messages::fetch_request::FetchTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: if version <= 12 { random.string() } else { String::new() },
            topic_id: if version >= 13 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random
                .vec(|random| messages::fetch_request::FetchPartition::fill(random, version)),
        }
    }
}

impl Fill for messages::fetch_request::FetchPartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            current_leader_epoch: if version >= 9 { random.int() as i32 } else { -1 },
            fetch_offset: random.int(),
            last_fetched_epoch: if version >= 12 { random.int() as i32 } else { -1 },
            log_start_offset: if version >= 5 { random.int() } else { -1 },
            partition_max_bytes: random.int() as i32,
            replica_directory_id: if version >= 17 { Uuid(random.bytes()) } else { Uuid::ZERO },
            high_watermark: if version == 18 { random.int() } else { i64::MAX },
        }
    }
}

impl Fill for messages::fetch_request::ForgottenTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: if version <= 12 { random.string() } else { String::new() },
            topic_id: if version >= 13 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::fetch_response::FetchResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: if version >= 7 { ErrorCode(random.int() as i16) } else { ErrorCode::NONE },
            session_id: if version >= 7 { random.int() as i32 } else { 0 },
            responses: random.vec(|random| {
                messages::fetch_response::FetchableTopicResponse::fill(random, version)
            }),
            node_endpoints: if version >= 16 {
                random.vec(|random| messages::fetch_response::NodeEndpoint::fill(random, version))
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::fetch_response::FetchableTopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: if version <= 12 { random.string() } else { String::new() },
            topic_id: if version >= 13 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random
                .vec(|random| messages::fetch_response::PartitionData::fill(random, version)),
        }
    }
}

impl Fill for messages::fetch_response::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            high_watermark: random.int(),
            last_stable_offset: random.int(),
            log_start_offset: if version >= 5 { random.int() } else { -1 },
            diverging_epoch: if version >= 12 {
                messages::fetch_response::EpochEndOffset::fill(random, version)
            } else {
                messages::fetch_response::EpochEndOffset::default()
            },
            current_leader: if version >= 12 {
                messages::fetch_response::LeaderIdAndEpoch::fill(random, version)
            } else {
                messages::fetch_response::LeaderIdAndEpoch::default()
            },
            snapshot_id: if version >= 12 {
                messages::fetch_response::SnapshotId::fill(random, version)
            } else {
                messages::fetch_response::SnapshotId::default()
            },
            aborted_transactions: random.option(|random| {
                random.vec(|random| {
                    messages::fetch_response::AbortedTransaction::fill(random, version)
                })
            }),
            preferred_read_replica: if version >= 11 { random.int() as i32 } else { -1 },
            records: random.option(|random| Bytes::from(random.payload())),
        }
    }
}

impl Fill for messages::fetch_response::EpochEndOffset {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { epoch: random.int() as i32, end_offset: random.int() }
    }
}

impl Fill for messages::fetch_response::LeaderIdAndEpoch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { leader_id: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill for messages::fetch_response::SnapshotId {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { end_offset: random.int(), epoch: random.int() as i32 }
    }
}

impl Fill for messages::fetch_response::AbortedTransaction {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { producer_id: random.int(), first_offset: random.int() }
    }
}

impl Fill for messages::fetch_response::NodeEndpoint {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::find_coordinator_request::FindCoordinatorRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            key: if version <= 3 { random.string() } else { String::new() },
            key_type: if version >= 1 { random.int() as i8 } else { 0 },
            coordinator_keys: if version >= 4 {
                random.vec(|random| random.string())
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::find_coordinator_response::FindCoordinatorResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            error_code: if version <= 3 { ErrorCode(random.int() as i16) } else { ErrorCode::NONE },
            error_message: if (1..=3).contains(&version) {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
            node_id: if version <= 3 { random.int() as i32 } else { 0 },
            host: if version <= 3 { random.string() } else { String::new() },
            port: if version <= 3 { random.int() as i32 } else { 0 },
            coordinators: if version >= 4 {
                random.vec(|random| {
                    messages::find_coordinator_response::Coordinator::fill(random, version)
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::find_coordinator_response::Coordinator {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            key: random.string(),
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::get_telemetry_subscriptions_request::GetTelemetrySubscriptionsRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { client_instance_id: Uuid(random.bytes()) }
    }
}

impl Fill for messages::get_telemetry_subscriptions_response::GetTelemetrySubscriptionsResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            client_instance_id: Uuid(random.bytes()),
            subscription_id: random.int() as i32,
            accepted_compression_types: random.vec(|random| random.int() as i8),
            push_interval_ms: random.int() as i32,
            telemetry_max_bytes: random.int() as i32,
            delta_temporality: random.bool(),
            requested_metrics: random.vec(|random| random.string()),
        }
    }
}

impl Fill for messages::group_metadata_key::GroupMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group: random.string() }
    }
}

impl Fill for messages::group_metadata_value::GroupMetadataValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            protocol_type: random.string(),
            generation: random.int() as i32,
            protocol: random.option(|random| random.string()),
            leader: random.option(|random| random.string()),
            current_state_timestamp: if version >= 2 { random.int() } else { -1 },
            members: random.vec(|random| {
                messages::group_metadata_value::MemberMetadata::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::group_metadata_value::MemberMetadata {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            group_instance_id: if version >= 3 {
                random.option(|random| random.string())
            } else {
                None
            },
            client_id: random.string(),
            client_host: random.string(),
            rebalance_timeout: if version >= 1 { random.int() as i32 } else { -1 },
            session_timeout: random.int() as i32,
            subscription: Bytes::from(random.payload()),
            assignment: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::heartbeat_request::HeartbeatRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            generation_id: random.int() as i32,
            member_id: random.string(),
            group_instance_id: if version >= 3 {
                random.option(|random| random.string())
            } else {
                None
            },
        }
    }
}

impl Fill for messages::heartbeat_response::HeartbeatResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::incremental_alter_configs_request::IncrementalAlterConfigsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resources: random.vec(|random| {
                messages::incremental_alter_configs_request::AlterConfigsResource::fill(
                    random, version,
                )
            }),
            validate_only: random.bool(),
        }
    }
}

impl Fill for messages::incremental_alter_configs_request::AlterConfigsResource {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resource_type: random.int() as i8,
            resource_name: random.string(),
            configs: random.vec(|random| {
                messages::incremental_alter_configs_request::AlterableConfig::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::incremental_alter_configs_request::AlterableConfig {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            config_operation: random.int() as i8,
            value: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::incremental_alter_configs_response::IncrementalAlterConfigsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            responses: random.vec(|random| {
                messages::incremental_alter_configs_response::AlterConfigsResourceResponse::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::incremental_alter_configs_response::AlterConfigsResourceResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            resource_type: random.int() as i8,
            resource_name: random.string(),
        }
    }
}

impl Fill for messages::init_producer_id_request::InitProducerIdRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactional_id: random.option(|random| random.string()),
            transaction_timeout_ms: random.int() as i32,
            producer_id: if version >= 3 { random.int() } else { -1 },
            producer_epoch: if version >= 3 { random.int() as i16 } else { -1 },
            enable2_pc: if version == 6 { random.bool() } else { false },
            keep_prepared_txn: if version == 6 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::init_producer_id_response::InitProducerIdResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            ongoing_txn_producer_id: if version == 6 { random.int() } else { -1 },
            ongoing_txn_producer_epoch: if version == 6 { random.int() as i16 } else { -1 },
        }
    }
}

impl Fill for messages::initialize_share_group_state_request::InitializeShareGroupStateRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::initialize_share_group_state_request::InitializeStateData::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::initialize_share_group_state_request::InitializeStateData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::initialize_share_group_state_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::initialize_share_group_state_request::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            state_epoch: random.int() as i32,
            start_offset: random.int(),
        }
    }
}

impl Fill for messages::initialize_share_group_state_response::InitializeShareGroupStateResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            results: random.vec(|random| {
                messages::initialize_share_group_state_response::InitializeStateResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::initialize_share_group_state_response::InitializeStateResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::initialize_share_group_state_response::PartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::initialize_share_group_state_response::PartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::join_group_request::JoinGroupRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            session_timeout_ms: random.int() as i32,
            rebalance_timeout_ms: if version >= 1 { random.int() as i32 } else { -1 },
            member_id: random.string(),
            group_instance_id: if version >= 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            protocol_type: random.string(),
            protocols: random.vec(|random| {
                messages::join_group_request::JoinGroupRequestProtocol::fill(random, version)
            }),
            reason: if version >= 8 { random.option(|random| random.string()) } else { None },
        }
    }
}

impl Fill for messages::join_group_request::JoinGroupRequestProtocol {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), metadata: Bytes::from(random.payload()) }
    }
}

impl Fill for messages::join_group_response::JoinGroupResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 2 { random.int() as i32 } else { 0 },
            error_code: ErrorCode(random.int() as i16),
            generation_id: random.int() as i32,
            protocol_type: if version >= 7 {
                random.option(|random| random.string())
            } else {
                None
            },
            protocol_name: if version >= 7 {
                random.option(|random| random.string())
            } else {
                Some(random.string())
            },
            leader: random.string(),
            skip_assignment: if version == 9 { random.bool() } else { false },
            member_id: random.string(),
            members: random.vec(|random| {
                messages::join_group_response::JoinGroupResponseMember::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::join_group_response::JoinGroupResponseMember {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            group_instance_id: if version >= 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            metadata: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::leader_and_isr_request::LeaderAndIsrRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            controller_id: random.int() as i32,
            is_kraft_controller: if version == 7 { random.bool() } else { false },
            controller_epoch: random.int() as i32,
            broker_epoch: if version >= 2 { random.int() } else { -1 },
            r#type: if version >= 5 { random.int() as i8 } else { 0 },
            ungrouped_partition_states: if version <= 1 {
                random.vec(|random| {
                    messages::leader_and_isr_request::LeaderAndIsrPartitionState::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            topic_states: if version >= 2 {
                random.vec(|random| {
                    messages::leader_and_isr_request::LeaderAndIsrTopicState::fill(random, version)
                })
            } else {
                Vec::new()
            },
            live_leaders: random.vec(|random| {
                messages::leader_and_isr_request::LeaderAndIsrLiveLeader::fill(random, version)
            }),
            control_sequence: if version >= 4 { random.int() } else { -1 },
        }
    }
}

impl Fill for messages::leader_and_isr_request::LeaderAndIsrTopicState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            topic_id: if version >= 5 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partition_states: random.vec(|random| {
                messages::leader_and_isr_request::LeaderAndIsrPartitionState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::leader_and_isr_request::LeaderAndIsrLiveLeader {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            broker_id: random.int() as i32,
            host_name: random.string(),
            port: random.int() as i32,
        }
    }
}

impl Fill for messages::leader_and_isr_request::LeaderAndIsrPartitionState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: if version <= 1 { random.string() } else { String::new() },
            partition_index: random.int() as i32,
            controller_epoch: random.int() as i32,
            leader: random.int() as i32,
            leader_epoch: random.int() as i32,
            isr: random.vec(|random| random.int() as i32),
            partition_epoch: random.int() as i32,
            replicas: random.vec(|random| random.int() as i32),
            adding_replicas: if version >= 3 {
                random.vec(|random| random.int() as i32)
            } else {
                Vec::new()
            },
            removing_replicas: if version >= 3 {
                random.vec(|random| random.int() as i32)
            } else {
                Vec::new()
            },
            is_new: if version >= 1 { random.bool() } else { false },
            leader_recovery_state: if version >= 6 { random.int() as i8 } else { 0 },
        }
    }
}

impl Fill for messages::leader_and_isr_response::LeaderAndIsrResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            partition_errors: if version <= 4 {
                random.vec(|random| {
                    messages::leader_and_isr_response::LeaderAndIsrPartitionError::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            topics: if version >= 5 {
                random.vec(|random| {
                    messages::leader_and_isr_response::LeaderAndIsrTopicError::fill(random, version)
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::leader_and_isr_response::LeaderAndIsrTopicError {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partition_errors: random.vec(|random| {
                messages::leader_and_isr_response::LeaderAndIsrPartitionError::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::leader_and_isr_response::LeaderAndIsrPartitionError {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: if version <= 4 { random.string() } else { String::new() },
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::leave_group_request::LeaveGroupRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            member_id: if version <= 2 { random.string() } else { String::new() },
            members: if version >= 3 {
                random.vec(|random| {
                    messages::leave_group_request::MemberIdentity::fill(random, version)
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::leave_group_request::MemberIdentity {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            group_instance_id: random.option(|random| random.string()),
            reason: if version == 5 { random.option(|random| random.string()) } else { None },
        }
    }
}

impl Fill for messages::leave_group_response::LeaveGroupResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            error_code: ErrorCode(random.int() as i16),
            members: if version >= 3 {
                random.vec(|random| {
                    messages::leave_group_response::MemberResponse::fill(random, version)
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::leave_group_response::MemberResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            member_id: random.string(),
            group_instance_id: random.option(|random| random.string()),
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::list_config_resources_request::ListConfigResourcesRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resource_types: if version == 1 {
                random.vec(|random| random.int() as i8)
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::list_config_resources_response::ListConfigResourcesResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            config_resources: random.vec(|random| {
                messages::list_config_resources_response::ConfigResource::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::list_config_resources_response::ConfigResource {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            resource_name: random.string(),
            resource_type: if version == 1 { random.int() as i8 } else { 16 },
        }
    }
}

impl Fill for messages::list_groups_request::ListGroupsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            states_filter: if version >= 4 {
                random.vec(|random| random.string())
            } else {
                Vec::new()
            },
            types_filter: if version == 5 {
                random.vec(|random| random.string())
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::list_groups_response::ListGroupsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            error_code: ErrorCode(random.int() as i16),
            groups: random
                .vec(|random| messages::list_groups_response::ListedGroup::fill(random, version)),
        }
    }
}

impl Fill for messages::list_groups_response::ListedGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            protocol_type: random.string(),
            group_state: if version >= 4 { random.string() } else { String::new() },
            group_type: if version == 5 { random.string() } else { String::new() },
        }
    }
}

impl Fill for messages::list_offsets_request::ListOffsetsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            replica_id: random.int() as i32,
            isolation_level: if version >= 2 { random.int() as i8 } else { 0 },
            topics: random.vec(|random| {
                messages::list_offsets_request::ListOffsetsTopic::fill(random, version)
            }),
            timeout_ms: if version >= 10 { random.int() as i32 } else { 0 },
        }
    }
}

impl Fill for messages::list_offsets_request::ListOffsetsTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::list_offsets_request::ListOffsetsPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::list_offsets_request::ListOffsetsPartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            current_leader_epoch: if version >= 4 { random.int() as i32 } else { -1 },
            timestamp: random.int(),
        }
    }
}

impl Fill for messages::list_offsets_response::ListOffsetsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 2 { random.int() as i32 } else { 0 },
            topics: random.vec(|random| {
                messages::list_offsets_response::ListOffsetsTopicResponse::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::list_offsets_response::ListOffsetsTopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::list_offsets_response::ListOffsetsPartitionResponse::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::list_offsets_response::ListOffsetsPartitionResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            timestamp: random.int(),
            offset: random.int(),
            leader_epoch: if version >= 4 { random.int() as i32 } else { -1 },
        }
    }
}

impl Fill for messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            timeout_ms: random.int() as i32,
            topics: random.option(|random| {
                random.vec(|random| {
                    messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics::fill(
                        random, version,
                    )
                })
            }),
        }
    }
}

impl Fill for messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partition_indexes: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::list_partition_reassignments_response::ListPartitionReassignmentsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            topics: random.vec(|random| {
                messages::list_partition_reassignments_response::OngoingTopicReassignment::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::list_partition_reassignments_response::OngoingTopicReassignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::list_partition_reassignments_response::OngoingPartitionReassignment::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::list_partition_reassignments_response::OngoingPartitionReassignment {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            replicas: random.vec(|random| random.int() as i32),
            adding_replicas: random.vec(|random| random.int() as i32),
            removing_replicas: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::list_transactions_request::ListTransactionsRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            state_filters: random.vec(|random| random.string()),
            producer_id_filters: random.vec(|random| random.int()),
            duration_filter: if version >= 1 { random.int() } else { -1 },
            transactional_id_pattern: if version == 2 {
                random.option(|random| random.string())
            } else {
                None
            },
        }
    }
}

impl Fill for messages::list_transactions_response::ListTransactionsResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            unknown_state_filters: random.vec(|random| random.string()),
            transaction_states: random.vec(|random| {
                messages::list_transactions_response::TransactionState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::list_transactions_response::TransactionState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            producer_id: random.int(),
            transaction_state: random.string(),
        }
    }
}

impl Fill for messages::metadata_request::MetadataRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topics: if version >= 1 {
                random.option(|random| {
                    random.vec(|random| {
                        messages::metadata_request::MetadataRequestTopic::fill(random, version)
                    })
                })
            } else {
                Some(random.vec(|random| {
                    messages::metadata_request::MetadataRequestTopic::fill(random, version)
                }))
            },
            allow_auto_topic_creation: if version >= 4 { random.bool() } else { true },
            include_cluster_authorized_operations: if (8..=10).contains(&version) {
                random.bool()
            } else {
                false
            },
            include_topic_authorized_operations: if version >= 8 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::metadata_request::MetadataRequestTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: if version >= 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            name: if version >= 10 {
                random.option(|random| random.string())
            } else {
                Some(random.string())
            },
        }
    }
}

impl Fill for messages::metadata_response::MetadataResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 3 { random.int() as i32 } else { 0 },
            brokers: random.vec(|random| {
                messages::metadata_response::MetadataResponseBroker::fill(random, version)
            }),
            cluster_id: if version >= 2 { random.option(|random| random.string()) } else { None },
            controller_id: if version >= 1 { random.int() as i32 } else { -1 },
            topics: random.vec(|random| {
                messages::metadata_response::MetadataResponseTopic::fill(random, version)
            }),
            cluster_authorized_operations: if (8..=10).contains(&version) {
                random.int() as i32
            } else {
                i32::MIN
            },
            error_code: if version == 13 {
                ErrorCode(random.int() as i16)
            } else {
                ErrorCode::NONE
            },
        }
    }
}

impl Fill for messages::metadata_response::MetadataResponseBroker {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: if version >= 1 { random.option(|random| random.string()) } else { None },
        }
    }
}

impl Fill for messages::metadata_response::MetadataResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            name: if version >= 12 {
                random.option(|random| random.string())
            } else {
                Some(random.string())
            },
            topic_id: if version >= 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            is_internal: if version >= 1 { random.bool() } else { false },
            partitions: random.vec(|random| {
                messages::metadata_response::MetadataResponsePartition::fill(random, version)
            }),
            topic_authorized_operations: if version >= 8 { random.int() as i32 } else { i32::MIN },
        }
    }
}

impl Fill for messages::metadata_response::MetadataResponsePartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            partition_index: random.int() as i32,
            leader_id: random.int() as i32,
            leader_epoch: if version >= 7 { random.int() as i32 } else { -1 },
            replica_nodes: random.vec(|random| random.int() as i32),
            isr_nodes: random.vec(|random| random.int() as i32),
            offline_replicas: if version >= 5 {
                random.vec(|random| random.int() as i32)
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::offset_commit_key::OffsetCommitKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group: random.string(), topic: random.string(), partition: random.int() as i32 }
    }
}

impl Fill for messages::offset_commit_request::OffsetCommitRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            generation_id_or_member_epoch: random.int() as i32,
            member_id: random.string(),
            group_instance_id: if version >= 7 {
                random.option(|random| random.string())
            } else {
                None
            },
            retention_time_ms: if version <= 4 { random.int() } else { -1 },
            topics: random.vec(|random| {
                messages::offset_commit_request::OffsetCommitRequestTopic::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_commit_request::OffsetCommitRequestTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 9 { random.string() } else { String::new() },
            topic_id: if version == 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| {
                messages::offset_commit_request::OffsetCommitRequestPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_commit_request::OffsetCommitRequestPartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            committed_offset: random.int(),
            committed_leader_epoch: if version >= 6 { random.int() as i32 } else { -1 },
            committed_metadata: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::offset_commit_response::OffsetCommitResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 3 { random.int() as i32 } else { 0 },
            topics: random.vec(|random| {
                messages::offset_commit_response::OffsetCommitResponseTopic::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_commit_response::OffsetCommitResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 9 { random.string() } else { String::new() },
            topic_id: if version == 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| {
                messages::offset_commit_response::OffsetCommitResponsePartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_commit_response::OffsetCommitResponsePartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::offset_commit_value::OffsetCommitValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            offset: random.int(),
            leader_epoch: if version >= 3 { random.int() as i32 } else { -1 },
            metadata: random.string(),
            commit_timestamp: random.int(),
            expire_timestamp: if version == 1 { random.int() } else { -1 },
            topic_id: if version == 4 { Uuid(random.bytes()) } else { Uuid::ZERO },
        }
    }
}

impl Fill for messages::offset_delete_request::OffsetDeleteRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::offset_delete_request::OffsetDeleteRequestTopic::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_delete_request::OffsetDeleteRequestTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::offset_delete_request::OffsetDeleteRequestPartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_delete_request::OffsetDeleteRequestPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32 }
    }
}

impl Fill for messages::offset_delete_response::OffsetDeleteResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::offset_delete_response::OffsetDeleteResponseTopic::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_delete_response::OffsetDeleteResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::offset_delete_response::OffsetDeleteResponsePartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_delete_response::OffsetDeleteResponsePartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::offset_fetch_request::OffsetFetchRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: if version <= 7 { random.string() } else { String::new() },
            topics: if version <= 7 {
                if version >= 2 {
                    random.option(|random| {
                        random.vec(|random| {
                            messages::offset_fetch_request::OffsetFetchRequestTopic::fill(
                                random, version,
                            )
                        })
                    })
                } else {
                    Some(random.vec(|random| {
                        messages::offset_fetch_request::OffsetFetchRequestTopic::fill(
                            random, version,
                        )
                    }))
                }
            } else {
                Some(Vec::new())
            },
            groups: if version >= 8 {
                random.vec(|random| {
                    messages::offset_fetch_request::OffsetFetchRequestGroup::fill(random, version)
                })
            } else {
                Vec::new()
            },
            require_stable: if version >= 7 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::offset_fetch_request::OffsetFetchRequestTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partition_indexes: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::offset_fetch_request::OffsetFetchRequestGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            member_id: if version >= 9 { random.option(|random| random.string()) } else { None },
            member_epoch: if version >= 9 { random.int() as i32 } else { -1 },
            topics: random.option(|random| {
                random.vec(|random| {
                    messages::offset_fetch_request::OffsetFetchRequestTopics::fill(random, version)
                })
            }),
        }
    }
}

impl Fill for messages::offset_fetch_request::OffsetFetchRequestTopics {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 9 { random.string() } else { String::new() },
            topic_id: if version == 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partition_indexes: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 3 { random.int() as i32 } else { 0 },
            topics: if version <= 7 {
                random.vec(|random| {
                    messages::offset_fetch_response::OffsetFetchResponseTopic::fill(random, version)
                })
            } else {
                Vec::new()
            },
            error_code: if (2..=7).contains(&version) {
                ErrorCode(random.int() as i16)
            } else {
                ErrorCode::NONE
            },
            groups: if version >= 8 {
                random.vec(|random| {
                    messages::offset_fetch_response::OffsetFetchResponseGroup::fill(random, version)
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::offset_fetch_response::OffsetFetchResponsePartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponsePartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            committed_offset: random.int(),
            committed_leader_epoch: if version >= 5 { random.int() as i32 } else { -1 },
            metadata: random.option(|random| random.string()),
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponseGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::offset_fetch_response::OffsetFetchResponseTopics::fill(random, version)
            }),
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponseTopics {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 9 { random.string() } else { String::new() },
            topic_id: if version == 10 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| {
                messages::offset_fetch_response::OffsetFetchResponsePartitions::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_fetch_response::OffsetFetchResponsePartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            committed_offset: random.int(),
            committed_leader_epoch: random.int() as i32,
            metadata: random.option(|random| random.string()),
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_request::OffsetForLeaderEpochRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            replica_id: if version >= 3 { random.int() as i32 } else { -2 },
            topics: random.vec(|random| {
                messages::offset_for_leader_epoch_request::OffsetForLeaderTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_request::OffsetForLeaderTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: random.string(),
            partitions: random.vec(|random| {
                messages::offset_for_leader_epoch_request::OffsetForLeaderPartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_request::OffsetForLeaderPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            current_leader_epoch: random.int() as i32,
            leader_epoch: random.int() as i32,
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_response::OffsetForLeaderEpochResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::offset_for_leader_epoch_response::OffsetForLeaderTopicResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_response::OffsetForLeaderTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic: random.string(),
            partitions: random.vec(|random| {
                messages::offset_for_leader_epoch_response::EpochEndOffset::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::offset_for_leader_epoch_response::EpochEndOffset {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            partition: random.int() as i32,
            leader_epoch: random.int() as i32,
            end_offset: random.int(),
        }
    }
}

impl Fill for messages::produce_request::ProduceRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactional_id: random.option(|random| random.string()),
            acks: random.int() as i16,
            timeout_ms: random.int() as i32,
            topic_data: random
                .vec(|random| messages::produce_request::TopicProduceData::fill(random, version)),
        }
    }
}

impl Fill for messages::produce_request::TopicProduceData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 12 { random.string() } else { String::new() },
            topic_id: if version == 13 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partition_data: random.vec(|random| {
                messages::produce_request::PartitionProduceData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::produce_request::PartitionProduceData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            index: random.int() as i32,
            records: random.option(|random| Bytes::from(random.payload())),
        }
    }
}

impl Fill for messages::produce_response::ProduceResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            responses: random.vec(|random| {
                messages::produce_response::TopicProduceResponse::fill(random, version)
            }),
            throttle_time_ms: random.int() as i32,
            node_endpoints: if version >= 10 {
                random.vec(|random| messages::produce_response::NodeEndpoint::fill(random, version))
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::produce_response::TopicProduceResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 12 { random.string() } else { String::new() },
            topic_id: if version == 13 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partition_responses: random.vec(|random| {
                messages::produce_response::PartitionProduceResponse::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::produce_response::PartitionProduceResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            base_offset: random.int(),
            log_append_time_ms: random.int(),
            log_start_offset: if version >= 5 { random.int() } else { -1 },
            record_errors: if version >= 8 {
                random.vec(|random| {
                    messages::produce_response::BatchIndexAndErrorMessage::fill(random, version)
                })
            } else {
                Vec::new()
            },
            error_message: if version >= 8 {
                random.option(|random| random.string())
            } else {
                None
            },
            current_leader: if version >= 10 {
                messages::produce_response::LeaderIdAndEpoch::fill(random, version)
            } else {
                messages::produce_response::LeaderIdAndEpoch::default()
            },
        }
    }
}

impl Fill for messages::produce_response::BatchIndexAndErrorMessage {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            batch_index: random.int() as i32,
            batch_index_error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::produce_response::LeaderIdAndEpoch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { leader_id: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill for messages::produce_response::NodeEndpoint {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::push_telemetry_request::PushTelemetryRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            client_instance_id: Uuid(random.bytes()),
            subscription_id: random.int() as i32,
            terminating: random.bool(),
            compression_type: random.int() as i8,
            metrics: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::push_telemetry_response::PushTelemetryResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { throttle_time_ms: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::read_share_group_state_request::ReadShareGroupStateRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::read_share_group_state_request::ReadStateData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_request::ReadStateData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::read_share_group_state_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_request::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill for messages::read_share_group_state_response::ReadShareGroupStateResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            results: random.vec(|random| {
                messages::read_share_group_state_response::ReadStateResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_response::ReadStateResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::read_share_group_state_response::PartitionResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_response::PartitionResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            state_epoch: random.int() as i32,
            start_offset: random.int(),
            state_batches: random.vec(|random| {
                messages::read_share_group_state_response::StateBatch::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_response::StateBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            delivery_state: random.int() as i8,
            delivery_count: random.int() as i16,
        }
    }
}

impl Fill for messages::read_share_group_state_summary_request::ReadShareGroupStateSummaryRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::read_share_group_state_summary_request::ReadStateSummaryData::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_summary_request::ReadStateSummaryData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::read_share_group_state_summary_request::PartitionData::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_summary_request::PartitionData {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill
    for messages::read_share_group_state_summary_response::ReadShareGroupStateSummaryResponse
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            results: random.vec(|random| {
                messages::read_share_group_state_summary_response::ReadStateSummaryResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_summary_response::ReadStateSummaryResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::read_share_group_state_summary_response::PartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::read_share_group_state_summary_response::PartitionResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            state_epoch: random.int() as i32,
            leader_epoch: random.int() as i32,
            start_offset: random.int(),
            delivery_complete_count: if version == 1 { random.int() as i32 } else { -1 },
        }
    }
}

impl Fill for messages::remove_raft_voter_request::RemoveRaftVoterRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            cluster_id: random.option(|random| random.string()),
            voter_id: random.int() as i32,
            voter_directory_id: Uuid(random.bytes()),
        }
    }
}

impl Fill for messages::remove_raft_voter_response::RemoveRaftVoterResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::renew_delegation_token_request::RenewDelegationTokenRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { hmac: Bytes::from(random.payload()), renew_period_ms: random.int() }
    }
}

impl Fill for messages::renew_delegation_token_response::RenewDelegationTokenResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            expiry_timestamp_ms: random.int(),
            throttle_time_ms: random.int() as i32,
        }
    }
}

impl Fill for messages::request_header::RequestHeader {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            request_api_key: random.int() as i16,
            request_api_version: random.int() as i16,
            correlation_id: random.int() as i32,
            client_id: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::response_header::ResponseHeader {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { correlation_id: random.int() as i32 }
    }
}

impl Fill for messages::sasl_authenticate_request::SaslAuthenticateRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { auth_bytes: Bytes::from(random.payload()) }
    }
}

impl Fill for messages::sasl_authenticate_response::SaslAuthenticateResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            auth_bytes: Bytes::from(random.payload()),
            session_lifetime_ms: if version >= 1 { random.int() } else { 0 },
        }
    }
}

impl Fill for messages::sasl_handshake_request::SaslHandshakeRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { mechanism: random.string() }
    }
}

impl Fill for messages::sasl_handshake_response::SaslHandshakeResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            mechanisms: random.vec(|random| random.string()),
        }
    }
}

impl Fill for messages::share_acknowledge_request::ShareAcknowledgeRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.option(|random| random.string()),
            member_id: random.option(|random| random.string()),
            share_session_epoch: random.int() as i32,
            is_renew_ack: if version == 2 { random.bool() } else { false },
            topics: random.vec(|random| {
                messages::share_acknowledge_request::AcknowledgeTopic::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_acknowledge_request::AcknowledgeTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::share_acknowledge_request::AcknowledgePartition::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_acknowledge_request::AcknowledgePartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            acknowledgement_batches: random.vec(|random| {
                messages::share_acknowledge_request::AcknowledgementBatch::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_acknowledge_request::AcknowledgementBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            acknowledge_types: random.vec(|random| random.int() as i8),
        }
    }
}

impl Fill for messages::share_acknowledge_response::ShareAcknowledgeResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            acquisition_lock_timeout_ms: if version == 2 { random.int() as i32 } else { 0 },
            responses: random.vec(|random| {
                messages::share_acknowledge_response::ShareAcknowledgeTopicResponse::fill(
                    random, version,
                )
            }),
            node_endpoints: random.vec(|random| {
                messages::share_acknowledge_response::NodeEndpoint::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_acknowledge_response::ShareAcknowledgeTopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::share_acknowledge_response::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_acknowledge_response::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            current_leader: messages::share_acknowledge_response::LeaderIdAndEpoch::fill(
                random, version,
            ),
        }
    }
}

impl Fill for messages::share_acknowledge_response::LeaderIdAndEpoch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { leader_id: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill for messages::share_acknowledge_response::NodeEndpoint {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::share_fetch_request::ShareFetchRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.option(|random| random.string()),
            member_id: random.option(|random| random.string()),
            share_session_epoch: random.int() as i32,
            max_wait_ms: random.int() as i32,
            min_bytes: random.int() as i32,
            max_bytes: random.int() as i32,
            max_records: random.int() as i32,
            batch_size: random.int() as i32,
            share_acquire_mode: if version == 2 { random.int() as i8 } else { 0 },
            is_renew_ack: if version == 2 { random.bool() } else { false },
            topics: random
                .vec(|random| messages::share_fetch_request::FetchTopic::fill(random, version)),
            forgotten_topics_data: random
                .vec(|random| messages::share_fetch_request::ForgottenTopic::fill(random, version)),
        }
    }
}

impl Fill for messages::share_fetch_request::FetchTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random
                .vec(|random| messages::share_fetch_request::FetchPartition::fill(random, version)),
        }
    }
}

impl Fill for messages::share_fetch_request::FetchPartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            acknowledgement_batches: random.vec(|random| {
                messages::share_fetch_request::AcknowledgementBatch::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_fetch_request::AcknowledgementBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            acknowledge_types: random.vec(|random| random.int() as i8),
        }
    }
}

impl Fill for messages::share_fetch_request::ForgottenTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::share_fetch_response::ShareFetchResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            acquisition_lock_timeout_ms: random.int() as i32,
            responses: random.vec(|random| {
                messages::share_fetch_response::ShareFetchableTopicResponse::fill(random, version)
            }),
            node_endpoints: random
                .vec(|random| messages::share_fetch_response::NodeEndpoint::fill(random, version)),
        }
    }
}

impl Fill for messages::share_fetch_response::ShareFetchableTopicResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random
                .vec(|random| messages::share_fetch_response::PartitionData::fill(random, version)),
        }
    }
}

impl Fill for messages::share_fetch_response::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            acknowledge_error_code: ErrorCode(random.int() as i16),
            acknowledge_error_message: random.option(|random| random.string()),
            current_leader: messages::share_fetch_response::LeaderIdAndEpoch::fill(random, version),
            records: Bytes::from(random.payload()),
            acquired_records: random.vec(|random| {
                messages::share_fetch_response::AcquiredRecords::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_fetch_response::LeaderIdAndEpoch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { leader_id: random.int() as i32, leader_epoch: random.int() as i32 }
    }
}

impl Fill for messages::share_fetch_response::AcquiredRecords {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            delivery_count: random.int() as i16,
        }
    }
}

impl Fill for messages::share_fetch_response::NodeEndpoint {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            node_id: random.int() as i32,
            host: random.string(),
            port: random.int() as i32,
            rack: random.option(|random| random.string()),
        }
    }
}

impl Fill
    for messages::share_group_current_member_assignment_key::ShareGroupCurrentMemberAssignmentKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill for messages::share_group_current_member_assignment_value::ShareGroupCurrentMemberAssignmentValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_epoch: random.int() as i32,
            previous_member_epoch: random.int() as i32,
            state: random.int() as i8,
            assigned_partitions: random.vec(|random| {
                messages::share_group_current_member_assignment_value::TopicPartitions::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_group_current_member_assignment_value::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::share_group_describe_request::ShareGroupDescribeRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            group_ids: random.vec(|random| random.string()),
            include_authorized_operations: random.bool(),
        }
    }
}

impl Fill for messages::share_group_describe_response::ShareGroupDescribeResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            groups: random.vec(|random| {
                messages::share_group_describe_response::DescribedGroup::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_group_describe_response::DescribedGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            group_id: random.string(),
            group_state: random.string(),
            group_epoch: random.int() as i32,
            assignment_epoch: random.int() as i32,
            assignor_name: random.string(),
            members: random.vec(|random| {
                messages::share_group_describe_response::Member::fill(random, version)
            }),
            authorized_operations: random.int() as i32,
        }
    }
}

impl Fill for messages::share_group_describe_response::Member {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            rack_id: random.option(|random| random.string()),
            member_epoch: random.int() as i32,
            client_id: random.string(),
            client_host: random.string(),
            subscribed_topic_names: random.vec(|random| random.string()),
            assignment: messages::share_group_describe_response::Assignment::fill(random, version),
        }
    }
}

impl Fill for messages::share_group_describe_response::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            topic_name: random.string(),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::share_group_describe_response::Assignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::share_group_describe_response::TopicPartitions::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            group_id: random.string(),
            member_id: random.string(),
            member_epoch: random.int() as i32,
            rack_id: random.option(|random| random.string()),
            subscribed_topic_names: random.option(|random| random.vec(|random| random.string())),
        }
    }
}

impl Fill for messages::share_group_heartbeat_response::ShareGroupHeartbeatResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            member_id: random.option(|random| random.string()),
            member_epoch: random.int() as i32,
            heartbeat_interval_ms: random.int() as i32,
            assignment: random.option(|random| {
                messages::share_group_heartbeat_response::Assignment::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_group_heartbeat_response::Assignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::share_group_heartbeat_response::TopicPartitions::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::share_group_heartbeat_response::TopicPartitions {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::share_group_member_metadata_key::ShareGroupMemberMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill for messages::share_group_member_metadata_value::ShareGroupMemberMetadataValue {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            rack_id: random.option(|random| random.string()),
            client_id: random.string(),
            client_host: random.string(),
            subscribed_topic_names: random.vec(|random| random.string()),
        }
    }
}

impl Fill for messages::share_group_metadata_key::ShareGroupMetadataKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill for messages::share_group_metadata_value::ShareGroupMetadataValue {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { epoch: random.int() as i32, metadata_hash: random.int() }
    }
}

impl Fill
    for messages::share_group_state_partition_metadata_key::ShareGroupStatePartitionMetadataKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill
    for messages::share_group_state_partition_metadata_value::ShareGroupStatePartitionMetadataValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            initializing_topics: random.vec(|random| {
                messages::share_group_state_partition_metadata_value::TopicPartitionsInfo::fill(
                    random, version,
                )
            }),
            initialized_topics: random.vec(|random| {
                messages::share_group_state_partition_metadata_value::TopicPartitionsInfo::fill(
                    random, version,
                )
            }),
            deleting_topics: random.vec(|random| {
                messages::share_group_state_partition_metadata_value::TopicInfo::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::share_group_state_partition_metadata_value::TopicPartitionsInfo {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            topic_name: random.string(),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::share_group_state_partition_metadata_value::TopicInfo {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_id: Uuid(random.bytes()), topic_name: random.string() }
    }
}

impl Fill
    for messages::share_group_target_assignment_member_key::ShareGroupTargetAssignmentMemberKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string(), member_id: random.string() }
    }
}

impl Fill
    for messages::share_group_target_assignment_member_value::ShareGroupTargetAssignmentMemberValue
{
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_partitions: random.vec(|random| {
                messages::share_group_target_assignment_member_value::TopicPartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::share_group_target_assignment_member_value::TopicPartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill
    for messages::share_group_target_assignment_metadata_key::ShareGroupTargetAssignmentMetadataKey
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { group_id: random.string() }
    }
}

impl Fill
    for messages::share_group_target_assignment_metadata_value::ShareGroupTargetAssignmentMetadataValue
{
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { assignment_epoch: random.int() as i32, assignment_timestamp: random.int() }
    }
}

impl Fill for messages::share_snapshot_key::ShareSnapshotKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            group_id: random.string(),
            topic_id: Uuid(random.bytes()),
            partition: random.int() as i32,
        }
    }
}

impl Fill for messages::share_snapshot_value::ShareSnapshotValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            snapshot_epoch: random.int() as i32,
            state_epoch: random.int() as i32,
            leader_epoch: random.int() as i32,
            start_offset: random.int(),
            delivery_complete_count: random.int() as i32,
            create_timestamp: random.int(),
            write_timestamp: random.int(),
            state_batches: random
                .vec(|random| messages::share_snapshot_value::StateBatch::fill(random, version)),
        }
    }
}

impl Fill for messages::share_snapshot_value::StateBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            delivery_state: random.int() as i8,
            delivery_count: random.int() as i16,
        }
    }
}

impl Fill for messages::share_update_key::ShareUpdateKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            group_id: random.string(),
            topic_id: Uuid(random.bytes()),
            partition: random.int() as i32,
        }
    }
}

impl Fill for messages::share_update_value::ShareUpdateValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            snapshot_epoch: random.int() as i32,
            leader_epoch: random.int() as i32,
            start_offset: random.int(),
            delivery_complete_count: random.int() as i32,
            state_batches: random
                .vec(|random| messages::share_update_value::StateBatch::fill(random, version)),
        }
    }
}

impl Fill for messages::share_update_value::StateBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            delivery_state: random.int() as i8,
            delivery_count: random.int() as i16,
        }
    }
}

impl Fill for messages::stop_replica_request::StopReplicaRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            controller_id: random.int() as i32,
            is_kraft_controller: if version == 4 { random.bool() } else { false },
            controller_epoch: random.int() as i32,
            broker_epoch: if version >= 1 { random.int() } else { -1 },
            delete_partitions: if version <= 2 { random.bool() } else { false },
            ungrouped_partitions: if version == 0 {
                random.vec(|random| {
                    messages::stop_replica_request::StopReplicaPartitionV0::fill(random, version)
                })
            } else {
                Vec::new()
            },
            topics: if (1..=2).contains(&version) {
                random.vec(|random| {
                    messages::stop_replica_request::StopReplicaTopicV1::fill(random, version)
                })
            } else {
                Vec::new()
            },
            topic_states: if version >= 3 {
                random.vec(|random| {
                    messages::stop_replica_request::StopReplicaTopicState::fill(random, version)
                })
            } else {
                Vec::new()
            },
            control_sequence: if version >= 2 { random.int() } else { -1 },
        }
    }
}

impl Fill for messages::stop_replica_request::StopReplicaPartitionV0 {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic_name: random.string(), partition_index: random.int() as i32 }
    }
}

impl Fill for messages::stop_replica_request::StopReplicaTopicV1 {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partition_indexes: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::stop_replica_request::StopReplicaTopicState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partition_states: random.vec(|random| {
                messages::stop_replica_request::StopReplicaPartitionState::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::stop_replica_request::StopReplicaPartitionState {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            leader_epoch: random.int() as i32,
            delete_partition: random.bool(),
        }
    }
}

impl Fill for messages::stop_replica_response::StopReplicaResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            partition_errors: random.vec(|random| {
                messages::stop_replica_response::StopReplicaPartitionError::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::stop_replica_response::StopReplicaPartitionError {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            topic_name: random.string(),
            partition_index: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
        }
    }
}

impl Fill for messages::streams_group_describe_request::StreamsGroupDescribeRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_ids: random.vec(|random| random.string()),
            include_authorized_operations: random.bool(),
            include_topology_description: if version == 1 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::streams_group_describe_response::StreamsGroupDescribeResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            groups: random.vec(|random| {
                messages::streams_group_describe_response::DescribedGroup::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::DescribedGroup {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            group_id: random.string(),
            group_state: random.string(),
            group_epoch: random.int() as i32,
            assignment_epoch: random.int() as i32,
            topology: random.option(|random| {
                messages::streams_group_describe_response::Topology::fill(random, version)
            }),
            members: random.vec(|random| {
                messages::streams_group_describe_response::Member::fill(random, version)
            }),
            authorized_operations: random.int() as i32,
            topology_description: if version == 1 {
                random.option(|random| {
                    messages::streams_group_describe_response::TopologyDescription::fill(
                        random, version,
                    )
                })
            } else {
                None
            },
            topology_description_status: if version == 1 { random.int() as i8 } else { 0 },
            assignor_name: if version == 1 {
                random.option(|random| random.string())
            } else {
                None
            },
        }
    }
}

impl Fill for messages::streams_group_describe_response::Topology {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            epoch: random.int() as i32,
            subtopologies: random.option(|random| {
                random.vec(|random| {
                    messages::streams_group_describe_response::Subtopology::fill(random, version)
                })
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::Subtopology {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            subtopology_id: random.string(),
            source_topics: random.vec(|random| random.string()),
            repartition_sink_topics: random.vec(|random| random.string()),
            state_changelog_topics: random.vec(|random| {
                messages::streams_group_describe_response::TopicInfo::fill(random, version)
            }),
            repartition_source_topics: random.vec(|random| {
                messages::streams_group_describe_response::TopicInfo::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::Member {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            member_id: random.string(),
            member_epoch: random.int() as i32,
            instance_id: random.option(|random| random.string()),
            rack_id: random.option(|random| random.string()),
            client_id: random.string(),
            client_host: random.string(),
            topology_epoch: random.int() as i32,
            process_id: random.string(),
            user_endpoint: random.option(|random| {
                messages::streams_group_describe_response::Endpoint::fill(random, version)
            }),
            client_tags: random.vec(|random| {
                messages::streams_group_describe_response::KeyValue::fill(random, version)
            }),
            task_offsets: random.vec(|random| {
                messages::streams_group_describe_response::TaskOffset::fill(random, version)
            }),
            task_end_offsets: random.vec(|random| {
                messages::streams_group_describe_response::TaskOffset::fill(random, version)
            }),
            assignment: messages::streams_group_describe_response::Assignment::fill(
                random, version,
            ),
            target_assignment: messages::streams_group_describe_response::Assignment::fill(
                random, version,
            ),
            is_classic: random.bool(),
        }
    }
}

impl Fill for messages::streams_group_describe_response::Endpoint {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { host: random.string(), port: random.int() as u16 }
    }
}

impl Fill for messages::streams_group_describe_response::TaskOffset {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            subtopology_id: random.string(),
            partition: random.int() as i32,
            offset: random.int(),
        }
    }
}

impl Fill for messages::streams_group_describe_response::Assignment {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            active_tasks: random.vec(|random| {
                messages::streams_group_describe_response::TaskIds::fill(random, version)
            }),
            standby_tasks: random.vec(|random| {
                messages::streams_group_describe_response::TaskIds::fill(random, version)
            }),
            warmup_tasks: random.vec(|random| {
                messages::streams_group_describe_response::TaskIds::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::TaskIds {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            subtopology_id: random.string(),
            partitions: random.vec(|random| random.int() as i32),
        }
    }
}

impl Fill for messages::streams_group_describe_response::KeyValue {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { key: random.string(), value: random.string() }
    }
}

impl Fill for messages::streams_group_describe_response::TopicInfo {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.int() as i32,
            replication_factor: random.int() as i16,
            topic_configs: random.vec(|random| {
                messages::streams_group_describe_response::KeyValue::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::TopologyDescription {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            subtopologies: random.vec(|random| {
                messages::streams_group_describe_response::TopologyDescriptionSubtopology::fill(
                    random, version,
                )
            }),
            global_stores: random.vec(|random| {
                messages::streams_group_describe_response::TopologyDescriptionGlobalStore::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::TopologyDescriptionSubtopology {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            subtopology_id: random.string(),
            nodes: random.vec(|random| {
                messages::streams_group_describe_response::TopologyDescriptionNode::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::streams_group_describe_response::TopologyDescriptionNode {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            name: random.string(),
            node_type: random.int() as i8,
            source_topics: random.vec(|random| random.string()),
            sink_topic: random.option(|random| random.string()),
            stores: random.vec(|random| random.string()),
            successors: random.vec(|random| random.string()),
        }
    }
}

impl Fill for messages::streams_group_describe_response::TopologyDescriptionGlobalStore {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            source: messages::streams_group_describe_response::TopologyDescriptionNode::fill(
                random, version,
            ),
            processor: messages::streams_group_describe_response::TopologyDescriptionNode::fill(
                random, version,
            ),
        }
    }
}

impl Fill for messages::sync_group_request::SyncGroupRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            generation_id: random.int() as i32,
            member_id: random.string(),
            group_instance_id: if version >= 3 {
                random.option(|random| random.string())
            } else {
                None
            },
            protocol_type: if version == 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            protocol_name: if version == 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            assignments: random.vec(|random| {
                messages::sync_group_request::SyncGroupRequestAssignment::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::sync_group_request::SyncGroupRequestAssignment {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { member_id: random.string(), assignment: Bytes::from(random.payload()) }
    }
}

impl Fill for messages::sync_group_response::SyncGroupResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: if version >= 1 { random.int() as i32 } else { 0 },
            error_code: ErrorCode(random.int() as i16),
            protocol_type: if version == 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            protocol_name: if version == 5 {
                random.option(|random| random.string())
            } else {
                None
            },
            assignment: Bytes::from(random.payload()),
        }
    }
}

impl Fill for messages::transaction_log_key::TransactionLogKey {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { transactional_id: random.string() }
    }
}

impl Fill for messages::transaction_log_value::TransactionLogValue {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            producer_id: random.int(),
            previous_producer_id: if version == 1 { random.int() } else { -1 },
            next_producer_id: if version == 1 { random.int() } else { -1 },
            producer_epoch: random.int() as i16,
            next_producer_epoch: if version == 1 { random.int() as i16 } else { -1 },
            transaction_timeout_ms: random.int() as i32,
            transaction_status: random.int() as i8,
            transaction_partitions: random.option(|random| {
                random.vec(|random| {
                    messages::transaction_log_value::PartitionsSchema::fill(random, version)
                })
            }),
            transaction_last_update_timestamp_ms: random.int(),
            transaction_start_timestamp_ms: random.int(),
            client_transaction_version: if version == 1 { random.int() as i16 } else { 0 },
        }
    }
}

impl Fill for messages::transaction_log_value::PartitionsSchema {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { topic: random.string(), partition_ids: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::txn_offset_commit_request::TxnOffsetCommitRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            transactional_id: random.string(),
            group_id: random.string(),
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            generation_id_or_member_epoch: if version >= 3 { random.int() as i32 } else { -1 },
            member_id: if version >= 3 { random.string() } else { String::new() },
            group_instance_id: if version >= 3 {
                random.option(|random| random.string())
            } else {
                None
            },
            topics: random.vec(|random| {
                messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 5 { random.string() } else { String::new() },
            topic_id: if version == 6 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| {
                messages::txn_offset_commit_request::TxnOffsetCommitRequestPartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::txn_offset_commit_request::TxnOffsetCommitRequestPartition {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition_index: random.int() as i32,
            committed_offset: random.int(),
            committed_leader_epoch: if version >= 2 { random.int() as i32 } else { -1 },
            committed_metadata: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::txn_offset_commit_response::TxnOffsetCommitResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            topics: random.vec(|random| {
                messages::txn_offset_commit_response::TxnOffsetCommitResponseTopic::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::txn_offset_commit_response::TxnOffsetCommitResponseTopic {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: if version <= 5 { random.string() } else { String::new() },
            topic_id: if version == 6 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partitions: random.vec(|random| {
                messages::txn_offset_commit_response::TxnOffsetCommitResponsePartition::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::txn_offset_commit_response::TxnOffsetCommitResponsePartition {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::unregister_broker_request::UnregisterBrokerRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { broker_id: random.int() as i32 }
    }
}

impl Fill for messages::unregister_broker_response::UnregisterBrokerResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::unregister_controller_request::UnregisterControllerRequest {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { controller_id: random.int() as i32 }
    }
}

impl Fill for messages::unregister_controller_response::UnregisterControllerResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::update_features_request::UpdateFeaturesRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            timeout_ms: random.int() as i32,
            feature_updates: random.vec(|random| {
                messages::update_features_request::FeatureUpdateKey::fill(random, version)
            }),
            validate_only: if version >= 1 { random.bool() } else { false },
        }
    }
}

impl Fill for messages::update_features_request::FeatureUpdateKey {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            feature: random.string(),
            max_version_level: random.int() as i16,
            allow_downgrade: if version == 0 { random.bool() } else { false },
            upgrade_type: if version >= 1 { random.int() as i8 } else { 1 },
        }
    }
}

impl Fill for messages::update_features_response::UpdateFeaturesResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            throttle_time_ms: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
            results: if version <= 1 {
                random.vec(|random| {
                    messages::update_features_response::UpdatableFeatureResult::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::update_features_response::UpdatableFeatureResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            feature: random.string(),
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::update_metadata_request::UpdateMetadataRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            controller_id: random.int() as i32,
            is_kraft_controller: if version == 8 { random.bool() } else { false },
            r#type: if version == 8 { random.int() as i8 } else { 0 },
            controller_epoch: random.int() as i32,
            broker_epoch: if version >= 5 { random.int() } else { -1 },
            ungrouped_partition_states: if version <= 4 {
                random.vec(|random| {
                    messages::update_metadata_request::UpdateMetadataPartitionState::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            topic_states: if version >= 5 {
                random.vec(|random| {
                    messages::update_metadata_request::UpdateMetadataTopicState::fill(
                        random, version,
                    )
                })
            } else {
                Vec::new()
            },
            live_brokers: random.vec(|random| {
                messages::update_metadata_request::UpdateMetadataBroker::fill(random, version)
            }),
            control_sequence: if version >= 6 { random.int() } else { -1 },
        }
    }
}

impl Fill for messages::update_metadata_request::UpdateMetadataTopicState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: random.string(),
            topic_id: if version >= 7 { Uuid(random.bytes()) } else { Uuid::ZERO },
            partition_states: random.vec(|random| {
                messages::update_metadata_request::UpdateMetadataPartitionState::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::update_metadata_request::UpdateMetadataBroker {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            id: random.int() as i32,
            v0_host: if version == 0 { random.string() } else { String::new() },
            v0_port: if version == 0 { random.int() as i32 } else { 0 },
            endpoints: if version >= 1 {
                random.vec(|random| {
                    messages::update_metadata_request::UpdateMetadataEndpoint::fill(random, version)
                })
            } else {
                Vec::new()
            },
            rack: if version >= 2 {
                random.option(|random| random.string())
            } else {
                Some(String::new())
            },
        }
    }
}

impl Fill for messages::update_metadata_request::UpdateMetadataEndpoint {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            port: random.int() as i32,
            host: random.string(),
            listener: if version >= 3 { random.string() } else { String::new() },
            security_protocol: random.int() as i16,
        }
    }
}

impl Fill for messages::update_metadata_request::UpdateMetadataPartitionState {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_name: if version <= 4 { random.string() } else { String::new() },
            partition_index: random.int() as i32,
            controller_epoch: random.int() as i32,
            leader: random.int() as i32,
            leader_epoch: random.int() as i32,
            isr: random.vec(|random| random.int() as i32),
            zk_version: random.int() as i32,
            replicas: random.vec(|random| random.int() as i32),
            offline_replicas: if version >= 4 {
                random.vec(|random| random.int() as i32)
            } else {
                Vec::new()
            },
        }
    }
}

impl Fill for messages::update_metadata_response::UpdateMetadataResponse {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { error_code: ErrorCode(random.int() as i16) }
    }
}

impl Fill for messages::write_share_group_state_request::WriteShareGroupStateRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            group_id: random.string(),
            topics: random.vec(|random| {
                messages::write_share_group_state_request::WriteStateData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_share_group_state_request::WriteStateData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::write_share_group_state_request::PartitionData::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_share_group_state_request::PartitionData {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            state_epoch: random.int() as i32,
            leader_epoch: random.int() as i32,
            start_offset: random.int(),
            delivery_complete_count: if version == 1 { random.int() as i32 } else { -1 },
            state_batches: random.vec(|random| {
                messages::write_share_group_state_request::StateBatch::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_share_group_state_request::StateBatch {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            first_offset: random.int(),
            last_offset: random.int(),
            delivery_state: random.int() as i8,
            delivery_count: random.int() as i16,
        }
    }
}

impl Fill for messages::write_share_group_state_response::WriteShareGroupStateResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            results: random.vec(|random| {
                messages::write_share_group_state_response::WriteStateResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_share_group_state_response::WriteStateResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            topic_id: Uuid(random.bytes()),
            partitions: random.vec(|random| {
                messages::write_share_group_state_response::PartitionResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_share_group_state_response::PartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self {
            partition: random.int() as i32,
            error_code: ErrorCode(random.int() as i16),
            error_message: random.option(|random| random.string()),
        }
    }
}

impl Fill for messages::write_txn_markers_request::WriteTxnMarkersRequest {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            markers: random.vec(|random| {
                messages::write_txn_markers_request::WritableTxnMarker::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_txn_markers_request::WritableTxnMarker {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            producer_id: random.int(),
            producer_epoch: random.int() as i16,
            transaction_result: random.bool(),
            topics: random.vec(|random| {
                messages::write_txn_markers_request::WritableTxnMarkerTopic::fill(random, version)
            }),
            coordinator_epoch: random.int() as i32,
            transaction_version: if version == 2 { random.int() as i8 } else { 0 },
        }
    }
}

impl Fill for messages::write_txn_markers_request::WritableTxnMarkerTopic {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { name: random.string(), partition_indexes: random.vec(|random| random.int() as i32) }
    }
}

impl Fill for messages::write_txn_markers_response::WriteTxnMarkersResponse {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            markers: random.vec(|random| {
                messages::write_txn_markers_response::WritableTxnMarkerResult::fill(random, version)
            }),
        }
    }
}

impl Fill for messages::write_txn_markers_response::WritableTxnMarkerResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            producer_id: random.int(),
            topics: random.vec(|random| {
                messages::write_txn_markers_response::WritableTxnMarkerTopicResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::write_txn_markers_response::WritableTxnMarkerTopicResult {
    fn fill(random: &mut Random, version: i16) -> Self {
        Self {
            name: random.string(),
            partitions: random.vec(|random| {
                messages::write_txn_markers_response::WritableTxnMarkerPartitionResult::fill(
                    random, version,
                )
            }),
        }
    }
}

impl Fill for messages::write_txn_markers_response::WritableTxnMarkerPartitionResult {
    fn fill(random: &mut Random, _version: i16) -> Self {
        Self { partition_index: random.int() as i32, error_code: ErrorCode(random.int() as i16) }
    }
}
