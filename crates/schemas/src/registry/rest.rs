//! [`Rest`]: sends requests to a registry, and decides what their failures mean. Confluent:
//! `RestService`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use milena_security::http::{HttpClient, HttpRequest, HttpResponse};
use milena_security::login::{Grant, TokenEndpoint};
use milena_security::{Secret, SecurityError};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, Semaphore};

use super::settings::{CredentialSource, Settings};
use crate::error::{Error, ErrorKind, Result};

const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Each request has its own connection.
const CONCURRENT_REQUESTS: usize = 16;
const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

pub(super) struct Rest {
    servers: Vec<Server>,
    /// The server that has responded last.
    current: AtomicUsize,
    headers: Vec<(&'static str, Secret)>,
    oauth: Option<OAuth>,
    permits: Semaphore,
    /// The URLs without their credentials.
    pub(super) url: String,
}

struct Server {
    http: HttpClient,
    authorization: Option<Secret>,
}

struct OAuth {
    endpoint: Arc<TokenEndpoint>,
    token: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    /// The value of the header `Authorization`.
    authorization: Secret,
    refresh_at: SystemTime,
}

#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    #[serde(default)]
    message: String,
}

fn basic(user_info: &[u8]) -> Secret {
    Secret::new(["Basic ", Secret::new(BASE64_STANDARD.encode(user_info)).expose()].concat())
}

fn bearer(token: &Secret) -> Secret {
    Secret::new(["Bearer ", token.expose()].concat())
}

fn required<T: Clone>(value: Option<&T>, name: &str) -> Result<T> {
    value.cloned().ok_or_else(|| Error::config(format_args!("the setting `{name}` is missing")))
}

impl Rest {
    pub(super) fn new(settings: &Settings) -> Result<Self> {
        let Settings { credentials: given, ssl, connect_timeout, read_timeout, .. } = settings;
        let client = |url: &str, name: &str| {
            let invalid = |error| Error::config(format_args!("`{name}`: {error}"));
            let has_scheme = ["http://", "https://"]
                .iter()
                .any(|scheme| url.to_ascii_lowercase().starts_with(scheme));
            if !has_scheme {
                return Err(invalid(SecurityError::new(
                    "expected http://HOST:PORT or https://HOST:PORT",
                )));
            }
            HttpClient::new(url, ssl, *connect_timeout, *read_timeout).map_err(invalid)
        };

        // If no source is configured, whichever credentials are set are used.
        let source = (given.bearer_source.or(given.basic_source))
            .or(given.issuer_url.as_ref().map(|_| CredentialSource::OAuth))
            .or(given.token.as_ref().map(|_| CredentialSource::StaticToken))
            .or(given.user_info.as_ref().map(|_| CredentialSource::UserInfo));

        let mut authorization = None;
        let mut oauth = None;
        match source {
            Some(CredentialSource::UserInfo) => {
                let user_info = required(given.user_info.as_ref(), "basic.auth.user.info")?;
                authorization = Some(basic(user_info.as_ref()));
            }
            Some(CredentialSource::StaticToken) => {
                authorization = Some(bearer(&required(given.token.as_ref(), "bearer.auth.token")?));
            }
            Some(CredentialSource::OAuth) => {
                let name = "bearer.auth.issuer.endpoint.url";
                let endpoint = TokenEndpoint {
                    http: client(required(given.issuer_url.as_ref(), name)?.expose(), name)?,
                    grant: Grant::ClientSecret {
                        id: required(given.client_id.as_ref(), "bearer.auth.client.id")?,
                        secret: required(
                            given.client_secret.as_ref(),
                            "bearer.auth.client.secret",
                        )?,
                        is_url_encoded: false,
                    },
                    scope: given.scope.clone(),
                };
                oauth = Some(OAuth { endpoint: Arc::new(endpoint), token: Mutex::default() });
            }
            Some(CredentialSource::Url) | None => {}
        }

        let mut servers = Vec::new();
        let mut urls = Vec::new();
        for url in required(settings.urls.as_ref(), "schema.registry.url")?.expose().split(',') {
            let (scheme, rest) = url.trim().split_once("://").unwrap_or(("", url));
            let (user_info, rest) = match rest.rsplit_once('@') {
                Some((user_info, rest)) => (Some(user_info), rest),
                None => (None, rest),
            };
            let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
            let own = user_info
                .map(|text| basic(Secret::new(Vec::from_iter(percent_decode_str(text))).as_ref()));

            let mut http = client(&url, "schema.registry.url")?;
            if let Some((host, port)) = &settings.socks5_proxy {
                http = http.with_socks5_proxy(host, *port);
            }
            servers.push(Server { http, authorization: authorization.clone().or(own) });
            urls.push(url);
        }

        let headers = [
            ("Content-Type", Some(CONTENT_TYPE.into())),
            ("target-sr-cluster", given.logical_cluster.clone()),
            ("Confluent-Identity-Pool-Id", given.identity_pool.clone()),
        ];
        Ok(Self {
            servers,
            current: AtomicUsize::new(0),
            headers: headers.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
            oauth,
            permits: Semaphore::new(CONCURRENT_REQUESTS),
            url: urls.join(","),
        })
    }

