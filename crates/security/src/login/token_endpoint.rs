//! Gets tokens from sasl.oauthbearer.token.endpoint.url (KIP-768).
//!
//! Kafka: `JwtRetriever`.

use std::path::Path;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use super::assertion::{Assertion, read_token};
use super::bearer_token::{BearerToken, DEFAULT_LIFETIME};
use crate::error::{Result, SecurityError, bail};
use crate::http::{HttpClient, HttpResponse};
use crate::jwt;
use crate::secret::Secret;
use crate::url::url_encode;

impl BearerToken {
    /// Reads the token in a file.
    ///
    /// # Errors
    /// The file cannot be read or is empty.
    pub fn read(path: &Path) -> Result<Self> {
        Ok(Self::with_expiry(read_token(path)?, &Value::Null))
    }

    /// Takes the expiry from the token's `exp` claim, or else from `expires_in` of the endpoint's
    /// response, or else assumes [`DEFAULT_LIFETIME`].
    fn with_expiry(value: Secret, expires_in: &Value) -> Self {
        let after = |start: SystemTime, seconds: &Value| {
            // Some identity providers send numbers as text.
            let seconds = seconds.as_f64().or_else(|| seconds.as_str()?.parse().ok())?;
            start.checked_add(Duration::try_from_secs_f64(seconds).ok()?)
        };

        let now = SystemTime::now();
        let claimed = jwt::unverified_claims(&value)
            .and_then(|claims| after(SystemTime::UNIX_EPOCH, &claims["exp"]));
        let expires_at =
            claimed.or_else(|| after(now, expires_in)).unwrap_or(now + DEFAULT_LIFETIME);
        Self { value, expires_at }
    }
}

/// How the client proves its identity to the endpoint.
#[derive(Debug)]
pub enum Grant {
    /// client_credentials with Basic authentication.
    ClientSecret {
        /// The client id.
        id: String,
        /// The client secret.
        secret: Secret,
        /// sasl.oauthbearer.header.urlencode.
        is_url_encoded: bool,
    },
    /// client_credentials with a client assertion, and optionally a client id.
    ClientAssertion(Assertion, Option<String>),
    /// The grant jwt-bearer.
    JwtBearer(Assertion),
}

/// The token endpoint of an identity provider.
#[derive(Debug)]
pub struct TokenEndpoint {
    /// Its URL and certificates.
    pub http: HttpClient,
    /// The client's credentials.
    pub grant: Grant,
    /// sasl.oauthbearer.scope.
    pub scope: Option<String>,
}

impl TokenEndpoint {
    /// Sends one request for a token.
    ///
    /// # Errors
    /// The endpoint cannot be reached or refuses. [`SecurityError::is_retriable`] follows Kafka's
    /// list of status codes.
    pub fn fetch(&self) -> Result<BearerToken> {
        let secret = match &self.grant {
            Grant::ClientSecret { secret, .. } => secret.clone(),
            Grant::ClientAssertion(assertion, _) | Grant::JwtBearer(assertion) => {
                assertion.create()?
            }
        };

        let mut form = vec![("grant_type", "client_credentials")];
        let mut authorization = None;
        match &self.grant {
            Grant::ClientSecret { id, is_url_encoded, .. } => {
                authorization = Some(basic(id, &secret, *is_url_encoded));
            }
            Grant::ClientAssertion(_, id) => {
                form.push((
                    "client_assertion_type",
                    "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
                ));
                form.push(("client_assertion", secret.expose()));
                form.extend(id.as_deref().map(|id| ("client_id", id)));
            }
            Grant::JwtBearer(_) => {
                form = vec![
                    ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
                    ("assertion", secret.expose()),
                ];
            }
        }
        form.extend(self.scope.as_deref().map(|scope| ("scope", scope)));

        let response = self.http.post_form(&form, authorization.as_ref())?;

        // The endpoint may quote the credentials in an error, either plain or as they were sent.
        let encoded =
            authorization.as_ref().and_then(|value| value.expose().strip_prefix("Basic "));
        let secrets: Vec<_> = encoded.into_iter().chain([secret.expose().as_str()]).collect();
        token_in(&response, &secrets).map_err(|error| {
            error.context(format_args!("the token endpoint at {}", self.http.authority()))
        })
    }
}

