//! [`JsonWebKeySet`]: the public keys of an identity provider (RFC 7517), and where they come from.

use std::sync::Arc;
use std::time::{Duration, Instant};

use der::Encode;
use der::asn1::UintRef;
use milena_security::tls::{SslSettings, provider};
use milena_security::url::file_of;
use milena_security::{SecretBytes, SecurityError};
use parking_lot::Mutex;
use rustls::SignatureScheme;
use serde_json::Value;

use crate::jwt::{Jwt, decode_base64};

/// Shortest time between two reads. Any client can cause a read with an unknown key id.
const MIN_READ_INTERVAL: Duration = Duration::from_secs(1);

/// The algorithms of RFC 7518 and RFC 8037, each with its key type or curve. HMAC is missing on
/// purpose: the keys are public.
const ALGORITHMS: [(&str, &str, SignatureScheme); 10] = [
    ("RS256", "RSA", SignatureScheme::RSA_PKCS1_SHA256),
    ("RS384", "RSA", SignatureScheme::RSA_PKCS1_SHA384),
    ("RS512", "RSA", SignatureScheme::RSA_PKCS1_SHA512),
    ("PS256", "RSA", SignatureScheme::RSA_PSS_SHA256),
    ("PS384", "RSA", SignatureScheme::RSA_PSS_SHA384),
    ("PS512", "RSA", SignatureScheme::RSA_PSS_SHA512),
    ("ES256", "P-256", SignatureScheme::ECDSA_NISTP256_SHA256),
    ("ES384", "P-384", SignatureScheme::ECDSA_NISTP384_SHA384),
    ("ES512", "P-521", SignatureScheme::ECDSA_NISTP521_SHA512),
    ("EdDSA", "Ed25519", SignatureScheme::ED25519),
];

/// The keys that an identity provider signs its tokens with.
#[derive(Debug)]
pub struct JsonWebKeySet(Vec<JsonWebKey>);

#[derive(Debug)]
struct JsonWebKey {
    id: Option<String>,
    algorithm: Option<String>,
    /// `RSA`, or the name of a curve.
    kind: String,
    /// Encoded as in a certificate.
    public_key: Vec<u8>,
}

impl JsonWebKeySet {
    /// Parses a JWKS. Skips keys that are not for signatures (`use`, `key_ops`), keys of unknown
    /// types, and breakable RSA keys.
    ///
    /// # Errors
    /// If it is not a JSON object with an array `keys`.
    pub fn parse(json: &[u8]) -> Result<Self, SecurityError> {
        let set: Value = serde_json::from_slice(json)
            .map_err(|error| SecurityError::new(format!("invalid JSON: {error}")))?;
        let keys =
            set["keys"].as_array().ok_or_else(|| SecurityError::new("it has no array `keys`"))?;
        Ok(Self(keys.iter().filter_map(JsonWebKey::parse).collect()))
    }

    /// Returns the keys with the token's key id, or all keys if it has none.
    fn keys_for(&self, token: &Jwt<'_>) -> impl Iterator<Item = &JsonWebKey> {
        let id = token.header.get("kid").and_then(Value::as_str);
        self.0.iter().filter(move |key| id.is_none() || key.id.as_deref() == id)
    }

