//! The permissions that each API needs, in all of its versions. Kafka: `AuthorizerIntegrationTest`.

use std::collections::BTreeSet;
use std::ops::RangeBounds;

use milena_security::acl::{AclPermission, ResourceType};

use super::*;
use crate::coordinator::share::StateRequest;
use crate::kafka_apis::{APIS, row_of};

struct RightsTable {
    broker: Broker,
    unchecked: BTreeSet<(&'static str, i16)>,
}

fn everything() -> impl Iterator<Item = AclBinding> {
    ResourceType::VALUES
        .iter()
        .map(|of| AclBinding::allow("User:*", All, ResourcePattern::new(*of, "*")))
}

impl RightsTable {
    /// Returns the response as text.
    async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        acls: impl IntoIterator<Item = AclBinding>,
    ) -> String {
        self.unchecked.remove(&(R::API_KEY.name(), version));
        set_acls(&self.broker, acls);
        format!("version {version}: {:?}", call(&self.broker, "alice", version, request).await)
    }

    /// Checks that the ACLs are enough for the request, and that no other right replaces one of
    /// them.
    async fn needs<R: Request>(
        &mut self,
        versions: impl RangeBounds<i16>,
        request: R,
        acls: &[AclBinding],
    ) {
        for version in served::<R>().filter(|version| versions.contains(version)) {
            for acl in acls {
                let mut denied = vec![acl.clone()];
                denied.extend(alternative(acl));
                let denied = denied
                    .into_iter()
                    .map(|acl| AclBinding { permission: AclPermission::Deny, ..acl });
                let response = self.ask(version, &request, everything().chain(denied)).await;
                let error = format!("{}_AUTHORIZATION_FAILED", acl.pattern.resource_type);
                assert!(response.contains(&error), "without {acl}, {response}");
            }
            let alternatives = each(acls, |acl| alternative(acl).unwrap_or(acl.clone()));
            for acls in [acls.to_vec(), alternatives] {
                let response = self.ask(version, &request, acls).await;
                assert!(!response.contains("AUTHORIZATION_FAILED"), "{response}");
            }
        }
    }

    /// Checks that `text` is in the response only with the ACL.
    async fn hides<R: Request>(&mut self, request: R, text: &str, acl: AclBinding) {
        for version in served::<R>() {
            assert!(!self.ask(version, &request, []).await.contains(text), "{}", R::NAME);
            assert!(self.ask(version, &request, [acl.clone()]).await.contains(text), "{}", R::NAME);
        }
    }

    async fn is_for_brokers<R: Request>(&mut self) {
        let request = R::default();
        for version in served::<R>() {
            let response = self.ask(version, &request, everything()).await;
            assert!(response.contains("CLUSTER_AUTHORIZATION_FAILED"), "{response}");
        }
    }
}

fn served<R: Request>() -> impl Iterator<Item = i16> {
    let versions = row_of(R::API_KEY).unwrap().versions;
    versions.min..=versions.max
}

/// The other right that has the same effect.
fn alternative(acl: &AclBinding) -> Option<AclBinding> {
    match acl.operation {
        Create => Some(on_cluster(Create)),
        IdempotentWrite => Some(on_topic(Write, "*")),
        _ => None,
    }
}

#[tokio::test]
async fn security_49_each_version_of_each_api_needs_its_rights() {
    let all = APIS.iter().flat_map(|row| {
        (row.versions.min..=row.versions.max).map(|version| (row.api.name(), version))
    });
    let mut table = RightsTable { broker: start().await, unchecked: all.collect() };
    Box::pin(records(&mut table)).await;
    Box::pin(transactions(&mut table)).await;
    Box::pin(topics(&mut table)).await;
    Box::pin(offsets(&mut table)).await;
    Box::pin(share_groups(&mut table)).await;
    Box::pin(groups(&mut table)).await;
    Box::pin(cluster(&mut table)).await;
    assert!(table.unchecked.is_empty(), "add these APIs to the table: {:?}", table.unchecked);
}

fn on_id(operation: AclOperation) -> AclBinding {
    AclBinding::allow(
        "User:alice",
        operation,
        ResourcePattern::new(ResourceType::TransactionalId, "x"),
    )
}

