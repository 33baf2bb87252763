//! JSON Web Tokens (RFC 7519) as a client needs them: it signs its assertions, and reads the expiry
//! of its tokens.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::Value;

use crate::error::{Result, bail};
use crate::secret::Secret;

/// Returns the claims of a token, without a check of its signature. Returns `None` if the token is
/// not a JWT.
pub fn unverified_claims(token: &Secret) -> Option<Value> {
    let (signed_part, _signature) = token.expose().rsplit_once('.')?;
    let (_header, claims) = signed_part.split_once('.')?;
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(claims.trim_end_matches('=')).ok()?).ok()
}

/// Returns a token that is signed with the `alg` of its header: RS256 or ES256.
///
/// # Errors
/// The key does not fit the algorithm.
pub fn sign(header: &Value, claims: &Value, key: &dyn rustls::sign::SigningKey) -> Result<Secret> {
    let (scheme, needed) = match header["alg"].as_str() {
        Some("RS256") => (rustls::SignatureScheme::RSA_PKCS1_SHA256, "RS256 needs an RSA key"),
        Some("ES256") => {
            (rustls::SignatureScheme::ECDSA_NISTP256_SHA256, "ES256 needs a P-256 key")
        }
        _ => bail!("cannot sign the JWT: use the algorithm RS256 or ES256"),
    };

    let input =
        [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut signature =
        key.choose_scheme(&[scheme]).and_then(|signer| signer.sign(input.as_bytes()).ok());
    if header["alg"] == "ES256" {
        signature = signature.as_deref().and_then(fixed_size_signature);
    }
    let Some(signature) = signature else { bail!("cannot sign the JWT: {needed}") };

    let signature = Secret::new(BASE64_URL_SAFE_NO_PAD.encode(Secret::new(signature)));
    Ok(Secret::new([&input, ".", signature.expose()].concat()))
}

/// Converts an ECDSA signature from DER, which TLS uses, to the two numbers of 32 bytes that a JWT
/// needs (RFC 7518).
fn fixed_size_signature(der: &[u8]) -> Option<Vec<u8>> {
    use der::Decode;
    use der::asn1::UintRef;

    let mut signature = Vec::with_capacity(64);
    for number in Vec::<UintRef<'_>>::from_der(der).ok()? {
        // DER omits leading zeros, so pad each number on the left.
        let padding = 32_usize.checked_sub(number.as_bytes().len())?;
        signature.resize(signature.len() + padding, 0);
        signature.extend(number.as_bytes());
    }
    Some(signature)
}
