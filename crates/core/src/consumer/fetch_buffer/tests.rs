//! Tests of the buffer without a driver.

use std::collections::BTreeMap;
use std::task::{Context, Poll};

use milena_protocol::Uuid;
use milena_protocol::messages::FetchResponse;
use milena_protocol::messages::fetch_response::PartitionData;

use super::*;
use crate::consumer::fetched_batches::SharedResponse;
use crate::consumer::fetched_batches::tests::batch_at;
use crate::consumer::{
    BatchOrigin, FetchPosition, PartitionOffsets, RecordOrigin, StartAt, errors,
};
use crate::error::ErrorKind;
use crate::signal::Signal;

fn partition(id: i32) -> TopicPartition {
    TopicPartition::new("t", id)
}

fn read(id: i32, offset: i64, records: Vec<u8>) -> FetchedBatches {
    let data = PartitionData { records: Some(records.into()), ..Default::default() };
    FetchedBatches::read(partition(id), Uuid::ZERO, FetchPosition::new(offset), data).0
}

fn fetched(id: i32, offset: i64) -> FetchedBatches {
    read(id, offset, batch_at(offset))
}

/// A buffer with partitions 0 and 1, and their ids. A broker's share is 16 batches, that of a
/// partition 10.
fn buffer() -> (FetchBuffer, [FetchId; 2]) {
    buffer_with(1)
}

fn buffer_with(max_poll_records: i64) -> (FetchBuffer, [FetchId; 2]) {
    let size = i32::try_from(batch_at(0).len()).expect("a small batch");
    let config = ConsumerConfig {
        max_poll_records,
        fetch_max_bytes: 16 * i32::try_from(fetched(0, 0).memory()).expect("a small batch"),
        max_partition_fetch_bytes: Some(10 * size),
        ..Default::default()
    };
    let buffer = FetchBuffer::new(&Arc::new(config));
    buffer.assign([0, 1].map(|id| (partition(id), StartAt::Offset(0))).into());
    let changes = buffer.take_changes();
    (buffer, [0, 1].map(|index| changes[index].1.expect("assigned").id))
}

fn poll(buffer: &FetchBuffer, driver: &Signal) -> Poll<Option<FetchOutcome>> {
    buffer.poll_take(None, driver, &mut Context::from_waker(Waker::noop()))
}

/// Takes the next batches. Returns their partition and the offset of the fetch.
fn take(buffer: &FetchBuffer) -> Poll<Option<(i32, i64)>> {
    let place = |taken: FetchOutcome| {
        let FetchOutcome::Batches(fetched) = taken else { panic!("{taken:?}") };
        (fetched.partition.partition, fetched.from)
    };
    poll(buffer, &Signal::default()).map(|taken| taken.map(place))
}

fn committable(buffer: &FetchBuffer) -> i64 {
    buffer.positions(PartitionOffsets::committable)[0].position.offset
}

fn store(buffer: &FetchBuffer, position: FetchPosition, origin: RecordOrigin) {
    buffer.with_offsets(&partition(0), |offsets| offsets.stored(position, "", origin));
}

fn position(buffer: &FetchBuffer) -> Option<i64> {
    buffer.position(&partition(0)).map(|position| position.offset)
}

#[test]
fn consumer_23_one_poll_returns_several_small_responses() {
    let (buffer, [id, _]) = buffer_with(3);
    let room = buffer.room(1, 1);
    for offset in 0..5 {
        buffer.push(id, 1, fetched(0, offset));
    }
    assert_eq!([take(&buffer), take(&buffer)], [0, 3].map(|from| Poll::Ready(Some((0, from)))));
    assert_eq!(
        (take(&buffer), position(&buffer), buffer.room(1, 1)),
        (Poll::Pending, Some(5), room)
    );
}

