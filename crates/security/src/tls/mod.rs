//! TLS with rustls, configured with Kafka's `ssl.*` settings.
//!
//! Kafka: `SslConfigs`, `DefaultSslEngineFactory`.
//!
//! | file | content |
//! |---|---|
//! | `provider.rs` | chooses the crypto provider |
//! | `pem.rs` | certificates and keys in PEM |
//! | `jks.rs`, `pkcs12.rs` | Java's key stores, with the feature `keystores` |
//! | `store.rs` | recognizes the format of a store by its content |
//! | `settings.rs` | the settings, and the certificates and keys that they name |
//! | `verifier.rs` | checks the certificate of a server |
//! | `client.rs` | the configuration of a client, and the texts of its errors |

mod client;
#[cfg(feature = "keystores")]
mod jks;
mod pem;
#[cfg(feature = "keystores")]
mod pkcs12;
mod provider;
mod settings;
mod store;
mod verifier;

pub use client::{explain, server_name};
pub use pem::Pem;
pub use provider::{PROVIDERS, provider, signing_key};
pub use settings::{SslSettings, StoreSettings};
pub use verifier::is_end_entity;
