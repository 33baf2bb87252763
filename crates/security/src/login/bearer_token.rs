//! [`BearerToken`], and tokens without a signature for tests.

use std::fmt::Display;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

use crate::secret::Secret;

/// The assumed lifetime of a token that has no valid expiry.
pub(super) const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);

/// A token for OAUTHBEARER.
#[derive(Clone, Debug)]
pub struct BearerToken {
    /// The text to send.
    pub value: Secret,
    /// When brokers stop accepting it.
    pub expires_at: SystemTime,
}

impl BearerToken {
    /// Returns a JWT without a signature. Only for tests.
    pub fn unsecured(user: &str, lifetime: Duration) -> Self {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let iat = now.as_secs();
        let exp = now.saturating_add(lifetime).as_secs();

        let escape = |c| match c {
            '\0'..' ' | '"' | '\\' => format!("\\u{:04x}", u32::from(c)),
            _ => c.to_string(),
        };
        let sub: String = user.chars().map(escape).collect();

        let expires_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(exp));
        Self {
            value: unsecured_jwt(&format!(r#"{{"exp":{exp},"iat":{iat},"sub":"{sub}"}}"#)),
            expires_at: expires_at.unwrap_or_else(|| SystemTime::now() + DEFAULT_LIFETIME),
        }
    }
}

/// Returns a token with these claims in JSON and without a signature (`alg: none`). It proves
/// nothing, so it is only for tests.
pub fn unsecured_jwt(claims: &dyn Display) -> Secret {
    let parts = [r#"{"alg":"none"}"#, &claims.to_string(), ""];
    Secret::new(parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join("."))
}
