//! The broker's side of TLS and SASL.
//!
//! Start with [`ListenerSettings`]. It opens a listener's [`ServerTls`], and the
//! [`SaslServerConfig`] with which a [`SaslServerAuthenticator`] runs the login of one connection.
//!
//! This is a crate and not a feature of `milena-security`, so that a program that adds the broker
//! does not compile the client again.

mod authenticator;
mod certificate_authority;
mod client_verifier;
mod jwks;
mod jwt;
mod listener_settings;
mod mechanisms;
mod principal_mapper;
mod scram_credential;
mod server_tls;
#[cfg(test)]
mod tests;
mod token_validator;

pub use authenticator::{LoginStep, SMALL_FRAME_BYTES, SaslServerAuthenticator, SaslServerConfig};
pub use certificate_authority::{CertificateAuthority, IssuedCertificate};
pub use jwks::JsonWebKeySet;
pub use jwt::Jwt;
pub use listener_settings::ListenerSettings;
pub use mechanisms::{CheckOutcome, LoginContext, SlowCheck};
pub use principal_mapper::{SslPrincipalMapper, subject_of};
pub use scram_credential::{CredentialStore, ScramCredential};
pub use server_tls::ServerTls;
