//! The application of a member. It records which partitions it has, and which records it has handled.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use milena_core::cluster::TopicPartition;
use milena_core::consumer::FetchedBatches;
use milena_core::consumer::group::{
    CommitMode, CommitScope, GroupEvent, GroupHandle, RebalanceEvent, TopicSelection,
};
use milena_core::error::Error;
use milena_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::chance::Chance;
use crate::client::{now, records_of};
use crate::history::Tenure;
use crate::note;
use crate::plan::{CommitStyle, MemberMachinePlan, TOPIC, ms, secs};
use crate::sim::{Phase, Sim};

pub(super) struct Member {
    sim: Arc<Sim>,
    client: u32,
    plan: MemberMachinePlan,
    handle: GroupHandle,
    chance: Mutex<Chance>,
    stalled_until: Mutex<Instant>,
    pub(super) is_fenced: Mutex<bool>,
}

impl Member {
    pub(super) fn new(
        sim: &Arc<Sim>,
        client: u32,
        plan: &MemberMachinePlan,
        handle: GroupHandle,
        chance: Chance,
    ) -> Arc<Self> {
        let (chance, stalled_until) = (Mutex::new(chance), Mutex::new(Instant::now()));
        Arc::new(Self {
            sim: Arc::clone(sim),
            client,
            plan: plan.clone(),
            handle,
            chance,
            stalled_until,
            is_fenced: Mutex::new(false),
        })
    }

    pub(super) fn subscribe(&self) {
        let selection = match self.chance.lock().one_in(4) {
            true => TopicSelection::Matching(Arc::new(|topic| topic == TOPIC)),
            false => TopicSelection::Names([TOPIC.into()].into()),
        };
        self.handle.select(Some(selection));
    }

    /// Unsubscribes, and waits a short time for the member to leave.
    pub(super) async fn unsubscribe(&self) {
        self.handle.select(None);
        let until = Instant::now() + secs(2);
        while self.handle.is_member() && Instant::now() < until {
            sleep(ms(20)).await;
        }
    }

    pub(super) fn stall_until(&self, until: Instant) {
        *self.stalled_until.lock() = until;
    }

    pub(super) async fn run(self: Arc<Self>) {
        self.subscribe();
        if self.plan.is_split {
            return self.run_readers().await;
        }
        while let Some(event) = self.poll(None, |cx| self.handle.poll_event(cx)).await {
            match event {
                GroupEvent::Fetched(outcome) => self.handle_records(outcome, None).await,
                GroupEvent::Rebalance(event) => self.run_callback(&event).await,
                GroupEvent::Failed(error) => self.handle_error(&error).await,
            }
        }
    }

    async fn run_readers(self: Arc<Self>) {
        self.handle.split();
        let mut readers = JoinSet::new();
        loop {
            self.handle.begin_poll(None);
            let next = poll_fn(|cx| self.handle.poll_partition(cx)).await;
            self.handle.end_poll(now(&self.sim));
            match next {
                Some(Ok(partition)) => drop(readers.spawn(Arc::clone(&self).read(partition))),
                Some(Err(error)) => self.handle_error(&error).await,
                None => return,
            }
        }
    }

    async fn read(self: Arc<Self>, partition: TopicPartition) {
        let of = Some(&partition);
        self.begin_tenure(&partition);
        while let Some(outcome) = self.poll(of, |cx| self.handle.poll_fetched(&partition, cx)).await {
            self.handle_records(outcome, of).await;
        }
        self.commit(of, CommitMode::Sync).await;
        self.end_tenure(&partition);
        self.handle.end_reading(&partition, now(&self.sim));
    }

