//! The faults of an embedded cluster, and their effect on producers.
//!
//! Start with `watch.rs`, a task that runs while the page is visible. It joins the reports of the
//! cluster's control port and the waits of a probing producer into one timeline.

mod control;
mod probe;
mod timeline;
mod watch;

pub(crate) use control::{broker_states, post};
pub(crate) use watch::{pin_probe, watch};
