//! [`Queue`]: the share group `g` on a cluster with the topic `t`, and its [`Member`]s.

use std::ops::Range;

use milena_broker::EmbeddedCluster;
use milena_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use milena_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use milena_protocol::messages::*;
use milena_protocol::{ErrorCode, Request, Uuid};

use crate::support::{Client, SOON, batch, eventually, produce_request};

pub(super) const OFFSETS: &str = "__consumer_offsets";
pub(super) const STATE: &str = "__share_group_state";
/// No timeout ends during a test, and partition 0 of each internal topic has the coordinator.
const SETTINGS: [(&str, &str); 6] = [
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.write.timeout.ms", "600000"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.max.record.lock.duration.ms", "600000"),
    ("group.share.record.lock.duration.ms", "600000"),
];

pub(super) struct Queue {
    pub(super) cluster: EmbeddedCluster,
    pub(super) topic_id: Uuid,
}

impl Queue {
    /// Starts with the records `a` to `d`, which the group has not read.
    pub(super) async fn start(brokers: i16, settings: &'static [(&str, &str)]) -> Self {
        let builder =
            EmbeddedCluster::builder().memory().brokers(brokers.into()).session_timeout(SOON);
        let builder = builder.configure(move |config| {
            SETTINGS
                .iter()
                .chain(settings)
                .for_each(|(name, value)| config.set(name, value).unwrap());
        });
        let mut queue = Self { cluster: builder.start().await.unwrap(), topic_id: Uuid::ZERO };
        queue.cluster.create_topic("t", 1, brokers).await.unwrap();
        let mut client = queue.connect("t").await;
        queue.topic_id = client.metadata(&["t"]).await.topics[0].topic_id;
        client.coordinator("g").await;
        queue.produce(&["a", "b", "c", "d"]).await;
        queue.alter(0).await;
        queue
    }

    pub(super) async fn leader(&self, topic: &str) -> i32 {
        let leader =
            || self.cluster.leader(topic, 0).filter(|id| self.cluster.running().contains(id));
        eventually(async || leader().ok_or(format!("{topic} has no leader"))).await
    }

    async fn connect(&self, topic: &str) -> Client {
        let index = self.leader(topic).await as usize - 1;
        Client::connect(self.cluster.bootstrap().split(',').nth(index).unwrap().parse().unwrap())
            .await
    }

    /// Sends a request to the leader of a topic until that is ready.
    pub(super) async fn call<R: Request>(
        &self,
        topic: &str,
        version: i16,
        request: R,
    ) -> R::Response {
        eventually(async || {
            let response = self.connect(topic).await.call(version, &request).await;
            let text = format!("{response:?}");
            if text.contains("COORDINATOR") || text.contains("NOT_LEADER") {
                Err(text)
            } else {
                Ok(response)
            }
        })
        .await
    }

    pub(super) async fn produce(&self, values: &[&str]) {
        self.call("t", 9, produce_request("t", 0, batch(values), -1)).await;
    }

    pub(super) async fn configure(&self, settings: &[(&str, &str)]) -> ErrorCode {
        let configs = settings
            .iter()
            .map(|&(name, value)| AlterableConfig { name: name.into(), value: Some(value.into()) });
        let resources = vec![AlterConfigsResource {
            resource_type: 32,
            resource_name: "g".into(),
            configs: configs.collect(),
        }];
        self.call("t", 2, AlterConfigsRequest { resources, validate_only: false }).await.responses
            [0]
        .error_code
    }

    pub(super) async fn alter(&self, start_offset: i64) -> ErrorCode {
        self.alter_partition(0, start_offset).await
    }

    pub(super) async fn alter_partition(
        &self,
        partition_index: i32,
        start_offset: i64,
    ) -> ErrorCode {
        let partitions =
            vec![AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }];
        let topics =
            vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions }];
        self.call(OFFSETS, 0, AlterShareGroupOffsetsRequest { group_id: "g".into(), topics })
            .await
            .error_code
    }

    /// Returns the start offset and the lag.
    pub(super) async fn offsets(&self) -> Option<(i64, i64)> {
        let groups =
            vec![DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics: None }];
        let response = self.call(OFFSETS, 1, DescribeShareGroupOffsetsRequest { groups }).await;
        let partition = &response.groups[0].topics.first()?.partitions[0];
        Some((partition.start_offset, partition.lag))
    }

    pub(super) async fn wait_for_start_offset(&self, expected: i64) {
        eventually(async || {
            self.offsets()
                .await
                .filter(|(start, _)| *start == expected)
                .ok_or(format!("the start offset is not {expected}"))
        })
        .await;
    }

    pub(super) async fn member(&self, id: &str) -> Member {
        let partitions = vec![Default::default()];
        let next = ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(id.into()),
            max_wait_ms: 600_000,
            max_records: 100,
            share_acquire_mode: 1,
            topics: vec![share_fetch_request::FetchTopic { topic_id: self.topic_id, partitions }],
            ..Default::default()
        };
        Member { client: self.connect("t").await, topic_id: self.topic_id, next }
    }
}

pub(super) struct Member {
    pub(super) client: Client,
    topic_id: Uuid,
    pub(super) next: ShareFetchRequest,
}

impl Member {
    pub(super) async fn send_fetch(&mut self) {
        self.client.send(2, &self.next).await;
        self.next.share_session_epoch += 1;
        self.next.topics.clear();
    }

    pub(super) async fn receive(&mut self) -> ShareFetchResponse {
        self.client.receive(ShareFetchRequest::API_KEY, 2).await.1
    }

    pub(super) async fn fetch_error(&mut self) -> ErrorCode {
        self.send_fetch().await;
        self.receive().await.error_code
    }

    pub(super) async fn fetch(&mut self) -> Vec<(Range<i64>, i16)> {
        self.send_fetch().await;
        acquired(&self.receive().await)
    }

    pub(super) async fn acknowledge(&mut self, first_offset: i64, types: &[i8]) -> ErrorCode {
        let batch = AcknowledgementBatch {
            first_offset,
            last_offset: first_offset + types.len() as i64 - 1,
            acknowledge_types: types.to_vec(),
        };
        let partitions =
            vec![AcknowledgePartition { partition_index: 0, acknowledgement_batches: vec![batch] }];
        let topics = vec![AcknowledgeTopic { topic_id: self.topic_id, partitions }];
        let ShareFetchRequest { group_id, member_id, share_session_epoch, .. } = self.next.clone();
        self.next.share_session_epoch += 1;
        let response = self
            .client
            .call(
                2,
                &ShareAcknowledgeRequest {
                    group_id,
                    member_id,
                    share_session_epoch,
                    is_renew_ack: false,
                    topics,
                },
            )
            .await;
        response
            .responses
            .first()
            .map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }
}

/// Returns the locked offsets with their delivery counts.
pub(super) fn acquired(response: &ShareFetchResponse) -> Vec<(Range<i64>, i16)> {
    assert_eq!(response.error_code, ErrorCode::NONE);
    let all = response.responses.iter().flat_map(|topic| &topic.partitions[0].acquired_records);
    all.map(|records| (records.first_offset..records.last_offset + 1, records.delivery_count))
        .collect()
}
