//! Replays the requests with which web consoles fill their pages.
//!
//! They follow `AbstractKafkaWrapper` of AKHQ, `ReactiveAdminClient` of kafbat's UI, and
//! `backend/pkg/console` of Redpanda Console. The first two use Java's admin client, the third uses
//! franz-go.

use std::time::Duration;

use bytes::Bytes;
use milena_broker::EmbeddedCluster;
use milena_protocol::messages::*;
use milena_protocol::{ApiKey, ErrorCode, Request};

use super::{BROKER, TOPIC, describe, quorum, replace};
use crate::support::{Client, idempotent};

const OK: ErrorCode = ErrorCode::NONE;

/// Three brokers. The topic `t` has two records, and the member of the group `g` has committed one.
struct WebConsole {
    _cluster: EmbeddedCluster,
    brokers: Vec<Client>,
    leader: i32,
    coordinator: i32,
}

impl WebConsole {
    async fn connect() -> Self {
        let cluster = EmbeddedCluster::builder()
            .session_timeout(Duration::from_secs(20))
            .start()
            .await
            .unwrap();
        cluster.create_topic_with("t", 1, 3, &[("retention.ms", "3600000")]).await.unwrap();
        let mut brokers = Vec::new();
        for address in cluster.bootstrap().split(',') {
            brokers.push(Client::connect(address.parse().unwrap()).await);
        }
        let leader = cluster.leader("t", 0).unwrap();
        let coordinator = brokers[0].coordinator("g").await;
        let mut console = Self { _cluster: cluster, brokers, leader, coordinator };
        while console
            .broker(leader)
            .produce("t", 0, idempotent(&["a", "b"], 7, 0, 0))
            .await
            .error_code
            .is_retriable()
        {}
        console.commit_and_join().await;
        console
    }

    async fn commit_and_join(&mut self) {
        let client = self.broker(self.coordinator);
        let partitions =
            vec![OffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }];
        let topics =
            vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
        let commit = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
        while client.call(9, &commit).await.topics[0].partitions[0].error_code.is_retriable() {}
        let join = JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "range".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let JoinGroupResponse { member_id, generation_id, .. } = client.call(3, &join).await;
        let assignments = vec![SyncGroupRequestAssignment {
            member_id: member_id.clone(),
            assignment: Bytes::from_static(b"t-0"),
        }];
        let sync = SyncGroupRequest {
            group_id: "g".into(),
            member_id,
            generation_id,
            assignments,
            ..Default::default()
        };
        assert_eq!(client.call(3, &sync).await.error_code, OK);
    }

    fn broker(&mut self, id: i32) -> &mut Client {
        &mut self.brokers[id as usize - 1]
    }

    async fn ask<R: Request>(&mut self, id: i32, request: R) -> R::Response {
        self.broker(id).call(R::API_KEY.stable_versions().max, &request).await
    }

    /// The requests of describeCluster, describeTopics and describeConsumerGroups that only Java's
    /// client sends.
    async fn describe_like_java(&mut self) {
        let cluster = self
            .ask(
                1,
                DescribeClusterRequest {
                    include_cluster_authorized_operations: true,
                    ..Default::default()
                },
            )
            .await;
        assert!(
            cluster.brokers.len() == 3
                && cluster.controller_id > 0
                && cluster.cluster_authorized_operations > 0
        );
        let topics = vec![describe_topic_partitions_request::TopicRequest { name: "t".into() }];
        let page =
            self.ask(2, DescribeTopicPartitionsRequest { topics, ..Default::default() }).await;
        let partition = &page.topics[0].partitions[0];
        assert_eq!(
            (partition.leader_id, partition.isr_nodes.len(), page.next_cursor.is_none()),
            (self.leader, 3, true)
        );
        assert!(
            partition.eligible_leader_replicas.is_some() && partition.last_known_elr.is_some(),
            "Java fails on null"
        );
        let request =
            ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
        assert_eq!(
            self.ask(self.coordinator, request).await.groups[0].error_code,
            ErrorCode::GROUP_ID_NOT_FOUND
        );
    }

    async fn check_topics(&mut self) {
        let topics =
            self.ask(1, MetadataRequest { topics: None, ..Default::default() }).await.topics;
        assert!(
            topics
                .iter()
                .map(|topic| (topic.name.as_deref(), topic.is_internal))
                .eq([(Some("__consumer_offsets"), true), (Some("t"), false)])
        );
        for id in 1..=3 {
            let dir = self.ask(id, DescribeLogDirsRequest { topics: None }).await.results.remove(0);
            assert!(
                dir.topics
                    .iter()
                    .any(|topic| topic.name == "t" && topic.partitions[0].partition_size > 0),
                "{dir:?}"
            );
        }
        let leader = self.broker(self.leader);
        assert_eq!(
            (leader.list_offset("t", 0, -2).await.1, leader.list_offset("t", 0, -1).await.1),
            (0, 2)
        );
        assert_eq!(leader.read_all("t", 0, 0).await.len(), 2);
        // All three hide their page of ACLs after this error.
        let any = DescribeAclsRequest {
            resource_type_filter: 1,
            resource_name_filter: None,
            pattern_type_filter: 1,
            principal_filter: None,
            host_filter: None,
            operation: 1,
            permission_type: 1,
        };
        assert_eq!(self.ask(1, any).await.error_code, ErrorCode::SECURITY_DISABLED);
    }

    async fn check_groups(&mut self) {
        let mut groups = Vec::new();
        for id in 1..=3 {
            while self.ask(id, ListGroupsRequest::default()).await.error_code.is_retriable() {}
            groups.extend(self.ask(id, ListGroupsRequest::default()).await.groups);
        }
        assert!(
            groups
                .iter()
                .map(|group| [&*group.group_id, &group.protocol_type, &group.group_state])
                .eq([["g", "consumer", "Stable"]])
        );
        let group = self
            .ask(
                self.coordinator,
                DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() },
            )
            .await
            .groups
            .remove(0);
        assert_eq!(
            (&*group.protocol_data, &*group.members[0].member_assignment),
            ("range", &b"t-0"[..])
        );
        let groups = vec![OffsetFetchRequestGroup {
            group_id: "g".into(),
            topics: None,
            ..Default::default()
        }];
        let offsets = self
            .broker(self.coordinator)
            .call(9, &OffsetFetchRequest { groups, ..Default::default() })
            .await;
        assert_eq!(offsets.groups[0].topics[0].partitions[0].committed_offset, 1);
    }

    async fn check_settings(&mut self, retention: &str) {
        for id in 1..=3 {
            let results =
                self.ask(id, describe(&[(TOPIC, "t"), (BROKER, &id.to_string())])).await.results;
            for (result, name, value, source) in [
                (0, "retention.ms", retention, 1),
                (0, "cleanup.policy", "delete", 5),
                (1, "delete.topic.enable", "true", 5),
            ] {
                let entry =
                    results[result].configs.iter().find(|entry| entry.name == name).unwrap();
                assert_eq!((entry.value.as_deref(), entry.config_source), (Some(value), source));
                assert!(entry.documentation.is_some() && entry.config_type > 0, "{entry:?}");
                assert_eq!(
                    entry.synonyms.last().unwrap().source,
                    5,
                    "the consoles show this as the default"
                );
            }
        }
    }

    async fn check_pages(&mut self) {
        self.check_topics().await;
        self.check_groups().await;
        self.check_settings("3600000").await;
    }

    async fn save_with_alter_configs(&mut self) {
        for id in 1..=3 {
            assert_eq!(
                self.ask(id, replace((TOPIC, "t"), "retention.ms", "-1")).await.responses[0]
                    .error_code,
                OK
            );
        }
        self.check_settings("-1").await;
    }
}

