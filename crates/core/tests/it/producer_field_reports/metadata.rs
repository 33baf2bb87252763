//! The producer during outages, with stale brokers, and with addresses that change.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use milena_core::config::{Acks, ProducerConfig};
use milena_core::metadata::RefreshReason;
use milena_protocol::messages::{MetadataRequest, MetadataResponse};
use milena_protocol::{ApiKey, ErrorCode, VersionRange};

use crate::support::producer::{Fault, Test, config};
use crate::support::{FakeCluster, Peer, Reach, Reply, ms, secs};

fn with_three_addresses() -> ProducerConfig {
    let mut config = config();
    config.client.bootstrap = crate::support::config(3).bootstrap;
    config
}

fn set_reach(test: &mut Test, brokers: &[i32], reach: Reach) {
    for broker in brokers {
        test.harness.peer.broker(*broker).reach = reach;
        if reach != Reach::Accepts {
            test.harness.disconnect(*broker, "connection reset by peer");
        }
    }
}

/// Lets the address of broker 3 serve another cluster, which also has the topic. The own brokers
/// refuse connections.
fn lose_an_address(test: &mut Test) {
    let mut other = FakeCluster::new(3);
    other.id = Some("other".to_owned());
    other.brokers.retain(|id, _| *id == 3);
    other.create("t", &[3]);
    test.harness.peer.broker(3).other_cluster = Some(other);
    test.harness.peer.cluster.brokers.remove(&3);
    test.harness.disconnect(3, "connection reset by peer");
    set_reach(test, &[1, 2], Reach::Refuses);
}

/// The topics of the metadata requests that allowed a creation.
fn creations(test: &Test) -> Vec<String> {
    let requests = test.harness.peer.asked(ApiKey::Metadata).into_iter();
    let requests = requests.map(|request| request.decode::<MetadataRequest>());
    let topics = requests
        .filter(|request| request.allow_auto_topic_creation)
        .flat_map(|request| request.topics);
    topics.flatten().filter_map(|topic| topic.name).collect()
}

/// Lets the brokers create missing topics, like auto.create.topics.enable.
fn create_on_request(test: &mut Test) {
    test.harness.peer.script(ApiKey::Metadata, |request, cluster| {
        let MetadataRequest { topics, allow_auto_topic_creation, .. } = request.decode();
        for name in topics.into_iter().flatten().filter_map(|topic| topic.name) {
            if allow_auto_topic_creation && !cluster.topics.contains_key(&name) {
                cluster.create(&name, &[1]);
            }
        }
        Reply::AsUsual
    });
}

#[test]
fn metadata_60_records_are_queued_while_all_brokers_are_down() {
    let mut test = Test::warm(config(), 2, &[1, 2]);
    set_reach(&mut test, &[1, 2], Reach::Refuses);
    test.harness.advance(secs(5));
    let cluster = test.shared.metadata().view().cluster.clone();
    assert!(cluster.is_bootstrap());
    let topic = cluster.topic("t").expect("the topic stays known");
    let delivery = test.send_to(topic, 1, "a");
    test.harness.advance(secs(100));
    set_reach(&mut test, &[1, 2], Reach::Accepts);
    test.outcome(delivery).expect("the outage is shorter than delivery.timeout.ms");
    assert_eq!(test.values(1), ["a"]);
}

#[test]
fn metadata_60_rebootstrap_needs_no_backoff() {
    let mut config = config();
    config.client.reconnect_backoff = ms(0);
    let mut test = Test::warm(config, 2, &[1, 2]);
    set_reach(&mut test, &[1, 2], Reach::Refuses);
    test.harness.advance(secs(5));
    assert!(test.shared.metadata().view().cluster.is_bootstrap());
}

#[test]
fn connections_18_throttle_time_ends_with_the_connection() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.harness.peer.script(ApiKey::Metadata, |request, cluster| {
        request.respond(&MetadataResponse {
            throttle_time_ms: 600_000,
            ..cluster.metadata(&request.decode())
        })
    });
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(1));
    let delivery = test.send(0, "a");
    test.harness.advance(secs(10));
    assert!(test.values(0).is_empty());
    test.harness.peer.script(ApiKey::Metadata, |_, _| Reply::AsUsual);
    test.harness.disconnect(1, "connection reset by peer");
    test.outcome(delivery).expect("the new connection is not throttled");
}

