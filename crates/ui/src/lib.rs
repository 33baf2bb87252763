//! The web page of `milena ui` and its HTTP interface. It shows any Kafka cluster, and can break an
//! embedded one.
//!
//! This crate is a part of the `milena` command, and its Rust API is not stable. Start with
//! [`UiServer`].
//!
//! `server` has the routes, and each page has a module for its data. Tasks refresh the state in
//! `app`, which all tabs share.
#![forbid(unsafe_code)]

mod app;
mod cluster;
mod config;
mod doctor;
mod faults;
mod groups;
mod http;
mod incident;
mod records;
mod schemas;
mod server;
mod settings;
mod topics;

pub use app::incident::{IncidentPlayer, IncidentProgress};
pub use config::{AccessConfig, ClusterConfig, ControlAccess};
pub use server::{RunningUi, UiServer};
