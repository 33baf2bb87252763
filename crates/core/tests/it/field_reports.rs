//! Problems that users have reported about other Kafka clients
//! (docs/dev/behaviours/field-reports.md): metadata and connections.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use milena_core::admin::{PendingResponse, RetryPolicy, Target};
use milena_core::config::ClientConfig;
use milena_core::metadata::RefreshReason;
use milena_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, MetadataResponse,
};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Client, METADATA_VERSION, Peer, Pure, Reach, Reply, config, ms, secs};

/// Brokers that also support DescribeCluster, which needs connections but no metadata.
fn peer(brokers: i32) -> Peer {
    let mut peer = Peer::new(brokers);
    peer.script(ApiKey::DescribeCluster, |request, _| {
        request.respond(&DescribeClusterResponse::default())
    });
    peer
}

fn ask(client: &Client, node: i32, timeout: Duration) -> PendingResponse {
    let deadline = client.harness.now + timeout;
    client.handle.submit(
        Target::Node(node),
        DescribeClusterRequest::default(),
        deadline,
        RetryPolicy::lost(),
    )
}

/// A client with open connections to brokers 1 to `brokers`.
fn connected_to_all(peer: Peer, brokers: i32) -> Client {
    let mut client = Client::connected(peer, &config(brokers));
    let mut pending: Vec<PendingResponse> =
        (1..=brokers).map(|node| ask(&client, node, secs(60))).collect();
    for response in &mut pending {
        client.harness.run_until(secs(5), |_| response.try_take().is_some());
    }
    client.harness.advance(secs(2));
    client
}

/// Kills a broker's host: connections end, and new ones get the result `reach`.
fn die(client: &mut Client, broker: i32, reach: Reach) {
    client.harness.peer.broker(broker).reach = reach;
    client.harness.disconnect(broker, "connection reset by peer");
}

#[test]
fn field_01_timed_out_wait_has_the_reason() {
    let mut client = Client::connected(peer(1), &config(1));
    let text = client.wait("t", None, secs(60)).0.expect_err("no such topic").to_string();
    assert!(
        text.starts_with(
            "topic `t` is not in the metadata after 60000 ms: UNKNOWN_TOPIC_OR_PARTITION (3)"
        ),
        "{text}"
    );
    // The second time all brokers are gone. The error then names that as the cause.
    die(&mut client, 1, Reach::Refuses);
    client.harness.advance(secs(1));
    let text = client.wait("u", None, secs(60)).0.expect_err("no broker").to_string();
    assert!(text.ends_with("cannot connect to b1:9092: connection refused"), "{text}");
}

#[test]
fn field_02_missing_topic_is_requested_only_a_few_times() {
    let mut client = Client::connected(peer(3), &config(3));
    let (outcome, _) = client.wait("nowhere", None, ms(9_900));
    assert!(outcome.is_err());
    let asked = client.harness.peer.count(ApiKey::Metadata);
    assert!((8..=20).contains(&asked), "{asked} requests in 10 s");
}

#[test]
fn metadata_03_topic_that_was_just_created_is_found_early() {
    let mut client = Client::connected(peer(1), &config(1));
    assert!(client.wait("t", None, ms(5)).0.is_err());
    client.harness.peer.cluster.create("t", &[1]);
    let (outcome, took) = client.wait("t", None, secs(1));
    assert!(outcome.is_ok() && took <= ms(15), "{outcome:?} after {took:?}");
}

