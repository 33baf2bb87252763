//! What one response changes, and which responses the client believes.

use milena_protocol::Uuid;
use milena_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};

use super::stale_metadata_guard::Confirmation;
use super::*;

type Change = fn(&mut MetadataResponse);

/// Brokers 1 to 3, and the topic `t` with one partition.
fn response() -> MetadataResponse {
    let broker =
        |node_id| MetadataResponseBroker { node_id, host: "b".into(), port: node_id, rack: None };
    let partitions = vec![MetadataResponsePartition {
        leader_id: 1,
        leader_epoch: 5,
        replica_nodes: vec![1, 2],
        isr_nodes: vec![1, 2],
        ..Default::default()
    }];
    let topic = MetadataResponseTopic {
        name: Some("t".into()),
        topic_id: Uuid([1; 16]),
        partitions,
        ..Default::default()
    };
    MetadataResponse {
        brokers: (1..=3).map(broker).collect(),
        topics: vec![topic],
        ..Default::default()
    }
}

fn changed(change: impl FnOnce(&mut MetadataResponse)) -> MetadataResponse {
    let mut response = response();
    change(&mut response);
    response
}

fn partition(response: &mut MetadataResponse) -> &mut MetadataResponsePartition {
    &mut response.topics[0].partitions[0]
}

fn unknown_topic(response: &mut MetadataResponse) {
    response.topics[0].error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
}

fn other_id(response: &mut MetadataResponse) {
    response.topics[0].topic_id = Uuid([2; 16]);
}

impl Metadata {
    /// Returns metadata that has [`response`].
    fn known() -> Self {
        let mut metadata = Self::new(&ClientConfig::default(), Arc::default(), 1, Instant::ORIGIN);
        metadata.add_topic(&"t".into(), Instant::ORIGIN);
        metadata.receive(1, RefreshReason::Requested, &response());
        metadata.take_change();
        metadata
    }

    fn plan(&mut self) -> PlannedRequest {
        self.next_request(self.next_update_at().max(self.view.updated_at))
            .expect("a request is due")
    }

    fn receive(&mut self, node: NodeId, reason: RefreshReason, response: &MetadataResponse) {
        self.request_update(reason);
        let planned = PlannedRequest { node: Some(node), ..self.plan() };
        assert_eq!(
            self.handle_response(&planned, response, 13, planned.planned_at),
            UpdateOutcome::Updated
        );
        self.record_response_from(node);
    }

    /// Whether the topic has changed, and whether the nodes have.
    fn changes(&mut self) -> (bool, bool) {
        self.take_change()
            .map_or((false, false), |change| (change.topics.contains("t"), change.nodes_changed))
    }
}

/// Only a change of the brokers or the leaders is progress, which ends the backoff.
#[test]
fn view_follows_each_field_of_a_response() {
    let cases: [(Change, _, _); 11] = [
        (|_| {}, (false, false), false),
        (|it| it.brokers[1].host = "other".into(), (false, true), true),
        (|it| it.brokers[1].port = 9, (false, true), true),
        (|it| it.brokers[1].rack = Some("r".into()), (false, true), true),
        (|it| it.brokers.truncate(2), (false, true), true),
        (|it| partition(it).leader_id = 2, (true, false), true),
        (|it| partition(it).leader_epoch = 6, (true, false), true),
        (|it| partition(it).replica_nodes = vec![1, 2, 3], (true, false), false),
        (|it| partition(it).isr_nodes = vec![1], (true, false), false),
        (|it| partition(it).offline_replicas = vec![2], (true, false), false),
        (|it| it.topics[0].is_internal = true, (true, false), false),
    ];
    for (case, (change, expected, is_progress)) in cases.into_iter().enumerate() {
        let mut metadata = Metadata::known();
        let mut response = changed(change);
        metadata.receive(1, RefreshReason::Requested, &response);
        let has_progress = !metadata.refresh.is_without_progress();
        assert_eq!((metadata.changes(), has_progress), (expected, is_progress), "case {case}");
        let cluster = metadata.cluster();
        let nodes = cluster.nodes().map(|it| (&*it.host, i32::from(it.port), it.rack.as_deref()));
        assert!(nodes.eq(response.brokers.iter().map(|it| (
            &*it.host,
            it.port,
            it.rack.as_deref()
        ))));
        let topic = cluster.topic("t").expect("known");
        assert_eq!(topic.is_internal, response.topics[0].is_internal);
        let known = &topic.partitions[0];
        let sent = partition(&mut response);
        assert_eq!(
            (known.leader, known.leader_epoch),
            (Some(sent.leader_id), Some(sent.leader_epoch))
        );
        assert_eq!(
            [&*known.replicas, &*known.isr, &*known.offline_replicas],
            [&sent.replica_nodes, &sent.isr_nodes, &sent.offline_replicas]
        );
    }
}

