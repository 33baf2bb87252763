//! Leaders that move, fall silent or are outdated.

use super::*;

#[test]
fn consumer_26_moved_leader_is_followed_from_the_same_position() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.append(0, 7);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 3);
    consumer.append(0, 7);
    consumer.run(secs(2));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..14))]));
    assert!(consumer.errors.is_empty());
}

/// The request to the dead broker would time out only after 30 s.
#[test]
fn consumer_33_new_leader_replaces_a_silent_broker() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(3));
    consumer.harness.peer.broker(1).silent = true;
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 3);
    consumer.append(0, 7);
    consumer.append(1, 7);
    consumer.run(secs(5));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..7)), (1, all(0..7))]));
}

/// The new leader lacks the last records, and has others in their place.
#[test]
fn consumer_16_truncated_position_moves_back_to_the_common_log() {
    for (policy, expected) in
        [("earliest", Some([all(0..10), all(6..11)].concat())), ("none", None)]
    {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", policy)]);
        consumer.append(0, 10);
        consumer.assign(&[(0, 0)]);
        consumer.run(secs(1));
        consumer.cluster().move_leader("t", 0, 2);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 6] });
        consumer.append(0, 5);
        consumer.run(secs(2));
        assert_eq!(consumer.harness.peer.count(ApiKey::OffsetForLeaderEpoch), 1);
        match expected {
            Some(expected) => assert_eq!(consumer.read[&0], expected),
            None => {
                let error = &consumer.errors[0];
                assert!(
                    error.to_string().contains("truncated to offset 6, below the position 10"),
                    "{error}"
                );
            }
        }
    }
}

/// The first leader is cut off: it does not know that it was replaced, and it is the only one that
/// answers for a while. In the end the cluster keeps the older state permanently.
#[test]
fn consumer_26_leader_with_an_older_epoch_is_ignored_for_a_time() {
    let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", "earliest")]);
    consumer.append(0, 7);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 2);
    consumer.append(0, 7);
    consumer.run(secs(2));
    let newer = (consumer.cluster().topic("t").clone(), consumer.logs().logs.clone());
    let go_back = |consumer: &mut Consumer| {
        let partition = consumer.cluster().partition("t", 0);
        partition.leader = 1;
        partition.epoch = 0;
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 7] });
    };
    go_back(&mut consumer);
    consumer.run(secs(20));
    consumer.assign(&[(0, 14)]);
    consumer.run(secs(40));
    assert_eq!(consumer.read[&0], all(0..14));
    *consumer.cluster().topic("t") = newer.0;
    consumer.logs().logs = newer.1;
    consumer.append(0, 3);
    consumer.run(secs(5));
    assert_eq!(consumer.read[&0], all(0..17));
    go_back(&mut consumer);
    consumer.run(secs(120));
    assert_eq!(consumer.read[&0], [all(0..17), all(0..7)].concat());
}

/// Whatever happens to brokers, leaders and sessions: each record once, in order. And neither a
/// paused partition nor one with an endless backlog keeps the others from being read.
#[test]
#[ignore = "second tier: it is slow"]
fn consumer_26_random_faults_skip_or_repeat_no_record() {
    for seed in 0..25 {
        let mut chance = SmallRng::seed_from_u64(seed);
        let mut consumer = Consumer::new(&[1, 2, 3, 1], &[("fetch.max.bytes", "8000")]);
        consumer.assign(&[(0, 0), (1, 0), (2, 0), (3, 0)]);
        for _ in 0..50 {
            let id = chance.random_range(0..4_i32);
            let broker = chance.random_range(1..=3);
            match chance.random_range(0..10) {
                0 => consumer.cluster().move_leader(
                    "t",
                    usize::try_from(id).expect("positive"),
                    broker,
                ),
                1 => consumer.harness.disconnect(broker, "reset"),
                2 => consumer.logs().sessions.clear(),
                3 => consumer.harness.peer.broker(broker).silent ^= true,
                4 => _ = consumer.handle.pause(&partition(id)),
                5 => _ = consumer.handle.resume(&partition(id)),
                _ => consumer.append(id, chance.random_range(1..30)),
            }
            let time = ms(chance.random_range(0..700));
            // Sometimes the application is busy elsewhere.
            if chance.random_bool(0.3) {
                consumer.harness.advance(time);
            } else {
                consumer.run(time);
            }
        }
        (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = false);
        (0..4).for_each(|id| consumer.append(id, chance.random_range(1..60)));
        consumer.harness.advance(secs(60));
        let is_complete = |consumer: &Consumer, id| {
            consumer.read.get(&id)
                == Some(&all(0..consumer.logs().logs[&("t".to_owned(), id)].end()))
        };

        let paused = chance.random_range(0..4);
        let busy = chance.random_range(0..4);
        (0..4).for_each(|id| _ = consumer.handle.resume(&partition(id)));
        consumer.handle.pause(&partition(paused));
        let deadline = consumer.harness.now + secs(30);
        while let Some(id) =
            (0..4).find(|&id| id != paused && id != busy && !is_complete(&consumer, id))
        {
            assert!(
                consumer.harness.now < deadline,
                "seed {seed}: partition {id} is not read to its end"
            );
            consumer.append(busy, 10);
            consumer.harness.advance(ms(100));
            if let Poll::Ready(Some(polled)) = consumer.poll() {
                consumer.note_poll(polled);
            }
        }

        consumer.handle.resume(&partition(paused));
        consumer.run(secs(30));
        let Consumer { read, errors, .. } = &consumer;
        assert!(
            (0..4).all(|id| is_complete(&consumer, id)),
            "seed {seed}: {read:?}, errors {errors:?}"
        );
    }
}
