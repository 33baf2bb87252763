//! Requests that a broker delays on purpose (long polls). They must not delay other requests or
//! make the broker suspected.

use std::time::Duration;

use milena_core::network::{ClientRequest, Lane, RequestOwner, StateChange};
use milena_protocol::ApiKey;
use milena_protocol::messages::{FetchRequest, FetchResponse, MetadataRequest};

use crate::support::{Bare, Harness, Reply, config, ms, secs};

/// A client with both connections to a broker that delays each fetch response by `delay`.
fn connected(delay: Duration) -> Harness<Bare> {
    let mut harness = Bare::connected(1, &config(1));
    harness.peer.script(ApiKey::Fetch, move |request, _| {
        Reply::After(delay, Box::new(request.respond(&FetchResponse::default())))
    });
    harness.engine.network.ready((1, Lane::Fetch), harness.now);
    harness.run_until(secs(1), |h| h.engine.network.is_ready((1, Lane::Fetch), h.now));
    harness
}

/// Sends a fetch that the broker may delay by `may_wait`.
fn fetch(harness: &mut Harness<Bare>, may_wait: Duration) {
    let request =
        ClientRequest { may_wait, ..ClientRequest::new(FetchRequest::default(), secs(30)) };
    let node = (1, Lane::Fetch);
    harness
        .engine
        .network
        .send(node, RequestOwner::Manager(0), request, harness.now)
        .expect("a free connection");
    harness.poll();
}

fn suspicions(harness: &Harness<Bare>) -> usize {
    let changes = harness.engine.changes.iter();
    changes.filter(|change| matches!(change.change, StateChange::Unresponsive { .. })).count()
}

#[test]
fn long_poll_does_not_delay_the_main_connection() {
    let mut harness = connected(secs(5));
    fetch(&mut harness, secs(5));
    let answered = harness.engine.send(1, MetadataRequest::default(), secs(30), harness.now);
    harness.advance(ms(10));
    assert!(
        matches!(&harness.engine.completions[..], [completion] if completion.token == answered)
    );
    assert_eq!(harness.peer.connects.len(), 2);
}

#[test]
fn broker_is_not_suspected_during_a_long_poll() {
    let mut harness = connected(secs(5));
    for _ in 0..3 {
        fetch(&mut harness, secs(5));
        harness.advance(secs(6));
    }
    assert_eq!((harness.engine.completions.len(), suspicions(&harness)), (3, 0));
}

/// Earlier long polls must not make the client believe that the broker is slow.
#[test]
fn broker_is_suspected_after_the_long_poll_timeout() {
    let mut harness = connected(secs(5));
    fetch(&mut harness, secs(5));
    harness.advance(secs(6));
    harness.peer.broker(1).silent = true;
    fetch(&mut harness, secs(2));
    harness.advance(ms(2_400));
    assert!(!harness.engine.network.is_unresponsive(1));
    harness.advance(ms(200));
    assert!(harness.engine.network.is_unresponsive(1), "500 ms after it should have answered");
}

#[test]
fn node_with_a_new_address_loses_both_connections() {
    let mut harness = connected(ms(0));
    let cluster = crate::support::named(2);
    harness.engine.network.set_nodes(&cluster, harness.now);
    assert!(harness.engine.network.is_ready((1, Lane::Fetch), harness.now), "nothing has changed");
    let mut moved = crate::support::FakeCluster::new(1);
    moved.brokers.insert(1, ("b2".to_owned(), 9092));
    let mut pure = crate::support::Pure::new(1);
    pure.cluster = moved;
    pure.refresh();
    harness.engine.network.set_nodes(pure.metadata.cluster(), harness.now);
    for lane in [Lane::Main, Lane::Fetch] {
        assert!(!harness.engine.network.is_ready((1, lane), harness.now), "{lane:?}");
    }
    harness.poll();
    assert_eq!(harness.peer.closes.len(), 2);
}

/// Its host may have died without a reset, and only the main connection would show that.
#[test]
fn field_13_unused_connection_does_not_prevent_a_rebootstrap() {
    let mut harness = connected(ms(10));
    harness.engine.wanted.clear();
    harness.engine.network.close(1, "for the test", harness.now);
    harness.advance(secs(29));
    assert!(harness.engine.network.any_connected(harness.now));
    harness.advance(secs(2));
    assert!(harness.engine.network.is_ready((1, Lane::Fetch), harness.now));
    assert!(!harness.engine.network.any_connected(harness.now));
}
