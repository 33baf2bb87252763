//! Where a client gets its tokens and tickets. Functions that use files or the network block.
//!
//! Kafka: `LoginManager` and the login callback handlers.
//!
//! | file | content |
//! |---|---|
//! | `refresh.rs` | when to refresh a token (KIP-255) |
//! | `assertion.rs` | signed assertions for a token endpoint (KIP-1139) |
//! | `token_endpoint.rs` | tokens from an identity provider or a file (KIP-768) |
//! | `msk_iam.rs` | tokens for AWS MSK |
//! | `kerberos.rs` | GSSAPI, with the feature `gssapi` |

mod assertion;
#[cfg(feature = "gssapi")]
mod kerberos;
mod msk_iam;
mod refresh;
mod token_endpoint;

pub use assertion::{Assertion, AssertionSigner};
#[cfg(feature = "gssapi")]
pub use kerberos::{GssapiClient, KerberosLogin};
pub use msk_iam::{AwsKeys, region_of_broker};
pub use refresh::RefreshPolicy;
pub use token_endpoint::{BearerToken, Grant, TokenEndpoint};
