//! [`ListenerSettings`]: the security settings of one listener, with Kafka's names.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use milena_security::jaas::LoginModule;
use milena_security::sasl::Mechanism;
use milena_security::tls::{SslSettings, SslSettingsPlace};
use milena_security::{Result, Secret, SecurityError, bail};

use crate::authenticator::SaslServerConfig;
use crate::mechanisms::{SaslExchange, ServerMechanism};
use crate::principal_mapper::SslPrincipalMapper;
use crate::server_tls::{ServerTls, SslClientAuth};
use crate::token_validator::{TokenSettings, TokenValidator};

const DEFAULT_MAX_RECEIVE_BYTES: usize = 512 * 1024;
const SUPPORTED_MECHANISMS: &str = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";

/// The TLS and SASL settings of one listener. Kafka: `BrokerSecurityConfigs`.
#[derive(Debug, Default)]
pub struct ListenerSettings {
    /// The key store, the trust store, versions and cipher suites.
    pub ssl: SslSettings,
    client_auth: SslClientAuth,
    mapper: SslPrincipalMapper,
    mechanisms: Vec<Mechanism>,
    max_receive_bytes: Option<usize>,
    /// `connections.max.reauth.ms`, for one mechanism or for all.
    max_sessions: BTreeMap<Option<&'static str>, Duration>,
    /// The options of `sasl.jaas.config`, by mechanism.
    jaas: BTreeMap<&'static str, BTreeMap<String, Secret>>,
    tokens: TokenSettings,
}

impl ListenerSettings {
    /// Sets a setting by its name after `listener.name.NAME.`, which may start with a mechanism.
    /// Returns false for an unknown name.
    ///
    /// # Errors
    /// If the value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool> {
        let (mechanism, name) = split_mechanism(name);
        let value = value.trim();

        match (mechanism, name) {
            (None, "ssl.client.auth") => {
                self.client_auth = match value.to_lowercase().as_str() {
                    "none" => SslClientAuth::None,
                    "requested" => SslClientAuth::Requested,
                    "required" => SslClientAuth::Required,
                    _ => bail!("expected none, requested or required"),
                }
            }
            (None, "ssl.principal.mapping.rules") => self.mapper = value.parse()?,
            (None, "sasl.enabled.mechanisms") => {
                self.mechanisms = list(value).map(str::parse).collect::<Result<_>>()?;
            }
            (None, "sasl.server.max.receive.size") => self.max_receive_bytes = Some(number(value)?),
            (_, "connections.max.reauth.ms") => {
                self.max_sessions
                    .insert(mechanism.map(Mechanism::name), Duration::from_millis(number(value)?));
            }
            (None, "sasl.jaas.config") => {
                bail!("a broker needs listener.name.NAME.MECHANISM.sasl.jaas.config")
            }
            (Some(mechanism), "sasl.jaas.config") => {
                let module = LoginModule::parse(value)?;
                if module.name != mechanism.login_module() {
                    bail!("{} needs the {}", mechanism.name(), mechanism.login_module());
                }
                self.jaas.insert(mechanism.name(), module.options);
            }
            (None, _) if name.starts_with("ssl.") => return self.ssl.set(name, value),
            (None | Some(Mechanism::OAuthBearer), _) => {
                return set_for_tokens(&mut self.tokens, name, value);
            }
            _ => return Ok(false),
        }