async fn transactions(table: &mut RightsTable) {
    let init = message!(InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 60_000
    });
    table.needs(.., init.clone(), &[on_id(Write)]).await;
    table
        .needs(
            6..,
            InitProducerIdRequest { enable2_pc: true, ..init },
            &[on_id(Write), on_id(AclOperation::TwoPhaseCommit)],
        )
        .await;
    table.hides(ListTransactionsRequest::default(), "\"x\"", on_id(Describe)).await;
    table
        .needs(
            ..,
            DescribeTransactionsRequest { transactional_ids: vec!["x".into()] },
            &[on_id(Describe)],
        )
        .await;
    table
        .needs(.., message!(EndTxnRequest { transactional_id: "x".into() }), &[on_id(Write)])
        .await;

    let topics = each(&["t", "secret"], |name| AddPartitionsToTxnTopic {
        name: (*name).into(),
        partitions: vec![0],
    });
    let add = message!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "x".into(),
        v3_and_below_topics: topics
    });
    let acls = [on_id(Write), on_topic(Write, "t"), on_topic(Write, "secret")];
    assert!(table.ask(3, &add, acls[..2].to_vec()).await.contains("OPERATION_NOT_ATTEMPTED"));
    table.needs(..4, add, &acls).await;
    table.needs(4.., AddPartitionsToTxnRequest::default(), &[on_cluster(ClusterAction)]).await;

    let acls = [on_id(Write), on_group(Read), on_topic(Read, "t")];
    table
        .needs(
            ..,
            message!(AddOffsetsToTxnRequest { transactional_id: "x".into(), group_id: "g".into() }),
            &acls[..2],
        )
        .await;
    let topic = TxnOffsetCommitRequestTopic {
        name: "t".into(),
        topic_id: topic_id(&table.broker, "t"),
        partitions: vec![Default::default()],
    };
    let commit = message!(TxnOffsetCommitRequest {
        transactional_id: "x".into(),
        group_id: "g".into(),
        topics: vec![topic]
    });
    table.needs(.., commit, &acls).await;

    let topic = WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] };
    let markers = vec![message!(WritableTxnMarker { topics: vec![topic] })];
    let write = WriteTxnMarkersRequest { markers };
    for version in served::<WriteTxnMarkersRequest>() {
        for (operation, is_allowed) in [(Alter, true), (ClusterAction, true), (AlterConfigs, false)]
        {
            let response = table.ask(version, &write, [on_cluster(operation)]).await;
            assert_eq!(
                response.contains("CLUSTER_AUTHORIZATION_FAILED"),
                !is_allowed,
                "{response}"
            );
        }
    }
    let topic =
        describe_producers_request::TopicRequest { name: "t".into(), partition_indexes: vec![0] };
    table.needs(.., DescribeProducersRequest { topics: vec![topic] }, &[on_topic(Read, "t")]).await;
}

async fn records(table: &mut RightsTable) {
    let produce = produce(&table.broker, &["t"], 1);
    table.needs(.., produce.clone(), &[on_topic(Write, "t")]).await;
    let mut transactional = ProduceRequest { transactional_id: Some("x".into()), ..produce };
    table.needs(.., transactional.clone(), &[on_topic(Write, "t")]).await;
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(0, None, None, &[]);
    let seal = Seal {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..Seal::default()
    };
    transactional.topic_data[0].partition_data[0].records = Some(batch.seal(seal).into());
    table.needs(.., transactional, &[on_id(Write), on_topic(Write, "t")]).await;
    table
        .needs(
            ..,
            message!(InitProducerIdRequest { transactional_id: None }),
            &[on_cluster(IdempotentWrite)],
        )
        .await;
    table
        .needs(
            1..4,
            message!(FindCoordinatorRequest { key: "x".into(), key_type: 1 }),
            &[on_id(Describe)],
        )
        .await;

    let fetch = fetch(&table.broker, &["t"]);
    table.needs(.., fetch.clone(), &[on_topic(Read, "t")]).await;
    table
        .needs(..15, FetchRequest { replica_id: -2, ..fetch.clone() }, &[on_topic(Read, "t")])
        .await;
    let of_follower =
        table.ask(12, &FetchRequest { replica_id: 2, ..fetch }, [on_topic(All, "t")]).await;
    assert!(of_follower.contains("CLUSTER_AUTHORIZATION_FAILED"), "{of_follower}");

    let topic = ListOffsetsTopic { name: "t".into(), partitions: vec![Default::default()] };
    table
        .needs(.., message!(ListOffsetsRequest { topics: vec![topic] }), &[on_topic(Describe, "t")])
        .await;
    let topic = OffsetForLeaderTopic { topic: "t".into(), partitions: vec![Default::default()] };
    table
        .needs(
            ..,
            message!(OffsetForLeaderEpochRequest { topics: vec![topic] }),
            &[on_topic(Describe, "t")],
        )
        .await;
    let topic = DeleteRecordsTopic { name: "t".into(), partitions: vec![Default::default()] };
    table
        .needs(.., message!(DeleteRecordsRequest { topics: vec![topic] }), &[on_topic(Delete, "t")])
        .await;
}

