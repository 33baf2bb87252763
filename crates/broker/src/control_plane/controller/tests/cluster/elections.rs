//! Elections of leaders: clean, unclean, preferred, and in a controlled shutdown.

use std::time::Duration;

use milena_protocol::{ErrorCode, Uuid};

use super::{Cluster, ID, TOPIC, roles, stops};
use crate::control_plane::controller::{
    ConfigChange, ConfigOp, ControllerEngine, CreateTopic, Effect, ElectionKind, LeaderRebalance,
};
use crate::metadata_cache::NO_LEADER;
use crate::replica_manager::IntactLogs;

#[test]
fn elections_19_partition_waits_for_its_last_in_sync_replica() {
    let mut cluster = Cluster::with_partition([1, 2, 3, 4], &[1, 2, 3]);
    cluster.alter_partition(&[1, 2]).unwrap();
    cluster.fail(&[1]);
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2]));
    cluster.fail(&[2]);
    assert_eq!(cluster.leader_and_isr(), (NO_LEADER, 2, vec![2]));
    cluster.join([1]);
    assert_eq!(cluster.leader_and_isr(), (NO_LEADER, 2, vec![2]), "alive, but not in sync");
    cluster.join([2]);
    assert_eq!(cluster.leader_and_isr(), (2, 3, vec![2]));

    let mut cluster = Cluster::with_partition([1, 2, 3, 4], &[1, 2, 3]);
    cluster.fail(&[1, 2, 3]);
    assert_eq!(
        cluster.leader_and_isr(),
        (NO_LEADER, 1, vec![1]),
        "if all die at once, the leader stays in the ISR"
    );
}

#[test]
fn elections_20_unclean_election_needs_the_topic_setting() {
    let mut cluster = Cluster::with_partition([1, 2, 3, 4], &[1, 2, 3]);
    cluster.alter_partition(&[1]).unwrap();
    cluster.fail(&[1]);
    assert_eq!(cluster.leader_and_isr().0, NO_LEADER, "off by default");
    cluster.allow_unclean_election();
    assert_eq!(
        cluster.leader_and_isr(),
        (2, 2, vec![2]),
        "the setting triggers a pending election"
    );

    cluster.fail(&[2]);
    assert_eq!(cluster.leader_and_isr(), (3, 3, vec![3]));
    cluster.fail(&[3]);
    assert_eq!(cluster.leader_and_isr(), (NO_LEADER, 4, vec![3]));
    cluster.join([2]);
    assert_eq!(cluster.leader_and_isr(), (2, 5, vec![2]));
}

#[test]
fn elections_20_elect_leaders_can_force_an_unclean_election() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2]);
    cluster.alter_partition(&[1]).unwrap();
    let force = |cluster: &mut Cluster| {
        let named = vec![(TOPIC.to_owned(), 0), ("u".to_owned(), 0)];
        let responses = cluster.engine.handle_elect_leaders(ElectionKind::Unclean, Some(named));
        let codes = responses.into_iter().map(|(_, response)| response.map_err(|error| error.code));
        codes.collect::<Vec<_>>()
    };
    let unknown = Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(force(&mut cluster), [Err(ErrorCode::ELECTION_NOT_NEEDED), unknown]);
    cluster.fail(&[1]);
    assert_eq!(force(&mut cluster), [Ok(()), unknown]);
    assert_eq!(cluster.leader_and_isr(), (2, 2, vec![2]));
    cluster.fail(&[2]);
    assert_eq!(force(&mut cluster), [Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE), unknown]);
}

#[test]
fn elections_21_preferred_election_needs_an_in_sync_replica() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2]);
    let elect = |cluster: &mut Cluster| {
        let responses = cluster.engine.handle_elect_leaders(ElectionKind::Preferred, None);
        let codes: Vec<_> =
            responses.into_iter().map(|(_, response)| response.map_err(|e| e.code)).collect();
        (codes, cluster.requests())
    };
    let (none, requests) = elect(&mut cluster);
    assert!(none.is_empty() && requests.is_empty(), "no partition needs one");
    cluster.fail(&[1]);
    assert_eq!(elect(&mut cluster).0, [Err(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)], "dead");
    cluster.join([1]);
    assert_eq!(
        elect(&mut cluster).0,
        [Err(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)],
        "not in sync"
    );
    cluster.alter_partition(&[2, 1]).unwrap();
    let (elected, requests) = elect(&mut cluster);
    assert_eq!(elected, [Ok(())]);
    assert_eq!(cluster.leader_and_isr(), (1, 2, vec![2, 1]));
    assert_eq!(roles(&requests, 2).len(), 1, "the old leader gets its new role");
    let named = Some(vec![(TOPIC.to_owned(), 0)]);
    let again = cluster.engine.handle_elect_leaders(ElectionKind::Preferred, named).remove(0).1;
    assert_eq!(again.unwrap_err().code, ErrorCode::ELECTION_NOT_NEEDED);
}

