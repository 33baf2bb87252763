//! [`Principal`]: the name of a client in ACLs, quotas and logs.

use std::fmt;
use std::sync::Arc;

/// A user, written as `User:NAME`. Kafka: `KafkaPrincipal`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Principal(Arc<str>);

impl Principal {
    const USER_PREFIX: &str = "User:";

    pub(crate) fn user(name: &str) -> Self {
        Self([Self::USER_PREFIX, name].concat().into())
    }

    /// A client without a login and without a certificate.
    pub(crate) fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// Returns the name without `User:`, as quotas have it.
    pub(crate) fn name(&self) -> &str {
        &self.0[Self::USER_PREFIX.len()..]
    }

    /// Returns `User:NAME`, as ACLs have it.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}