#[test]
fn field_03_repeated_not_leader_errors_follow_the_backoff() {
    let mut peer = peer(3);
    peer.cluster.create("t", &[1]);
    let mut client = Client::connected(peer, &config(3));
    assert!(client.wait("t", None, secs(1)).0.is_ok());
    client.harness.advance(secs(5));
    client.harness.peer.requests.clear();
    let stale = RefreshReason::Stale(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    for _ in 0..10_000 {
        client.handle.metadata().request_update(stale);
        client.harness.advance(ms(1));
    }
    let asked = client.harness.peer.count(ApiKey::Metadata);
    assert!((8..=20).contains(&asked), "{asked} requests for 10,000 answers in 10 s");
}

#[test]
fn field_04_broker_with_a_new_address_is_found() {
    let mut client = connected_to_all(peer(2), 2);
    // Broker 2 moves to the host b9. The old host still exists, but does not respond.
    client.harness.peer.add_broker(9);
    client.harness.peer.cluster.brokers.insert(2, ("b9".to_owned(), 9092));
    client.harness.peer.broker(2).silent = true;
    let mut stuck = ask(&client, 2, secs(60));
    client.harness.advance(ms(100));
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(ms(500));
    let old = Peer::address(2);
    assert!(
        client.harness.peer.closes.iter().any(|(_, address)| *address == old),
        "the old socket is closed"
    );
    assert!(
        stuck.try_take().is_some_and(|outcome| outcome.is_ok()),
        "the request must be sent again"
    );
    let asked = client.harness.peer.asked(ApiKey::DescribeCluster);
    assert_eq!(asked.last().map(|request| request.address), Some(Peer::address(9)));
}

#[test]
fn field_05_dead_host_does_not_delay_refreshes() {
    let mut worst = Duration::ZERO;
    for seed in 0..50 {
        let mut peer = peer(3);
        peer.broker(3).reach = Reach::BlackHole;
        let mut client = Client::seeded(peer, &config(3), seed);
        client.harness.run_until(secs(5), |h| h.engine.metadata().version() > 0);
        worst = worst.max(client.harness.now - crate::support::START);
        // The client refreshes every ten minutes for hours. Idle connections are closed in between.
        client.handle.metadata().take_refreshes();
        for _ in 0..20 {
            client.harness.advance(secs(600));
            client.handle.metadata().request_update(RefreshReason::Requested);
            client.harness.advance(secs(5));
        }
        let reports = client.handle.metadata().take_refreshes();
        assert!(reports.len() >= 20);
        worst = reports.iter().fold(worst, |worst, report| worst.max(report.took));
        assert!(reports.iter().all(|report| report.error.is_none()), "{reports:?}");
    }
    assert!(worst < ms(300), "the worst refresh took {worst:?}");
}

#[test]
fn field_08_client_starts_without_dns_and_connects_later() {
    for silent in [false, true] {
        let mut peer = peer(1);
        let good = peer
            .dns
            .insert("b1".to_owned(), Err("temporary failure in name resolution".to_owned()));
        peer.dns_silent = silent;
        let mut client = Client::new(peer, &config(1));
        client.harness.advance(secs(60));
        let failure = client.handle.metadata().view().last_failure.clone().expect("a reason");
        assert!(failure.contains("b1:9092"), "{failure}");
        assert!(client.harness.peer.resolves.len() < 80, "not in a loop");
        client.harness.peer.dns.insert("b1".to_owned(), good.expect("the usual address"));
        client.harness.peer.dns_silent = false;
        // A DNS server that does not respond must time out first.
        client.harness.run_until(if silent { secs(40) } else { secs(2) }, |h| {
            h.engine.metadata().version() > 0
        });
    }
}

#[test]
fn field_08_outdated_dns_address_is_replaced() {
    let mut peer = peer(1);
    let old = vec![IpAddr::V4(Ipv4Addr::new(10, 9, 9, 9))];
    let good = peer.dns.insert("b1".to_owned(), Ok(old));
    let mut client = Client::new(peer, &config(1));
    client.harness.advance(secs(5));
    client.harness.peer.dns.insert("b1".to_owned(), good.expect("the usual address"));
    client.harness.advance(secs(2));
    assert!(client.harness.engine.metadata().version() > 0);
}

#[test]
fn field_09_lagging_broker_does_not_restore_the_old_leader() {
    let mut peer = peer(2);
    peer.cluster.create("t", &[1]);
    let mut client = Client::connected(peer, &config(2));
    assert!(client.wait("t", None, secs(1)).0.is_ok());
    client.harness.peer.cluster.move_leader("t", 0, 2);
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(3));
    let leader = |client: &Client| client.cluster().partition("t", 0).and_then(|p| p.leader);
    assert_eq!(leader(&client), Some(2));
    // For a while every second response comes from a broker that does not know the topic yet.
    let mut responses = 0;
    client.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
        responses += 1;
        let mut response = cluster.metadata(&request.decode());
        if responses % 2 == 1 {
            let partition = &mut response.topics[0].partitions[0];
            partition.leader_id = 1;
            partition.leader_epoch = 0;
        }
        request.respond(&response)
    });
    for _ in 0..100 {
        client.handle.metadata().request_update(RefreshReason::Requested);
        client.harness.advance(ms(100));
        assert_eq!(leader(&client), Some(2));
    }
    // The cluster was restored from a backup. From now on all brokers return the older epoch.
    client.harness.peer.script(ApiKey::Metadata, |_, _| Reply::AsUsual);
    (
        client.harness.peer.cluster.partition("t", 0).leader,
        client.harness.peer.cluster.partition("t", 0).epoch,
    ) = (1, 0);
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(10));
    assert_eq!(leader(&client), Some(1));
}

