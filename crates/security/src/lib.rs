//! TLS, SASL and ACLs for Milena's client and broker. The callers need no async runtime.
//!
//! Start with [`tls`] for the `ssl.*` settings, [`sasl`] for the messages of each mechanism, and
//! [`login`] for the sources of a client's tokens. What only a broker needs is in
//! `milena-server-security`.
//!
//! Passwords, keys and tokens are [`Secret`]s. No error text contains a part of one.

pub mod acl;
mod client_properties;
mod error;
pub mod hash;
#[cfg(feature = "oidc")]
pub mod http;
pub mod jaas;
#[cfg(feature = "oidc")]
pub mod jwt;
pub mod login;
pub mod sasl;
mod secret;
#[cfg(feature = "socks")]
pub mod socks;
pub mod tls;
pub mod url;

pub use client_properties::ClientProperties;
pub use error::{Result, SecurityError};
pub use milena_settings::SecurityProtocol;
pub use secret::{Secret, SecretBytes};
