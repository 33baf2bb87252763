//! The faults of an embedded cluster, and what producers feel of them.
//!
//! - `control`: the client of the cluster's control socket.
//! - `probe`: a producer that measures its waits.
//! - `timeline`: leaders, events and the effect of each fault, from the cluster's reports and the probe's waits.
//! - `watch`: the task that connects them while the page is visible.

mod control;
mod probe;
mod timeline;
mod watch;

pub(crate) use control::{broker_states, post};
pub(crate) use watch::{pin_probe, watch};
