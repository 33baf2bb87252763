//! Tests of metadata: docs/dev/behaviours/client.md, metadata_01 to metadata_14.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use milena_core::cluster::Node;
use milena_core::config::ClientConfig;
use milena_core::metadata::{
    LeaderHint, MetadataError, MetadataWait, RefreshReason, UpdateOutcome,
};
use milena_core::time::Instant;
use milena_protocol::messages::{MetadataRequest, MetadataResponse};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{
    Client, METADATA_VERSION, Peer, PeerRequest, Pure, Reach, Reply, START, assert_gaps, config,
    ms, secs,
};

/// The topics in a metadata request.
fn names(request: &PeerRequest) -> Vec<String> {
    let topics = request.decode::<MetadataRequest>().topics.expect("no request for all topics");
    topics.into_iter().filter_map(|topic| topic.name).collect()
}

#[test]
fn metadata_01_bootstrap_cluster_is_refreshed_at_once() {
    let mut client = Client::new(Peer::new(3), &config(3));
    client.harness.peer.cluster.create("t", &[1]);
    client.handle.metadata().want_topic("t");
    let (outcome, took) = client.wait("t", None, secs(60));
    assert_eq!(outcome, Ok(()));
    // One round trip each for connecting, ApiVersions and Metadata, without a backoff.
    assert_eq!(took, ms(3));
    assert_eq!(client.harness.peer.count(ApiKey::Metadata), 1);
    assert!(!client.cluster().is_bootstrap());
    assert_eq!(client.cluster().nodes().count(), 3);
}

#[test]
fn metadata_02_failed_refresh_backs_off() {
    let mut peer = Peer::new(1);
    peer.cluster.error = ErrorCode::UNKNOWN_SERVER_ERROR;
    let mut client = Client::new(peer, &config(1));
    client.harness.advance(secs(6));
    assert_gaps(&client.harness.peer.gaps(ApiKey::Metadata), &[100, 200, 400, 800, 1000, 1000]);
    assert_eq!(client.version(), 0);
}

#[test]
fn metadata_02_response_without_changes_backs_off() {
    let mut peer = Peer::new(2);
    peer.cluster.create("t", &[1]);
    let mut client = Client::connected(peer, &config(2));
    assert_eq!(client.wait("t", None, secs(1)).0, Ok(()));
    client.harness.advance(secs(5));
    client.harness.peer.requests.clear();
    let demand = |client: &mut Client, time| {
        let end = client.harness.now + time;
        while client.harness.now < end {
            client.handle.metadata().request_update(RefreshReason::Requested);
            client.harness.advance(ms(10));
        }
    };
    demand(&mut client, secs(6));
    assert_gaps(&client.harness.peer.gaps(ApiKey::Metadata), &[100, 200, 400, 800, 1000, 1000]);
    // A new leader resets the backoff to its minimum.
    client.harness.peer.cluster.move_leader("t", 0, 2);
    demand(&mut client, secs(2));
    assert_eq!(client.cluster().partition("t", 0).and_then(|p| p.leader), Some(2));
    client.harness.peer.requests.clear();
    client.harness.peer.cluster.move_leader("t", 0, 1);
    demand(&mut client, secs(3));
    assert_gaps(&client.harness.peer.gaps(ApiKey::Metadata), &[100, 100, 200, 400]);
}

#[test]
fn metadata_03_new_topic_bypasses_the_backoff() {
    let mut peer = Peer::new(1);
    for topic in ["a", "b"] {
        peer.cluster.create(topic, &[1]);
    }
    let mut client = Client::new(peer, &config(1));
    client.handle.metadata().want_topic("a");
    assert_eq!(client.wait("a", None, secs(1)).0, Ok(()));
    // The last full refresh was just now, so another full one would have to wait for 100 ms.
    let (outcome, took) = client.wait("b", None, secs(60));
    assert_eq!((outcome, took), (Ok(()), ms(1)));
    let asked = client.harness.peer.asked(ApiKey::Metadata);
    assert_eq!(asked.iter().map(names).collect::<Vec<_>>(), [vec!["a"], vec!["b"]]);
    let reports = client.handle.metadata().take_refreshes();
    assert_eq!(
        reports.iter().map(|r| (r.partial, r.reason)).collect::<Vec<_>>(),
        [(false, RefreshReason::Bootstrap), (true, RefreshReason::NewTopic)]
    );
    // metadata.max.age.ms starts with the full refresh, not with the partial one.
    let full_at = asked[0].at + ms(1);
    client.harness.advance(secs(200));
    for topic in ["a", "b"] {
        client.cluster().topic(topic).expect("known").touch(client.harness.now);
    }
    client.harness.advance(secs(101));
    let third = &client.harness.peer.asked(ApiKey::Metadata)[2];
    assert_eq!(
        (third.at, names(third)),
        (full_at + secs(300), vec!["a".to_owned(), "b".to_owned()])
    );
}

