//! Consumers with assigned partitions.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, StreamConsumer};
use rdkafka::error::KafkaError;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use rdkafka::{Message, Offset};

use crate::support::*;

/// The broker's fetch session still has the partition, and nothing in it has changed.
#[test]
fn rdkafka_10_end_is_reported_after_a_new_assignment() {
    let cluster = TestCluster::new(1, 1);
    let consumer = cluster.consumer(0, &[("enable.partition.eof", "true")]);
    for _ in 0..3 {
        consumer.assign(&list(1, Offset::Offset(0))).unwrap();
        assert_eq!(consumer.poll(LONG).unwrap().unwrap_err(), KafkaError::PartitionEOF(0));
    }
}

#[test]
fn rdkafka_13_only_store_offset_adds_one() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster
        .consumer(1, &[("enable.auto.offset.store", "false"), ("auto.commit.interval.ms", "10")]);
    next_offset(&consumer);
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert_eq!(cluster.committed(), Offset::Invalid);
    consumer.store_offset("t", 0, 2).unwrap();
    assert_eventually(|| cluster.committed() == Offset::Offset(3));
    consumer.store_offsets(&list(1, Offset::Offset(5))).unwrap();
    assert_eventually(|| cluster.committed() == Offset::Offset(5));
    assert!(consumer.store_offset("t", 1, 0).is_err());
}

#[test]
fn stored_offset_is_committed_after_a_lower_commit() {
    let cluster = TestCluster::new(1, 1);
    let consumer = cluster.consumer(1, &[("enable.auto.commit", "false")]);
    consumer.store_offset("t", 0, 9).unwrap();
    consumer.commit(&list(1, Offset::Offset(5)), CommitMode::Sync).unwrap();
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert_eq!(cluster.committed(), Offset::Offset(10));
}

#[test]
fn rdkafka_14_commits_are_retried_in_order() {
    let cluster = TestCluster::new(1, 1);
    let consumer = cluster.consumer(1, &[]);
    consumer.commit(&list(1, Offset::Invalid), CommitMode::Sync).unwrap();
    cluster.0.request_errors(
        RDKafkaApiKey::OffsetCommit,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_COORDINATOR; 2],
    );
    for offset in (7..50).rev() {
        consumer.commit(&list(1, Offset::Offset(offset)), CommitMode::Async).unwrap();
    }
    assert_eq!(first_offset(&consumer.committed(LONG).unwrap()), Offset::Offset(7));
}

/// The last commit is either one of the merged ones, or a blocking one that they must not overtake.
#[test]
fn rdkafka_14_commits_above_the_limit_are_merged() {
    let cluster = TestCluster::new(1, 1);
    let loading = [RDKafkaRespErr::RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS; 1_000];
    for (blocking, last, callbacks) in [(None, 7, 1_001), (Some(3), 3, 1_002)] {
        let consumer = cluster.consumer(1, &[]);
        cluster.0.request_errors(RDKafkaApiKey::OffsetCommit, &loading);
        for offset in (7..3_000).rev() {
            consumer.commit(&list(1, Offset::Offset(offset)), CommitMode::Async).unwrap();
        }
        cluster.0.clear_request_errors(RDKafkaApiKey::OffsetCommit);
        if let Some(offset) = blocking {
            consumer.commit(&list(1, Offset::Offset(offset)), CommitMode::Sync).unwrap();
        }
        assert_eq!(first_offset(&consumer.committed(LONG).unwrap()), Offset::Offset(last));
        assert!(consumer.poll(SHORT).is_none());
        assert_eq!(consumer.context().log.lock().matches("commit result: Ok").count(), callbacks);
    }
}

#[test]
fn rdkafka_15_seek_and_pause_take_effect_at_once() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster.consumer(0, &[]);
    let all = list(1, Offset::End);
    consumer.assign(&all).unwrap();
    for offset in [0, 6, 2] {
        consumer.seek("t", 0, Offset::Offset(offset), LONG).unwrap();
        assert_eq!(next_offset(&consumer), offset);
    }
    consumer.pause(&all).unwrap();
    assert!(consumer.poll(SHORT).is_none());
    consumer.resume(&all).unwrap();
    assert_eq!(next_offset(&consumer), 3);
}

