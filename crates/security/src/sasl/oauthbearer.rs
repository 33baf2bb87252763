//! OAUTHBEARER (RFC 7628), with the extensions of KIP-342.

use std::collections::BTreeMap;

use super::gs2;
use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};

/// The client's reply to an error of the server.
pub const ERROR_ACKNOWLEDGEMENT: &[u8] = b"\x01";

/// The client's first message.
///
/// Kafka: `OAuthBearerClientInitialResponse`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialResponse {
    /// The user to act as. Usually empty.
    pub authzid: String,
    /// The bearer token.
    pub token: Secret,
    /// Further pairs for the broker.
    pub extensions: BTreeMap<String, String>,
}

impl InitialResponse {
    /// Parses `n,,^Aauth=Bearer TOKEN^Akey=value^A^A`, where `^A` is the byte 1.
    ///
    /// # Errors
    /// The message has another form.
    pub fn parse(message: &[u8]) -> Result<Self> {
        let parse = || {
            let (authzid, rest) = gs2::split_header(str::from_utf8(message).ok()?)?;
            let pairs = rest.strip_prefix('\x01')?.strip_suffix("\x01\x01")?.split('\x01');
            let mut pairs: BTreeMap<_, _> =
                pairs.map(|pair| pair.split_once('=')).collect::<Option<_>>()?;

            let (scheme, token) = pairs.remove("auth")?.split_once(' ')?;
            if !scheme.eq_ignore_ascii_case("bearer") {
                return None;
            }

            let extensions =
                pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            Some(Self { authzid, token: token.trim_start().into(), extensions })
        };

        let response =
            parse().ok_or_else(|| SecurityError::new("invalid first message of OAUTHBEARER"))?;
        response.validate()?;
        Ok(response)
    }

    /// Checks that the token and the extensions can be sent.
    ///
    /// # Errors
    /// One of them has an invalid character.
    pub fn validate(&self) -> Result<()> {
        if self.token.expose().is_empty() || !self.token.as_ref().iter().all(u8::is_ascii_graphic) {
            bail!("invalid token: it is empty, or has spaces or characters outside of ASCII");
        }
        validate_extensions(&self.extensions)
    }

    /// Returns the bytes to send.
    pub fn encode(&self) -> SecretBytes {
        let authzid = gs2::escape(&self.authzid);
        let start = if authzid.is_empty() { "n," } else { "n,a=" };
        let mut parts = vec![start, &authzid, ",\x01auth=Bearer ", self.token.expose()];
        parts.extend(self.extensions.iter().flat_map(|(key, value)| ["\x01", key, "=", value]));
        parts.push("\x01\x01");
        parts.concat().into_bytes().into()
    }
}

/// Checks the keys and values of extensions.
///
/// # Errors
/// One of them has an invalid character.
pub fn validate_extensions(extensions: &BTreeMap<String, String>) -> Result<()> {
    for (key, value) in extensions {
        if key.is_empty() || key == "auth" || !key.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            bail!("invalid key of a SASL extension: use only letters, and not `auth`");
        }
        if value.is_empty()
            || !value.bytes().all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte))
        {
            bail!("invalid value of the SASL extension `{key:.64}`: use printable ASCII");
        }
    }
    Ok(())
}

/// Returns the status in the JSON error of a server, such as `invalid_token`. It is only for an
/// error text, so the JSON is not parsed.
pub fn error_status(challenge: &[u8]) -> Option<&str> {
    let (_, after_key) = str::from_utf8(challenge).ok()?.split_once(r#""status""#)?;
    after_key.split('"').nth(1)
}
