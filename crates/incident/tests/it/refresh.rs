//! When the metadata is refreshed, in which thread, and from which brokers.

use std::time::Duration;

use milena_incident::old_producer::SendError;

use crate::world::{Event, Health, REQUEST_TIMEOUT, World, keyless, produced, to_partition};

const TEN_MINUTES: Duration = Duration::from_mins(10);

#[test]
fn send_after_the_interval_refreshes_first() {
    let world = World::new();
    let producer = world.producer(1, &[]);
    producer.send(vec![to_partition(0, "a")]).unwrap();
    assert_eq!(world.asked_brokers().len(), 1, "the first send needs metadata");
    world.take_events();
    world.advance(TEN_MINUTES - Duration::from_millis(1));
    producer.send(vec![to_partition(0, "b")]).unwrap();
    assert_eq!(world.take_events().len(), 1, "one request over the existing connection");
    world.advance(Duration::from_millis(1));
    producer.send(vec![to_partition(0, "c")]).unwrap();
    let events = world.take_events();
    let asked = events.iter().position(|event| matches!(event, Event::AskedMetadata(_)));
    let sent = events.iter().position(|event| matches!(event, Event::Produced { .. }));
    assert!(asked.unwrap() < sent.unwrap(), "{events:?}");
    assert_eq!(world.asked_brokers().len(), 1);
}

#[test]
fn metadata_is_not_refreshed_without_sends() {
    let world = World::new();
    let producer = world.producer(1, &[]);
    producer.send(vec![to_partition(0, "a")]).unwrap();
    world.take_events();
    world.advance(TEN_MINUTES * 100);
    assert_eq!(world.take_events(), [], "there is no background thread");
    producer.send(vec![to_partition(0, "b")]).unwrap();
    assert_eq!(world.asked_brokers().len(), 2, "one refresh after a long pause");
}

#[test]
fn negative_interval_disables_the_refresh() {
    let world = World::new();
    let producer = world.producer(1, &[("topic.metadata.refresh.interval.ms", "-1")]);
    producer.send(vec![to_partition(0, "a")]).unwrap();
    assert_eq!(world.asked_brokers().len(), 1, "the topic is not in the metadata yet");
    world.kill_host(3, Health::Unreachable);
    for _ in 0..100 {
        world.advance(TEN_MINUTES);
        let (took, sent) =
            world.measure(|| producer.send(vec![to_partition(0, "b"), to_partition(1, "c")]));
        sent.unwrap();
        assert_eq!(took, Duration::ZERO);
    }
    assert_eq!(world.asked_brokers(), [[0_u16; 0]; 0]);
}

#[test]
fn interval_of_zero_refreshes_before_each_send() {
    let world = World::new();
    let producer = world.producer(1, &[("topic.metadata.refresh.interval.ms", "0")]);
    for _ in 0..10 {
        producer.send(vec![to_partition(0, "a")]).unwrap();
    }
    assert_eq!(world.asked_brokers().len(), 10);
}

#[test]
fn refresh_asks_brokers_in_random_order_until_one_answers() {
    let world = World::new();
    let producer = world.producer(5, &[("topic.metadata.refresh.interval.ms", "0")]);
    for _ in 0..300 {
        producer.send(vec![to_partition(0, "a")]).unwrap();
    }
    let asked = world.asked_brokers();
    assert!(asked.iter().all(|asked| asked.len() == 1));
    for broker in 1..=3 {
        let first = asked.iter().filter(|asked| asked[0] == broker).count();
        assert!((60..=140).contains(&first), "broker {broker} was first {first} times of 300");
    }
}

#[test]
fn seed_determines_the_order_of_brokers() {
    let order = |seed| {
        let world = World::new();
        let producer = world.producer(seed, &[("topic.metadata.refresh.interval.ms", "0")]);
        for _ in 0..50 {
            producer.send(vec![keyless("a")]).unwrap();
        }
        (world.asked_brokers(), world.take_events())
    };
    assert_eq!(order(7), order(7));
    assert_ne!(order(7).0, order(8).0);
}

