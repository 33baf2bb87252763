//! Changes of the replicas: AlterPartition, reassignments, and failed logs.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::{ErrorCode, Uuid};

use super::{Cluster, ID, TOPIC, addressees, elected, is_update, roles, stops, updates};
use crate::cluster_state::ClusterState;
use crate::control_plane::controller::{ControlBody, CreateTopic, IsrChange};
use crate::metadata_cache::NO_LEADER;

#[test]
fn fencing_09_alter_partition_checks_all_epochs() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2, 3]);
    let before = cluster.partition().clone();
    for (broker, epoch) in [(1, cluster.epoch(1) - 1), (1, cluster.epoch(1) + 1), (9, 1)] {
        let refused = cluster.engine.handle_alter_partition(broker, epoch, &[]);
        assert_eq!(refused.unwrap_err().code, ErrorCode::STALE_BROKER_EPOCH);
    }
    let change = |isr: Vec<(i32, i64)>| IsrChange {
        topic_id: ID,
        partition: 0,
        leader_epoch: 0,
        partition_epoch: 0,
        isr,
    };
    let one = cluster.epoch(1);
    let two = cluster.epoch(2);
    let three = cluster.epoch(3);
    let cases = [
        (
            1,
            IsrChange { topic_id: Uuid([9; 16]), ..change(vec![(1, one)]) },
            ErrorCode::UNKNOWN_TOPIC_ID,
        ),
        (
            1,
            IsrChange { partition: 1, ..change(vec![(1, one)]) },
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        (
            1,
            IsrChange { partition: -1, ..change(vec![(1, one)]) },
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        (
            1,
            IsrChange { leader_epoch: -1, ..change(vec![(1, one)]) },
            ErrorCode::FENCED_LEADER_EPOCH,
        ),
        (1, IsrChange { leader_epoch: 1, ..change(vec![(1, one)]) }, ErrorCode::NOT_CONTROLLER),
        (1, IsrChange { partition_epoch: 1, ..change(vec![(1, one)]) }, ErrorCode::NOT_CONTROLLER),
        (
            1,
            IsrChange { partition_epoch: -1, ..change(vec![(1, one)]) },
            ErrorCode::INVALID_UPDATE_VERSION,
        ),
        (2, change(vec![(2, two)]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![(2, two)]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![(1, one), (1, one)]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![(1, one), (2, two), (2, two)]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![(1, one), (4, 4)]), ErrorCode::INVALID_REQUEST),
        (1, change(vec![(1, one), (2, two - 1)]), ErrorCode::INELIGIBLE_REPLICA),
    ];
    for (broker, change, code) in cases {
        let what = format!("{change:?}");
        assert_eq!(cluster.alter(broker, change), Err(code), "{what}");
    }
    assert_eq!(*cluster.partition(), before);
    assert!(cluster.requests().is_empty());

    let shrunk = change(vec![(1, one), (3, three)]);
    let after = cluster.alter(1, shrunk.clone()).unwrap();
    assert_eq!((after.leader_epoch, after.partition_epoch, &after.isr[..]), (0, 1, &[1, 3][..]));
    let requests = cluster.requests();
    assert_eq!(
        addressees(&requests),
        BTreeSet::from([1, 2, 3]),
        "all metadata caches get the change"
    );
    assert!(requests.iter().all(is_update), "no broker gets a new role");
    assert_eq!(
        cluster.alter(1, shrunk),
        Ok(after),
        "a repeated request after a lost response succeeds"
    );
    cluster.fail(&[2]);
    let expanded = IsrChange { partition_epoch: 1, ..change(vec![(1, one), (3, three), (2, -1)]) };
    assert_eq!(cluster.alter(1, expanded), Err(ErrorCode::INELIGIBLE_REPLICA), "2 is dead");
}

#[test]
fn reassignment_adds_replicas_before_it_removes_others() {
    let mut cluster = Cluster::with_partition([1, 2, 3, 4], &[1, 2]);
    let alter = |cluster: &mut Cluster, target: Option<&[i32]>| {
        let target = target.map(<[i32]>::to_vec);
        cluster
            .engine
            .handle_alter_reassignment(TOPIC, 0, target, false)
            .map_err(|error| error.code)
    };
    assert_eq!(alter(&mut cluster, None), Err(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS));
    for bad in [&[][..], &[3, 3], &[3, 9]] {
        assert_eq!(alter(&mut cluster, Some(bad)), Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT));
    }
    alter(&mut cluster, Some(&[3, 4])).unwrap();
    let partition = cluster.partition().clone();
    assert_eq!(partition.replicas, [3, 4, 1, 2]);
    assert_eq!(
        (&partition.adding_replicas[..], &partition.removing_replicas[..]),
        (&[3, 4][..], &[1, 2][..])
    );
    assert_eq!(cluster.leader_and_isr(), (1, 1, vec![1, 2]));
    let requests = cluster.requests();
    assert_eq!(roles(&requests, 4).len(), 1, "the new replicas get their roles");

    // A new controller continues the reassignment.
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.engine.handle_brokers(&cluster.brokers);
    cluster.requests();
    assert_eq!(cluster.engine.reassignments().count(), 1);
    cluster.alter_partition(&[1, 2, 3]).unwrap();
    assert!(cluster.partition().is_reassigning());
    cluster.requests();
    cluster.alter_partition(&[1, 2, 3, 4]).unwrap();
    let partition = cluster.partition();
    assert_eq!((&partition.replicas[..], partition.is_reassigning()), (&[3, 4][..], false));
    assert_eq!(cluster.leader_and_isr(), (3, 2, vec![3, 4]));
    let requests = cluster.requests();
    for gone in [1, 2] {
        assert!(stops(&requests, gone)[0].topics[0].partitions[0].delete);
    }

    let other =
        cluster.engine.handle_alter_reassignment(TOPIC, 0, Some(vec![1]), true).unwrap_err();
    assert_eq!(other.code, ErrorCode::INVALID_REPLICATION_FACTOR);
    // Cancelling removes the added replicas.
    alter(&mut cluster, Some(&[4, 1])).unwrap();
    cluster.requests();
    alter(&mut cluster, None).unwrap();
    assert_eq!(cluster.partition().replicas, [4, 3]);
    assert!(stops(&cluster.requests(), 1)[0].topics[0].partitions[0].delete);
}