#[test]
fn metadata_04_response_to_an_older_request_does_not_count() {
    for demanded_meanwhile in [false, true] {
        let mut client = Client::connected(Peer::new(1), &config(1));
        client.harness.advance(secs(2));
        client.harness.peer.broker(1).delay = ms(50);
        client.harness.peer.requests.clear();
        client.handle.metadata().request_update(RefreshReason::Requested);
        client.harness.advance(ms(20));
        assert_eq!(client.harness.peer.count(ApiKey::Metadata), 1, "the first is under way");
        if demanded_meanwhile {
            client.handle.metadata().request_update(RefreshReason::UnknownLeader);
        }
        client.harness.advance(secs(5));
        let expected = if demanded_meanwhile { 2 } else { 1 };
        assert_eq!(client.harness.peer.count(ApiKey::Metadata), expected);
        assert!(!client.harness.engine.metadata().update_requested());
    }
}

#[test]
fn metadata_05_lower_epoch_is_rejected_until_it_is_repeated() {
    let mut pure = Pure::with_topic(3, "t", &[1]);
    pure.cluster.partition("t", 0).epoch = 5;
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (Some(1), Some(5)));
    // A broker that lags behind returns an older leader. The client requests the topic again after
    // each such response.
    pure.cluster.partition("t", 0).leader = 2;
    pure.cluster.partition("t", 0).epoch = 4;
    pure.metadata.request_update(RefreshReason::Requested);
    for _ in 0..4 {
        pure.refresh();
        assert_eq!(pure.leader("t", 0), (Some(1), Some(5)));
    }
    // All responses have the older epoch, because the cluster was restored from a backup.
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (Some(2), Some(4)));
}

#[test]
fn metadata_05_current_epoch_resets_the_count_of_older_ones() {
    let mut pure = Pure::with_topic(3, "t", &[1]);
    for (leader, epoch) in [(1, 5), (2, 4), (2, 4), (1, 5), (2, 4), (2, 4), (2, 4), (2, 4)] {
        pure.cluster.partition("t", 0).leader = leader;
        pure.cluster.partition("t", 0).epoch = epoch;
        pure.metadata.request_update(RefreshReason::Requested);
        pure.refresh();
        assert_eq!(pure.leader("t", 0), (Some(1), Some(5)));
    }
}

#[test]
fn metadata_05_lower_epoch_is_accepted_with_a_new_topic_id() {
    let mut pure = Pure::with_topic(3, "t", &[1]);
    pure.cluster.partition("t", 0).epoch = 5;
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh();
    let id = pure.cluster.create("t", &[2]).id;
    pure.metadata.request_update(RefreshReason::Stale(ErrorCode::UNKNOWN_TOPIC_ID));
    pure.refresh();
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (Some(2), Some(0)));
    assert_eq!(pure.metadata.cluster().topic_id("t"), Some(id));
    assert_eq!(pure.metadata.cluster().topic_name(id).map(|name| &**name), Some("t"));
}

/// The broker lags behind: it has a topic of this name that was deleted before the client started.
#[test]
fn metadata_05_unknown_topic_id_needs_a_second_response() {
    let mut pure = Pure::with_topic(3, "t", &[1]);
    let current = pure.cluster.topic("t").id;
    let stale = pure.cluster.create("t", &[1]).id;
    for id in [stale, current, stale, current] {
        pure.cluster.topic("t").id = id;
        pure.metadata.request_update(RefreshReason::Requested);
        pure.refresh();
        assert_eq!(pure.metadata.cluster().topic_id("t"), Some(current));
    }
}

#[test]
fn metadata_05_former_topic_id_is_rejected_until_it_is_repeated() {
    for responses_without_topic in [0, 2] {
        let mut pure = Pure::with_topic(3, "t", &[1]);
        let next_id = |pure: &mut Pure| {
            pure.metadata.request_update(RefreshReason::Stale(ErrorCode::UNKNOWN_TOPIC_ID));
            pure.refresh();
            pure.metadata.cluster().topic_id("t")
        };
        let old = pure.cluster.topics.remove("t").expect("created").id;
        for _ in 0..responses_without_topic {
            next_id(&mut pure);
        }
        let new = pure.cluster.create("t", &[2]).id;
        next_id(&mut pure);
        for id in [new, old, old, new, old, old, old, old] {
            pure.cluster.topic("t").id = id;
            assert_eq!(next_id(&mut pure), Some(new));
        }
        assert_eq!(next_id(&mut pure), Some(old));
    }
}

