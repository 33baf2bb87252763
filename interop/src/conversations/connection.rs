//! [`Connection`]: sends requests that are JSON.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use milena_protocol::{ApiKey, Decoder, Encoder, decode_response_header};
use serde_json::{Value, json};

use super::layout::Layout;

/// The longest wait for something that a cluster does at once.
pub(super) const TIMEOUT: Duration = Duration::from_secs(40);
/// Takes the place of the error code if the broker closes the connection.
pub(super) const DISCONNECTED: &str = "DISCONNECTED";

#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    client: String,
}

impl Connection {
    /// Connects and logs in. The name of the client is also its client id.
    pub(super) fn open(address: &str, client: &str) -> Result<Self> {
        let stream =
            TcpStream::connect(address).with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        let mut connection = Self { stream, client: client.to_owned() };
        let user = if client == "u" { "u" } else { "admin" };
        connection.call(ApiKey::SaslHandshake, 1, &json!({"mechanism": "PLAIN"}))?;
        let login = connection.call(
            ApiKey::SaslAuthenticate,
            2,
            &json!({"auth_bytes": format!("\0{user}\0secret")}),
        )?;
        ensure!(login["error_code"] == "NONE", "cannot log in to {address}: {login}");
        Ok(connection)
    }

    pub(super) fn call(&mut self, api: ApiKey, version: i16, request: &Value) -> Result<Value> {
        self.send(api, version, request)?;
        self.receive(api, version, TIMEOUT)?
            .with_context(|| format!("no response to {} {request}", api.name()))
    }

    pub(super) fn send(&mut self, api: ApiKey, version: i16, request: &Value) -> Result<()> {
        let mut out = Encoder::new();
        out.i16(api as i16);
        out.i16(version);
        out.i32(0);
        out.string(&self.client, false, "client id")?;
        if api.request_header_version(version) >= 2 {
            out.unsigned_varint(0);
        }
        Layout::new(api, version).encode(&format!("{}Request", api.name()), request, &mut out)?;
        let length = u32::try_from(out.len())?.to_be_bytes();
        // If the broker has closed the connection, `receive` reports that.
        _ = self.stream.write_all(&[&length[..], &out.finish().concat()].concat());
        Ok(())
    }

    /// Returns `None` if no response begins within `timeout`.
    pub(super) fn receive(
        &mut self,
        api: ApiKey,
        version: i16,
        timeout: Duration,
    ) -> Result<Option<Value>> {
        self.stream.set_read_timeout(Some(timeout))?;
        match self.stream.peek(&mut [0]) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return Ok(None);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {
                return self.receive(api, version, timeout);
            }
            Ok(0) | Err(_) => return Ok(Some(json!({"error_code": DISCONNECTED}))),
            Ok(_) => self.stream.set_read_timeout(Some(TIMEOUT))?,
        }
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame)?;
        let mut input = Decoder::new(frame.into());
        decode_response_header(&mut input, api, version)?;
        let response =
            Layout::new(api, version).decode(&format!("{}Response", api.name()), &mut input)?;
        input.expect_empty("response")?;
        Ok(Some(response))
    }
}
