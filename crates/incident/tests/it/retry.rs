//! Retries of failed messages.

use std::time::Duration;

use milena_incident::old_producer::{Producer, ProducerConfig, SendError};
use milena_protocol::ErrorCode;

use crate::world::{Event, World, keyless, produced, to_partition};

fn slept(events: &[Event]) -> Vec<Duration> {
    let slept = events.iter().filter_map(|event| match event {
        Event::Slept(time) => Some(*time),
        _ => None,
    });
    slept.collect()
}

#[test]
fn failed_messages_are_retried_after_backoff_and_refresh() {
    let world = World::new();
    let producer = world.producer(1, &[("retry.backoff.ms", "250")]);
    producer.send(vec![to_partition(0, "a")]).unwrap();
    world.take_events();
    world.take_refreshes();
    // The leader changes. The producer has the old metadata.
    world.set_leaders(&[2, 2, 3]);
    producer.send(vec![to_partition(0, "b"), to_partition(1, "c")]).unwrap();
    let events = world.take_events();
    assert_eq!(slept(&events), [Duration::from_millis(250)]);
    assert_eq!(world.asked_brokers().len(), 1);
    assert_eq!(
        produced(&events),
        [(2, 1, "c"), (2, 0, "b")],
        "only b is sent again, because c was acknowledged"
    );
}

#[test]
fn number_of_retries_is_limited() {
    for (rejections, sent) in [(0, true), (3, true), (4, false)] {
        let world = World::new();
        let producer = world.producer(1, &[("message.send.max.retries", "3")]);
        world.reject_next(rejections);
        let outcome = producer.send(vec![to_partition(0, "a")]);
        assert_eq!(outcome.is_ok(), sent, "{outcome:?}");
        assert_eq!(slept(&world.take_events()).len(), rejections as usize);
        let Err(error) = outcome else { continue };
        let SendError::FailedToSend { tries: 4, cause, .. } = &error else { panic!("{error}") };
        assert!(
            matches!(**cause, SendError::Rejected { code: ErrorCode::NOT_ENOUGH_REPLICAS, .. }),
            "{error}"
        );
    }
}

#[test]
fn failure_of_one_partition_does_not_affect_others() {
    let world = World::new();
    world.set_leaders(&[1, 1, -1]);
    let producer = world.producer(1, &[("message.send.max.retries", "1")]);
    let messages = [(0, "a"), (1, "b"), (2, "c"), (0, "d")];
    let outcome = producer.send(messages.map(|(at, value)| to_partition(at, value)).into());
    let events = world.take_events();
    assert_eq!(produced(&events), [(1, 0, "a"), (1, 0, "d"), (1, 1, "b")]);
    let error = outcome.unwrap_err();
    let SendError::FailedToSend { messages: 1, tries: 2, cause, .. } = &error else {
        panic!("{error}")
    };
    assert!(matches!(**cause, SendError::NoLeader(_)), "{error}");
}

#[test]
fn acks_0_never_retries() {
    let world = World::new();
    let producer = world.producer(1, &[("request.required.acks", "0")]);
    world.reject_next(1);
    let (took, sent) = world.measure(|| producer.send(vec![to_partition(0, "a")]));
    sent.unwrap();
    assert_eq!(took, Duration::ZERO);
    assert_eq!(produced(&world.take_events()), [], "the message is lost without an error");
}

#[test]
fn error_names_the_unknown_topic() {
    let world = World::new();
    world.without_topic();
    let producer = world.producer(1, &[("message.send.max.retries", "1")]);
    let error = producer.send(vec![keyless("a")]).unwrap_err();
    let SendError::FailedToSend { cause, .. } = &error else { panic!("{error}") };
    assert!(matches!(&**cause, SendError::UnknownTopic(topic) if topic == "t"), "{error}");
}

#[test]
fn partition_key_selects_the_partition() {
    let world = World::new();
    let producer = world.producer(1, &[("message.send.max.retries", "0")]);
    producer.send(vec![to_partition(0, "a").with_partition_key(vec![2])]).unwrap();
    assert_eq!(produced(&world.take_events()), [(3, 2, "a")]);
    let error = producer.send(vec![to_partition(3, "a")]).unwrap_err();
    let SendError::FailedToSend { cause, .. } = &error else { panic!("{error}") };
    assert!(
        matches!(**cause, SendError::NoSuchPartition { partition: 3, partitions: 3, .. }),
        "{error}"
    );
    assert!(error.to_string().contains("0 to 2"), "{error}");
}

#[test]
fn closed_producer_rejects_messages() {
    let world = World::new();
    let producer = world.producer(1, &[]);
    producer.send(vec![to_partition(0, "a")]).unwrap();
    world.take_events();
    producer.close();
    let closed = |events: &Event| matches!(events, Event::Closed(_));
    assert!(world.take_events().iter().all(closed));
    assert!(matches!(producer.send(vec![to_partition(0, "b")]), Err(SendError::Closed)));
    assert!(
        Producer::builder(ProducerConfig::default()).build().is_err(),
        "a broker list is required"
    );
}