#[test]
fn metadata_05_below_version_9_epochs_are_ignored() {
    let mut pure = Pure::with_topic(3, "t", &[1]);
    pure.cluster.partition("t", 0).leader = 1;
    pure.cluster.partition("t", 0).epoch = 5;
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh_in(8);
    assert_eq!(pure.leader("t", 0), (Some(1), None));
    pure.cluster.partition("t", 0).leader = 2;
    pure.cluster.partition("t", 0).epoch = 4;
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh_in(8);
    assert_eq!(
        pure.leader("t", 0),
        (Some(2), None),
        "nothing to compare with: the latest answer counts"
    );
}

#[test]
fn metadata_06_newer_epoch_invalidates_the_leader() {
    let mut pure = Pure::with_topic(2, "t", &[1, 1]);
    assert!(!pure.metadata.last_seen_epoch_newer("t", 0, 0), "not newer");
    assert!(!pure.metadata.last_seen_epoch_newer("t", 9, 1), "not cached");
    assert!(!pure.metadata.update_requested());
    assert!(pure.metadata.last_seen_epoch_newer("t", 0, 3));
    assert_eq!((pure.leader("t", 0), pure.leader("t", 1)), ((None, Some(3)), (Some(1), Some(0))));
    assert!(pure.metadata.update_requested());
    assert_eq!(pure.metadata.cluster().topic("t").expect("known").available, [1]);
    // A response that is older than the seen epoch does not bring the old leader back.
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (None, Some(3)));
    pure.cluster.partition("t", 0).leader = 2;
    pure.cluster.partition("t", 0).epoch = 3;
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (Some(2), Some(3)));
}

#[test]
fn metadata_07_leader_hint_needs_a_newer_epoch_and_known_node() {
    let mut pure = Pure::with_topic(2, "t", &[1]);
    let node = |id| Node { id, host: format!("b{id}").into(), port: 9092, rack: None };
    let hint = |leader_id, leader_epoch| LeaderHint { leader_id, leader_epoch };
    for (partition, hint) in
        [(0, hint(2, 0)), (0, hint(2, -1)), (0, hint(7, 1)), (0, hint(-1, 1)), (4, hint(2, 1))]
    {
        assert!(!pure.metadata.apply_leader_hint("t", partition, hint, &[]), "{hint:?}");
    }
    assert!(!pure.metadata.apply_leader_hint("other", 0, hint(2, 1), &[]));
    assert_eq!(pure.leader("t", 0), (Some(1), Some(0)));

    assert!(pure.metadata.apply_leader_hint("t", 0, hint(2, 1), &[]));
    assert_eq!(pure.leader("t", 0), (Some(2), Some(1)));
    // A node that only the leader hint contains is now known.
    assert!(pure.metadata.apply_leader_hint("t", 0, hint(7, 2), &[node(7)]));
    assert_eq!(
        pure.metadata.cluster().leader("t", 0).map(ToString::to_string),
        Some("b7:9092".to_owned())
    );
    assert!(!pure.metadata.update_requested(), "no round trip for it");
    // Callers see the new leader after the next turn, and an outdated response does not change it.
    let handle = pure.metadata.handle();
    assert_eq!(handle.view().cluster.partition("t", 0).and_then(|p| p.leader), Some(1));
    pure.metadata.publish_changes();
    assert_eq!(handle.view().cluster.partition("t", 0).and_then(|p| p.leader), Some(7));
    pure.cluster.brokers.insert(7, ("b7".to_owned(), 9092));
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh();
    assert_eq!(pure.leader("t", 0), (Some(7), Some(2)));
}

#[test]
fn metadata_08_partition_error_causes_a_refresh() {
    let mut pure = Pure::new(2);
    pure.cluster.create("t", &[1, -1]).partitions[1].error = ErrorCode::LEADER_NOT_AVAILABLE;
    pure.cluster.create("u", &[1]);
    for topic in ["t", "u"] {
        pure.metadata.handle().want_topic(topic);
    }
    pure.refresh();
    assert_eq!(pure.leader("t", 1), (None, Some(0)));
    // After the backoff, and only for that topic.
    let next = pure.metadata.next_update_at();
    assert!(next - pure.now >= ms(80) && next - pure.now <= ms(120));
    let planned = pure.metadata.next_request(next).expect("due");
    assert_eq!(planned.topics.as_deref(), Some(&["t".into()][..]));
    assert_eq!(planned.reason, RefreshReason::ResponseError(ErrorCode::LEADER_NOT_AVAILABLE));
    pure.cluster.topic("t").partitions[1].error = ErrorCode::NONE;
    pure.cluster.move_leader("t", 1, 2);
    let response = pure.cluster.metadata(&planned.request);
    pure.metadata.handle_response(&planned, &response, METADATA_VERSION, next);
    assert_eq!(pure.leader("t", 1), (Some(2), Some(1)));
    assert_eq!(
        pure.metadata.next_update_at(),
        START + secs(300),
        "nothing is left to ask but the periodic refresh"
    );
}

