//! TLS, SASL and ACLs for Milena's client and broker. This crate needs no async runtime.
//!
//! | module | content |
//! |---|---|
//! | [`acl`] | access control lists |
//! | [`hash`] | SHA-2, HMAC, PBKDF2 and random bytes |
//! | [`jaas`] | parses sasl.jaas.config |
//! | [`tls`] | the `ssl.*` settings, keys and certificates |
//! | [`http`] | requests to an identity provider |
//! | [`jwt`] | JSON Web Tokens |
//! | [`login`] | where a client gets its tokens and tickets |
//! | [`sasl`] | the messages and steps of each mechanism |
//!
//! Passwords, keys and tokens are [`Secret`]s. No error text contains a part of one.

pub mod acl;
mod client_properties;
mod error;
pub mod hash;
pub mod http;
pub mod jaas;
pub mod jwt;
pub mod login;
pub mod sasl;
mod secret;
mod security_protocol;
pub mod tls;

pub use client_properties::ClientProperties;
pub use error::{Result, SecurityError};
pub use secret::{Secret, SecretBytes};
pub use security_protocol::SecurityProtocol;
