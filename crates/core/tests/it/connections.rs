//! Tests of connections: docs/dev/behaviours/client.md, connections_15 to connections_21.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use milena_core::admin::{RetryPolicy, Target};
use milena_core::config::ClientConfig;
use milena_core::engine::Event;
use milena_core::metadata::RefreshReason;
use milena_core::network::{
    ClientRequest, ConnectionId, ConnectionState, DisconnectCause, NodeReadiness, NodeStateChange,
    RequestFailure, RequestOwner, RequestToken, StateChange,
};
use milena_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeClusterRequest, DescribeClusterResponse,
    ListGroupsRequest, MetadataRequest,
};
use milena_protocol::{ApiKey, VersionRange};

use crate::support::{
    Bare, Client, Harness, Peer, Reach, Reply, assert_gaps, config, ms, named, secs,
};

fn ip(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 1, last))
}

fn address(last: u8) -> SocketAddr {
    SocketAddr::new(ip(last), 9092)
}

/// Broker 1 with a host name that has three addresses. Only the third one accepts connections.
fn three_addresses() -> Harness<Bare> {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.dns.insert("b1".to_owned(), Ok(vec![ip(1), ip(2), ip(3)]));
    harness.peer.add_address(1, address(1)).reach = Reach::Refuses;
    harness.peer.add_address(1, address(2)).reach = Reach::Refuses;
    harness.peer.add_address(1, address(3));
    harness.engine.wanted = vec![1];
    harness
}

fn tried(harness: &Harness<Bare>) -> Vec<SocketAddr> {
    harness.peer.connects.iter().map(|(_, address)| *address).collect()
}

fn last_cause(harness: &Harness<Bare>) -> Option<DisconnectCause> {
    harness.engine.changes.iter().rev().find_map(|change| match change.change {
        StateChange::Disconnected { cause, .. } => Some(cause),
        _ => None,
    })
}

#[test]
fn connections_15_reconnect_backoff_resets_after_the_handshake() {
    let mut harness = Bare::harness(1, &config(1));
    // The socket connects, but the handshake fails. This does not count as a success.
    harness.peer.script(ApiKey::ApiVersions, |_, _| Reply::Disconnect);
    harness.engine.wanted = vec![1];
    harness.advance(secs(6));
    assert_gaps(&harness.peer.connect_gaps(), &[50, 100, 200, 400, 800, 1000, 1000]);
    harness.peer.script(ApiKey::ApiVersions, |_, _| Reply::AsUsual);
    harness.run_until(secs(3), |h| h.engine.network.is_ready(1, h.now));
    harness.peer.connects.clear();
    for _ in 0..3 {
        harness.disconnect(1, "restart");
        let lost_at = harness.now;
        harness.run_until(secs(3), |h| h.engine.network.state(1) == ConnectionState::Disconnected);
        harness.run_until(secs(3), |h| h.engine.network.is_ready(1, h.now));
        assert_gaps(&[harness.now - lost_at], &[50]);
    }
}

/// Lets time pass, and returns the times between the starts of the attempts to connect.
fn attempt_gaps(
    harness: &mut crate::support::Harness<Bare>,
    time: std::time::Duration,
) -> Vec<std::time::Duration> {
    let end = harness.now + time;
    let mut starts = Vec::new();
    harness.engine.changes.clear();
    while harness.step(end) {
        if harness.engine.changes.drain(..).any(|change| change.change == StateChange::Connecting) {
            starts.push(harness.now);
        }
    }
    starts.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

#[test]
fn connections_15_setup_timeout_grows_after_failed_connects() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.script(ApiKey::ApiVersions, |_, _| Reply::Disconnect);
    harness.engine.wanted = vec![1];
    harness.advance(secs(6));
    // The host dies after many failed handshakes. The setup timeout still has its initial value.
    harness.peer.broker(1).reach = Reach::BlackHole;
    assert_gaps(&attempt_gaps(&mut harness, secs(150)), &[11_000, 21_000, 31_000, 31_000]);
    // After a successful connect the timeout is short again.
    harness.peer.broker(1).reach = Reach::Accepts;
    harness
        .run_until(secs(60), |h| h.engine.network.state(1) == ConnectionState::CheckingApiVersions);
    harness.peer.broker(1).reach = Reach::BlackHole;
    harness.advance(secs(2));
    assert_gaps(&attempt_gaps(&mut harness, secs(40)), &[21_000]);
}

