//! Tests of the `milena` command.
//!
//! They control the command with signals and shell scripts, so they need Unix. On Windows,
//! `release/smoke` tests the command.

#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod admin;
mod bad_input;
mod book;
mod broker;
mod check;
mod check_setup;
mod cluster;
mod consume;
mod control;
mod copy;
mod doctor;
mod groups;
#[cfg(target_os = "linux")]
mod image_tools;
mod incident;
mod kafka_setup;
mod kcat;
mod manuals;
mod mistakes;
mod pipe;
mod produce;
mod read_committed;
mod replay;
mod rights;
mod schema_registry;
mod schemas;
mod secured;
mod settings;
mod share_groups;
mod support;
#[cfg(target_os = "linux")]
mod terminal;
mod topics;
