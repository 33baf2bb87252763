//! A consumer group: its members come, go and stall, and its coordinator fails in every state.
//!
//! Start with `member.rs`, the application. Each machine runs one member after the other, and disturbs them.
//! The faults of the coordinator hit it during a chosen request.

pub(crate) mod coordinator_faults;
mod member;
pub(crate) mod member_machine;
