//! [`Mechanism`]: the values of sasl.mechanism.

use std::fmt;
use std::str::FromStr;

use crate::error::{Result, SecurityError};
use crate::hash::Hash;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mechanism {
    /// The client sends its password.
    Plain,
    /// Client and broker prove that they know the password.
    Scram(Hash),
    /// The client sends a token.
    OAuthBearer,
    /// Kerberos.
    Gssapi,
}

impl Mechanism {
    /// Returns the name in settings and in SaslHandshake.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(Hash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(Hash::Sha512) => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// Returns the class in sasl.jaas.config, without its package.
    pub fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "PlainLoginModule",
            Self::Scram(_) => "ScramLoginModule",
            Self::OAuthBearer => "OAuthBearerLoginModule",
            Self::Gssapi => "Krb5LoginModule",
        }
    }
}

impl FromStr for Mechanism {
    type Err = SecurityError;

    fn from_str(name: &str) -> Result<Self> {
        let all = [
            Self::Plain,
            Self::Scram(Hash::Sha256),
            Self::Scram(Hash::Sha512),
            Self::OAuthBearer,
            Self::Gssapi,
        ];

        let found =
            all.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(name.trim()));
        found.ok_or_else(|| {
            SecurityError::new(
                "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI",
            )
        })
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