    /// Checks the signature of a token.
    ///
    /// # Errors
    /// If the algorithm is not supported, or no key of this set has made the signature.
    pub fn verify(&self, token: &Jwt<'_>) -> Result<(), SecurityError> {
        let unsupported = || {
            SecurityError::new(
                "the token is not signed with a supported algorithm, such as RS256 or ES256",
            )
        };

        let name = token.header.get("alg").and_then(Value::as_str);
        let (name, kind, scheme) = ALGORITHMS
            .into_iter()
            .find(|(known, ..)| Some(*known) == name)
            .ok_or_else(unsupported)?;

        let mapping = provider()?.signature_verification_algorithms.mapping;
        let (_, verifiers) =
            mapping.iter().find(|(known, _)| *known == scheme).ok_or_else(unsupported)?;
        let verifier = verifiers.first().ok_or_else(unsupported)?;

        let fits_no_key =
            || SecurityError::new("the token's signature does not match any key in the JWKS");
        let signature = if name.starts_with("ES") {
            // RFC 7518 fixes the size of a signature. It is checked here because the conversion to
            // DER drops leading zeros, which would let other sizes pass.
            let has_fixed_size = matches!(
                (name, token.signature.len()),
                ("ES256", 64) | ("ES384", 96) | ("ES512", 132)
            );
            if !has_fixed_size {
                return Err(fits_no_key());
            }
            let (r, s) = token.signature.split_at(token.signature.len() / 2);
            der_integers([r, s])
        } else {
            token.signature.to_vec()
        };

        let has_signed = |key: &JsonWebKey| {
            key.kind == kind
                && key.algorithm.as_deref().is_none_or(|algorithm| algorithm == name)
                && verifier
                    .verify_signature(&key.public_key, token.signed.as_bytes(), &signature)
                    .is_ok()
        };
        if self.keys_for(token).any(has_signed) { Ok(()) } else { Err(fits_no_key()) }
    }
}

impl JsonWebKey {
    fn parse(key: &Value) -> Option<Self> {
        let text = |name: &str| key[name].as_str();
        let bytes = |name| decode_base64(text(name)?);

        if key.get("key_ops").is_some_and(|operations| !allows_verification(operations)) {
            return None;
        }

        let (kind, public_key) = match (text("use").unwrap_or("sig"), text("kty")?) {
            ("sig", "RSA") if !has_roca_fingerprint(&bytes("n")?) => {
                ("RSA", der_integers([&bytes("n")?, &bytes("e")?]))
            }
            // 4 marks an uncompressed point (SEC 1).
            ("sig", "EC") => (text("crv")?, [vec![4], bytes("x")?, bytes("y")?].concat()),
            ("sig", "OKP") => (text("crv")?, bytes("x")?),
            _ => return None,
        };

        let id = text("kid").map(str::to_owned);
        let algorithm = text("alg").map(str::to_owned);
        Some(Self { id, algorithm, kind: kind.to_owned(), public_key })
    }
}

/// Whether a key may be used to verify signatures. Some identity providers write `null` for a field
/// that they do not set.
fn allows_verification(key_ops: &Value) -> bool {
    key_ops.is_null()
        || key_ops
            .as_array()
            .is_some_and(|operations| operations.iter().any(|name| name == "verify"))
}

/// Whether an RSA modulus can be factored (CVE-2017-15361): it is a power of 65537 modulo each of
/// the first 126 primes.
fn has_roca_fingerprint(modulus: &[u8]) -> bool {
    let mut primes =
        (2..=701_u32).filter(|number| (2..*number).all(|divisor| number % divisor != 0));
    primes.all(|prime| {
        let remainder =
            modulus.iter().fold(0, |remainder, byte| (remainder << 8 | u32::from(*byte)) % prime);
        let powers = std::iter::successors(Some(1), |power| Some(power * 65_537 % prime));
        powers.take(prime as usize).any(|power| power == remainder)
    })
}

/// Encodes two unsigned numbers as a DER sequence: the form of an RSA key and of an ECDSA
/// signature.
fn der_integers(numbers: [&[u8]; 2]) -> Vec<u8> {
    let numbers: Result<Vec<_>, _> = numbers.into_iter().map(UintRef::new).collect();
    // If the encoding fails, the empty result makes the verification fail.
    numbers.and_then(|numbers| numbers.to_der()).unwrap_or_default()
}

/// The keys at `sasl.oauthbearer.jwks.endpoint.url`. Kafka: `RefreshingHttpsJwks`.
#[derive(Debug)]
pub(crate) struct JwksEndpoint {
    url: String,
    ssl: SslSettings,
    refresh_interval: Duration,
    latest: Mutex<LatestKeys>,
}

