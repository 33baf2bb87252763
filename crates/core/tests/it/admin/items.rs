//! Admin calls whose items belong to different brokers.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use milena_core::admin::calls::{
    delete_groups, describe_groups, list_group_offsets, list_groups, list_offsets,
};
use milena_core::admin::{CallOptions, ItemCall};
use milena_core::cluster::TopicPartition;
use milena_core::error::Error;
use milena_protocol::messages::describe_groups_response::DescribedGroup;
use milena_protocol::messages::{
    Coordinator, DescribeGroupsResponse, FindCoordinatorRequest, FindCoordinatorResponse,
    ListGroupsResponse, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse, OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup,
};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Client, Peer, PeerRequest, Reach, Reply, config, ms, secs};

/// The names of groups are numbers, and the brokers of the cluster coordinate them in turn.
/// `error_of` gets the group of an OffsetFetch.
fn client(mut error_of: impl FnMut(&str) -> ErrorCode + 'static) -> Client {
    let mut peer = super::peer();
    peer.script(ApiKey::FindCoordinator, |request, cluster| {
        let node_of =
            |key: &str| key.parse::<i32>().expect("a number") % cluster.brokers.len() as i32 + 1;
        let FindCoordinatorRequest { key, coordinator_keys, .. } = request.decode();
        let found = |key: String| Coordinator { node_id: node_of(&key), key, ..Default::default() };
        let node_id = if request.version < 4 { node_of(&key) } else { 0 };
        request.respond(&FindCoordinatorResponse {
            node_id,
            coordinators: coordinator_keys.into_iter().map(found).collect(),
            ..Default::default()
        })
    });
    peer.script(ApiKey::OffsetFetch, move |request, _| {
        let groups = groups_in(request).into_iter().map(|group_id| OffsetFetchResponseGroup {
            error_code: error_of(&group_id),
            group_id,
            topics: Vec::new(),
        });
        request.respond(&OffsetFetchResponse { groups: groups.collect(), ..Default::default() })
    });
    peer.script(ApiKey::ListGroups, |request, _| request.respond(&ListGroupsResponse::default()));
    Client::new(peer, &config(1))
}

fn groups_in(request: &PeerRequest) -> Vec<String> {
    request.decode::<OffsetFetchRequest>().groups.into_iter().map(|group| group.group_id).collect()
}

fn groups(count: u32) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

/// Runs a call with a timeout of 60 s, which must end within `limit`. Returns the number of
/// successful items, and the errors.
#[track_caller]
fn call<K: Clone + Ord + Display, V: 'static>(
    client: &mut Client,
    items: ItemCall<K, V>,
    limit: Duration,
) -> (usize, BTreeMap<K, Error>) {
    let now = client.harness.now;
    let mut pending =
        client.handle.submit_items(items, CallOptions::default(), now, now + secs(60));
    let mut results = None;
    client.harness.run_until(limit, |_| {
        results = pending.try_take();
        results.is_some()
    });
    let results = results.expect("just checked").expect("the client is open");
    let successes = results.iter().filter(|(_, result)| result.is_ok()).count();
    (
        successes,
        results.into_iter().filter_map(|(key, result)| Some((key, result.err()?))).collect(),
    )
}

fn limit_versions(peer: &mut Peer, api: ApiKey, max: i16) {
    for broker in peer.brokers.values_mut() {
        broker.max_versions.insert(api as i16, max);
    }
}

#[test]
fn admin_01_refused_group_does_not_affect_the_others() {
    let mut client =
        client(
            |group| {
                if group == "4" { ErrorCode::GROUP_AUTHORIZATION_FAILED } else { ErrorCode::NONE }
            },
        );
    let (successes, errors) = call(&mut client, list_group_offsets(groups(9)), secs(1));
    assert_eq!(successes, 8);
    assert_eq!(errors["4"].code(), Some(ErrorCode::GROUP_AUTHORIZATION_FAILED));
}