#[tokio::test]
async fn admin_41_akhq_gets_its_pages() {
    let mut console = WebConsole::connect().await;
    console.describe_like_java().await;
    console.check_pages().await;
    console.save_with_alter_configs().await;
}

#[tokio::test]
async fn admin_41_kafbat_gets_its_pages() {
    let mut console = WebConsole::connect().await;
    console.describe_like_java().await;
    console.check_pages().await;
    let features = ApiVersionsRequest {
        client_software_name: "apache-kafka-java".into(),
        client_software_version: "3.9.1".into(),
        ..Default::default()
    };
    // It takes the version of Kafka from this feature.
    let features = console.broker(1).call(4, &features).await.finalized_features;
    assert!(
        features
            .iter()
            .any(|feature| (&*feature.name, feature.max_version_level) == ("metadata.version", 33))
    );
    assert_eq!(
        console.ask(1, quorum("__cluster_metadata")).await.topics[0].partitions[0]
            .current_voters
            .len(),
        3
    );
    assert_eq!(console.ask(1, DescribeClientQuotasRequest::default()).await.error_code, OK);
    let topics = vec![describe_producers_request::TopicRequest {
        name: "t".into(),
        partition_indexes: vec![0],
    }];
    let producers = console.ask(console.leader, DescribeProducersRequest { topics }).await;
    assert_eq!(producers.topics[0].partitions[0].active_producers[0].producer_id, 7);
    // For a level that it does not know, it uses the old API.
    console.save_with_alter_configs().await;
}

#[tokio::test]
async fn admin_41_redpanda_console_gets_its_pages() {
    use ApiKey::*;
    let mut console = WebConsole::connect().await;
    // It hides the pages whose API is missing.
    let announced = console.broker(1).call(0, &ApiVersionsRequest::default()).await.api_keys;
    for api in [
        DescribeConfigs,
        DescribeGroups,
        ListGroups,
        DeleteRecords,
        OffsetCommit,
        DeleteGroups,
        OffsetDelete,
        ListPartitionReassignments,
        AlterPartitionReassignments,
        IncrementalAlterConfigs,
        DescribeClientQuotas,
        DescribeUserScramCredentials,
        AlterUserScramCredentials,
    ] {
        assert!(announced.iter().any(|one| one.api_key == api as i16), "{api:?}");
    }
    console.check_pages().await;
    let mut policies = describe(&[(TOPIC, "t"), (TOPIC, "__consumer_offsets")]);
    policies
        .resources
        .iter_mut()
        .for_each(|topic| topic.configuration_keys = Some(vec!["cleanup.policy".into()]));
    let policies =
        console.ask(1, policies).await.results.into_iter().flat_map(|topic| topic.configs);
    assert!(policies.filter_map(|entry| entry.value).eq(["delete", "compact"]));
    let controller = console.broker(1).metadata(&[]).await.controller_id;
    assert_eq!(
        console.ask(controller, ListPartitionReassignmentsRequest::default()).await.error_code,
        OK
    );
}