fn basic(id: &str, secret: &Secret, is_url_encoded: bool) -> Secret {
    let [id, secret] = [id, secret.expose()]
        .map(|part| if is_url_encoded { url_encode(part) } else { part.into() });
    let pair = Secret::new([id.as_ref(), b":", secret.as_ref()].concat());
    Secret::new(["Basic ", Secret::new(BASE64_STANDARD.encode(pair)).expose()].concat())
}

/// Extracts the token from the endpoint's response. `secrets` are removed from the endpoint's error
/// text.
fn token_in(
    HttpResponse { status, body, .. }: &HttpResponse,
    secrets: &[&str],
) -> Result<BearerToken> {
    let mut json: Value = serde_json::from_slice(body.expose()).unwrap_or_default();
    // The refresh token is not used, but as a `Secret` it is zeroed when it is dropped.
    let [access_token, id_token, _refresh_token, error, description] =
        ["access_token", "id_token", "refresh_token", "error", "error_description"].map(|name| {
            match json.get_mut(name)?.take() {
                Value::String(text) => Some(Secret::new(text)),
                _ => None,
            }
        });

    if !matches!(status, 200 | 201) {
        let details = [error, description].into_iter().flatten();
        let hide =
            |text: Secret, secret: &&str| Secret::new(text.expose().replace(secret, "[hidden]"));
        let details =
            details.map(|text| format!(": {:.300}", secrets.iter().fold(text, hide).expose()));
        let text = format!("HTTP {status}{}", details.collect::<String>());

        // These are the statuses that Kafka does not retry. A timeout (408) is not among them.
        let is_final = matches!(status, 400..=407 | 409..=415 | 501 | 505);
        return Err(if is_final {
            SecurityError::new(text)
        } else {
            SecurityError::retriable(text)
        });
    }

    let Some(token) = access_token.or(id_token) else {
        bail!("the response is not JSON with an `access_token`")
    };
    Ok(BearerToken::with_expiry(token, &json["expires_in"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::login::unsecured_jwt;

    fn respond(status: u16, body: &Value) -> Result<BearerToken> {
        token_in(
            &HttpResponse { status, body: body.to_string().into_bytes().into(), is_complete: true },
            &["aTpzM2NyZXQ=", "s3cret"],
        )
    }

    #[test]
    fn security_23_only_listed_status_codes_are_final() {
        let is_final = |status: &u16| !respond(*status, &Value::Null).unwrap_err().is_retriable();
        let expected = (400..=415).filter(|status| *status != 408).chain([501, 505]);
        assert!((300..600).filter(is_final).eq(expected));
    }

    #[test]
    fn security_32_secret_in_an_endpoint_error_is_hidden() {
        let error = respond(
            401,
            &json!({ "error": "Basic aTpzM2NyZXQ=", "error_description": "s3cret is old" }),
        );
        assert_eq!(error.unwrap_err().to_string(), "HTTP 401: Basic [hidden]: [hidden] is old");
    }

    #[test]
    fn unsecured_token_has_any_user_name() {
        let user = "a\"b\\c\nž";
        let claims =
            jwt::unverified_claims(&BearerToken::unsecured(user, Duration::ZERO).value).unwrap();
        assert_eq!(claims["sub"], user);
    }

    #[test]
    fn expiry_comes_from_the_jwt_or_else_from_the_response() {
        let jwt = unsecured_jwt(&json!({ "exp": 77 }));
        let expiry = |token: &str| {
            respond(200, &json!({ "access_token": token, "expires_in": "9000" }))
                .unwrap()
                .expires_at
        };
        assert_eq!(expiry(jwt.expose()), SystemTime::UNIX_EPOCH + Duration::from_secs(77));
        assert!(expiry("opaque") > SystemTime::now() + Duration::from_secs(8000));
    }
}