#[test]
fn settings_09_retries_limit_the_attempts_of_an_item() {
    let mut client = client(|_| ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    client.handle.set_max_retries(2);
    assert_eq!(call(&mut client, list_group_offsets(groups(1)), secs(5)).0, 0);
    assert_eq!(client.harness.peer.count(ApiKey::OffsetFetch), 3);
}

#[test]
fn admin_02_thousand_groups_need_one_request_per_broker() {
    let mut client = client(|_| ErrorCode::NONE);
    assert_eq!(call(&mut client, list_group_offsets(groups(1_000)), secs(1)).0, 1_000);
    assert_eq!(
        [ApiKey::FindCoordinator, ApiKey::OffsetFetch].map(|api| client.harness.peer.count(api)),
        [1, 3]
    );
}

#[test]
fn admin_02_many_partitions_need_one_request_per_leader() {
    let mut client = client(|_| ErrorCode::NONE);
    client.harness.peer.cluster.create("wide", &[1, 2].repeat(5_000));
    let timestamps = (0..10_001).map(|id| (TopicPartition::new("wide", id), -1)).collect();
    client.harness.peer.script(ApiKey::ListOffsets, |request, _| {
        let topics = request.decode::<ListOffsetsRequest>().topics.into_iter().map(|topic| {
            let ids = topic.partitions.iter().map(|partition| partition.partition_index);
            let partitions = ids.map(|partition_index| ListOffsetsPartitionResponse {
                partition_index,
                ..Default::default()
            });
            ListOffsetsTopicResponse { name: topic.name, partitions: partitions.collect() }
        });
        request.respond(&ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
    });
    let (_, errors) = call(&mut client, list_offsets(timestamps), secs(2));
    assert!(errors.keys().eq([&TopicPartition::new("wide", 10_000)]), "{errors:?}");
    let requests = client.harness.peer.asked(ApiKey::ListOffsets);
    let sizes = requests
        .iter()
        .map(|request| request.decode::<ListOffsetsRequest>().topics[0].partitions.len());
    assert_eq!(sizes.collect::<Vec<_>>(), [5_000, 5_000]);
}

#[test]
fn admin_03_timeout_names_the_coordinator_and_the_cause() {
    let mut client = client(|_| ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let error = call(&mut client, list_group_offsets(groups(1)), secs(60)).1["0"].to_string();
    assert!(
        error.starts_with(
            "group `0`: no answer from the coordinator of group `0` within 60000 ms: \
             COORDINATOR_LOAD"
        ),
        "{error}"
    );
    assert!(
        client.harness.peer.count(ApiKey::OffsetFetch) < 80,
        "each retry waits for the backoff"
    );
}

#[test]
fn admin_04_only_the_moved_group_is_requested_again() {
    let mut error = Some(ErrorCode::NOT_COORDINATOR);
    let mut client =
        client(move |group| error.take_if(|_| group == "4").unwrap_or(ErrorCode::NONE));
    assert_eq!(call(&mut client, list_group_offsets(groups(9)), secs(1)).0, 9);
    let repeated: Vec<_> =
        client.harness.peer.asked(ApiKey::OffsetFetch)[3..].iter().flat_map(groups_in).collect();
    assert_eq!(repeated, ["4"]);
    assert_eq!(client.harness.peer.count(ApiKey::FindCoordinator), 2);
}

#[test]
fn admin_09_old_broker_gets_one_request_per_group() {
    let mut client = client(|_| ErrorCode::NONE);
    limit_versions(&mut client.harness.peer, ApiKey::FindCoordinator, 3);
    limit_versions(&mut client.harness.peer, ApiKey::OffsetFetch, 7);
    assert_eq!(call(&mut client, list_group_offsets(groups(500)), secs(1)).0, 500);
}

#[test]
fn admin_09_describe_falls_back_to_describe_groups() {
    let mut client = client(|_| ErrorCode::NONE);
    limit_versions(&mut client.harness.peer, ApiKey::ConsumerGroupDescribe, -1);
    client.harness.peer.script(ApiKey::DescribeGroups, |request, _| {
        let group = |id: &str, state: &str| DescribedGroup {
            group_id: id.into(),
            group_state: state.into(),
            ..Default::default()
        };
        request.respond(&DescribeGroupsResponse {
            groups: vec![group("0", "Empty"), group("1", "Dead")],
            ..Default::default()
        })
    });
    let (successes, errors) = call(&mut client, describe_groups(groups(2)), secs(1));
    assert_eq!(successes, 1);
    assert_eq!(errors["1"].code(), Some(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[test]
fn admin_09_missing_api_fails_at_once() {
    let mut client = client(|_| ErrorCode::NONE);
    limit_versions(&mut client.harness.peer, ApiKey::DeleteGroups, -1);
    let error = call(&mut client, delete_groups(groups(1)), secs(1)).1["0"].to_string();
    assert!(
        error.starts_with("group `0`: the broker at b1:9092 does not support DeleteGroups"),
        "{error}"
    );
}

#[test]
fn admin_10_unknown_broker_fails_after_one_refresh() {
    let mut client = client(|_| ErrorCode::NONE);
    call(&mut client, list_groups(vec![1]), secs(1));
    let before = client.harness.peer.count(ApiKey::Metadata);
    let error = call(&mut client, list_groups(vec![9]), secs(1)).1[&9].to_string();
    assert!(error.contains("no live broker with this id"), "{error}");
    assert_eq!(client.harness.peer.count(ApiKey::Metadata), before + 1);
}

#[test]
fn admin_11_refusing_broker_fails_alone() {
    let mut client = client(|_| ErrorCode::NONE);
    client.harness.peer.broker(3).reach = Reach::Refuses;
    let (successes, errors) = call(&mut client, list_groups(vec![1, 2, 3]), secs(2));
    assert_eq!(successes, 2);
    assert!(errors[&3].to_string().contains("connection refused"), "{errors:?}");
}

#[test]
fn admin_11_silent_broker_fails_when_it_is_fenced() {
    let mut client = client(|_| ErrorCode::NONE);
    client.harness.peer.script(ApiKey::ListGroups, |request, cluster| {
        if request.broker != 3 {
            return request.respond(&ListGroupsResponse::default());
        }
        cluster.brokers.remove(&3);
        Reply::Nothing
    });
    let (successes, errors) = call(&mut client, list_groups(vec![1, 2, 3]), secs(4));
    assert_eq!((successes, errors.into_keys().collect()), (2, vec![3]));
}

#[test]
fn call_continues_soon_after_its_dead_broker_is_fenced() {
    for fenced_after in [8_050, 8_300, 8_600, 8_900] {
        let mut client = client(|_| ErrorCode::NONE);
        call(&mut client, list_group_offsets(groups(3)), secs(1));
        let broker = client.harness.peer.broker(3);
        broker.silent = true;
        broker.reach = Reach::BlackHole;
        let now = client.harness.now;
        let mut pending = client.handle.submit_items(
            list_group_offsets(groups(3)),
            CallOptions::default(),
            now,
            now + secs(60),
        );
        client.harness.advance(ms(fenced_after));
        assert!(pending.try_take().is_none());
        client.harness.peer.cluster.brokers.remove(&3);
        client.harness.advance(ms(500));
        let results = pending.try_take().expect("the call has ended").expect("the client is open");
        assert_eq!(results.iter().filter(|(_, result)| result.is_ok()).count(), 3);
    }
}

/// Lets each broker name the coordinator that `coordinator_of` returns for it.
fn name_coordinator(client: &mut Client, coordinator_of: fn(i32) -> i32) {
    client.harness.peer.script(ApiKey::FindCoordinator, move |request, _| {
        let node_id = coordinator_of(request.broker);
        let key = "0".to_owned();
        let host = format!("b{node_id}");
        let coordinators =
            vec![Coordinator { key, node_id, host, port: 9092, ..Default::default() }];
        request.respond(&FindCoordinatorResponse { coordinators, ..Default::default() })
    });
}

#[test]
fn metadata_66_admin_uses_a_coordinator_outside_the_metadata() {
    let mut client = client(|_| ErrorCode::NONE);
    client.harness.peer.add_broker(9);
    client.harness.peer.broker(9).api_versions = milena_protocol::VersionRange::new(0, 4);
    name_coordinator(&mut client, |_| 9);
    assert_eq!(call(&mut client, list_group_offsets(groups(1)), secs(3)).0, 1);
}

#[test]
fn metadata_63_admin_repeats_a_lookup_at_another_broker() {
    let mut client = client(|_| ErrorCode::NONE);
    name_coordinator(&mut client, |asked| if asked == 1 { 1 } else { 2 });
    client.harness.peer.script(ApiKey::OffsetFetch, |request, _| {
        let error_code =
            if request.broker == 2 { ErrorCode::NONE } else { ErrorCode::NOT_COORDINATOR };
        let group =
            OffsetFetchResponseGroup { error_code, group_id: "0".to_owned(), topics: Vec::new() };
        request.respond(&OffsetFetchResponse { groups: vec![group], ..Default::default() })
    });
    assert_eq!(call(&mut client, list_group_offsets(groups(1)), secs(2)).0, 1);
}
