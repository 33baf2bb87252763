//! [`Access`]: the checks that each request passes, and the headers that each response gets
//! (behaviours ui_26 to ui_30).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse as _, Response};
use subtle::ConstantTimeEq as _;

use super::error::{ApiError, ApiResult};
use crate::config::AccessConfig;

const SECURITY_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
         connect-src 'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
];
/// The time until a response must begin. It includes reading the request's body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_ERROR_BYTES: usize = 4096;
/// The page for a request without the token. A browser withholds the cookie when another site links
/// here, even after a reload, but sends it when the user follows the link on this page.
const TOKEN_PAGE: &str = r#"<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark"><title>milena</title><h1>This page needs a token</h1>
<p>If this browser has used the page since <code>milena ui</code> started, <a href="">continue</a>.
<p>Otherwise, first open the link that the command has printed."#;

pub(crate) struct Access {
    config: AccessConfig,
    address: SocketAddr,
}

impl Access {
    pub(crate) fn new(mut config: AccessConfig, address: SocketAddr) -> Result<Self, &'static str> {
        let is_plain = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte))
        };
        let is_plain_path = config
            .base_path
            .split('/')
            .all(|segment| is_plain(segment) && !segment.starts_with('.'));
        if !is_plain_path {
            return Err(
                "invalid --base-path: use a path such as /kafka, with the characters a-z A-Z 0-9 \
                 - _ . ~",
            );
        }
        if !config.token.as_deref().is_none_or(is_plain) {
            return Err("invalid MILENA_UI_TOKEN: use the characters a-z A-Z 0-9 - _ . ~");
        }

        let segments = config.base_path.split('/').filter(|segment| !segment.is_empty());
        config.base_path = segments.flat_map(|segment| ["/", segment]).collect();

        if config.needs_token || !address.ip().is_loopback() {
            config.token.get_or_insert_with(|| format!("{:032x}", rand::random::<u128>()));
        }
        Ok(Self { config, address })
    }

    /// Empty, or a path without a slash at its end.
    pub(crate) fn base_path(&self) -> &str {
        &self.config.base_path
    }

    pub(crate) fn allows_writes(&self) -> bool {
        self.config.allows_writes
    }

    pub(crate) fn needs_token(&self) -> bool {
        self.config.token.is_some()
    }

    pub(crate) fn link(&self) -> String {
        let host = match self.address {
            any if any.ip().is_unspecified() => format!("localhost:{}", any.port()),
            address => address.to_string(),
        };
        let query =
            self.config.token.as_ref().map(|token| format!("?token={token}")).unwrap_or_default();
        format!("http://{host}{}/{query}", self.base_path())
    }

    /// Returns the address without the base path, or `None` if it lacks that path. A proxy may have
    /// removed it already.
    fn without_base_path(&self, uri: &Uri) -> Option<Uri> {
        let rest = uri.path_and_query()?.as_str().strip_prefix(self.base_path())?;
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = Some(match rest.chars().next() {
            Some('/') => rest.parse().ok()?,
            Some('?') | None => format!("/{rest}").parse().ok()?,
            Some(_) => return None,
        });
        Uri::from_parts(parts).ok()
    }

    /// Returns the cookie to set, if the request has the token in its link.
    fn check(&self, request: &Request) -> ApiResult<Option<String>> {
        let refuse = |status, message| Err(ApiError::new(status, message));

        let host = header(request, "host").unwrap_or_default();
        let target = request.uri().authority().map_or(host, |authority| authority.as_str());
        let has_one_host = request.headers().get_all("host").iter().count() == 1;
        if !has_one_host || !self.is_own_host(host) || !self.is_own_host(target) {
            return refuse(
                StatusCode::MISDIRECTED_REQUEST,
                "unknown host name: allow it with --public-host",
            );
        }

        let cookie = self.check_token(request)?;

        let path = request.uri().path();
        let is_read = [Method::GET, Method::HEAD].contains(request.method());
        // Other sites may link to a page, but may not use the API, even for reads. They cannot see
        // the response to a search, but its duration would reveal the result.
        if (!is_read || path.starts_with("/api/")) && self.is_from_other_site(request, host) {
            return refuse(StatusCode::FORBIDDEN, "requests from other sites are not allowed");
        }
        if is_read {
            return Ok(cookie);
        }

        // The incident is always allowed, because it plays on a separate cluster.
        if !self.allows_writes() && path != "/api/incident" {
            return refuse(
                StatusCode::FORBIDDEN,
                "the cluster is read-only: start with --allow-writes",
            );
        }

        // A form on another site cannot send this content type, so requiring it also protects
        // against cross-site request forgery.
        let media_type = header(request, "content-type").and_then(|value| value.split(';').next());
        if !media_type.is_some_and(|name| name.trim().eq_ignore_ascii_case("application/json")) {
            return refuse(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "send `content-type: application/json`",
            );
        }
        Ok(cookie)
    }

    fn is_own_host(&self, host: &str) -> bool {
        let name = without_port(host);
        let own = self.address.ip();
        // DNS rebinding needs a host name, so a server that listens on all addresses can safely
        // accept any IP address.
        let is_own_address = |ip: IpAddr| ip.is_loopback() || ip == own || own.is_unspecified();

        name.eq_ignore_ascii_case("localhost")
            || name.trim_matches(['[', ']']).parse().is_ok_and(is_own_address)
            || self
                .config
                .public_hosts
                .iter()
                .any(|public| without_port(public).eq_ignore_ascii_case(name))
    }

    fn is_from_other_site(&self, request: &Request, host: &str) -> bool {
        let is_own = |origin: &str| {
            let mut own = self.config.public_hosts.iter().map(String::as_str).chain([host]);
            origin
                .split_once("://")
                .is_some_and(|(_, name)| own.any(|own| own.eq_ignore_ascii_case(name)))
        };

        let is_marked_foreign =
            !matches!(header(request, "sec-fetch-site"), None | Some("same-origin" | "none"));
        is_marked_foreign || header(request, "origin").is_some_and(|origin| !is_own(origin))
    }

    fn check_token(&self, request: &Request) -> ApiResult<Option<String>> {
        let Some(token) = &self.config.token else { return Ok(None) };
        let has_token = |list: Option<&str>, separator: char, prefix: &str| {
            let mut values = list
                .unwrap_or_default()
                .split(separator)
                .filter_map(|item| item.trim().strip_prefix(prefix));
            values.any(|value| value.as_bytes().ct_eq(token.as_bytes()).into())
        };

        // Put the port into the cookie's name, because browsers send the cookies of a host to all
        // its ports.
        let cookie = format!("milena_ui_{}=", self.address.port());
        if has_token(request.uri().query(), '&', "token=") {
            Ok(Some(format!(
                "{cookie}{token}; Path={}/; HttpOnly; SameSite=Strict",
                self.base_path()
            )))
        } else if has_token(header(request, "cookie"), ';', &cookie)
            || has_token(header(request, "authorization"), ',', "Bearer ")
        {
            Ok(None)
        } else {
            let message = "the token is missing or wrong: open the link that `milena ui` printed";
            Err(ApiError::new(StatusCode::UNAUTHORIZED, message))
        }
    }
}

