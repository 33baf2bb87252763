//! Which records a poll returns, and when the consumer fetches.

use milena_protocol::records::{BATCH_HEADER_LEN, EndTransactionMarker};

use super::*;

#[test]
fn share_03_deadline_counts_from_the_request() {
    let mut worker = Worker::new(&[1], &[]);
    worker.harness.peer.broker(1).delay = ms(200);
    let mut data = locked(0, 0..1);
    data.acquired_records[0].delivery_count = 3;
    let record = worker.receive(1, data).remove(0);
    let sent_at = worker.harness.peer.asked(ApiKey::ShareFetch)[0].at;
    assert_eq!((record.deadline(), record.delivery_count), (sent_at + secs(30), 3));
    assert!(!record.is_lost(sent_at + secs(29)) && record.is_lost(sent_at + secs(30)));
}

#[test]
fn share_04_locked_offsets_without_a_record_are_gaps() {
    let mut marker =
        EndTransactionMarker { commit: true, coordinator_epoch: 0 }.to_batch(0, 1, 0, Vec::new());
    marker[..8].copy_from_slice(&2_i64.to_be_bytes());
    let records = [batch(0, 0), batch(1, 0), marker, batch(4, 0), batch(9, 0)].concat().into();
    let mut worker = Worker::new(&[1], &[]);
    assert_eq!(offsets(&worker.receive(1, PartitionData { records, ..locked(0, 1..7) })), [1, 4]);
    assert_eq!(worker.script().acknowledged, [(2, 3, Gap), (5, 6, Gap)]);
}

/// Returns the most fetches that were ahead of the application, when three brokers have a backlog.
fn most_fetches_ahead(mode: &str, time_per_poll: Duration) -> usize {
    let mut worker =
        Worker::new(&[1, 2, 3], &[("max.poll.records", "2"), ("share.acquire.mode", mode)]);
    (0..60).for_each(|n| {
        worker.offer(n % 3 + 1, locked(n % 3, i64::from(n) * 2..i64::from(n) * 2 + 2));
    });
    let mut read = [0; 3];
    let ahead = (1..=9).map(|polls| {
        let records = worker.poll().expect("records");
        assert_eq!(records.len(), 2);
        read[records[0].partition().partition as usize] += 1;
        worker.harness.advance(time_per_poll);
        worker.harness.peer.count(ApiKey::ShareFetch) - polls
    });
    let most = ahead.max().unwrap_or_default();
    assert!(read.iter().all(|polls| *polls >= 2), "the brokers take turns: {read:?}");
    most
}

#[test]
fn share_05_fetches_ahead_fit_into_a_third_of_the_lock() {
    assert_eq!(
        [ms(100), secs(4), secs(11)].map(|time| most_fetches_ahead("batch_optimized", time)),
        [3, 1, 0]
    );
}

#[test]
fn share_05_record_limit_asks_one_broker_and_never_ahead() {
    assert_eq!(most_fetches_ahead("record_limit", ms(100)), 0);
    let (worker, _) =
        Worker::holding(1, &[("max.poll.records", "2"), ("share.acquire.mode", "record_limit")]);
    let request = worker.sent::<ShareFetchRequest>().remove(0);
    assert_eq!((request.share_acquire_mode, request.max_records), (1, 2));
}

#[test]
fn share_05_poll_returns_all_that_the_broker_has_locked() {
    assert_eq!(Worker::holding(5, &[("max.poll.records", "2")]).1.len(), 5);
}

/// A worker whose poll was cancelled just before it would have returned a record.
fn with_an_unread_record() -> Worker {
    let mut worker = Worker::new(&[1], &[]);
    worker.offer(1, locked(0, 0..1));
    worker.handle.begin_poll(worker.harness.now).expect("subscribed");
    let polled =
        worker.handle.poll_records(&mut Context::from_waker(Waker::noop()), worker.harness.now);
    assert!(polled.is_pending());
    worker.harness.advance(secs(1));
    worker.handle.end_poll(worker.harness.now);
    assert!(worker.script().offers[&1].is_empty());
    worker
}

#[test]
fn unread_record_is_returned_only_while_it_is_locked() {
    let [mut in_time, mut late, mut disconnected] = [(); 3].map(|()| with_an_unread_record());
    assert_eq!(offsets(&in_time.poll().unwrap()), [0]);
    late.harness.advance(secs(30));
    late.poll_nothing();
    disconnected.harness.disconnect(1, "reset");
    disconnected.harness.advance(ms(1));
    disconnected.poll_nothing();
}

#[test]
fn idle_brokers_hardly_delay_a_busy_one() {
    let mut worker = Worker::new(&[1, 2, 3], &[("share.acquire.mode", "record_limit")]);
    worker.receive(1, locked(0, 0..1));
    let began_at = worker.harness.now;
    (1..=20).for_each(|offset| drop(worker.receive(1, locked(0, offset..offset + 1))));
    assert!(worker.harness.now - began_at < ms(400));
}

#[test]
fn share_06_unreadable_batch_is_rejected_or_released() {
    for (check_crcs, kind) in [("true", Reject), ("false", Release)] {
        let mut damaged = batch(1, 0);
        damaged[BATCH_HEADER_LEN] = 0xff;
        let records = [batch(0, 0), damaged, batch(2, 0)].concat().into();
        let mut worker = Worker::new(&[1], &[("check.crcs", check_crcs)]);
        assert_eq!(
            offsets(&worker.receive(1, PartitionData { records, ..locked(0, 0..3) })),
            [0, 2]
        );
        assert_eq!(worker.script().acknowledged, [(1, 1, kind)]);
        assert!(worker.poll().unwrap_err().to_string().starts_with("t-0 at offset 1"));
    }
}

#[test]
fn share_06_cut_off_batch_is_released() {
    let mut data = locked(0, 0..2);
    data.records.truncate(data.records.len() - 1);
    let mut worker = Worker::new(&[1], &[]);
    assert_eq!(offsets(&worker.receive(1, data)), [0]);
    assert_eq!(worker.script().acknowledged, [(1, 1, Release)]);
}

#[test]
fn share_50_empty_batch_and_absurd_ranges_do_no_harm() {
    let mut empty = batch(0, 0);
    empty.truncate(BATCH_HEADER_LEN);
    empty[8..12].copy_from_slice(&49_i32.to_be_bytes());
    empty[BATCH_HEADER_LEN - 4..].fill(0);
    let ranges = [(i64::MIN, 0), (9, 3), (0, 1 << 60), (5, i64::MAX)];
    let ranges = ranges.map(|(first_offset, last_offset)| AcquiredRecords {
        first_offset,
        last_offset,
        delivery_count: 1,
    });
    let mut worker = Worker::new(&[1], &[("check.crcs", "false")]);
    worker.offer(
        1,
        PartitionData {
            records: empty.into(),
            acquired_records: ranges.into(),
            ..Default::default()
        },
    );
    worker.poll_nothing();
    assert_eq!(worker.script().acknowledged, [(0, 1 << 60, Gap)]);
}

#[test]
fn poll_decodes_only_about_fetch_max_bytes() {
    let (mut worker, records) = Worker::holding(2, &[("fetch.max.bytes", "1")]);
    assert_eq!([offsets(&records), offsets(&worker.poll().unwrap())], [[0], [1]]);
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept)]);
}

#[test]
fn share_41_unknown_error_code_is_retried() {
    let mut worker = Worker::new(&[1], &[]);
    worker.offer(1, PartitionData { error_code: ErrorCode(5120), ..Default::default() });
    assert_eq!(offsets(&worker.receive(1, locked(0, 0..1))), [0]);
}
