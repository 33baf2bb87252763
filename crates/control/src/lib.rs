//! The control protocol of an embedded cluster: one JSON object per line. docs/control.md describes
//! it for users.
//!
//! This crate is a part of the `milena` command, and its Rust API is not stable. Start with
//! [`Command`].
//!
//! The command serves the protocol on its standard input and output, and on a [`ControlPort`].
//! `milena cluster` and the page reach that port with a [`ControlClient`].
#![forbid(unsafe_code)]

mod client;
mod command;
mod port;
mod record;
mod request;
mod response;
mod values;

pub use client::ControlClient;
pub use command::Command;
pub use port::{ControlPort, PortFile};
pub use record::{Base64, ControlHeader, ControlRecord};
pub use request::{ControlRequest, MAX_LINE_BYTES};
pub use response::{
    AnyResult, BegunFault, ClientSettings, ClusterStatus, ControlError, ControlErrorKind, Hello,
    Login, PROTOCOL_VERSION, ReportedBroker, ReportedClient, ReportedFault, ReportedPartition,
    WatchedCluster, response_line,
};
pub use values::{NamedAction, parse_api, parse_millis};
