//! Credentials for the IAM access control of AWS MSK.

use std::env;
use std::time::SystemTime;

use milena_security::login::{AwsKeys, region_of_broker};
use milena_security::{Secret, SecurityError};

use super::SecurityResult;
use super::token::{AnyProvider, Token};
use crate::error::BoxError;

/// The credentials of an AWS user or role, for
/// [`Sasl::aws_msk_iam`](crate::security::Sasl::aws_msk_iam). Secrets print as `[hidden]`.
#[derive(Clone, Debug)]
pub struct AwsCredentials(AwsKeys);

impl AwsCredentials {
    /// Creates permanent credentials.
    pub fn new(access_key_id: impl Into<String>, secret_access_key: impl Into<String>) -> Self {
        let access_key_id = access_key_id.into();
        let secret_access_key = Secret::new(secret_access_key.into());
        Self(AwsKeys { access_key_id, secret_access_key, session_token: None, expires_at: None })
    }

    /// Adds the session token of temporary credentials.
    #[must_use]
    pub fn session_token(mut self, token: impl Into<String>) -> Self {
        self.0.session_token = Some(Secret::new(token.into()));
        self
    }

    /// Sets the end of temporary credentials. The client asks its provider again before that.
    #[must_use]
    pub fn expires_at(mut self, time: SystemTime) -> Self {
        self.0.expires_at = Some(time);
        self
    }

    /// Returns a provider that reads `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
    /// `AWS_SESSION_TOKEN`.
    ///
    /// With the feature `aws-config` it is the default chain of the AWS SDK, which also has
    /// profiles and the roles of EC2, ECS and EKS.
    pub fn default_chain() -> impl AwsCredentialsProvider {
        load_default
    }
}

#[cfg(not(feature = "aws-config"))]
async fn load_default() -> Result<AwsCredentials, BoxError> {
    let (Some(id), Some(key)) = (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
    else {
        return Err(
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or build Milena with `--features \
            aws-config` for profiles and roles"
                .into(),
        );
    };

    let session_token = variable("AWS_SESSION_TOKEN").map(Secret::new);
    Ok(AwsCredentials(AwsKeys { session_token, ..AwsCredentials::new(id, key).0 }))
}

#[cfg(feature = "aws-config")]
async fn load_default() -> Result<AwsCredentials, BoxError> {
    use aws_credential_types::provider::ProvideCredentials;
    use aws_smithy_http_client::proxy::ProxyConfig;
    use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
    use aws_smithy_http_client::{Connector, tls};
    use aws_smithy_runtime_api::client::http::{SharedHttpConnector, http_client_fn};

    let http = http_client_fn(|settings, components| {
        let mut builder = Connector::builder()
            .connector_settings(settings.clone())
            .proxy_config(ProxyConfig::from_env());
        builder.set_sleep_impl(components.sleep_impl());
        SharedHttpConnector::new(
            builder.tls_provider(tls::Provider::Rustls(CryptoMode::Ring)).build(),
        )
    });

    let config =
        aws_config::defaults(aws_config::BehaviorVersion::latest()).http_client(http).load().await;
    let found = config
        .credentials_provider()
        .ok_or("the AWS SDK has no provider")?
        .provide_credentials()
        .await?;

    Ok(AwsCredentials(AwsKeys {
        session_token: found.session_token().map(Secret::from),
        expires_at: found.expiry(),
        ..AwsCredentials::new(found.access_key_id(), found.secret_access_key()).0
    }))
}

/// The source of a client's AWS credentials. [`AwsCredentials`] and closures that return a future
/// implement it.
///
/// It is called like a [`TokenProvider`](crate::security::TokenProvider), about every ten minutes.
pub trait AwsCredentialsProvider: Send + Sync + 'static {
    /// Returns the current credentials.
    ///
    /// # Errors
    /// See [`TokenProvider::token`](crate::security::TokenProvider::token).
    fn credentials(&self) -> impl Future<Output = Result<AwsCredentials, BoxError>> + Send;
}

impl AwsCredentialsProvider for AwsCredentials {
    async fn credentials(&self) -> Result<Self, BoxError> {
        Ok(self.clone())
    }
}

impl<F, T> AwsCredentialsProvider for F
where
    F: Fn() -> T + Send + Sync + 'static,
    T: Future<Output = Result<AwsCredentials, BoxError>> + Send,
{
    fn credentials(&self) -> impl Future<Output = Result<AwsCredentials, BoxError>> + Send {
        self()
    }
}

/// Returns a provider that signs tokens for the cluster at `bootstrap`.
pub(super) fn msk_tokens(
    credentials: AnyProvider<AwsCredentials>,
    region: Option<String>,
    bootstrap: &str,
) -> SecurityResult<AnyProvider<Token>> {
    let region = region
        .or_else(|| bootstrap.split(',').find_map(region_of_broker).map(str::to_owned))
        .or_else(|| ["AWS_REGION", "AWS_DEFAULT_REGION"].into_iter().find_map(variable))
        .ok_or_else(|| {
            SecurityError::new("bootstrap.servers does not contain the AWS region: set AWS_REGION")
                .with_api_advice("Or use `Sasl::aws_msk_iam_in`.")
        })?;

    Ok(AnyProvider::new((credentials, region), |source| async move {
        let (credentials, region) = &*source;
        credentials.fetch().await?.0.msk_token(region, SystemTime::now()).map(Token::of)
    }))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
