//! TLS and logins with real sockets.
//!
//! All secrets in these tests contain [`MARKER`]. Each error and each log line at TRACE is searched
//! for it (security_32).

#![allow(clippy::unwrap_used)]

mod certificates;
mod key_updates;
mod logins;
mod settings;
mod support;
mod tokens;
mod tunnels;

const MARKER: &str = "MARKER";
