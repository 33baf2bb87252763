//! [`RequestManager`]: one kind of work that needs requests to brokers.

use std::fmt::Debug;

use super::{ClientCore, Completion};
use crate::engine::Job;
use crate::metadata::MetadataChange;
use crate::network::NodeStateChange;
use crate::time::Instant;

/// One kind of work that needs requests to brokers. `S` is the shared state of all managers of a client.
///
/// Managers do not call each other. When a manager is dropped, all calls that wait for it must fail. The engine drops its managers when the
/// client closes or the driver panics.
pub trait RequestManager<S>: Send + Debug {
    /// Does the work that is due, and sends requests. Returns when it must be called again, if there is no event before.
    fn poll(&mut self, turn: &mut Turn<'_, S>) -> Instant;

    /// Handles the result of a request of this manager. Called once for each token, and again after each [`ClientCore::retry`].
    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, S>);

    /// Handles new leaders, topic ids, partitions or brokers. [`ClientCore::metadata`] already contains them.
    fn handle_metadata(&mut self, _change: &MetadataChange, _turn: &mut Turn<'_, S>) {}

    /// Handles a broker that was connected or disconnected, or that became suspected or responds again.
    fn handle_node(&mut self, _change: &NodeStateChange, _turn: &mut Turn<'_, S>) {}

    /// Handles the end of a job that this manager has passed to [`ClientCore::run`].
    fn handle_job(&mut self, _job: Box<dyn Job>, _turn: &mut Turn<'_, S>) {}

    /// Returns true if this manager has no more work, so that the client can close. Called in each turn of the close, after all previous
    /// managers have returned true. From the first call on, batches must not wait for more records.
    fn close(&mut self, _turn: &mut Turn<'_, S>) -> bool {
        true
    }

    /// This manager's part of [`Engine::check_invariants`](crate::engine::Engine::check_invariants).
    fn check_invariants(&self, _state: &S) {}
}

/// The arguments of a call to a manager.
#[derive(Debug)]
pub struct Turn<'a, S> {
    /// The shared state of the managers.
    pub state: &'a mut S,
    /// Metadata and connections.
    pub client: &'a mut ClientCore,
    /// The time of the turn.
    pub now: Instant,
    /// A manager sets this after a change of `state` that another manager needs. All managers are then polled again in this turn.
    pub poll_again: bool,
}