#[test]
fn connections_17_record_without_a_safe_retry_waits() {
    for (key, value, waits) in
        [("retries", "0", true), ("enable.idempotence", "false", true), ("acks", "1", false)]
    {
        let mut config = config();
        config.set(key, value).expect("a valid setting");
        config.adapt_defaults(|set| set == key);
        let mut test = Test::warm(config, 2, &[2]);
        test.harness.peer.broker(2).delay = secs(5);
        let delivery = test.send(0, "a");
        test.harness.advance(secs(1));
        test.harness.peer.cluster.brokers.remove(&2);
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.advance(secs(2));
        assert!(test.shared.metadata().view().cluster.node(2).is_none());
        assert_eq!(test.harness.peer.connections_of(2).is_empty(), !waits, "{key}");
        if waits {
            test.outcome(delivery).expect("the removed broker responds");
        }
    }
}

#[test]
fn metadata_61_other_cluster_at_one_address_gets_nothing() {
    // The three addresses are three names, or one name.
    for (seed, is_one_name) in (0..4).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut config = with_three_addresses();
        if is_one_name {
            config.client.bootstrap = vec![("all".to_owned(), 9092)];
        }
        let mut test = Test::seeded(config, 3, &[1], seed);
        test.harness
            .peer
            .dns
            .insert("all".to_owned(), Ok([3, 1, 2].map(|id| Peer::address(id).ip()).into()));
        test.warm_up(1);
        let topic = test.topic();
        lose_an_address(&mut test);
        test.harness.peer.requests.clear();
        let delivery = test.send_to(&topic, 0, "a");
        test.harness.advance(secs(10));
        assert_eq!((test.produce_requests(), creations(&test)), (0, Vec::new()));
        set_reach(&mut test, &[1, 2], Reach::Accepts);
        test.outcome(delivery).expect("the own cluster is back");
        assert!(test.produced().iter().all(|batch| batch.broker == 1));
    }
}

#[test]
fn metadata_61_expired_record_names_the_other_cluster() {
    let mut test = Test::warm(with_three_addresses(), 3, &[1]);
    let topic = test.topic();
    lose_an_address(&mut test);
    let delivery = test.send_to(&topic, 0, "a");
    let error = test.outcome(delivery).expect_err("the own brokers stay down").to_string();
    assert!(
        error.contains("b3:9092 leads to cluster `other`, not to cluster `pretended`"),
        "{error}"
    );
}

#[test]
fn metadata_61_open_connection_cannot_change_the_cluster() {
    let mut test = Test::warm(with_three_addresses(), 3, &[3]);
    test.harness.disconnect(1, "closed");
    test.harness.disconnect(2, "closed");
    let mut other = FakeCluster::new(3);
    other.id = Some("other".to_owned());
    test.harness.peer.broker(3).other_cluster = Some(other);
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(5));
    assert_eq!(
        test.shared.metadata().view().cluster.cluster_id().map(|id| &**id),
        Some("pretended")
    );
}

/// The new cluster gives the old producer id to another producer.
#[test]
fn metadata_62_wiped_cluster_is_used_with_a_new_producer_id() {
    let mut test = Test::warm(with_three_addresses(), 3, &[1, 2, 3]);
    set_reach(&mut test, &[1, 2, 3], Reach::Refuses);
    test.harness.advance(secs(5));
    test.harness.peer.cluster.id = Some("new".to_owned());
    test.harness.peer.cluster.create("t", &[2]);
    set_reach(&mut test, &[1, 2, 3], Reach::Accepts);
    test.harness.advance(secs(2));
    assert_eq!(test.topic().partitions.len(), 1);
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("the new cluster works");
    assert_eq!(test.values(0), ["a"]);
    assert_eq!(test.harness.peer.count(ApiKey::InitProducerId), 2);
}

/// Without topic ids in the requests, the sequence of a recreated topic goes on. That of a former
/// cluster must not.
#[test]
fn metadata_62_no_batch_has_the_producer_id_of_the_former_cluster() {
    for (produce, metadata) in [(13, 13), (12, 13), (12, 9)] {
        for batches_in_doubt in 0..3 {
            let case = format!(
                "Produce {produce}, Metadata {metadata}, {batches_in_doubt} batches in doubt"
            );
            let mut test = Test::new(with_three_addresses(), 3, &[1]);
            for broker in 1..=3 {
                let versions = &mut test.harness.peer.broker(broker).max_versions;
                versions.extend([
                    (ApiKey::Produce as i16, produce),
                    (ApiKey::Metadata as i16, metadata),
                ]);
            }
            test.warm_up(1);
            let former_id = test.logs.borrow().next_producer;
            let mut deliveries = Vec::new();
            for _ in 0..batches_in_doubt {
                test.fault(Fault::Swallow);
                deliveries.push(test.send_now(0, "old"));
            }
            test.harness.advance(ms(50));
            set_reach(&mut test, &[1, 2, 3], Reach::Refuses);
            test.harness.advance(secs(5));
            let before = test.produced().len();
            test.logs.borrow_mut().faults.clear();
            test.harness.peer.cluster.id = Some("new".to_owned());
            test.harness.peer.cluster.create("t", &[1]);
            set_reach(&mut test, &[1, 2, 3], Reach::Accepts);
            test.harness.advance(secs(2));
            deliveries.push(test.send(0, "new"));
            for outcome in test.outcomes(deliveries) {
                outcome.expect(&case);
            }
            for batch in &test.produced()[before..] {
                assert_ne!(batch.header.producer_id, former_id, "{case}");
            }
            assert_eq!(
                test.values(0),
                [vec!["old"; batches_in_doubt], vec!["new"]].concat(),
                "{case}"
            );
        }
    }
}

