//! The broker over real sockets, request by request.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod admin;
mod bad_input;
mod broker_down;
mod compaction;
mod delete_records;
mod fetch_sessions;
mod full_disk;
mod groups;
mod hanging_disk;
mod kafka_settings;
mod lifecycle;
mod like_kafka;
mod listeners;
mod open_files;
mod produce_and_fetch;
mod rebalance;
mod settings;
mod support;
mod transactions;
mod waits;
