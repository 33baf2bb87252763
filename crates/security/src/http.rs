//! A blocking HTTP/1.1 client for token endpoints and key sets: one request per connection, no redirects.
//!
//! General HTTP clients log the bytes of requests at TRACE and do not zero their buffers. These requests contain secrets.

use std::io::{self, Read, Write};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use httparse::Status;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zeroize::Zeroizing;

use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};
use crate::tls::{self, SslSettings};

const MAX_RESPONSE_SIZE: usize = 1 << 20;
const MAX_HEADERS: usize = 128;

/// Returns the path of a `file:` URL, or `None` for other URLs.
pub fn file_of(url: &str) -> Option<PathBuf> {
    let path = url.trim().strip_prefix("file:")?;
    Some(percent_decode_str(path.strip_prefix("//").unwrap_or(path)).decode_utf8_lossy().as_ref().into())
}

/// Escapes all but the unreserved characters of RFC 3986.
pub fn url_encode(text: &str) -> Secret {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    Secret::new(utf8_percent_encode(text, ESCAPED).collect::<Vec<_>>().concat())
}

/// Returns `key=value&key=value` with escaped values.
pub fn encode_form(fields: &[(&str, &str)]) -> Secret {
    let values: Vec<_> = fields.iter().map(|(key, value)| (key, url_encode(value))).collect();
    let parts = values.iter().flat_map(|(key, value)| ["&", key, "=", value.expose()]);
    Secret::new(parts.skip(1).collect::<Vec<_>>().concat())
}

/// The response to a request.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status code, such as 200.
    pub status: u16,
    /// The content.
    pub body: SecretBytes,
}

/// Sends requests to one URL.
#[derive(Clone, Debug)]
pub struct HttpClient {
    /// Host and port as the URL has them.
    authority: String,
    host: String,
    port: u16,
    /// The path with the query, which can contain a key.
    target: Secret,
    tls: Option<Arc<rustls::ClientConfig>>,
    connect_timeout: Duration,
    read_timeout: Duration,
}