#[test]
fn connections_15_setup_timeout_of_zero_grows_too() {
    let mut config = config(1);
    config.connection_setup_timeout = ms(0);
    config.reconnect_backoff = ms(0);
    let mut harness = Bare::harness(1, &config);
    harness.engine.wanted = vec![1];
    harness.advance(secs(1));
    assert!(harness.engine.network.is_ready(1, harness.now));
}

#[test]
fn connections_16_name_is_resolved_again_after_all_addresses() {
    let mut harness = three_addresses();
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    assert_eq!(tried(&harness), [address(1), address(2), address(3)]);
    assert_eq!(harness.peer.resolves.len(), 1);
    // Two refused connections, one successful one and a handshake, without backoff between the
    // addresses.
    assert_eq!(harness.now, crate::support::START + ms(4));

    harness.peer.add_address(1, address(3)).reach = Reach::Refuses;
    harness.disconnect(1, "gone");
    harness.peer.connects.clear();
    harness.peer.resolves.clear();
    harness.advance(secs(2));
    let passes = harness.peer.resolves.len();
    assert!(passes >= 3, "resolved again when all failed: {passes}");
    assert_eq!(tried(&harness).len(), 3 * passes);
}

#[test]
fn connections_16_address_of_a_lost_connection_is_tried_last() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.dns.insert("b1".to_owned(), Ok(vec![ip(1), ip(2)]));
    harness.peer.add_address(1, address(1));
    harness.peer.add_address(1, address(2));
    harness.engine.wanted = vec![1];
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    harness.disconnect(1, "restart");
    harness.run_until(secs(1), |h| !h.engine.network.is_ready(1, h.now));
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    assert_eq!(tried(&harness), [address(1), address(2)]);
    assert_eq!(harness.peer.resolves.len(), 2);
}

#[test]
fn connections_17_new_address_resets_the_connection_state() {
    let mut harness = Bare::connected(2, &config(1));
    let token = harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
    harness.peer.broker(1).silent = true;
    let mut moved = Peer::new(2);
    moved.cluster.brokers.insert(1, ("b9".to_owned(), 9092));
    harness.peer.add_broker(9);
    harness.peer.cluster = moved.cluster.clone();
    let now = harness.now;
    let mut pure = crate::support::Pure::new(2);
    pure.cluster = moved.cluster;
    pure.refresh();
    harness.engine.network.set_nodes(pure.metadata.cluster(), now);
    harness.poll();
    // The old socket is closed immediately, and its requests have failed. The other node is not
    // affected.
    assert_eq!(harness.peer.closes, [(now, Peer::address(1))]);
    let failed = harness
        .engine
        .completions
        .iter()
        .find(|completion| completion.token == token)
        .expect("failed");
    assert!(matches!(failed.result, Err(RequestFailure::Disconnected { .. })));
    assert!(harness.engine.network.is_ready(2, now));
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    assert_eq!(harness.peer.connects.last().map(|(_, address)| *address), Some(Peer::address(9)));
    // A node that is no longer in the metadata is removed.
    harness.engine.network.set_nodes(&named(1), harness.now);
    harness.poll();
    assert_eq!(harness.engine.network.state(2), ConnectionState::Disconnected);
    assert!(!harness.engine.network.ready(2, harness.now));
}