#[test]
fn consumer_21_broker_with_much_unread_waits_until_half_is_read() {
    let (buffer, [id, _]) = buffer();
    let size = fetched(0, 0).memory();
    let driver = Signal::default();
    for (count, offset) in (0..4).enumerate() {
        assert_eq!(buffer.room(1, 1), Some((16 - count) * size));
        buffer.push(id, 1, fetched(0, offset));
    }
    assert_eq!((buffer.room(1, 1), buffer.room(2, 1)), (None, Some(16 * size)));
    assert!(poll(&buffer, &driver).is_ready() && !driver.take());
    assert_eq!(buffer.room(1, 1), None, "three are left");
    assert!(poll(&buffer, &driver).is_ready() && driver.take(), "the driver is woken");
    assert_eq!(buffer.room(1, 1), Some(14 * size));
    assert!(poll(&buffer, &driver).is_ready() && !driver.take(), "once");
}

#[test]
fn consumer_21_slow_readers_stay_within_both_limits() {
    let (buffer, ids) = buffer();
    buffer.split();
    assert_eq!(buffer.room(1, 1), Some(4 * fetched(0, 0).memory()));
    let fill = |id, index| {
        let fetch = |offset: &i64| {
            !buffer.is_behind(&partition(index), 1) && buffer.push(id, 1, fetched(index, *offset))
        };
        (0..99).take_while(fetch).count()
    };
    assert_eq!(
        (fill(ids[0], 0), fill(ids[1], 1)),
        (10, 3),
        "another response of four batches could exceed the limit"
    );
    buffer.assign([0, 1, 2].map(|id| (partition(id), StartAt::Offset(0))).into());
    assert!(buffer.is_behind(&partition(2), 1), "the broker's share is full");
    let driver = Signal::default();
    let mut cx = Context::from_waker(Waker::noop());
    assert!(buffer.poll_take(Some(&partition(2)), &driver, &mut cx).is_pending() && driver.take());
    assert_eq!(fill(buffer.last_id(), 2), 1, "a reader that waits still gets records");
    buffer.seek(&partition(0), StartAt::Beginning);
    assert!(!buffer.is_behind(&partition(0), 1));
}

#[test]
fn consumer_02_older_subscription_does_not_undo_a_newer_one() {
    let (buffer, [id, _]) = buffer();
    buffer.push(id, 1, fetched(0, 0));
    buffer.select(2, |_| true);
    buffer.select(1, |_| false);
    assert_eq!(take(&buffer), Poll::Ready(Some((0, 0))));
    buffer.push(id, 1, fetched(0, 1));
    buffer.select(4, |_| false);
    assert_eq!([3, 5].map(|version| buffer.select(version, |_| true)), [false, true]);
    assert_eq!(take(&buffer), Poll::Pending);
}

#[test]
fn consumer_05_kept_partition_keeps_records_and_pause() {
    let (buffer, ids) = buffer();
    buffer.push(ids[0], 1, fetched(0, 0));
    assert!(take(&buffer).is_ready());
    buffer.push(ids[0], 1, fetched(0, 1));
    buffer.push(ids[1], 1, fetched(1, 0));
    buffer.set_paused(&partition(0), true);
    buffer.assign([(partition(0), StartAt::Offset(0))].into());
    assert_eq!((take(&buffer), position(&buffer)), (Poll::Pending, Some(1)));
    buffer.set_paused(&partition(0), false);
    assert_eq!([take(&buffer), take(&buffer)], [Poll::Ready(Some((0, 1))), Poll::Pending]);
    buffer.assign([(partition(0), StartAt::Offset(7))].into());
    assert_eq!(position(&buffer), Some(7), "another start is a seek");
    buffer.assign(BTreeMap::new());
    assert_eq!(take(&buffer), Poll::Ready(None));
}