#[test]
fn field_10_recreated_topic_is_another_topic() {
    let mut peer = peer(2);
    peer.cluster.create("t", &[1, 1, 1]);
    for _ in 0..5 {
        peer.cluster.move_leader("t", 0, 1);
    }
    let mut client = Client::connected(peer, &config(2));
    assert!(client.wait("t", None, secs(1)).0.is_ok());
    let id = client.harness.peer.cluster.create("t", &[2]).id;
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(3));
    let cluster = client.cluster();
    let topic = cluster.topic("t").expect("known");
    assert_eq!(
        (topic.id, topic.partitions.len()),
        (id, 1),
        "its other partitions were the old topic's"
    );
    assert_eq!((topic.partitions[0].leader, topic.partitions[0].leader_epoch), (Some(2), Some(0)));
}

#[test]
fn field_13_rebootstrap_resolves_the_names_again() {
    let mut client = connected_to_all(peer(3), 3);
    // The whole cluster is replaced. The names in bootstrap.servers now lead to a new cluster with
    // one broker.
    for broker in 1..=3 {
        die(&mut client, broker, Reach::BlackHole);
    }
    client.harness.peer.add_broker(9);
    client.harness.peer.cluster.brokers = [(9, ("b9".to_owned(), 9092))].into();
    for name in ["b1", "b2", "b3"] {
        client.harness.peer.dns.insert(name.to_owned(), Ok(vec![Peer::address(9).ip()]));
    }
    client.harness.peer.resolves.clear();
    client.harness.run_until(secs(30), |h| h.engine.metadata().cluster().node(9).is_some());
    assert!(client.cluster().nodes().map(|node| node.id).eq([9]));
    assert!(client.harness.peer.resolves.iter().any(|(_, host)| host.starts_with('b')));
}

/// The only live broker has just started, and does not know the cluster yet.
#[test]
fn field_15_dead_address_does_not_delay_the_retry_at_a_live_one() {
    let mut peer = peer(2);
    peer.broker(1).reach = Reach::BlackHole;
    let mut empty = 0..2;
    peer.script(ApiKey::Metadata, move |request, _| match empty.next() {
        Some(_) => request.respond(&MetadataResponse::default()),
        None => Reply::AsUsual,
    });
    let mut client = Client::new(peer, &config(2));
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(2));
    assert!(!client.cluster().is_bootstrap());
}

#[test]
fn field_13_rebootstrap_tries_the_learned_brokers_too() {
    // Only b1 is configured. The client has learned brokers 2 and 3 from it.
    let mut client = Client::connected(peer(3), &config(1));
    for node in [2, 3] {
        let mut response = ask(&client, node, secs(5));
        client.harness.run_until(secs(5), |_| response.try_take().is_some());
    }
    for broker in 1..=3 {
        die(&mut client, broker, Reach::Refuses);
    }
    client.harness.advance(secs(10));
    assert!(client.cluster().is_bootstrap(), "{:?}", client.cluster());
    // The configured broker and its DNS name are gone permanently. One of the learned brokers comes
    // back.
    client.harness.peer.dns.insert("b1".to_owned(), Err("no such host".to_owned()));
    client.harness.peer.broker(3).reach = Reach::Accepts;
    client.harness.run_until(secs(3), |h| !h.engine.metadata().cluster().is_bootstrap());
}

