//! [`State`]: the connections and links with their faults.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::{Accepted, MachineId};
use crate::rng::SimRng;

/// The maximum time between two attempts to send lost packets again.
const RETRANSMISSION_MAX: Duration = Duration::from_millis(400);

#[derive(Debug)]
pub(super) struct State {
    rng: SimRng,
    fastest: Duration,
    slowest: Duration,
    /// How often each link is currently blocked.
    blocked: BTreeMap<(MachineId, MachineId), u32>,
    dead: BTreeSet<MachineId>,
    slow: BTreeMap<MachineId, u32>,
    /// The additional delay of all packets from and to a machine.
    pub(super) distances: BTreeMap<MachineId, Duration>,
    listeners: BTreeMap<MachineId, UnboundedSender<Accepted>>,
    connections: BTreeMap<u64, Connection>,
    next_connection: u64,
    pub(super) writes: u64,
}

#[derive(Debug)]
struct Connection {
    /// The machine that has connected, and the one that has accepted.
    ends: [MachineId; 2],
    /// The bytes that each end has written and the other one has not read yet.
    written: [Direction; 2],
    closed: [bool; 2],
    /// Whether the machine at each end no longer knows the connection.
    forgotten: [bool; 2],
}

#[derive(Debug)]
struct Direction {
    chunks: VecDeque<(Instant, Bytes)>,
    last_at: Instant,
    end_at: Option<Instant>,
    reset_at: Option<Instant>,
    reader: Option<Waker>,
}

impl Direction {
    fn new(now: Instant) -> Self {
        Self { chunks: VecDeque::new(), last_at: now, end_at: None, reset_at: None, reader: None }
    }

    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    fn reset(&mut self, at: Instant) {
        self.chunks.clear();
        self.reset_at = Some(self.reset_at.map_or(at, |earlier| earlier.min(at)));
        self.wake();
    }

    /// Delays all bytes until `at`.
    fn delay(&mut self, at: Instant) {
        for (arrival, _) in &mut self.chunks {
            *arrival = at.max(*arrival);
        }
        self.last_at = self.last_at.max(at);
        self.end_at = self.end_at.map(|end| end.max(at));
        self.wake();
    }
}

/// The result of reading.
pub(super) enum ReadOutcome {
    Bytes(Bytes),
    End,
    /// Nothing before this time.
    Until(Instant),
    /// Nothing. The reader must wait until it is woken.
    Wait,
}

impl State {
    pub(super) fn new(rng: SimRng, fastest: Duration, slowest: Duration) -> Self {
        Self {
            rng,
            fastest,
            slowest,
            blocked: BTreeMap::new(),
            dead: BTreeSet::new(),
            slow: BTreeMap::new(),
            distances: BTreeMap::new(),
            listeners: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_connection: 0,
            writes: 0,
        }
    }

    pub(super) fn is_open(&self, from: MachineId, to: MachineId) -> bool {
        !self.blocked.contains_key(&(from, to))
            && !self.dead.contains(&from)
            && !self.dead.contains(&to)
    }

    fn latency(&mut self, from: MachineId, to: MachineId) -> Duration {
        let base = self.rng.time(self.fastest, self.slowest);
        let spike = if self.rng.one_in(100) { 10 } else { 1 };
        let factor = |machine| self.slow.get(machine).copied().unwrap_or(1);
        let distance = |machine| self.distances.get(machine).copied().unwrap_or_default();
        base * spike * factor(&from).max(factor(&to)) + distance(&from) + distance(&to)
    }

    pub(super) fn retransmission(&mut self) -> Duration {
        self.rng.time(Duration::ZERO, RETRANSMISSION_MAX)
    }

    pub(super) fn round_trip(&mut self, from: MachineId, to: MachineId) -> Option<Duration> {
        let is_open = self.is_open(from, to) && self.is_open(to, from);
        is_open.then(|| self.latency(from, to) + self.latency(to, from))
    }

    pub(super) fn listen(&mut self, machine: MachineId, listener: UnboundedSender<Accepted>) {
        self.listeners.insert(machine, listener);
    }

    pub(super) fn listener(&self, machine: MachineId) -> Option<UnboundedSender<Accepted>> {
        self.listeners.get(&machine).cloned()
    }

