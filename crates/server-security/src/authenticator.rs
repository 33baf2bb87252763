//! [`SaslServerAuthenticator`]: the login of one connection, as a state machine without sockets
//! and clock.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use milena_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, Frame, Message, RequestHead, decode_request_head, encode_response,
};
use milena_security::sasl::Mechanism;

use crate::mechanisms::{
    CheckOutcome, Evaluation, LoginContext, SaslExchange, SaslProgress, ServerMechanism, SlowCheck,
};

/// Maximum size of a frame during a login. Only an OAUTHBEARER token may be larger.
pub const SMALL_FRAME_BYTES: usize = 16 * 1024;

/// How clients log in on one listener.
#[derive(Debug)]
pub struct SaslServerConfig {
    pub(crate) mechanisms: Vec<ServerMechanism>,
    /// `sasl.server.max.receive.size`.
    pub(crate) max_receive_bytes: usize,
}

/// What the connection must do with a frame.
#[derive(Debug)]
pub enum LoginStep {
    /// Handle the frame as a normal request.
    Serve,
    /// Send this response.
    Respond(Frame),
    /// Send this token after its length, without a response header (SaslHandshake version 0).
    SendBare(Bytes),
    /// Run the check on a blocking thread, and pass its outcome to
    /// [`SaslServerAuthenticator::resume`].
    Check(SlowCheck),
    /// Wait for `connection.failed.authentication.delay.ms`, send the response, and close the
    /// connection.
    Fail {
        /// `None` if the client's version has no error responses.
        response: Option<Frame>,
        /// For the broker's log. It may say more than the response.
        reason: String,
    },
    /// Close the connection without a response, for this reason.
    Close(String),
}

/// Decides on each frame of a connection to a SASL listener. Kafka: `SaslServerAuthenticator`.
#[derive(Debug)]
pub struct SaslServerAuthenticator {
    config: Arc<SaslServerConfig>,
    state: LoginState,
    /// The result of the last successful login.
    session: Option<SaslSession>,
}

#[derive(Debug)]
enum LoginState {
    Handshake { allows_api_versions: bool },
    Token { attempt: LoginAttempt, exchange: SaslExchange },
    Checking(LoginAttempt),
    Complete,
    Failed,
}

#[derive(Debug)]
struct LoginAttempt {
    mechanism: Mechanism,
    max_session: Option<Duration>,
    /// The header of the last request. `None` if tokens travel without a header.
    head: Option<RequestHead>,
}

#[derive(Debug)]
struct SaslSession {
    user: String,
    mechanism: Mechanism,
    expires_at: Option<Instant>,
}

impl SaslServerAuthenticator {
    /// Creates the authenticator of a new connection.
    pub fn new(config: Arc<SaslServerConfig>) -> Self {
        Self { config, state: LoginState::Handshake { allows_api_versions: true }, session: None }
    }

    /// Returns the user, unless a login is under way or has failed. The user of a connection never
    /// changes.
    pub fn user(&self) -> Option<&str> {
        match self.state {
            LoginState::Complete => self.session.as_ref().map(|session| session.user.as_str()),
            _ => None,
        }
    }

    /// Returns the maximum size of the next frame while a login is under way.
    pub fn frame_limit(&self) -> Option<usize> {
        match &self.state {
            LoginState::Complete => None,
            LoginState::Token { exchange: SaslExchange::Bearer(_), .. } => {
                Some(self.config.max_receive_bytes)
            }
            _ => Some(self.config.max_receive_bytes.min(SMALL_FRAME_BYTES)),
        }
    }

    /// Decides on the next frame, which comes without its length.
    pub fn receive(&mut self, frame: &Bytes, context: &LoginContext<'_>) -> LoginStep {
        // The state stays `Failed` unless the step succeeds.
        let step = match std::mem::replace(&mut self.state, LoginState::Failed) {
            LoginState::Handshake { allows_api_versions } => {
                self.receive_handshake(frame, allows_api_versions)
            }
            LoginState::Token { attempt, exchange } => {
                self.receive_token(frame, attempt, exchange, context)
            }
            LoginState::Complete => self.receive_request(frame, context.now),
            LoginState::Checking(_) | LoginState::Failed => Err("the login has failed".to_owned()),
        };
        step.unwrap_or_else(LoginStep::Close)
    }