#[test]
fn consumer_05_kept_partition_stays_stopped() {
    let (buffer, [id, _]) = buffer();
    buffer.push(id, 1, fetched(0, 0));
    assert!(take(&buffer).is_ready());
    buffer.fail(id, &partition(0), errors::topic_deleted(&partition(0)));
    buffer.assign([0, 1, 2].map(|id| (partition(id), StartAt::Offset(0))).into());
    assert_eq!(position(&buffer), Some(1));
    assert!(matches!(
        poll(&buffer, &Signal::default()),
        Poll::Ready(Some(FetchOutcome::Failed(..)))
    ));
}

/// Each response has 100 batches of each partition. The application is always in the middle of one.
#[test]
fn consumer_94_responses_are_not_copied_at_full_speed() {
    let buffer =
        FetchBuffer::new(&Arc::new(ConsumerConfig { max_poll_records: 100, ..Default::default() }));
    buffer.assign((0..4).map(|id| (partition(id), StartAt::Offset(0))).collect());
    let changes = buffer.take_changes();
    let mut addresses = VecDeque::new();
    for (number, from) in (1..20).zip((0..).step_by(100)) {
        for (name, wanted) in &changes {
            let mut fetched =
                read(name.partition, from, (from..from + 100).flat_map(batch_at).collect());
            addresses.push_back(fetched.batches[0].bytes().as_ptr());
            fetched.set_response(SharedResponse::new(
                number,
                1,
                4 * fetched.size,
                &FetchResponse::default(),
            ));
            buffer.push(wanted.expect("assigned").id, 1, fetched);
        }
        while addresses.len() > 5 {
            let Poll::Ready(Some(FetchOutcome::Batches(polled))) =
                poll(&buffer, &Signal::default())
            else {
                panic!("no records")
            };
            assert_eq!(Some(polled.batches[0].bytes().as_ptr()), addresses.pop_front());
        }
    }
}

#[test]
fn consumer_95_rest_of_a_paused_fetch_counts_and_returns() {
    let (buffer, [id, _]) = buffer();
    let room = buffer.room(1, 1);
    buffer.push(id, 1, read(0, 0, [batch_at(0), batch_at(1)].concat()));
    assert!(take(&buffer).is_ready() && buffer.set_paused(&partition(0), true));
    assert!(take(&buffer).is_pending() && buffer.room(1, 1) < room);
    buffer.set_paused(&partition(0), false);
    assert_eq!((take(&buffer), buffer.room(1, 1)), (Poll::Ready(Some((0, 1))), room));
}

#[test]
fn error_is_returned_after_the_records_before_it() {
    let (buffer, [id, _]) = buffer();
    buffer.push(id, 1, fetched(0, 0));
    buffer.fail(id, &partition(0), errors::topic_deleted(&partition(0)));
    assert!(!buffer.push(id, 1, fetched(0, 1)));
    assert_eq!(take(&buffer), Poll::Ready(Some((0, 0))));
    let failed = poll(&buffer, &Signal::default());
    assert!(matches!(
        failed,
        Poll::Ready(Some(FetchOutcome::Failed(failed, _))) if failed == partition(0)
    ));
    assert_eq!(take(&buffer), Poll::Pending, "the other one is read");
}

/// Returns a buffer whose partition 0 has records up to offset 4, and the result of a poll of the
/// first three.
fn polled_buffer() -> (Arc<FetchBuffer>, BatchOrigin) {
    let (buffer, [id, _]) = buffer_with(3);
    let buffer = Arc::new(buffer);
    (0..5).for_each(|offset| assert!(buffer.push(id, 1, fetched(0, offset))));
    let Poll::Ready(Some(FetchOutcome::Batches(polled))) = poll(&buffer, &Signal::default()) else {
        panic!("no records")
    };
    let origin =
        BatchOrigin { buffer: Some(Arc::<FetchBuffer>::downgrade(&buffer)), ..polled.origin };
    (buffer, origin)
}

#[test]
fn consumer_27_undecodable_record_is_never_committed() {
    for is_revoked in [false, true] {
        let (buffer, origin) = polled_buffer();
        if is_revoked {
            buffer.revoke(&[partition(0)].into());
        }
        origin.stop_at(&partition(0), 1);
        buffer.mark_handled(None);
        assert_eq!((take(&buffer), position(&buffer)), (Poll::Pending, Some(1)));
        assert_eq!(committable(&buffer), 1);
    }
}

