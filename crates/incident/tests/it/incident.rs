//! The incident: the host of one broker dies, and the other brokers take over its partitions.

use std::time::Duration;

use crate::world::{Health, REQUEST_TIMEOUT, World, produced, to_partition};

const TEN_MINUTES: Duration = Duration::from_mins(10);
const BACKOFF: Duration = Duration::from_millis(100);

/// One message for each partition.
fn one_per_partition() -> Vec<milena_incident::old_producer::KeyedMessage> {
    (0..3).map(|partition| to_partition(partition, "a")).collect()
}

/// Creates a producer, ends the host of broker 3, moves its leaderships, and sends until the
/// producer uses the new leaders.
fn producer_after_failure(
    seed: u64,
    health: Health,
    settings: &[(&str, &str)],
) -> (World, milena_incident::old_producer::Producer) {
    let world = World::new();
    let producer = world.producer(seed, settings);
    producer.send(one_per_partition()).unwrap();
    world.kill_host(3, health);
    // The connection to the dead broker is still open. Some sends may fail until the producer has
    // refreshed its metadata.
    while producer.send(one_per_partition()).is_err() {}
    world.advance(TEN_MINUTES);
    world.take_events();
    world.take_refreshes();
    (world, producer)
}

#[test]
fn refresh_from_a_dead_host_blocks_for_request_timeout() {
    for (settings, timeout) in [
        (&[][..], REQUEST_TIMEOUT),
        (&[("request.timeout.ms", "2500")], Duration::from_millis(2500)),
    ] {
        let (world, producer) = producer_after_failure(11, Health::Unreachable, settings);
        let mut first = 0;
        for _ in 0..300 {
            let (took, sent) = world.measure(|| producer.send(one_per_partition()));
            sent.unwrap();
            let asked = world.asked_brokers().remove(0);
            let picked = asked[0] == 3;
            assert_eq!(took, if picked { timeout } else { Duration::ZERO }, "{asked:?}");
            assert_eq!(
                asked.len(),
                if picked { 2 } else { 1 },
                "the next broker answers: {asked:?}"
            );
            first += u32::from(picked);
            // Sends are not blocked until the next refresh.
            let (took, sent) = world.measure(|| producer.send(one_per_partition()));
            sent.unwrap();
            assert_eq!((took, world.asked_brokers().len()), (Duration::ZERO, 0));
            world.advance(TEN_MINUTES);
        }
        assert!(
            (60..=140).contains(&first),
            "the dead broker was first {first} times of 300, not about 100"
        );
        assert_eq!(
            produced(&world.take_events()).len(),
            300 * 2 * 3,
            "all messages are sent, but late"
        );
    }
}

#[test]
fn dead_broker_is_still_asked_after_a_year() {
    let (world, producer) = producer_after_failure(2, Health::Unreachable, &[]);
    // For one year, the metadata has not contained the dead broker.
    world.advance(Duration::from_secs(365 * 86_400));
    let mut picked = 0;
    for _ in 0..50 {
        producer.send(one_per_partition()).unwrap();
        picked += world.asked_brokers().iter().filter(|asked| asked[0] == 3).count();
        world.advance(TEN_MINUTES);
    }
    assert!(picked > 5, "{picked} of 50");
}

#[test]
fn host_without_a_broker_does_not_block() {
    let (world, producer) = producer_after_failure(11, Health::Refuses, &[]);
    let mut picked = 0;
    for _ in 0..100 {
        let (took, sent) = world.measure(|| producer.send(one_per_partition()));
        sent.unwrap();
        assert_eq!(
            took,
            Duration::ZERO,
            "a live host with the address of the dead one is a workaround"
        );
        picked += world.asked_brokers().iter().filter(|asked| asked[0] == 3).count();
        world.advance(TEN_MINUTES);
    }
    assert!(picked > 10, "{picked} of 100");
}

#[test]
fn host_that_never_answers_blocks_for_request_timeout() {
    let (world, producer) = producer_after_failure(11, Health::Silent, &[]);
    let mut picked = 0;
    for _ in 0..100 {
        let (took, sent) = world.measure(|| producer.send(one_per_partition()));
        sent.unwrap();
        let first = world.asked_brokers()[0][0] == 3;
        assert_eq!(took, if first { REQUEST_TIMEOUT } else { Duration::ZERO });
        picked += u32::from(first);
        world.advance(TEN_MINUTES);
    }
    assert!(picked > 10, "{picked} of 100");
}

#[test]
fn broker_list_without_dead_brokers_avoids_the_incident() {
    // Like with a virtual IP address that leaves out dead brokers.
    let (world, producer) =
        producer_after_failure(11, Health::Unreachable, &[("metadata.broker.list", "b1:1,b2:2")]);
    for _ in 0..100 {
        let (took, sent) = world.measure(|| producer.send(one_per_partition()));
        sent.unwrap();
        assert_eq!(took, Duration::ZERO);
        world.advance(TEN_MINUTES);
    }
    assert_eq!(world.asked_brokers().len(), 100);
}

#[test]
fn refresh_also_blocks_messages_for_live_brokers() {
    let (world, producer) = producer_after_failure(11, Health::Unreachable, &[]);
    let mut waited = Duration::ZERO;
    for _ in 0..30 {
        // Broker 1 works normally.
        let (took, sent) = world.measure(|| producer.send(vec![to_partition(0, "a")]));
        sent.unwrap();
        waited = waited.max(took);
        world.advance(TEN_MINUTES);
    }
    assert_eq!(waited, REQUEST_TIMEOUT);
}

#[test]
fn send_during_the_failure_waits_for_request_timeout() {
    let world = World::new();
    let producer = world.producer(11, &[("topic.metadata.refresh.interval.ms", "-1")]);
    producer.send(one_per_partition()).unwrap();
    world.take_refreshes();
    world.kill_host(3, Health::Unreachable);
    world.take_events();
    let (took, sent) = world.measure(|| producer.send(one_per_partition()));
    sent.unwrap();
    let asked = world.asked_brokers();
    assert_eq!(asked.len(), 1, "{asked:?}");
    let walk = if asked[0][0] == 3 { REQUEST_TIMEOUT } else { Duration::ZERO };
    assert_eq!(
        took,
        REQUEST_TIMEOUT + BACKOFF + walk,
        "the producer waits for a response on the old connection"
    );
    assert_eq!(produced(&world.take_events()).len(), 3, "acknowledged messages are not sent again");
}
