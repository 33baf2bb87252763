//! Brokers that join, die or restart, and the requests that a new controller sends.

use std::collections::BTreeSet;

use milena_protocol::{ErrorCode, Uuid};

use super::{Cluster, TOPIC, addressees, elected, is_update, roles, stops, updates};
use crate::cluster_state::{ClusterState, PartitionRegistration};
use crate::control_plane::controller::{CreateTopic, RequestId};
use crate::metadata_cache::NO_LEADER;

#[test]
fn controller_13_new_broker_gets_everything() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.create(TOPIC, vec![vec![1, 2], vec![2, 3]]);
    cluster.requests();
    cluster.fail(&[3]);
    let requests = cluster.join([3]);
    for existing in [1, 2] {
        let [update] = updates(&requests, existing)[..] else { panic!("{requests:?}") };
        assert!(update.topics.is_empty());
        assert_eq!(
            update.live_brokers.iter().map(|broker| broker.id).collect::<Vec<_>>(),
            [1, 2, 3]
        );
        assert!(roles(&requests, existing).is_empty());
    }
    let [update] = updates(&requests, 3)[..] else { panic!("{requests:?}") };
    assert_eq!(update.topics[0].partitions.len(), 2);
    let [role] = roles(&requests, 3)[..] else { panic!("{requests:?}") };
    let numbers: Vec<i32> = role.topics[0].partitions.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, [1], "broker 3 has a replica of partition 1 only");
    let leaders: Vec<_> = role.live_leaders.iter().map(|leader| (leader.id, leader.port)).collect();
    assert_eq!(leaders, [(2, 9_002)], "the request has the endpoint of the leader");
}

#[test]
fn controller_14_dead_brokers_get_no_requests() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.fail(&[3]);
    let epoch = cluster.epoch(2);
    assert_eq!(cluster.engine.handle_controlled_shutdown(2, epoch).unwrap(), []);
    cluster.create(TOPIC, vec![vec![1, 2]]);
    let requests = cluster.requests();
    assert_eq!(
        addressees(&requests),
        BTreeSet::from([1, 2]),
        "a broker in controlled shutdown still gets requests"
    );
    assert!(
        requests.iter().all(|request| request.stamp.broker_epoch == cluster.epoch(request.broker))
    );
    let requests = cluster.fail(&[2]);
    assert_eq!(addressees(&requests), BTreeSet::from([1]));
}

#[test]
fn controller_15_quick_restart_counts_as_death_and_join() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3, 1]);
    let old_epoch = cluster.epoch(2);
    let requests = cluster.join([2]);
    assert!(cluster.epoch(2) > old_epoch);
    assert_eq!(
        cluster.leader_and_isr(),
        (3, 1, vec![3, 1]),
        "the restarted broker may have lost unflushed records"
    );
    assert_eq!(roles(&requests, 3)[0].topics[0].partitions[0].1.leader, 3);
    let to_it: Vec<_> = requests.iter().filter(|request| request.broker == 2).collect();
    assert!(to_it.iter().all(|request| request.stamp.broker_epoch == cluster.epoch(2)));
    assert_eq!(roles(&requests, 2)[0].topics[0].partitions[0].1.leader, 3);
    assert_eq!(updates(&requests, 2).last().unwrap().topics[0].partitions.len(), 1);
    // Requests to the old broker epoch do not have to be answered.
    assert!(cluster.engine.is_complete(TOPIC));
}

#[test]
fn controller_16_new_controller_sends_everything_with_its_epoch() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3]);
    let epoch = cluster.engine.controller_epoch();
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.engine.handle_brokers(&cluster.brokers);
    let requests = cluster.requests();
    assert!(requests.iter().all(|request| request.stamp.controller_epoch == epoch + 1));
    for broker in [1, 2, 3] {
        assert_eq!(updates(&requests, broker)[0].topics[0].partitions.len(), 1);
        assert_eq!(roles(&requests, broker).len(), usize::from(broker != 1));
    }
    assert_eq!(
        cluster.leader_and_isr(),
        (2, 0, vec![2, 3]),
        "no broker has restarted, so no leader changes"
    );
}

#[test]
fn controller_16_first_in_sync_replica_leads_after_an_outage() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3]);
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.brokers.clear();
    cluster.join([1]);
    assert_eq!(
        cluster.leader_and_isr(),
        (NO_LEADER, 1, vec![2]),
        "the partition waits for the last in-sync replica"
    );
    cluster.join([3]);
    assert_eq!(cluster.leader_and_isr().0, NO_LEADER);
    cluster.join([2]);
    assert_eq!(cluster.leader_and_isr(), (2, 2, vec![2]));

    // If all brokers return at once, all in-sync replicas are known, and the first one leads. Its
    // leader epoch increases because it has restarted.
    let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3]);
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.brokers.clear();
    cluster.join([1, 2, 3]);
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2, 3]));
}