#[test]
fn consumer_05_added_partition_restarts_no_stopped_one() {
    let cluster = TestCluster::new(1, 2);
    cluster.fill(2, 1, 1);
    let consumer = cluster.consumer(1, &[("auto.offset.reset", "error")]);
    assert_eq!(next_offset(&consumer), 0);
    consumer.seek("t", 0, Offset::Offset(99), LONG).unwrap();
    assert!(consumer.poll(LONG).unwrap().is_err());
    let mut second = rdkafka::TopicPartitionList::new();
    second.add_partition_offset("t", 1, Offset::Beginning).unwrap();
    consumer.incremental_assign(&second).unwrap();
    assert_eq!(consumer.poll(LONG).unwrap().unwrap().partition(), 1);
    assert!(consumer.poll(SHORT).is_none());
}

#[test]
fn rdkafka_30_pause_outlives_an_assignment() {
    let cluster = TestCluster::new(1, 2);
    cluster.fill(2, 1, 1);
    let consumer = cluster.consumer(1, &[]);
    let first = list(1, Offset::Beginning);
    consumer.pause(&first).unwrap();
    consumer.unassign().unwrap();
    consumer.assign(&list(2, Offset::Beginning)).unwrap();
    assert_eq!(consumer.poll(LONG).unwrap().unwrap().partition(), 1);
    assert!(consumer.poll(SHORT).is_none());
    consumer.resume(&first).unwrap();
    assert_eq!(consumer.poll(LONG).unwrap().unwrap().partition(), 0);
}

#[test]
fn rdkafka_16_one_call_returns_all_watermarks() {
    let cluster = TestCluster::new(1, 20);
    cluster.fill(20, 3, 1);
    assert_eq!(
        cluster.consumer(0, &[]).offsets_for_times(list(20, Offset::End), LONG),
        Ok(list(20, Offset::Offset(3)))
    );
}

/// Polls the main queue until it has returned the last of `count` records of partition 1.
fn read_second_partition(consumer: &BaseConsumer<Recorder>, count: i64) {
    for offset in 0..count {
        let message = consumer.poll(LONG).unwrap().unwrap();
        assert_eq!((message.partition(), message.offset()), (1, offset));
    }
}

/// Each worker reads one record and ends, while the program keeps polling the main queue.
#[test]
fn rdkafka_17_dropped_queue_keeps_its_records_for_the_next_one() {
    let cluster = TestCluster::new(1, 2);
    cluster.fill(2, 9, 1);
    let consumer = Arc::new(cluster.consumer(0, &[]));
    drop(consumer.split_partition_queue("t", 0));
    consumer.assign(&list(2, Offset::Beginning)).unwrap();
    read_second_partition(&consumer, 9);

    for offset in 0..3 {
        let queue = consumer.split_partition_queue("t", 0).unwrap();
        assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), offset);
        drop(queue);
        assert!(consumer.poll(SHORT).is_none());
    }

    drop(consumer);
    assert_eq!(cluster.committed(), Offset::Offset(3));
}

/// Each partition has 200 kB, in batches of 10 kB.
#[test]
fn rdkafka_17_dropped_queue_is_bounded_and_does_not_stop_the_others() {
    let cluster = TestCluster::new(1, 2);
    cluster.fill(2, 200, 1000);
    let properties = [("queued.max.messages.kbytes", "60"), ("statistics.interval.ms", "5")];
    let consumer = Arc::new(cluster.consumer(1, &properties));
    let queue = consumer.split_partition_queue("t", 0).unwrap();
    assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), 0);
    drop(queue);

    let second = [("t".to_owned(), 1, Offset::Beginning)].into_iter().collect();
    consumer.incremental_assign(&second).unwrap();
    read_second_partition(&consumer, 200);

    let statistics = &consumer.context().statistics;
    *statistics.lock() = Default::default();
    assert_eventually(|| consumer.poll(SHORT).is_none() && statistics.lock().cgrp.is_some());
    let unread = statistics.lock().topics["t"].partitions[&0].fetchq_size;
    assert!((1..=60 * 1024).contains(&unread), "{unread} bytes are unread");
}

#[test]
fn rdkafka_17_unread_queue_does_not_stop_the_others() {
    let cluster = TestCluster::new(1, 3);
    cluster.fill(3, 50, 1000);
    let consumer = Arc::new(cluster.consumer(3, &[("queued.max.messages.kbytes", "30")]));
    for queue in [2, 0, 1].map(|partition| consumer.split_partition_queue("t", partition).unwrap())
    {
        for offset in 0..50 {
            assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), offset);
        }
    }
}

