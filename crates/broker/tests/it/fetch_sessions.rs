//! Fetch sessions of a consumer (KIP-227).

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ErrorCode;
use milena_protocol::messages::fetch_request::FetchPartition;
use milena_protocol::messages::{
    DeleteTopicState, DeleteTopicsRequest, FetchRequest, FetchResponse,
};

use crate::support::{Client, batch, fetch_request, values};

/// The result for a partition: its index, error and records.
type PartitionResult = (i32, ErrorCode, Vec<(i64, String)>);

struct Consumer {
    client: Client,
    session_id: i32,
    session_epoch: i32,
}

impl Consumer {
    /// Fetches with the session. `named` has the changed partitions of topic `t`, with their
    /// offsets.
    async fn fetch(&mut self, named: &[(i32, i64)], max_wait_ms: i32) -> Vec<PartitionResult> {
        let mut request = FetchRequest {
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            ..fetch_request("t", 0, 0, max_wait_ms)
        };
        let of_first = request.topics[0].partitions[0].clone();
        let asked = |(partition, fetch_offset): &(i32, i64)| FetchPartition {
            partition: *partition,
            fetch_offset: *fetch_offset,
            ..of_first.clone()
        };
        request.topics[0].partitions = named.iter().map(asked).collect();
        request.topics.retain(|topic| !topic.partitions.is_empty());
        let response: FetchResponse = self.client.call(12, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.session_id = response.session_id;
        self.session_epoch += 1;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions);
        data.map(|data| {
            (data.partition_index, data.error_code, values(data.records.unwrap_or_default()))
        })
        .collect()
    }
}

fn records(partition: i32, offset: i64, value: &str) -> PartitionResult {
    (partition, ErrorCode::NONE, vec![(offset, value.to_owned())])
}

#[tokio::test]
async fn session_fetches_partitions_that_requests_do_not_name() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(BrokerConfig::new(dir.path())).await.unwrap();
    let mut other = Client::to(&broker).await;
    other.create_topic("t", 3, &[]).await;
    let mut consumer =
        Consumer { client: Client::to(&broker).await, session_id: 0, session_epoch: 0 };
    assert_eq!(consumer.fetch(&[(0, 0), (1, 0), (2, 0)], 0).await.len(), 3);
    assert_ne!(consumer.session_id, 0);
    assert_eq!(consumer.fetch(&[], 0).await, []);

    other.produce("t", 1, batch(&["a"])).await;
    assert_eq!(consumer.fetch(&[], 30_000).await, [records(1, 0, "a")]);
    // The consumer has not changed its fetch offset.
    assert_eq!(consumer.fetch(&[], 30_000).await, [records(1, 0, "a")]);
    assert_eq!(consumer.fetch(&[(1, 1)], 0).await, []);

    let (responses, _) =
        tokio::join!(consumer.fetch(&[], 30_000), other.produce("t", 2, batch(&["b"])));
    assert_eq!(responses, [records(2, 0, "b")]);
    assert_eq!(consumer.fetch(&[(2, 1)], 0).await, []);
}

#[tokio::test]
async fn session_notices_that_a_topic_is_deleted_and_created_again() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(BrokerConfig::new(dir.path())).await.unwrap();
    let mut other = Client::to(&broker).await;
    other.create_topic("t", 1, &[]).await;
    let mut consumer =
        Consumer { client: Client::to(&broker).await, session_id: 0, session_epoch: 0 };
    consumer.fetch(&[(0, 0)], 0).await;
    assert_eq!(consumer.fetch(&[], 0).await, []);

    let topic = DeleteTopicState { name: Some("t".to_owned()), ..Default::default() };
    let request =
        DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    assert_eq!(other.call(6, &request).await.responses[0].error_code, ErrorCode::NONE);
    for _ in 0..2 {
        let gone = (0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Vec::new());
        assert_eq!(consumer.fetch(&[], 30_000).await, [gone], "each response has the error");
    }

    other.create_topic("t", 1, &[]).await;
    other.produce("t", 0, batch(&["new"])).await;
    assert_eq!(consumer.fetch(&[], 30_000).await, [records(0, 0, "new")]);
}
