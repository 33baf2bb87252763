//! [`SecurityProtocol`]: whether a connection has TLS and SASL.

use std::fmt;
use std::str::FromStr;

use crate::form::{Choice, ValueForm as _, one_of};

/// The values of security.protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum SecurityProtocol {
    /// No TLS and no login.
    #[default]
    Plaintext,
    /// TLS.
    Ssl,
    /// A login without TLS.
    SaslPlaintext,
    /// TLS, then a login.
    SaslSsl,
}

impl SecurityProtocol {
    /// Kafka's names, in any case.
    pub const FORM: Choice<Self> = one_of(&[
        (Self::Plaintext.name(), Self::Plaintext),
        (Self::Ssl.name(), Self::Ssl),
        (Self::SaslPlaintext.name(), Self::SaslPlaintext),
        (Self::SaslSsl.name(), Self::SaslSsl),
    ])
    .in_any_case()
    .expecting("PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");

    /// Returns the protocol with these parts.
    pub fn of(has_tls: bool, has_sasl: bool) -> Self {
        match (has_tls, has_sasl) {
            (false, false) => Self::Plaintext,
            (true, false) => Self::Ssl,
            (false, true) => Self::SaslPlaintext,
            (true, true) => Self::SaslSsl,
        }
    }

    /// Returns Kafka's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Whether connections are encrypted.
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients log in.
    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

impl FromStr for SecurityProtocol {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::FORM.parse(name.trim()).ok_or_else(|| format!("expected {}", Self::FORM.expected()))
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
