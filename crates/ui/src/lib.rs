//! The web page of `milena ui` and its HTTP interface. It shows any Kafka cluster, and can break an embedded one.
//!
//! This crate is a part of the `milena` command, and its Rust API is not stable. Start with [`UiServer`].
//!
//! | module | what it is |
//! |---|---|
//! | `server` | the routes and the connections |
//! | `http` | access checks, errors, streamed responses, the files of the page (in `assets/`) |
//! | `app` | the state that all tabs share, its events, and values that a task refreshes |
//! | `control` | the messages of an embedded cluster's control socket |
//! | `cluster`, `topics`, `records`, `settings`, `groups`, `faults`, `incident` | the data of the pages with these names |
#![forbid(unsafe_code)]

mod app;
mod cluster;
mod config;
pub mod control;
mod faults;
mod groups;
mod http;
mod incident;
mod os;
mod records;
mod server;
mod settings;
mod topics;

pub use app::incident::{IncidentPlayer, IncidentProgress};
pub use config::{AccessConfig, ClusterConfig, ControlSocket};
pub use server::{RunningUi, UiServer};