/// The cluster is replaced between the producer id and the first metadata.
#[test]
fn metadata_70_producer_id_of_an_unknown_cluster_is_not_used() {
    let mut test = Test::new(config(), 1, &[1]);
    test.harness.peer.script(ApiKey::Metadata, |request, cluster| {
        let brokers_have_registered = cluster.id.as_deref() == Some("new");
        if brokers_have_registered {
            Reply::AsUsual
        } else {
            request.respond(&MetadataResponse::default())
        }
    });
    test.harness.advance(secs(1));
    assert_eq!(test.harness.peer.count(ApiKey::InitProducerId), 1);
    test.harness.peer.cluster.id = Some("new".to_owned());
    test.harness.disconnect(1, "removed");
    test.topic();
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("the new cluster works");
    assert_eq!(test.harness.peer.count(ApiKey::InitProducerId), 2);
}

#[test]
fn metadata_68_silent_hosts_cause_a_rebootstrap() {
    for seed in 0..10 {
        let mut config = config();
        config.client.bootstrap = vec![("all".to_owned(), 9092)];
        let mut test = Test::seeded(config, 3, &[1, 2, 3], seed);
        test.harness.peer.dns.insert("all".to_owned(), Ok(vec![Peer::address(1).ip()]));
        test.warm_up(3);
        set_reach(&mut test, &[1, 2, 3], Reach::BlackHole);
        let _deliveries = [0, 1, 2].map(|partition| test.send(partition, "a"));
        test.harness.advance(secs(20));
        assert!(test.harness.engine.metadata().cluster().is_bootstrap(), "seed {seed}");
    }
}

#[test]
fn metadata_69_connection_that_keeps_refusing_is_replaced() {
    for (newest, is_replaced) in [(4, true), (5, false)] {
        let mut test = Test::new(config(), 1, &[1]);
        test.harness.peer.broker(1).api_versions = VersionRange::new(0, newest);
        test.warm_up(1);
        test.harness.advance(secs(1));
        let wrong = test.harness.peer.connections_of(1);
        let logs = Rc::clone(&test.logs);
        test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
            if wrong.contains(&request.connection) {
                logs.borrow_mut()
                    .faults
                    .push_back(Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER));
            }
            logs.borrow_mut().serve(request, cluster)
        });
        let _delivery = test.send(0, "a");
        test.harness.advance(secs(8));
        assert_eq!(test.values(0) == ["a"], is_replaced, "{}", test.transcript(0));
    }
}

#[test]
fn metadata_63_stale_leader_is_not_the_only_broker_asked() {
    for code in [
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorCode::REQUEST_TIMED_OUT,
    ] {
        let mut test = Test::warm(config(), 3, &[1]);
        test.harness.peer.broker(1).other_cluster = Some(test.harness.peer.cluster.clone());
        test.harness.peer.cluster.move_leader("t", 0, 2);
        let logs = Rc::clone(&test.logs);
        test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
            if request.broker == 1 {
                logs.borrow_mut().faults.push_back(Fault::Refuse(code));
            }
            logs.borrow_mut().serve(request, cluster)
        });
        let mut delivery = test.send(0, "a");
        test.harness.advance(secs(1));
        assert!(matches!(delivery.result(), Some(Ok(_))), "{code}");
    }
}

#[test]
fn metadata_63_several_stale_brokers_do_not_hide_a_topic() {
    for seed in 0..4 {
        let mut test = Test::seeded(config(), 4, &[1], seed);
        test.warm_up(1);
        for stale in 1..=3 {
            test.harness.peer.broker(stale).other_cluster = Some(test.harness.peer.cluster.clone());
        }
        test.harness.peer.cluster.create("new", &[4]);
        assert_eq!(test.topic_named("new").partitions.len(), 1);
    }
}