#[test]
fn consumer_27_undecodable_record_does_not_undo_a_seek() {
    let (buffer, origin) = polled_buffer();
    buffer.seek(&partition(0), StartAt::Offset(9));
    origin.stop_at(&partition(0), 1);
    buffer.push(buffer.last_id(), 1, fetched(0, 9));
    assert_eq!(take(&buffer), Poll::Ready(Some((0, 9))));
}

#[test]
fn consumer_27_position_stays_on_a_damaged_batch() {
    let (buffer, ids) = buffer();
    let mut damaged = batch_at(1);
    *damaged.last_mut().expect("a byte") ^= 1;
    buffer.push(ids[0], 1, read(0, 0, [batch_at(0), damaged].concat()));
    buffer.push(ids[0], 1, fetched(0, 2));
    buffer.push(ids[1], 1, fetched(1, 0));
    assert_eq!([take(&buffer), take(&buffer)], [0, 1].map(|id| Poll::Ready(Some((id, 0)))));
    let failed = poll(&buffer, &Signal::default());
    let Poll::Ready(Some(FetchOutcome::Failed(_, error))) = failed else { panic!("{failed:?}") };
    assert_eq!((error.kind(), error.offset()), (ErrorKind::Corrupt, Some(1)));
    assert_eq!((take(&buffer), position(&buffer)), (Poll::Pending, Some(1)));
    assert!(buffer.seek(&partition(0), StartAt::Offset(2)));
    buffer.push(buffer.last_id(), 1, fetched(0, 2));
    assert_eq!(take(&buffer), Poll::Ready(Some((0, 2))));
}

#[test]
fn consumer_06_seek_in_a_pause_drops_the_records() {
    let (buffer, [id, _]) = buffer();
    buffer.push(id, 1, fetched(0, 0));
    buffer.set_paused(&partition(0), true);
    assert!(buffer.seek(&partition(0), StartAt::Offset(7)));
    assert!(!buffer.push(id, 1, fetched(0, 1)), "from before the seek");
    assert!(buffer.push(buffer.last_id(), 1, fetched(0, 7)));
    assert_eq!(take(&buffer), Poll::Pending);
    buffer.set_paused(&partition(0), false);
    assert_eq!(take(&buffer), Poll::Ready(Some((0, 7))));
}

#[test]
fn reset_moves_the_position_after_the_unread_records() {
    let (buffer, [id, _]) = buffer();
    buffer.push(id, 1, fetched(0, 0));
    buffer.set_position(id, &partition(0), FetchPosition::new(50), Uuid::ZERO);
    assert_eq!((position(&buffer), take(&buffer)), (Some(0), Poll::Ready(Some((0, 0)))));
    buffer.mark_handled(None);
    assert_eq!((take(&buffer), committable(&buffer)), (Poll::Pending, 50));
}

#[test]
fn lag_is_the_distance_to_the_high_watermark() {
    let (buffer, [id, _]) = buffer();
    assert_eq!(buffer.lag(&partition(0)), None);
    let mut records = fetched(0, 0);
    records.high_watermark = 9;
    buffer.push(id, 1, records);
    assert_eq!(buffer.lag(&partition(0)), Some(9));
    assert!(take(&buffer).is_ready());
    assert_eq!(buffer.lag(&partition(0)), Some(8));
}

#[test]
fn offsets_are_stored_again_after_a_truncation() {
    let (buffer, [id, _]) = buffer();
    buffer.set_position(id, &partition(0), FetchPosition::new(9), Uuid::ZERO);
    buffer.convert(Handling::Store);
    buffer.confirm_transaction(&partition(0), FetchPosition::new(8), Uuid::ZERO, id);
    buffer.set_position(id, &partition(0), FetchPosition::new(3), Uuid::ZERO);
    buffer.push(id, 1, fetched(0, 3));
    assert!(take(&buffer).is_ready());
    store(&buffer, FetchPosition::new(4), RecordOrigin::default());
    assert_eq!(committable(&buffer), 4);
}

