//! Decides which operations a client may perform. Kafka: `StandardAuthorizer`, `AuthHelper`.
//!
//! - `resource`: [`Resource`], what a request acts on.
//! - `decision`: Kafka's rules for ACLs, as pure functions.
//! - `rights`: [`Rights`], with which requests are checked, and the log of denials.

mod decision;
mod resource;
mod rights;
#[cfg(test)]
mod tests;

pub(crate) use resource::Resource;
pub(crate) use rights::{Authorized, Authorizer, Denied, Rights};