/// Returns a header's value. One that is not UTF-8 is returned as empty rather than as missing, so
/// that it fails the checks.
fn header<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    request.headers().get(name).map(|value| str::from_utf8(value.as_bytes()).unwrap_or_default())
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    }
}

/// The layer around all routes.
pub(crate) async fn guard(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = respond(&access, request, next).await.into_response();
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn respond(access: &Access, mut request: Request, next: Next) -> ApiResult<Response> {
    if let Some(uri) = access.without_base_path(request.uri()) {
        *request.uri_mut() = uri;
    }

    let wants_page = header(&request, "accept").is_some_and(|types| types.starts_with("text/html"));
    let cookie = match access.check(&request) {
        Err(error) if wants_page && error.status == StatusCode::UNAUTHORIZED => {
            return Ok((error.status, Html(TOKEN_PAGE)).into_response());
        }
        checked => checked?,
    };

    let mut response =
        tokio::time::timeout(RESPONSE_TIMEOUT, next.run(request)).await.map_err(|_| {
            ApiError::new(
                StatusCode::GATEWAY_TIMEOUT,
                format!("no result after {RESPONSE_TIMEOUT:?}: a change may still happen"),
            )
        })?;

    let status = response.status();
    // The errors of axum's extractors are plain text, so convert them to JSON.
    if status.is_client_error()
        && response.headers().get("content-type").is_none_or(|name| name != "application/json")
    {
        let body =
            axum::body::to_bytes(response.into_body(), MAX_ERROR_BYTES).await.unwrap_or_default();
        let message = if body.is_empty() {
            status.to_string()
        } else {
            String::from_utf8_lossy(&body).into_owned()
        };
        return Err(ApiError::new(status, message));
    }

    if let Some(Ok(cookie)) = cookie.map(HeaderValue::try_from) {
        response.headers_mut().insert("set-cookie", cookie);
    }
    Ok(response)
}
