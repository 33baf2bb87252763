//! [`Sasl`]: the mechanism and the credentials of a login.

use std::sync::Arc;

use arc_swap::ArcSwap;
use milena_security::hash::Hash;
#[cfg(feature = "gssapi")]
use milena_security::login::KerberosLogin;
use milena_security::sasl::Mechanism;
use milena_security::sasl::plain::PlainMessage;
use milena_security::sasl::scram::ScramKeys;
use milena_security::{Secret, SecurityError};
use tokio::sync::Mutex;

use super::aws::{AwsCredentials, AwsCredentialsProvider};
use super::token::{AnyProvider, Token, TokenProvider, provider_error};
use super::{SecurityResult, unblock};
use crate::error::Error;

/// The number of cached SCRAM keys. Brokers can have different salts while a changed credential
/// spreads.
const CACHED_KEYS_MAX: usize = 8;

/// How a client logs in. Passwords and tokens print as `[hidden]`.
///
/// ```no_run
/// use milena::security::{Sasl, Tls};
/// use milena::ClientConfig;
///
/// let cluster = ClientConfig::new("broker1:9093")
///     .tls(Tls::new())
///     .sasl(Sasl::scram_sha_512("billing", std::env::var("KAFKA_PASSWORD")?));
/// # Ok::<_, std::env::VarError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Sasl(pub(super) SaslCredentials);

#[derive(Clone, Debug)]
pub(super) enum SaslCredentials {
    /// All clones and their clients share it, so that [`Sasl::set_credentials`] reaches them.
    Password(Arc<ArcSwap<PasswordLogin>>),
    OAuthBearer(AnyProvider<Token>),
    MskIam {
        credentials: AnyProvider<AwsCredentials>,
        region: Option<String>,
    },
    #[cfg(feature = "gssapi")]
    Gssapi(KerberosLogin),
}

#[derive(Debug)]
pub(super) enum PasswordLogin {
    Plain(PlainMessage),
    Scram(ScramLogin),
}

impl PasswordLogin {
    fn plain(user: String, password: Secret) -> Self {
        Self::Plain(PlainMessage { authzid: String::new(), user, password })
    }

    fn scram(hash: Hash, user: String, password: Secret, is_token: bool) -> Self {
        Self::Scram(ScramLogin { hash, user, password, is_token, keys: Arc::default() })
    }

    pub(super) fn check(&self) -> SecurityResult<()> {
        let (Self::Plain(PlainMessage { user, password, .. })
        | Self::Scram(ScramLogin { user, password, .. })) = self;
        for (name, value) in [("user name", user), ("password", password.expose())] {
            if value.is_empty() || value.contains('\0') {
                return Err(SecurityError::new(format!(
                    "the SASL {name} is empty or contains NUL"
                )));
            }
        }
        Ok(())
    }
}

impl Sasl {
    /// PLAIN. The client sends the password itself, so use it with TLS.
    pub fn plain(user: impl Into<String>, password: impl Into<String>) -> Self {
        Self::with_password(PasswordLogin::plain(user.into(), Secret::new(password.into())))
    }

    /// SCRAM-SHA-256.
    pub fn scram_sha_256(user: impl Into<String>, password: impl Into<String>) -> Self {
        let is_token = false;
        Self::scram(Hash::Sha256, user.into(), password.into(), is_token)
    }

    /// SCRAM-SHA-512.
    pub fn scram_sha_512(user: impl Into<String>, password: impl Into<String>) -> Self {
        let is_token = false;
        Self::scram(Hash::Sha512, user.into(), password.into(), is_token)
    }

    pub(super) fn scram(hash: Hash, user: String, password: String, is_token: bool) -> Self {
        Self::with_password(PasswordLogin::scram(hash, user, password.into(), is_token))
    }

    fn with_password(login: PasswordLogin) -> Self {
        Self(SaslCredentials::Password(Arc::new(ArcSwap::from_pointee(login))))
    }