#[test]
fn metadata_08_topic_error_ends_only_waits_for_that_topic() {
    let mut peer = Peer::new(1);
    peer.cluster.create("mine", &[1]);
    peer.cluster.create("secret", &[1]).error = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    peer.cluster.create("b@d", &[1]).error = ErrorCode::INVALID_TOPIC_EXCEPTION;
    let mut client = Client::connected(peer, &config(1));
    let (outcome, _) = client.wait("secret", None, secs(60));
    assert_eq!(outcome, Err(MetadataError::TopicAuthorization { topic: "secret".into() }));
    // A caller that does not wait gets the last error.
    let last_error = |topic, partition| {
        let wait = MetadataWait::new(topic, partition, client.harness.now);
        wait.last_error(client.handle.metadata(), client.harness.now)
    };
    assert_eq!(last_error("secret", None), outcome.err());
    assert_eq!(last_error("mine", None), None);
    let (outcome, _) = client.wait("b@d", None, secs(60));
    assert_eq!(outcome, Err(MetadataError::InvalidTopic { topic: "b@d".into() }));
    assert_eq!(client.wait("mine", None, secs(60)).0, Ok(()));
    let cluster = client.cluster();
    assert!(cluster.unauthorized_topics().map(|name| &**name).eq(["secret"]));
    assert!(cluster.invalid_topics().map(|name| &**name).eq(["b@d"]));
    // After access was granted, a new wait does not fail with the old error.
    client.harness.peer.cluster.topic("secret").error = ErrorCode::NONE;
    assert_eq!(client.wait("secret", None, secs(60)).0, Ok(()));
    assert_eq!(client.cluster().unauthorized_topics().count(), 0);
}

#[test]
fn metadata_08_fatal_error_ends_all_waits() {
    let mut pure = Pure::with_topic(1, "t", &[1]);
    let handle = pure.metadata.handle();
    let deadline = pure.now + secs(60);
    let mut waits = ["a", "b"].map(|topic| MetadataWait::new(topic, None, deadline));
    let mut listeners = [handle.listen(), handle.listen()].map(Box::pin);
    for wait in &mut waits {
        assert_eq!(wait.poll(&handle, pure.now), Poll::Pending);
    }
    pure.metadata.fail_fatally("authentication failed");
    let mut cx = Context::from_waker(Waker::noop());
    for (wait, listener) in waits.iter_mut().zip(&mut listeners) {
        assert_eq!(listener.as_mut().poll(&mut cx), Poll::Ready(()));
        let outcome = wait.poll(&handle, pure.now);
        assert_eq!(outcome, Poll::Ready(Err(MetadataError::Fatal("authentication failed".into()))));
    }
    // Known topics are still available, and the next success clears the error.
    assert_eq!(MetadataWait::new("t", None, deadline).poll(&handle, pure.now), Poll::Ready(Ok(())));
    pure.refresh();
    assert!(handle.view().fatal.is_none());
}

#[test]
fn metadata_09_leader_missing_in_the_broker_list_is_ignored() {
    let mut pure = Pure::with_topic(2, "t", &[2, 1]);
    pure.cluster.create("u", &[2]);
    pure.metadata.handle().want_topic("u");
    pure.refresh();
    assert_eq!(pure.metadata.cluster().partitions_by_node(2).count(), 2);
    // Broker 2 leaves. The response contains only one topic, but the other one is affected too.
    pure.cluster.brokers.remove(&2);
    pure.metadata.add_topic(&"t".into(), pure.now);
    pure.refresh();
    for topic in ["t", "u"] {
        assert_eq!(pure.leader(topic, 0).0, None);
        assert!(pure.metadata.cluster().leader(topic, 0).is_none());
    }
    assert_eq!(pure.metadata.cluster().topic("t").expect("known").available, [1]);
    assert_eq!(pure.metadata.cluster().partitions_by_node(2).count(), 0);
    // The brokers stay the same, but a response has an unknown leader.
    pure.cluster.move_leader("t", 1, 7);
    pure.metadata.add_topic(&"t".into(), pure.now);
    pure.refresh();
    assert_eq!(pure.leader("t", 1), (None, Some(1)));
    assert!(pure.metadata.next_update_at() < pure.now + secs(2), "asked again");
}

