//! [`TokenCache`]: keeps a valid token for all connections of a client (behaviour security_22).
//!
//! Kafka: `ExpiringCredentialRefreshingLogin`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use milena_core::time::Instant as CoreInstant;
use milena_core::warnings::{Activity, Warnings};
use milena_security::login::RefreshPolicy;
use milena_security::sasl::oauthbearer::InitialResponse;
use milena_security::{SecretBytes, SecurityError};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::SecurityResult;
use super::token::{AnyProvider, Token};

/// Waiting logins tolerate this number of retriable errors. Then they fail, so that callers see the
/// reason.
const SILENT_RETRIES: u32 = 3;
/// Tokens with a longer lifetime are refreshed as if they had this one.
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// The settings sasl.login.refresh.* and sasl.login.retry.*.
#[derive(Clone, Copy, Debug)]
pub(super) struct TokenSchedule {
    pub(super) refresh: RefreshPolicy,
    pub(super) backoff: Duration,
    pub(super) backoff_max: Duration,
}

/// The first message of OAUTHBEARER with the current token.
#[derive(Debug)]
pub(super) struct CachedToken {
    pub(super) message: SecretBytes,
    fetched_at: Instant,
    expires_at: SystemTime,
}

impl CachedToken {
    /// Returns `None` if the token has expired.
    fn remaining_lifetime(&self) -> Option<Duration> {
        self.expires_at.duration_since(SystemTime::now()).ok()
    }
}

pub(super) struct TokenCache {
    provider: AnyProvider<Token>,
    schedule: TokenSchedule,
    /// `None` before the first result. An error replaces only a token that has expired.
    current: watch::Sender<Option<SecurityResult<Arc<CachedToken>>>>,
    early_refresh: Notify,
}

impl TokenCache {
    pub(super) fn new(provider: AnyProvider<Token>, schedule: TokenSchedule) -> Self {
        Self { provider, schedule, current: watch::Sender::new(None), early_refresh: Notify::new() }
    }

    /// Waits for a valid token, or returns why there is none.
    pub(super) async fn token(&self) -> SecurityResult<Arc<CachedToken>> {
        let mut updates = self.current.subscribe();
        loop {
            let current = updates.borrow_and_update().clone();
            match current {
                // The token has expired without a refresh, for example because timers stop while
                // the machine is suspended. Refresh it now.
                Some(Ok(token)) if token.remaining_lifetime().is_none() => {
                    self.early_refresh.notify_waiters();
                }
                Some(result) => return result,
                None => {}
            }

            // This cannot fail, because `self` has the sender.
            let _ = updates.changed().await;
        }
    }

    /// Starts to replace a token that a broker has refused, because it may be revoked. A token that
    /// is younger than the longest backoff stays, so that refusals cannot flood the provider.
    pub(super) fn note_refusal(&self, token: &CachedToken) {
        if token.fetched_at.elapsed() >= self.schedule.backoff_max {
            self.early_refresh.notify_waiters();
        }
    }

    /// Fetches tokens until the future is dropped.
    pub(super) async fn keep_fresh(&self) {
        loop {
            let token = self.fetch_until_success().await;
            let lifetime = token.remaining_lifetime().unwrap_or_default().min(LIFETIME_MAX);
            let pause = self.schedule.refresh.refresh_after(lifetime, rand::random());

            // Listen before publishing the token, because `notify_waiters` wakes only existing
            // listeners, and a broker may refuse the token at once.
            let early_refresh = self.early_refresh.notified();
            self.current.send_replace(Some(Ok(Arc::new(token))));
            let _ = timeout(pause.max(self.schedule.backoff), early_refresh).await;
        }
    }

