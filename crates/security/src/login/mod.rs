//! Where a client gets its tokens and tickets. Functions that use files or the network block.
//!
//! Kafka: `LoginManager` and the login callback handlers.

#[cfg(feature = "oidc")]
mod assertion;
mod bearer_token;
#[cfg(feature = "gssapi")]
mod kerberos;
mod msk_iam;
mod refresh;
#[cfg(feature = "oidc")]
mod token_endpoint;

#[cfg(feature = "oidc")]
pub use assertion::{Assertion, AssertionSigner};
pub use bearer_token::{BearerToken, unsecured_jwt};
#[cfg(feature = "gssapi")]
pub use kerberos::{GssapiClient, KerberosLogin};
pub use msk_iam::{AwsKeys, region_of_broker};
pub use refresh::RefreshPolicy;
#[cfg(feature = "oidc")]
pub use token_endpoint::{Grant, TokenEndpoint};
