//! The changes in the state of a connection that the `NetworkClient` reports, and the reasons why a
//! connection ends.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::authentication::AuthenticationFailure;
use crate::network::NodeLane;

/// A state change of a connection.
#[derive(Clone, Debug)]
pub struct NodeStateChange {
    /// The node and the connection.
    pub node: NodeLane,
    /// The address for messages: `host:port`, with the route if there is a tunnel.
    pub address: Arc<str>,
    /// Only `host:port`, as the metadata has it.
    pub advertised_address: Arc<str>,
    /// The new state.
    pub change: StateChange,
}

impl NodeStateChange {
    /// The error for callers, if TLS or the first login has failed.
    pub(crate) fn authentication_failure(&self) -> Option<AuthenticationFailure> {
        let StateChange::Disconnected {
            cause: DisconnectCause::AuthenticationFailed { code, .. },
            ..
        } = self.change
        else {
            return None;
        };
        Some(AuthenticationFailure { code, text: self.failure()?.into() })
    }

    /// A description of the failure with the node's address. `None` if the change is not a failure.
    pub fn failure(&self) -> Option<String> {
        let StateChange::Disconnected { cause, reason } = &self.change else { return None };
        let address = &self.address;
        match cause {
            DisconnectCause::Idle | DisconnectCause::Dropped | DisconnectCause::Abandoned => None,
            DisconnectCause::SetupFailed
            | DisconnectCause::Misrouted
            | DisconnectCause::AuthenticationFailed { .. }
            | DisconnectCause::LoginRefused { .. } => {
                Some(format!("cannot connect to {address}: {reason}"))
            }
            DisconnectCause::Lost
            | DisconnectCause::FirstRequestDropped
            | DisconnectCause::ProtocolViolation
            | DisconnectCause::RequestTimedOut => {
                Some(format!("disconnected from {address}: {reason}"))
            }
        }
    }
}

/// The new state of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChange {
    /// The client has started to connect.
    Connecting,
    /// Requests can be sent.
    Ready,
    /// The node has been silent for longer than both its usual response time and
    /// `milena.unresponsive.timeout.min.ms`, or the connection ended without a response.
    Unresponsive {
        /// The duration without a response.
        silent: Duration,
    },
    /// An unresponsive node has responded.
    RespondsAgain,
    /// The connection or the attempt has ended.
    Disconnected {
        /// The kind of reason.
        cause: DisconnectCause,
        /// The reason as text, without node and address.
        reason: Arc<str>,
    },
}

/// The reason why a connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectCause {
    /// The connection could not be established, or the handshake failed.
    SetupFailed,
    /// TLS has failed, or the login of a client that has never logged in. A retry with the same
    /// settings would fail too.
    AuthenticationFailed {
        /// The broker's error code, if it has sent one.
        code: Option<ErrorCode>,
        /// Whether the listener has a different security.protocol than the client.
        is_wrong_protocol: bool,
    },
    /// The broker or the identity provider has refused a client that has logged in before. That
    /// counts as an outage.
    LoginRefused {
        /// The broker's error code, if it has sent one.
        code: Option<ErrorCode>,
        /// Whether logins have failed for so long that the credentials may have been revoked.
        is_overdue: bool,
    },
    /// The broker has closed the connection at the first request of a client without SASL. The next
    /// connection asks whether a login is required.
    FirstRequestDropped,
    /// The address belongs to another broker or a different cluster than the metadata says
    /// (KIP-1242).
    Misrouted,
    /// The broker or the network has closed it.
    Lost,
    /// The broker has violated Kafka's protocol.
    ProtocolViolation,
    /// A request has timed out.
    RequestTimedOut,
    /// The client has given up the connection to an unresponsive broker: its responses were no
    /// longer needed, or its name no longer leads to the connected address.
    Abandoned,
    /// The connection was unused for connections.max.idle.ms.
    Idle,
    /// The client no longer needed it: the node has left the metadata or has another address, or
    /// the client was closed.
    Dropped,
}

impl DisconnectCause {
    /// Whether the client has closed the connection for reasons of its own, and not because the
    /// node has failed or is silent. Such an end starts no reconnect backoff, and does not make the
    /// node unresponsive.
    pub(super) fn is_voluntary(self) -> bool {
        matches!(self, Self::Idle | Self::Dropped)
    }

    /// Whether the client could not connect or log in.
    pub(super) fn is_setup_failure(self) -> bool {
        matches!(
            self,
            Self::SetupFailed
                | Self::Misrouted
                | Self::AuthenticationFailed { .. }
                | Self::LoginRefused { .. }
        )
    }
}