#[test]
fn connections_18_throttled_broker_is_not_selected() {
    let mut harness = Bare::connected(2, &config(1));
    let now = harness.now;
    harness.engine.network.throttle(1, secs(5), now);
    harness.engine.network.throttle(1, secs(1), now);
    assert!(!harness.engine.network.can_send(1, now) && !harness.engine.network.is_ready(1, now));
    assert_eq!(harness.engine.network.poll_delay(1, now), now + secs(5));
    for _ in 0..20 {
        assert_eq!(harness.engine.network.least_loaded_node(now).map(|found| found.node), Some(2));
    }
    harness.engine.network.throttle(2, secs(9), now);
    assert_eq!(harness.engine.network.least_loaded_node(now), None);
    assert!(!harness.engine.network.can_send(1, now + ms(4_999)));
    assert!(harness.engine.network.can_send(1, now + secs(5)));
}

#[test]
fn connections_18_throttle_time_of_a_response_delays_requests() {
    let mut peer = Peer::new(1);
    peer.script(ApiKey::DescribeCluster, |request, _| {
        request.respond(&DescribeClusterResponse::default())
    });
    let mut client = Client::connected(peer, &config(1));
    let deadline = client.harness.now + secs(5);
    let request = DescribeClusterRequest::default();
    let mut pending =
        client.handle.submit(Target::Node(1), request, deadline, RetryPolicy::never());
    client.harness.run_until(secs(1), |_| pending.try_take().is_some());
    client.harness.advance(secs(5));
    client.harness.peer.script(ApiKey::Metadata, |request, cluster| {
        let mut response = cluster.metadata(&request.decode());
        response.throttle_time_ms = 3_000;
        request.respond(&response)
    });
    client.harness.peer.requests.clear();
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(ms(10));
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(ms(2_980));
    assert_eq!(client.harness.peer.count(ApiKey::Metadata), 1);
    client.harness.advance(ms(20));
    assert_eq!(client.harness.peer.count(ApiKey::Metadata), 2);
}

#[test]
fn connections_19_timeout_fails_all_requests_in_order() {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.broker(1).silent = true;
    let sent_at = harness.now;
    let timeouts = [secs(20), secs(5), secs(30)];
    let tokens: Vec<RequestToken> = timeouts
        .iter()
        .map(|t| harness.engine.send(1, MetadataRequest::default(), *t, sent_at))
        .collect();
    harness.run_until(secs(60), |h| !h.engine.completions.is_empty());
    assert_eq!(harness.now, sent_at + secs(5), "the shortest timeout decides");
    let completions = &harness.engine.completions;
    assert_eq!(completions.iter().map(|completion| completion.token).collect::<Vec<_>>(), tokens);
    let timed_out: Vec<bool> = completions
        .iter()
        .map(|c| matches!(c.result, Err(RequestFailure::TimedOut { .. })))
        .collect();
    assert_eq!(timed_out, [false, true, false]);
    let text = completions[1].result.as_ref().expect_err("timed out").to_string();
    assert_eq!(text, "no answer from b1:9092 within 5s");
    assert_eq!(harness.peer.closes, [(harness.now, Peer::address(1))]);
    assert_eq!(last_cause(&harness), Some(DisconnectCause::RequestTimedOut));
    assert_eq!(harness.engine.network.in_flight(1), 0);
}

#[test]
fn connections_20_api_versions_falls_back_to_a_known_version() {
    let newest = ApiKey::ApiVersions.stable_versions().max;
    for (known, then) in [(VersionRange::new(0, 3), 3), (VersionRange::new(0, 0), 0)] {
        let mut harness = Bare::harness(1, &config(1));
        harness.peer.broker(1).api_versions = known;
        harness.engine.wanted = vec![1];
        harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
        let asked = harness.peer.asked(ApiKey::ApiVersions);
        assert_eq!(asked.iter().map(|request| request.version).collect::<Vec<_>>(), [newest, then]);
        assert_eq!(asked[0].connection, asked[1].connection);
        let first: ApiVersionsRequest = asked[0].decode();
        assert_eq!(
            (&*first.client_software_name, &*first.client_software_version),
            ("milena", env!("CARGO_PKG_VERSION"))
        );
        let versions = harness.engine.network.api_versions(1).expect("the broker has answered");
        assert_eq!(versions.versions(ApiKey::ApiVersions), Some(known));
    }
}

