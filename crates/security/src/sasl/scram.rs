//! SCRAM (RFC 5802, RFC 7677): its messages, its keys and the steps of a client.
//!
//! As in Kafka, passwords are UTF-8 without SASLprep, and there is no channel binding.
//!
//! Kafka: `ScramMessages`, `ScramFormatter`, `ScramSaslClient`.

use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::gs2;
use crate::error::{Result, SecurityError, bail};
use crate::hash::{Hash, random_bytes};
use crate::secret::{Secret, SecretBytes};

/// The iteration counts that a client accepts. With fewer, a fake broker could guess the password
/// quickly. With more, it could keep a thread busy.
const ITERATIONS: RangeInclusive<u32> = 4096..=1_000_000;
/// Marks the login with a delegation token (KIP-48).
const TOKEN_EXTENSION: &str = "tokenauth=true";

/// The iterations of a new credential, as in Kafka's tools.
pub const DEFAULT_ITERATIONS: u32 = 4096;
/// The numbers of the mechanisms in the requests for credentials (KIP-554).
pub const MECHANISM_CODES: [(i8, Hash); 2] = [(1, Hash::Sha256), (2, Hash::Sha512)];

/// Returns the salt for a new credential.
pub fn random_salt() -> Vec<u8> {
    salt_from(random_bytes())
}

/// Formats 130 bits of `number` in base 36, as Kafka's tools do for a salt. The salt that a broker
/// makes up for an unknown user then looks like a real one, and does not reveal whether the user
/// exists.
pub fn salt_from(mut number: [u8; 17]) -> Vec<u8> {
    // Of the 136 bits, keep the lowest 130.
    number[0] &= 0b11;

    let mut salt = Vec::new();
    while number != [0; 17] {
        // Divide the big-endian number by 36. The remainder is its lowest digit.
        let mut rest = 0;
        for byte in &mut number {
            let part = rest << 8 | usize::from(*byte);
            *byte = (part / 36) as u8;
            rest = part % 36;
        }
        salt.insert(0, b"0123456789abcdefghijklmnopqrstuvwxyz"[rest]);
    }
    salt
}

/// The keys that are derived from a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramKeys {
    /// The client proves that it has this key.
    pub client_key: SecretBytes,
    /// The digest of `client_key`. The broker stores it.
    pub stored_key: SecretBytes,
    /// The broker proves that it has this key.
    pub server_key: SecretBytes,
}

impl ScramKeys {
    /// Derives the keys. It takes milliseconds, so call it on a blocking thread.
    pub fn derive(hash: Hash, password: &[u8], salt: &[u8], iterations: u32) -> Self {
        Self::from_salted_password(hash, hash.pbkdf2(password, salt, iterations).expose())
    }

    /// Derives the keys from the result of PBKDF2.
    pub fn from_salted_password(hash: Hash, salted_password: &[u8]) -> Self {
        let client_key = hash.hmac(salted_password, b"Client Key");
        let stored_key = hash.digest(client_key.expose());
        Self { client_key, stored_key, server_key: hash.hmac(salted_password, b"Server Key") }
    }
}

/// The client's first message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFirst {
    /// The start of the message, usually `n,,`. The final message repeats it.
    pub gs2_header: String,
    /// The user to act as. Usually empty.
    pub authzid: String,
    /// The user who logs in.
    pub user: String,
    /// The client's part of the nonce.
    pub nonce: String,
    /// Whether `user` is the id of a delegation token.
    pub is_token: bool,
    /// The message after the header. The signatures cover it.
    pub bare: String,
}

impl ClientFirst {
    /// Parses `n,,n=USER,r=NONCE`.
    ///
    /// # Errors
    /// The message has another form.
    pub fn parse(message: &[u8]) -> Result<Self> {
        parse("client-first", message, |text| {
            let (authzid, bare) = gs2::split_header(text)?;
            let mut fields = bare.split(',');
            Some(Self {
                gs2_header: text.strip_suffix(bare)?.to_owned(),
                authzid,
                user: gs2::unescape(fields.next()?.strip_prefix("n=")?)?,
                nonce: nonce(fields.next()?)?,
                is_token: fields.any(|field| field.eq_ignore_ascii_case(TOKEN_EXTENSION)),
                bare: bare.to_owned(),
            })
        })
    }
}

/// The server's first message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerFirst {
    /// The client's nonce, followed by the server's.
    pub nonce: String,
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The iterations of PBKDF2.
    pub iterations: u32,
}

impl ServerFirst {
    /// Parses `r=NONCE,s=SALT,i=ITERATIONS`.
    ///
    /// # Errors
    /// The message has another form.
    pub fn parse(message: &[u8]) -> Result<Self> {
        parse("server-first", message, |text| {
            let mut fields = text.split(',');
            Some(Self {
                nonce: nonce(fields.next()?)?,
                salt: decode(fields.next()?, "s=")?,
                iterations: fields.next()?.strip_prefix("i=")?.parse().ok()?,
            })
        })
    }

    /// Returns the text to send.
    pub fn encode(&self) -> String {
        format!("r={},s={},i={}", self.nonce, BASE64_STANDARD.encode(&self.salt), self.iterations)
    }
}

