//! A consumer group: its members come, go and stall, and its coordinator fails in every state.
//!
//! | file | content |
//! |---|---|
//! | `plan.rs` | [`GroupPlan`]: the protocols and the applications of the members |
//! | `history.rs` | [`GroupHistory`]: what the applications and the network have seen |
//! | `member_machine.rs` | starts one member after the other on a machine, and disturbs them |
//! | `member.rs` | the application of a member |
//! | `coordinator_faults.rs` | faults that hit the coordinator during a chosen request |

pub(crate) mod coordinator_faults;
mod history;
mod member;
pub(crate) mod member_machine;
mod plan;

pub use history::{CommitAnswer, GroupHistory, SentCommit, Tenure};
pub use plan::{CommitStyle, GroupPlan, MemberMachinePlan};
