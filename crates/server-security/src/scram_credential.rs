//! [`ScramCredential`]: what a broker stores instead of a password.

use base64::prelude::{BASE64_STANDARD, Engine};
use milena_security::hash::{Hash, random_bytes};
use milena_security::sasl::scram::{DEFAULT_ITERATIONS, ScramKeys, random_salt, salt_from};
use milena_security::{Secret, SecretBytes};

/// The users of a broker.
pub trait CredentialStore {
    /// Returns the credential of a user for one mechanism.
    fn credential(&self, user: &str, hash: Hash) -> Option<ScramCredential>;

    /// Returns the key for the salts of unknown users. It must be the same on all brokers and after
    /// a restart, like real salts.
    fn decoy_key(&self) -> SecretBytes;
}

/// Enough to check a login, but not to log in. Kafka: `ScramCredential`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The iterations of PBKDF2.
    pub iterations: u32,
    pub(crate) salt: Vec<u8>,
    pub(crate) stored_key: SecretBytes,
    pub(crate) server_key: SecretBytes,
}

impl ScramCredential {
    /// Keeps the broker's part of keys that were derived with this salt and these iterations.
    pub fn new(keys: ScramKeys, salt: &[u8], iterations: u32) -> Self {
        Self {
            iterations,
            salt: salt.to_vec(),
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        }
    }

    /// Derives a credential with a new salt. It takes milliseconds, so call it on a blocking
    /// thread.
    pub fn from_password(hash: Hash, password: &Secret) -> Self {
        let salt = random_salt();
        Self::new(
            ScramKeys::derive(hash, password.as_ref(), &salt, DEFAULT_ITERATIONS),
            &salt,
            DEFAULT_ITERATIONS,
        )
    }

    /// Creates the credential of an unknown user: it looks real, and no password fits it (behaviour
    /// security_38).
    pub(crate) fn decoy(store: &dyn CredentialStore, user: &str, hash: Hash) -> Self {
        let seed = hash.hmac(store.decoy_key().expose(), user.as_bytes());
        let salt = salt_from(seed.expose().first_chunk().copied().unwrap_or_default());
        Self::new(
            ScramKeys::from_salted_password(hash, &random_bytes::<32>()),
            &salt,
            DEFAULT_ITERATIONS,
        )
    }

    /// Returns the text to store. Kafka: `ScramCredentialUtils.credentialToString`.
    pub fn encode(&self) -> String {
        let [salt, stored_key, server_key] =
            [&self.salt, self.stored_key.expose(), self.server_key.expose()]
                .map(|bytes| BASE64_STANDARD.encode(bytes));
        format!(
            "salt={salt},stored_key={stored_key},server_key={server_key},iterations={}",
            self.iterations
        )
    }

    /// Parses the result of [`encode`](Self::encode).
    pub fn parse(text: &str) -> Option<Self> {
        let field = |name| text.split(',').find_map(|field| field.strip_prefix(name));
        let bytes = |name| BASE64_STANDARD.decode(field(name)?).ok();
        Some(Self {
            iterations: field("iterations=")?.parse().ok()?,
            salt: bytes("salt=")?,
            stored_key: bytes("stored_key=")?.into(),
            server_key: bytes("server_key=")?.into(),
        })
    }
}
