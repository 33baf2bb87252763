//! The logins of a broker in a JAAS file, as settings. Kafka: `JaasContext.loadServerContext`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, bail};
use milena_security::Secret;
use milena_security::jaas::{self, FileModule};
use zeroize::Zeroizing;

use crate::settings::Property;

const SERVER_ENTRY: &str = "KafkaServer";

/// Returns the settings for the entries `KafkaServer` and `LISTENER.KafkaServer`. The other entries
/// are for ZooKeeper and for clients.
///
/// # Errors
/// The file cannot be read, or a broker's entry has a module that is not supported.
pub(super) fn read(path: &Path) -> anyhow::Result<Vec<Property>> {
    let settings = || to_settings(&Zeroizing::new(std::fs::read_to_string(path)?));
    settings().with_context(|| format!("{}, the JAAS file of KAFKA_OPTS", path.display()))
}

fn to_settings(text: &str) -> anyhow::Result<Vec<Property>> {
    // The login modules, by the prefix of their settings and then by mechanism. The entry that
    // applies to all listeners has the empty prefix.
    let mut entries = BTreeMap::<String, BTreeMap<&str, Secret>>::new();
    for FileModule { entry, name, text } in jaas::parse_file(text)? {
        let prefix = match entry.strip_suffix(SERVER_ENTRY) {
            Some("") => String::new(),
            Some(listener) if listener.ends_with('.') => {
                format!("listener.name.{}", listener.to_lowercase())
            }
            _ => continue,
        };

        let modules = entries.entry(prefix).or_default();
        let mechanism = match name.as_str() {
            "PlainLoginModule" => "plain",
            "OAuthBearerLoginModule" => "oauthbearer",
            // Nothing is needed from this module. Its options are only the login of one broker at
            // another, and the SCRAM users are stored in the cluster's metadata.
            "ScramLoginModule" => continue,
            _ => bail!(
                "a login module of {entry} is not supported: use PlainLoginModule, \
                 ScramLoginModule or OAuthBearerLoginModule"
            ),
        };
        modules.entry(mechanism).or_insert(text);
    }

    let mut settings = Vec::new();
    for (prefix, mut modules) in entries {
        // The entry of a listener replaces the general one. So if it has no users for PLAIN, the
        // listener must not inherit any.
        modules.entry("plain").or_insert_with(|| "PlainLoginModule required;".into());
        for (mechanism, text) in modules {
            settings.push(Property::new(
                &format!("{prefix}{mechanism}.sasl.jaas.config"),
                text.expose(),
            ));
        }
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_57_entry_of_a_listener_replaces_the_general_one() {
        let text = "KafkaServer { a.PlainLoginModule required user_a=b; };
            inside.KafkaServer { a.ScramLoginModule required; };
            Client { a.DigestLoginModule required; };";
        let expected = [
            Property::new("plain.sasl.jaas.config", "a.PlainLoginModule required user_a=b;"),
            Property::new(
                "listener.name.inside.plain.sasl.jaas.config",
                "PlainLoginModule required;",
            ),
        ];
        assert!(to_settings(text).unwrap() == expected);
    }

    #[test]
    fn security_57_unknown_login_module_stops_the_start() {
        let error = to_settings("KafkaServer { a.LdapLoginModule required; };").unwrap_err();
        assert!(error.to_string().contains("not supported"), "{error}");
    }
}