        Ok(true)
    }

    /// Returns an option of a mechanism's `sasl.jaas.config`.
    pub fn jaas_option(&self, mechanism: Mechanism, name: &str) -> Option<&Secret> {
        self.jaas.get(mechanism.name())?.get(name)
    }

    /// Reads the key store and the trust store. Blocking.
    ///
    /// # Errors
    /// If one of them is missing or invalid.
    pub fn open_tls(&self) -> Result<ServerTls> {
        ServerTls::open(&self.ssl, self.client_auth, self.mapper.clone())
    }

    /// Prepares the enabled mechanisms, and reads the keys for OAUTHBEARER. Blocking.
    ///
    /// # Errors
    /// If no mechanism is enabled, or one lacks a setting.
    pub fn open_sasl(&self) -> Result<SaslServerConfig> {
        if self.mechanisms.is_empty() {
            bail!(
                "SASL needs sasl.enabled.mechanisms: its default GSSAPI is not supported, so use \
                 {SUPPORTED_MECHANISMS}"
            );
        }

        let open = |&mechanism: &Mechanism| {
            let max_session =
                self.max_sessions.get(&Some(mechanism.name())).or(self.max_sessions.get(&None));
            let max_session = max_session.copied().filter(|limit| !limit.is_zero());
            Ok(ServerMechanism { mechanism, max_session, start: self.first_exchange(mechanism)? })
        };
        let mechanisms = self.mechanisms.iter().map(open).collect::<Result<_>>()?;

        Ok(SaslServerConfig {
            mechanisms,
            max_receive_bytes: self.max_receive_bytes.unwrap_or(DEFAULT_MAX_RECEIVE_BYTES),
        })
    }

    fn first_exchange(&self, mechanism: Mechanism) -> Result<SaslExchange> {
        Ok(match (mechanism, self.jaas.get(mechanism.name())) {
            (Mechanism::Plain, None) => SaslExchange::PlainOfStore,
            (Mechanism::Plain, Some(options)) => {
                let users = options.iter().filter_map(|(name, password)| {
                    Some((name.strip_prefix("user_")?.to_owned(), password.clone()))
                });
                SaslExchange::PlainOfJaas(Arc::new(users.collect()))
            }
            (Mechanism::Scram(hash), _) => SaslExchange::ScramFirst(hash),
            (Mechanism::OAuthBearer, options) => {
                // As in Kafka, the `ssl.*` options are for the identity provider. The others are
                // for a broker's own login.
                let mut ssl = SslSettings::written_in(SslSettingsPlace::JaasOptions);
                for (name, value) in options.into_iter().flatten() {
                    ssl.set(name, value.expose())?;
                }
                SaslExchange::Bearer(Arc::new(TokenValidator::open(self.tokens.clone(), ssl)?))
            }
            (Mechanism::Gssapi, _) => {
                bail!("this broker does not support GSSAPI: use {SUPPORTED_MECHANISMS}")
            }
        })
    }
}

/// Separates the mechanism from a name such as `plain.sasl.jaas.config`. A name that does not start
/// with a mechanism is returned whole.
fn split_mechanism(name: &str) -> (Option<Mechanism>, &str) {
    if let Some((prefix, rest)) = name.split_once('.')
        && let Ok(mechanism) = prefix.to_uppercase().parse()
    {
        return (Some(mechanism), rest);
    }
    (None, name)
}

fn set_for_tokens(tokens: &mut TokenSettings, name: &str, value: &str) -> Result<bool> {
    let boolean = || value.parse().map_err(|_| SecurityError::new("expected true or false"));
    let text = || (!value.is_empty()).then(|| value.to_owned());

    match name {
        "sasl.oauthbearer.jwks.endpoint.url" => tokens.jwks_url = text(),
        "sasl.oauthbearer.jwks.endpoint.refresh.ms" => {
            tokens.jwks_refresh_interval = Duration::from_millis(number(value)?);
        }
        "sasl.oauthbearer.expected.audience" => {
            tokens.audiences = list(value).map(str::to_owned).collect();
        }
        "sasl.oauthbearer.expected.issuer" => tokens.issuer = text(),
        "sasl.oauthbearer.allow.unverified.audience" => {
            tokens.allows_unverified_audience = boolean()?;
        }
        "sasl.oauthbearer.allow.unverified.issuer" => tokens.allows_unverified_issuer = boolean()?,
        "sasl.oauthbearer.sub.claim.name" => value.clone_into(&mut tokens.subject_claim),
        "sasl.oauthbearer.clock.skew.seconds" => tokens.clock_skew_seconds = number(value)?,
        "sasl.server.callback.handler.class" => {
            tokens.is_unsecured = match value.rsplit('.').next() {
                Some("OAuthBearerValidatorCallbackHandler") => false,
                Some("OAuthBearerUnsecuredValidatorCallbackHandler") => true,
                _ => bail!(
                    "expected OAuthBearerValidatorCallbackHandler or \
                     OAuthBearerUnsecuredValidatorCallbackHandler"
                ),
            }
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn number<T: FromStr>(value: &str) -> Result<T> {
    value.parse().map_err(|_| SecurityError::new("expected a number, 0 or more"))
}
