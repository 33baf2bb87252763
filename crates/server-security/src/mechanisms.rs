//! The broker's steps of PLAIN, SCRAM and OAUTHBEARER.
//!
//! Kafka: `PlainSaslServer`, `ScramSaslServer`, `OAuthBearerSaslServer`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use milena_security::hash::{Hash, random_text};
use milena_security::sasl::Mechanism;
use milena_security::sasl::oauthbearer::InitialResponse;
use milena_security::sasl::plain::PlainMessage;
use milena_security::sasl::scram::{
    ClientFinal, ClientFirst, ScramKeys, ServerFirst, server_final, xor,
};
use milena_security::{Secret, SecurityError};

use crate::scram_credential::{CredentialStore, ScramCredential};
use crate::token_validator::TokenValidator;

/// The size limit for a SCRAM message. It bounds the memory that the broker holds while it waits
/// for the client's second message.
const MAX_SCRAM_MESSAGE_BYTES: usize = 4 * 1024;
/// Limits the number of extensions in an OAUTHBEARER message, because a parsed extension needs far
/// more memory than its text.
const MAX_BEARER_PARTS: usize = 128;
/// Kafka's texts.
const WRONG_PASSWORD: &str = "Authentication failed: Invalid username or password";
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// What a step of a login reads from the broker.
pub struct LoginContext<'a> {
    /// The current time, from which the expiry of a session is computed.
    pub now: Instant,
    /// Milliseconds since the Unix epoch, for the claims of a token.
    pub now_ms: i64,
    /// The SCRAM users.
    pub credentials: &'a dyn CredentialStore,
}

/// An enabled mechanism.
#[derive(Debug)]
pub(crate) struct ServerMechanism {
    pub(crate) mechanism: Mechanism,
    /// `connections.max.reauth.ms`.
    pub(crate) max_session: Option<Duration>,
    pub(crate) start: SaslExchange,
}

/// The message that the broker expects next.
#[derive(Debug, Clone)]
pub(crate) enum SaslExchange {
    /// PLAIN, with the passwords of `sasl.jaas.config`.
    PlainOfJaas(Arc<BTreeMap<String, Secret>>),
    /// PLAIN, with the passwords of the SCRAM users.
    PlainOfStore,
    ScramFirst(Hash),
    ScramFinal(Box<ScramServer>),
    Bearer(Arc<TokenValidator>),
    /// The client must acknowledge the error before the login fails (RFC 7628).
    BearerError(String),
}

pub(crate) type Evaluation = Result<SaslProgress, LoginRefusal>;

#[derive(Debug)]
pub(crate) enum SaslProgress {
    Challenge { token: Bytes, exchange: SaslExchange },
    Check(SlowCheck),
    Done { user: String, token: Bytes, expires_at_ms: Option<i64> },
}

#[derive(Debug)]
pub(crate) struct LoginRefusal {
    /// For the client.
    pub(crate) message: String,
    /// For the log.
    pub(crate) reason: String,
}

impl LoginRefusal {
    fn wrong_password(user: &str, message: String) -> Self {
        let user: String = user.chars().take(100).collect();
        Self {
            message,
            reason: format!("the password of user {user:?} is wrong, or the user is unknown"),
        }
    }
}

impl From<SecurityError> for LoginRefusal {
    fn from(error: SecurityError) -> Self {
        Self { message: format!("Authentication failed: {error}"), reason: error.to_string() }
    }
}

impl SaslExchange {
    pub(crate) fn evaluate(self, message: &[u8], context: &LoginContext<'_>) -> Evaluation {
        match self {
            Self::PlainOfJaas(passwords) => {
                let login = PlainMessage::parse(message)?;
                let is_right = passwords.get(&login.user) == Some(&login.password);
                finish_plain(login, is_right)
            }
            Self::PlainOfStore => start_plain_of_store(message, context.credentials),
            Self::ScramFirst(hash) => ScramServer::start(hash, message, context.credentials),
            Self::ScramFinal(server) => server.finish(message),
            Self::Bearer(validator) => start_bearer(message, validator, context),
            Self::BearerError(reason) => {
                Err(LoginRefusal { message: INVALID_TOKEN.to_owned(), reason })
            }
        }
    }
}

/// Prepares the check of a password against the user's SCRAM credential.
fn start_plain_of_store(message: &[u8], store: &dyn CredentialStore) -> Evaluation {
    let login = PlainMessage::parse(message)?;

    let found = [Hash::Sha256, Hash::Sha512]
        .into_iter()
        .find_map(|hash| Some((hash, store.credential(&login.user, hash)?)));
    // Always create the decoy, so that known and unknown users take the same time.
    let decoy = ScramCredential::decoy(store, &login.user, Hash::Sha256);
    let (hash, credential) = found.unwrap_or((Hash::Sha256, decoy));

    let work = SlowWork::Password { login, hash, credential };
    Ok(SaslProgress::Check(SlowCheck(Box::new(work))))
}

/// Checks a token at once, unless the keys of the identity provider must be read first.
fn start_bearer(
    message: &[u8],
    validator: Arc<TokenValidator>,
    context: &LoginContext<'_>,
) -> Evaluation {
    // The byte 1 separates the parts of the message (RFC 7628).
    if message.split(|byte| *byte == 1).nth(MAX_BEARER_PARTS).is_some() {
        return Err(SecurityError::new("too many SASL extensions").into());
    }

    let login = InitialResponse::parse(message)?;
    if !validator.needs_new_keys(&login.token, context.now) {
        return finish_bearer(&login, &validator, context.now_ms);
    }

    let work =
        SlowWork::Token { login, validator, received_at: context.now, now_ms: context.now_ms };
    Ok(SaslProgress::Check(SlowCheck(Box::new(work))))
}