#[test]
fn elections_70_clean_shutdown_counts_only_in_the_known_epoch() {
    for (epochs_ago, leader) in [(0, 2), (1, NO_LEADER)] {
        let mut cluster = Cluster::with_partition([1, 2, 3], &[2, 3]);
        let clean_shutdown_epoch = Some(cluster.epoch(2) - epochs_ago);
        cluster.fail(&[3]);
        cluster.fail(&[2]);
        cluster.join_with(
            2,
            IntactLogs { open_since: None, clean_shutdown_epoch, unchanged: [(ID, 0)].into() },
        );
        assert_eq!(cluster.partition().leader, leader);
    }
}

#[test]
fn elections_71_lower_min_isr_clears_the_elr() {
    let set_for_topic = |engine: &mut ControllerEngine| {
        let change = ConfigChange {
            name: "min.insync.replicas".to_owned(),
            op: ConfigOp::Set,
            value: Some("1".to_owned()),
        };
        engine.handle_incremental_alter_configs(TOPIC, vec![change], false).unwrap();
    };
    for lower in
        [set_for_topic, |engine: &mut ControllerEngine| engine.set_default_min_insync_replicas(1)]
    {
        let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2, 3]);
        cluster.engine.set_default_min_insync_replicas(2);
        cluster.fail(&[3]);
        cluster.alter_partition(&[1]).unwrap();
        assert_eq!(cluster.partition().elr, [2]);
        cluster.requests();
        lower(&mut cluster.engine);
        assert_eq!(cluster.engine.poll_effect(), Some(Effect::Persist));
        assert!(cluster.partition().elr.is_empty());
    }
}

#[test]
fn elections_72_partition_waits_for_all_logs() {
    for is_forced in [false, true] {
        let mut cluster = Cluster::with_partition([1, 2, 3, 4], &[1, 2, 3]);
        cluster.fail(&[1, 2, 3]);
        for id in [1, 2] {
            cluster.join_with(id, IntactLogs::default());
        }
        cluster.report(1, 10);
        cluster.report(2, 90);
        assert_eq!(cluster.partition().leader, NO_LEADER);
        if is_forced {
            cluster.allow_unclean_election();
        } else {
            cluster.join_with(3, IntactLogs::default());
            cluster.report(3, 100);
        }
        assert_eq!(cluster.partition().isr, [if is_forced { 2 } else { 3 }]);
    }
}

/// A cluster in which broker 2 leads all partitions. Broker 1 is the preferred leader of partition
/// 0, broker 2 of all others.
fn unbalanced(percentage: u32, others: usize) -> Cluster {
    let mut cluster = Cluster::of([1, 2]);
    let rebalance = LeaderRebalance {
        check_interval: Duration::from_secs(300),
        imbalance_percentage: percentage,
    };
    cluster.engine.config.leader_rebalance = Some(rebalance);
    let mut assignments = vec![vec![1, 2]];
    assignments.resize(1 + others, vec![2, 1]);
    cluster.create(TOPIC, assignments);
    cluster.requests();
    cluster.fail(&[1]);
    cluster.join([1]);
    assert_eq!(cluster.leader_and_isr(), (2, 1, vec![2]));
    cluster
}

#[test]
fn elections_21_auto_rebalance_restores_preferred_leaders() {
    let at = Duration::from_secs;
    let mut cluster = unbalanced(10, 3);
    assert_eq!(cluster.engine.next_timeout(), None);
    cluster.engine.handle_time(at(100));
    assert_eq!(
        cluster.engine.next_timeout(),
        Some(at(105)),
        "the first check of a new controller is early"
    );
    cluster.engine.handle_time(at(105));
    assert!(cluster.requests().is_empty(), "the preferred replica is not in sync");
    assert_eq!(cluster.engine.next_timeout(), Some(at(405)));
    cluster.alter_partition(&[2, 1]).unwrap();
    cluster.requests();
    cluster.engine.handle_time(at(404));
    assert!(cluster.requests().is_empty());
    cluster.engine.handle_time(at(405));
    let requests = cluster.requests();
    assert_eq!(cluster.leader_and_isr(), (1, 2, vec![2, 1]));
    assert_eq!((roles(&requests, 1).len(), roles(&requests, 2).len()), (1, 1));
    cluster.engine.handle_time(at(705));
    assert!(cluster.requests().is_empty(), "there is nothing to move");
}