    /// Continues after [`LoginStep::Check`].
    pub fn resume(&mut self, outcome: CheckOutcome, context: &LoginContext<'_>) -> LoginStep {
        match std::mem::replace(&mut self.state, LoginState::Failed) {
            LoginState::Checking(attempt) => {
                self.advance(attempt, outcome.0, context).unwrap_or_else(LoginStep::Close)
            }
            _ => LoginStep::Close("the login waits for no check".to_owned()),
        }
    }

    fn receive_request(&mut self, frame: &Bytes, now: Instant) -> Result<LoginStep, String> {
        // A SaslHandshake in version 1 starts a second login, which version 0 cannot do (KIP-368).
        // A frame begins with the API key and the version, two bytes each.
        if frame.starts_with(&[0, ApiKey::SaslHandshake as u8, 0, 1]) {
            return self.receive_handshake(frame, false);
        }

        let expires_at = self.session.as_ref().and_then(|session| session.expires_at);
        if expires_at.is_some_and(|end| now >= end) {
            return Err(
                "the session has expired, and the client has not logged in again".to_owned()
            );
        }

        self.state = LoginState::Complete;
        Ok(LoginStep::Serve)
    }

    fn receive_handshake(
        &mut self,
        frame: &Bytes,
        allows_api_versions: bool,
    ) -> Result<LoginStep, String> {
        let (head, body) = split_request(frame)?;
        if allows_api_versions && head.api() == Some(ApiKey::ApiVersions) {
            // After UNSUPPORTED_VERSION, the client asks again with a lower version (KIP-511).
            self.state = LoginState::Handshake { allows_api_versions: head.supported().is_none() };
            return Ok(LoginStep::Serve);
        }

        let request: SaslHandshakeRequest = decode(ApiKey::SaslHandshake, &head, body)?;
        let enabled = &self.config.mechanisms;
        let mechanisms: Vec<String> =
            enabled.iter().map(|enabled| enabled.mechanism.name().to_owned()).collect();
        let respond = |error_code, mechanisms| {
            encode(ApiKey::SaslHandshake, &head, &SaslHandshakeResponse { error_code, mechanisms })
        };

        let Some(chosen) =
            enabled.iter().find(|enabled| enabled.mechanism.name() == request.mechanism)
        else {
            let reason = format!(
                "the client's SASL mechanism is not enabled: use {}",
                mechanisms.join(" or ")
            );
            let response = Some(respond(ErrorCode::UNSUPPORTED_SASL_MECHANISM, mechanisms)?);
            return Ok(LoginStep::Fail { response, reason });
        };
        let response = respond(ErrorCode::NONE, mechanisms)?;

        // After version 0 of the handshake, the tokens travel without a header.
        let head = if head.api_version > 0 { Some(head) } else { None };
        let attempt =
            LoginAttempt { mechanism: chosen.mechanism, max_session: chosen.max_session, head };
        self.state = LoginState::Token { attempt, exchange: chosen.start.clone() };
        Ok(LoginStep::Respond(response))
    }

    fn receive_token(
        &mut self,
        frame: &Bytes,
        mut attempt: LoginAttempt,
        exchange: SaslExchange,
        context: &LoginContext<'_>,
    ) -> Result<LoginStep, String> {
        if let Some(session) = &self.session
            && session.mechanism != attempt.mechanism
        {
            let old = session.mechanism.name();
            let new = attempt.mechanism.name();
            return Err(format!("the client logged in with {old}, and cannot change to {new}"));
        }

        let mut token = frame.clone();
        if attempt.head.is_some() {
            let (head, body) = split_request(frame)?;
            token = decode::<SaslAuthenticateRequest>(ApiKey::SaslAuthenticate, &head, body)?
                .auth_bytes;
            attempt.head = Some(head);
        }

        self.advance(attempt, exchange.evaluate(&token, context), context)
    }

