//! Programs with rdkafka's API against the embedded cluster. They use the packages that a Cargo
//! patch uses.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod consuming;
mod groups;
mod metadata;
mod mocking;
mod producing;
mod properties;
mod security;
mod support;
