//! Topics that are missing, or were deleted and recreated.

use super::*;

/// Brokers that restart may lack topics for a while, and may be silent at the end of the timeout.
#[test]
fn topic_that_is_missing_for_the_timeout_ends_with_an_error() {
    let timeout = [("milena.missing.topic.timeout.ms", "10000")];
    for (set, expected) in [(&timeout[..], 2), (&[], 0)] {
        let mut consumer = Consumer::new(&[1, 2], set);
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(1));
        let topic = consumer.cluster().topics.remove("t").expect("a topic");
        consumer.run(secs(8));
        consumer.cluster().topics.insert("t".to_owned(), topic.clone());
        consumer.run(secs(20));
        consumer.append(0, 3);
        consumer.run(secs(1));
        assert!(consumer.errors.is_empty(), "it is back in time: {:?}", consumer.errors);
        assert_eq!(consumer.read, BTreeMap::from([(0, all(0..3))]));
        consumer.cluster().topics.remove("t");
        consumer.run(secs(9));
        assert!(consumer.errors.is_empty(), "too early: {:?}", consumer.errors);
        consumer.run(secs(5));
        let deleted = |error: &Error| error.to_string().contains("no longer exists");
        assert_eq!(consumer.errors.iter().filter(|error| deleted(error)).count(), expected);
    }
}

/// An application that seeks after each error must not spin.
#[test]
fn seek_in_a_missing_topic_fails_only_after_a_new_metadata_response() {
    let mut consumer = Consumer::new(&[1], &[("milena.missing.topic.timeout.ms", "0")]);
    consumer.cluster().topics.remove("t");
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(3));
    for errors in 1..4 {
        assert_eq!(consumer.errors.len(), errors);
        consumer.handle.seek(&partition(0), StartAt::Beginning);
        (0..10).for_each(|_| consumer.run(Duration::ZERO));
        assert_eq!(consumer.errors.len(), errors, "the old response has caused another error");
        consumer.run(secs(3));
    }
}

/// The new topic has more records than the old one had, so that the old position is in its log.
#[test]
fn consumer_20_topic_created_again_is_read_by_the_policy() {
    for (policy, expected) in
        [("earliest", all(0..12)), ("latest", all(9..12)), ("none", Vec::new())]
    {
        for time_between in [secs(0), secs(5)] {
            let mut consumer = Consumer::new(&[1, 2], &[("auto.offset.reset", policy)]);
            consumer.append(0, 5);
            consumer.assign(&[(0, 0), (1, 0)]);
            consumer.run(secs(1));
            assert_eq!(std::mem::take(&mut consumer.read), BTreeMap::from([(0, all(0..5))]));
            consumer.cluster().topics.remove("t");
            consumer.run(time_between);
            consumer.cluster().create("t", &[2, 1]);
            consumer
                .logs()
                .logs
                .insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 9] });
            consumer.run(secs(5));
            consumer.append(0, 3);
            consumer.run(secs(1));
            assert_eq!(
                consumer.read.remove(&0).unwrap_or_default(),
                expected,
                "{policy} {time_between:?}"
            );
            let recreated = |error: &Error| error.to_string().contains("was deleted and recreated");
            let errors = consumer.errors.iter().filter(|error| recreated(error)).count();
            assert_eq!(errors, if policy == "none" { 2 } else { 0 }, "{:?}", consumer.errors);
        }
    }
}

/// The old log starts at 6, and its leader's response is slow.
#[test]
fn consumer_20_offset_of_the_deleted_log_is_not_used() {
    for is_seek in [false, true] {
        let set = [
            ("auto.offset.reset", "earliest"),
            ("metadata.max.age.ms", "500"),
            ("milena.unresponsive.timeout.min.ms", "0"),
        ];
        let mut consumer = Consumer::new(&[1], &set);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 6, epochs: vec![0; 6] });
        let logs = Arc::clone(&consumer.logs);
        let mut delay = secs(8);
        consumer.harness.peer.script(ApiKey::ListOffsets, move |asked, cluster| {
            let response = logs.lock().expect("no panic").list_offsets(asked, cluster);
            Reply::After(std::mem::take(&mut delay), Box::new(response))
        });
        consumer.assign(&[(0, 0)]);
        if is_seek {
            consumer.handle.seek(&partition(0), StartAt::Beginning);
        }
        consumer.run(ms(300));
        consumer.cluster().topics.remove("t");
        consumer.cluster().create("t", &[1]);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 9] });
        consumer.run(secs(15));
        assert_eq!(consumer.read[&0], all(0..9), "{is_seek}");
    }
}

/// One response lacks the topic, then no response comes for a long time. This does not prove that
/// the topic is still missing.
#[test]
fn silence_of_the_brokers_does_not_make_a_topic_missing() {
    let mut consumer = Consumer::new(&[1], &[("milena.missing.topic.timeout.ms", "3000")]);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    let topic = consumer.cluster().topics.remove("t").expect("a topic");
    consumer.run(secs(1));
    (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = true);
    consumer.run(secs(20));
    consumer.cluster().topics.insert("t".to_owned(), topic);
    (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = false);
    consumer.append(0, 3);
    consumer.run(secs(60));
    assert!(consumer.errors.is_empty(), "{:?}", consumer.errors);
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..3))]));
}