/// The client's final message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFinal {
    /// Must be the header of the first message.
    pub channel_binding: Vec<u8>,
    /// Must be the nonce of the server's first message.
    pub nonce: String,
    /// The client key, combined with the client's signature by [`xor`].
    pub proof: SecretBytes,
    /// The message before the proof. The signatures cover it.
    pub without_proof: String,
}

impl ClientFinal {
    /// Parses `c=HEADER,r=NONCE,p=PROOF`.
    ///
    /// # Errors
    /// The message has another form.
    pub fn parse(message: &[u8]) -> Result<Self> {
        parse("client-final", message, |text| {
            let (without_proof, proof) = text.rsplit_once(',')?;
            let mut fields = without_proof.split(',');
            Some(Self {
                channel_binding: decode(fields.next()?, "c=")?,
                nonce: nonce(fields.next()?)?,
                proof: decode(proof, "p=")?.into(),
                without_proof: without_proof.to_owned(),
            })
        })
    }
}

/// Returns the server's final message.
pub fn server_final(signature: &[u8]) -> String {
    format!("v={}", BASE64_STANDARD.encode(signature))
}

/// Combines a key or a proof with a signature of the same length.
pub fn xor(a: &[u8], b: &[u8]) -> SecretBytes {
    SecretBytes::new(a.iter().zip(b).map(|(a, b)| a ^ b).collect())
}

fn parse<T>(name: &str, message: &[u8], read: impl FnOnce(&str) -> Option<T>) -> Result<T> {
    let text = str::from_utf8(message).unwrap_or_default();
    if text.split(',').any(|field| field.starts_with("m=")) {
        bail!("the SCRAM {name} message requires an unknown extension (`m=`)");
    }
    read(text).ok_or_else(|| SecurityError::new(format!("invalid SCRAM {name} message")))
}

fn nonce(field: &str) -> Option<String> {
    let nonce = field.strip_prefix("r=")?;
    let is_valid = !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid.then(|| nonce.to_owned())
}

fn decode(field: &str, prefix: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(field.strip_prefix(prefix)?).ok()
}

/// The client's side of one login, until the server's first message.
#[derive(Debug)]
pub struct ScramClient {
    hash: Hash,
    nonce: String,
    first_bare: String,
}

impl ScramClient {
    /// Starts a login. `nonce` must be new and random. `is_token` marks `user` as the id of a
    /// delegation token.
    pub fn new(hash: Hash, user: &str, is_token: bool, nonce: String) -> Self {
        let extension = if is_token { format!(",{TOKEN_EXTENSION}") } else { String::new() };
        Self { hash, first_bare: format!("n={},r={nonce}{extension}", gs2::escape(user)), nonce }
    }

    /// Returns the first message to send.
    pub fn first_message(&self) -> SecretBytes {
        format!("n,,{}", self.first_bare).into_bytes().into()
    }

    /// Checks the server's first message.
    ///
    /// # Errors
    /// The message is invalid or unsafe.
    pub fn handle_server_first(self, message: &[u8]) -> Result<ScramChallenge> {
        let ServerFirst { nonce, salt, iterations } = ServerFirst::parse(message)?;

        if nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            bail!("the broker's SCRAM nonce does not extend the client's nonce");
        }
        if salt.is_empty() {
            bail!("the broker's SCRAM salt is empty");
        }
        if !ITERATIONS.contains(&iterations) {
            let (min, max) = ITERATIONS.into_inner();
            bail!(
                "the broker asks for {iterations} SCRAM iterations: only {min} to {max} are safe"
            );
        }

        // `biws` is the header `n,,` in Base64.
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message =
            [self.first_bare.as_bytes(), message, without_proof.as_bytes()].join(&b',');
        Ok(ScramChallenge { salt, iterations, hash: self.hash, without_proof, auth_message })
    }
}

/// The client's side of one login, after the server's first message. The caller derives the
/// [`ScramKeys`].
#[derive(Debug)]
pub struct ScramChallenge {
    /// The salt for the keys.
    pub salt: Vec<u8>,
    /// The iterations for the keys.
    pub iterations: u32,
    hash: Hash,
    without_proof: String,
    auth_message: Vec<u8>,
}

impl ScramChallenge {
    /// Returns the message with the client's proof.
    pub fn final_message(&self, keys: &ScramKeys) -> SecretBytes {
        let signature = self.hash.hmac(keys.stored_key.expose(), &self.auth_message);
        let proof =
            Secret::new(BASE64_STANDARD.encode(xor(keys.client_key.expose(), signature.expose())));
        [self.without_proof.as_bytes(), b",p=", proof.as_ref()].concat().into()
    }

    /// Checks that the server knows the credential too.
    ///
    /// # Errors
    /// The server's final message is an error, or has no valid signature.
    pub fn verify_server_final(&self, keys: &ScramKeys, message: &[u8]) -> Result<()> {
        let field =
            parse("server-final", message, |text| text.split(',').next().map(str::to_owned))?;
        if let Some(error) = field.strip_prefix("e=") {
            bail!("the broker reports the SCRAM error `{error:.100}`");
        }

        let expected = self.hash.hmac(keys.server_key.expose(), &self.auth_message);
        if decode(&field, "v=").map(SecretBytes::new) != Some(expected) {
            bail!(
                "the broker's SCRAM signature is missing or wrong: it has not proved that it \
                 knows the user"
            );
        }
        Ok(())
    }
}
