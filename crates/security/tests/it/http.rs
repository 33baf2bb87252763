//! The HTTP client, with servers and a proxy on real sockets.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use milena_security::SecurityError;
use milena_security::http::{HttpClient, HttpResponse};
use milena_security::tls::provider;
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::{assert_error, read, ssl};

const LONG: Duration = Duration::from_secs(60);
/// For the host `guest`, which has no address.
const CERTIFICATE: &str = "not-a-ca.pem";

/// Passes one connection to `handle`. Returns the address of the server.
fn serve<T: Send + 'static>(
    handle: impl FnOnce(TcpStream) -> T + Send + 'static,
) -> (String, JoinHandle<T>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (
        listener.local_addr().unwrap().to_string(),
        thread::spawn(move || handle(listener.accept().unwrap().0)),
    )
}

fn read_head(stream: &mut dyn Read) -> io::Result<String> {
    let mut head = String::new();
    let mut byte = [0];
    while !head.ends_with("\r\n\r\n") {
        stream.read_exact(&mut byte)?;
        head.push(byte[0].into());
    }
    Ok(head)
}

/// Responds with `hello`, without a length and without close_notify. Returns the head of the
/// request.
fn respond_with_tls(socket: TcpStream) -> io::Result<String> {
    let settings = ssl(&[
        ("keystore.key", &read("leaf.key")),
        ("keystore.certificate.chain", &read(CERTIFICATE)),
    ]);
    let config = ServerConfig::builder_with_provider(provider().unwrap())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(
            settings.identity().unwrap().unwrap(),
        )));
    let mut stream = StreamOwned::new(ServerConnection::new(Arc::new(config)).unwrap(), socket);
    let head = read_head(&mut stream)?;
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\nhello")?;
    Ok(head)
}

fn get(url: &str, read_timeout: Duration) -> Result<HttpResponse, SecurityError> {
    HttpClient::new(
        url,
        &ssl(&[("truststore.certificates", &read(CERTIFICATE))]),
        LONG,
        read_timeout,
    )?
    .get()
}

fn get_response(bytes: impl Into<Vec<u8>>) -> Result<HttpResponse, SecurityError> {
    let bytes = bytes.into();
    let (address, _) =
        serve(move |mut socket| read_head(&mut socket).and_then(|_| socket.write_all(&bytes)));
    get(&format!("http://{address}/?key=s3cret"), LONG)
}

#[test]
fn response_is_complete_only_with_its_last_byte() {
    for rest in [
        "Content-Length: 5\r\n\r\nhello",
        "transfer-encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
    ] {
        let text = format!("HTTP/1.1 200 OK\r\n{rest}");
        for end in 0..text.len() {
            let error = get_response(&text[..end]).unwrap_err();
            assert!(error.is_retriable() && !error.to_string().contains("s3cret"), "{error}");
        }
        assert_eq!(get_response(text).unwrap().body.expose(), b"hello");
    }
}

#[test]
fn response_without_a_length_ends_with_the_connection() {
    let response = get_response("HTTP/1.0 401 Unauthorized\r\n\r\nno").unwrap();
    assert_eq!((response.status, response.body.as_ref()), (401, &b"no"[..]));
}

#[test]
fn redirect_is_not_followed() {
    let response = get_response("HTTP/1.1 307 Moved\r\nLocation: http://127.0.0.1:1/\r\n\r\n");
    assert_eq!(response.unwrap().status, 307);
}

#[test]
fn huge_response_is_refused() {
    assert_error(
        get_response(format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(2 << 20))),
        "more than 1048576 bytes",
    );
}

#[test]
fn single_bytes_do_not_extend_the_timeout() {
    let (address, _) = serve(|mut socket| -> io::Result<()> {
        read_head(&mut socket)?;
        socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        // The pause between two bytes is a read, which ends early when the client closes the
        // connection.
        socket.set_read_timeout(Some(Duration::from_millis(10)))?;
        while socket.read(&mut [0]).is_err() {
            socket.write_all(b"x")?;
        }
        Ok(())
    });
    assert_error(get(&format!("http://{address}"), Duration::from_millis(200)), "timed out");
}