    fn advance(
        &mut self,
        attempt: LoginAttempt,
        evaluation: Evaluation,
        context: &LoginContext<'_>,
    ) -> Result<LoginStep, String> {
        match evaluation {
            Err(refusal) => attempt.fail(&refusal.message, &refusal.reason),
            Ok(SaslProgress::Check(check)) => {
                self.state = LoginState::Checking(attempt);
                Ok(LoginStep::Check(check))
            }
            Ok(SaslProgress::Challenge { token, exchange }) => {
                let step = attempt.respond(token, None)?;
                self.state = LoginState::Token { attempt, exchange };
                Ok(step)
            }
            Ok(SaslProgress::Done { user, token, expires_at_ms }) => {
                if let Some(session) = &self.session
                    && session.user != user
                {
                    let message = format!(
                        "Cannot change principals during re-authentication from User:{} to \
                         User:{user}",
                        session.user
                    );
                    return attempt.fail(&message, &message);
                }

                // The session ends with the token or after `connections.max.reauth.ms`, whichever
                // comes first.
                let time_left = |end: i64| {
                    Duration::from_millis(
                        end.saturating_sub(context.now_ms).try_into().unwrap_or(0),
                    )
                };
                let lifetime =
                    expires_at_ms.map(time_left).into_iter().chain(attempt.max_session).min();
                let step = attempt.respond(token, lifetime)?;

                let expires_at = lifetime.and_then(|lifetime| context.now.checked_add(lifetime));
                self.session = Some(SaslSession { user, mechanism: attempt.mechanism, expires_at });
                self.state = LoginState::Complete;
                Ok(step)
            }
        }
    }
}

impl LoginAttempt {
    fn respond(&self, auth_bytes: Bytes, lifetime: Option<Duration>) -> Result<LoginStep, String> {
        let Some(head) = &self.head else { return Ok(LoginStep::SendBare(auth_bytes)) };

        // 0 would mean that the session never ends. Version 0 has no such field.
        let lifetime = lifetime.filter(|_| head.api_version > 0);
        let session_lifetime_ms = lifetime
            .map_or(0, |lifetime| lifetime.as_millis().max(1).try_into().unwrap_or(i64::MAX));

        let response =
            SaslAuthenticateResponse { auth_bytes, session_lifetime_ms, ..Default::default() };
        encode(ApiKey::SaslAuthenticate, head, &response).map(LoginStep::Respond)
    }

    fn fail(&self, message: &str, reason: &str) -> Result<LoginStep, String> {
        let response = SaslAuthenticateResponse {
            error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
            error_message: Some(message.to_owned()),
            ..Default::default()
        };
        let response = match &self.head {
            Some(head) => Some(encode(ApiKey::SaslAuthenticate, head, &response)?),
            None => None,
        };

        Ok(LoginStep::Fail {
            response,
            reason: format!("the login with {} failed: {reason}", self.mechanism.name()),
        })
    }
}

fn split_request(frame: &Bytes) -> Result<(RequestHead, Decoder), String> {
    let mut decoder = Decoder::new(frame.clone());
    let head = decode_request_head(&mut decoder)
        .map_err(|error| format!("invalid request header: {error}"))?;
    Ok((head, decoder))
}

fn decode<M: Message>(
    expected: ApiKey,
    head: &RequestHead,
    mut body: Decoder,
) -> Result<M, String> {
    let name = expected.name();
    if head.supported() != Some(expected) {
        let received = head.supported().map_or("an unknown request", ApiKey::name);
        return Err(format!(
            "received {received} before the login, but expected {name}: check the client's \
             security.protocol"
        ));
    }

    M::decode(&mut body, head.api_version)
        .map_err(|error| format!("malformed {name} request: {error}"))
}

fn encode(api: ApiKey, head: &RequestHead, response: &impl Message) -> Result<Frame, String> {
    encode_response(api, head.api_version, head.correlation_id, response)
        .map_err(|error| format!("cannot encode the {} response: {error}", api.name()))
}
