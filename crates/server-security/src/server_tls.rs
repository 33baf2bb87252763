//! [`ServerTls`]: the TLS configuration of a listener.

use std::sync::Arc;

use milena_security::tls::SslSettings;
use milena_security::{Result, bail};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, ServerConnection};

use crate::client_verifier::{ClientVerifier, invalid};
use crate::principal_mapper::{SslPrincipalMapper, subject_of};

/// The values of `ssl.client.auth`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum SslClientAuth {
    #[default]
    None,
    Requested,
    Required,
}

/// TLS of one listener. Kafka: `SslChannelBuilder`.
#[derive(Debug)]
pub struct ServerTls {
    config: Arc<ServerConfig>,
    mapper: SslPrincipalMapper,
}

impl ServerTls {
    /// Reads the key store and the trust store. Blocking.
    pub(crate) fn open(
        ssl: &SslSettings,
        client_auth: SslClientAuth,
        mapper: SslPrincipalMapper,
    ) -> Result<Self> {
        let Some(identity) = ssl.identity()? else {
            bail!(
                "TLS needs ssl.keystore.location, or ssl.keystore.key and \
                 ssl.keystore.certificate.chain"
            );
        };
        let provider = ssl.provider()?;

        // As in Kafka, a trust store must be readable even if no client has to show a certificate.
        let truststore = ssl.truststore()?;
        let verifier: Arc<dyn ClientCertVerifier> = if client_auth == SslClientAuth::None {
            WebPkiClientVerifier::no_client_auth()
        } else {
            // Without a trust store, Java would use the system's root CAs, and so accept any
            // certificate that someone can buy.
            let Some(trusted) = truststore else {
                bail!(
                    "ssl.client.auth needs ssl.truststore.location or ssl.truststore.certificates"
                );
            };
            let verifier =
                ClientVerifier::new(trusted, &provider, client_auth == SslClientAuth::Required);
            Arc::new(verifier.map_err(|error| match &ssl.truststore.location {
                Some(path) => {
                    error.context(format!("ssl.truststore.location `{}`", path.display()))
                }
                None => error.context("ssl.truststore.certificates"),
            })?)
        };

        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&ssl.versions())
            .map_err(invalid)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        if client_auth != SslClientAuth::None {
            // Turn off session resumption, because a resumed session would outlive the client's
            // certificate.
            config.session_storage = Arc::new(NoServerSessionStorage {});
        }

        Ok(Self { config: Arc::new(config), mapper })
    }

    /// Returns the configuration for a new connection.
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Returns the user of the client's certificate after the handshake; `None` if the client has
    /// sent none.
    ///
    /// # Errors
    /// If no rule of `ssl.principal.mapping.rules` matches.
    pub fn user_of(&self, connection: &ServerConnection) -> Result<Option<String>> {
        let Some([certificate, ..]) = connection.peer_certificates() else { return Ok(None) };
        let subject = subject_of(certificate)?;
        let Some(user) = self.mapper.user_name(&subject) else {
            bail!("no rule of ssl.principal.mapping.rules matches the certificate of {subject}");
        };
        Ok(Some(user))
    }
}
