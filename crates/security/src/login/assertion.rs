//! The JWT with which a client proves its identity to a token endpoint (RFC 7523, KIP-1139).

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value};

use crate::error::{Result, bail};
use crate::hash::random_text;
use crate::jwt;
use crate::secret::{Secret, SecretBytes};
use crate::tls::{Pem, signing_key};

/// The source of assertions. Files are read again for each request.
#[derive(Debug)]
pub enum Assertion {
    /// Another program writes them to this file.
    File(PathBuf),
    /// The client creates them.
    Signed(AssertionSigner),
}

/// The settings sasl.oauthbearer.assertion.*.
#[derive(Debug)]
pub struct AssertionSigner {
    /// RS256 or ES256.
    pub algorithm: String,
    /// The private key in PEM.
    pub key_file: PathBuf,
    /// The password of an encrypted key.
    pub passphrase: Option<Secret>,
    /// JSON with the objects `header` and `payload`.
    pub template_file: Option<PathBuf>,
    /// Claims such as `iss`. They replace those of the template.
    pub claims: Vec<(&'static str, String)>,
    /// How far `exp` is in the future.
    pub valid_for: Duration,
    /// How far `nbf` is in the past.
    pub valid_since: Duration,
    /// Whether each assertion gets a random `jti`.
    pub has_id: bool,
}

impl Assertion {
    /// Returns an assertion for one request.
    ///
    /// # Errors
    /// A file cannot be read or is invalid.
    pub fn create(&self) -> Result<Secret> {
        let assertion = match self {
            Self::File(path) => read_token(path),
            Self::Signed(signer) => signer.sign(),
        };
        assertion.map_err(|error| {
            error.context("cannot create the assertion (sasl.oauthbearer.assertion.*)")
        })
    }
}

impl AssertionSigner {
    fn sign(&self) -> Result<Secret> {
        let key = Pem::parse(SecretBytes::read(&self.key_file)?.expose())?
            .private_key(self.passphrase.as_ref())?;

        let [mut header, mut claims] = self.read_template()?;
        header["alg"] = self.algorithm.as_str().into();
        header["typ"] = "JWT".into();
        for (name, value) in &self.claims {
            claims[name] = value.as_str().into();
        }

        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        for (name, time) in [
            ("iat", now),
            ("exp", now + self.valid_for),
            ("nbf", now.saturating_sub(self.valid_since)),
        ] {
            claims[name] = time.as_secs().into();
        }
        if self.has_id {
            claims["jti"] = random_text().into();
        }

        jwt::sign(&header, &claims, &*signing_key(key)?)
    }

    /// Returns the header and the claims, both as JSON objects.
    fn read_template(&self) -> Result<[Value; 2]> {
        let empty = || Value::Object(Map::new());
        let Some(path) = &self.template_file else { return Ok([empty(), empty()]) };

        let template: Value =
            serde_json::from_slice(SecretBytes::read(path)?.expose()).unwrap_or_default();
        let parts =
            ["header", "payload"].map(|name| template.get(name).cloned().unwrap_or_else(empty));
        if !template.is_object() || !parts.iter().all(Value::is_object) {
            bail!("`{}` is not JSON with the objects `header` and `payload`", path.display());
        }
        Ok(parts)
    }
}

/// Reads a file with one token.
pub(super) fn read_token(path: &Path) -> Result<Secret> {
    match str::from_utf8(SecretBytes::read(path)?.expose()).map(str::trim) {
        Ok(token) if !token.is_empty() => Ok(token.into()),
        _ => bail!("`{}` contains no token", path.display()),
    }
}
