//! The broker's side of TLS and SASL (feature `server`).
//!
//! - `certificate_authority`: a throw-away CA for tests.
//! - `client_verifier`: checks the certificate of a client.
//! - `principal_mapper`: the user name of a certificate.
//! - `jwks`, `token_validator`: the keys of an identity provider, and the check of its tokens.
//! - `scram_credential`: what a broker stores instead of a password.
//! - `mechanisms`: PLAIN, SCRAM and OAUTHBEARER.
//! - `authenticator`: the login of one connection.
//! - `server_tls`: the TLS configuration of a listener.
//! - `listener_settings`: the settings of a listener, with Kafka's names.

mod authenticator;
#[cfg(test)]
mod authenticator_tests;
mod certificate_authority;
mod client_verifier;
mod jwks;
mod listener_settings;
mod mechanisms;
mod principal_mapper;
mod scram_credential;
mod server_tls;
mod token_validator;
#[cfg(test)]
mod token_validator_tests;

pub use authenticator::{LoginStep, SMALL_FRAME_BYTES, SaslServerAuthenticator, SaslServerConfig};
pub use certificate_authority::{CertificateAuthority, IssuedCertificate};
pub use jwks::JsonWebKeySet;
pub use listener_settings::ListenerSettings;
pub use mechanisms::{CheckOutcome, LoginContext, SlowCheck};
pub use principal_mapper::{SslPrincipalMapper, subject_of};
pub use scram_credential::{CredentialStore, ScramCredential};
pub use server_tls::ServerTls;
