//! A share consumer polls and commits, while other threads acknowledge and close, and the real
//! driver sends the acknowledgements.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::rc::Rc;

use super::random::{draw, one_in, pick};
use super::runner::{Caller, check, drive, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::consumer::share::AcknowledgeType::{self, Accept, Reject, Release};
use crate::consumer::share::{LockedRecord, ShareConfig, ShareEngine, ShareHandle};
use crate::engine::Engine;
use crate::support::share::{Script, locked};
use crate::support::{Harness, Peer, START, config, secs};

const RECORDS: i64 = 8;

#[derive(Clone)]
struct Worker {
    handle: ShareHandle,
    broker: Rc<RefCell<Script>>,
    /// The application's decision for each offset.
    decisions: Rc<RefCell<BTreeMap<i64, AcknowledgeType>>>,
}

/// A record without a decision is released at the close, and never accepted.
#[test]
fn share_consumer_sends_each_decision_once() {
    check(150, || {
        let mut peer = Peer::new(3);
        let broker = Script::install(&mut peer, &[1]);
        broker
            .borrow_mut()
            .offers
            .insert(1, (0..RECORDS).step_by(2).map(|first| locked(0, first..first + 2)).collect());
        let mut settings = ShareConfig { group_id: "g".to_owned(), ..Default::default() };
        settings.consumer.client = config(1);
        let (engine, handle) = ShareEngine::new(&settings, 7, START);
        handle.subscribe(["t".into()].into());
        let worker = Worker { handle, broker, decisions: Rc::default() };

        let poller = worker.clone();
        let closer = worker.handle.clone();
        let is_interrupted = one_in(3);
        spawn(move || poller.work());
        if is_interrupted {
            spawn(move || {
                (0..draw(30)).for_each(|_| pause());
                closer.close(now() + secs(10));
            });
        }
        let mut harness = Harness::new(engine, peer);
        drive(&mut harness, worker.handle.client().signal(), |_| {
            worker.received();
            ControlFlow::Continue(())
        });
        harness.run_until(secs(10), |harness| harness.engine.is_closed());
        drop(harness);
        join_callers();
        assert!(
            is_interrupted || worker.received() == *worker.decisions.borrow(),
            "a decision was lost"
        );
    });
}

impl Worker {
    /// Returns the acknowledgements that the broker has, and checks them.
    fn received(&self) -> BTreeMap<i64, AcknowledgeType> {
        let mut received = BTreeMap::new();
        for &(first, last, kind) in &self.broker.borrow().acknowledged {
            for offset in first..=last {
                assert!(received.insert(offset, kind).is_none(), "{offset} was acknowledged twice");
                let decision = self.decisions.borrow().get(&offset).copied();
                assert!(
                    kind == Release || decision == Some(kind),
                    "{offset}: {kind:?} instead of {decision:?}"
                );
            }
        }
        received
    }

    fn work(&self) {
        let mut helpers = Vec::new();
        let mut polled = 0;
        while polled < RECORDS {
            self.handle.begin_poll(now()).unwrap();
            let records = wait(poll_fn(|cx| self.handle.poll_records(cx, now())));
            self.handle.end_poll(now());
            let Some(records) = records else { return };
            let mut decided = Vec::new();
            for record in records.unwrap() {
                polled += 1;
                if one_in(3) && self.handle.detach(&record) {
                    let helper = self.clone();
                    helpers.push(spawn(move || helper.decide(&record)));
                } else {
                    self.decide(&record);
                    decided.push(record.record.offset);
                }
            }
            if one_in(2) {
                self.commit(&decided);
            }
        }
        helpers.into_iter().for_each(Caller::join);
        self.handle.close(now() + secs(10));
    }

    fn decide(&self, record: &LockedRecord) {
        pause();
        let kind = pick(&[Accept, Reject]);
        self.decisions.borrow_mut().insert(record.record.offset, kind);
        self.handle.acknowledge(record, kind);
    }

    fn commit(&self, offsets: &[i64]) {
        self.handle.begin_commit();
        if wait(poll_fn(|cx| self.handle.poll_commit(cx))).values().all(Result::is_ok) {
            let received = self.received();
            let decisions = self.decisions.borrow();
            for offset in offsets {
                assert_eq!(
                    received.get(offset),
                    decisions.get(offset),
                    "the commit of {offset} has succeeded"
                );
            }
        }
    }
}
