//! [`TokenRequests`]: passes Milena's requests for OAUTHBEARER tokens to the context.
//!
//! The application's context need not be `'static`, so Milena's driver cannot own it and call it
//! directly. Instead, the driver queues its requests, and they are answered whenever the
//! application polls or makes a blocking call.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use milena::BoxError;
use milena::security::{Token, TokenProvider};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::context::ClientContext;
use crate::notifier::Notifier;

pub(crate) struct TokenRequests {
    /// sasl.oauthbearer.config.
    config: Option<String>,
    waiting: Mutex<Vec<oneshot::Sender<Result<Token, String>>>>,
    notifier: Notifier,
}

impl TokenRequests {
    pub(super) fn new(config: Option<&str>) -> Arc<Self> {
        Arc::new(Self {
            config: config.map(str::to_owned),
            waiting: Mutex::default(),
            notifier: Notifier::default(),
        })
    }

    pub(super) fn provider(self: Arc<Self>, polls: Arc<Notifier>) -> impl TokenProvider {
        ContextTokens { requests: self, polls }
    }

    /// If any requests are waiting, gets one token from the context and sends it to all of them.
    /// Blocks while the context's callback runs.
    pub(super) fn respond(&self, context: &impl ClientContext) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        if waiting.is_empty() {
            return;
        }

        let token = match context.generate_oauth_token(self.config.as_deref()) {
            Ok(token) => {
                // Despite its name, `lifetime_ms` is the time of the expiry.
                let since_epoch = Duration::from_millis(token.lifetime_ms.try_into().unwrap_or(0));
                Ok(Token::new(token.token, UNIX_EPOCH + since_epoch))
            }
            Err(error) => Err(error.to_string()),
        };

        for request in waiting {
            _ = request.send(token.clone());
        }
    }

    /// Awaits a call, and answers requests meanwhile, because the call may need a login.
    pub(crate) async fn respond_during<F: Future>(
        &self,
        context: &impl ClientContext,
        call: F,
    ) -> F::Output {
        let mut call = pin!(call);
        poll_fn(|cx| {
            if provides_tokens(context) {
                self.notifier.register(cx);
                self.respond(context);
            }
            call.as_mut().poll(cx)
        })
        .await
    }

    /// Answers requests until the context is dropped.
    pub(super) async fn respond_always(
        self: Arc<Self>,
        context: std::sync::Weak<impl ClientContext + 'static>,
    ) {
        loop {
            poll_fn(|cx| {
                self.notifier.poll(cx, || self.notifier.take_notification().then_some(()))
            })
            .await;

            let Some(context) = context.upgrade() else { return };
            let requests = Arc::clone(&self);
            _ = tokio::task::spawn_blocking(move || requests.respond(&*context)).await;
        }
    }
}

struct ContextTokens {
    requests: Arc<TokenRequests>,
    polls: Arc<Notifier>,
}

impl TokenProvider for ContextTokens {
    async fn token(&self) -> Result<Token, BoxError> {
        let (request, token) = oneshot::channel();
        self.requests.waiting.lock().push(request);
        self.requests.notifier.notify();
        self.polls.notify();
        Ok(token.await??)
    }

    /// There is no timeout, because an idle application answers only at its next call. If the
    /// request had timed out, that call would fail.
    fn token_timeout(&self) -> Duration {
        crate::util::UNLIMITED
    }
}

fn provides_tokens<C: ClientContext>(_: &C) -> bool {
    C::ENABLE_REFRESH_OAUTH_TOKEN
}
