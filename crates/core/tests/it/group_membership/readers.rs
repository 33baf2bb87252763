//! One reader for each partition.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use milena_core::consumer::group::{CommitMode, CommitScope};

use super::*;

/// A member with a reader of its only partition, which has taken the first 5 of 10 records.
fn with_reader(set: &[(&str, &str)]) -> World {
    let mut world = World::of_one(1, &[set, &[("max.poll.records", "5")]].concat());
    world.members[0].polls = false;
    world.members[0].handle.split();
    world.append(10);
    assert!(needs_reader(&mut world));
    assert_eq!(read(&mut world), Some(0));
    world
}

fn needs_reader(world: &mut World) -> bool {
    world.members[0].handle.begin_poll(None);
    world.members[0].handle.poll_partition(&mut Context::from_waker(Waker::noop())).is_ready()
}

/// Returns the first offset of the reader's next poll. None if the reader must end.
fn read(world: &mut World) -> Option<i64> {
    world.run(secs(1));
    let handle = &world.members[0].handle;
    handle.begin_poll(Some(&partition(0)));
    let Poll::Ready(fetched) = handle.poll_fetched(
        &partition(0),
        &mut Context::from_waker(Waker::noop()),
        world.members[0].harness.now,
    ) else {
        panic!("no records")
    };
    fetched.map(|fetched| fetched.expect("records").from)
}

fn drop_reader(world: &World) {
    world.members[0].handle.end_reading(&partition(0), world.members[0].harness.now);
}

#[test]
fn field_29_waiting_for_a_partition_handles_no_records() {
    let mut world = with_reader(&[]);
    assert!(!needs_reader(&mut world));
    world.run(secs(6));
    assert_eq!(world.group().committed[&partition(0)], 0);
}

/// The group has committed nothing, and a second reset to the end would skip the records.
#[test]
fn dropped_reader_is_replaced_at_its_start_with_a_backoff() {
    let mut world =
        with_reader(&[("enable.auto.commit", "false"), ("auto.offset.reset", "latest")]);
    for pause in [100, 200, 400, 800, 1_000, 1_000] {
        assert_eq!(read(&mut world), Some(5));
        drop_reader(&world);
        assert_eq!(
            (world.run_until(secs(2), needs_reader), read(&mut world)),
            (ms(pause), Some(0))
        );
    }
}

#[test]
fn rebalance_waits_for_the_reader() {
    let mut world = with_reader(&[]);
    world.add(&[]);
    world.run(secs(10));
    assert_eq!((read(&mut world), world.group().generation), (None, 1));
    drop_reader(&world);
    world.run_until(secs(1), needs_reader);
    assert_eq!(read(&mut world), Some(5));
}

#[test]
fn field_31_reader_of_a_lost_partition_cannot_commit() {
    let mut world = with_reader(&[]);
    world.refuse(ApiKey::Heartbeat, ErrorCode::ILLEGAL_GENERATION, 1);
    world.run(secs(5));
    let member = &world.members[0];
    let pending = member.handle.commit(
        CommitScope::Partition(partition(0)),
        CommitMode::Sync,
        member.harness.now,
    );
    assert!(is_not_owned(&outcome(&mut world, pending)));
    drop_reader(&world);
    world.run_until(secs(1), needs_reader);
    assert_eq!(read(&mut world), Some(0));
}

#[test]
fn consumer_81_next_reader_starts_at_the_confirmed_commit() {
    for (auto_commit, is_refused, start) in
        [("false", true, 0), ("true", true, 0), ("false", false, 5), ("true", false, 5)]
    {
        let mut world = with_reader(&[("enable.auto.commit", auto_commit)]);
        world.refuse(ApiKey::OffsetCommit, ErrorCode::OFFSET_METADATA_TOO_LARGE, is_refused.into());
        let member = &world.members[0];
        let pending = member.handle.commit(
            CommitScope::Partition(partition(0)),
            CommitMode::Sync,
            member.harness.now,
        );
        assert_eq!(outcome(&mut world, pending).is_err(), is_refused);
        drop_reader(&world);
        world.run_until(secs(1), needs_reader);
        assert_eq!(read(&mut world), Some(start), "{auto_commit}");
    }
}

#[test]
fn consumer_86_commit_of_all_spares_a_busy_reader() {
    let mut world = with_reader(&[("enable.auto.commit", "false")]);
    assert_eq!(read(&mut world), Some(5));
    let pending = world.members[0].commit_all();
    assert!(outcome(&mut world, pending).is_ok());
    assert_eq!(world.group().committed[&partition(0)], 5);
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// After a freeze within the session it gets its records, and after a longer one it ends.
#[test]
fn consumer_98_reader_is_woken_by_the_result_of_the_heartbeat() {
    for (time, next) in [(secs(43), Some(5)), (secs(46), None)] {
        let mut world = with_reader(&[]);
        world.members[0].harness.now += time;
        let now = world.members[0].harness.now;
        let flag = Arc::new(WakeFlag::default());
        world.group().tick(now);
        let waker = Waker::from(Arc::clone(&flag));
        assert!(
            world.members[0]
                .handle
                .poll_fetched(&partition(0), &mut Context::from_waker(&waker), now)
                .is_pending()
        );
        world.members[0].harness.advance(ms(10));
        assert!(flag.0.load(Ordering::Relaxed));
        assert_eq!(read(&mut world), next);
    }
}