#[test]
fn connections_20_api_versions_0_if_the_broker_lists_none() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.script(ApiKey::ApiVersions, |request, _| {
        if request.version == 0 {
            return Reply::AsUsual;
        }
        let nothing = ApiVersionsResponse {
            error_code: milena_protocol::ErrorCode::UNSUPPORTED_VERSION,
            ..Default::default()
        };
        request.respond_in(0, &nothing)
    });
    harness.engine.wanted = vec![1];
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    let versions: Vec<i16> =
        harness.peer.asked(ApiKey::ApiVersions).iter().map(|request| request.version).collect();
    assert_eq!(versions.last(), Some(&0));
}

/// The versions of the ApiVersions requests so far.
fn asked_in(harness: &Harness<Bare>) -> Vec<i16> {
    harness.peer.asked(ApiKey::ApiVersions).iter().map(|request| request.version).collect()
}

#[test]
fn connections_20_version_0_is_tried_after_a_disconnect() {
    let newest = ApiKey::ApiVersions.stable_versions().max;
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.broker(1).api_versions = VersionRange::new(0, 0);
    harness.peer.script(ApiKey::ApiVersions, |request, _| match request.version {
        0 => Reply::AsUsual,
        _ => Reply::Disconnect,
    });
    harness.engine.wanted = vec![1];
    harness.run_until(ms(100), |h| h.engine.network.is_ready(1, h.now));
    harness.disconnect(1, "restart");
    harness.run_until(ms(100), |h| !h.engine.network.is_ready(1, h.now));
    harness.run_until(ms(100), |h| h.engine.network.is_ready(1, h.now));
    assert_eq!(asked_in(&harness), [newest, 0, 0]);
}

#[test]
fn connections_20_error_explains_disconnects_in_the_handshake() {
    let newest = ApiKey::ApiVersions.stable_versions().max;
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.script(ApiKey::ApiVersions, |_, _| Reply::Disconnect);
    harness.engine.wanted = vec![1];
    harness.run_until(secs(2), |h| h.peer.count(ApiKey::ApiVersions) == 5);
    // A broker that restarts also closes the connection. So the client tries the newest version
    // again.
    assert_eq!(asked_in(&harness), [newest, 0, newest, 0, newest]);
    assert_eq!(
        harness.engine.changes.iter().rev().find_map(NodeStateChange::failure).expect("it failed"),
        "cannot connect to b1:9092: no response to ApiVersions (connection reset by peer): is \
         this the listener of a Kafka broker without TLS?"
    );
}

#[test]
fn connections_22_unanswered_handshake_times_out() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.broker(1).silent = true;
    harness.engine.wanted = vec![1];
    harness.run_until(secs(60), |h| !h.peer.closes.is_empty());
    assert_eq!(harness.now, crate::support::START + ms(1) + secs(10));
    assert_eq!(last_cause(&harness), Some(DisconnectCause::SetupFailed));
    harness.peer.broker(1).silent = false;
    harness.run_until(secs(2), |h| h.engine.network.is_ready(1, h.now));
}

#[test]
fn connections_21_connected_broker_is_preferred() {
    for seed in 0..20 {
        let mut peer = Peer::new(3);
        peer.script(ApiKey::DescribeCluster, |request, _| {
            request.respond(&DescribeClusterResponse::default())
        });
        let mut client = Client::seeded(peer, &config(1), seed);
        client.harness.run_until(secs(1), |h| h.engine.metadata().version() > 0);
        // The client is connected to broker 1. Connections to brokers 2 and 3 hang.
        for node in [2, 3] {
            client.harness.peer.broker(node).reach = Reach::BlackHole;
        }
        let deadline = client.harness.now + secs(60);
        let ask = |node| {
            let request = DescribeClusterRequest::default();
            client.handle.submit(Target::Node(node), request, deadline, RetryPolicy::lost())
        };
        let mut pending = [ask(1), ask(2), ask(3)];
        client.harness.run_until(secs(1), |_| pending[0].try_take().is_some());
        client.harness.advance(secs(1));
        for node in [2, 3] {
            assert_eq!(client.harness.engine.network().state(node), ConnectionState::Connecting);
        }
        let asked_at = client.harness.now;
        let before = client.version();
        client.handle.metadata().request_update(RefreshReason::Requested);
        client.harness.run_until(ms(10), |h| h.engine.metadata().version() > before);
        assert_eq!(client.harness.now, asked_at + ms(1), "seed {seed}");
    }
}

