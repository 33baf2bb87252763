//! Logins frame by frame, in virtual time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use milena_protocol::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest,
};
use milena_protocol::{
    Decoder, ErrorCode, Message, Request, decode_response_header, encode_request,
};
use milena_security::hash::Hash;
use milena_security::login::unsecured_jwt;
use milena_security::sasl::scram::{ScramChallenge, ScramClient, ScramKeys, salt_from};
use milena_security::{Result, Secret, SecretBytes};
use serde_json::json;

use crate::{
    CredentialStore, ListenerSettings, LoginContext, LoginStep, SMALL_FRAME_BYTES,
    SaslServerAuthenticator, SaslServerConfig, ScramCredential,
};

/// The wall clock when a test starts, in seconds.
pub(crate) const NOW: i64 = 1_800_000_000;
const FAILED: ErrorCode = ErrorCode::SASL_AUTHENTICATION_FAILED;

fn keys(password: &str) -> ScramKeys {
    ScramKeys::from_salted_password(Hash::Sha512, password.as_bytes())
}

struct OnlyAda;

impl CredentialStore for OnlyAda {
    fn credential(&self, user: &str, hash: Hash) -> Option<ScramCredential> {
        ((user, hash) == ("ada", Hash::Sha512))
            .then(|| ScramCredential::new(keys("right"), &salt_from([7; 17]), 4096))
    }

    fn decoy_key(&self) -> SecretBytes {
        vec![1; 32].into()
    }
}

pub(crate) fn listener(settings: &[(&str, &str)]) -> Result<Arc<SaslServerConfig>> {
    let mut listener = ListenerSettings::default();
    for (name, value) in settings {
        assert!(listener.set(name, value)?, "{name}");
    }
    listener.open_sasl().map(Arc::new)
}

pub(crate) struct TestConnection {
    pub(crate) authenticator: SaslServerAuthenticator,
    opened_at: Instant,
    pub(crate) elapsed: Duration,
}

impl TestConnection {
    pub(crate) fn to(listener: &Arc<SaslServerConfig>) -> Self {
        Self {
            authenticator: SaslServerAuthenticator::new(Arc::clone(listener)),
            opened_at: Instant::now(),
            elapsed: Duration::ZERO,
        }
    }

    fn new() -> Self {
        let settings = [
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512,OAUTHBEARER"),
            ("plain.sasl.jaas.config", "PlainLoginModule required user_ada=right user_bob=other;"),
            (
                "oauthbearer.sasl.server.callback.handler.class",
                "OAuthBearerUnsecuredValidatorCallbackHandler",
            ),
            ("connections.max.reauth.ms", "60000"),
            ("scram-sha-512.connections.max.reauth.ms", "0"),
        ];
        Self::to(&listener(&settings).unwrap())
    }

    fn receive(&mut self, frame: &Bytes) -> LoginStep {
        let now_ms = NOW * 1_000 + self.elapsed.as_millis() as i64;
        let context =
            LoginContext { now: self.opened_at + self.elapsed, now_ms, credentials: &OnlyAda };
        match self.authenticator.receive(frame, &context) {
            LoginStep::Check(check) => self.authenticator.resume(check.run(), &context),
            step => step,
        }
    }

    fn send(&mut self, version: i16, request: &impl Request) -> LoginStep {
        self.receive(&encode_request(request, version, 7, None).unwrap().to_bytes().slice(4..))
    }

    fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let step = self.send(version, request);
        let (LoginStep::Respond(frame) | LoginStep::Fail { response: Some(frame), .. }) = step
        else {
            panic!("{step:?}")
        };
        let mut decoder = Decoder::new(frame.to_bytes().slice(4..));
        assert_eq!(decode_response_header(&mut decoder, R::API_KEY, version).unwrap(), 7);
        R::Response::decode(&mut decoder, version).unwrap()
    }

    fn choose(&mut self, mechanism: &str) -> &mut Self {
        assert_eq!(self.call(1, &handshake(mechanism)).error_code, ErrorCode::NONE);
        self
    }

    fn token(&mut self, message: impl AsRef<[u8]>) -> SaslAuthenticateResponse {
        self.call(2, &authenticate(message))
    }

    /// Returns the lifetime of the session, or the reason in the broker's log.
    pub(crate) fn bearer(&mut self, token: &Secret) -> std::result::Result<i64, String> {
        let response = self
            .choose("OAUTHBEARER")
            .token(format!("n,,\x01auth=Bearer {}\x01\x01", token.expose()));
        assert_eq!(response.error_code, ErrorCode::NONE);
        if response.auth_bytes.is_empty() {
            return Ok(response.session_lifetime_ms);
        }
        assert_eq!(response.auth_bytes, r#"{"status":"invalid_token"}"#);
        let LoginStep::Fail { reason, .. } = self.send(2, &authenticate("\x01")) else {
            panic!("no failure")
        };
        Err(reason)
    }

    fn scram_challenge(&mut self, user: &str) -> ScramChallenge {
        let client = ScramClient::new(Hash::Sha512, user, false, "nonce".to_owned());
        let response = self.choose("SCRAM-SHA-512").token(client.first_message());
        client.handle_server_first(&response.auth_bytes).unwrap()
    }

    fn is_served(&mut self) -> bool {
        match self.send(12, &MetadataRequest::default()) {
            LoginStep::Serve => true,
            LoginStep::Close(_) => false,
            step => panic!("{step:?}"),
        }
    }
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.to_owned() }
}

fn authenticate(message: impl AsRef<[u8]>) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: Bytes::copy_from_slice(message.as_ref()) }
}

#[test]
fn security_36_api_versions_is_served_once() {
    let mut connection = TestConnection::new();
    let version_99 = Bytes::from_static(&[0, 18, 0, 99, 0, 0, 0, 1]);
    assert!(matches!(connection.receive(&version_99), LoginStep::Serve), "it does not count");
    assert!(matches!(connection.send(0, &ApiVersionsRequest::default()), LoginStep::Serve));
    assert!(matches!(connection.send(0, &ApiVersionsRequest::default()), LoginStep::Close(_)));
}

#[test]
fn security_36_other_requests_close_an_unfinished_login() {
    assert!(!TestConnection::new().is_served());
    assert!(!TestConnection::new().choose("PLAIN").is_served());
    assert!(matches!(
        TestConnection::new().send(2, &authenticate("\0ada\0right")),
        LoginStep::Close(_)
    ));
    let mut connection = TestConnection::new();
    connection.scram_challenge("ada");
    assert!(!connection.is_served());
}

#[test]
fn security_36_unknown_mechanism_gets_the_enabled_ones() {
    let response = TestConnection::new().call(1, &handshake("GSSAPI"));
    assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(response.mechanisms, ["PLAIN", "SCRAM-SHA-512", "OAUTHBEARER"]);
}

#[test]
fn security_67_failed_login_gets_no_second_attempt() {
    for message in
        ["\0ada\0wrong", "\0ada\0other", "\0eve\0right", "\0ada\0", "bob\0ada\0right", "ada", ""]
    {
        let mut connection = TestConnection::new();
        assert_eq!(connection.choose("PLAIN").token(message).error_code, FAILED, "{message:?}");
        assert!(matches!(connection.send(1, &handshake("PLAIN")), LoginStep::Close(_)));
    }
}

#[test]
fn security_37_only_a_bearer_token_may_be_large() {
    assert_eq!(TestConnection::new().authenticator.frame_limit(), Some(SMALL_FRAME_BYTES));
    assert_eq!(
        TestConnection::new().choose("PLAIN").authenticator.frame_limit(),
        Some(SMALL_FRAME_BYTES)
    );
    assert_eq!(
        TestConnection::new().choose("OAUTHBEARER").authenticator.frame_limit(),
        Some(512 * 1024)
    );
}

