//! [`Jwt`]: a JSON Web Token (RFC 7519) as a broker receives it.
//!
//! The crate `jsonwebtoken` is not used. It needs a second crypto library, or a provider for the
//! whole process, which would replace that of the application. Wycheproof's cases test this code
//! instead.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use milena_security::{Result, SecurityError, bail};
use serde_json::{Map, Value};

/// Enough for a header with a chain of certificates.
const MAX_HEADER_BYTES: usize = 16 * 1024;

/// The parts of a token. Its signature is not checked.
pub struct Jwt<'a> {
    /// The header, with `alg` and `kid`.
    pub header: Map<String, Value>,
    encoded_claims: &'a str,
    /// The text that the signature covers.
    pub signed: &'a str,
    /// Empty in an unsecured token.
    pub signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    /// Parses the header and the signature of `header.claims.signature`.
    ///
    /// # Errors
    /// The text is not a JWT.
    pub fn parse(text: &'a str) -> Result<Self> {
        let (signed, signature) = text.rsplit_once('.').unwrap_or_default();
        let Some((header, encoded_claims)) = signed.split_once('.') else {
            bail!("the token is not a JWT: it does not have three parts");
        };

        let header = if header.len() <= MAX_HEADER_BYTES { decode_object(header) } else { None };
        Ok(Self {
            header: header.ok_or_else(|| undecodable("header"))?,
            encoded_claims,
            signed,
            signature: decode_base64(signature).ok_or_else(|| undecodable("signature"))?,
        })
    }

    /// Parses the claims, such as `sub` and `exp`. Check the signature first: parsed JSON can be
    /// 100 times larger than its text.
    ///
    /// # Errors
    /// The claims are not a JSON object.
    pub fn claims(&self) -> Result<Map<String, Value>> {
        decode_object(self.encoded_claims).ok_or_else(|| undecodable("claims"))
    }
}

pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn decode_object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&decode_base64(part)?).ok()
}

fn undecodable(part: &str) -> SecurityError {
    SecurityError::new(format!("the token is not a JWT: cannot decode its {part}"))
}
