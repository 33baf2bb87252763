//! The engines in virtual time, with simulated brokers.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod accumulator;
mod admin;
mod allocations;
mod authentication;
mod client_core;
mod connections;
mod consumer;
mod field_reports;
mod group_assignors;
mod group_membership;
mod harness;
mod idempotence;
mod long_polls;
mod many_partitions;
mod metadata;
mod metadata_answers;
mod misrouted;
mod producer;
mod producer_chaos;
mod producer_field_reports;
mod support;
mod transactions;
mod unhealthy;
mod warnings;
