//! The smallest shared types, each on its own.

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::rc::Rc;
use std::sync::Arc;

use super::random::{draw, one_in, pick};
use super::runner::{Caller, cancel, check, drive, go_on, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::client::{CallQueue, Slot};
use crate::error::ErrorKind;
use crate::metadata::MetadataWait;
use crate::producer::{BufferPool, QueueId, Reservation};
use crate::signal::Signal;
use crate::support::{Client, Peer, config, ms};
use crate::sync::{AtomicUsize, Ordering};
use crate::time::Instant;

#[test]
fn signal_wakes_the_driver_after_each_change() {
    check(200, || {
        let signal = Rc::<Signal>::default();
        let changes = Rc::<AtomicUsize>::default();
        for _ in 0..2 {
            let signal = Rc::clone(&signal);
            let changes = Rc::clone(&changes);
            spawn(move || {
                changes.fetch_add(1, Ordering::Relaxed);
                signal.notify();
            });
        }
        spawn(move || {
            while changes.load(Ordering::Relaxed) < 2 {
                wait(poll_fn(|cx| signal.poll_notified(cx)));
            }
        });
        join_callers();
    });
}

const POOL_BYTES: usize = 4;

/// Callers reserve, wait, cancel their waits and return memory, while accounts become suspected or
/// the pool is closed.
#[test]
fn accumulator_28_pool_neither_loses_nor_invents_memory() {
    check(500, || {
        let pool = Arc::new(BufferPool::new(POOL_BYTES, 2));
        let held = Rc::new(Cell::new(0));
        for _ in 0..3 {
            let pool = Arc::clone(&pool);
            let held = Rc::clone(&held);
            spawn(move || {
                (0..2).filter_map(|_| reserve(&pool)).for_each(|memory| use_memory(memory, &held));
            });
        }
        let driver = Arc::clone(&pool);
        spawn(move || {
            for _ in 0..draw(3) {
                pause();
                driver.set_unavailable(
                    &(0..draw(3) as u32).map(|id| (QueueId(id), "silent".into())).collect(),
                );
            }
            if one_in(4) {
                driver.close();
            }
        });
        join_callers();
        assert_eq!((pool.free(), pool.has_waiters()), (POOL_BYTES, false));
    });
}

fn reserve(pool: &Arc<BufferPool>) -> Option<Reservation> {
    let bytes = 1 + draw(POOL_BYTES);
    let account = QueueId(pick(&[0, 1]));
    pool.try_reserve(bytes, account).or_else(|| {
        let memory = pool.wait(bytes, account, one_in(2));
        if one_in(3) { cancel(memory)?.ok() } else { wait(memory).ok() }
    })
}

fn use_memory(mut memory: Reservation, held: &Cell<usize>) {
    held.set(held.get() + memory.bytes());
    assert!(held.get() <= POOL_BYTES, "callers hold {} bytes", held.get());
    pause();
    held.set(held.get() - memory.bytes());
    match draw(3) {
        0 => memory.shrink_to(1),
        1 => memory.move_to(QueueId(pick(&[0, 1]))),
        _ => drop(memory.hold(Vec::new())),
    }
}

/// The manager gets the calls in the order in which they were built, and all that were accepted
/// before the close.
#[test]
fn each_call_gets_its_result_or_the_end_of_the_client() {
    check(500, || {
        let signal = Arc::<Signal>::default();
        let (queue, receiver) = CallQueue::<(usize, Slot<usize>)>::new(&signal);
        let built = Rc::new(Cell::new(0));
        let is_closed = Rc::new(Cell::new(false));
        let is_driver_lost = one_in(3);
        let callers = [(); 2].map(|()| {
            let queue = Arc::clone(&queue);
            let built = Rc::clone(&built);
            spawn(move || {
                let mut number = None;
                let call = queue
                    .submit(|slot| Some((*number.insert(built.replace(built.get() + 1)), slot)));
                match if one_in(4) { cancel(call) } else { Some(wait(call)) } {
                    Some(Err(error)) if is_driver_lost => assert_eq!(error.kind(), ErrorKind::Bug),
                    Some(Err(error)) => {
                        assert_eq!((error.kind(), number), (ErrorKind::Closed, None));
                    }
                    Some(Ok(result)) => assert_eq!(Some(result), number),
                    None => {}
                }
            })
        });
        let driver = Arc::clone(&signal);
        let has_ended = Rc::clone(&is_closed);
        spawn(move || {
            if one_in(2) {
                callers.into_iter().for_each(Caller::join);
            }
            if !is_driver_lost {
                queue.close();
            }
            has_ended.set(true);
            driver.notify();
        });
        spawn(move || {
            let mut next = 0;
            let mut is_last_turn = false;
            while !is_last_turn {
                wait(poll_fn(|cx| signal.poll_notified(cx)));
                is_last_turn = is_closed.get();
                for (number, mut slot) in receiver.drain() {
                    assert_eq!(number, next);
                    next += 1;
                    slot.complete(Ok(number));
                }
            }
        });
        join_callers();
    });
}

#[test]
fn caller_that_waits_for_a_topic_sees_its_metadata() {
    check(150, || {
        let mut client = Client::connected(Peer::new(1), &config(1));
        let topics = ["a", "b", "c", "d"];
        topics.iter().for_each(|topic| _ = client.harness.peer.cluster.create(topic, &[1]));
        for _ in 0..2 {
            let metadata = client.handle.metadata().clone();
            spawn(move || {
                for topic in topics {
                    let mut topic_wait = MetadataWait::new(topic, None, Instant::FAR_FUTURE);
                    let mut changed = metadata.listen();
                    while topic_wait.poll(&metadata, now()).map(Result::unwrap).is_pending() {
                        let began_at = now();
                        wait(changed);
                        assert!(
                            now() - began_at < ms(2_000),
                            "the caller has missed the update with `{topic}`"
                        );
                        changed = metadata.listen();
                    }
                }
            });
        }
        drive(&mut client.harness, client.handle.client().signal(), go_on);
        join_callers();
    });
}

#[test]
fn timeout_of_a_caller_ends_at_its_deadline() {
    check(100, || {
        let mut client = Client::connected(Peer::new(1), &config(1));
        let deadlines = Rc::new(RefCell::new(Vec::new()));
        for _ in 0..3 {
            let handle = client.handle.client().clone();
            let deadlines = Rc::clone(&deadlines);
            spawn(move || {
                for _ in 0..3 {
                    pause();
                    let deadline = now() + ms(pick(&[0, 1, 2, 10, 20]));
                    let timeout = handle.until(deadline, pending::<()>());
                    if one_in(4) {
                        cancel(timeout);
                        continue;
                    }
                    wait(timeout);
                    deadlines.borrow_mut().push((deadline, now()));
                }
            });
        }
        drive(&mut client.harness, client.handle.client().signal(), go_on);
        join_callers();
        for (deadline, ended_at) in deadlines.take() {
            assert!(
                (deadline..deadline + ms(100)).contains(&ended_at),
                "{deadline:?} ended at {ended_at:?}"
            );
        }
    });
}