#[test]
fn metadata_15_response_without_brokers_is_a_failed_refresh() {
    let mut pure = Pure::with_topic(2, "t", &[2]);
    pure.metadata.request_update(RefreshReason::Requested);
    let before = pure.metadata.version();
    let next = pure.metadata.next_update_at();
    let planned = pure.metadata.next_request(next).expect("due");
    let outcome = pure.metadata.handle_response(
        &planned,
        &MetadataResponse::default(),
        METADATA_VERSION,
        next,
    );
    assert_eq!(outcome, UpdateOutcome::Failed);
    assert_eq!((pure.metadata.version(), pure.leader("t", 0)), (before, (Some(2), Some(0))));
    assert!(pure.metadata.update_requested(), "the need is still there");
    assert!(pure.metadata.next_update_at() >= next + ms(80), "after a backoff");
    let failure = pure.metadata.handle().view().last_failure.clone().expect("a reason");
    assert!(failure.contains("contains no brokers"), "{failure}");
    // Brokers that cannot be reached do not help either.
    let planned = pure.metadata.next_request(next + secs(1)).expect("due");
    let mut response = pure.cluster.metadata(&planned.request);
    response.brokers.iter_mut().for_each(|broker| broker.port = -1);
    let outcome =
        pure.metadata.handle_response(&planned, &response, METADATA_VERSION, next + secs(1));
    assert_eq!((outcome, pure.leader("t", 0)), (UpdateOutcome::Failed, (Some(2), Some(0))));
}

#[test]
fn metadata_10_idle_topics_expire_and_new_ones_do_not() {
    let mut pure = Pure::with_topic(1, "idle", &[1]);
    pure.cluster.create("used", &[1]);
    pure.metadata.handle().want_topic("used");
    pure.refresh();
    let used = Arc::clone(pure.metadata.cluster().topic("used").expect("known"));
    used.touch(pure.now + secs(200));
    // At the periodic refresh after 300 s, one topic was used 100 s ago, one was never used again,
    // and one is used now.
    let due = pure.metadata.next_update_at();
    pure.now = due;
    pure.metadata.handle().want_topic("new");
    pure.metadata.poll(due);
    let planned = pure.metadata.next_request(due).expect("due");
    assert_eq!(planned.topics.as_deref(), Some(&["new".into(), "used".into()][..]));
    assert!(!planned.partial);
    let response = pure.cluster.metadata(&planned.request);
    pure.metadata.handle_response(&planned, &response, METADATA_VERSION, due);
    let cluster = pure.metadata.cluster();
    assert!(cluster.topic("idle").is_none() && cluster.topic("used").is_some());
    assert!(cluster.topics().map(|topic| &*topic.name).eq(["used"]));
}

#[test]
fn metadata_10_idle_time_is_at_least_five_seconds() {
    let config = ClientConfig { metadata_max_idle: ms(0), metadata_max_age: secs(1), ..config(1) };
    let mut client = Client::new(Peer::new(1), &config);
    client.harness.peer.cluster.create("t", &[1]);
    assert_eq!(client.wait("t", None, secs(1)).0, Ok(()));
    for (time, is_known) in [(ms(4_900), true), (secs(2), false)] {
        client.harness.advance(time);
        assert_eq!(client.cluster().topic("t").is_some(), is_known);
    }
}

/// Without a minimum, the trigger would be due again in the turn that has handled it.
#[test]
fn field_13_trigger_of_zero_lets_the_driver_sleep() {
    let mut peer = Peer::new(1);
    peer.broker(1).silent = true;
    let mut client = Client::new(peer, &ClientConfig { rebootstrap_trigger: ms(0), ..config(1) });
    client.harness.advance(secs(1));
    assert!(client.harness.next_at().is_some_and(|at| at > client.harness.now));
    client.harness.peer.broker(1).silent = false;
    client.harness.run_until(secs(5), |harness| harness.engine.metadata().version() > 0);
}