#[derive(Debug, Clone)]
struct LatestKeys {
    keys: Arc<JsonWebKeySet>,
    /// The start of the last attempt to read the keys, even if it failed.
    read_at: Instant,
}

impl JwksEndpoint {
    /// Reads the keys for the first time. Blocking.
    pub(crate) fn open(
        url: &str,
        ssl: SslSettings,
        refresh_interval: Duration,
    ) -> Result<Self, SecurityError> {
        let keys = Arc::new(read(url, &ssl)?);
        let latest = Mutex::new(LatestKeys { keys, read_at: Instant::now() });
        Ok(Self { url: url.to_owned(), ssl, refresh_interval, latest })
    }

    pub(crate) fn keys(&self) -> Arc<JsonWebKeySet> {
        Arc::clone(&self.latest.lock().keys)
    }

    /// Whether the keys are too old, or lack the token's key id.
    pub(crate) fn needs_refresh(&self, token: &Jwt<'_>, now: Instant) -> bool {
        let LatestKeys { keys, read_at } = self.latest.lock().clone();
        now.saturating_duration_since(read_at) >= self.refresh_interval
            || keys.keys_for(token).next().is_none()
    }

    /// Reads the keys again, unless another login has done so since `needed_at`. Blocking.
    pub(crate) fn refresh(&self, needed_at: Instant) {
        let LatestKeys { keys: old_keys, read_at } = self.latest.lock().clone();
        if read_at > needed_at {
            return;
        }

        let min_interval = MIN_READ_INTERVAL.min(self.refresh_interval);
        std::thread::sleep(min_interval.saturating_sub(read_at.elapsed()));

        let started_at = Instant::now();
        let keys = match read(&self.url, &self.ssl) {
            Ok(keys) => Arc::new(keys),
            Err(error) => {
                tracing::warn!(%error, "the old keys stay in use");
                old_keys
            }
        };
        *self.latest.lock() = LatestKeys { keys, read_at: started_at };
    }
}

fn read(url: &str, ssl: &SslSettings) -> Result<JsonWebKeySet, SecurityError> {
    let json = match file_of(url) {
        Some(path) => SecretBytes::read(&path),
        None => download(url, ssl),
    };
    json.and_then(|json| JsonWebKeySet::parse(json.expose())).map_err(|error| {
        SecurityError::new(format!(
            "cannot read the keys at sasl.oauthbearer.jwks.endpoint.url: {error}"
        ))
    })
}

#[cfg(feature = "oidc")]
fn download(url: &str, ssl: &SslSettings) -> Result<SecretBytes, SecurityError> {
    const TIMEOUT: Duration = Duration::from_secs(4);
    match milena_security::http::HttpClient::new(url, ssl, TIMEOUT, TIMEOUT)?.get()? {
        response if response.status == 200 => Ok(response.body),
        response => Err(SecurityError::new(format!("HTTP status {}", response.status))),
    }
}

#[cfg(not(feature = "oidc"))]
fn download(_url: &str, _ssl: &SslSettings) -> Result<SecretBytes, SecurityError> {
    Err(SecurityError::new(
        "HTTP needs the feature `oidc` of milena-broker: enable it, or use a `file:` URL",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// graviola refuses Wycheproof's key anyway, so only this test shows that the fingerprint is
    /// found.
    #[test]
    fn key_with_the_roca_fingerprint_is_skipped() {
        let groups: Vec<Value> =
            serde_json::from_str(include_str!("../tests/it/wycheproof/json_web_key.json")).unwrap();
        let key = |id: &str| {
            groups
                .iter()
                .map(|group| &group["public"]["keys"][0])
                .find(|key| key["kid"] == id)
                .unwrap()
        };
        assert!(JsonWebKey::parse(key("kid-rsa-sign")).is_some());
        assert!(JsonWebKey::parse(key("kid-rsa-roca-sign")).is_none());
    }
}