    pub(super) fn connect(&mut self, from: MachineId, to: MachineId) -> u64 {
        let id = self.next_connection;
        let now = Instant::now();
        self.next_connection += 1;
        let connection = Connection {
            ends: [from, to],
            written: [Direction::new(now), Direction::new(now)],
            closed: [false; 2],
            forgotten: [false; 2],
        };
        self.connections.insert(id, connection);
        id
    }

    pub(super) fn write(&mut self, id: u64, side: usize, bytes: Bytes) -> io::Result<()> {
        self.writes += 1;
        let Some(connection) = self.connections.get(&id) else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let now = Instant::now();
        let other = 1 - side;
        let from = connection.ends[side];
        let to = connection.ends[other];
        let is_reset = connection.written[other].reset_at.is_some_and(|at| at <= now);
        if is_reset || connection.closed[side] {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let is_unknown = connection.forgotten[other];
        let is_gone = connection.closed[other];
        let is_open = self.is_open(from, to);
        let latency = self.latency(from, to);
        let response = self.latency(to, from);
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        if is_unknown || is_gone {
            // A running machine resets a connection that it does not know.
            if is_open {
                connection.written[other].reset(now + latency + response);
            }
            return Ok(());
        }
        let direction = &mut connection.written[side];
        direction.last_at = direction.last_at.max(now + latency);
        direction.chunks.push_back((direction.last_at, bytes));
        direction.wake();
        Ok(())
    }

    /// Reads up to `limit` bytes at the end `side`.
    pub(super) fn read(
        &mut self,
        id: u64,
        side: usize,
        limit: usize,
        context: &Context<'_>,
    ) -> io::Result<ReadOutcome> {
        let now = Instant::now();
        let Some(connection) = self.connections.get(&id) else {
            return Err(io::ErrorKind::ConnectionReset.into());
        };
        let from = connection.ends[1 - side];
        let to = connection.ends[side];
        let is_open = self.is_open(from, to);
        let fragments = self.rng.one_in(20);
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(ReadOutcome::End) };
        if connection.closed[side] {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let direction = &mut connection.written[1 - side];
        match direction.reset_at {
            Some(at) if at <= now => return Err(io::ErrorKind::ConnectionReset.into()),
            Some(at) if direction.chunks.is_empty() => {
                direction.reader = Some(context.waker().clone());
                return Ok(ReadOutcome::Until(at));
            }
            _ => {}
        }
        if !is_open {
            direction.reader = Some(context.waker().clone());
            return Ok(ReadOutcome::Wait);
        }
        match direction.chunks.front_mut() {
            Some((at, bytes)) if *at <= now => {
                let room = if fragments { limit.min(bytes.len().div_ceil(2)) } else { limit };
                let read = bytes.split_to(room.min(bytes.len()));
                if bytes.is_empty() {
                    direction.chunks.pop_front();
                }
                Ok(ReadOutcome::Bytes(read))
            }
            Some((at, _)) => {
                let at = *at;
                direction.reader = Some(context.waker().clone());
                Ok(ReadOutcome::Until(at))
            }
            None => match direction.end_at {
                Some(at) if at <= now => Ok(ReadOutcome::End),
                Some(at) => {
                    direction.reader = Some(context.waker().clone());
                    Ok(ReadOutcome::Until(at))
                }
                None => {
                    direction.reader = Some(context.waker().clone());
                    Ok(ReadOutcome::Wait)
                }
            },
        }
    }

    /// Closes one end. The other end can still read the written bytes.
    pub(super) fn close(&mut self, id: u64, side: usize) {
        let Some(connection) = self.connections.get(&id) else { return };
        if connection.closed[side] {
            return;
        }
        let from = connection.ends[side];
        let to = connection.ends[1 - side];
        let latency = self.latency(from, to);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.closed[side] = true;
        if connection.closed[1 - side] {
            self.connections.remove(&id);
            return;
        }
        connection.written[1 - side].chunks.clear();
        if connection.forgotten[side] {
            return;
        }
        let direction = &mut connection.written[side];
        direction.end_at = Some(direction.last_at.max(Instant::now() + latency));
        direction.wake();
    }

    fn of(&self, machine: MachineId) -> Vec<(u64, usize)> {
        let sides = |(id, connection): (&u64, &Connection)| {
            let id = *id;
            let ends = connection.ends;
            (0..2).filter(move |side| ends[*side] == machine).map(move |side| (id, side))
        };
        self.connections.iter().flat_map(sides).collect()
    }

    pub(super) fn process_ends(&mut self, machine: MachineId, is_abrupt: bool) {
        self.listeners.remove(&machine);
        if !is_abrupt {
            // The connections are closed when their streams are dropped.
            return;
        }
        for (id, side) in self.of(machine) {
            let other = self.connections[&id].ends[1 - side];
            let at = Instant::now() + self.latency(machine, other);
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.forgotten[side] = true;
                connection.written[1 - side].chunks.clear();
                connection.written[side].reset(at);
            }
        }
    }