#[test]
fn metadata_10_expired_topic_stays_when_it_is_used_again() {
    let mut pure = Pure::with_topic(1, "t", &[1]);
    // The topic expires at the periodic refresh, but is used again before the response.
    let due = pure.metadata.next_update_at();
    let full = pure.metadata.next_request(due).expect("due");
    assert_eq!(full.topics.as_deref(), Some(&[][..]));
    pure.metadata.add_topic(&"t".into(), due);
    let partial = pure.metadata.next_request(due).expect("a fresh topic");
    for planned in [&partial, &full] {
        let response = pure.cluster.metadata(&planned.request);
        pure.metadata.handle_response(planned, &response, METADATA_VERSION, due);
    }
    let topic = Arc::clone(pure.metadata.cluster().topic("t").expect("wanted"));
    topic.touch(due + secs(299));
    let planned = pure.metadata.next_request(due + secs(300)).expect("due");
    assert_eq!(planned.topics.as_deref(), Some(&["t".into()][..]), "its use counts");
}

#[test]
fn metadata_10_topic_without_any_response_does_not_expire() {
    let mut pure = Pure::new(1);
    pure.metadata.handle().want_topic("new");
    for _ in 0..3 {
        pure.metadata.poll(pure.now);
        pure.now = pure.now.max(pure.metadata.next_update_at());
        let planned = pure.metadata.next_request(pure.now).expect("due");
        assert_eq!(planned.topics.as_deref(), Some(&["new".into()][..]));
        // No response for half an hour.
        pure.now += secs(1800);
        pure.metadata.handle_failure(&planned, "lost", pure.now);
    }
}

#[test]
fn metadata_11_close_wakes_every_waiter() {
    let mut pure = Pure::with_topic(1, "t", &[1]);
    let handle = pure.metadata.handle();
    let mut wait = MetadataWait::new("unknown", None, pure.now + secs(60));
    let mut listener = pin!(handle.listen());
    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(wait.poll(&handle, pure.now), Poll::Pending);
    assert_eq!(listener.as_mut().poll(&mut cx), Poll::Pending);
    pure.metadata.close();
    assert_eq!(listener.as_mut().poll(&mut cx), Poll::Ready(()));
    assert_eq!(wait.poll(&handle, pure.now), Poll::Ready(Err(MetadataError::Closed)));
    pure.metadata.poll(pure.now);
    assert_eq!(pure.metadata.next_update_at(), Instant::FAR_FUTURE, "a closed client asks nothing");
}

#[test]
fn metadata_16_readers_see_one_consistent_snapshot() {
    let mut pure = Pure::with_topic(1, "t", &[1; 32]);
    let handle = pure.metadata.handle();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reader = || {
            let mut newest = 0;
            let mut seen = BTreeSet::new();
            while !done.load(Ordering::Acquire) {
                let view = handle.view();
                let topic = view.cluster.topic("t").expect("never emptied");
                let epochs: BTreeSet<_> = topic.partitions.iter().map(|p| p.leader_epoch).collect();
                assert_eq!(epochs.len(), 1, "a view between two updates: {epochs:?}");
                assert!(view.version >= newest);
                newest = view.version;
                seen.extend(epochs);
            }
            seen.len()
        };
        let readers = [scope.spawn(reader), scope.spawn(reader)];
        for _ in 0..500 {
            (0..32).for_each(|partition| pure.cluster.move_leader("t", partition, 1));
            pure.metadata.request_update(RefreshReason::Requested);
            pure.refresh();
        }
        done.store(true, Ordering::Release);
        for reader in readers {
            assert!(reader.join().expect("no reader saw anything odd") >= 1);
        }
    });
}

/// The broker is suspected after half a second, but the error must contain the whole duration of
/// the wait.
#[test]
fn timeout_error_has_the_whole_duration() {
    let mut client = Client::connected(Peer::new(1), &config(1));
    client.harness.peer.broker(1).silent = true;
    let error = client.wait("t", None, secs(10)).0.expect_err("no answer");
    let expected = "topic `t` is not in the metadata after 10000 ms: b1:9092 does not answer";
    assert_eq!(error.to_string(), expected);
}

#[test]
fn metadata_12_expired_wait_names_the_topic_error() {
    let mut client = Client::connected(Peer::new(1), &config(1));
    let (outcome, took) = client.wait("nowhere", None, ms(2_500));
    let error = outcome.expect_err("there is no such topic");
    assert!(took >= ms(2_450) && took <= ms(2_550), "{took:?}");
    let text = error.to_string();
    assert!(
        text.contains("`nowhere`")
            && text.contains("2500 ms")
            && text.contains("UNKNOWN_TOPIC_OR_PARTITION"),
        "{text}"
    );
}

