//! [`Authenticator`]: runs the mechanism of a login. The core sends its tokens, and passes the
//! broker's replies back.

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use milena_core::authentication::{SaslBytes, SaslStep, SaslToken};
use milena_core::engine::{ConnectionId, Event};
use milena_security::hash::random_text;
use milena_security::sasl::oauthbearer;
use milena_security::sasl::scram::ScramClient;
use milena_security::{SecretBytes, SecurityError};
use tokio::sync::mpsc;

use super::password_source::PasswordSource;
use super::sasl::{PasswordLogin, Sasl, SaslCredentials, ScramLogin};
use super::token_cache::{TokenCache, TokenSchedule};
use super::{SecurityResult, aws};

/// The channels between one login and the driver.
pub(crate) struct SaslExchange {
    pub(crate) connection: ConnectionId,
    pub(crate) events: mpsc::Sender<Event>,
    /// One reply for each token. If the broker refuses a token, the driver drops the login instead.
    pub(crate) replies: mpsc::Receiver<Bytes>,
}

impl SaslExchange {
    /// Sends a token and returns the broker's reply.
    async fn send(&mut self, token: SaslToken) -> SecurityResult<Bytes> {
        self.report(SaslStep::Send(token)).await;
        self.replies
            .recv()
            .await
            .ok_or_else(|| SecurityError::retriable("the connection has ended"))
    }

    async fn report(&self, step: SaslStep) {
        // Ignore the error: the driver may have ended.
        let _ = self.events.send(Event::Sasl { connection: self.connection, step }).await;
    }
}

fn token(message: SecretBytes) -> SaslToken {
    SaslToken { bytes: SaslBytes(Bytes::from_owner(message)), has_reply: true, hint: None }
}

/// The credentials of a running client.
pub(crate) struct Authenticator(LoginState);

enum LoginState {
    Password(Arc<ArcSwap<PasswordLogin>>, Option<PasswordSource>),
    OAuthBearer(TokenCache),
    #[cfg(feature = "gssapi")]
    Gssapi(SharedKerberosLogin),
}

#[cfg(feature = "gssapi")]
type SharedKerberosLogin = Arc<tokio::sync::Mutex<milena_security::login::KerberosLogin>>;

impl Authenticator {
    pub(super) fn new(
        sasl: Sasl,
        password_source: Option<PasswordSource>,
        schedule: TokenSchedule,
        bootstrap: &str,
    ) -> SecurityResult<Self> {
        let oauthbearer = |provider| LoginState::OAuthBearer(TokenCache::new(provider, schedule));
        Ok(Self(match sasl.0 {
            SaslCredentials::Password(shared) => {
                shared.load().check()?;
                LoginState::Password(shared, password_source)
            }
            SaslCredentials::OAuthBearer(provider) => oauthbearer(provider),
            SaslCredentials::MskIam { credentials, region } => {
                oauthbearer(aws::msk_tokens(credentials, region, bootstrap)?)
            }
            #[cfg(feature = "gssapi")]
            SaslCredentials::Gssapi(login) => {
                LoginState::Gssapi(SharedKerberosLogin::new(login.into()))
            }
        }))
    }

    /// Refreshes credentials that expire, until the future is dropped.
    pub(crate) async fn keep_fresh(&self) {
        if let LoginState::OAuthBearer(tokens) = &self.0 {
            tokens.keep_fresh().await;
        }
    }

    /// Runs one login at the broker with this host name, and reports the result.
    pub(crate) async fn log_in(&self, host: &str, mut exchange: SaslExchange) {
        tracing::trace!(host, "logging in");
        let outcome = match &self.0 {
            LoginState::Password(shared, None) => password(shared, &mut exchange).await,
            LoginState::Password(shared, Some(source)) => {
                let attempt = source.begin_login(shared).await;
                password(shared, &mut exchange).await.map(|()| attempt.note_success())
            }
            LoginState::OAuthBearer(tokens) => oauthbearer(tokens, &mut exchange).await,
            #[cfg(feature = "gssapi")]
            LoginState::Gssapi(login) => gssapi(login, host.to_owned(), &mut exchange).await,
        };

        let step = match outcome {
            Ok(()) => SaslStep::Done,
            Err(error) => {
                SaslStep::Failed { reason: error.to_string(), is_retriable: error.is_retriable() }
            }
        };
        exchange.report(step).await;
    }
}

async fn password(
    credentials: &ArcSwap<PasswordLogin>,
    exchange: &mut SaslExchange,
) -> SecurityResult<()> {
    match &*credentials.load_full() {
        PasswordLogin::Plain(message) => exchange.send(token(message.encode())).await.map(drop),
        PasswordLogin::Scram(login) => scram(login, exchange).await,
    }
}

async fn scram(login: &ScramLogin, exchange: &mut SaslExchange) -> SecurityResult<()> {
    let client = ScramClient::new(login.hash, &login.user, login.is_token, random_text());
    let hint = (!login.user.is_ascii())
        .then(|| "Apache Kafka refuses SCRAM user names that are not ASCII".to_owned());
    let server_first = exchange.send(SaslToken { hint, ..token(client.first_message()) }).await?;

    let challenge = client.handle_server_first(&server_first)?;
    let keys = login.keys(challenge.salt.clone(), challenge.iterations).await?;

    let server_final = exchange.send(token(challenge.final_message(&keys))).await?;
    challenge.verify_server_final(&keys, &server_final)
}

async fn oauthbearer(tokens: &TokenCache, exchange: &mut SaslExchange) -> SecurityResult<()> {
    let current = tokens.token().await?;
    let reply = exchange.send(token(current.message.clone())).await?;
    if reply.is_empty() {
        return Ok(());
    }

    // A reply that is not empty is an error, which the client must acknowledge (RFC 7628).
    tokens.note_refusal(&current);
    let status = oauthbearer::error_status(&reply).unwrap_or_default();
    let reason = format!("the broker rejected the token with the status `{status:.100}`");
    let acknowledgement = token(oauthbearer::ERROR_ACKNOWLEDGEMENT.to_vec().into());
    exchange.send(SaslToken { hint: Some(reason.clone()), ..acknowledgement }).await?;
    Err(SecurityError::new(reason))
}

#[cfg(feature = "gssapi")]
async fn gssapi(
    login: &SharedKerberosLogin,
    host: String,
    exchange: &mut SaslExchange,
) -> SecurityResult<()> {
    let mut login = SharedKerberosLogin::clone(login).lock_owned().await;
    let (mut client, request) = super::unblock(move || login.start(&host)).await?;

    client.verify_server(&exchange.send(token(request)).await?)?;
    // An empty token makes the broker offer its security layers (RFC 4752).
    let offer = exchange.send(token(SecretBytes::default())).await?;
    exchange
        .send(SaslToken { has_reply: false, ..token(client.choose_layer(&offer)?) })
        .await
        .map(drop)
}
