//! A consumer group: its members come, go and stall, and its coordinator fails in every state.
//!
//! | file | content |
//! |---|---|
//! | `member_machine.rs` | starts one member after the other on a machine, and disturbs them |
//! | `member.rs` | the application of a member |
//! | `coordinator_faults.rs` | faults that hit the coordinator during a chosen request |

pub(crate) mod coordinator_faults;
mod member;
pub(crate) mod member_machine;
