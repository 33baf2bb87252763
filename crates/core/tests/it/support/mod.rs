//! A test harness with simulated brokers in virtual time, for any [`Engine`].
//!
//! [`Harness`] owns the engine and the clock. It executes the engine's commands with [`Peer`], the
//! simulated brokers, and returns the results as events after some virtual time. It never sleeps
//! and is deterministic.

#![allow(
    dead_code,
    unreachable_pub,
    unused_imports,
    reason = "the tests and each benchmark use their own parts"
)]

mod client;
mod cluster;
mod peer;
pub mod producer;
pub mod share;
mod uplink;
mod warnings;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
pub use client::{Bare, Client, METADATA_VERSION, Pure, config, named};
pub use cluster::FakeCluster;
use milena_core::authentication::{SaslBytes, SaslCommand, SaslStep, SaslToken};
use milena_core::engine::{Command, Engine, Event};
use milena_core::network::ConnectionId;
use milena_core::time::Instant;
use milena_protocol::records::{BatchBuilder, Seal};
pub use peer::{Broker, Peer, PeerRequest, Reach, Reply};
pub use uplink::Uplink;
use uplink::{TICK, TICK_MARK, UnsentFrame};
pub use warnings::{Warnings, subscribe};

/// The maximum number of turns at the same virtual time. More mean that the engine is in an endless
/// loop.
const TURNS_AT_ONE_MOMENT_MAX: u32 = 10_000;

/// The only token of the harness's SASL mechanism.
pub const TOKEN: &[u8] = b"token";

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// A batch with one record, whose value is its offset.
pub fn batch(base_offset: i64, partition_leader_epoch: i32) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(0, None, Some(&base_offset.to_be_bytes()), &[]);
    let mut batch = batch.seal(Seal { base_offset, ..Default::default() });
    batch[12..16].copy_from_slice(&partition_leader_epoch.to_be_bytes());
    batch
}

/// Checks that the gaps have the expected lengths in milliseconds. Tolerates jitter and latency.
#[track_caller]
pub fn assert_gaps(gaps: &[Duration], expected: &[u64]) {
    for (gap, expected) in gaps.iter().zip(expected) {
        let low = ms(*expected).mul_f64(0.79);
        let high = ms(*expected).mul_f64(1.21) + ms(5);
        assert!(*gap >= low && *gap <= high, "{gaps:?} instead of about {expected:?} ms");
    }
    assert!(gaps.len() >= expected.len(), "only {gaps:?}");
}

/// An engine, its simulated brokers, and the clock.
pub struct Harness<E> {
    pub engine: E,
    pub peer: Peer,
    pub uplink: Uplink,
    /// The bytes per second at which each response arrives.
    pub downlink_rate: Option<usize>,
    /// A proxy closes the connection instead of passing on a larger response.
    pub downlink_closes_above: Option<usize>,
    /// How long a job takes. Successive jobs take these times in turn, so that one can overtake
    /// another.
    pub job_times: Vec<Duration>,
    /// The number of jobs so far.
    pub jobs: usize,
    pub now: Instant,
    events: BTreeMap<(Instant, u64), Event>,
    scheduled: u64,
    woken_at: Option<Instant>,
    turns_at_this_moment: u32,
    /// When the last response on each connection arrives. Brokers respond in order, so a slow
    /// request delays the later ones.
    answered_at: BTreeMap<ConnectionId, Instant>,
}

impl<E: Engine> Harness<E> {
    /// Creates a harness. The engine is polled by [`poll`](Self::poll) or when time passes.
    pub fn new(engine: E, peer: Peer) -> Self {
        Self {
            engine,
            peer,
            uplink: Uplink::default(),
            downlink_rate: None,
            downlink_closes_above: None,
            job_times: vec![Duration::ZERO],
            jobs: 0,
            now: START,
            events: BTreeMap::new(),
            scheduled: 0,
            woken_at: None,
            turns_at_this_moment: 0,
            answered_at: BTreeMap::new(),
        }
    }