/// The records of the new topic fill the queue behind the unread ones of the old topic.
#[test]
fn rdkafka_17_full_queue_skips_no_record_of_a_new_topic() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 3, 1);
    let properties = [("queued.max.messages.kbytes", "20"), ("statistics.interval.ms", "5")];
    let consumer = Arc::new(cluster.consumer(1, &properties));
    let queue = consumer.split_partition_queue("t", 0).unwrap();
    let wait_for_unread = |count| {
        assert_eventually(|| {
            _ = consumer.poll(SHORT);
            let statistics = consumer.context().statistics.lock();
            let partition = statistics.topics.get("t").and_then(|topic| topic.partitions.get(&0));
            partition.is_some_and(|known| (known.app_offset, known.fetchq_cnt) == (1, count))
        });
    };
    assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), 0);
    wait_for_unread(2);
    cluster.delete_topic();
    cluster.0.create_topic("t", 1, 1).unwrap();
    cluster.fill(1, 5, 9_000);
    wait_for_unread(3);
    for offset in [1, 2, 0, 1, 2, 3, 4] {
        assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), offset);
    }
}

/// The topic has 12 MB. The bytes from the sockets show how much the consumer holds.
#[test]
#[ignore = "second tier: it is slow"]
fn rdkafka_18_slow_consumer_stays_within_its_limit() {
    let cluster = TestCluster::new(3, 200);
    cluster.fill(200, 15, 4000);
    for limit in [("queued.max.messages.kbytes", "1024"), ("queued.min.messages", "100")] {
        let consumer = cluster.consumer(
            200,
            &[limit, ("max.partition.fetch.bytes", "200000"), ("statistics.interval.ms", "1")],
        );
        let mut received = 0;
        for read in 1..=50 {
            next_offset(&consumer);
            // The slow work of the program.
            consumer.fetch_watermarks("t", 0, LONG).unwrap();
            received = consumer.context().statistics.lock().rx_bytes;
            assert!(received - read * 4000 < 1 << 20, "{received} bytes after {read} records");
        }
        assert!(received > 0);
    }
}

/// The limit is small, so that each stream often waits. No timer wakes a partition stream: a lost
/// wake-up never ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "second tier: it is slow"]
async fn rdkafka_19_no_stream_sleeps_while_records_wait() {
    let cluster = TestCluster::new(1, 4);
    cluster.fill(4, 25_000, 1);
    let config =
        cluster.config(&[("statistics.interval.ms", "5"), ("queued.max.messages.kbytes", "40")]);
    let consumer: Arc<StreamConsumer> = Arc::new(config.create().unwrap());
    let mut readers = tokio::task::JoinSet::new();
    let received = Arc::new(AtomicUsize::new(0));
    for partition in 0..4 {
        let received = Arc::clone(&received);
        let main = Arc::clone(&consumer);
        let queue =
            (partition > 0).then(|| consumer.split_partition_queue("t", partition).unwrap());
        readers.spawn(async move {
            for offset in 0..25_000 {
                let message = match &queue {
                    Some(queue) => queue.recv().await,
                    None => main.recv().await,
                };
                assert_eq!(
                    message.map(|message| (message.partition(), message.offset())),
                    Ok((partition, offset))
                );
                received.fetch_add(1, Ordering::Relaxed);
                tokio::task::yield_now().await;
            }
        });
    }
    consumer.assign(&list(4, Offset::Beginning)).unwrap();
    let mut ended = pin!(readers.join_all());
    while tokio::time::timeout(LONG, &mut ended).await.is_err() {
        assert!(received.swap(0, Ordering::Relaxed) > 0, "a stream sleeps");
    }
}

#[test]
fn rdkafka_11_statistics_have_the_lag() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster.consumer(1, &[("statistics.interval.ms", "10")]);
    next_offset(&consumer);
    consumer.pause(&list(1, Offset::Invalid)).unwrap();
    *consumer.context().statistics.lock() = Default::default();
    assert_eventually(|| {
        consumer.poll(SHORT).is_none() && consumer.context().statistics.lock().cgrp.is_some()
    });
    let statistics = consumer.context().statistics.lock();
    let partition = &statistics.topics["t"].partitions[&0];
    assert_eq!((partition.hi_offset, partition.consumer_lag, partition.stored_offset), (9, 8, 1));
}

