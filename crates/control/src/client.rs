//! [`ControlClient`]: a connection to a [`ControlPort`], with one request at a time.

use std::io;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;

use crate::port::ControlPort;
use crate::request::ControlRequest;
use crate::response::{AnyResult, ControlError, PROTOCOL_VERSION};

/// A connection to a cluster. Dropping it cancels its waits, but no other request.
#[derive(Debug)]
pub struct ControlClient(Lines<BufReader<TcpStream>>);

impl ControlClient {
    /// Connects. Has no timeout.
    ///
    /// # Errors
    /// The cluster has ended, or [`io::ErrorKind::Unsupported`] if it speaks another version.
    pub async fn connect(port: &ControlPort) -> io::Result<Self> {
        let mut client = Self(BufReader::new(port.connect().await?).lines());
        let version = client.read_line().await?.remove("protocol").unwrap_or_default();
        if version != PROTOCOL_VERSION {
            let reason = format!(
                "the cluster speaks version {version} of the control protocol, not {PROTOCOL_VERSION}: use the \
                 `milena` that has started it"
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
        }
        Ok(client)
    }

    /// Sends a request. [`receive`](Self::receive) returns its response.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn send(&mut self, request: &ControlRequest) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{}\n", json!(request)).as_bytes()).await
    }

    /// Waits for the next response. Cancel-safe.
    ///
    /// # Errors
    /// The connection has failed, or the result is no `T`. The inner error is that of the request.
    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<Result<T, ControlError>> {
        let mut fields = self.read_line().await?;
        fields.remove("id");
        if fields.remove("ok") == Some(Value::Bool(true)) {
            Ok(Ok(serde_json::from_value(fields.into())?))
        } else {
            Ok(Err(serde_json::from_value(fields.into())?))
        }
    }

    async fn read_line(&mut self) -> io::Result<AnyResult> {
        let ended = || io::Error::new(io::ErrorKind::UnexpectedEof, "the cluster has ended");
        Ok(serde_json::from_str(&self.0.next_line().await?.ok_or_else(ended)?)?)
    }
}