    pub(super) fn host_dies(&mut self, machine: MachineId) {
        self.listeners.remove(&machine);
        self.dead.insert(machine);
        for (id, side) in self.of(machine) {
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.forgotten[side] = true;
                connection.written[side].chunks.clear();
                connection.written[side].end_at = None;
            }
        }
    }

    pub(super) fn host_returns(&mut self, machine: MachineId) {
        self.dead.remove(&machine);
        for (id, side) in self.of(machine) {
            let Some(connection) = self.connections.get(&id).filter(|found| found.forgotten[side])
            else {
                continue;
            };
            // An end with unacknowledged bytes sends them again, and gets a reset.
            if connection.written[1 - side].chunks.is_empty() {
                continue;
            }
            let other = connection.ends[1 - side];
            let at = Instant::now() + self.retransmission() + self.latency(machine, other);
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.written[1 - side].chunks.clear();
                connection.written[side].reset(at);
            }
        }
    }

    pub(super) fn block(&mut self, from: MachineId, to: MachineId) {
        *self.blocked.entry((from, to)).or_default() += 1;
    }

    pub(super) fn heal(&mut self, from: MachineId, to: MachineId) {
        match self.blocked.get_mut(&(from, to)) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) => {
                self.blocked.remove(&(from, to));
            }
            None => return,
        }
        if !self.is_open(from, to) {
            return;
        }
        let pause = self.retransmission();
        let at = Instant::now() + pause + self.latency(from, to);
        for connection in self.connections.values_mut() {
            for side in 0..2 {
                if (connection.ends[side], connection.ends[1 - side]) == (from, to) {
                    connection.written[side].delay(at);
                }
            }
        }
    }

    pub(super) fn slow_down(&mut self, machine: MachineId, factor: u32) {
        if factor <= 1 {
            self.slow.remove(&machine);
        } else {
            self.slow.insert(machine, factor);
        }
    }

    pub(super) fn break_one(&mut self, pick: u64) -> Option<(MachineId, MachineId)> {
        let open: Vec<u64> = self.connections.keys().copied().collect();
        let id = *open.get(usize::try_from(pick % (open.len().max(1) as u64)).unwrap_or(0))?;
        self.break_connection(id)
    }

    pub(super) fn break_all(&mut self, ends: [MachineId; 2]) {
        let between = self.connections.iter().filter(|(_, connection)| connection.ends == ends);
        for id in between.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_connection(id);
        }
    }

    fn break_connection(&mut self, id: u64) -> Option<(MachineId, MachineId)> {
        let ends = self.connections[&id].ends;
        let now = Instant::now();
        let times = [now + self.latency(ends[0], ends[1]), now + self.latency(ends[1], ends[0])];
        let connection = self.connections.get_mut(&id)?;
        for (direction, at) in connection.written.iter_mut().zip(times) {
            direction.reset(at);
        }
        Some((ends[0], ends[1]))
    }
}

/// Converts a result for the reader. `sleep` waits until a certain time.
pub(super) fn poll_found(
    found: io::Result<ReadOutcome>,
    mut sleep_until: impl FnMut(Instant) -> Poll<()>,
) -> Option<Poll<io::Result<Option<Bytes>>>> {
    match found {
        Err(error) => Some(Poll::Ready(Err(error))),
        Ok(ReadOutcome::Bytes(bytes)) => Some(Poll::Ready(Ok(Some(bytes)))),
        Ok(ReadOutcome::End) => Some(Poll::Ready(Ok(None))),
        Ok(ReadOutcome::Wait) => Some(Poll::Pending),
        Ok(ReadOutcome::Until(at)) => match sleep_until(at) {
            Poll::Pending => Some(Poll::Pending),
            Poll::Ready(()) => None,
        },
    }
}
