//! A share group: workers acknowledge records, while they, the leaders and both coordinators fail.
//!
//! | file | content |
//! |---|---|
//! | `plan.rs` | [`SharePlan`]: the locks, and the settings of the workers |
//! | `history.rs` | [`ShareHistory`]: the deliveries and acknowledgements of each record |
//! | `worker.rs` | the application of a member, and the faults of its machine |

mod history;
mod plan;
pub(crate) mod worker;

pub use history::{QueuedRecord, ShareHistory};
pub use plan::{DELIVERY_LIMIT, SharePlan};