async fn topics(table: &mut RightsTable) {
    table.needs(.., metadata(&["t"]), &[on_topic(Describe, "t")]).await;
    table
        .needs(12..13, metadata(&["new"]), &[on_topic(Describe, "new"), on_topic(Create, "new")])
        .await;
    let topic = describe_topic_partitions_request::TopicRequest { name: "t".into() };
    table
        .needs(
            ..,
            message!(DescribeTopicPartitionsRequest { topics: vec![topic] }),
            &[on_topic(Describe, "t")],
        )
        .await;
    table
        .hides(DescribeTopicPartitionsRequest::default(), "secret", on_topic(Describe, "secret"))
        .await;
    table.needs(.., create_topic("t", 1), &[on_topic(Create, "t")]).await;
    table.needs(.., create_partitions("t", 2), &[on_topic(Alter, "t")]).await;
    let by_id = DeleteTopicState { name: None, topic_id: topic_id(&table.broker, "new") };
    table
        .needs(
            6..,
            message!(DeleteTopicsRequest { topics: vec![by_id], timeout_ms: 60_000 }),
            &[on_topic(Delete, "new")],
        )
        .await;
    for version in served::<DeleteTopicsRequest>().filter(|version| *version < 6) {
        // As in Kafka, a client that may describe a missing topic learns that it is missing,
        // whatever else it may do.
        let name = format!("new-{version}");
        table.ask(7, &create_topic(&name, 1), everything()).await;
        table.needs(version..=version, delete_topic(&name), &[on_topic(Delete, &name)]).await;
    }
    for (resource_type, name, acl) in [
        (2, "t", on_topic(DescribeConfigs, "t")),
        (4, "1", on_cluster(DescribeConfigs)),
        (8, "1", on_cluster(DescribeConfigs)),
        (16, "m", on_cluster(DescribeConfigs)),
        (32, "g", on_group(DescribeConfigs)),
    ] {
        let emptied = message!(alter_configs_request::AlterConfigsResource {
            resource_type: resource_type,
            resource_name: name.into()
        });
        table
            .needs(
                ..,
                message!(AlterConfigsRequest { resources: vec![emptied] }),
                &[AclBinding { operation: AlterConfigs, ..acl.clone() }],
            )
            .await;
        table
            .needs(
                ..,
                set_retention(resource_type, &[name]),
                &[AclBinding { operation: AlterConfigs, ..acl.clone() }],
            )
            .await;
        let resource = DescribeConfigsResource {
            resource_type,
            resource_name: name.into(),
            configuration_keys: None,
        };
        table
            .needs(.., message!(DescribeConfigsRequest { resources: vec![resource] }), &[acl])
            .await;
    }
}

async fn offsets(table: &mut RightsTable) {
    table
        .needs(.., commit(&table.broker, "g", &["t"]), &[on_group(Read), on_topic(Read, "t")])
        .await;
    table.needs(.., delete_offsets("t"), &[on_group(Delete), on_topic(Read, "t")]).await;
    let describe = [on_group(Describe), on_topic(Describe, "t")];
    let topic = OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] };
    table
        .needs(
            ..8,
            message!(OffsetFetchRequest { group_id: "g".into(), topics: Some(vec![topic]) }),
            &describe,
        )
        .await;
    let topic = OffsetFetchRequestTopics {
        name: "t".into(),
        topic_id: topic_id(&table.broker, "t"),
        partition_indexes: vec![0],
    };
    let group =
        message!(OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(vec![topic]) });
    table.needs(8.., message!(OffsetFetchRequest { groups: vec![group] }), &describe).await;
}

