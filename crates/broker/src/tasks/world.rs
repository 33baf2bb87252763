//! [`World`]: replaces the machine in a simulation.
//!
//! A simulation runs on one thread, with tokio's paused clock. After [`enter`], brokers on this
//! thread connect to each other through the [`World`], get the wall clock and random numbers from
//! it, and run blocking work on this thread. Everything else is the production code.
//!
//! A new use of randomness, of the wall clock or of `select!` without `biased` would make a seed
//! irreproducible.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::records::BatchHeader;
use milena_storage::LogReader;

use super::{BoxFuture, Stream};

/// The state of a replica, for the checks of the simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaView {
    /// The topic's name.
    pub topic: String,
    /// The topic's id.
    pub topic_id: Uuid,
    /// The partition's number.
    pub partition: i32,
    /// Whether this broker is the leader.
    pub leads: bool,
    /// The leader that this broker knows.
    pub leader: i32,
    /// The leader epoch that this broker knows.
    pub leader_epoch: i32,
    /// The high watermark.
    pub high_watermark: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// The log end offset.
    pub log_end_offset: i64,
}

/// The environment of the brokers. Each method gets the id of the calling broker, −1 for none.
pub trait World {
    /// Connects to an inter-broker listener.
    fn connect(
        &self,
        from: i32,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;

    /// The wall clock: milliseconds since the Unix epoch.
    fn wall_clock_ms(&self, broker: i32) -> i64;

    /// The duration of a blocking operation.
    fn blocking_delay(&self, broker: i32) -> Duration;

    /// A random number.
    fn random(&self, broker: i32) -> u64;

    /// A replica may have changed. The broker holds its locks, and no client can have seen a new
    /// high watermark yet.
    fn observe_replica(&self, broker: i32, replica: &ReplicaView, log: &LogReader);

    /// A leader is about to check a producer's batch, but does not know the producer, or no longer
    /// has the batches with these sequence numbers in its memory. So it cannot tell whether the
    /// batch is a duplicate.
    fn observe_unknown_sequence(
        &self,
        replica: &ReplicaView,
        batch: &BatchHeader,
        knows_producer: bool,
    );

    /// The broker is in the middle of a read and holds no lock of a log. On a real machine, its
    /// other threads could run now.
    fn preempt(&self, broker: i32);
}

thread_local! {
    static WORLD: RefCell<Option<Rc<dyn World>>> = const { RefCell::new(None) };
    static BROKER: Cell<i32> = const { Cell::new(-1) };
}

/// Leaves the [`World`] on drop.
#[derive(Debug)]
pub struct WorldGuard(());

/// Enters a world on this thread.
#[must_use]
pub fn enter(world: Rc<dyn World>) -> WorldGuard {
    WORLD.set(Some(world));
    WorldGuard(())
}

impl Drop for WorldGuard {
    fn drop(&mut self) {
        WORLD.set(None);
    }
}

/// The world of this thread and the id of the running broker. `None` outside of a simulation.
pub(crate) fn current() -> Option<(Rc<dyn World>, i32)> {
    WORLD.with_borrow(Clone::clone).map(|world| (world, BROKER.get()))
}

/// Marks a broker as running on this thread, until it is dropped.
pub(crate) struct CurrentBroker {
    before: i32,
}

impl CurrentBroker {
    pub(crate) fn new(broker: i32) -> Self {
        Self { before: BROKER.replace(broker) }
    }
}

impl Drop for CurrentBroker {
    fn drop(&mut self) {
        BROKER.set(self.before);
    }
}
