//! Reading from a follower in the rack of the consumer (KIP-392).

use super::*;

#[test]
fn consumer_29_named_replica_is_read_until_metadata_max_age() {
    let mut consumer = consumer_in_a_rack();
    consumer.run(secs(30));
    assert_eq!(last_fetched(&consumer), [3; 4]);
    let asked_leaders = |consumer: &Consumer| {
        let asked = consumer.harness.peer.asked(ApiKey::Fetch);
        asked.iter().filter(|asked| asked.broker != 3).count()
    };
    assert_eq!(asked_leaders(&consumer), 2);
    consumer.run(secs(300));
    assert_eq!(asked_leaders(&consumer), 4, "each leader is asked once more");
}

#[test]
fn consumer_29_replica_has_time_for_its_response() {
    let mut consumer = Consumer::new(&[1], &[("client.rack", "r"), ("metadata.max.age.ms", "200")]);
    consumer.cluster().partition("t", 0).replicas.push(3);
    consumer.logs().close_replica = Some(3);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(5));
    let asked = consumer.harness.peer.asked(ApiKey::Fetch);
    assert_eq!(
        asked.iter().filter(|asked| asked.broker == 1).count(),
        1,
        "the leader is asked once"
    );
}

/// If fetches contained the rack, the leaders would name the silent replica again.
#[test]
fn consumer_36_silent_read_replica_is_left_for_the_leader() {
    let mut consumer = consumer_in_a_rack();
    consumer.harness.peer.broker(3).silent = true;
    consumer.append(0, 5);
    consumer.append(1, 5);
    consumer.run(secs(3));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..10)), (1, all(0..5))]));
    assert!(last_fetched(&consumer).iter().all(|broker| *broker != 3));
    assert!(consumer.errors.is_empty());
}

/// The consumer's metadata or the leader's may be outdated.
#[test]
fn replica_that_the_metadata_lacks_is_not_read() {
    let mut consumer = Consumer::new(&[1], &[("client.rack", "r")]);
    consumer.logs().close_replica = Some(3);
    consumer.append(0, 5);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..5))]));
    assert!(consumer.harness.peer.count(ApiKey::Fetch) < 6);
}