async fn groups(table: &mut RightsTable) {
    let describe = [on_group(Describe)];
    let read = [on_group(Read)];
    table.hides(ListGroupsRequest::default(), "\"g\"", on_group(Describe)).await;
    table.hides(ListGroupsRequest::default(), "hidden", on_cluster(Describe)).await;
    table.needs(..4, message!(FindCoordinatorRequest { key: "g".into() }), &describe).await;
    table
        .needs(
            4..,
            message!(FindCoordinatorRequest { coordinator_keys: vec!["g".into()] }),
            &describe,
        )
        .await;
    table.needs(.., message!(DescribeGroupsRequest { groups: vec!["g".into()] }), &describe).await;
    table.needs(.., message!(JoinGroupRequest { group_id: "g".into() }), &read).await;
    table.needs(.., message!(SyncGroupRequest { group_id: "g".into() }), &read).await;
    table.needs(.., message!(HeartbeatRequest { group_id: "g".into() }), &read).await;
    table.needs(.., message!(LeaveGroupRequest { group_id: "g".into() }), &read).await;
    table
        .needs(.., DeleteGroupsRequest { groups_names: vec!["g".into()] }, &[on_group(Delete)])
        .await;
    table.needs(.., join_consumer_group(&["t"]), &[on_group(Read), on_topic(Describe, "t")]).await;
    let description = message!(ConsumerGroupDescribeRequest { group_ids: vec!["g".into()] });
    table.needs(.., description, &[on_group(Describe), on_topic(Describe, "t")]).await;
}

async fn share_groups(table: &mut RightsTable) {
    let on_queue =
        |operation| AclBinding::allow("User:alice", operation, ResourcePattern::group("q"));
    let id = topic_id(&table.broker, "t");
    let read = [on_queue(Read), on_topic(Read, "t")];
    let describe = [on_queue(Describe), on_topic(Describe, "t")];
    let topic = AlterShareGroupOffsetsRequestTopic {
        topic_name: "t".into(),
        partitions: vec![Default::default()],
    };
    table
        .needs(
            ..,
            AlterShareGroupOffsetsRequest { group_id: "q".into(), topics: vec![topic] },
            &read,
        )
        .await;
    let offsets = |topics| DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup { group_id: "q".into(), topics }],
    };
    let topic =
        DescribeShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions: vec![0] };
    table.needs(.., offsets(Some(vec![topic])), &describe).await;
    assert!(table.ask(1, &offsets(None), [on_queue(Describe)]).await.contains("topics: []"));
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "t".into() }];
    table
        .needs(
            ..,
            DeleteShareGroupOffsetsRequest { group_id: "q".into(), topics },
            &[on_queue(Delete), on_topic(Read, "t")],
        )
        .await;

    let join = message!(ShareGroupHeartbeatRequest {
        group_id: "q".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec!["t".into()])
    });
    table.needs(.., join, &[on_queue(Read), on_topic(Describe, "t")]).await;
    table
        .needs(.., message!(ShareGroupDescribeRequest { group_ids: vec!["q".into()] }), &describe)
        .await;
    let topic =
        share_fetch_request::FetchTopic { topic_id: id, partitions: vec![Default::default()] };
    table
        .needs(
            ..,
            message!(ShareFetchRequest {
                group_id: Some("q".into()),
                member_id: Some("m".into()),
                max_records: 1,
                topics: vec![topic]
            }),
            &read,
        )
        .await;
    let topic = share_acknowledge_request::AcknowledgeTopic {
        topic_id: id,
        partitions: vec![Default::default()],
    };
    let acknowledge = message!(ShareAcknowledgeRequest {
        group_id: Some("q".into()),
        member_id: Some("n".into()),
        share_session_epoch: 1,
        topics: vec![topic]
    });
    table.needs(.., acknowledge.clone(), &read[..1]).await;
    table.broker.context().shares.open_session(("q".into(), "n".into())).unwrap();
    assert!(
        table.ask(2, &acknowledge, [on_queue(Read)]).await.contains("TOPIC_AUTHORIZATION_FAILED")
    );

    table
        .needs(
            6..,
            message!(FindCoordinatorRequest { coordinator_keys: vec!["q".into()], key_type: 2 }),
            &[on_cluster(ClusterAction)],
        )
        .await;
    table
        .needs(
            ..,
            state_request::<InitializeShareGroupStateRequest>(),
            &[on_cluster(ClusterAction)],
        )
        .await;
    table
        .needs(.., state_request::<ReadShareGroupStateRequest>(), &[on_cluster(ClusterAction)])
        .await;
    table
        .needs(.., state_request::<WriteShareGroupStateRequest>(), &[on_cluster(ClusterAction)])
        .await;
    table
        .needs(.., state_request::<DeleteShareGroupStateRequest>(), &[on_cluster(ClusterAction)])
        .await;
    table
        .needs(
            ..,
            state_request::<ReadShareGroupStateSummaryRequest>(),
            &[on_cluster(ClusterAction)],
        )
        .await;
}