#[test]
fn connections_21_metadata_request_prefers_responsive_brokers() {
    let mut harness = Bare::connected(3, &config(1));
    // Broker 1 has no request in flight, broker 2 has an old one, and broker 3 has two new ones.
    harness.peer.broker(2).silent = true;
    harness.engine.send(2, MetadataRequest::default(), secs(30), harness.now);
    harness.advance(secs(2));
    let now = harness.now;
    for _ in 0..2 {
        harness.engine.send(3, MetadataRequest::default(), secs(30), now);
    }
    let asks = |harness: &mut Harness<Bare>| {
        harness.engine.network.least_loaded_node(now).map(|found| found.node)
    };
    for _ in 0..10 {
        assert_eq!(asks(&mut harness), Some(1));
    }
    harness.engine.network.throttle(1, secs(60), now);
    for _ in 0..10 {
        assert_eq!(
            asks(&mut harness),
            Some(3),
            "the responsive broker, although it has more requests"
        );
    }
    // A request to the suspected broker would have to wait for its earlier responses.
    harness.engine.network.throttle(3, secs(60), now);
    assert_eq!(asks(&mut harness), None);
}

#[test]
fn connections_21_slow_connect_starts_a_parallel_one() {
    let mut harness = Bare::harness(2, &config(1));
    harness.peer.broker(1).reach = Reach::BlackHole;
    let now = harness.now;
    assert!(!harness.engine.network.ready(1, now));
    harness.poll();
    let found = harness.engine.network.least_loaded_node(now).expect("connecting");
    assert_eq!(
        (found.node, found.readiness, found.check_again_at),
        (1, NodeReadiness::Connecting, now + ms(5))
    );
    let found = harness.engine.network.least_loaded_node(now + ms(5)).expect("another");
    assert_eq!((found.node, found.readiness), (2, NodeReadiness::CanConnect));
}

fn address_of(n: usize) -> SocketAddr {
    address(u8::try_from(n).expect("a small number"))
}

/// Broker 1 with a host name that has several addresses. `reaches` says what happens at each one.
/// The last one is its real address.
fn behind(reaches: &[Reach]) -> Harness<Bare> {
    let mut harness = Bare::harness(1, &config(1));
    for (n, reach) in reaches.iter().enumerate() {
        harness.peer.add_address(1, address_of(n)).reach = *reach;
    }
    let addresses = (0..reaches.len()).map(|n| address_of(n).ip()).collect();
    harness.peer.dns.insert("b1".to_owned(), Ok(addresses));
    harness
}

#[test]
fn unhealthy_39_addresses_of_a_host_are_tried_in_parallel() {
    use Reach::{Accepts, BlackHole, Refuses};
    let races: [(&[Reach], u64); 5] = [
        (&[BlackHole, Accepts], 250),
        (&[BlackHole, BlackHole, Accepts], 500),
        (&[Refuses, Accepts], 0),
        (&[BlackHole, Refuses, Accepts], 250),
        (&[BlackHole, Accepts, Accepts], 250),
    ];
    for (reaches, waits) in races {
        let mut harness = behind(reaches);
        let began_at = harness.now;
        assert!(!harness.engine.network.ready(1, began_at));
        harness.run_until(secs(5), |h| h.engine.network.state(1) == ConnectionState::Ready);
        let took = harness.now - began_at;
        assert!(took >= ms(waits) && took <= ms(waits + 20), "{reaches:?}: {took:?}");
        // Only the connected socket remains, and it stays open.
        harness.advance(secs(60));
        assert_eq!(harness.engine.network.state(1), ConnectionState::Ready, "{reaches:?}");
        assert_eq!(harness.peer.connections_of(1).len(), 1, "{reaches:?}");
    }
}

