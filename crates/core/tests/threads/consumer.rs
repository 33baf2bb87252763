//! A reader takes records from the `FetchBuffer`, while the real fetcher fills it and another
//! thread seeks, pauses and closes.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;

use milena_protocol::ApiKey;

use super::coordinator::FakeGroup;
use super::random::{draw, one_in, pick};
use super::runner::{check, drive, go_on, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConfig, ConsumerEngine, ConsumerHandle, FetchedBatches, StartAt};
use crate::support::{Harness, Peer, PeerRequest, Reply, START, config, ms};
use crate::time::WallClock;

/// The number of records in each partition. One fetch returns five.
pub(super) const RECORDS: i64 = 12;

pub(super) fn partition(id: i32) -> TopicPartition {
    TopicPartition::new("t", id)
}

/// Creates one broker that leads both partitions of `t`, and coordinates the group. `observe` gets
/// each request first.
pub(super) fn broker(
    observe: impl Fn(&PeerRequest, &mut FakeGroup) + Clone + 'static,
) -> (Peer, Rc<RefCell<FakeGroup>>) {
    use ApiKey::*;
    let mut peer = Peer::new(1);
    let group = Rc::new(RefCell::new(FakeGroup::new(1)));
    peer.cluster.create("t", &[1, 1]);
    group.borrow_mut().logs.extend([0, 1].map(|id| (partition(id), RECORDS)));
    let of_members = [JoinGroup, SyncGroup, Heartbeat, ConsumerGroupHeartbeat, LeaveGroup];
    for api in [FindCoordinator, OffsetCommit, OffsetFetch, Fetch, ListOffsets]
        .into_iter()
        .chain(of_members)
    {
        let group = Rc::clone(&group);
        let observe = observe.clone();
        peer.script(api, move |request, cluster| {
            let mut group = group.borrow_mut();
            observe(request, &mut group);
            match group.respond(0, request, cluster) {
                // A fetch without records waits less, which saves turns.
                Reply::After(_, reply) => Reply::After(ms(10), reply),
                reply => reply,
            }
        });
    }
    (peer, group)
}

/// Passes each offset of a poll to `handle`. A stream stops when its records are taken back.
pub(super) fn for_each_record(
    fetched: &FetchedBatches,
    is_stream: bool,
    mut handle: impl FnMut(i64),
) {
    for offset in fetched.from..fetched.next_offset {
        if is_stream && !fetched.origin.advance_stream(offset + 1) {
            return;
        }
        handle(offset);
    }
}

/// What the other thread has done to partition 0. A change that is still in progress may or may not
/// have its effect.
#[derive(Clone, Copy, Debug, Default)]
struct Changes {
    /// The target of the last seek, until the reader gets its record.
    seek: Option<i64>,
    has_seek_returned: bool,
    /// Odd from the end of a `pause` to the start of its `resume`.
    pauses: usize,
}

#[test]
fn reader_gets_the_records_that_seeks_and_pauses_allow() {
    check(150, || {
        let mut settings = ConsumerConfig { client: config(1), ..Default::default() };
        settings.max_poll_records = pick(&[1, 3, 5]);
        settings.fetch_max_bytes = pick(&[1, 1 << 20]);
        let (engine, handle) = ConsumerEngine::new(&settings, WallClock::starting_at(0), 7, START);
        let mut harness = Harness::new(engine, broker(|_, _| {}).0);
        handle.assign([0, 1].map(|id| (partition(id), StartAt::Offset(0))).into());
        harness.run_until(ms(100), |harness| harness.peer.count(ApiKey::Fetch) > 0);

        let changes = Rc::<Cell<Changes>>::default();
        let next = Rc::new(Cell::new([0, 0]));
        let consumer = handle.clone();
        let seen = Rc::clone(&changes);
        let read = Rc::clone(&next);
        spawn(move || read_all(&consumer, &seen, &read));
        let consumer = handle.clone();
        spawn(move || {
            seek_and_pause(&consumer, &changes, &next);
            while next.get() != [RECORDS; 2] || changes.get().seek.is_some() {
                wait(consumer.client().until(now() + ms(8), std::future::pending::<()>()));
            }
            consumer.close(now());
        });
        drive(&mut harness, handle.client().signal(), go_on);
        drop(harness);
        join_callers();
    });
}

fn read_all(consumer: &ConsumerHandle, changes: &Cell<Changes>, next: &Cell<[i64; 2]>) {
    let is_stream = one_in(2);
    consumer.set_streaming(is_stream);
    loop {
        let mut before = changes.get();
        let Some(fetched) = wait(poll_fn(|cx| {
            before = changes.get();
            consumer.poll_next(cx)
        })) else {
            return;
        };
        let fetched = fetched.unwrap();
        let id = fetched.partition.partition as usize;
        for_each_record(&fetched, is_stream, |offset| {
            let mut expected = next.get();
            let after = changes.get();
            // A poll returns its records at once, and a stream one by one.
            if id == 0 && (is_stream || offset == fetched.from) {
                assert!(
                    before.pauses.is_multiple_of(2) || after.pauses != before.pauses,
                    "{offset} is paused"
                );
                if after.seek == Some(offset) && (offset != expected[0] || before.has_seek_returned)
                {
                    expected[0] = offset;
                    changes.set(Changes { seek: None, has_seek_returned: false, ..after });
                } else {
                    assert!(!before.has_seek_returned, "{offset} after {before:?}");
                }
            }
            assert_eq!(offset, expected[id], "in partition {id}, after {after:?}");
            expected[id] += 1;
            next.set(expected);
            if one_in(3) {
                pause();
            }
            before = changes.get();
        });
    }
}

fn seek_and_pause(consumer: &ConsumerHandle, changes: &Cell<Changes>, next: &Cell<[i64; 2]>) {
    for _ in 0..4 {
        (0..draw(3)).for_each(|_| pause());
        // The target is behind the reader, so that the reader can tell it from the next record.
        if changes.get().seek.is_none() && next.get()[0] > 0 {
            let target = draw(next.get()[0] as usize) as i64;
            changes.set(Changes { seek: Some(target), ..changes.get() });
            consumer.seek(&partition(0), StartAt::Offset(target));
            changes
                .set(Changes { has_seek_returned: changes.get().seek.is_some(), ..changes.get() });
        } else {
            consumer.pause(&partition(0));
            changes.set(Changes { pauses: changes.get().pauses + 1, ..changes.get() });
            pause();
            changes.set(Changes { pauses: changes.get().pauses + 1, ..changes.get() });
            consumer.resume(&partition(0));
        }
    }
}
