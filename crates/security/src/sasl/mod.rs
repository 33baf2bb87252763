//! The SASL mechanisms: their messages, and their steps without sockets.
//!
//! The mechanisms are PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628). The first
//! messages of the last two share a GS2 header.

mod gs2;
mod mechanism;
pub mod oauthbearer;
pub mod plain;
pub mod scram;

pub use mechanism::Mechanism;
