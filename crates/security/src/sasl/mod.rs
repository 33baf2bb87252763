//! The SASL mechanisms: their messages, and their steps without sockets.
//!
//! | file | content |
//! |---|---|
//! | `mechanism.rs` | the names of the mechanisms |
//! | `gs2.rs` | the header that the first messages of SCRAM and OAUTHBEARER share |
//! | `plain.rs` | PLAIN (RFC 4616) |
//! | `scram.rs` | SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802) |
//! | `oauthbearer.rs` | OAUTHBEARER (RFC 7628) |

mod gs2;
mod mechanism;
pub mod oauthbearer;
pub mod plain;
pub mod scram;

pub use mechanism::Mechanism;