#[test]
fn field_13_rebootstrap_does_not_loop() {
    // The bootstrap address responds, but all brokers in its metadata refuse connections.
    let mut peer = peer(3);
    peer.cluster.brokers = [(2, ("b2".to_owned(), 9092)), (3, ("b3".to_owned(), 9092))].into();
    for broker in [2, 3] {
        peer.broker(broker).reach = Reach::Refuses;
    }
    let mut client = Client::connected(peer, &config(1));
    let mut pending = [ask(&client, 2, secs(60)), ask(&client, 3, secs(60))];
    let end = client.harness.now + secs(10);
    while client.harness.now < end {
        // It closes the connection after each response, like some load balancers. So the client has
        // to start again.
        client.harness.disconnect(1, "connection reset by peer");
        let version = client.version();
        client.harness.run_until(secs(5), |h| h.engine.metadata().version() > version);
    }
    let metadata = client.harness.peer.count(ApiKey::Metadata);
    let connects = client.harness.peer.connects.len();
    assert!(metadata <= 25 && connects <= 200, "{metadata} requests, {connects} connects in 10 s");
    assert!(pending.iter_mut().all(|response| response.try_take().is_none()));
}

#[test]
fn field_13_broker_can_request_a_rebootstrap() {
    let mut client = connected_to_all(peer(3), 3);
    let mut demanded = false;
    client.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
        let mut response = cluster.metadata(&request.decode());
        if !std::mem::replace(&mut demanded, true) {
            response.error_code = ErrorCode::REBOOTSTRAP_REQUIRED;
        }
        request.respond(&response)
    });
    client.harness.peer.resolves.clear();
    let version = client.version();
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.run_until(secs(1), |h| h.engine.metadata().version() > version);
    assert!(!client.harness.peer.resolves.is_empty(), "the names are resolved again");
    let reasons: Vec<_> =
        client.handle.metadata().take_refreshes().iter().map(|report| report.reason).collect();
    assert_eq!(reasons.last(), Some(&RefreshReason::Rebootstrap), "{reasons:?}");
}

#[test]
fn field_13_long_series_of_failed_refreshes_rebootstraps() {
    let mut client = Client::connected(peer(2), &config(1));
    client.harness.peer.cluster.error = ErrorCode::UNKNOWN_SERVER_ERROR;
    client.harness.advance(secs(5));
    client.handle.metadata().request_update(RefreshReason::Requested);
    let due_at = client.harness.now;
    client.harness.run_until(secs(400), |h| h.engine.metadata().cluster().is_bootstrap());
    let after = client.harness.now - due_at;
    assert!(after >= secs(300) && after <= secs(301), "{after:?}");
    // Unless rebootstrapping is disabled.
    let settings = ClientConfig { rebootstrap: false, ..config(1) };
    let mut client = Client::connected(peer(2), &settings);
    client.harness.peer.cluster.error = ErrorCode::UNKNOWN_SERVER_ERROR;
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(400));
    assert!(!client.cluster().is_bootstrap());
}

#[test]
fn field_14_no_refresh_empties_the_view() {
    let mut peer = peer(2);
    for topic in ["a", "b", "c"] {
        peer.cluster.create(topic, &[1, 2]);
    }
    let mut client = Client::connected(peer, &config(2));
    for topic in ["a", "b", "c"] {
        assert!(client.wait(topic, None, secs(1)).0.is_ok());
    }
    // Leaders change, and one of three responses does not contain one of the topics.
    let mut responses = 0;
    client.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
        responses += 1;
        cluster.move_leader("b", 0, 1 + responses % 2);
        let mut response = cluster.metadata(&request.decode());
        if responses % 3 == 0 {
            let forgotten = &mut response.topics[0];
            forgotten.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
            forgotten.partitions.clear();
        }
        request.respond(&response)
    });
    let handle = client.handle.clone();
    let before = client.version();
    let end = client.harness.now + secs(30);
    while client.harness.now < end {
        handle.metadata().request_update(RefreshReason::Requested);
        client.harness.advance(ms(5));
        let view = handle.metadata().view();
        for topic in ["a", "b", "c"] {
            assert_eq!(
                view.cluster.topic(topic).map(|topic| topic.partitions.len()),
                Some(2),
                "{topic}"
            );
        }
    }
    assert!(client.version() > before + 100);
}