fn state_request<R: StateRequest>() -> R {
    R::from_parts("q", vec![Default::default()])
}

async fn cluster(table: &mut RightsTable) {
    let describe = [on_cluster(Describe)];
    let alter = [on_cluster(Alter)];
    table.needs(.., ApiVersionsRequest::default(), &[]).await;
    table.needs(.., DescribeClusterRequest::default(), &[]).await;
    table.hides(DescribeLogDirsRequest { topics: None }, "secret", on_cluster(Describe)).await;
    table.needs(3.., DescribeLogDirsRequest::default(), &describe).await;
    table.needs(.., ListPartitionReassignmentsRequest::default(), &describe).await;
    table.needs(.., AlterPartitionReassignmentsRequest::default(), &alter).await;
    let topic = elect_leaders_request::TopicPartitions { topic: "t".into(), partitions: vec![0] };
    table
        .needs(.., message!(ElectLeadersRequest { topic_partitions: Some(vec![topic]) }), &alter)
        .await;
    let dir = AlterReplicaLogDir {
        path: "/".into(),
        topics: vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0] }],
    };
    table.needs(.., AlterReplicaLogDirsRequest { dirs: vec![dir] }, &alter).await;
    table.needs(.., ListConfigResourcesRequest::default(), &[on_cluster(DescribeConfigs)]).await;
    table.needs(.., DescribeQuorumRequest::default(), &describe).await;
    table.needs(.., UpdateFeaturesRequest::default(), &alter).await;
    table.needs(.., UnregisterBrokerRequest::default(), &alter).await;
    table.needs(.., UnregisterControllerRequest::default(), &alter).await;
    table.needs(.., AddRaftVoterRequest::default(), &alter).await;
    table.needs(.., RemoveRaftVoterRequest::default(), &alter).await;
    table.needs(.., DescribeAclsRequest::default(), &describe).await;
    table.needs(.., CreateAclsRequest { creations: vec![Default::default()] }, &alter).await;
    table.needs(.., DeleteAclsRequest { filters: vec![Default::default()] }, &alter).await;
    table.needs(.., DescribeClientQuotasRequest::default(), &[on_cluster(DescribeConfigs)]).await;
    let quotas = message!(AlterClientQuotasRequest { entries: vec![Default::default()] });
    table.needs(.., quotas, &[on_cluster(AlterConfigs)]).await;
    table.needs(.., DescribeUserScramCredentialsRequest::default(), &describe).await;
    table
        .needs(
            ..,
            message!(AlterUserScramCredentialsRequest { deletions: vec![Default::default()] }),
            &alter,
        )
        .await;
    table.needs(.., GetTelemetrySubscriptionsRequest::default(), &[]).await;
    table.needs(.., PushTelemetryRequest::default(), &[]).await;
    table.needs(.., SaslHandshakeRequest::default(), &[]).await;
    table.needs(.., SaslAuthenticateRequest::default(), &[]).await;
    table.needs(.., CreateDelegationTokenRequest::default(), &[]).await;
    table.needs(.., DescribeDelegationTokenRequest::default(), &[]).await;
    table.needs(.., ExpireDelegationTokenRequest::default(), &[]).await;
    table.needs(.., RenewDelegationTokenRequest::default(), &[]).await;
    table.is_for_brokers::<LeaderAndIsrRequest>().await;
    table.is_for_brokers::<StopReplicaRequest>().await;
    table.is_for_brokers::<UpdateMetadataRequest>().await;
    table.is_for_brokers::<ControlledShutdownRequest>().await;
    table.is_for_brokers::<AlterPartitionRequest>().await;
}