#[test]
fn metadata_12_expired_wait_still_requests_the_topic() {
    let mut peer = Peer::new(1);
    peer.cluster.create("t", &[1]);
    let mut client = Client::connected(peer, &config(1));
    let (outcome, took) = client.wait("t", None, ms(0));
    assert!(matches!(outcome, Err(MetadataError::TimedOut { .. })) && took == ms(0), "{outcome:?}");
    client.harness.advance(ms(50));
    assert_eq!(client.wait("t", None, ms(0)).0, Ok(()));
}

#[test]
fn metadata_12_expired_wait_names_the_last_connect_failure() {
    let mut peer = Peer::new(2);
    peer.broker(1).reach = Reach::Refuses;
    peer.broker(2).reach = Reach::Refuses;
    let mut client = Client::new(peer, &config(2));
    let (outcome, took) = client.wait("t", None, ms(1_000));
    assert!(took >= ms(950) && took <= ms(1_050), "{took:?}");
    let text = outcome.expect_err("no broker can be reached").to_string();
    let names_one = text.contains("b1:9092") || text.contains("b2:9092");
    assert!(names_one && text.contains("connection refused"), "{text}");
}

#[test]
fn metadata_13_partition_out_of_range_refreshes_then_fails() {
    let mut peer = Peer::new(1);
    peer.cluster.create("t", &[1, 1]);
    let mut client = Client::connected(peer, &config(1));
    assert_eq!(client.wait("t", Some(1), secs(60)).0, Ok(()));
    client.harness.advance(secs(10));
    client.harness.peer.requests.clear();
    let (outcome, took) = client.wait("t", Some(2), secs(60));
    let error = outcome.expect_err("there are two");
    assert!(took < ms(300), "two questions, with a backoff between them: {took:?}");
    let text = error.to_string();
    assert!(text.contains("partition 2") && text.contains("[0, 2)"), "{text}");
    assert_eq!(
        client.harness.peer.asked(ApiKey::Metadata).iter().map(names).collect::<Vec<_>>(),
        [["t"], ["t"]]
    );
    // The refresh was necessary, because partitions may have been added.
    client.harness.peer.cluster.create("t", &[1, 1, 1]);
    client.harness.advance(secs(10));
    assert_eq!(client.wait("t", Some(2), secs(60)).0, Ok(()));
}

#[test]
fn metadata_14_topics_missing_in_a_response_are_kept() {
    let mut pure = Pure::with_topic(2, "t", &[1, 2, 1]);
    pure.metadata.request_update(RefreshReason::Requested);
    let next = pure.metadata.next_update_at();
    let planned = pure.metadata.next_request(next).expect("due");
    let mut response = pure.cluster.metadata(&planned.request);
    response.topics[0].partitions.remove(1);
    pure.metadata.handle_response(&planned, &response, METADATA_VERSION, next);
    assert_eq!(
        [0, 1, 2].map(|partition| pure.leader("t", partition).0),
        [Some(1), Some(2), Some(1)]
    );
    pure.now = next;
    pure.metadata.request_update(RefreshReason::Requested);
    let next = pure.metadata.next_update_at();
    let planned = pure.metadata.next_request(next).expect("due");
    let mut response = pure.cluster.metadata(&planned.request);
    response.topics.clear();
    pure.metadata.handle_response(&planned, &response, METADATA_VERSION, next);
    assert_eq!(pure.leader("t", 1).0, Some(2));
}

#[test]
fn metadata_14_topic_without_an_id_can_lose_partitions() {
    let mut pure = Pure::new(2);
    pure.metadata.handle().want_topic("t");
    let mut count_after = |leaders: &[i32], responses| {
        pure.cluster.create("t", leaders);
        pure.cluster.topics.get_mut("t").expect("created").id = milena_protocol::Uuid::ZERO;
        for _ in 0..responses {
            pure.metadata.request_update(RefreshReason::Requested);
            pure.refresh();
        }
        pure.metadata.cluster().topic("t").map(|topic| topic.partitions.len())
    };
    assert_eq!(count_after(&[1, 2, 1], 1), Some(3));
    assert_eq!(count_after(&[2], 2), Some(3), "the broker may lag behind");
    assert_eq!(count_after(&[2], 60), Some(1));
}