    /// Polls the engine once at the current time, like a driver that was woken by a caller.
    pub fn poll(&mut self) {
        self.turns_at_this_moment += 1;
        assert!(
            self.turns_at_this_moment < TURNS_AT_ONE_MOMENT_MAX,
            "the engine loops at {:?}",
            self.now
        );
        self.engine.poll(self.now);
        self.engine.check_invariants();
        while let Some(command) = self.engine.poll_command() {
            self.execute_command(command);
        }
    }

    /// Advances to the next event or timeout and handles it. Returns false if there is none before
    /// `deadline`.
    pub fn step(&mut self, deadline: Instant) -> bool {
        let event_at = self.events.first_key_value().map(|((at, _), _)| *at);
        let timeout = self.engine.next_timeout().map(|at| at.max(self.now));
        let Some(at) = [event_at, timeout].into_iter().flatten().min().filter(|at| *at <= deadline)
        else {
            return false;
        };
        self.go_to(at);
        if event_at == Some(at)
            && let Some((_, event)) = self.events.pop_first()
        {
            self.deliver(event);
        }
        self.poll();
        true
    }

    /// The time of the next event or timeout.
    pub fn next_at(&self) -> Option<Instant> {
        let event_at = self.events.first_key_value().map(|((at, _), _)| *at);
        [event_at, self.engine.next_timeout(), self.woken_at].into_iter().flatten().min()
    }

    /// Wakes the driver at `at`.
    pub fn wake_at(&mut self, at: Instant) {
        self.woken_at = self.woken_at.or(Some(at));
    }