#[test]
fn consumer_82_record_from_before_a_truncation_is_not_stored() {
    let (buffer, [id, _]) = buffer();
    buffer.convert(Handling::Store);
    buffer.push(id, 1, fetched(0, 0));
    let Poll::Ready(Some(FetchOutcome::Batches(polled))) = poll(&buffer, &Signal::default()) else {
        panic!()
    };
    buffer.set_position(id, &partition(0), FetchPosition::new(0), Uuid::ZERO);
    store(&buffer, FetchPosition::new(1), polled.record_origin());
    assert_eq!(committable(&buffer), 0);
}

/// Offset 0 is stored, and offset 1 is in work. The seeks go to a deleted offset, and
/// auto.offset.reset moves the position to the end.
#[test]
fn consumer_82_reset_after_a_seek_passes_no_unstored_record() {
    for seeks in 1..=2 {
        let (buffer, [id, _]) = buffer();
        buffer.convert(Handling::Store);
        let origins = [0, 1].map(|offset| {
            buffer.push(id, 1, fetched(0, offset));
            let Poll::Ready(Some(FetchOutcome::Batches(polled))) =
                poll(&buffer, &Signal::default())
            else {
                panic!()
            };
            polled.record_origin()
        });
        store(&buffer, FetchPosition::new(1), origins[0]);
        assert!((0..seeks).all(|_| buffer.seek(&partition(0), StartAt::Offset(0))));
        let id = buffer.take_changes()[0].1.expect("assigned").id;
        buffer.set_position(id, &partition(0), FetchPosition::new(9), Uuid::ZERO);
        assert_eq!(committable(&buffer), 1);
        store(&buffer, FetchPosition::new(2), origins[1]);
        buffer.set_position(id, &partition(0), FetchPosition::new(10), Uuid::ZERO);
        assert_eq!(committable(&buffer), 10, "no record is in work any more");
    }
}

#[test]
fn buffer_counts_its_partitions_and_queued_records() {
    let (buffer, [id, _]) = buffer();
    for offset in 0..4 {
        buffer.push(id, 1, fetched(0, offset));
    }
    assert!(take(&buffer).is_ready());
    let status = buffer.status(&partition(0));
    assert_eq!(
        (buffer.partition_count(), status.unread_offsets, status.unread_bytes),
        (2, 3, 3 * fetched(0, 0).size)
    );
}

#[test]
fn rdkafka_17_shared_reader_yields_to_a_full_queue_until_it_waits() {
    let (buffer, [id, _]) = buffer();
    buffer.set_queue(&partition(0), Waker::noop().clone());
    buffer.room(1, 1);
    (0..13).for_each(|offset| assert!(buffer.push(id, 1, fetched(0, offset))));
    for is_behind in [true, false] {
        assert!(buffer.take_changes().iter().any(|(changed, _)| *changed == partition(1)));
        assert_eq!(buffer.is_behind(&partition(1), 1), is_behind);
        assert_eq!(take(&buffer), Poll::Pending);
    }
    assert_eq!(buffer.status(&partition(0)).unread_offsets, 13, "the queue keeps its records");
}

#[test]
fn consumer_02_returning_topic_is_noticed_whenever_its_revocation_begins() {
    for revoked_before_version in 1..=3 {
        let (buffer, _) = buffer();
        let has_returned = [(1, false), (2, true)].map(|(version, is_subscribed)| {
            if version == revoked_before_version {
                buffer.revoke(&[0, 1].map(partition).into());
            }
            buffer.select(version, |_| is_subscribed)
        });
        assert_eq!(has_returned, [false, true], "{revoked_before_version}");
    }
}
