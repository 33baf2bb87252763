//! Consumers whose metadata comes from brokers that lag behind.

use milena_core::metadata::RefreshReason;
use milena_protocol::messages::MetadataRequest;

use super::*;

#[test]
fn metadata_63_consumer_leaves_a_stale_leader() {
    let mut consumer = Consumer::new(&[1], &[("bootstrap.servers", "b1:9092")]);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(2));
    consumer.harness.peer.broker(1).other_cluster = Some(consumer.cluster().clone());
    consumer.cluster().move_leader("t", 0, 2);
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!(consumer.read.get(&0), Some(&all(0..5)));
}

/// The stale responses have a topic of this name that was deleted before the consumer started.
#[test]
fn metadata_64_stale_topic_id_does_not_reset_a_consumer() {
    for is_one_broker in [true, false] {
        let set = [("bootstrap.servers", "b1:9092"), ("auto.offset.reset", "earliest")];
        let mut consumer = Consumer::reading(&set);
        let mut stale = consumer.cluster().clone();
        stale.create("t", &[1]);
        let mut responses = 0;
        consumer.harness.peer.script(ApiKey::Metadata, move |request, _| {
            responses += 1;
            let is_stale = if is_one_broker { request.broker == 1 } else { responses <= 3 };
            let asked: MetadataRequest = request.decode();
            if is_stale { request.respond(&stale.metadata(&asked)) } else { Reply::AsUsual }
        });
        for _ in 0..10 {
            consumer.handle.metadata().request_update(RefreshReason::Requested);
            consumer.run(secs(2));
        }
        assert_eq!((&consumer.read[&0], consumer.count(ApiKey::ListOffsets)), (&all(0..5), 0));
    }
}

#[test]
fn metadata_64_new_topic_id_counts_if_no_other_broker_answers() {
    let mut consumer = Consumer::reading(&[("bootstrap.servers", "b1:9092")]);
    (2..=3)
        .for_each(|id| consumer.harness.peer.broker(id).reach = crate::support::Reach::BlackHole);
    let id = consumer.cluster().create("t", &[1]).id;
    consumer.run(secs(10));
    assert_eq!(consumer.handle.metadata().view().cluster.topic_id("t"), Some(id));
}