    async fn fetch_until_success(&self) -> CachedToken {
        let mut failures = 0_u32;
        let started_at = Instant::now();
        let mut warnings = Warnings::default();

        loop {
            let error = match self.fetch().await {
                Ok(token) => return token,
                Err(error) => error.context("cannot get a token"),
            };

            let has_valid_token = match &*self.current.borrow() {
                Some(Ok(token)) => token.remaining_lifetime().is_some(),
                _ => false,
            };
            if has_valid_token {
                let since = CoreInstant::ORIGIN;
                let now = CoreInstant::ORIGIN + started_at.elapsed();
                let cause = format_args!("{error}; the previous token is still valid");
                warnings.note_failing(Activity::RefreshToken, "the OAuth token", cause, since, now);
            } else if !error.is_retriable() || failures >= SILENT_RETRIES {
                self.current.send_replace(Some(Err(error)));
            }

            let backoff = self.schedule.backoff.saturating_mul(2_u32.saturating_pow(failures));
            sleep(backoff.min(self.schedule.backoff_max)).await;
            failures = failures.saturating_add(1);
        }
    }

    async fn fetch(&self) -> SecurityResult<CachedToken> {
        let limit = self.provider.timeout;
        // Run the provider in its own task, so that its panic does not end the refreshes.
        let Token { bearer, extensions } = tokio::spawn(timeout(limit, self.provider.fetch()))
            .await
            .map_err(|_| SecurityError::new("the provider panicked"))?
            .map_err(|_| {
                SecurityError::retriable(format!("the provider did not respond within {limit:?}"))
            })??;

        let response = InitialResponse { authzid: String::new(), token: bearer.value, extensions };
        response.validate()?;
        if let Ok(age) = bearer.expires_at.elapsed() {
            let text = format!(
                "the new token expired {} s ago: check its source and the clock",
                age.as_secs()
            );
            return Err(SecurityError::new(text));
        }

        Ok(CachedToken {
            message: response.encode(),
            fetched_at: Instant::now(),
            expires_at: bearer.expires_at,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Starts a cache. Its tokens are the numbers of its calls, and last an hour.
    fn start(outcome_of_call: fn(u32) -> SecurityResult<()>) -> Arc<TokenCache> {
        let provider = AnyProvider::new((AtomicU32::new(1), outcome_of_call), |state| async move {
            let call = state.0.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
            state.1(call).map(|()| Token::new(call.to_string(), SystemTime::now() + HOUR))
        });
        let schedule = TokenSchedule {
            refresh: RefreshPolicy::default(),
            backoff: Duration::from_millis(100),
            backoff_max: Duration::from_secs(10),
        };
        let cache = Arc::new(TokenCache::new(provider, schedule));
        let refreshed = Arc::clone(&cache);
        tokio::spawn(async move { refreshed.keep_fresh().await });
        cache
    }

    async fn number(cache: &TokenCache) -> u32 {
        let token = cache.token().await.unwrap();
        InitialResponse::parse(token.message.expose()).unwrap().token.expose().parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn security_22_one_fetch_serves_all_until_the_refresh() {
        let cache = start(|_| Ok(()));
        assert_eq!(tokio::join!(number(&cache), number(&cache), number(&cache)), (1, 1, 1));
        sleep(HOUR.mul_f64(0.78)).await;
        assert_eq!(number(&cache).await, 1);
        sleep(HOUR.mul_f64(0.08)).await;
        assert_eq!(number(&cache).await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn security_22_failed_refresh_keeps_the_valid_token() {
        let cache = start(|call| if call == 1 { Ok(()) } else { Err(SecurityError::new("down")) });
        sleep(HOUR.mul_f64(0.95)).await;
        assert_eq!(number(&cache).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn security_23_retriable_error_does_not_fail_the_login() {
        let cache =
            start(|call| if call < 3 { Err(SecurityError::retriable("busy")) } else { Ok(()) });
        assert_eq!(number(&cache).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn provider_is_called_again_after_a_panic() {
        let cache = start(|call| if call == 1 { panic!("a bug in the provider") } else { Ok(()) });
        assert_eq!(
            cache.token().await.unwrap_err().to_string(),
            "cannot get a token: the provider panicked"
        );
        sleep(Duration::from_secs(2)).await;
        assert_eq!(number(&cache).await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn refused_token_is_replaced_at_a_limited_rate() {
        let cache = start(|_| Ok(()));
        for expected in [1, 1, 2] {
            cache.note_refusal(&cache.token().await.unwrap());
            sleep(Duration::from_secs(6)).await;
            assert_eq!(number(&cache).await, expected);
        }
    }
}
