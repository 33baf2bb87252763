//! An application polls, handles and commits records, while the real driver revokes, loses and
//! assigns its partitions.

use std::cell::RefCell;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::rc::Rc;

use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{ConsumerGroupHeartbeatRequest, OffsetCommitRequest};
use milena_protocol::{ApiKey, ErrorCode};

use super::consumer::{RECORDS, broker, for_each_record, partition};
use super::coordinator::{FakeGroup, GroupPhase};
use super::random::{draw, one_in, pick};
use super::runner::{cancel, check, drive, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::cluster::TopicPartition;
use crate::consumer::group::{
    CommitMode, CommitScope, GroupConfig, GroupEvent, GroupHandle, GroupProtocol, RebalanceEvent,
    TopicSelection,
};
use crate::consumer::{ConsumerEngine, FetchedBatches};
use crate::engine::{Engine, Event};
use crate::support::{Harness, PeerRequest, START, config, ms, secs};
use crate::time::WallClock;

/// How the application reads and commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    AutoCommit,
    Stream,
    /// The reader stores offsets, and another thread commits them.
    Stored,
    PartitionReaders,
}

/// What the application and the coordinator know of a partition.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// Whether the partition is between the application's callbacks, or has a reader.
    is_owned: bool,
    /// Whether the member has told the coordinator that it has released the partition.
    is_released: bool,
    /// The next record of the application. None if it may start again at the last commit.
    next: Option<i64>,
    /// All records before this offset were handled at least once.
    handled: i64,
}

#[derive(Clone)]
struct Application {
    handle: GroupHandle,
    style: Style,
    /// Whether the coordinator fences the member. Then records may come twice.
    may_be_fenced: bool,
    progress: Rc<RefCell<[Progress; 2]>>,
}

struct Model {
    harness: Harness<ConsumerEngine>,
    group: Rc<RefCell<FakeGroup>>,
    application: Application,
}

fn names(topics: &[&str]) -> Option<TopicSelection> {
    Some(TopicSelection::Names(topics.iter().map(|topic| (*topic).into()).collect()))
}

impl Model {
    fn new(style: Style, protocol: &str) -> Self {
        let heartbeat_interval = pick(&[3, 8, 8]);
        let mut settings = GroupConfig { group_id: "g".to_owned(), ..Default::default() };
        settings.consumer.client = config(1);
        settings.consumer.max_poll_records = pick(&[2, 5]);
        settings.set("group.protocol", protocol).unwrap();
        settings.set("auto.offset.reset", "earliest").unwrap();
        settings.set("retry.backoff.ms", "2").unwrap();
        settings.set("heartbeat.interval.ms", &heartbeat_interval.to_string()).unwrap();
        settings.auto_commit = style != Style::Stored;
        settings.auto_offset_store = style != Style::Stored;
        settings.auto_commit_interval = pick(&[ms(1), secs(5), secs(5)]);
        let (engine, handle) =
            ConsumerEngine::new_member(&settings, WallClock::starting_at(0), 7, START);
        handle.select(names(&["t"]));

        let progress = Rc::<RefCell<[Progress; 2]>>::default();
        let known = Rc::clone(&progress);
        let (peer, group) = broker(move |request, group| {
            check_request(request, group, &mut known.borrow_mut(), style);
        });
        group.borrow_mut().heartbeat_interval_ms = heartbeat_interval;
        let application = Application { handle, style, may_be_fenced: one_in(3), progress };
        Self { harness: Harness::new(engine, peer), group, application }
    }

    /// Runs the threads, with up to this number of rebalances after the first one.
    fn play(self, mut rebalances: usize) {
        let Self { mut harness, group, application } = self;
        drive(&mut harness, application.handle.consumer().client().signal(), |harness| {
            let mut group = group.borrow_mut();
            group.tick(harness.now);
            if let GroupPhase::Preparing { until } = group.phase {
                harness.wake_at(until);
            }
            for (delayed, frame) in std::mem::take(&mut group.due) {
                harness.schedule(ms(1), Event::Received { connection: delayed.connection, frame });
            }
            let is_reading = application
                .progress
                .borrow()
                .iter()
                .all(|known| known.is_owned && known.next.is_some());
            if rebalances > 0 && is_reading && group.refusals.is_empty() && one_in(3) {
                rebalances -= 1;
                application.rebalance(&mut group, harness);
            }
            ControlFlow::Continue(())
        });
        harness.run_until(secs(11), |harness| harness.engine.is_closed());
        drop(harness);
        join_callers();
    }
}