#[test]
fn error_is_progress_when_it_begins_and_ends() {
    let failing = changed(|it| it.topics[0].error_code = ErrorCode::LEADER_NOT_AVAILABLE);
    let mut metadata = Metadata::known();
    for (response, is_progress) in [(&failing, true), (&failing, false), (&response(), true)] {
        metadata.refresh.start_backoff_after_response(false, false, metadata.view.updated_at);
        metadata.receive(1, RefreshReason::Requested, response);
        let error = Some(response.topics[0].error_code).filter(|code| !code.is_ok());
        assert_eq!(
            (!metadata.refresh.is_without_progress(), metadata.topic_error("t")),
            (is_progress, error)
        );
    }
}

#[test]
fn metadata_64_broker_with_a_contradicting_response_is_asked_last() {
    let requested = RefreshReason::Requested;
    let stale = RefreshReason::Stale(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    let cases: [(Change, _, _, _); 8] = [
        (|it| partition(it).leader_epoch = 4, requested, true, true),
        (other_id, requested, true, true),
        (unknown_topic, requested, true, true),
        (|it| partition(it).leader_id = -1, requested, true, false),
        (|it| partition(it).error_code = ErrorCode::LEADER_NOT_AVAILABLE, requested, false, true),
        (|_| {}, requested, false, false),
        (|_| {}, stale, false, true),
        (|_| {}, stale, true, false),
    ];
    for (case, (change, reason, is_progress, is_stale)) in cases.into_iter().enumerate() {
        let mut metadata = Metadata::known();
        let mut response = changed(change);
        response.brokers[2].port += i32::from(is_progress);
        metadata.receive(2, reason, &response);
        assert_eq!(metadata.take_stale_source(), is_stale.then_some(2), "case {case}");
    }
}

#[test]
fn metadata_64_change_is_confirmed_by_a_second_broker_or_a_timeout() {
    for (nodes, brokers, seconds, is_confirmed) in [
        (&[1][..], 1, 5, false),
        (&[1, 1], 1, 0, true),
        (&[1, 1], 2, 4, false),
        (&[1, 1], 3, 4, false),
        (&[1, 1], 3, 5, true),
        (&[0, 1], 3, 0, true),
        (&[1, 2, 1], 3, 0, true),
        (&[-1, 1], 3, 0, false),
        (&[1, -1], 3, 0, false),
    ] {
        let mut confirmation = Confirmation::default();
        let mut at = Instant::ORIGIN;
        let mut last = false;
        for node in nodes {
            last = confirmation.confirm(ResponseSource { node: Some(*node), brokers, at }, 2);
            at += Duration::from_secs(seconds);
        }
        assert_eq!(last, is_confirmed, "{nodes:?} of {brokers} brokers, {seconds} s apart");
    }
}

#[test]
fn only_a_later_response_of_another_broker_confirms_one() {
    let mut metadata = Metadata::known();
    let version = metadata.version();
    assert!(!metadata.has_response_from_another(2, version));
    for (node, is_confirmed) in [(2, false), (-1, false), (3, true)] {
        metadata.receive(node, RefreshReason::Requested, &response());
        assert_eq!(metadata.has_response_from_another(2, version), is_confirmed, "{node}");
    }
}

#[test]
fn metadata_05_only_a_recent_unknown_topic_error_shortens_the_confirmation() {
    let requested = RefreshReason::Requested;
    let refused = RefreshReason::Stale(ErrorCode::UNKNOWN_TOPIC_ID);
    for (before, first, needed) in [(requested, refused, 2), (refused, requested, 5)] {
        let mut metadata = Metadata::known();
        metadata.receive(1, before, &response());
        for count in 1..=needed {
            metadata.receive(
                1 + count % 2,
                if count == 1 { first } else { requested },
                &changed(other_id),
            );
            let is_accepted = metadata.cluster().topic_id("t") == Some(Uuid([2; 16]));
            assert_eq!(
                (is_accepted, metadata.may_be_recreated("t")),
                (count == needed, count < needed)
            );
        }
    }
}

#[test]
fn metadata_05_missing_topic_returns_at_once_with_its_last_id() {
    let mut metadata = Metadata::known();
    for (node, is_missing) in [(1, false), (2, true)] {
        metadata.receive(node, RefreshReason::Requested, &changed(unknown_topic));
        assert_eq!(
            metadata.missing_topic_answered_at("t", RequestMark::default()),
            is_missing.then_some(metadata.view.updated_at)
        );
    }
    metadata.receive(1, RefreshReason::Requested, &response());
    assert!(metadata.cluster().topic("t").is_some() && !metadata.is_topic_missing("t"));
    assert!(!metadata.is_topic_missing("other"));
}

#[test]
fn gaps_between_partition_ids_share_one_limit() {
    for (last, count) in [(10_003, 10_004), (10_004, 6_001)] {
        let mut metadata = Metadata::known();
        let mut response = response();
        let first = partition(&mut response).clone();
        let far = |partition_index| MetadataResponsePartition { partition_index, ..first.clone() };
        response.topics[0].partitions.extend([6_000, last].map(far));
        metadata.receive(1, RefreshReason::Requested, &response);
        assert_eq!(metadata.cluster().topic("t").expect("known").partitions.len(), count);
    }
}

#[test]
fn metadata_07_leader_hint_brings_the_new_address() {
    for (host, port, is_new) in [("b", 2, false), ("other", 2, true), ("b", 9, true)] {
        let mut metadata = Metadata::known();
        let node = Node { id: 2, host: host.into(), port, rack: None };
        assert!(metadata.apply_leader_hint(
            "t",
            0,
            LeaderHint { leader_id: 2, leader_epoch: 6 },
            &[node]
        ));
        assert_eq!(metadata.changes(), (true, is_new));
        assert_eq!(
            metadata.cluster().node(2).map(|node| (&*node.host, node.port)),
            Some((host, port))
        );
    }
}

#[test]
fn failure_names_its_broker_once() {
    for text in ["b:1: refused", "refused"] {
        let mut metadata = Metadata::known();
        let planned = PlannedRequest { broker: Some("b:1".into()), ..metadata.plan() };
        metadata.handle_failure(&planned, text, planned.planned_at);
        assert_eq!(metadata.last_failure().map(|text| &**text), Some("b:1: refused"));
    }
}

#[test]
fn failed_request_is_repeated_with_the_same_topics() {
    for is_partial in [false, true] {
        let mut metadata = Metadata::known();
        if is_partial {
            metadata.add_topic(&"new".into(), Instant::ORIGIN);
        } else {
            metadata.request_update(RefreshReason::Requested);
        }
        let failed = metadata.plan();
        assert!(metadata.refresh.is_in_flight() && failed.partial == is_partial);
        assert_eq!(metadata.refresh.is_partial_in_flight(), is_partial);
        metadata.handle_failure(&failed, "refused", failed.planned_at);
        assert!(!metadata.refresh.is_in_flight());
        let next = metadata.plan();
        assert_eq!(
            (next.partial, next.reason, next.topics),
            (is_partial, failed.reason, failed.topics)
        );
    }
}

#[test]
fn request_has_the_first_reason_since_the_previous_one() {
    let mut metadata = Metadata::known();
    metadata.request_update(RefreshReason::Requested);
    metadata.request_update(RefreshReason::UnknownLeader);
    let first = metadata.plan();
    metadata.request_update(RefreshReason::NewerEpoch);
    metadata.handle_response(&first, &response(), 13, first.planned_at);
    assert_eq!(
        (first.reason, metadata.plan().reason),
        (RefreshReason::Requested, RefreshReason::NewerEpoch)
    );
}

#[test]
fn rebootstrap_backs_off_until_a_broker_is_ready() {
    let mut metadata = Metadata::known();
    let pause = |metadata: &mut Metadata| {
        let began_at = metadata.view.updated_at;
        let step = Duration::from_millis(1);
        while !metadata.rebootstrap(metadata.view.updated_at) {
            metadata.view.updated_at += step;
        }
        (metadata.view.updated_at - began_at).as_millis()
    };
    let pauses = [(); 6].map(|()| pause(&mut metadata));
    assert!(pauses[0] == 0 && pauses[1] <= 120 && pauses[5] >= 800, "{pauses:?}");
    metadata.note_broker_ready();
    pause(&mut metadata);
    assert!(pause(&mut metadata) <= 120);
}
