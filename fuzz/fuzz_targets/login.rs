//! The login of a connection, one frame in each line. Nothing but ApiVersions is served without a
//! credential, and the user never changes.
//!
//! A line is a SaslHandshake after `0` or `1` (its version), a SaslAuthenticate after `A`, and else
//! raw. `~` stands for byte 0, `^` for 1.

#![no_main]

use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use milena_protocol::encode_request;
use milena_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use milena_security::SecretBytes;
use milena_security::hash::Hash;
use milena_security::sasl::scram::ScramKeys;
use milena_server_security::*;

static LISTENER: LazyLock<Arc<SaslServerConfig>> = LazyLock::new(|| {
    let mut settings = ListenerSettings::default();
    for (name, value) in [
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER"),
        ("plain.sasl.jaas.config", "PlainLoginModule required user_a=right user_b=right;"),
        ("sasl.server.callback.handler.class", "OAuthBearerUnsecuredValidatorCallbackHandler"),
        ("connections.max.reauth.ms", "4000"),
    ] {
        assert!(settings.set(name, value).unwrap());
    }
    Arc::new(settings.open_sasl().unwrap())
});

struct OneUser;

impl CredentialStore for OneUser {
    fn credential(&self, user: &str, hash: Hash) -> Option<ScramCredential> {
        (user == "a").then(|| {
            ScramCredential::new(ScramKeys::from_salted_password(hash, b"unknown"), b"salt", 4096)
        })
    }

    fn decoy_key(&self) -> SecretBytes {
        SecretBytes::default()
    }
}

fn to_frame(line: &[u8]) -> Bytes {
    let line: Bytes = line
        .iter()
        .map(|&byte| b"~^".iter().position(|sign| *sign == byte).map_or(byte, |value| value as u8))
        .collect();
    let encoded = match &line[..] {
        [version @ (b'0' | b'1'), name @ ..] => encode_request(
            &SaslHandshakeRequest { mechanism: String::from_utf8_lossy(name).into() },
            (version - b'0').into(),
            0,
            None,
        ),
        [b'A', ..] => encode_request(
            &SaslAuthenticateRequest { auth_bytes: line.slice(1..) },
            (line.len() % 3) as i16,
            0,
            None,
        ),
        _ => return line,
    };
    encoded.map_or(line, |frame| frame.to_bytes().slice(4..))
}

fuzz_target!(|data: &[u8]| {
    let mut authenticator = SaslServerAuthenticator::new(Arc::clone(&LISTENER));
    let mut context = LoginContext { now: Instant::now(), now_ms: 0, credentials: &OneUser };
    let mut first_user = None;
    let mut has_failed = false;
    for frame in data.split(|byte| *byte == b'\n').map(to_frame) {
        context.now += Duration::from_secs(1);
        let was_logged_in = authenticator.user().is_some();
        match authenticator.receive(&frame, &context) {
            LoginStep::Fail { .. } | LoginStep::Close(_) => has_failed = true,
            LoginStep::Serve => {
                assert!(!has_failed && (was_logged_in || frame.starts_with(&[0, 18])))
            }
            _ => assert!(!has_failed),
        }
        if let Some(user) = authenticator.user() {
            assert!(
                was_logged_in || frame.windows(5).any(|part| part == b"right" || part == b"auth=")
            );
            assert_eq!(first_user.get_or_insert_with(|| user.to_owned()), user);
        }
    }
});