/// Checks each commit, and notes which partitions the member releases.
fn check_request(
    request: &PeerRequest,
    group: &mut FakeGroup,
    progress: &mut [Progress; 2],
    style: Style,
) {
    let kept: Vec<i32> = match request.api {
        ApiKey::OffsetCommit => {
            for commit in request
                .decode::<OffsetCommitRequest>()
                .topics
                .into_iter()
                .flat_map(|topic| topic.partitions)
            {
                let known = &progress[commit.partition_index as usize];
                let offset = commit.committed_offset;
                assert!(
                    offset <= known.handled,
                    "{style:?} commits the unhandled offset {offset}: {known:?}"
                );
                let committed =
                    group.committed.get(&partition(commit.partition_index)).copied().unwrap_or(0);
                assert!(offset >= committed, "{style:?} commits {offset} after {committed}");
                assert!(!known.is_released, "{style:?} commits a revoked partition: {known:?}");
            }
            return;
        }
        ApiKey::JoinGroup => Vec::new(),
        ApiKey::ConsumerGroupHeartbeat => {
            match request.decode::<ConsumerGroupHeartbeatRequest>().topic_partitions {
                Some(topics) => topics.into_iter().flat_map(|topic| topic.partitions).collect(),
                None => return,
            }
        }
        _ => return,
    };
    for (_, known) in (0..).zip(progress).filter(|(id, _)| !kept.contains(id)) {
        // A new partition is read and committed before the application has started its reader.
        known.is_released = !known.is_owned && style != Style::PartitionReaders;
        group
            .forced
            .iter_mut()
            .for_each(|forced| forced.topic_partitions[0].partitions = vec![0, 1]);
    }
}

impl Application {
    /// Makes the coordinator take partitions from the member. It gets them back afterwards.
    fn rebalance(&self, group: &mut FakeGroup, harness: &mut Harness<ConsumerEngine>) {
        match (self.handle.config().protocol, self.may_be_fenced && one_in(2)) {
            (GroupProtocol::Classic, false) => {
                group.refusals.push_back((ApiKey::Heartbeat, ErrorCode::REBALANCE_IN_PROGRESS));
            }
            (GroupProtocol::Classic, true) => {
                group.refusals.push_back((ApiKey::Heartbeat, ErrorCode::ILLEGAL_GENERATION));
            }
            (_, true) => {
                group
                    .refusals
                    .push_back((ApiKey::ConsumerGroupHeartbeat, ErrorCode::FENCED_MEMBER_EPOCH));
            }
            (_, false) => {
                let kept = TopicPartitions {
                    topic_id: harness.peer.cluster.topic("t").id,
                    partitions: vec![pick(&[0, 1])],
                };
                group.forced = Some(Assignment { topic_partitions: vec![kept] });
            }
        }
    }

    fn set_owned(&self, partitions: &[TopicPartition], is_owned: bool) {
        for partition in partitions {
            let known = &mut self.progress.borrow_mut()[partition.partition as usize];
            assert!(!(is_owned && known.is_owned), "{partition} was assigned twice");
            known.is_owned = is_owned;
            known.is_released &= !is_owned;
            known.next.take_if(|_| self.may_be_fenced);
        }
    }

    /// Polls, and runs the callbacks of rebalances. None after the close.
    fn poll(&self) -> Option<FetchedBatches> {
        self.handle.begin_poll(None);
        let fetched = loop {
            match wait(poll_fn(|cx| self.handle.poll_event(cx, now()))) {
                Some(GroupEvent::Rebalance(event)) => self.run_callback(&event),
                Some(GroupEvent::Fetched(fetched)) => break Some(fetched.unwrap()),
                Some(GroupEvent::Failed(error)) => {
                    assert!(self.may_be_fenced, "{error}");
                    self.handle.end_poll(now());
                    self.handle.begin_poll(None);
                }
                None => break None,
            }
        };
        self.handle.end_poll(now());
        fetched
    }

    fn run_callback(&self, event: &RebalanceEvent) {
        let own_handle = self.handle.begin_callback(now());
        match event {
            RebalanceEvent::Assigned(partitions) => self.set_owned(partitions, true),
            RebalanceEvent::Revoked(partitions) | RebalanceEvent::Lost(partitions) => {
                if self.style == Style::Stored {
                    // The member must not release the partitions before this commit has ended.
                    drop(own_handle.commit(CommitScope::All, CommitMode::Sync, now()));
                }
                self.set_owned(partitions, false);
            }
        }
        pause();
        self.handle.end_callback(Ok(()));
        self.handle.complete_rebalance_event(event, true);
    }

