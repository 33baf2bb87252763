//! The calls for delegation tokens (KIP-48). Brokers accept them only from a client that has
//! authenticated with something other than a delegation token.

use std::time::Duration;

use bytes::Bytes;
use milena_core::admin::{RetryPolicy, Target, Versioned};
use milena_protocol::messages::{
    CreatableRenewers, CreateDelegationTokenRequest, DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
};
use milena_security::SecretBytes;

use super::client::Admin;
use super::{AdminRequest, Call};
use crate::error::Error;

/// A token to create. By default the client is its owner, and it has the broker's longest lifetime.
#[derive(Clone, Debug, Default)]
pub struct NewDelegationToken {
    owner: Option<String>,
    renewers: Vec<String>,
    max_lifetime: Option<Duration>,
}

impl NewDelegationToken {
    /// Creates it for another principal, such as `User:alice` (KIP-373).
    #[must_use]
    pub fn owner(self, principal: impl Into<String>) -> Self {
        Self { owner: Some(principal.into()), ..self }
    }

    /// Adds a principal that may renew it.
    #[must_use]
    pub fn renewer(mut self, principal: impl Into<String>) -> Self {
        self.renewers.push(principal.into());
        self
    }

    /// Sets the time after which it cannot be renewed.
    #[must_use]
    pub fn max_lifetime(self, lifetime: Duration) -> Self {
        Self { max_lifetime: Some(lifetime), ..self }
    }
}

/// A delegation token. Its timestamps are milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DelegationToken {
    /// Its id, which is the user name in a login.
    pub token_id: String,
    /// The principal whose permissions it has.
    pub owner: String,
    /// The other principals that may renew it.
    pub renewers: Vec<String>,
    /// When it was created.
    pub issue_timestamp: i64,
    /// When it ends, unless it is renewed.
    pub expiry_timestamp: i64,
    /// When it ends at the latest.
    pub max_timestamp: i64,
    hmac: SecretBytes,
}

impl DelegationToken {
    /// Returns its secret. In base64, this is the password in a login.
    pub fn hmac(&self) -> &[u8] {
        self.hmac.expose()
    }
}

impl Admin {
    /// Creates a token. The request is not repeated after a lost response, because that could
    /// create a second token.
    pub fn create_delegation_token(
        &self,
        token: NewDelegationToken,
    ) -> AdminRequest<DelegationToken> {
        // An empty owner means that the caller owns the token. Null would mean the same, but the
        // request versions of brokers before Kafka 3.3 cannot encode it.
        let (owner_type, owner_name) =
            token.owner.as_deref().map(split_principal).unwrap_or_default();
        let renewers = token.renewers.iter().map(|renewer| {
            let (principal_type, principal_name) = split_principal(renewer);
            CreatableRenewers { principal_type, principal_name }
        });
        let request = CreateDelegationTokenRequest {
            owner_principal_type: Some(owner_type),
            owner_principal_name: Some(owner_name),
            renewers: renewers.collect(),
            max_lifetime_ms: millis(token.max_lifetime),
        };

        AdminRequest::new(self, async move |call: Call| {
            let created =
                call.send(Target::Any, Versioned::new(request), RetryPolicy::never()).await?;
            Error::check_response(created.error_code, None)?;

            Ok(DelegationToken {
                token_id: created.token_id,
                owner: format!("{}:{}", created.principal_type, created.principal_name),
                renewers: token.renewers,
                issue_timestamp: created.issue_timestamp_ms,
                expiry_timestamp: created.expiry_timestamp_ms,
                max_timestamp: created.max_timestamp_ms,
                hmac: created.hmac.to_vec().into(),
            })
        })
    }

    /// Returns the tokens that this client owns, may renew, or may describe.
    pub fn describe_delegation_tokens(&self) -> AdminRequest<Vec<DelegationToken>> {
        AdminRequest::new(self, async move |call: Call| {
            let response = call.ask_any(DescribeDelegationTokenRequest { owners: None }).await?;
            Error::check_response(response.error_code, None)?;

            let tokens = response.tokens.into_iter().map(|token| DelegationToken {
                token_id: token.token_id,
                owner: format!("{}:{}", token.principal_type, token.principal_name),
                renewers: token
                    .renewers
                    .iter()
                    .map(|one| format!("{}:{}", one.principal_type, one.principal_name))
                    .collect(),
                issue_timestamp: token.issue_timestamp,
                expiry_timestamp: token.expiry_timestamp,
                max_timestamp: token.max_timestamp,
                hmac: token.hmac.to_vec().into(),
            });
            Ok(tokens.collect())
        })
    }

    /// Renews a token for `period`, or for the broker's default. Returns the new expiry timestamp.
    pub fn renew_delegation_token(
        &self,
        hmac: &[u8],
        period: Option<Duration>,
    ) -> AdminRequest<i64> {
        let request = RenewDelegationTokenRequest {
            hmac: secret_bytes(hmac),
            renew_period_ms: millis(period),
        };
        AdminRequest::new(self, async move |call: Call| {
            let renewed = call.ask_any(request).await?;
            Error::check_response(renewed.error_code, None).map(|()| renewed.expiry_timestamp_ms)
        })
    }

    /// Ends a token after `period`, or at once. Returns the new expiry timestamp.
    pub fn expire_delegation_token(
        &self,
        hmac: &[u8],
        period: Option<Duration>,
    ) -> AdminRequest<i64> {
        let request = ExpireDelegationTokenRequest {
            hmac: secret_bytes(hmac),
            expiry_time_period_ms: millis(period),
        };
        AdminRequest::new(self, async move |call: Call| {
            let expired = call.ask_any(request).await?;
            Error::check_response(expired.error_code, None).map(|()| expired.expiry_timestamp_ms)
        })
    }
}

/// Copies an HMAC for a request, into memory that is overwritten when it is dropped.
fn secret_bytes(hmac: &[u8]) -> Bytes {
    Bytes::from_owner(SecretBytes::new(hmac.to_vec()))
}

fn split_principal(principal: &str) -> (String, String) {
    let (principal_type, name) = principal.split_once(':').unwrap_or(("User", principal));
    (principal_type.to_owned(), name.to_owned())
}

/// Converts a period to milliseconds. Kafka's protocol uses -1 for a period that is not given.
fn millis(time: Option<Duration>) -> i64 {
    time.map_or(-1, |time| time.as_millis().try_into().unwrap_or(i64::MAX))
}