#[test]
fn leader_that_restarted_between_controllers_is_replaced() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3]);
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.join([2]);
    assert_eq!(cluster.leader_and_isr(), (3, 1, vec![3]));
}

#[test]
fn controller_17_new_topic_is_ready_after_all_responses() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.create(TOPIC, vec![vec![2, 3], vec![3, 2]]);
    for (number, leader) in [(0, 2), (1, 3)] {
        let partition = cluster.engine.state().partition(TOPIC, number).unwrap();
        assert_eq!((partition.leader, partition.leader_epoch), (leader, 0));
        assert_eq!(partition.isr, partition.replicas);
    }
    let requests = cluster.unanswered();
    let updated: Vec<_> =
        requests.iter().map(|request| (request.broker, is_update(request))).collect();
    assert_eq!(updated, [(2, false), (3, false), (1, true), (2, true), (3, true)]);
    let (last, first) = requests.split_last().unwrap();
    for request in first {
        cluster.engine.handle_response(request.id, &[]);
        assert!(!cluster.engine.is_complete(TOPIC));
    }
    cluster.engine.handle_response(last.id, &[]);
    assert!(cluster.engine.is_complete(TOPIC));
    cluster.engine.handle_response(RequestId(1_000), &[]);

    // A dead broker does not have to respond, but the new leader does.
    cluster.create("u", vec![vec![2, 3]]);
    for request in cluster.unanswered().iter().filter(|request| request.broker != 2) {
        cluster.engine.handle_response(request.id, &[]);
    }
    assert!(!cluster.engine.is_complete("u"));
    cluster.brokers.remove(&2);
    cluster.engine.handle_brokers(&cluster.brokers);
    assert!(!cluster.engine.is_complete("u"));
    cluster.requests();
    assert!(cluster.engine.is_complete("u"));
}

#[test]
fn controller_17_dead_replicas_are_not_in_sync() {
    let partition = PartitionRegistration::new(vec![1, 2, 3], |id| id != 1);
    assert_eq!((partition.leader, partition.leader_epoch, partition.isr), (2, 0, vec![2, 3]));
    let partition = PartitionRegistration::new(vec![1, 2], |_| false);
    assert_eq!((partition.leader, partition.isr), (NO_LEADER, vec![1, 2]));
}

#[test]
fn controller_18_broker_death_moves_its_leaderships() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.create(TOPIC, vec![vec![2, 3], vec![1, 2], vec![1, 3]]);
    cluster.requests();
    let requests = cluster.fail(&[2]);
    assert_eq!(cluster.leader_and_isr(), (3, 1, vec![3]));
    let second = cluster.engine.state().partition(TOPIC, 1).unwrap();
    assert_eq!((second.leader, second.leader_epoch, &second.isr[..]), (1, 1, &[1][..]));
    let third = cluster.engine.state().partition(TOPIC, 2).unwrap();
    assert_eq!(
        (third.leader, third.leader_epoch),
        (1, 0),
        "the dead broker has no replica of this partition"
    );
    for broker in [1, 3] {
        let [update] = updates(&requests, broker)[..] else { panic!("{requests:?}") };
        let numbers: Vec<i32> = update.topics[0].partitions.iter().map(|p| p.partition).collect();
        assert_eq!(numbers, [0, 1]);
        assert_eq!(update.live_brokers.len(), 2);
    }
}

#[test]
fn new_controller_completes_a_deletion() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2]);
    let selector = crate::control_plane::controller::TopicSelector::Name(TOPIC.to_owned());
    cluster.engine.handle_delete_topic(&selector).unwrap();
    let name = TOPIC.to_owned();
    let again = CreateTopic {
        name,
        id: Uuid([2; 16]),
        num_partitions: 1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let refused = cluster.engine.handle_create_topic(again.clone(), false).unwrap_err();
    assert_eq!(
        refused.code,
        ErrorCode::TOPIC_ALREADY_EXISTS,
        "some broker may still have the old log"
    );

    // The controller dies before it sends any request.
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.engine.handle_brokers(&cluster.brokers);
    let requests = cluster.requests();
    for broker in [1, 2] {
        assert!(stops(&requests, broker)[0].topics[0].partitions[0].delete);
    }
    assert!(
        updates(&requests, 3)[0].topics[0].partitions[0].leader
            == crate::metadata_cache::LEADER_DURING_DELETE
    );
    assert!(cluster.engine.state().deleting.is_empty());
    cluster.engine.handle_create_topic(again, false).unwrap();
}
