//! The HTTP/1.1 client. It sends one request per connection and follows no redirects. It can use a
//! SOCKS5 proxy, or the proxy in `HTTPS_PROXY`.
//!
//! It is built on hyper because requests and responses contain secrets: hyper logs none of their
//! bytes, while ureq logs all of them at TRACE.

use std::env;
use std::error::Error;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{self, HeaderValue};
use hyper::{Request, Response, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};
use crate::socks;
use crate::tls::{self, SslSettings, SslSettingsPlace};
use crate::url::encode_form;

const MAX_RESPONSE_SIZE: usize = 1 << 20;
const MAX_HEADERS: usize = 128;

type HttpResult<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// A socket, a tunnel through a proxy, or TLS on one of them.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The response to a request.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status code, such as 200.
    pub status: u16,
    /// The content.
    pub body: SecretBytes,
    /// False if the content exceeds the request's limit. It is then truncated.
    pub is_complete: bool,
}

/// A request for [`HttpClient::send`].
#[derive(Clone, Copy)]
pub struct HttpRequest<'a> {
    /// The method, such as `GET`.
    pub method: &'a str,
    /// A path with a query, which is appended to the client's URL. It is empty, or begins with a
    /// slash.
    pub path: &'a str,
    /// The names and values of more headers.
    pub headers: &'a [(&'static str, Secret)],
    /// The content.
    pub body: &'a [u8],
    /// How much of the response's content is read.
    pub response_bytes_max: usize,
}

#[derive(Clone, Debug)]
enum HttpProxy {
    /// That of `HTTPS_PROXY`, which gets a CONNECT request.
    Connect(Box<Intercept>),
    Socks5(String, u16),
}

/// Sends requests to one URL, or to paths below it.
#[derive(Clone, Debug)]
pub struct HttpClient {
    /// Host and port as the URL has them.
    authority: String,
    host: String,
    port: u16,
    /// The path with the query, which can contain a key.
    target: Secret,
    tls: Option<Arc<rustls::ClientConfig>>,
    ssl_settings_place: SslSettingsPlace,
    proxy: Option<HttpProxy>,
    connect_timeout: Duration,
    /// One limit for all steps after the connect, so that a server cannot hold the caller by
    /// sending single bytes.
    read_timeout: Duration,
}

impl HttpClient {
    /// Parses the URL. For `https:` it reads the certificates of `ssl`, and the variables
    /// `HTTPS_PROXY` and `NO_PROXY`.
    ///
    /// # Errors
    /// The URL, the proxy or a certificate is invalid.
    pub fn new(
        url: &str,
        ssl: &SslSettings,
        connect_timeout: Duration,
        read_timeout: Duration,
    ) -> Result<Self> {
        let invalid = || {
            SecurityError::new(
                "invalid URL: expected https://HOST/PATH, http://HOST/PATH or file:PATH",
            )
        };
        let url: Uri = url.trim().parse().map_err(|_| invalid())?;
        let (tls, default_port) = match url.scheme_str() {
            Some("https") => {
                (Some(ssl.client_config().map_err(|error| ssl.place.rename_settings(error))?), 443)
            }
            Some("http") => (None, 80),
            _ => return Err(invalid()),
        };

        let (host, port) = host_and_port(&url, default_port).ok_or_else(invalid)?;
        let query = url.query().map_or(["", ""], |query| ["?", query]);
        let authority = url.authority().ok_or_else(invalid)?.to_string();
        let proxy = if is_loopback(host) { None } else { proxy_for(&url)? };

        Ok(Self {
            authority,
            host: host.to_owned(),
            port,
            target: Secret::new([url.path(), query[0], query[1]].concat()),
            tls,
            ssl_settings_place: ssl.place,
            proxy: proxy.map(Box::new).map(HttpProxy::Connect),
            connect_timeout,
            read_timeout,
        })
    }

    /// Sends all requests through this SOCKS5 proxy, which resolves the host of the URL.
    /// `HTTPS_PROXY` and `NO_PROXY` then have no effect.
    #[must_use]
    pub fn with_socks5_proxy(self, host: &str, port: u16) -> Self {
        Self { proxy: Some(HttpProxy::Socks5(host.to_owned(), port)), ..self }
    }

    /// Returns the host and the port of the URL.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Whether others in the network can read and change the requests: the URL has `http:`, and the
    /// host is not on loopback.
    pub fn is_exposed(&self) -> bool {
        self.tls.is_none() && !is_loopback(&self.host)
    }

    /// Sends a GET request. Blocks.
    ///
    /// # Errors
    /// There is no valid response. Errors of the network are retriable.
    pub fn get(&self) -> Result<HttpResponse> {
        self.send_blocking("GET", &[], &[])
    }

