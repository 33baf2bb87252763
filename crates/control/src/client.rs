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
pub struct ControlClient {
    lines: Lines<BufReader<TcpStream>>,
    schema_registry_url: Option<String>,
}

impl ControlClient {
    /// Connects. Has no timeout.
    ///
    /// # Errors
    /// The cluster has ended, or [`io::ErrorKind::Unsupported`] if it speaks another version.
    pub async fn connect(port: &ControlPort) -> io::Result<Self> {
        let mut client = Self {
            lines: BufReader::new(port.connect().await?).lines(),
            schema_registry_url: None,
        };

        let hello = Value::from(client.read_line().await?);
        client.schema_registry_url = hello["schema_registry_url"].as_str().map(str::to_owned);

        let version = &hello["protocol"];
        if *version != PROTOCOL_VERSION {
            let reason = format!(
                "the cluster speaks version {version} of the control protocol, not \
                 {PROTOCOL_VERSION}: use the `milena` that started it"
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
        }

        Ok(client)
    }

    /// Returns the URL of the cluster's schema registry, if it has one.
    #[must_use]
    pub fn schema_registry_url(&self) -> Option<&str> {
        self.schema_registry_url.as_deref()
    }

    /// Sends a request. [`receive`](Self::receive) returns its response.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn send(&mut self, request: &ControlRequest) -> io::Result<()> {
        self.lines.get_mut().write_all(format!("{}\n", json!(request)).as_bytes()).await
    }

    /// Waits for the next response. Cancel-safe.
    ///
    /// # Errors
    /// The connection has failed, or the result is not a `T`. The inner error means that the
    /// request itself has failed.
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
        Ok(serde_json::from_str(&self.lines.next_line().await?.ok_or_else(ended)?)?)
    }
}