    /// Replaces the user and the password of PLAIN or SCRAM, in all clients that were built with
    /// this value or with a clone of it.
    ///
    /// Each client uses them from its next login on. Open connections stay open, so keep the old
    /// password valid until this has returned.
    ///
    /// ```
    /// use milena::security::{Sasl, Tls};
    /// use milena::{ClientConfig, Producer};
    ///
    /// let sasl = Sasl::scram_sha_512("billing", "old password");
    /// let producer = Producer::builder(ClientConfig::new("broker1:9093").tls(Tls::new()).sasl(sasl.clone())).build()?;
    /// sasl.set_credentials("billing", "new password")?;
    /// # Ok::<_, milena::Error>(())
    /// ```
    ///
    /// # Errors
    /// [`ErrorKind::Config`](crate::ErrorKind::Config) if the mechanism has no password, or if a
    /// value is empty or contains NUL. The old credentials then remain.
    ///
    /// librdkafka: `rd_kafka_sasl_set_credentials`.
    pub fn set_credentials(
        &self,
        user: impl Into<String>,
        password: impl Into<String>,
    ) -> crate::Result<()> {
        let user = user.into();
        let password = Secret::new(password.into());
        let SaslCredentials::Password(shared) = &self.0 else {
            return Err(Error::config(SecurityError::new(format!(
                "{} has no password to replace",
                self.mechanism()
            ))));
        };

        let login = match &**shared.load() {
            PasswordLogin::Plain(_) => PasswordLogin::plain(user, password),
            PasswordLogin::Scram(old) => {
                PasswordLogin::scram(old.hash, user, password, old.is_token)
            }
        };
        login.check().map_err(Error::config)?;
        shared.store(Arc::new(login));
        Ok(())
    }

    /// OAUTHBEARER with tokens from the program. For a standard token endpoint, set
    /// sasl.oauthbearer.token.endpoint.url instead.
    ///
    /// ```
    /// # async fn ask_identity_provider() -> std::io::Result<(String, std::time::SystemTime)> { Err(std::io::Error::other("")) }
    /// use milena::security::{Sasl, Token};
    ///
    /// let sasl = Sasl::oauthbearer(|| async {
    ///     let (token, expires_at) = ask_identity_provider().await?;
    ///     Ok(Token::new(token, expires_at))
    /// });
    /// ```
    pub fn oauthbearer(provider: impl TokenProvider) -> Self {
        let timeout = provider.token_timeout();
        Self(SaslCredentials::OAuthBearer(
            AnyProvider::new(provider, |provider| async move {
                provider.token().await.map_err(|error| provider_error(&error))
            })
            .with_timeout(timeout),
        ))
    }

    /// The IAM access control of AWS MSK. The region is that in the host names of
    /// bootstrap.servers, or else `AWS_REGION`.
    ///
    /// ```
    /// use milena::security::{AwsCredentials, Sasl, Tls};
    /// use milena::ClientConfig;
    ///
    /// let cluster = ClientConfig::new("b-1.orders.c2.kafka.eu-west-1.amazonaws.com:9098")
    ///     .tls(Tls::new())
    ///     .sasl(Sasl::aws_msk_iam(AwsCredentials::default_chain()));
    /// ```
    pub fn aws_msk_iam(credentials: impl AwsCredentialsProvider) -> Self {
        Self::msk_iam(None, credentials)
    }

    /// Like [`aws_msk_iam`](Self::aws_msk_iam), for brokers whose host names do not contain their
    /// region.
    pub fn aws_msk_iam_in(
        region: impl Into<String>,
        credentials: impl AwsCredentialsProvider,
    ) -> Self {
        Self::msk_iam(Some(region.into()), credentials)
    }

