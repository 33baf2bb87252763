//! Fetch sessions (KIP-227).

use super::*;

#[test]
fn consumer_24_idle_partitions_are_named_once() {
    let mut consumer = Consumer::new(&[1; 50], &[]);
    consumer.append(3, 25);
    consumer.assign(&(0..50).map(|id| (id, 0)).collect::<Vec<_>>());
    consumer.run(secs(5));
    assert_eq!(consumer.read, BTreeMap::from([(3, all(0..25))]));
    let named = std::mem::take(&mut consumer.logs().named);
    assert_eq!(named[..4], [(50, 0), (1, 0), (1, 0), (1, 0)], "all, then the one that had records");
    assert!(named.len() < 16 && named[4..].iter().all(|named| *named == (0, 0)), "{named:?}");
}

#[test]
fn consumer_24_lost_session_repeats_nothing() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(0, 5);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(1));
    consumer.logs().sessions.clear();
    consumer.append(0, 5);
    consumer.run(secs(1));
    consumer.harness.disconnect(1, "reset");
    consumer.append(1, 5);
    consumer.run(secs(2));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..10)), (1, all(0..5))]));
}

/// In the second case, one broker does not respond. This must delay the close only briefly.
#[test]
fn consumer_71_close_ends_the_fetch_sessions() {
    for (silent, left) in [(None, 0), (Some(2), 1)] {
        let mut consumer = Consumer::new(&[1, 2], &[]);
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(2));
        assert_eq!(consumer.logs().sessions.len(), 2);
        if let Some(id) = silent {
            consumer.harness.peer.broker(id).silent = true;
        }
        let closed_at = consumer.harness.now;
        consumer.handle.close(closed_at);
        consumer.harness.poll();
        consumer.harness.run_until(secs(5), |harness| harness.engine.is_closed());
        assert_eq!(consumer.logs().sessions.len(), left);
        let waited = consumer.harness.now - closed_at;
        assert!(waited <= if silent.is_none() { ms(100) } else { secs(1) }, "{waited:?}");
    }
}