/// During a rolling upgrade, a broker without topic ids lags behind, and still reports the three
/// partitions of the deleted topic.
#[test]
fn metadata_14_partitions_from_a_stale_response_without_an_id_go_again() {
    let mut pure = Pure::with_topic(2, "t", &[1]);
    let id = pure.cluster.topics["t"].id;
    let mut count_after = |id, leaders: &[i32], responses| {
        pure.cluster.create("t", leaders).id = id;
        for _ in 0..responses {
            pure.metadata.request_update(RefreshReason::Requested);
            pure.refresh();
        }
        pure.metadata.cluster().topic("t").map(|topic| (topic.id, topic.partitions.len()))
    };
    assert_eq!(count_after(milena_protocol::Uuid::ZERO, &[1, 2, 1], 1), Some((id, 3)));
    assert_eq!(count_after(id, &[1], 2), Some((id, 3)), "the broker may lag behind");
    assert_eq!(count_after(id, &[1], 60), Some((id, 1)));
}

#[test]
fn metadata_14_refresh_does_not_copy_unchanged_topics() {
    let mut pure = Pure::new(3);
    // A large cluster: 1,000 topics with 100 partitions each.
    for topic in 0..1_000 {
        let name = format!("topic-{topic:04}");
        pure.cluster.create(&name, &[1 + topic % 3; 100]);
        pure.metadata.handle().want_topic(&name);
    }
    pure.refresh();
    let before = Arc::clone(pure.metadata.cluster());
    assert_eq!(before.topics().map(|topic| topic.partitions.len()).sum::<usize>(), 100_000);
    pure.cluster.create("late", &[1]);
    pure.metadata.handle().want_topic("late");
    pure.refresh();
    pure.cluster.move_leader("topic-0500", 7, 1);
    pure.metadata.request_update(RefreshReason::Requested);
    pure.refresh();
    let after = pure.metadata.cluster();
    let copied: Vec<&str> = before
        .topics()
        .filter(|topic| !after.topic(&topic.name).is_some_and(|same| Arc::ptr_eq(topic, same)))
        .map(|topic| &*topic.name)
        .collect();
    assert_eq!(copied, ["topic-0500"]);
    assert_eq!(after.topic_count(), 1_001);
}

#[test]
fn internal_topics_are_those_that_the_broker_marks() {
    let mut pure = Pure::with_topic(1, "t", &[1]);
    pure.cluster.create("offsets", &[1]).internal = true;
    pure.metadata.handle().want_topic("offsets");
    pure.refresh();
    assert!(pure.metadata.cluster().internal_topics().map(|topic| &*topic.name).eq(["offsets"]));
}

#[test]
fn script_can_delay_responses() {
    let mut peer = Peer::new(1);
    peer.script(ApiKey::Metadata, |_, _| Reply::After(ms(30), Box::new(Reply::AsUsual)));
    let client = Client::connected(peer, &config(1));
    assert_eq!(client.harness.now, START + ms(33));
}

#[test]
fn same_seed_gives_the_same_history() {
    let transcript = |seed| {
        let mut peer = Peer::new(5);
        peer.cluster.create("t", &[1, 2, 3, 4, 5]);
        peer.broker(2).reach = Reach::BlackHole;
        peer.broker(3).reach = Reach::Refuses;
        let mut client = Client::seeded(peer, &config(5), seed);
        let _ = client.wait("t", None, secs(5));
        for _ in 0..20 {
            client.handle.metadata().request_update(RefreshReason::Requested);
            client.harness.advance(secs(20));
        }
        client.harness.peer.transcript()
    };
    assert_eq!(transcript(1), transcript(1));
    assert_ne!(transcript(1), transcript(2));
}

#[test]
#[ignore = "second tier: it is slow"]
fn metadata_73_only_working_broker_is_asked_again_after_a_failure() {
    for seed in 0..64 {
        let is_set = |bit: i32| (seed >> bit) & 1 == 1;
        let brokers = if is_set(5) { 2 } else { 3 };
        let mut config = config(brokers);
        if is_set(0) {
            config.unresponsive_timeout_min = ms(0);
        }
        if is_set(1) {
            config.reconnect_backoff = ms(0);
        }
        let mut peer = Peer::new(brokers);
        for broker in 2..=brokers {
            peer.broker(broker).reach =
                if is_set(broker) { Reach::BlackHole } else { Reach::Refuses };
        }
        let mut client = Client::seeded(peer, &config, seed);
        if is_set(4) {
            // The responses without the topic make the client prefer the other brokers (behaviour
            // metadata_63).
            assert!(client.wait("t", None, ms(400)).0.is_err());
        }
        let peer = &mut client.harness.peer;
        peer.cluster.create("t", &[1]);
        let mut first_reply = Some(Reply::Disconnect);
        peer.script(ApiKey::Metadata, move |_, _| first_reply.take().unwrap_or(Reply::AsUsual));
        client.handle.metadata().want_topic("t");
        assert_eq!(client.wait("t", None, secs(2)).0, Ok(()), "seed {seed}");
    }
}