#[test]
fn wrong_certificate_is_a_final_error() {
    let (address, _) = serve(respond_with_tls);
    let error = get(&format!("https://{address}"), LONG).unwrap_err();
    assert!(
        !error.is_retriable() && error.to_string().contains("does not match its names"),
        "{error}"
    );
}

#[test]
fn caller_can_be_on_a_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async { get_response("HTTP/1.1 200 OK\r\n\r\n") }).unwrap();
}

/// The environment belongs to the process, so the request runs in a child. Returns the child's
/// output.
fn get_in_child(url: &str, variables: &[(&str, &str)]) -> String {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "http::child_gets_the_url", "--nocapture"]);
    for name in ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"] {
        child.env_remove(name);
    }
    let output =
        child.env("MILENA_TEST_URL", url).envs(variables.iter().copied()).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[allow(clippy::print_stdout, reason = "the parent reads it")]
fn child_gets_the_url() {
    if let Ok(url) = std::env::var("MILENA_TEST_URL") {
        println!(
            "{:?}",
            get(&url, LONG).map(|response| String::from_utf8(response.body.expose().clone()))
        );
    }
}

#[test]
fn https_goes_through_the_proxy() {
    let (server_address, server) = serve(respond_with_tls);
    let (address, proxy) = serve(move |mut client| {
        let head = read_head(&mut client).unwrap();
        let mut server = TcpStream::connect(server_address).unwrap();
        client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n").unwrap();
        let mut from_client = client.try_clone().unwrap();
        let mut to_server = server.try_clone().unwrap();
        thread::spawn(move || io::copy(&mut from_client, &mut to_server));
        io::copy(&mut server, &mut client).unwrap();
        client.shutdown(std::net::Shutdown::Write).unwrap();
        head
    });
    let variables =
        [("HTTPS_PROXY", &*format!("http://id:secret@{address}")), ("NO_PROXY", "other")];
    let output = get_in_child("https://guest/keys", &variables);
    assert!(output.contains("hello"), "{output}");
    assert_eq!(
        proxy.join().unwrap(),
        "CONNECT guest:443 HTTP/1.1\r\nHost: guest:443\r\nProxy-Authorization: Basic \
         aWQ6c2VjcmV0\r\n\r\n"
    );
    let request = server.join().unwrap().unwrap();
    assert!(
        request.starts_with("GET /keys HTTP/1.1\r\nHost: guest\r\n") && !request.contains("Proxy"),
        "{request}"
    );
}

#[test]
fn proxy_errors_do_not_contain_its_password() {
    let (address, _) = serve(|mut client| {
        read_head(&mut client).and_then(|_| client.write_all(b"HTTP/1.1 407 No\r\n\r\n"))
    });
    let unsupported = "HTTPS_PROXY is not supported";
    for (scheme, expected) in [("http", "HTTP 407"), ("socks5", unsupported), ("ftp", unsupported)]
    {
        let output = get_in_child(
            "https://guest",
            &[("https_proxy", &format!("{scheme}://id:s3cret@{address}"))],
        );
        assert!(output.contains(expected) && !output.contains("s3cret"), "{output}");
    }
}

/// No host has the address 224.0.0.1, so a direct connection fails at once.
#[test]
fn no_proxy_loopback_and_http_go_directly() {
    for (url, no_proxy, is_proxied) in [
        ("https://224.0.0.1", "other", true),
        ("https://224.0.0.1", "other, 224.0.0.0/8", false),
        ("https://127.0.0.1:1", "", false),
        ("http://224.0.0.1", "", false),
    ] {
        let output = get_in_child(url, &[("HTTPS_PROXY", "127.0.0.1:1"), ("NO_PROXY", no_proxy)]);
        assert!(output.contains("the request to"), "{output}");
        assert_eq!(output.contains("through HTTPS_PROXY"), is_proxied, "{url}: {output}");
    }
}
