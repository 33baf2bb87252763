//! Listeners and logins, request by request.

mod brokers;
mod logins;
mod users;

use bytes::Bytes;
use milena_broker::{Broker, BrokerConfig, BrokerError};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use milena_storage::fs::MemoryFileSystem;

use crate::support::Client;

/// A listener with SASL, and one without.
const SETTINGS: [(&str, &str); 3] = [
    ("listeners", "LOGIN://127.0.0.1:0,PLAINTEXT://127.0.0.1:0"),
    ("listener.security.protocol.map", "LOGIN:SASL_PLAINTEXT"),
    ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
];
const ADA: (&str, &str) =
    ("listener.name.login.plain.sasl.jaas.config", "PlainLoginModule required user_ada=right;");
const FAILED: ErrorCode = ErrorCode::SASL_AUTHENTICATION_FAILED;

fn config(more: &[(&str, &str)]) -> Result<BrokerConfig, BrokerError> {
    let mut config = BrokerConfig::new("data");
    config.file_system = MemoryFileSystem::shared();
    config.socket.login_timeout = 10 * crate::support::SOON;
    SETTINGS.iter().chain(more).try_for_each(|(name, value)| config.set(name, value))?;
    Ok(config)
}

async fn start(more: &[(&str, &str)]) -> Result<Broker, BrokerError> {
    Broker::start(config(more)?).await
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.to_owned() }
}

fn token(message: impl AsRef<[u8]>) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: Bytes::copy_from_slice(message.as_ref()) }
}

impl Client {
    async fn on(broker: &Broker, listener: &str) -> Self {
        Self::connect(broker.listener_address(listener).unwrap()).await
    }

    async fn begin_login(
        &mut self,
        mechanism: &str,
        message: impl AsRef<[u8]>,
    ) -> SaslAuthenticateResponse {
        assert_eq!(self.call(1, &handshake(mechanism)).await.error_code, ErrorCode::NONE);
        self.call(2, &token(message)).await
    }

    async fn plain(&mut self, user: &str, password: &str) -> ErrorCode {
        self.begin_login("PLAIN", ["", user, password].join("\0")).await.error_code
    }
}