#[test]
fn metadata_63_dead_broker_does_not_delay_a_refresh() {
    let mut test = Test::warm(config(), 2, &[1]);
    set_reach(&mut test, &[2], Reach::BlackHole);
    test.shared.metadata().want_topic("late");
    test.harness.advance(secs(3));
    test.harness.peer.cluster.create("late", &[1]);
    test.harness.advance(ms(1_300));
    assert!(test.harness.engine.metadata().cluster().topic("late").is_some());
}

#[test]
fn metadata_65_idle_producer_creates_no_deleted_topic() {
    let mut config = config();
    config.client.metadata_max_age = secs(10);
    let mut test = Test::warm(config, 1, &[1]);
    create_on_request(&mut test);
    test.harness.peer.cluster.topics.remove("t");
    test.harness.advance(secs(30));
    // A record for another topic creates only that one.
    test.topic_named("other");
    test.harness.advance(secs(30));
    assert!(test.harness.peer.cluster.topics.keys().eq(["other"]));
}

#[test]
fn metadata_65_deleted_topic_is_not_created_within_linger_after_the_last_record() {
    let mut test = Test::warm(ProducerConfig { linger: secs(3), ..config() }, 1, &[1]);
    create_on_request(&mut test);
    test.harness.peer.cluster.topics.remove("t");
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(30));
    assert!(test.harness.peer.cluster.topics.is_empty());
}

#[test]
fn metadata_65_deleted_topic_is_not_created_for_a_batch_that_has_expired_in_flight() {
    let mut config = ProducerConfig { delivery_timeout: secs(30), ..config() };
    config.client.metadata_max_age = secs(1);
    let mut test = Test::warm(config, 2, &[2]);
    create_on_request(&mut test);
    // The batch is sent so late that it expires long before its request.
    set_reach(&mut test, &[2], Reach::Refuses);
    let delivery = test.send(0, "a");
    test.harness.advance(secs(25));
    test.fault(Fault::Swallow);
    set_reach(&mut test, &[2], Reach::Accepts);
    test.outcome(delivery).expect_err("the batch expires");
    test.harness.peer.cluster.topics.remove("t");
    test.harness.advance(secs(60));
    assert!(test.harness.peer.cluster.topics.is_empty());
}

/// The leader is down, so all records go into one open batch.
#[test]
fn metadata_10_topic_does_not_expire_while_records_are_added_to_an_open_batch() {
    let mut config = config();
    config.client.metadata_max_idle = secs(5);
    let mut test = Test::warm(config, 2, &[2]);
    set_reach(&mut test, &[2], Reach::Refuses);
    let mut deliveries = Vec::new();
    for _ in 0..100 {
        deliveries.push(test.send(0, "a"));
        let end = test.harness.now + ms(200);
        test.harness.poll();
        while test.harness.step(end) {
            assert!(
                test.shared.metadata().view().cluster.topic("t").is_some(),
                "`try_send` would fail"
            );
        }
        let rest = end - test.harness.now;
        test.harness.advance(rest);
    }
}

#[test]
fn metadata_65_waiting_record_creates_its_deleted_topic() {
    let mut test = Test::new(config(), 3, &[1]);
    test.harness.peer.cluster.create("idle", &[1]);
    test.topic_named("idle");
    test.warm_up(1);
    create_on_request(&mut test);
    test.harness.peer.cluster.topics.clear();
    let mut delivery = test.send(0, "a");
    test.harness.advance(secs(3));
    assert!(matches!(delivery.result(), Some(Ok(_))));
    assert!(test.harness.peer.cluster.topics.keys().eq(["t"]));
}

#[test]
fn metadata_65_broker_before_version_4_still_gets_refreshes() {
    let mut test = Test::new(config(), 1, &[1]);
    test.harness.peer.broker(1).max_versions.insert(ApiKey::Metadata as i16, 3);
    let versions = Rc::new(RefCell::new(Vec::new()));
    let seen = Rc::clone(&versions);
    test.topic();
    test.harness.peer.script(ApiKey::Metadata, move |request, _| {
        seen.borrow_mut().push(request.version);
        Reply::AsUsual
    });
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(1));
    assert_eq!((versions.borrow().last(), &test.shared.metadata().view().fatal), (Some(&3), &None));
}

/// Gives broker 1 a new address. The old one drops all packets.
fn move_broker(test: &mut Test) {
    let address = SocketAddr::from(([10, 0, 1, 1], 9092));
    test.harness.peer.broker(1).reach = Reach::BlackHole;
    test.harness.peer.add_address(1, address);
    test.harness.peer.dns.insert("b1".to_owned(), Ok(vec![address.ip()]));
}

