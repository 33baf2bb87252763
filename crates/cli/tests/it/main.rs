//! Tests of the `milena` command.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod admin;
mod bad_input;
mod broker;
mod check;
mod cluster;
mod consume;
mod control;
mod copy;
mod doctor;
mod groups;
mod incident;
mod kafka_setup;
mod kcat;
mod manuals;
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
mod topics;
