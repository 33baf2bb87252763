//! TLS and SASL of a client: their settings, and the part of a login that needs a runtime.
//!
//! The core decides when to log in. `milena_security` has the messages and the cryptography.
//!
//! | file | content |
//! |---|---|
//! | `tls.rs` | [`Tls`], and certificates that change while a client runs |
//! | `token.rs` | [`Token`] and [`TokenProvider`] |
//! | `aws.rs` | credentials for AWS MSK |
//! | `sasl.rs` | [`Sasl`] |
//! | `token_cache.rs` | keeps a valid token for all connections of a client |
//! | `authenticator.rs` | runs a mechanism for one login |
//! | `values.rs` | reads the values of settings |
//! | `oauth_settings.rs`, `sasl_settings.rs` | make a [`Sasl`] of Kafka's settings |
//! | `settings.rs` | combines the settings by name with [`Tls`] and [`Sasl`] |

mod authenticator;
mod aws;
mod oauth_settings;
mod sasl;
mod sasl_settings;
mod settings;
mod tls;
mod token;
mod token_cache;
mod values;

pub(crate) use authenticator::{Authenticator, SaslExchange};
pub use aws::{AwsCredentials, AwsCredentialsProvider};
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
    outcome
        .unwrap_or_else(|_| Err(milena_security::SecurityError::new("a thread of the client has panicked")))
}
