//! Records, and a registry whose responses a test scripts.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;

use milena::ConsumerRecord;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{Format, ParsedSchema, Part, Result};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;

pub(crate) type TestResult = std::result::Result<(), milena::BoxError>;

pub(crate) fn record(value: &[u8]) -> ConsumerRecord {
    let mut record = ConsumerRecord::new("t", 2, 7);
    record.value = Some(value.to_vec().into());
    record
}

pub(crate) fn with_id(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], payload].concat()
}

pub(crate) fn parse(format: Format, text: impl std::fmt::Display) -> Result<ParsedSchema> {
    ParsedSchema::parse(format, &format!("{text}"), &[])
}

pub(crate) fn encode(schema: &ParsedSchema, json: &str) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    JsonEncoder::local(schema.clone(), None)?.encode(json.as_bytes(), &mut out).map(|()| out)
}

pub(crate) async fn decode(schema: &ParsedSchema, payload: &[u8]) -> Result<String> {
    let mut out = Vec::new();
    JsonDecoder::local(schema.clone(), None)?
        .decode(&record(payload), Part::Value, &mut out)
        .await?;
    Ok(String::from_utf8_lossy(&out).into_owned())
}

#[track_caller]
pub(crate) fn assert_error<T, E: ToString>(result: std::result::Result<T, E>, part: &str) {
    let text = result.map_or_else(|error| error.to_string(), |_| "no error".to_owned());
    assert!(text.contains(part), "`{text}` lacks `{part}`");
}

pub(crate) fn json(status: u16, body: &Value) -> (u16, String) {
    (status, body.to_string())
}

pub(crate) struct ScriptedRegistry {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl ScriptedRegistry {
    /// `respond` gets the head and the body of each request, and returns status and body. Its
    /// thread ends with the process.
    pub(crate) fn start(respond: impl FnMut(&str) -> (u16, String) + Send + 'static) -> Self {
        Self::with_tls(None, respond)
    }

    pub(crate) fn with_tls(
        tls: Option<Arc<ServerConfig>>,
        mut respond: impl FnMut(&str) -> (u16, String) + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().expect("an address"));
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let log = Arc::clone(&requests);
        thread::spawn(move || {
            let mut respond = |request: &str| {
                log.lock().expect("no panic").push(request.to_owned());
                respond(request)
            };
            for socket in listener.incoming().flatten() {
                let _ = match tls
                    .clone()
                    .map(|config| ServerConnection::new(config).expect("valid"))
                {
                    Some(connection) => serve(StreamOwned::new(connection, socket), &mut respond),
                    None => serve(socket, &mut respond),
                };
            }
        });
        Self { url, requests }
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        self.requests.lock().expect("no panic").clone()
    }
}

fn serve(
    stream: impl Read + Write,
    respond: &mut impl FnMut(&str) -> (u16, String),
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while stream.read_line(&mut request)? > 2 {}
    let length =
        request.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request)?;
    let (status, body) = respond(&request);
    let response = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.get_mut().write_all(response.as_bytes())
}
