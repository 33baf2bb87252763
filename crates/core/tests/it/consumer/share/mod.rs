//! A share consumer with scripted brokers. Broker 3 is the coordinator.

mod acknowledging;
mod fetching;
mod membership;
mod sessions;

use std::cell::{RefCell, RefMut};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::consumer::share::AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
use milena_core::consumer::share::{LockedRecord, ShareConfig, ShareEngine, ShareHandle};
use milena_core::engine::Engine;
use milena_core::error::Error;
use milena_protocol::messages::share_fetch_response::PartitionData;
use milena_protocol::messages::{
    AcquiredRecords, ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use milena_protocol::{ApiKey, ErrorCode, Request};

use crate::support::share::{Script, locked};
use crate::support::{Harness, Peer, PeerRequest, START, batch, config, ms, secs};

const EXPLICIT: (&str, &str) = ("share.acknowledgement.mode", "explicit");

fn offsets(records: &[LockedRecord]) -> Vec<i64> {
    records.iter().map(|locked| locked.record.offset).collect()
}

/// The result of a commit for one partition. The code is None if there was no response.
type Committed = Result<(), (Option<ErrorCode>, Vec<RangeInclusive<i64>>)>;

struct Worker {
    harness: Harness<ShareEngine>,
    handle: ShareHandle,
    script: Rc<RefCell<Script>>,
}

impl Worker {
    /// Subscribes to topic `t`, whose partitions have these leaders.
    fn new(leaders: &[i32], set: &[(&str, &str)]) -> Self {
        let mut peer = Peer::new(3);
        let script = Script::install(&mut peer, leaders);
        let mut settings = ShareConfig { group_id: "g".to_owned(), ..Default::default() };
        settings.consumer.client = config(3);
        set.iter().for_each(|(key, value)| settings.set(key, value).expect("a valid setting"));
        let (engine, handle) = ShareEngine::new(&settings, 7, START);
        handle.subscribe(["t".into()].into());
        Self { harness: Harness::new(engine, peer), handle, script }
    }

    /// A worker that has polled the first records of its only partition.
    fn holding(count: i64, set: &[(&str, &str)]) -> (Self, Vec<LockedRecord>) {
        let mut worker = Self::new(&[1], set);
        let records = worker.receive(1, locked(0, 0..count));
        (worker, records)
    }

    /// A worker with one detached record of each of the brokers 1 and 2.
    fn holding_of_two_brokers() -> (Self, [LockedRecord; 2]) {
        let mut worker = Self::new(&[1, 2], &[]);
        let records = [(1, 0..1), (2, 10..11)].map(|(broker, offsets)| {
            let record = worker.receive(broker, locked(broker - 1, offsets)).remove(0);
            assert!(worker.handle.detach(&record));
            record
        });
        worker.harness.advance(secs(1));
        (worker, records)
    }

    fn script(&self) -> RefMut<'_, Script> {
        self.script.borrow_mut()
    }

    fn offer(&self, broker: i32, data: PartitionData) {
        self.script().offers.entry(broker).or_default().push_back(data);
    }

    fn receive(&mut self, broker: i32, data: PartitionData) -> Vec<LockedRecord> {
        self.offer(broker, data);
        self.poll().expect("records")
    }

    /// Polls for at most three seconds.
    fn poll(&mut self) -> Result<Vec<LockedRecord>, Error> {
        let deadline = self.harness.now + secs(3);
        self.handle.begin_poll(self.harness.now)?;
        let outcome = loop {
            let polled =
                self.handle.poll_records(&mut Context::from_waker(Waker::noop()), self.harness.now);
            self.harness.poll();
            match polled {
                Poll::Ready(outcome) => break outcome.expect("not closed"),
                Poll::Pending if self.harness.step(deadline) => {}
                Poll::Pending => break Ok(Vec::new()),
            }
        };
        self.handle.end_poll(self.harness.now);
        outcome
    }

    #[track_caller]
    fn poll_nothing(&mut self) {
        assert!(self.poll().expect("no error").is_empty());
    }

    #[track_caller]
    fn commit(&mut self, limit: Duration) -> Vec<Committed> {
        self.handle.begin_commit();
        let mut polled = Poll::Pending;
        self.harness.run_until(limit, |_| {
            polled = self.handle.poll_commit(&mut Context::from_waker(Waker::noop()));
            polled.is_ready()
        });
        let Poll::Ready(results) = polled else { unreachable!() };
        results
            .into_values()
            .map(|result| result.map_err(|failed| (failed.error.code(), failed.offsets)))
            .collect()
    }

    fn close(&mut self, timeout: Duration) {
        self.handle.close(self.harness.now + timeout);
        self.harness.run_until(timeout, |harness| harness.engine.is_closed());
        // A driver drops its closed engine, which ends the application's waits.
        let mut idle = ShareConfig::default();
        idle.consumer.client = config(3);
        self.harness.engine = ShareEngine::new(&idle, 0, self.harness.now).0;
    }

    fn sent<R: Request>(&self) -> Vec<R> {
        self.harness.peer.asked(R::API_KEY).iter().map(PeerRequest::decode).collect()
    }

    /// The epochs in the heartbeats, without repetitions.
    fn member_epochs(&self) -> Vec<i32> {
        let mut epochs: Vec<_> = self
            .sent::<ShareGroupHeartbeatRequest>()
            .iter()
            .map(|sent| sent.member_epoch)
            .collect();
        epochs.dedup();
        epochs
    }
}