    /// Polls until there is a result. At the end of the run, it commits while it waits.
    async fn poll<T>(&self, of: Option<&TopicPartition>, poll: impl Fn(&mut Context<'_>) -> Poll<T>) -> T {
        loop {
            self.handle.begin_poll(of);
            let polled = timeout(secs(2), poll_fn(&poll)).await;
            self.handle.end_poll(now(&self.sim));
            match polled {
                Ok(result) => return result,
                Err(_) if self.sim.phase() == Phase::Draining => self.commit(of, CommitMode::Sync).await,
                Err(_) => {}
            }
        }
    }

    async fn work(&self) {
        let done_at = Instant::now() + self.chance.lock().time(ms(0), self.plan.pause);
        let done_at = done_at.max(*self.stalled_until.lock());
        sleep_until(done_at).await;
    }

    async fn handle_records(&self, outcome: Result<FetchedBatches, Error>, of: Option<&TopicPartition>) {
        self.work().await;
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => return self.note_error(&format!("cannot read: {error}")),
        };
        let (partition, at) = (fetched.partition.partition, self.sim.now());
        note!(
            self.sim.trace,
            "c{} has handled {partition} from {} up to {}",
            self.client,
            fetched.from,
            fetched.next_offset
        );
        let handled = records_of(&fetched).into_iter().map(|(offset, _)| (at, offset));
        if !self.with_tenure(partition, |tenure| tenure.handled.extend(handled)) {
            self.note_error(&format!("got records of partition {partition}, which it does not have"));
        }
        match self.plan.style {
            CommitStyle::Sync => self.commit(of, CommitMode::Sync).await,
            CommitStyle::Async => self.commit(of, CommitMode::Async).await,
            CommitStyle::Automatic | CommitStyle::WhenRevoked => {}
        }
    }

    async fn run_callback(&self, event: &RebalanceEvent) {
        // A callback runs within a poll.
        self.handle.begin_poll(None);
        match event {
            RebalanceEvent::Assigned(partitions) => {
                partitions.iter().for_each(|partition| self.begin_tenure(partition));
            }
            RebalanceEvent::Revoked(_) => self.commit(None, CommitMode::Sync).await,
            RebalanceEvent::Lost(_) => self.sim.history().group.losses.push(self.sim.now()),
        }
        self.work().await;
        if let RebalanceEvent::Revoked(partitions) | RebalanceEvent::Lost(partitions) = event {
            partitions.iter().for_each(|partition| self.end_tenure(partition));
        }
        self.handle.complete_rebalance_event(event, true);
        self.handle.end_poll(now(&self.sim));
    }

    async fn commit(&self, of: Option<&TopicPartition>, mode: CommitMode) {
        if self.plan.style == CommitStyle::Automatic {
            return;
        }
        let pending = self.handle.commit(
            of.cloned().map_or(CommitScope::All, CommitScope::Partition),
            mode,
            now(&self.sim),
        );
        if mode == CommitMode::Sync
            && let Err(error) = pending.await
        {
            note!(self.sim.trace, "c{} cannot commit: {error}", self.client);
        }
    }

    async fn handle_error(&self, error: &Error) {
        *self.is_fenced.lock() = error.is_fatal();
        let is_expected = match error.code() {
            // The static member before this one has crashed, and its session has not ended yet.
            Some(ErrorCode::UNRELEASED_INSTANCE_ID) => true,
            // No coordinator can tell a late JoinGroup without a member id from that of a newer instance.
            _ => error.is_fatal() && self.sim.history().group.unanswered_joins.get(&self.client) > Some(&0),
        };
        if !is_expected {
            self.note_error(&error.to_string());
        }
        sleep(ms(200)).await;
    }

    fn note_error(&self, what: &str) {
        self.sim.history().group.errors.push(format!("c{} at {:?}: {what}", self.client, self.sim.now()));
    }

    fn begin_tenure(&self, &TopicPartition { partition, .. }: &TopicPartition) {
        note!(self.sim.trace, "c{} gets {partition}", self.client);
        if self.with_tenure(partition, |_| ()) {
            self.note_error(&format!("got partition {partition}, which it already has"));
        }
        let tenure = Tenure { client: self.client, partition, from: self.sim.now(), ..Tenure::default() };
        self.sim.history().group.tenures.push(tenure);
    }

    fn end_tenure(&self, &TopicPartition { partition, .. }: &TopicPartition) {
        note!(self.sim.trace, "c{} gives up {partition}", self.client);
        self.with_tenure(partition, |tenure| tenure.until = Some(self.sim.now()));
    }

    /// Returns false if the application does not have the partition.
    fn with_tenure(&self, partition: i32, change: impl FnOnce(&mut Tenure)) -> bool {
        let mut history = self.sim.history();
        history
            .group
            .open_tenures(self.client)
            .find(|tenure| tenure.partition == partition)
            .map(change)
            .is_some()
    }
}
