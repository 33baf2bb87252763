//! The tests of milena-schemas.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod client;
mod formats;
mod hostile;
mod meaning;
mod serializers;
mod server;
mod spawning;
mod support;