    /// Tries each server once, until one is available.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Result<T> {
        let _permit = self.permits.acquire().await;
        let token = self.token().await?;

        let first = self.current.load(Ordering::Relaxed);
        let mut attempts = 0;
        loop {
            let index = (first + attempts) % self.servers.len();
            let Server { http, authorization } = &self.servers[index];
            let mut headers = self.headers.clone();
            if let Some(value) = token.as_ref().or(authorization.as_ref()) {
                headers.push(("Authorization", value.clone()));
            }

            let request = HttpRequest {
                method,
                path,
                headers: &headers,
                body,
                response_bytes_max: RESPONSE_BYTES_MAX,
            };

            let result = match http.send(request).await {
                Ok(response) => {
                    // The token may have been revoked, so the next call fetches a new one.
                    if let (401, Some(oauth)) = (response.status, &self.oauth) {
                        *oauth.token.lock().await = None;
                    }
                    interpret(&response, method, path, http.authority())
                }
                Err(error) => Err(unusable(&error).context("cannot reach the schema registry")),
            };

            attempts += 1;
            if attempts == self.servers.len() || !result.as_ref().is_err_and(Error::is_unavailable)
            {
                self.current.store(index, Ordering::Relaxed);
                return result;
            }
        }
    }

    async fn token(&self) -> Result<Option<Secret>> {
        let Some(oauth) = &self.oauth else { return Ok(None) };
        let mut token = oauth.token.lock().await;
        let now = SystemTime::now();
        if token.as_ref().is_none_or(|cached| now >= cached.refresh_at) {
            let endpoint = Arc::clone(&oauth.endpoint);
            let fetched = tokio::task::spawn_blocking(move || endpoint.fetch()).await;
            let fetched =
                fetched.unwrap_or_else(|error| Err(SecurityError::retriable(error.to_string())));
            let fetched = fetched.map_err(|error| {
                unusable(&error).context("cannot get a token for the schema registry")
            })?;

            let lifetime = fetched.expires_at.duration_since(now).unwrap_or_default();
            *token = Some(CachedToken {
                authorization: bearer(&fetched.value),
                refresh_at: now + lifetime / 5 * 4,
            });
        }

        Ok(token.as_ref().map(|cached| cached.authorization.clone()))
    }
}

fn unusable(error: &SecurityError) -> Error {
    Error::new(if error.is_retriable() { ErrorKind::Unavailable } else { ErrorKind::Denied }, error)
}

/// Turns a response into a value or an error. Only the registry's own error codes say that
/// something does not exist. A plain 404 can come from a proxy, or from a wrong URL.
fn interpret<T: DeserializeOwned>(
    response: &HttpResponse,
    method: &str,
    path: &str,
    server: &str,
) -> Result<T> {
    let status = response.status;
    let body = response.body.expose();
    let failure =
        |kind, text: &str| Error::new(kind, format_args!("the schema registry at {server} {text}"));
    let not_a_registry = || {
        Error::foreign_response(format_args!(
            "the schema registry at {server} responded to {path} with HTTP {status}, but not like \
             a registry: check its URL"
        ))
    };

    if (200..300).contains(&status) {
        if !response.is_complete && matches!(body.first(), Some(b'{' | b'[')) {
            return Err(failure(
                ErrorKind::InvalidSchema,
                &format!("sent more than {RESPONSE_BYTES_MAX} bytes"),
            ));
        }
        return serde_json::from_slice(body).map_err(|_| not_a_registry());
    }

    let refusal = serde_json::from_slice::<Refusal>(body).ok();
    let reason = match &refusal {
        Some(Refusal { error_code, message }) => format!("{message} (error {error_code})"),
        None => format!("HTTP {status}"),
    };

    let kind = match (status, refusal.map(|refusal| refusal.error_code)) {
        (401 | 403 | 407, _) => {
            let text =
                format!("denied the request: {reason}. Check `basic.auth.user.info` or the token");
            return Err(failure(ErrorKind::Denied, &text));
        }
        (408 | 429 | 500.., _) => {
            return Err(failure(ErrorKind::Unavailable, &format!("is not available: {reason}")));
        }
        (404, Some(40401..=40499)) => ErrorKind::NotFound,
        // A registry has no other reason to refuse a read, so the error must not be blamed on the
        // record.
        _ if method == "GET" => return Err(not_a_registry()),
        (409, Some(_)) => ErrorKind::Incompatible,
        (422, Some(42201)) | (413, _) => ErrorKind::InvalidSchema,
        (400 | 422, Some(_)) => ErrorKind::Refused,
        _ => return Err(not_a_registry()),
    };
    Err(Error::new(kind, reason))
}
