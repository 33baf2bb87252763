//! [`Token`] and [`TokenProvider`], for OAUTHBEARER.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use milena_security::login::BearerToken;
use milena_security::{Secret, SecurityError};

use super::SecurityResult;
use crate::error::BoxError;

/// A token for [`Sasl::oauthbearer`](crate::security::Sasl::oauthbearer). It prints as `[hidden]`.
#[derive(Clone, Debug)]
pub struct Token {
    pub(super) bearer: BearerToken,
    pub(super) extensions: BTreeMap<String, String>,
}

impl Token {
    /// Creates a token that brokers accept until `expires_at`.
    pub fn new(value: impl Into<String>, expires_at: SystemTime) -> Self {
        Self::of(BearerToken { value: Secret::new(value.into()), expires_at })
    }

    /// Creates a JWT without a signature (`alg: none`). Only a broker that is configured for tests
    /// accepts it.
    pub fn unsecured_for_tests(user: &str, lifetime: Duration) -> Self {
        Self::of(BearerToken::unsecured(user, lifetime))
    }

    /// Adds a SASL extension, such as `logicalCluster` (KIP-342). The key must have only letters.
    #[must_use]
    pub fn extension(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.extensions.insert(key.into(), value.into());
        self
    }

    pub(super) fn of(bearer: BearerToken) -> Self {
        Self { bearer, extensions: BTreeMap::new() }
    }
}

/// The source of a client's tokens. Closures that return a future implement it.
///
/// A client calls it at its start and before each token expires, even while it is idle. One call
/// serves all its connections. The future runs on the client's own tokio runtime, so it must not
/// block.
pub trait TokenProvider: Send + Sync + 'static {
    /// Returns a new token.
    ///
    /// # Errors
    /// While the previous token is valid, the error is logged. After that, logins fail with its
    /// text. The client tries again after sasl.login.retry.backoff.ms.
    fn token(&self) -> impl Future<Output = Result<Token, BoxError>> + Send;

    /// Returns the time after which the client cancels [`token`](Self::token) and calls it again.
    /// The default is two minutes.
    fn token_timeout(&self) -> Duration {
        FETCH_TIMEOUT
    }
}

impl<F, T> TokenProvider for F
where
    F: Fn() -> T + Send + Sync + 'static,
    T: Future<Output = Result<Token, BoxError>> + Send,
{
    fn token(&self) -> impl Future<Output = Result<Token, BoxError>> + Send {
        self()
    }
}

const FETCH_TIMEOUT: Duration = Duration::from_secs(120);

type Fetch<T> = Pin<Box<dyn Future<Output = SecurityResult<T>> + Send>>;

/// A provider of any type.
#[derive(Clone)]
pub(super) struct AnyProvider<T> {
    fetch: Arc<dyn Fn() -> Fetch<T> + Send + Sync>,
    pub(super) timeout: Duration,
}

impl<T> AnyProvider<T> {
    /// Each fetch calls `fetch` with `provider`.
    pub(super) fn new<P, F>(provider: P, fetch: fn(Arc<P>) -> F) -> Self
    where
        P: Send + Sync + 'static,
        F: Future<Output = SecurityResult<T>> + Send + 'static,
    {
        let provider = Arc::new(provider);
        Self {
            fetch: Arc::new(move || Box::pin(fetch(Arc::clone(&provider)))),
            timeout: FETCH_TIMEOUT,
        }
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    pub(super) fn fetch(&self) -> Fetch<T> {
        (self.fetch)()
    }
}

impl<T> fmt::Debug for AnyProvider<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// Joins the error of a program's provider with its sources.
pub(super) fn provider_error(error: &BoxError) -> SecurityError {
    let sources = std::iter::successors(error.source(), |source| source.source());
    SecurityError::new(sources.fold(error.to_string(), |text, source| format!("{text}: {source}")))
}
