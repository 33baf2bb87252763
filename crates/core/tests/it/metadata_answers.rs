//! Which responses may end a caller's wait: metadata_74 and metadata_75.

use std::task::Poll;

use milena_core::error::{Error, ErrorKind};
use milena_core::metadata::{MetadataError, MetadataWait, PlannedRequest, RefreshReason};
use milena_protocol::messages::{MetadataRequest, MetadataResponse};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Client, METADATA_VERSION, Peer, Pure, Reply, config, ms, secs};

/// Sends the next request, and returns it with the response that the cluster gives now.
fn send_request(pure: &mut Pure) -> (PlannedRequest, MetadataResponse) {
    pure.metadata.poll(pure.now);
    pure.now = pure.now.max(pure.metadata.next_update_at());
    let planned = pure.metadata.next_request(pure.now).expect("a request is due");
    let response = pure.cluster.metadata(&planned.request);
    (planned, response)
}

fn receive(pure: &mut Pure, (planned, response): &(PlannedRequest, MetadataResponse)) {
    pure.metadata.handle_response(planned, response, METADATA_VERSION, pure.now);
}

/// A client that was denied `t`, with a request in flight that is denied too. Then the ACL is
/// granted.
fn granted_during_a_request() -> (Pure, (PlannedRequest, MetadataResponse)) {
    let mut pure = Pure::with_topic(1, "t", &[1]);
    pure.cluster.topic("t").error = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh();

    pure.metadata.request_update(RefreshReason::Requested);
    let in_flight = send_request(&mut pure);
    pure.cluster.topic("t").error = ErrorCode::NONE;
    (pure, in_flight)
}

#[test]
fn metadata_74_response_to_an_earlier_request_refuses_no_call() {
    let (mut pure, earlier) = granted_during_a_request();
    let handle = pure.metadata.handle();
    let mut wait = MetadataWait::new("t", None, pure.now + secs(60));
    assert_eq!(wait.poll(&handle, pure.now), Poll::Pending);

    receive(&mut pure, &earlier);
    assert_eq!(wait.poll(&handle, pure.now), Poll::Pending);
    pure.refresh();
    assert_eq!(wait.poll(&handle, pure.now), Poll::Ready(Ok(())));
}

#[test]
fn metadata_74_earlier_request_that_returns_last_does_not_undo_a_later_one() {
    let (mut pure, earlier) = granted_during_a_request();
    let handle = pure.metadata.handle();

    // The new topic causes a second request at once, which takes `t` along.
    for topic in ["t", "new"] {
        handle.want_topic(topic);
    }
    let later = send_request(&mut pure);
    receive(&mut pure, &later);
    receive(&mut pure, &earlier);

    assert!(pure.metadata.cluster().topic("t").is_some());
    assert_eq!(handle.view().topic_errors.get("t"), None);
}

#[test]
fn metadata_74_timeout_does_not_have_the_kind_of_an_earlier_error() {
    let (mut pure, _never_answered) = granted_during_a_request();
    let handle = pure.metadata.handle();
    let mut kind_after = |max_block| {
        let mut wait = MetadataWait::new("t", None, pure.now + max_block);
        let _pending = wait.poll(&handle, pure.now);
        pure.now += max_block;
        let Poll::Ready(Err(error)) = wait.poll(&handle, pure.now) else { panic!("no timeout") };
        Error::of_metadata(&error, &handle.view()).kind()
    };

    assert_eq!(kind_after(ms(300)), ErrorKind::Timeout);
    assert_eq!(kind_after(ms(0)), ErrorKind::NotAuthorized, "such a call has no other source");
}

/// A client of three brokers that knows `t` with one partition, and has been idle for a while.
fn client_with_topic() -> Client {
    let mut peer = Peer::new(3);
    peer.cluster.create("t", &[1]);
    let mut client = Client::connected(peer, &config(1));
    assert_eq!(client.wait("t", None, secs(60)).0, Ok(()));
    client.harness.advance(secs(10));
    client
}

#[test]
fn metadata_75_one_lagging_broker_refuses_no_partition() {
    for lagging in 1..=3 {
        let mut client = client_with_topic();
        let peer = &mut client.harness.peer;
        let old = peer.cluster.clone();
        let added = peer.cluster.topic("t").partitions[0].clone();
        peer.cluster.topic("t").partitions.push(added);
        peer.script(ApiKey::Metadata, move |request, _| {
            if request.broker != lagging {
                return Reply::AsUsual;
            }
            request.respond(&old.metadata(&request.decode::<MetadataRequest>()))
        });

        assert_eq!(client.wait("t", Some(1), secs(60)).0, Ok(()), "broker {lagging} lags");
    }
}

/// The later calls have the longest backoff, and must still find a second broker.
#[test]
fn metadata_75_missing_partition_is_refused_within_a_few_seconds() {
    let mut client = client_with_topic();
    for call in 0..20 {
        let (outcome, took) = client.wait("t", Some(1), secs(60));
        assert!(matches!(outcome, Err(MetadataError::PartitionOutOfRange { .. })), "{outcome:?}");
        assert!(took < secs(4), "call {call} has taken {took:?}");
    }
}

#[test]
fn metadata_75_timeout_names_the_missing_partition() {
    let mut client = client_with_topic();
    let (outcome, took) = client.wait("t", Some(1), ms(50));

    assert_eq!(took, ms(50));
    assert_eq!(
        outcome.expect_err("one response has lacked it").to_string(),
        "partition 1 of topic `t` is not among its known partitions [0, 1) after 50 ms: the \
         refresh has not ended yet"
    );
}
