//! Decides which operations a client may perform. Kafka: `StandardAuthorizer`, `AuthHelper`.
//!
//! Start with [`Rights`], with which each request is checked. It applies the pure rules of
//! `decision`.

mod decision;
mod rights;
#[cfg(test)]
mod tests;

pub(crate) use decision::Resource;
pub(crate) use rights::{Authorized, Authorizer, Denied, Rights};
