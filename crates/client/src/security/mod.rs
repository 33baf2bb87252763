//! Encryption and logins: [`Tls`] and [`Sasl`].
//!
//! Pass them to [`ClientConfig::tls`](crate::ClientConfig::tls) and
//! [`ClientConfig::sasl`](crate::ClientConfig::sasl), or use Kafka's `ssl.*` and `sasl.*` settings.

// The core decides when to log in, and `milena_security` has the messages and the cryptography.
// This module has the settings (start with `settings.rs`), and the part of a login that needs a
// runtime (`authenticator.rs`).

mod authenticator;
mod aws;
mod oauth_settings;
mod password_source;
mod sasl;
mod sasl_settings;
mod settings;
mod tls;
mod token;
mod token_cache;
mod values;

pub(crate) use authenticator::{Authenticator, SaslExchange};
pub use aws::{AwsCredentials, AwsCredentialsProvider};
pub(crate) use password_source::UnresolvedValue;
pub use sasl::Sasl;
pub(crate) use settings::{Security, SecuritySettings};
pub use tls::Tls;
pub(crate) use tls::TlsConfigSource;
pub use token::{Token, TokenProvider};

type SecurityResult<T> = Result<T, milena_security::SecurityError>;

/// Runs blocking or slow work outside of the driver's thread.
async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> SecurityResult<T> + Send + 'static,
) -> SecurityResult<T> {
    let outcome = tokio::task::spawn_blocking(work).await;
    outcome.unwrap_or_else(|_| {
        Err(milena_security::SecurityError::new("a thread of the client has panicked"))
    })
}
