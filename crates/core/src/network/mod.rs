//! Connections to brokers as state machines: connection states, requests in flight, timeouts.
//!
//! [`NetworkClient`] is the entry point. It knows nodes and requests, but no metadata. It has a
//! `NodeConnection` for each broker and [`Lane`], whose fields list the concerns of this folder.

mod channel;
mod cluster_connection_states;
mod connect_race;
mod connection_metrics;
mod connection_setup;
mod handshake;
mod host_addresses;
mod kafka_releases;
mod login_outage;
mod misrouting_detector;
mod network_client;
mod node_api_versions;
mod node_connection;
mod node_lane;
mod outage;
mod request;
mod responsiveness;
mod route;
mod size_controller;

pub use crate::cluster::NodeId;
pub use crate::engine::ConnectionId;
pub(crate) use connect_race::OtherCluster;
pub(crate) use network_client::Attempts;
pub use network_client::{
    DisconnectCause, LeastLoaded, NetworkClient, NodeReadiness, NodeStateChange, StateChange,
};
pub use node_api_versions::NodeApiVersions;
pub use node_connection::ConnectionState;
pub use node_lane::{Lane, NodeLane};
pub use request::{
    ClientRequest, ClientResponse, OutboundRequest, RequestFailure, RequestOwner, RequestToken,
    Response, SharedRequest, TypedRequest, Versioned,
};
pub use route::{Route, Router};
pub(crate) use size_controller::{
    FetchBounds, FetchSample, PARTITION_FETCH_BYTES, ProduceBounds, SizeController,
};