    /// Handles all events until `at` in one turn, like a driver that was busy before.
    pub fn turn_at(&mut self, at: Instant) {
        self.go_to(at);
        self.woken_at = None;
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= at) {
            let event = entry.remove();
            self.deliver(event);
        }
        self.poll();
    }

    /// Lets time pass and handles all events in it.
    pub fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        self.poll();
        while self.step(end) {}
        self.go_to(end);
        self.poll();
    }

    /// Lets time pass until the condition is true. Panics if that takes longer than `limit`.
    #[track_caller]
    pub fn run_until(&mut self, limit: Duration, mut condition: impl FnMut(&mut Self) -> bool) {
        let deadline = self.now + limit;
        self.poll();
        while !condition(self) {
            assert!(
                self.step(deadline),
                "not within {limit:?}; the peer saw:\n{}",
                self.peer.transcript()
            );
        }
    }

    /// Closes all connections of a broker.
    pub fn disconnect(&mut self, broker: i32, reason: &str) {
        for connection in self.peer.connections_of(broker) {
            self.peer.forget(connection);
            self.schedule(
                Duration::ZERO,
                Event::Disconnected { connection, reason: reason.to_owned(), is_hang_up: true },
            );
        }
    }

    /// Schedules an event.
    pub fn schedule(&mut self, delay: Duration, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now + delay, self.scheduled), event);
    }

    /// The delay of a response. It is never before the previous response on the connection.
    fn in_order(&mut self, connection: ConnectionId, delay: Duration) -> Duration {
        let last = self.answered_at.entry(connection).or_insert(self.now);
        *last = (*last).max(self.now + delay);
        *last - self.now
    }

    /// Moves the clock without a turn.
    pub fn go_to(&mut self, at: Instant) {
        if at > self.now {
            self.now = at;
            self.turns_at_this_moment = 0;
        }
    }

    fn deliver(&mut self, event: Event) {
        if matches!(event, Event::Progressed { connection: TICK_MARK }) {
            let (arrived, progress) = self.uplink.tick();
            arrived.into_iter().for_each(|frame| self.arrive(&frame));
            progress.into_iter().for_each(|event| self.schedule(Duration::ZERO, event));
            self.uplink.is_ticking = false;
            return self.schedule_tick();
        }
        if let Event::Connected { connection } | Event::Received { connection, .. } = &event
            && !self.peer.is_open(*connection)
        {
            // The engine has closed the connection. Some drivers still report events for it, so the
            // engine must ignore them.
            tracing::trace!(?connection, "late event");
        }
        self.engine.handle_event(event, self.now);
    }

    fn execute_command(&mut self, command: Command) {
        match command {
            Command::Resolve { node, host, port } => {
                let (delay, result) = self.peer.resolve(&host, port, self.now);
                if let Some(delay) = delay {
                    self.schedule(delay, Event::Resolved { node, host, result });
                }
            }
            Command::Connect { connection, address, .. } => self.connect(connection, address),
            Command::Transmit { connection, frame, notify, .. } => {
                match self.uplink.push(connection, frame.to_bytes(), notify) {
                    Some(frame) => self.arrive(&frame),
                    None => self.schedule_tick(),
                }
            }
            Command::Sasl { connection, command } => self.continue_login(connection, command),
            Command::Close { connection } => {
                self.uplink.close(connection);
                self.peer.close(connection, self.now);
            }
            Command::Run(mut job) => {
                job.run();
                let time = self.job_times[self.jobs % self.job_times.len()];
                self.jobs += 1;
                self.schedule(time, Event::JobEnded(job));
            }
        }
    }

    fn schedule_tick(&mut self) {
        if !self.uplink.is_empty() && !std::mem::replace(&mut self.uplink.is_ticking, true) {
            self.schedule(TICK, Event::Progressed { connection: TICK_MARK });
        }
    }

    fn arrive(&mut self, frame: &UnsentFrame) {
        let connection = frame.connection;
        if frame.notify && self.peer.is_open(connection) {
            self.schedule(Duration::ZERO, Event::Transmitted { connection });
        }
        if self.uplink.closes_above.is_some_and(|limit| frame.bytes.len() > limit) {
            // The responses that are still on their way are lost.
            self.peer.forget(connection);
            self.schedule(
                Duration::ZERO,
                Event::Disconnected { connection, reason: "reset".to_owned(), is_hang_up: true },
            );
        }
        self.transmit(connection, &frame.bytes);
    }

    fn transmit(&mut self, connection: ConnectionId, frame: &Bytes) {
        for (mut delay, mut reply) in self.peer.receive(connection, frame, self.now) {
            let limit = self.downlink_closes_above.unwrap_or(usize::MAX);
            if reply.take_if(|frame| frame.len() > limit).is_some() {
                self.peer.forget(connection);
            }
            if let Some((rate, frame)) = self.downlink_rate.zip(reply.as_ref()) {
                let transfer = Duration::from_secs_f64(frame.len() as f64 / rate as f64);
                for part in 0..transfer.as_millis().div_ceil(100).min(1_000) {
                    let at = self.peer.latency + delay + ms(100) * part as u32;
                    self.schedule(at, Event::Progressed { connection });
                }
                delay += transfer;
            }
            let event = match reply {
                Some(frame) => Event::Received { connection, frame },
                None => Event::Disconnected {
                    connection,
                    reason: "connection reset by peer".to_owned(),
                    is_hang_up: true,
                },
            };
            let delay = self.in_order(connection, self.peer.latency + delay);
            self.schedule(delay, event);
        }
    }

    /// Runs a mechanism that sends [`TOKEN`] and accepts each reply.
    fn continue_login(&mut self, connection: ConnectionId, command: SaslCommand) {
        let step = match command {
            SaslCommand::Start => SaslStep::Send(SaslToken {
                bytes: SaslBytes(Bytes::from_static(TOKEN)),
                has_reply: true,
                hint: None,
            }),
            SaslCommand::Reply(_) => SaslStep::Done,
            SaslCommand::Transmit(parts) => {
                return self.transmit(connection, &parts.map(|part| part.0).concat().into());
            }
        };
        self.schedule(Duration::ZERO, Event::Sasl { connection, step });
    }

    fn connect(&mut self, connection: ConnectionId, address: SocketAddr) {
        let latency = self.peer.latency;
        match self.peer.connect(connection, address, self.now) {
            Reach::Accepts => self.schedule(latency, Event::Connected { connection }),
            Reach::Refuses => {
                let reason = "connection refused".to_owned();
                self.schedule(
                    latency,
                    Event::Disconnected { connection, reason, is_hang_up: true },
                );
            }
            Reach::BlackHole => {}
        }
    }
}

/// Not the origin of the clock, so that an engine cannot confuse 0 with the current time.
pub const START: Instant = Instant::from_millis(1_000);