    /// Handles the records of a poll. Closes the consumer after the last record of the topic.
    fn handle_records(&self, fetched: &FetchedBatches) {
        let id = fetched.partition.partition as usize;
        for_each_record(fetched, self.style == Style::Stream, |offset| {
            let known = self.progress.borrow()[id];
            assert!(known.is_owned, "{:?} gets {offset} of a revoked partition", self.style);
            let is_expected = known.next.map_or(offset <= known.handled, |next| offset == next);
            assert!(is_expected, "{:?} gets {offset}: {known:?}", self.style);
            self.progress.borrow_mut()[id].next = Some(offset + 1);
            if one_in(2) {
                pause();
            }
            self.progress.borrow_mut()[id].handled = known.handled.max(offset + 1);
            if self.style == Style::Stored {
                self.handle.store_record(
                    &fetched.partition,
                    &(offset + 1).into(),
                    fetched.record_origin(),
                );
                if one_in(2) {
                    drop(self.handle.commit(CommitScope::All, CommitMode::Async, now()));
                }
            }
        });
        if self.progress.borrow().iter().all(|known| known.handled == RECORDS) {
            self.handle.close(now() + secs(10));
        }
    }

    fn start_readers(&self) {
        self.handle.split();
        loop {
            self.handle.begin_poll(None);
            let polled = wait(poll_fn(|cx| self.handle.poll_partition(cx)));
            self.handle.end_poll(now());
            let (reader, partition) = match polled {
                Some(Ok(partition)) => (self.clone(), partition),
                Some(Err(_)) if self.may_be_fenced => continue,
                Some(Err(error)) => panic!("{error}"),
                None => return,
            };
            self.set_owned(std::slice::from_ref(&partition), true);
            spawn(move || reader.read_partition(&partition));
        }
    }

    fn read_partition(&self, partition: &TopicPartition) {
        loop {
            self.handle.begin_poll(Some(partition));
            let fetched = wait(poll_fn(|cx| self.handle.poll_fetched(partition, cx, now())));
            self.handle.end_poll(now());
            let Some(fetched) = fetched else { break };
            self.handle_records(&fetched.unwrap());
        }
        self.set_owned(std::slice::from_ref(partition), false);
        self.handle.end_reading(partition, now());
    }

    fn commit_often(&self) {
        for _ in 0..12 {
            (0..draw(4)).for_each(|_| pause());
            let commit = self.handle.commit(CommitScope::All, CommitMode::Async, now());
            // A commit may fail during a rebalance.
            drop(if one_in(2) { cancel(commit) } else { Some(wait(commit)) });
        }
    }
}

/// Unless the member is fenced, it also gets each record only once.
#[test]
fn member_commits_only_handled_records_of_its_partitions() {
    check(100, || {
        let style =
            pick(&[Style::AutoCommit, Style::Stream, Style::Stored, Style::PartitionReaders]);
        let model = Model::new(style, pick(&["classic", "consumer"]));
        let reader = model.application.clone();
        let other = model.application.clone();
        reader.handle.consumer().set_streaming(style == Style::Stream);
        spawn(move || match style {
            Style::PartitionReaders => reader.start_readers(),
            _ => std::iter::from_fn(|| reader.poll())
                .for_each(|fetched| reader.handle_records(&fetched)),
        });
        if style == Style::Stored {
            spawn(move || other.commit_often());
        } else if one_in(4) {
            spawn(move || {
                (0..draw(40)).for_each(|_| pause());
                other.handle.close(now() + secs(10));
            });
        }
        model.play(3);
    });
}

/// The driver may apply the previous subscription while the application changes it again.
#[test]
fn consumer_02_poll_returns_nothing_of_an_unsubscribed_topic() {
    check(20, || {
        let mut model = Model::new(Style::AutoCommit, "consumer");
        model.harness.peer.cluster.create("u", &[1]);
        let application = model.application.clone();
        spawn(move || {
            let handle = &application.handle;
            while let Some(fetched) = application.poll() {
                handle.select(names(&["u"]));
                for _ in 0..2 {
                    let polled = cancel(poll_fn(|cx| handle.consumer().poll_next(cx)));
                    assert!(polled.flatten().is_none(), "a poll has returned records of `t`");
                }
                // Records that are not declared as handled would be redelivered when their topic
                // returns.
                application.handle_records(&fetched);
                handle.release_records();
                handle.select(names(&["t"]));
            }
        });
        model.play(3);
    });
}