/// The other consumer's commit has the effect of a delayed OffsetCommit.
#[test]
fn rdkafka_60_commit_of_an_unchanged_offset_is_sent() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster.consumer(1, &[("enable.auto.commit", "false")]);
    while next_offset(&consumer) < 4 {}
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    cluster.consumer(0, &[]).commit(&list(1, Offset::Offset(2)), CommitMode::Sync).unwrap();
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert_eq!(cluster.committed(), Offset::Offset(5));
}

/// The program has failed at offset 4, and wants that record again.
#[test]
fn rdkafka_62_seek_back_lowers_the_stored_offset() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster.consumer(1, &[("auto.commit.interval.ms", "0")]);
    while next_offset(&consumer) < 4 {}
    consumer.seek("t", 0, Offset::Offset(4), LONG).unwrap();
    drop(consumer);
    assert_eq!(cluster.committed(), Offset::Offset(4));
}

#[test]
fn rdkafka_60_commit_of_stored_offsets_does_not_undo_a_later_one() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = cluster.consumer(1, &[("auto.commit.interval.ms", "0")]);
    while next_offset(&consumer) < 4 {}
    consumer.commit(&list(1, Offset::Offset(7)), CommitMode::Sync).unwrap();
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert_eq!(cluster.committed(), Offset::Offset(7));
    // Only the last auto-commit does, as in librdkafka.
    drop(consumer);
    assert_eq!(cluster.committed(), Offset::Offset(5));
}

#[test]
fn consumer_27_partition_continues_after_corrupt_message() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let corrupt = RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_MSG;
    cluster.0.request_errors(RDKafkaApiKey::Fetch, &[corrupt; 2]);
    let consumer = cluster.consumer(1, &[]);
    assert_eq!(
        consumer.poll(LONG).unwrap().unwrap_err(),
        KafkaError::MessageConsumption(corrupt.into())
    );
    assert_eventually(
        || matches!(consumer.poll(SHORT), Some(Ok(message)) if message.offset() == 0),
    );
}

/// The 16 partitions have 640 kB together, and the limit has room for a few of their fetches.
#[test]
fn rdkafka_17_full_queues_fetch_each_record_once() {
    let cluster = TestCluster::new(1, 16);
    cluster.fill(16, 10, 4000);
    let properties = [("queued.max.messages.kbytes", "200"), ("statistics.interval.ms", "1")];
    let consumer = Arc::new(cluster.consumer(0, &properties));
    let queues = Vec::from_iter((0..16).map(|id| consumer.split_partition_queue("t", id).unwrap()));
    consumer.assign(&list(16, Offset::Beginning)).unwrap();
    for offset in 0..10 {
        for queue in &queues {
            assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), offset);
        }
    }
    assert_eventually(|| {
        consumer.poll(SHORT).is_none() && consumer.context().statistics.lock().rx_bytes > 640_000
    });
    let received = consumer.context().statistics.lock().rx_bytes;
    assert!(received < 800_000, "{received} bytes were fetched");
}

#[test]
fn rdkafka_17_callback_runs_when_the_empty_queue_gets_records() {
    let cluster = TestCluster::new(1, 1);
    let consumer = Arc::new(cluster.consumer(1, &[]));
    let calls = Arc::new(AtomicUsize::new(0));
    let mut queue = consumer.split_partition_queue("t", 0).unwrap();
    let counter = Arc::clone(&calls);
    queue.set_nonempty_callback(move || _ = counter.fetch_add(1, Ordering::SeqCst));
    for count in 1..=3 {
        cluster.fill(1, 1, 1);
        assert_eventually(|| calls.load(Ordering::SeqCst) == count);
        assert!(queue.poll(std::time::Duration::ZERO).is_some());
    }
}

#[test]
fn warnings_04_reset_reaches_the_log_of_the_context() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 3, 10);
    let consumer = cluster.consumer(0, &[]);
    consumer.assign(&list(1, Offset::Offset(99))).unwrap();
    assert_eq!(next_offset(&consumer), 0);
    let expected = "Warning OFFSET: the position in t-0 was reset from offset 99 to offset 0";
    assert_eventually(|| {
        consumer.poll(SHORT);
        consumer.context().log.lock().contains(expected)
    });
}

#[test]
fn warnings_01_retry_reaches_the_log_of_the_context() {
    let cluster = TestCluster::new(1, 1);
    let consumer = cluster.consumer(1, &[("bootstrap.servers", "127.0.0.1:1")]);
    assert_eventually(|| {
        consumer.poll(SHORT);
        consumer
            .context()
            .log
            .lock()
            .contains("Warning FAIL: cannot reach the bootstrap address 127.0.0.1:1")
    });
}
