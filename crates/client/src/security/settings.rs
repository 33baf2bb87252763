//! [`SecuritySettings`]: combines settings such as `ssl.*` and `sasl.*` with the [`Tls`] and
//! [`Sasl`] values given in code.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_core::catalog::is_security_setting;
use milena_security::sasl::Mechanism;
use milena_security::{SecurityError, SecurityProtocol};

use super::password_source::{PasswordSource, UnresolvedValue};
use super::values::SettingValues;
use super::{
    Authenticator, Sasl, SecurityResult, Tls, TlsConfigSource, oauth_settings, sasl_settings,
};

/// The settings that show that a user expects TLS.
const STORES: [&str; 4] = [
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.keystore.location",
    "ssl.keystore.key",
];

/// The TLS and the login of a running client.
#[derive(Clone, Default)]
pub(crate) struct Security {
    pub(crate) tls: Option<TlsConfigSource>,
    pub(crate) authenticator: Option<Arc<Authenticator>>,
    mechanism: Option<Mechanism>,
}

impl Security {
    /// Returns the settings that the core needs for its handshakes.
    pub(crate) fn core_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let protocol = SecurityProtocol::of(self.tls.is_some(), self.mechanism.is_some());
        let mechanism = self.mechanism.map(|mechanism| ("sasl.mechanism", mechanism.name()));
        mechanism.into_iter().chain([("security.protocol", protocol.name())])
    }
}

/// All that a builder knows about TLS and SASL.
#[derive(Clone, Debug, Default)]
pub(crate) struct SecuritySettings {
    pub(crate) tls: Option<Tls>,
    pub(crate) sasl: Option<Sasl>,
    values: SettingValues,
    /// The settings with a user or a password that refer to a config provider.
    unresolved: BTreeMap<String, UnresolvedValue>,
    /// The value of bootstrap.servers, which can contain the region of an MSK cluster.
    bootstrap: String,
}

impl SecuritySettings {
    /// Stores a setting. Returns `false` if it belongs to the core. `unresolved` is its original
    /// value, if that had references.
    pub(crate) fn set(
        &mut self,
        key: &str,
        value: &str,
        unresolved: Option<UnresolvedValue>,
    ) -> bool {
        match unresolved {
            Some(unresolved) if sasl_settings::is_password_setting(key) => {
                self.unresolved.insert(key.to_owned(), unresolved);
            }
            _ => drop(self.unresolved.remove(key)),
        }

        let is_own = is_security_setting(key);
        if is_own {
            // Confluent Cloud writes librdkafka's name into its files for all languages except
            // Java.
            let key = if key == "sasl.mechanisms" { "sasl.mechanism" } else { key };
            self.values.0.insert(key.to_owned(), value.into());
        } else if key == "bootstrap.servers" {
            value.clone_into(&mut self.bootstrap);
        }
        is_own
    }

    /// Checks the settings and reads the certificates. Blocks.
    pub(crate) fn finish(self) -> SecurityResult<Security> {
        let protocol = self.protocol()?;
        let Self { tls, sasl, values, unresolved, bootstrap } = self;
        check_schemes(&bootstrap, protocol)?;

        let mut tls = tls.unwrap_or_default();
        for (key, value) in &values.0 {
            tls.settings.set(key, value.expose())?;
        }

        sasl_settings::check_classes(&values)?;
        let schedule = oauth_settings::schedule(&values)?;
        let named_mechanism = sasl_settings::mechanism(&values)?;
        let sasl = match sasl {
            Some(sasl) => {
                check_no_contradiction(&sasl, named_mechanism, &values)?;
                Some(sasl)
            }
            None if protocol.has_sasl() => Some(sasl_settings::sasl(&values)?),
            None => None,
        };

        let password_source = PasswordSource::new(unresolved, values);
        let mechanism = sasl.as_ref().map(Sasl::mechanism);
        let authenticator = match sasl {
            Some(sasl) => {
                Some(Arc::new(Authenticator::new(sasl, password_source, schedule, &bootstrap)?))
            }
            None => None,
        };
        let tls = if protocol.has_tls() { Some(TlsConfigSource::load(tls)?) } else { None };

        // Warn about a login without TLS. Kerberos is exempt, because it sends neither a password
        // nor a reusable token.
        if let Some(mechanism) = mechanism
            && mechanism != Mechanism::Gssapi
            && !protocol.has_tls()
        {
            tracing::warn!(
                "the {mechanism} login is not encrypted: use security.protocol=SASL_SSL to \
                 protect the credentials"
            );
        }
        Ok(Security { tls, authenticator, mechanism })
    }

    /// Returns security.protocol, or else the protocol that follows from `tls` and `sasl`.
    fn protocol(&self) -> SecurityResult<SecurityProtocol> {
        let implied = SecurityProtocol::of(self.tls.is_some(), self.sasl.is_some());
        let named = self
            .values
            .parse("security.protocol", |name| name.parse().map_err(SecurityError::new))?;
        let protocol = named.unwrap_or(implied);
        if is_weaker(protocol, implied) {
            let text = format!(
                "security.protocol={protocol} contradicts `ClientConfig::tls` or \
                 `ClientConfig::sasl`: remove it"
            );
            return Err(SecurityError::new(text));
        }

        // Look for settings of TLS or SASL that this protocol would ignore.
        let store =
            STORES.into_iter().find(|key| !protocol.has_tls() && self.values.text(key).is_some());
        let credentials =
            sasl_settings::credentials_key(&self.values).filter(|_| !protocol.has_sasl());
        match (store.or(credentials), named) {
            (None, _) => {}
            // Only warn, because files often keep such settings while their protocol changes
            // between environments.
            (Some(key), Some(_)) => {
                tracing::warn!("{key} has no effect with security.protocol={protocol}");
            }
            (Some(key), None) => {
                let advice =
                    if protocol.has_sasl() || credentials.is_some() { "SASL_SSL" } else { "SSL" };
                return Err(SecurityError::new(format!(
                    "{key} has no effect without security.protocol: set it, probably to {advice}"
                )));
            }
        }
        Ok(protocol)
    }
}

/// Whether `protocol` lacks the TLS or the SASL that `expected` has.
fn is_weaker(protocol: SecurityProtocol, expected: SecurityProtocol) -> bool {
    (expected.has_tls() && !protocol.has_tls()) || (expected.has_sasl() && !protocol.has_sasl())
}

/// Refuses settings that name another mechanism or other credentials than the program's [`Sasl`].
fn check_no_contradiction(
    sasl: &Sasl,
    named_mechanism: Option<Mechanism>,
    values: &SettingValues,
) -> SecurityResult<()> {
    let key = if named_mechanism.is_some_and(|named| named != sasl.mechanism()) {
        "sasl.mechanism"
    } else if let Some(key) = sasl_settings::credentials_key(values) {
        key
    } else {
        return Ok(());
    };
    Err(SecurityError::new(format!("{key} contradicts `ClientConfig::sasl`: remove one")))
}

/// Refuses an address such as `SSL://host:9093` if the connection would have less protection than
/// the address names.
fn check_schemes(bootstrap: &str, protocol: SecurityProtocol) -> SecurityResult<()> {
    let schemes = bootstrap.split(',').filter_map(|address| address.split_once("://"));
    for named in schemes.filter_map(|(scheme, _)| scheme.parse::<SecurityProtocol>().ok()) {
        if is_weaker(protocol, named) {
            return Err(SecurityError::new(format!(
                "bootstrap.servers has `{named}://`, but security.protocol is {protocol}: set \
                 security.protocol={named}"
            )));
        }
    }
    Ok(())
}
