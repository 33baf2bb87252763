//! [`TokenValidator`]: checks the token of an OAUTHBEARER login (KIP-768).

use std::time::{Duration, Instant};

use milena_security::tls::SslSettings;
use milena_security::{Secret, SecurityError};
use serde_json::Value;

use crate::jwks::JwksEndpoint;
use crate::jwt::Jwt;

/// The `sasl.oauthbearer.*` settings of a listener.
#[derive(Debug, Clone)]
pub(crate) struct TokenSettings {
    pub(crate) jwks_url: Option<String>,
    pub(crate) jwks_refresh_interval: Duration,
    /// Whether the listener takes tokens without a signature instead of signed ones.
    pub(crate) is_unsecured: bool,
    pub(crate) audiences: Vec<String>,
    pub(crate) allows_unverified_audience: bool,
    pub(crate) issuer: Option<String>,
    pub(crate) allows_unverified_issuer: bool,
    pub(crate) subject_claim: String,
    pub(crate) clock_skew_seconds: u32,
}

impl Default for TokenSettings {
    fn default() -> Self {
        Self {
            jwks_url: None,
            jwks_refresh_interval: Duration::from_hours(1),
            is_unsecured: false,
            audiences: Vec::new(),
            allows_unverified_audience: false,
            issuer: None,
            allows_unverified_issuer: false,
            subject_claim: "sub".to_owned(),
            clock_skew_seconds: 30,
        }
    }
}

/// Checks tokens. Kafka: `BrokerJwtValidator`.
#[derive(Debug)]
pub(crate) struct TokenValidator {
    settings: TokenSettings,
    /// `None` for unsecured tokens.
    endpoint: Option<JwksEndpoint>,
}

impl TokenValidator {
    /// Checks the settings and reads the keys. `ssl` is for the connection to the identity
    /// provider. Blocking.
    pub(crate) fn open(settings: TokenSettings, ssl: SslSettings) -> Result<Self, SecurityError> {
        let unverified = |claim: &str| {
            Err(SecurityError::new(format!(
                "OAUTHBEARER needs sasl.oauthbearer.expected.{claim}, or \
                 sasl.oauthbearer.allow.unverified.{claim}=true"
            )))
        };

        let endpoint = match (&settings.jwks_url, settings.is_unsecured) {
            (None, true) => None,
            (None, false) | (Some(_), true) => {
                return Err(SecurityError::new(
                    "OAUTHBEARER needs either sasl.oauthbearer.jwks.endpoint.url or, for unsigned \
                     tokens in tests, sasl.server.callback.handler.class=\
                     OAuthBearerUnsecuredValidatorCallbackHandler",
                ));
            }
            _ if settings.audiences.is_empty() && !settings.allows_unverified_audience => {
                return unverified("audience");
            }
            _ if settings.issuer.is_none() && !settings.allows_unverified_issuer => {
                return unverified("issuer");
            }
            (Some(url), false) => {
                Some(JwksEndpoint::open(url, ssl, settings.jwks_refresh_interval)?)
            }
        };
        Ok(Self { settings, endpoint })
    }

    /// Whether [`refresh_keys`](Self::refresh_keys) must run before this token is checked.
    pub(crate) fn needs_new_keys(&self, token: &Secret, now: Instant) -> bool {
        let Some(endpoint) = &self.endpoint else { return false };
        Jwt::parse(token.expose()).is_ok_and(|token| endpoint.needs_refresh(&token, now))
    }

    /// Reads the keys again, unless another login has done so since `needed_at`. Blocking.
    pub(crate) fn refresh_keys(&self, needed_at: Instant) {
        if let Some(endpoint) = &self.endpoint {
            endpoint.refresh(needed_at);
        }
    }

    /// Returns the user of a token, and its expiry time in milliseconds since the Unix epoch.
    /// Errors contain no part of the token.
    pub(crate) fn validate(
        &self,
        text: &Secret,
        now_ms: i64,
    ) -> Result<(String, i64), SecurityError> {
        let require = |is_valid: bool, reason: &str| {
            if is_valid { Ok(()) } else { Err(SecurityError::new(reason)) }
        };

        let token = Jwt::parse(text.expose())?;
        match &self.endpoint {
            Some(endpoint) => endpoint.keys().verify(&token)?,
            None => require(
                token.header.get("alg").is_some_and(|alg| alg == "none"),
                "this listener takes only unsigned tokens",
            )?,
        }
        require(
            !token.header.contains_key("crit"),
            "the token has critical extensions, which are not supported",
        )?;

        let claims = token.claims()?;
        let TokenSettings { audiences, issuer, subject_claim, clock_skew_seconds, .. } =
            &self.settings;
        let claim = |name: &str| claims.get(name).unwrap_or(&Value::Null);
        let missing =
            |name: &str| SecurityError::new(format!("the token has no valid claim `{name}`"));
        let time_ms = |name| {
            claim(name).as_f64().map(|seconds| (seconds * 1e3) as i64).ok_or_else(|| missing(name))
        };

        let skew_ms = i64::from(*clock_skew_seconds) * 1_000;
        let expires_at_ms = time_ms("exp")?;
        require(now_ms < expires_at_ms.saturating_add(skew_ms), "the token has expired")?;
        if self.endpoint.is_some() {
            require(
                time_ms("iat")? <= expires_at_ms,
                "the token was issued after its expiry time",
            )?;
        }
        require(
            claim("nbf").is_null() || time_ms("nbf")?.saturating_sub(skew_ms) <= now_ms,
            "the token is not valid yet",
        )?;

        // The claim `aud` is one string or an array of strings (RFC 7519).
        let named =
            claim("aud").as_array().map_or(std::slice::from_ref(claim("aud")), Vec::as_slice);
        let is_named = |audience: &String| named.iter().any(|name| name == audience);
        require(
            audiences.is_empty() || audiences.iter().any(is_named),
            "the token's audience is not in sasl.oauthbearer.expected.audience",
        )?;
        require(
            issuer.as_ref().is_none_or(|issuer| claim("iss") == issuer),
            "the token's issuer is not sasl.oauthbearer.expected.issuer",
        )?;

        let user = claim(subject_claim).as_str().filter(|user| !user.trim().is_empty());
        Ok((user.ok_or_else(|| missing(subject_claim))?.to_owned(), expires_at_ms))
    }
}