#[test]
fn replica_with_a_failed_log_leaves_the_isr() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.create(TOPIC, vec![vec![1, 2]]);
    for request in cluster.unanswered() {
        let is_role = matches!(request.body, ControlBody::LeaderAndIsr(_));
        let failed: &[(Arc<str>, i32)] =
            if is_role && request.broker == 1 { &[(Arc::from(TOPIC), 0)] } else { &[] };
        cluster.engine.handle_response(request.id, failed);
    }
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2]));
    let requests = cluster.requests();
    assert_eq!(updates(&requests, 3)[0].topics[0].partitions[0].offline, [1]);
    assert_eq!(cluster.alter_partition(&[2, 1]), Err(ErrorCode::INELIGIBLE_REPLICA));
    let requests = cluster.join([1]);
    assert!(updates(&requests, 1).last().unwrap().topics[0].partitions[0].offline.is_empty());
    cluster.alter_partition(&[2, 1]).unwrap();
}

#[test]
fn failed_log_does_not_affect_a_recreated_topic() {
    let mut cluster = Cluster::of([1, 2]);
    cluster.create(TOPIC, vec![vec![1, 2]]);
    let fail = |cluster: &mut Cluster| {
        for request in cluster.unanswered() {
            let is_role =
                matches!(request.body, ControlBody::LeaderAndIsr(_)) && request.broker == 1;
            let failed = is_role.then(|| (Arc::from(TOPIC), 0));
            cluster.engine.handle_response(request.id, failed.as_slice());
        }
    };
    fail(&mut cluster);
    cluster.requests();
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2]));
    cluster
        .engine
        .handle_delete_topic(&crate::control_plane::controller::TopicSelector::Name(
            TOPIC.to_owned(),
        ))
        .unwrap();
    cluster.requests();
    cluster.create(TOPIC, vec![vec![1, 2]]);
    let requests = cluster.requests();
    assert_eq!(cluster.leader_and_isr(), (1, 0, vec![1, 2]));
    assert!(updates(&requests, 2)[0].topics[0].partitions[0].offline.is_empty());
    cluster.fail(&[2]);
    assert_eq!(
        cluster.leader_and_isr(),
        (1, 1, vec![1]),
        "the new topic's log works, so the replica can lead"
    );
}

#[test]
fn failed_log_directory_moves_all_leaderships() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2, 3]);
    cluster.create("u", vec![vec![1]]);
    cluster.create("w", vec![vec![2, 1]]);
    cluster.requests();
    cluster.brokers.get_mut(&1).unwrap().log_dir_failed = true;
    let requests = cluster.join([]);
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2, 3]));
    let of = |cluster: &Cluster, topic: &str| {
        let partition = cluster.engine.state().partition(topic, 0).unwrap();
        (partition.leader, partition.isr.clone())
    };
    assert_eq!(of(&cluster, "u"), (NO_LEADER, vec![1]), "there is no other replica");
    assert_eq!(of(&cluster, "w"), (2, vec![2]));
    // The broker is alive, so it gets the changes, too. All brokers learn that its replicas are
    // offline.
    assert_eq!(addressees(&requests), BTreeSet::from([1, 2, 3]));
    let update = updates(&requests, 1).last().copied().unwrap();
    assert_eq!(update.live_brokers.len(), 3);
    assert!(
        update.topics.iter().flat_map(|topic| &topic.partitions).all(|state| state.offline == [1])
    );
    assert_eq!(cluster.alter_partition(&[2, 3, 1]), Err(ErrorCode::INELIGIBLE_REPLICA));
    assert!(cluster.join([]).is_empty(), "the failure is reported only once");
    // The broker does not lead new topics, nor any partition under a new controller.
    cluster.create("v", vec![vec![1, 3]]);
    assert_eq!(cluster.engine.state().partition("v", 0).unwrap().leader, 3);
    for (name, factor, on) in [("x", 2, [2, 3].as_slice()), ("y", 3, &[1, 2, 3])] {
        let topic = CreateTopic {
            name: name.to_owned(),
            id: Uuid([name.as_bytes()[0]; 16]),
            num_partitions: 3,
            replication_factor: factor,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        cluster.engine.handle_create_topic(topic, false).unwrap();
        let partitions = &cluster.engine.state().topics[name].partitions;
        assert!(
            partitions.iter().all(|partition| partition.replicas.iter().all(|id| on.contains(id)))
        );
        assert!(partitions.iter().all(|partition| partition.leader != NO_LEADER));
    }
    cluster.requests();
    cluster.engine = elected(ClusterState::clone(cluster.engine.state()));
    cluster.join([]);
    assert_eq!((cluster.partition().leader, of(&cluster, "u").0), (2, NO_LEADER));

    // The broker has recovered its logs and registers again.
    let requests = cluster.join([1]);
    assert_eq!(of(&cluster, "u"), (1, vec![1]));
    assert_eq!(cluster.partition().leader, 2, "a follower until it has caught up");
    assert_eq!(
        roles(&requests, 1).last().unwrap().topics.len(),
        5,
        "a broker that registers again gets everything"
    );
    cluster.alter_partition(&[2, 3, 1]).unwrap();
}