#[test]
fn elections_21_auto_rebalance_ignores_small_imbalances() {
    let check_balance = |cluster: &mut Cluster| {
        cluster.engine.handle_time(Duration::ZERO);
        cluster.engine.handle_time(Duration::from_secs(300));
        cluster.requests()
    };
    // Broker 1 is the preferred leader of only one partition.
    let mut cluster = unbalanced(100, 0);
    cluster.alter_partition(&[2, 1]).unwrap();
    cluster.requests();
    assert!(check_balance(&mut cluster).is_empty(), "100 % does not exceed the limit of 100 %");

    for (percentage, is_moved) in [(49, true), (50, false)] {
        let mut cluster = unbalanced(percentage, 0);
        cluster.alter_partition(&[2, 1]).unwrap();
        cluster.create("balanced", vec![vec![1, 2]]);
        cluster.requests();
        assert_eq!(
            !check_balance(&mut cluster).is_empty(),
            is_moved,
            "one of two, limit {percentage} %"
        );
    }

    let mut cluster = unbalanced(10, 0);
    cluster.alter_partition(&[2, 1]).unwrap();
    cluster.join([3]);
    cluster.engine.handle_alter_reassignment(TOPIC, 0, Some(vec![1, 3]), false).unwrap();
    cluster.requests();
    assert!(check_balance(&mut cluster).is_empty(), "a reassignment is in progress");
}

#[test]
fn elections_22_controlled_shutdown_moves_leaderships() {
    let mut cluster = Cluster::of([1, 2, 3]);
    cluster.create(TOPIC, vec![vec![2, 3], vec![3, 2]]);
    cluster.create("alone", vec![vec![2]]);
    cluster.requests();
    let epoch = cluster.epoch(2);
    assert_eq!(cluster.engine.handle_controlled_shutdown(2, epoch), Ok(Vec::new()));
    let requests = cluster.requests();
    assert_eq!(cluster.leader_and_isr(), (3, 1, vec![3]));
    let follower = cluster.engine.state().partition(TOPIC, 1).unwrap();
    assert_eq!((follower.leader, follower.leader_epoch, &follower.isr[..]), (3, 1, &[3][..]));
    let alone = cluster.engine.state().partition("alone", 0).unwrap();
    assert_eq!((alone.leader, alone.leader_epoch), (2, 0), "there is no other replica");
    let stopped: Vec<_> = stops(&requests, 2)[0].topics[0].partitions.clone();
    assert!(stopped.iter().all(|partition| !partition.delete), "the logs stay");
    assert_eq!(stopped.iter().map(|partition| partition.partition).collect::<Vec<_>>(), [0, 1]);
    // The leader may not add the broker to the ISR, because it is shutting down.
    assert_eq!(cluster.alter_partition(&[3, 2]), Err(ErrorCode::INELIGIBLE_REPLICA));

    let epoch = cluster.epoch(3);
    let remaining = cluster.engine.handle_controlled_shutdown(3, epoch).unwrap();
    assert_eq!(remaining, [(TOPIC.to_owned(), 0), (TOPIC.to_owned(), 1)]);
    assert_eq!(cluster.leader_and_isr(), (3, 1, vec![3]), "the last in-sync replica stays leader");
    let stale = cluster.engine.handle_controlled_shutdown(3, epoch - 1).unwrap_err();
    assert_eq!(stale.code, ErrorCode::STALE_BROKER_EPOCH);
    cluster.fail(&[2, 3]);
    cluster.join([3]);
    assert_eq!(cluster.leader_and_isr().0, 3, "a restarted broker can lead again");
}

#[test]
fn elections_22_broker_in_shutdown_gets_no_new_partitions() {
    let mut cluster = Cluster::of([1, 2, 3]);
    let epoch = cluster.epoch(2);
    cluster.engine.handle_controlled_shutdown(2, epoch).unwrap();
    let by_count = |name: &str, replication_factor| CreateTopic {
        name: name.to_owned(),
        id: Uuid([name.as_bytes()[0]; 16]),
        num_partitions: 4,
        replication_factor,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    cluster.engine.handle_create_topic(by_count("few", 2), false).unwrap();
    let partitions = &cluster.engine.state().topics["few"].partitions;
    assert!(partitions.iter().all(|partition| !partition.replicas.contains(&2)), "{partitions:?}");
    // If the topic needs all brokers, the broker gets replicas, but it neither leads them nor is in
    // sync.
    cluster.engine.handle_create_topic(by_count("all", 3), false).unwrap();
    let partitions = &cluster.engine.state().topics["all"].partitions;
    assert!(
        partitions.iter().all(|partition| partition.leader != 2 && !partition.isr.contains(&2))
    );
}

#[test]
fn elections_20_unclean_default_elects_missing_leaders() {
    let mut cluster = Cluster::with_partition([1, 2, 3], &[1, 2]);
    cluster.alter_partition(&[1]).unwrap();
    cluster.fail(&[1]);
    for (is_enabled, leader) in [(false, NO_LEADER), (true, 2)] {
        cluster.engine.set_unclean_default(is_enabled);
        assert_eq!(cluster.partition().leader, leader);
    }
}

#[test]
fn elections_22_shutdown_outside_the_isr_changes_nothing() {
    let mut cluster = Cluster::with_partition([1, 2], &[1, 2]);
    cluster.alter_partition(&[1]).unwrap();
    let before = cluster.partition().clone();
    assert_eq!(
        cluster.engine.handle_controlled_shutdown(2, -1),
        Ok(Vec::new()),
        "-1 is any broker epoch"
    );
    assert_eq!(cluster.partition(), &before);
}
