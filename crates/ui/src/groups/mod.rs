//! Consumer groups and their lag: the task that polls them, and the requests that show and move
//! them.

mod offsets;
mod poll;
mod routes;

pub(crate) use offsets::move_offsets;
pub(crate) use poll::poll;
pub(crate) use routes::{get, list};