#[test]
fn unhealthy_39_refused_address_does_not_stop_the_others() {
    let mut harness = behind(&[Reach::BlackHole, Reach::Refuses, Reach::BlackHole]);
    assert!(!harness.engine.network.ready(1, harness.now));
    harness.advance(ms(300));
    assert_eq!(tried(&harness), [address_of(0), address_of(1), address_of(2)]);
    assert_eq!(
        harness.peer.opening(),
        2,
        "the first connection may still succeed after the second was refused"
    );
}

#[test]
fn unhealthy_39_connect_race_ends_after_the_setup_timeout() {
    let mut harness = behind(&[Reach::BlackHole, Reach::BlackHole]);
    let began_at = harness.now;
    assert!(!harness.engine.network.ready(1, began_at));
    harness.run_until(secs(15), |h| h.engine.network.state(1) == ConnectionState::Disconnected);
    assert!(harness.now - began_at >= secs(8), "10 s, give or take the jitter");
    let attempts = harness.peer.connects.len() as u64;
    assert!(
        (9..=14).contains(&attempts),
        "both addresses, and then one of them each second: {attempts}"
    );
    // Later events of the other sockets are ignored.
    for connection in 1..=attempts {
        harness.schedule(ms(1), Event::Connected { connection: ConnectionId(connection) });
    }
    harness.advance(ms(10));
    assert_eq!(harness.engine.network.state(1), ConnectionState::Disconnected);
}

#[test]
fn unhealthy_39_returning_host_is_found_within_a_second() {
    for reaches in [&[Reach::BlackHole][..], &[Reach::BlackHole; 3]] {
        let mut harness = behind(reaches);
        assert!(!harness.engine.network.ready(1, harness.now));
        harness.advance(ms(6_400));
        // The first sockets continue, and one address is tried again. So a host that needs more
        // than a second to accept is also reached.
        assert_eq!(harness.peer.opening(), reaches.len() + 1);
        let tried_again: Vec<SocketAddr> = tried(&harness).split_off(reaches.len());
        assert!((5..=6).contains(&tried_again.len()), "{tried_again:?}");
        assert!(
            tried_again
                .iter()
                .enumerate()
                .all(|(n, address)| *address == tried(&harness)[n % reaches.len()])
        );
        for n in 0..reaches.len() {
            harness.peer.add_address(1, address_of(n)).reach = Reach::Accepts;
        }
        let came_back_at = harness.now;
        harness.run_until(secs(5), |h| h.engine.network.state(1) == ConnectionState::Ready);
        assert!(harness.now - came_back_at <= ms(1_020), "{:?}", harness.now - came_back_at);
        harness.advance(secs(60));
        assert_eq!(harness.engine.network.state(1), ConnectionState::Ready);
        assert_eq!(
            (harness.peer.connections_of(1).len(), harness.peer.opening()),
            (1, 0),
            "the others are closed"
        );
    }
}

#[test]
fn bootstrap_connection_is_used_until_a_broker_is_ready() {
    let mut peer = Peer::new(2);
    peer.script(ApiKey::DescribeCluster, |request, _| {
        request.respond(&DescribeClusterResponse::default())
    });
    let mut client = Client::connected(peer, &config(1));
    client.harness.advance(secs(1));
    client.handle.metadata().request_update(RefreshReason::Requested);
    client.harness.advance(secs(1));
    assert_eq!(client.harness.peer.connects.len(), 1, "both requests use the same connection");
    assert!(client.harness.peer.closes.is_empty());
    let deadline = client.harness.now + secs(5);
    let request = DescribeClusterRequest::default();
    let mut pending =
        client.handle.submit(Target::Node(2), request, deadline, RetryPolicy::never());
    client.harness.run_until(secs(1), |_| pending.try_take().is_some());
    assert_eq!(client.harness.peer.closes.len(), 1);
    assert_eq!(client.harness.peer.closes[0].1, Peer::address(1));
}