fn check_authzid(authzid: &str, user: &str) -> Result<(), SecurityError> {
    if authzid.is_empty() || authzid == user {
        return Ok(());
    }
    Err(SecurityError::new(
        "the client requested an authorization id that is different from its user name",
    ))
}

fn finish_plain(login: PlainMessage, is_right: bool) -> Evaluation {
    check_authzid(&login.authzid, &login.user)?;
    if !is_right {
        return Err(LoginRefusal::wrong_password(&login.user, WRONG_PASSWORD.to_owned()));
    }
    Ok(SaslProgress::Done { user: login.user, token: Bytes::new(), expires_at_ms: None })
}

fn finish_bearer(login: &InitialResponse, validator: &TokenValidator, now_ms: i64) -> Evaluation {
    Ok(match validator.validate(&login.token, now_ms) {
        Ok((user, expires_at_ms)) => {
            check_authzid(&login.authzid, &user)?;
            SaslProgress::Done { user, token: Bytes::new(), expires_at_ms: Some(expires_at_ms) }
        }
        Err(error) => SaslProgress::Challenge {
            token: INVALID_TOKEN.into(),
            exchange: SaslExchange::BearerError(error.to_string()),
        },
    })
}

/// A SCRAM login between the client's two messages.
#[derive(Debug, Clone)]
pub(crate) struct ScramServer {
    hash: Hash,
    client_first: ClientFirst,
    server_first: ServerFirst,
    credential: ScramCredential,
}

impl ScramServer {
    fn start(hash: Hash, message: &[u8], store: &dyn CredentialStore) -> Evaluation {
        if message.len() > MAX_SCRAM_MESSAGE_BYTES {
            return Err(SecurityError::new(format!(
                "the SCRAM message has more than {MAX_SCRAM_MESSAGE_BYTES} bytes"
            ))
            .into());
        }

        let client_first = ClientFirst::parse(message)?;
        check_authzid(&client_first.authzid, &client_first.user)?;
        if client_first.is_token {
            return Err(SecurityError::new("this broker has no delegation tokens").into());
        }

        // Always create the decoy, so that known and unknown users take the same time.
        let decoy = ScramCredential::decoy(store, &client_first.user, hash);
        let credential = store.credential(&client_first.user, hash).unwrap_or(decoy);

        let nonce = client_first.nonce.clone() + &random_text();
        let server_first =
            ServerFirst { nonce, salt: credential.salt.clone(), iterations: credential.iterations };
        let token = server_first.encode().into();
        Ok(SaslProgress::Challenge {
            token,
            exchange: SaslExchange::ScramFinal(Box::new(Self {
                hash,
                client_first,
                server_first,
                credential,
            })),
        })
    }

    fn finish(self, message: &[u8]) -> Evaluation {
        let Self { hash, client_first, server_first, credential } = self;
        let last = ClientFinal::parse(message)?;

        // librdkafka before 2.6.1 repeats its own nonce in front of the broker's.
        let has_nonce = last
            .nonce
            .strip_suffix(&server_first.nonce)
            .is_some_and(|start| start.is_empty() || start == client_first.nonce);
        if !has_nonce || last.channel_binding != client_first.gs2_header.as_bytes() {
            return Err(
                SecurityError::new("the final SCRAM message belongs to another login").into()
            );
        }

        // The proof is the client key XOR the signature, and the stored key is the hash of the
        // client key (RFC 5802).
        let signed = [client_first.bare, server_first.encode(), last.without_proof].join(",");
        let signature = hash.hmac(credential.stored_key.expose(), signed.as_bytes());
        let client_key = xor(last.proof.expose(), signature.expose());
        let is_proof_valid = last.proof.expose().len() == hash.size()
            && hash.digest(client_key.expose()) == credential.stored_key;
        if !is_proof_valid {
            let name = Mechanism::Scram(hash).name();
            let message = format!(
                "Authentication failed during authentication due to invalid credentials with SASL \
                 mechanism {name}"
            );
            return Err(LoginRefusal::wrong_password(&client_first.user, message));
        }

        let token =
            server_final(hash.hmac(credential.server_key.expose(), signed.as_bytes()).expose())
                .into();
        Ok(SaslProgress::Done { user: client_first.user, token, expires_at_ms: None })
    }
}

/// A part of a login that must not run on a thread of the async runtime.
#[derive(Debug)]
pub struct SlowCheck(Box<SlowWork>);

#[derive(Debug)]
enum SlowWork {
    Password {
        login: PlainMessage,
        hash: Hash,
        credential: ScramCredential,
    },
    Token {
        login: InitialResponse,
        validator: Arc<TokenValidator>,
        received_at: Instant,
        now_ms: i64,
    },
}

/// The result of a [`SlowCheck`].
#[derive(Debug)]
pub struct CheckOutcome(pub(crate) Evaluation);

impl SlowCheck {
    /// Whether it waits for the identity provider. Run such checks one at a time, so that they
    /// share one request.
    pub fn reads_keys(&self) -> bool {
        matches!(*self.0, SlowWork::Token { .. })
    }

    /// Runs the check. Blocking.
    pub fn run(self) -> CheckOutcome {
        CheckOutcome(match *self.0 {
            SlowWork::Password { login, hash, credential } => {
                let keys = ScramKeys::derive(
                    hash,
                    login.password.as_ref(),
                    &credential.salt,
                    credential.iterations,
                );
                finish_plain(login, keys.stored_key == credential.stored_key)
            }
            SlowWork::Token { login, validator, received_at, now_ms } => {
                validator.refresh_keys(received_at);
                finish_bearer(&login, &validator, now_ms)
            }
        })
    }
}
