//! Decides what happens to a setting of a file or a variable that the broker does not know
//! (behaviour security_57).
//!
//! Kafka ignores every such setting. That is not safe for us, because Kafka may know a setting that
//! we do not, and a port would then be more open than the user has asked for. So a name that looks
//! like a security setting stops the start, unless we know that Kafka's broker ignores it too.

use anyhow::bail;
use milena::engines::{ConfigError, printable_name};
use milena::properties::clients_of;
use milena_broker::BrokerConfig;

use crate::settings::Property;

/// Word prefixes that mark an unknown setting as related to security. It may be misspelled, or
/// belong to a plug-in.
const SECURITY_WORDS: [&str; 11] = [
    "acl",
    "auth",
    "jaas",
    "listener",
    "policy",
    "principal",
    "sasl",
    "security",
    "ssl",
    "super",
    "tls",
];

/// Names that many compose files have although Kafka's broker ignores them, with the setting that
/// their authors probably mean.
const COMMON_MISTAKES: [(&str, &str); 2] = [
    ("sasl.jaas.config", "listener.name.NAME.MECHANISM.sasl.jaas.config"),
    ("ssl.enabled.mechanisms", "sasl.enabled.mechanisms"),
];

/// Applies a setting, and returns false if it is ignored instead. Calls `warn` if the user may
/// believe that an ignored setting protects the broker.
///
/// # Errors
/// The value is invalid, or the setting is unknown and cannot be ignored safely.
pub(super) fn set_or_ignore(
    config: &mut BrokerConfig,
    setting: &Property,
    warn: impl FnOnce(&str),
) -> anyhow::Result<bool> {
    let name = setting.key.as_str();
    if let Some((_, meant)) = COMMON_MISTAKES.iter().find(|(mistake, _)| *mistake == name) {
        warn(&format!("`{name}` is ignored, as in Kafka: the broker's setting is {meant}"));
        return Ok(false);
    }

    if config.set_if_known(name, &setting.value)? {
        return Ok(true);
    }
    if !looks_like_security_setting(name) {
        return Ok(false);
    }

    if !is_setting_of_clients(name) {
        bail!(
            "unknown broker setting `{}`: it looks like a security setting, so correct it or \
             remove it",
            printable_name(name)
        );
    }
    warn(&format!(
        "`{name}` is ignored, as in Kafka, because it is a setting of clients: listeners and \
         listener.security.protocol.map decide which ports have TLS or a login"
    ));
    Ok(false)
}

/// The names of librdkafka count too, although our clients refuse them.
fn is_setting_of_clients(name: &str) -> bool {
    let Err(error) = clients_of(name) else { return true };
    matches!(
        error.cause_as(),
        Some(ConfigError::Renamed { .. } | ConfigError::OnlyLibrdkafka { .. })
    )
}

fn looks_like_security_setting(name: &str) -> bool {
    // The broker never connects to ZooKeeper, so the security of that connection protects nothing.
    if name.starts_with("zookeeper.") {
        return false;
    }

    // The name of a listener, such as SASL_SSL, says nothing about the setting after it.
    let of_listener = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
    let own_name = of_listener.map_or(name, |(_, setting)| setting).to_lowercase();

    let is_for_security = |word: &str| SECURITY_WORDS.iter().any(|start| word.starts_with(start));
    own_name.split(['.', '_', '-']).any(is_for_security)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    enum Treatment {
        Applied,
        Ignored,
        IgnoredWithWarning,
        Refused,
    }

    fn treatment_of(name: &str) -> Treatment {
        let mut config = BrokerConfig::new("unused");
        let mut has_warned = false;
        match set_or_ignore(&mut config, &Property::new(name, "1"), |_| has_warned = true) {
            Ok(true) => Treatment::Applied,
            Ok(false) if has_warned => Treatment::IgnoredWithWarning,
            Ok(false) => Treatment::Ignored,
            Err(_) => Treatment::Refused,
        }
    }

    #[test]
    fn security_57_unknown_security_setting_is_not_ignored() {
        for name in [
            "authorizer.class",
            "super.user",
            "SSL.client.auth",
            "listener",
            "listener.security.protocols",
            "listener.name.a.plain.sasl.server.callback.handler.class",
            "listener.name.a.security.protocol",
            "security.protocols",
            "ssl.enabled.mechanism",
            "confluent.authentication.method",
        ] {
            assert_eq!(treatment_of(name), Treatment::Refused, "{name}");
        }
    }

    #[test]
    fn security_57_setting_that_kafka_ignores_only_gets_a_warning() {
        for name in [
            "security.protocol",
            "sasl.mechanism",
            "sasl.jaas.config",
            "sasl.username",
            "ssl.ca.location",
            "ssl.enabled.mechanisms",
        ] {
            assert_eq!(treatment_of(name), Treatment::IgnoredWithWarning, "{name}");
        }
    }

    #[test]
    fn other_unknown_settings_are_ignored() {
        for name in [
            "zookeeper.conect",
            "zookeeper.sasl.enabled",
            "confluent.metrics.enable",
            "linger.ms",
            "listener.name.sasl_ssl.num.network.threads",
        ] {
            assert_eq!(treatment_of(name), Treatment::Ignored, "{name}");
        }
    }

    #[test]
    fn setting_of_both_clients_and_brokers_is_applied() {
        assert_eq!(treatment_of("ssl.keystore.location"), Treatment::Applied);
    }
}