#[test]
fn idle_connection_is_closed_and_reopens_without_backoff() {
    let settings = ClientConfig { connections_max_idle: secs(60), ..config(1) };
    let mut harness = Bare::connected(1, &settings);
    harness.engine.wanted.clear();
    let used_at = harness.now;
    harness.run_until(secs(100), |h| !h.peer.closes.is_empty());
    assert_eq!(harness.now, used_at + secs(60));
    assert_eq!(last_cause(&harness), Some(DisconnectCause::Idle));
    assert!(!harness.engine.network.connection_failed(1, harness.now));
    harness.engine.wanted = vec![1];
    harness.run_until(ms(3), |h| h.engine.network.is_ready(1, h.now));
}

#[test]
fn response_out_of_order_closes_the_connection() {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.script(ApiKey::Metadata, |request, cluster| {
        let mut other = request.clone();
        other.correlation_id += 1;
        other.respond(&cluster.metadata(&request.decode()))
    });
    harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
    harness.run_until(secs(1), |h| !h.engine.completions.is_empty());
    let failure = harness.engine.completions[0].result.as_ref().expect_err("refused").to_string();
    assert!(failure.contains("correlation id"), "{failure}");
    assert_eq!(last_cause(&harness), Some(DisconnectCause::ProtocolViolation));
    assert_eq!(harness.peer.closes.len(), 1);
}

#[test]
fn connections_63_response_to_acks_0_leaves_the_connection_open() {
    let mut harness = Bare::connected(1, &config(1));
    // The fake brokers answer this request, although the client expects no response.
    harness.engine.send_unanswered(1, MetadataRequest::default(), harness.now);
    harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
    harness.run_until(secs(1), |h| h.engine.completions.len() == 2);
    harness.engine.send_unanswered(1, MetadataRequest::default(), harness.now);
    harness.advance(secs(1));
    assert!(harness.engine.completions.iter().all(|completion| completion.result.is_ok()));
    assert_eq!(last_cause(&harness), None);
}

#[test]
fn connections_64_field_of_a_later_version_names_the_release_that_it_needs() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.broker(1).max_versions.insert(ApiKey::Metadata as i16, 4);
    harness.engine.wanted = vec![1];
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    let request =
        MetadataRequest { include_topic_authorized_operations: true, ..MetadataRequest::default() };
    harness.engine.send(1, request, secs(30), harness.now);
    harness.poll();
    let failure =
        harness.engine.completions[0].result.as_ref().expect_err("no version").to_string();
    assert!(failure.contains("needs Kafka 2.3 or later"), "{failure}");
}

#[test]
fn unsupported_version_fails_only_that_request() {
    let mut harness = Bare::harness(1, &config(1));
    harness.peer.broker(1).max_versions.insert(ApiKey::Metadata as i16, 4);
    harness.engine.wanted = vec![1];
    harness.run_until(secs(1), |h| h.engine.network.is_ready(1, h.now));
    let request = ClientRequest {
        versions: VersionRange::new(9, 13),
        ..ClientRequest::new(MetadataRequest::default(), secs(30))
    };
    harness.engine.network.send(1, RequestOwner::Manager(0), request, harness.now).expect("taken");
    harness.poll();
    let failure =
        harness.engine.completions[0].result.as_ref().expect_err("no version").to_string();
    assert!(
        failure.ends_with(
            "needs Kafka 2.4 or later (the broker has versions 0-4, and the request needs 9-13)"
        ),
        "{failure}"
    );
    assert!(harness.engine.network.is_ready(1, harness.now));
}

#[test]
fn request_without_a_response_completes_when_written() {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.broker(1).silent = true;
    let token = harness.engine.send_unanswered(1, MetadataRequest::default(), harness.now);
    harness.run_until(ms(1), |h| !h.engine.completions.is_empty());
    let completion = &harness.engine.completions[0];
    assert_eq!(completion.token, token);
    assert!(completion.result.as_ref().is_ok_and(|response| response.body.is_empty()));
    assert_eq!(harness.engine.network.in_flight(1), 0);
}