    fn msk_iam(region: Option<String>, provider: impl AwsCredentialsProvider) -> Self {
        let credentials = AnyProvider::new(provider, |provider| async move {
            provider
                .credentials()
                .await
                .map_err(|error| provider_error(&error).context("no AWS credentials"))
        });
        Self(SaslCredentials::MskIam { credentials, region })
    }

    /// Kerberos with the default ticket cache. The principal of a broker is `service/HOST`, where
    /// `service` is usually `kafka`.
    ///
    /// Kerberos is experimental, because it relies on a very young crate.
    #[cfg(feature = "gssapi")]
    pub fn gssapi(service: impl Into<String>) -> Self {
        Self(SaslCredentials::Gssapi(KerberosLogin::new(service.into())))
    }

    /// Kerberos with the keys of `principal` in a keytab. The client gets and replaces its tickets
    /// itself.
    #[cfg(feature = "gssapi")]
    pub fn gssapi_with_keytab(
        service: impl Into<String>,
        principal: impl Into<String>,
        keytab: impl Into<std::path::PathBuf>,
    ) -> Self {
        let mut login = KerberosLogin::new(service.into());
        login.principal = Some(principal.into());
        login.keytab = Some(keytab.into());
        Self(SaslCredentials::Gssapi(login))
    }

    pub(super) fn mechanism(&self) -> Mechanism {
        match &self.0 {
            SaslCredentials::Password(shared) => match &**shared.load() {
                PasswordLogin::Plain(_) => Mechanism::Plain,
                PasswordLogin::Scram(login) => Mechanism::Scram(login.hash),
            },
            SaslCredentials::OAuthBearer(_) | SaslCredentials::MskIam { .. } => {
                Mechanism::OAuthBearer
            }
            #[cfg(feature = "gssapi")]
            SaslCredentials::Gssapi(_) => Mechanism::Gssapi,
        }
    }
}

/// A SCRAM user. Clones share the derived keys.
#[derive(Clone, Debug)]
pub(super) struct ScramLogin {
    pub(super) hash: Hash,
    pub(super) user: String,
    pub(super) password: Secret,
    /// Whether user and password are the id and the HMAC of a delegation token.
    pub(super) is_token: bool,
    /// The newest first.
    keys: Arc<Mutex<Vec<DerivedKeys>>>,
}

#[derive(Debug)]
struct DerivedKeys {
    salt: Vec<u8>,
    iterations: u32,
    keys: Arc<ScramKeys>,
}

impl ScramLogin {
    /// Returns the keys for a salt. Other logins wait for a running derivation instead of repeating
    /// it.
    pub(super) async fn keys(
        &self,
        salt: Vec<u8>,
        iterations: u32,
    ) -> SecurityResult<Arc<ScramKeys>> {
        let mut cache = Arc::clone(&self.keys).lock_owned().await;
        if let Some(derived) =
            cache.iter().find(|derived| derived.salt == salt && derived.iterations == iterations)
        {
            return Ok(Arc::clone(&derived.keys));
        }

        let hash = self.hash;
        let password = self.password.clone();
        unblock(move || {
            let keys = Arc::new(ScramKeys::derive(hash, password.as_ref(), &salt, iterations));
            cache.insert(0, DerivedKeys { salt, iterations, keys: Arc::clone(&keys) });
            cache.truncate(CACHED_KEYS_MAX);
            Ok(keys)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn security_20_keys_are_derived_once_per_salt() {
        let PasswordLogin::Scram(login) =
            PasswordLogin::scram(Hash::Sha256, "u".to_owned(), "p".into(), false)
        else {
            panic!("not SCRAM")
        };
        let keys =
            async |salt, iterations| login.clone().keys(vec![salt], iterations).await.unwrap();
        let (first, other_salt, other_iterations, same) =
            tokio::join!(keys(1, 9), keys(2, 9), keys(1, 8), keys(1, 9));
        assert!(Arc::ptr_eq(&first, &same));
        assert!(first != other_salt && first != other_iterations);
    }
}