impl HttpClient {
    /// Parses the URL. For `https:` it reads the certificates of `ssl`.
    ///
    /// # Errors
    /// The URL or a certificate is invalid.
    pub fn new(
        url: &str,
        ssl: &SslSettings,
        connect_timeout: Duration,
        read_timeout: Duration,
    ) -> Result<Self> {
        let invalid =
            || SecurityError::new("invalid URL: expected https://HOST/PATH, http://HOST/PATH or file:PATH");
        let (scheme, rest) = url.trim().split_once("://").ok_or_else(invalid)?;
        let (tls, default_port) = match scheme.to_ascii_lowercase().as_str() {
            "https" => (Some(ssl.client_config()?), 443),
            "http" => (None, 80),
            _ => return Err(invalid()),
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| invalid())?),
            None => (authority, default_port),
        };
        if host.is_empty() || host.contains('@') || !rest.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid());
        }
        let host = host.trim_matches(['[', ']']).to_owned();
        let target = Secret::new(["/", target.strip_prefix('/').unwrap_or(target)].concat());
        Ok(Self { authority: authority.to_owned(), host, port, target, tls, connect_timeout, read_timeout })
    }

    /// Returns the host and the port of the URL.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Whether others in the network can read and change the requests: the URL has `http:`, and the host is not on loopback.
    pub fn is_exposed(&self) -> bool {
        let is_loopback = self.host.eq_ignore_ascii_case("localhost")
            || self.host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        self.tls.is_none() && !is_loopback
    }

    /// Sends a GET request. Blocks.
    ///
    /// # Errors
    /// There is no valid response. Errors of the network are retriable.
    pub fn get(&self) -> Result<HttpResponse> {
        self.send("GET ", &["\r\n"])
    }

    /// Posts a form, with this value of the header `Authorization`. Blocks.
    ///
    /// # Errors
    /// See [`get`](Self::get).
    pub fn post_form(&self, fields: &[(&str, &str)], authorization: Option<&Secret>) -> Result<HttpResponse> {
        let body = encode_form(fields);
        let length = format!("Content-Length: {}\r\n", body.expose().len());
        let mut rest = vec!["Content-Type: application/x-www-form-urlencoded\r\n", &length];
        rest.extend(authorization.into_iter().flat_map(|value| ["Authorization: ", value.expose(), "\r\n"]));
        rest.extend(["\r\n", body.expose()]);
        self.send("POST ", &rest)
    }

    fn send(&self, method: &str, rest: &[&str]) -> Result<HttpResponse> {
        let headers = "\r\nAccept: application/json\r\nUser-Agent: milena\r\nConnection: close\r\n";
        let start = [method, self.target.expose(), " HTTP/1.1\r\nHost: ", &self.authority, headers];
        let request = Secret::new([&start, rest].concat().concat());
        let response = self.connect().and_then(|socket| match &self.tls {
            None => exchange(socket, &request),
            Some(config) => {
                let name = tls::server_name(&self.host).map_err(io::Error::other)?;
                let session =
                    rustls::ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
                exchange(rustls::StreamOwned::new(session, socket), &request)
            }
        });
        response.map_err(|error| {
            let error = tls::explain(&error).unwrap_or_else(|| SecurityError::retriable(error.to_string()));
            error.context(format_args!("the request to {} failed", self.authority))
        })
    }

    fn connect(&self) -> io::Result<SocketWithDeadline> {
        let mut last_error = io::Error::other("the host has no address");
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            match TcpStream::connect_timeout(&address, self.connect_timeout) {
                Ok(socket) => {
                    socket.set_nodelay(true)?;
                    socket.set_write_timeout(Some(self.read_timeout))?;
                    return Ok(SocketWithDeadline { socket, deadline: Instant::now() + self.read_timeout });
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

/// One deadline for all reads, so that a server cannot hold the thread by sending single bytes.
struct SocketWithDeadline {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for SocketWithDeadline {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let timeout = self.deadline.saturating_duration_since(Instant::now());
            if timeout.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.socket.set_read_timeout(Some(timeout))?;
            match self.socket.read(buffer) {
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                result => return result,
            }
        }
    }
}

impl Write for SocketWithDeadline {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

fn exchange(mut stream: impl Read + Write, request: &Secret) -> io::Result<HttpResponse> {
    stream.write_all(request.as_ref())?;
    stream.flush()?;
    let mut buffer = Zeroizing::new(vec![0; 16 << 10]);
    let mut received = SecretBytes::default();
    while received.expose().len() <= MAX_RESPONSE_SIZE {
        let count = match stream.read(&mut buffer) {
            // Many servers close without close_notify.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
            result => result?,
        };
        received = SecretBytes::new([received.as_ref(), &buffer[..count]].concat());
        match parse_response(received.as_ref(), count == 0).map_err(io::Error::other)? {
            Some(response) => return Ok(response),
            None if count == 0 => {
                return Err(io::Error::other("the connection closed before the response was complete"));
            }
            None => {}
        }
    }
    Err(io::Error::other(format!("the response has more than {MAX_RESPONSE_SIZE} bytes")))
}

/// Parses the bytes that were received so far. Returns `None` if the response is not complete.
///
/// # Errors
/// The bytes are not HTTP.
pub fn parse_response(bytes: &[u8], is_closed: bool) -> Result<Option<HttpResponse>> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Response::new(&mut headers);
    let content = match head.parse(bytes) {
        Ok(Status::Complete(size)) => &bytes[size..],
        Ok(Status::Partial) => return Ok(None),
        Err(error) => bail!("the response is not HTTP: {error}"),
    };
    let header = |name| head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    let body = if header("transfer-encoding").is_some() {
        join_chunks(content)?
    } else if let Some(length) = header("content-length") {
        let Ok(length) = String::from_utf8_lossy(length.value).trim().parse::<usize>() else {
            bail!("the response has an invalid Content-Length");
        };
        content.get(..length).map(<[u8]>::to_vec)
    } else {
        is_closed.then(|| content.to_vec())
    };
    Ok(body.zip(head.code).map(|(body, status)| HttpResponse { status, body: body.into() }))
}

fn join_chunks(mut content: &[u8]) -> Result<Option<Vec<u8>>> {
    let mut chunks: Vec<&[u8]> = Vec::new();
    loop {
        let (start, size) = match httparse::parse_chunk_size(content) {
            Ok(Status::Complete((_, 0))) => return Ok(Some(chunks.concat())),
            Ok(Status::Complete((start, size))) => (start, usize::try_from(size).unwrap_or(usize::MAX)),
            Ok(Status::Partial) => return Ok(None),
            Err(_) => bail!("the response has an invalid chunk size"),
        };
        let Some((chunk, [_, _, rest @ ..])) = content[start..].split_at_checked(size) else {
            return Ok(None);
        };
        chunks.push(chunk);
        content = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_complete_only_with_its_last_byte() {
        for rest in [
            "Content-Length: 5\r\n\r\nhello",
            "transfer-encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n",
        ] {
            let bytes = format!("HTTP/1.1 200 OK\r\n{rest}").into_bytes();
            assert!((0..bytes.len()).all(|end| parse_response(&bytes[..end], true).unwrap().is_none()));
            assert_eq!(parse_response(&bytes, false).unwrap().unwrap().body.expose(), b"hello");
        }
    }

    #[test]
    fn response_without_a_length_ends_with_the_connection() {
        let bytes = b"HTTP/1.0 401 Unauthorized\r\n\r\nno";
        assert!(parse_response(bytes, false).unwrap().is_none());
        assert_eq!(parse_response(bytes, true).unwrap().unwrap().status, 401);
    }

    #[test]
    fn urls_are_parsed() {
        let parse = |url| HttpClient::new(url, &SslSettings::default(), Duration::ZERO, Duration::ZERO);
        for (url, parts) in [("http://a", ("a", 80, "/")), ("http://[::1]:8/t?x=1", ("::1", 8, "/t?x=1"))] {
            let client = parse(url).unwrap();
            assert_eq!((client.host.as_str(), client.port, client.target.expose().as_str()), parts);
        }
        for url in ["a/b", "ftp://a", "http://", "http://u:p@a", "http://a/b\r\nc"] {
            assert!(parse(url).is_err(), "{url}");
        }
        assert_eq!(file_of("file:///a%20b"), Some("/a b".into()));
    }
}