    /// Posts a form, with this value of the header `Authorization`. Blocks.
    ///
    /// # Errors
    /// See [`get`](Self::get).
    pub fn post_form(
        &self,
        fields: &[(&str, &str)],
        authorization: Option<&Secret>,
    ) -> Result<HttpResponse> {
        let mut headers = vec![("Content-Type", "application/x-www-form-urlencoded".into())];
        headers.extend(authorization.map(|value| ("Authorization", value.clone())));
        self.send_blocking("POST", &headers, encode_form(fields).as_ref())
    }

    /// Uses a new thread, because tokio cannot start a runtime on a thread that runs one.
    fn send_blocking(
        &self,
        method: &str,
        headers: &[(&'static str, Secret)],
        body: &[u8],
    ) -> Result<HttpResponse> {
        let request =
            HttpRequest { method, path: "", headers, body, response_bytes_max: MAX_RESPONSE_SIZE };

        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(|error| self.failure(&error))?.block_on(self.send(request))
        };

        let failure = |text: &str| self.failure(&io::Error::other(text));
        let response = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new()
                .spawn_scoped(scope, run)
                .map_err(|error| self.failure(&error))?;
            thread.join().map_err(|_| failure("its thread has panicked"))?
        })?;

        if !response.is_complete {
            return Err(failure(&format!("the response has more than {MAX_RESPONSE_SIZE} bytes")));
        }
        Ok(response)
    }

    /// Sends a request. Needs a runtime of tokio.
    ///
    /// # Errors
    /// See [`get`](Self::get).
    pub async fn send(&self, request: HttpRequest<'_>) -> Result<HttpResponse> {
        let base = self.target.expose();
        let base = if request.path.is_empty() { base } else { base.trim_end_matches('/') };

        let mut builder = Request::builder()
            .method(request.method)
            .uri(Secret::new([base, request.path].concat()).expose())
            .header(header::HOST, &self.authority)
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "milena")
            .header(header::CONNECTION, "close");

        for (name, value) in request.headers {
            let Ok(value) = HeaderValue::from_maybe_shared(Bytes::from_owner(value.clone())) else {
                bail!("the credentials have a control character");
            };
            builder = builder.header(*name, value);
        }
        if !request.body.is_empty() {
            builder = builder.header(header::CONTENT_LENGTH, request.body.len());
        }

        let body = Full::new(Bytes::from_owner(SecretBytes::new(request.body.to_vec())));
        let built = builder.body(body).map_err(|error| self.failure(&error))?;
        self.transfer(built, request.response_bytes_max)
            .await
            .map_err(|error| self.failure(&*error))
    }

    fn failure(&self, error: &(dyn Error + 'static)) -> SecurityError {
        let route = match self.proxy {
            None => "",
            Some(HttpProxy::Connect(_)) => " through HTTPS_PROXY",
            Some(HttpProxy::Socks5(..)) => " through the SOCKS5 proxy",
        };
        let error = self.ssl_settings_place.rename_settings(explain(error));
        error.context(format_args!("the request to {}{route} failed", self.authority))
    }

    async fn transfer(
        &self,
        request: Request<Full<Bytes>>,
        response_bytes_max: usize,
    ) -> HttpResult<HttpResponse> {
        let socket = self.connect().await?;
        let response = async {
            let mut stream: Box<dyn Stream> = match &self.proxy {
                None => Box::new(socket),
                Some(HttpProxy::Connect(proxy)) => {
                    self.open_tunnel(Box::new(socket), proxy).await?
                }
                Some(HttpProxy::Socks5(..)) => {
                    Box::new(socks::connect(socket, &self.host, self.port).await?)
                }
            };

            if let Some(config) = &self.tls {
                let connector = TlsConnector::from(Arc::clone(config));
                stream = Box::new(connector.connect(tls::server_name(&self.host)?, stream).await?);
            }

            read_body(exchange(stream, request).await?, response_bytes_max).await
        };
        timeout(self.read_timeout, response).await.map_err(|_| "timed out")?
    }

    /// Connects to the proxy, or else to the host. Each address has its own timeout.
    async fn connect(&self) -> io::Result<TcpStream> {
        let proxy = match &self.proxy {
            None => None,
            Some(HttpProxy::Connect(proxy)) => host_and_port(proxy.uri(), 80),
            Some(HttpProxy::Socks5(host, port)) => Some((host.as_str(), *port)),
        };

        let mut last_error = io::Error::other("the host has no address");
        for address in lookup_host(proxy.unwrap_or((&self.host, self.port))).await? {
            match timeout(self.connect_timeout, TcpStream::connect(address)).await {
                Ok(Ok(socket)) => {
                    socket.set_nodelay(true)?;
                    return Ok(socket);
                }
                Ok(Err(error)) => last_error = error,
                Err(elapsed) => last_error = elapsed.into(),
            }
        }
        Err(last_error)
    }

    async fn open_tunnel(
        &self,
        stream: Box<dyn Stream>,
        proxy: &Intercept,
    ) -> HttpResult<Box<dyn Stream>> {
        let host = if self.host.contains(':') { &format!("[{}]", self.host) } else { &self.host };
        let address = format!("{host}:{}", self.port);
        let mut request = Request::connect(&address).header(header::HOST, &address);
        if let Some(credentials) = proxy.basic_auth() {
            request = request.header(header::PROXY_AUTHORIZATION, credentials);
        }

        let response = exchange(stream, request.body(Full::default())?).await?;
        if !response.status().is_success() {
            return Err(format!(
                "the proxy refused the connection with HTTP {}",
                response.status()
            )
            .into());
        }

        Ok(Box::new(TokioIo::new(hyper::upgrade::on(response).await?)))
    }
}

