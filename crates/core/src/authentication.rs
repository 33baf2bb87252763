//! The messages between an engine and the SASL mechanism in its driver, and the error of a failed
//! authentication.
//!
//! The engine decides when to log in and how a token is framed. The driver computes the tokens,
//! because that needs random numbers, blocking threads or an identity provider. So the engine never
//! has a password.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::ErrorCode;

/// A command for the login of one connection.
#[derive(Debug)]
pub enum SaslCommand {
    /// Start the mechanism and report its first [`SaslStep`].
    Start,
    /// Pass the broker's reply to the mechanism and report its next step.
    Reply(SaslBytes),
    /// Write a frame: the bytes before a token, the token, and the bytes after it. The token is not
    /// copied, so its owner can zero it.
    Transmit([SaslBytes; 3]),
}

/// The next step of a mechanism.
#[derive(Debug)]
pub enum SaslStep {
    /// Send this token.
    Send(SaslToken),
    /// The mechanism has accepted the broker's last reply.
    Done,
    /// The mechanism has no credentials, or does not trust the broker.
    Failed {
        /// The error text.
        reason: String,
        /// Whether the cause may go away, such as a timeout of an identity provider.
        is_retriable: bool,
    },
}

/// A message of a mechanism for the broker.
#[derive(Debug)]
pub struct SaslToken {
    /// The message.
    pub bytes: SaslBytes,
    /// Whether the mechanism defines a reply. The last token of GSSAPI has none.
    pub has_reply: bool,
    /// Added to the error if the broker refuses this token.
    pub hint: Option<String>,
}

/// Bytes of a login. They print as `[hidden]`.
pub struct SaslBytes(pub Bytes);

impl fmt::Debug for SaslBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// TLS or the login has failed, and a retry with the same settings would fail too.
///
/// Kafka: `AuthenticationException`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct AuthenticationFailure {
    /// The broker's error code, if it has sent one.
    pub code: Option<ErrorCode>,
    /// The broker's address and the reason.
    pub text: Arc<str>,
}

/// A refused login of a client that has logged in before, and that has no working connection now.
#[derive(Debug)]
pub(crate) struct LoginRefusal {
    pub(crate) failure: AuthenticationFailure,
    /// Whether logins have failed for so long that the waiting callers must get the error.
    pub(crate) is_overdue: bool,
}