#[test]
fn security_38_unknown_user_looks_like_a_wrong_password() {
    let attempt = |user| {
        let mut connection = TestConnection::new();
        let challenge = connection.scram_challenge(user);
        let response = connection.token(challenge.final_message(&keys("wrong")));
        assert_eq!(response.error_code, FAILED);
        assert!(
            challenge.salt.iter().all(u8::is_ascii_alphanumeric),
            "like the salts of Java's tools"
        );
        (challenge.salt, (challenge.iterations, response))
    };
    assert_eq!(attempt("eve").1, attempt("ada").1);
    assert_eq!(attempt("eve").0, attempt("eve").0);
    assert_ne!(attempt("eve").0, attempt("joe").0);
}

#[test]
fn security_38_recorded_proof_fails_in_another_login() {
    let mut first = TestConnection::new();
    let mut second = TestConnection::new();
    let challenge = first.scram_challenge("ada");
    let proof = challenge.final_message(&keys("right"));
    let response = first.token(&proof);
    challenge.verify_server_final(&keys("right"), &response.auth_bytes).unwrap();
    assert_eq!((first.authenticator.user(), response.session_lifetime_ms), (Some("ada"), 0));
    second.scram_challenge("ada");
    assert_eq!(second.token(&proof).error_code, FAILED);
}

#[test]
fn security_40_session_ends_with_the_earlier_limit() {
    for (token_seconds, lifetime_ms) in [(10, 10_000), (600, 60_000)] {
        let mut connection = TestConnection::new();
        assert_eq!(
            connection.bearer(&unsecured_jwt(&json!({ "sub": "ada", "exp": NOW + token_seconds }))),
            Ok(lifetime_ms)
        );
        connection.elapsed = Duration::from_millis(lifetime_ms as u64 - 1);
        assert!(connection.is_served());
        connection.elapsed += Duration::from_millis(1);
        assert!(!connection.is_served());
    }
}

#[test]
fn security_40_session_of_version_0_ends_too() {
    let mut connection = TestConnection::new();
    connection.choose("PLAIN").call(0, &authenticate("\0ada\0right"));
    assert!(connection.is_served());
    connection.elapsed = Duration::from_mins(1);
    assert!(!connection.is_served());
}

#[test]
fn security_40_expired_token_ends_the_session_at_once() {
    let mut connection = TestConnection::new();
    assert_eq!(
        connection.bearer(&unsecured_jwt(&json!({ "sub": "ada", "exp": NOW - 5 }))),
        Ok(1),
        "within the clock skew"
    );
    assert!(!connection.is_served());
}

#[test]
fn security_40_second_login_starts_a_new_session() {
    let mut connection = TestConnection::new();
    for minutes in [0, 5] {
        connection.elapsed = Duration::from_mins(minutes);
        assert_eq!(connection.choose("PLAIN").token("ada\0ada\0right").session_lifetime_ms, 60_000);
        assert!(connection.is_served());
    }
    assert!(
        !connection.choose("PLAIN").is_served(),
        "an unfinished login does not extend the session"
    );
}

#[test]
fn security_40_second_login_keeps_user_and_mechanism() {
    let logged_in = || {
        let mut connection = TestConnection::new();
        connection.choose("PLAIN").token("\0ada\0right");
        connection
    };
    assert_eq!(logged_in().choose("PLAIN").token("\0bob\0other").error_code, FAILED);
    assert!(matches!(
        logged_in().choose("SCRAM-SHA-512").send(2, &authenticate("n,,n=ada,r=x")),
        LoginStep::Close(_)
    ));
}

#[test]
fn security_43_login_with_a_delegation_token_fails() {
    assert_eq!(
        TestConnection::new()
            .choose("SCRAM-SHA-512")
            .token("n,,n=ada,r=x,tokenauth=true")
            .error_code,
        FAILED
    );
}