/// The name changes at any time while the connection is silent. With a single retry, the record
/// survives a refusal as well.
#[test]
fn connections_60_silent_connection_follows_the_new_address() {
    for changes_after in (0..4_000).step_by(130).map(ms) {
        let mut test = Test::warm(ProducerConfig { retries: 1, ..config() }, 1, &[1]);
        test.harness.peer.forget_connections_of(1);
        test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
        let mut delivery = test.send(0, "a");
        test.harness.advance(changes_after);
        move_broker(&mut test);
        test.harness.advance(ms(1_500));
        assert!(matches!(delivery.result(), Some(Ok(_))), "{}", test.harness.peer.transcript());
        assert_eq!(test.values(0), ["a"]);
    }
}

#[test]
fn connections_60_name_is_looked_up_each_second_only_while_the_broker_is_silent() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.harness.advance(secs(10));
    test.harness.peer.resolves.clear();
    test.fault(Fault::Slow(secs(10)));
    let delivery = test.send(0, "a");
    test.harness.advance(secs(20));
    assert!(test.outcome(delivery).is_ok());
    assert_eq!(test.harness.peer.resolves.len(), 10);
}

/// A load balancer's name returns one of three working addresses, and another one after each
/// period.
#[test]
fn connections_60_rotating_name_does_not_starve_a_slow_broker() {
    for (delay, period) in [(ms(1_500), ms(700)), (secs(3), ms(700)), (secs(8), ms(1_300))] {
        let mut test = Test::warm(config(), 1, &[1]);
        let addresses = [1, 2, 3].map(|last| SocketAddr::from(([10, 0, 1, last], 9092)));
        for address in addresses {
            test.harness.peer.add_address(1, address);
        }
        test.harness.peer.brokers.values_mut().for_each(|broker| broker.delay = delay);
        let mut sent = Vec::new();
        let started_at = test.harness.now;
        for address in addresses.iter().cycle() {
            test.harness.peer.dns.insert("b1".to_owned(), Ok(vec![address.ip()]));
            if test.harness.now < started_at + secs(60) {
                sent.push(test.send(0, "a"));
            } else if sent.iter_mut().all(|delivery| delivery.result().is_some()) {
                break;
            }
            test.harness.advance(period);
        }
        assert!(test.harness.now < started_at + secs(60) + delay * 5, "{delay:?}");
        assert_eq!(test.values(0).len(), sent.len());
        assert!(test.outcomes(sent).iter().all(Result::is_ok));
    }
}

/// The broker is only slow in each case, so the record is written once on the first connection.
#[test]
fn connections_60_connection_stays_without_proof_or_with_an_unsafe_request() {
    let plain = |acks| ProducerConfig { acks, idempotence: false, ..config() };
    type ChangeDns = fn(&mut Test);
    let cases: [(&str, ProducerConfig, ChangeDns); 6] = [
        ("DNS does not respond", config(), |test| test.harness.peer.dns_silent = true),
        ("the name is gone", config(), |test| drop(test.harness.peer.dns.remove("b1"))),
        ("the name has no address", config(), |test| {
            drop(test.harness.peer.dns.insert("b1".to_owned(), Ok(Vec::new())));
        }),
        ("the name has a further address", config(), |test| {
            let addresses = test
                .harness
                .peer
                .dns
                .get_mut("b1")
                .expect("a name")
                .as_mut()
                .expect("its addresses");
            addresses.insert(0, [10, 0, 1, 1].into());
        }),
        ("acks=all without idempotence", plain(Acks::All), move_broker),
        ("acks=1", plain(Acks::Leader), move_broker),
    ];
    for (case, config, change_dns) in cases {
        let mut test = Test::warm(config, 1, &[1]);
        let connections = test.harness.peer.connections_of(1);
        test.fault(Fault::Slow(secs(10)));
        let delivery = test.send_now(0, "a");
        change_dns(&mut test);
        assert!(test.outcome(delivery).is_ok(), "{case}");
        assert_eq!(
            (test.produced().len(), test.harness.peer.connections_of(1)),
            (1, connections),
            "{case}"
        );
    }
}

#[test]
fn connections_60_retry_of_a_connect_uses_the_new_address() {
    let mut test = Test::warm(config(), 1, &[1]);
    let mut delivery = test.send(0, "a");
    set_reach(&mut test, &[1], Reach::BlackHole);
    test.harness.peer.forget_connections_of(1);
    test.harness.advance(secs(2));
    move_broker(&mut test);
    test.harness.advance(secs(2));
    assert!(matches!(delivery.result(), Some(Ok(_))), "{}", test.harness.peer.transcript());
}
