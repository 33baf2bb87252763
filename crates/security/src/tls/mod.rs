//! TLS with rustls, configured with Kafka's `ssl.*` settings.
//!
//! Kafka: `SslConfigs`, `DefaultSslEngineFactory`.
//!
//! Start with [`SslSettings`]. It reads its stores through `store.rs`, which recognizes their
//! format by the content. [`TrustStore`] checks a peer's certificate. [`provider()`] adds the keys
//! that Java has and the providers of rustls lack.

mod algorithms;
mod asn1;
mod certificate;
mod client;
#[cfg(feature = "encrypted-keys")]
mod encrypted_key;
mod explanation;
#[cfg(feature = "keystores")]
mod jks;
#[cfg(feature = "p521")]
mod p521;
mod pem;
#[cfg(feature = "keystores")]
mod pkcs12;
mod provider;
mod rsa_pss;
mod settings;
mod stand_in;
mod store;
mod trust_store;
mod verifier;

pub use certificate::{CertificateFields, NameAttribute, PeerRole};
pub use client::server_name;
pub use explanation::{explain, explain_to_server};
pub use pem::Pem;
pub use provider::{new_p256_key, provider, signing_key};
pub use settings::{SslSettings, SslSettingsPlace, StoreSettings};
pub use trust_store::TrustStore;

const CONVERT_KEY: &str =
    "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc -in KEY -out NEW_KEY`";