#[test]
fn field_15_refresh_moves_to_another_broker_at_once() {
    for seed in 0..10 {
        let mut peer = peer(3);
        let mut client =
            Client::seeded(std::mem::replace(&mut peer, Peer::new(0)), &config(3), seed);
        client.harness.run_until(secs(5), |h| h.engine.metadata().version() > 0);
        let mut pending = [1, 2, 3].map(|node| ask(&client, node, secs(60)));
        for response in &mut pending {
            client.harness.run_until(secs(5), |_| response.try_take().is_some());
        }
        client.harness.advance(secs(2));
        let before = client.version();
        client.harness.peer.requests.clear();
        client.harness.peer.script(ApiKey::Metadata, {
            let mut first = true;
            move |_, _| {
                if std::mem::replace(&mut first, false) { Reply::Nothing } else { Reply::AsUsual }
            }
        });
        client.handle.metadata().request_update(RefreshReason::Requested);
        client.harness.advance(ms(200));
        let asked = client.harness.peer.asked(ApiKey::Metadata);
        assert_eq!(asked.len(), 1, "one under way, unanswered");
        let died_at = client.harness.now;
        die(&mut client, asked[0].broker, Reach::BlackHole);
        client.harness.run_until(ms(5), |h| h.engine.metadata().version() > before);
        let asked = client.harness.peer.asked(ApiKey::Metadata);
        assert_eq!(asked[1].at, died_at, "at once, not after a backoff");
        assert_ne!(asked[1].broker, asked[0].broker);
    }
}

#[test]
fn field_16_removed_brokers_get_no_requests() {
    let mut client = connected_to_all(peer(3), 3);
    client.harness.peer.cluster.brokers.remove(&2);
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.run_until(secs(2), |h| h.engine.metadata().cluster().node(2).is_none());
    client.harness.poll();
    let gone = Peer::address(2);
    assert!(client.harness.peer.closes.iter().any(|(_, address)| *address == gone));
    client.harness.peer.connects.clear();
    client.harness.peer.requests.clear();
    for _ in 0..50 {
        client.handle.metadata().request_update(RefreshReason::Requested);
        client.harness.advance(secs(60));
    }
    assert!(client.harness.peer.count(ApiKey::Metadata) >= 50);
    assert!(client.harness.peer.requests.iter().all(|request| request.broker != 2));
    assert!(client.harness.peer.connects.iter().all(|(_, address)| *address != gone));
}

#[test]
fn field_17_first_record_does_not_wait_for_a_timer() {
    let mut peer = peer(1);
    peer.cluster.create("t", &[1]);
    // A client that was idle for a while uses a new topic.
    let mut client = Client::connected(peer, &config(1));
    client.harness.advance(ms(137));
    let (outcome, took) = client.wait("t", Some(0), secs(60));
    assert_eq!((outcome, took), (Ok(()), ms(1)));
}

#[test]
fn field_25_array_count_in_a_response_allocates_nothing() {
    let mut peer = peer(2);
    let mut evil = true;
    peer.script(ApiKey::Metadata, move |request, _| {
        if !std::mem::replace(&mut evil, false) {
            return Reply::AsUsual;
        }
        let mut frame = BytesMut::new();
        frame.put_i32(request.correlation_id);
        frame.put_u8(0); // no tagged fields in the header
        frame.put_i32(0); // throttle_time_ms
        frame.put_slice(&[0xff, 0xff, 0xff, 0xff, 0x0f]); // 4,294,967,294 brokers
        Reply::Bytes(frame.freeze())
    });
    let mut client = Client::new(peer, &config(2));
    client.harness.run_until(secs(2), |h| h.engine.metadata().version() > 0);
    let reports = client.handle.metadata().take_refreshes();
    let error = reports[0].error.as_deref().expect("the first answer was refused");
    assert!(error.contains("cannot decode") && error.contains("brokers"), "{error}");
    assert_eq!(client.harness.peer.closes.len(), 1, "the peer's fault: that connection is closed");
}

#[test]
fn field_25_partition_number_in_a_response_allocates_nothing() {
    let mut pure = Pure::with_topic(1, "t", &[1, 1]);
    pure.metadata.request_update(RefreshReason::Requested);
    let next = pure.metadata.next_update_at();
    let planned = pure.metadata.next_request(next).expect("due");
    let mut response = pure.cluster.metadata(&planned.request);
    response.topics[0].partitions[1].partition_index = i32::MAX;
    let mut negative = response.topics[0].partitions[0].clone();
    negative.partition_index = -1;
    response.topics[0].partitions.push(negative);
    pure.metadata.handle_response(&planned, &response, METADATA_VERSION, next);
    assert_eq!(pure.metadata.cluster().topic("t").expect("known").partitions.len(), 2);
}
