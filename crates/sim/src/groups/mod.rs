//! Faults of a group. Those of the coordinator hit it during a chosen request.

pub(crate) mod coordinator_faults;