#[test]
fn refresh_uses_a_new_connection_per_broker() {
    let world = World::new();
    world.set(1, Health::Refuses);
    world.set(2, Health::Refuses);
    let producer = world.producer(1, &[("topic.metadata.refresh.interval.ms", "0")]);
    for _ in 0..10 {
        producer.send(vec![to_partition(2, "a")]).unwrap();
        let events = world.take_events();
        let walk = world.asked_brokers().remove(0);
        assert_eq!(walk.last(), Some(&3));
        let mut expected: Vec<_> = walk.iter().map(|id| Event::Connecting((*id).into())).collect();
        expected.extend([Event::AskedMetadata(3), Event::Closed(3)]);
        assert_eq!(events[..expected.len()], expected);
    }
}

#[test]
fn metadata_error_names_topics_and_brokers() {
    let world = World::new();
    for id in 1..=3 {
        world.set(id, Health::Unreachable);
    }
    let producer =
        world.producer(1, &[("message.send.max.retries", "0"), ("retry.backoff.ms", "0")]);
    let (took, sent) = world.measure(|| producer.send(vec![to_partition(0, "a")]));
    let error = sent.unwrap_err();
    let SendError::FailedToSend { messages: 1, tries: 1, cause, .. } = &error else {
        panic!("{error}")
    };
    let SendError::NoMetadata { topics, brokers, .. } = &**cause else { panic!("{error}") };
    assert_eq!(topics, &["t"]);
    assert_eq!(brokers.len(), 3);
    let text = error.to_string();
    for part in ["\"t\"", "b1:1", "b2:2", "b3:3", "10000 ms (request.timeout.ms)"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    // Three refreshes with three brokers each: the regular one, the one for the unknown topic, and
    // the one after the failure.
    assert_eq!(took, REQUEST_TIMEOUT * 9);
    assert_eq!(
        world.take_refreshes().iter().map(|report| report.attempts.len()).collect::<Vec<_>>(),
        [3, 3, 3]
    );
}

#[test]
fn refresh_replaces_all_connections() {
    let world = World::new();
    let producer = world.producer(1, &[]);
    let all = || (0..3).map(|partition| to_partition(partition, "a")).collect::<Vec<_>>();
    producer.send(all()).unwrap();
    world.take_events();
    producer.send(all()).unwrap();
    let events = world.take_events();
    assert_eq!(events.len(), 3, "three requests over existing connections: {events:?}");
    world.advance(TEN_MINUTES);
    producer.send(all()).unwrap();
    let events = world.take_events();
    for id in 1..=3 {
        let at = |what| events.iter().rposition(|event| *event == what).unwrap();
        assert!(at(Event::Closed(id)) < at(Event::Connecting(id)), "broker {id}: {events:?}");
    }
    assert_eq!(produced(&events).len(), 3);
}

#[test]
fn keyless_messages_use_one_partition_until_the_next_refresh() {
    let world = World::new();
    let producer = world.producer(3, &[]);
    let mut seen = Vec::new();
    for _ in 0..60 {
        for _ in 0..20 {
            producer.send(vec![keyless("a"), keyless("b")]).unwrap();
        }
        let events = world.take_events();
        let produced = produced(&events);
        assert_eq!(produced.len(), 40);
        assert!(
            produced.iter().all(|(_, partition, _)| *partition == produced[0].1),
            "{produced:?}"
        );
        seen.push(produced[0].1);
        world.advance(TEN_MINUTES);
    }
    for partition in 0..3 {
        let chosen = seen.iter().filter(|seen| **seen == partition).count();
        assert!(chosen > 5, "partition {partition} was chosen {chosen} times of 60");
    }
}

#[test]
fn keyless_messages_use_only_partitions_with_a_leader() {
    let world = World::new();
    world.set_leaders(&[-1, 2, -1]);
    let producer = world.producer(3, &[("topic.metadata.refresh.interval.ms", "0")]);
    for _ in 0..20 {
        producer.send(vec![keyless("a")]).unwrap();
    }
    assert!(produced(&world.take_events()).iter().all(|(_, partition, _)| *partition == 1));
}
