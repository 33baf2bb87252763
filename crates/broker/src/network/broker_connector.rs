//! [`BrokerConnector`]: connects to other brokers and logs in.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use milena_security::SecretBytes;
use milena_security::hash::random_text;
use milena_security::sasl::Mechanism;
use milena_security::sasl::scram::ScramClient;
use milena_security::tls::{explain, server_name};
use tokio_rustls::TlsConnector;

use super::broker_login::BrokerLogin;
use super::inter_broker::InterBrokerConnection;
use super::listener_security::ListenerSecurity;
use crate::faults::{FaultyStream, Host};

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// Opens the connections of one broker to the others.
#[derive(Debug, Clone)]
pub(crate) struct BrokerConnector {
    pub(crate) host: Host,
    login: Option<Arc<BrokerLogin>>,
}

impl BrokerConnector {
    /// Takes the login of the inter-broker listener, if `listeners` contains one.
    pub(crate) fn new(host: Host, listeners: &[ListenerSecurity]) -> Self {
        Self { host, login: listeners.iter().find_map(|listener| listener.broker_login.clone()) }
    }

    /// Whether the login depends on settings that may differ between brokers.
    pub(crate) fn has_configured_login(&self) -> bool {
        self.login.as_ref().is_some_and(|login| login.configured.is_some() || login.tls.is_some())
    }

    /// Connects to the broker `id`.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if one end does not accept the other, or an error of the network.
    pub(crate) async fn connect(&self, id: i32, host: &str, port: u16) -> io::Result<InterBrokerConnection> {
        #[cfg(feature = "simulation")]
        if let Some(connecting) =
            crate::tasks::world::current().map(|(world, from)| world.connect(from, host, port))
        {
            return connecting.await.map(InterBrokerConnection::new);
        }
        let stream = self.host.connect(id, host, port).await?;
        stream.set_nodelay(true)?;
        let Some(login) = &self.login else { return Ok(InterBrokerConnection::new(Box::new(stream))) };
        Box::pin(log_in(login, stream, host)).await.map_err(|error| {
            let error = explain(&error).map_or(error, denied);
            if error.kind() == io::ErrorKind::PermissionDenied {
                tracing::warn!(broker = id, %error, "cannot log in to another broker");
            }
            error
        })
    }
}

async fn log_in(login: &BrokerLogin, stream: FaultyStream, host: &str) -> io::Result<InterBrokerConnection> {
    let user = login.user_at(stream.local_addr()?);
    let mut connection = InterBrokerConnection::new(match login.tls.clone() {
        Some(tls) => {
            Box::new(TlsConnector::from(tls).connect(server_name(host).map_err(denied)?, stream).await?)
        }
        None => Box::new(stream),
    });
    let mechanism = login.mechanism.name();
    let response =
        connection.call(HANDSHAKE_VERSION, &SaslHandshakeRequest { mechanism: mechanism.to_owned() }).await?;
    if !response.error_code.is_ok() {
        return Err(denied(format!(
            "it offers the mechanisms {:?}, and not {mechanism}",
            response.mechanisms
        )));
    }
    if let (Mechanism::Plain, Some(message)) = (login.mechanism, &login.configured) {
        authenticate(&mut connection, message.encode()).await?;
        return Ok(connection);
    }
    let client = ScramClient::new(login.hash, &user, false, random_text());
    let server_first = authenticate(&mut connection, client.first_message()).await?;
    let challenge = client.handle_server_first(&server_first).map_err(denied)?;
    let server_final = authenticate(&mut connection, challenge.final_message(&login.keys)).await?;
    challenge.verify_server_final(&login.keys, &server_final).map_err(denied)?;
    Ok(connection)
}

async fn authenticate(connection: &mut InterBrokerConnection, token: SecretBytes) -> io::Result<Bytes> {
    let response = connection
        .call(AUTHENTICATE_VERSION, &SaslAuthenticateRequest { auth_bytes: Bytes::from_owner(token) })
        .await?;
    if response.error_code.is_ok() {
        Ok(response.auth_bytes)
    } else {
        Err(denied(response.error_message.unwrap_or_default()))
    }
}

fn denied(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason)
}