/// Returns `None` if the URL has no host, an invalid port, or a user.
fn host_and_port(url: &Uri, default_port: u16) -> Option<(&str, u16)> {
    let host = url.host().filter(|host| !host.is_empty())?;
    let port = match url.authority()?.as_str().strip_prefix(host)? {
        "" => default_port,
        rest => rest.strip_prefix(':')?.parse().ok()?,
    };
    Some((host.trim_matches(['[', ']']), port))
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Returns the proxy for a URL. Only `https:` URLs use one, because a proxy could read the
/// credentials in plain HTTP. An error omits the proxy's URL, which can contain a password.
fn proxy_for(url: &Uri) -> Result<Option<Intercept>> {
    let value = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    let variable = |name: &str| value(name).or_else(|| value(&name.to_lowercase()));
    let Some(address) = variable("HTTPS_PROXY") else { return Ok(None) };
    let exceptions = variable("NO_PROXY").unwrap_or_default();

    let through =
        |proxy: &str| Matcher::builder().https(proxy).no(&exceptions).build().intercept(url);

    // The matcher ignores an address that it cannot read. So it is given a valid placeholder to
    // find out whether the URL needs a proxy.
    if through("http://localhost").is_none() {
        return Ok(None);
    }

    match through(&address) {
        Some(proxy)
            if proxy.uri().scheme_str() == Some("http")
                && host_and_port(proxy.uri(), 80).is_some() =>
        {
            Ok(Some(proxy))
        }
        _ => bail!(
            "HTTPS_PROXY is not supported: use http://HOST:PORT, or add the host of this URL to \
             NO_PROXY"
        ),
    }
}

async fn exchange(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
) -> hyper::Result<Response<Incoming>> {
    let mut builder = http1::Builder::new();
    builder.title_case_headers(true).max_headers(MAX_HEADERS);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection.with_upgrades());
    sender.send_request(request).await
}

async fn read_body(mut response: Response<Incoming>, bytes_max: usize) -> HttpResult<HttpResponse> {
    let has_length = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING]
        .iter()
        .any(|name| response.headers().contains_key(name));
    // Many servers close a TLS connection without close_notify. If no header gives the length of
    // the body, that is its normal end.
    let is_end = |error: &io::Error| !has_length && error.kind() == io::ErrorKind::UnexpectedEof;

    // Collect the parts separately, because a growing buffer would leave copies of a token in freed
    // memory.
    let mut parts = Vec::new();
    let mut size = 0;
    while let Some(frame) = response.frame().await {
        let data = match frame {
            Err(error) if causes(&error).filter_map(<dyn Error>::downcast_ref).any(is_end) => break,
            frame => frame?.into_data().unwrap_or_default(),
        };

        size += data.len();
        if size > bytes_max {
            break;
        }
        parts.push(SecretBytes::new(data.to_vec()));
    }

    let body = SecretBytes::new(Vec::from_iter(parts.iter().map(AsRef::<[u8]>::as_ref)).concat());
    Ok(HttpResponse { status: response.status().as_u16(), body, is_complete: size <= bytes_max })
}

/// Converts the error of a request. A TLS error is final, and all other errors are retriable.
fn explain(error: &(dyn Error + 'static)) -> SecurityError {
    if let Some(tls_error) = causes(error).find_map(|cause| tls::explain(cause.downcast_ref()?)) {
        return tls_error;
    }

    let texts: Vec<_> = causes(error).map(ToString::to_string).collect();
    SecurityError::retriable(texts.join(": "))
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed() {
        let parse =
            |url| HttpClient::new(url, &SslSettings::default(), Duration::ZERO, Duration::ZERO);
        for (url, parts) in [
            ("http://a", ("a", 80, "/")),
            ("HTTP://a?x=1", ("a", 80, "/?x=1")),
            ("http://[::1]:8/t?x=1", ("::1", 8, "/t?x=1")),
        ] {
            let client = parse(url).unwrap();
            assert_eq!((client.host.as_str(), client.port, client.target.expose().as_str()), parts);
        }
        for url in [
            "a/b",
            "ftp://a",
            "http://",
            "http://u:p@a",
            "http://a:1@a",
            "http://a:99999",
            "http://a/b\r\nc",
        ] {
            assert!(parse(url).is_err(), "{url}");
        }
    }
}
