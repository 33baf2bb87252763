//! Faults that target a consumer group. Coordinator faults strike during a chosen request.

pub(crate) mod coordinator_faults;
