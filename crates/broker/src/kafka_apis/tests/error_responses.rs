//! The error responses of all APIs.

use milena_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use milena_protocol::messages::*;
use milena_protocol::{Decoder, Message, Request, Uuid, encode_request};

use crate::faults::InterceptedCall;
use crate::kafka_apis::*;

/// Checks the error response to `request` in all versions that can encode it. Returns the number of
/// these versions.
fn check<R: Request>(request: &R) -> usize {
    check_from(0, request)
}

fn check_from<R: Request>(first: i16, request: &R) -> usize {
    let error_response = row_of(R::API_KEY).unwrap().error_response;
    let versions = R::VERSIONS.intersect(R::Response::VERSIONS).unwrap();
    let mut checked = 0;
    for version in versions.min.max(first)..=versions.max {
        let Ok(frame) = encode_request(request, version, 1, None) else { continue };
        let mut decoder = Decoder::new(frame.to_bytes().slice(4..));
        milena_protocol::decode_request_head(&mut decoder).unwrap();
        let call = InterceptedCall { version, correlation_id: 1 };
        let frame =
            error_response(&mut decoder, call, ErrorCode::UNKNOWN_SERVER_ERROR).unwrap().unwrap();
        let mut decoder = Decoder::new(frame.to_bytes().slice(4..));
        milena_protocol::decode_response_header(&mut decoder, R::API_KEY, version).unwrap();
        let response = R::Response::decode(&mut decoder, version).unwrap();
        assert!(
            format!("{response:?}").contains("UNKNOWN_SERVER_ERROR"),
            "{version}: {response:?}"
        );
        checked += 1;
    }
    checked
}

#[test]
fn every_version_of_an_error_response_has_the_error() {
    assert!(check(&HeartbeatRequest::default()) > 2);
    assert!(check(&InitProducerIdRequest::default()) > 2);
    assert!(check(&LeaderAndIsrRequest::default()) > 2);
    for (name, id) in [("t", Uuid::ZERO), ("", Uuid([1; 16]))] {
        let name = name.to_owned();
        let topic_id = id;
        let data = vec![PartitionProduceData::default()];
        let topic_data =
            vec![TopicProduceData { name: name.clone(), topic_id, partition_data: data }];
        assert!(check(&ProduceRequest { acks: -1, topic_data, ..Default::default() }) > 0);
        let partitions = vec![FetchPartition::default()];
        let topics = vec![FetchTopic { topic: name.clone(), topic_id, partitions }];
        assert!(check(&FetchRequest { topics, ..Default::default() }) > 0);
        let topics = Some(vec![MetadataRequestTopic { name: Some(name.clone()), topic_id }]);
        assert!(check(&MetadataRequest { topics, ..Default::default() }) > 0);
    }
    // Before version 7 there are no sessions, and the response to an empty fetch has no place for
    // an error.
    assert!(check_from(7, &FetchRequest::default()) > 2);
    assert!(check(&FindCoordinatorRequest { key: "g".to_owned(), ..Default::default() }) > 2);
    let coordinator_keys = vec!["g".to_owned()];
    assert!(check(&FindCoordinatorRequest { coordinator_keys, ..Default::default() }) > 1);
    let topics =
        Some(vec![OffsetFetchRequestTopic { name: "t".to_owned(), partition_indexes: vec![0] }]);
    assert!(
        check(&OffsetFetchRequest { group_id: "g".to_owned(), topics, ..Default::default() }) > 2
    );
    let topics = vec![CreatableTopic { name: "t".to_owned(), ..Default::default() }];
    assert!(check(&CreateTopicsRequest { topics, ..Default::default() }) > 2);
    let resources = vec![DescribeConfigsResource::default()];
    assert!(check(&DescribeConfigsRequest { resources, ..Default::default() }) > 2);
    let resources = vec![incremental_alter_configs_request::AlterConfigsResource::default()];
    assert!(check(&IncrementalAlterConfigsRequest { resources, ..Default::default() }) > 1);
    assert!(
        check(&DescribeGroupsRequest { groups: vec!["g".to_owned()], ..Default::default() }) > 2
    );
}