/// Tries all sequences of five requests with and without a response. The first response is late, or
/// never comes. Only a request that the socket has not taken may fail, because the producer would
/// send it again.
#[test]
fn unhealthy_71_acks_0_request_succeeds_when_the_requests_before_it_have_ended() {
    for pattern in 0..32_u32 {
        for reply in [Reply::AsUsual, Reply::Disconnect, Reply::Nothing] {
            let mut harness = Bare::connected(1, &config(1));
            let refuses_later_writes = matches!(reply, Reply::Disconnect);
            let mut late = Some(Reply::After(secs(1), Box::new(reply)));
            harness
                .peer
                .script(ApiKey::Metadata, move |_, _| late.take().unwrap_or(Reply::Nothing));
            harness.peer.script(ApiKey::ListGroups, |_, _| Reply::Nothing);
            let mut written = Vec::new();
            for place in 0..5 {
                if pattern & (1 << place) == 0 {
                    written.push(harness.engine.send_unanswered(
                        1,
                        ListGroupsRequest::default(),
                        harness.now,
                    ));
                } else {
                    harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
                }
            }

            harness.advance(ms(900));
            let before_first_response = pattern.trailing_zeros().min(5) as usize;
            assert_eq!(harness.engine.completions.len(), before_first_response, "{pattern:05b}");

            if refuses_later_writes {
                written.truncate(before_first_response);
            }
            harness.run_until(secs(40), |h| h.engine.completions.len() == 5);
            let completions = harness.engine.completions.iter();
            let succeeded = completions.filter(|c| written.contains(&c.token) && c.result.is_ok());
            assert_eq!(succeeded.map(|c| c.token).collect::<Vec<_>>(), written, "{pattern:05b}");
        }
    }
}

#[test]
fn late_events_of_a_closed_connection_are_ignored() {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.latency = ms(100);
    harness.engine.send(1, MetadataRequest::default(), ms(50), harness.now);
    harness.advance(ms(80));
    assert_eq!(harness.engine.completions.len(), 1);
    // The response arrives 50 ms after the connection was closed.
    harness.advance(secs(1));
    assert_eq!(harness.engine.completions.len(), 1);
    assert!(harness.engine.network.is_ready(1, harness.now));
}

#[test]
fn requests_in_flight_are_limited() {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.broker(1).silent = true;
    for _ in 0..harness.engine.network.in_flight_limit() {
        harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
    }
    assert!(!harness.engine.network.can_send(1, harness.now));
    assert!(harness.engine.network.is_ready(1, harness.now));
    assert_eq!(harness.engine.network.in_flight(1), 5);
    harness.advance(secs(3));
    assert_eq!(harness.engine.network.oldest_wait(1, harness.now), Some(secs(3)));
}

#[test]
fn field_25_handshake_with_too_many_elements_is_refused() {
    let mut peer = Peer::new(1);
    let api_keys = vec![Default::default(); 70_000];
    let response = ApiVersionsResponse { api_keys, ..Default::default() };
    peer.script(ApiKey::ApiVersions, move |request, _| request.respond(&response));
    let error =
        Client::new(peer, &config(1)).wait("t", None, ms(20)).0.expect_err("refused").to_string();
    assert!(error.contains("70000 elements"), "{error}");
}

#[test]
fn field_25_limit_of_elements_follows_the_limit_of_bytes() {
    for (max_response_size, is_accepted) in [(32 << 20, false), (33 << 20, true)] {
        let mut peer = Peer::new(1);
        peer.cluster.create("t", &[1]).partitions[0].replicas = vec![1; 1 << 20];
        let mut client = Client::new(peer, &ClientConfig { max_response_size, ..config(1) });
        let (outcome, _) = client.wait("t", None, ms(20));
        assert_eq!(outcome.is_ok(), is_accepted, "{outcome:?}");
    }
}
