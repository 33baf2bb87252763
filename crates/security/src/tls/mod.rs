//! TLS with rustls, configured with Kafka's `ssl.*` settings.
//!
//! Kafka: `SslConfigs`, `DefaultSslEngineFactory`.
//!
//! Start with [`SslSettings`]. It reads its stores through `store.rs`, which recognizes their format by the content.

mod certificate;
mod client;
#[cfg(feature = "encrypted-keys")]
mod encrypted_key;
#[cfg(feature = "keystores")]
mod jks;
mod pem;
#[cfg(feature = "keystores")]
mod pkcs12;
mod provider;
mod settings;
mod store;
mod verifier;

pub use certificate::{CertificateFields, NameAttribute};
pub use client::{explain, server_name};
pub use pem::Pem;
pub use provider::{new_p256_key, provider, signing_key};
pub use settings::{SslSettings, StoreSettings};
pub use verifier::is_end_entity;

const CONVERT_KEY: &str = "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc -in KEY -out NEW_KEY`";
