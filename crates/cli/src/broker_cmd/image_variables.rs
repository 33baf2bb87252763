//! The environment variables of Kafka's container image, as settings. Kafka: `KafkaDockerWrapper`, and the image's script `configure`.

use anyhow::ensure;
use milena::properties;

use crate::settings::Property;

/// The directory in which the image expects stores, and the files with their passwords.
const SECRETS: &str = "/etc/kafka/secrets";

/// The variables that configure the JVM and its logging rather than the broker, without their prefix `KAFKA_`.
const NO_SETTINGS: [&str; 12] = [
    "GC_LOG_OPTS",
    "HEAP_OPTS",
    "JMX_HOSTNAME",
    "JMX_OPTS",
    "JMX_PORT",
    "JVM_PERFORMANCE_OPTS",
    "LOG4J_LOGGERS",
    "LOG4J_OPTS",
    "LOG4J_ROOT_LOGLEVEL",
    "OPTS",
    "TOOLS_LOG4J_LOGLEVEL",
    "VERSION",
];

/// Returns the settings among `variables`.
///
/// # Errors
/// The variables ask for a login that this broker cannot read, or a value has a malformed escape.
pub(super) fn to_settings(
    variables: impl Iterator<Item = (String, String)>,
) -> anyhow::Result<Vec<Property>> {
    let mut settings = Vec::new();
    for (name, value) in variables {
        let variable = Property { key: name, value };
        let (Some(name), value) = (variable.key.strip_prefix("KAFKA_"), &variable.value) else { continue };
        ensure!(
            name != "OPTS" || !value.contains("java.security.auth.login.config"),
            "KAFKA_OPTS names a JAAS file, which this broker does not read: put its entry KafkaServer into \
             KAFKA_LISTENER_NAME_<LISTENER>_<MECHANISM>_SASL_JAAS_CONFIG"
        );
        if NO_SETTINGS.contains(&name) {
            continue;
        }
        // `_` is a dot, `__` an underscore, and `___` a hyphen.
        let key = name.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
        let of_store = |suffix| {
            key.strip_suffix(suffix)
                .filter(|store| ["ssl.key", "ssl.keystore", "ssl.truststore"].contains(store))
        };
        settings.push(if let Some(store) = of_store(".filename") {
            Property { key: format!("{store}.location"), value: format!("{SECRETS}/{value}") }
        } else if let Some(store) = of_store(".credentials") {
            Property { key: format!("{store}.password"), value: format!("${{file:{SECRETS}/{value}}}") }
        } else {
            Property { value: unescape(value)?, key }
        });
    }
    Ok(settings)
}

/// The image writes the value into a properties file, so `\n` is a line break.
fn unescape(value: &str) -> anyhow::Result<String> {
    let line = Property {
        key: String::new(),
        value: format!("key={}", value.replace('\n', "\\n").replace('\r', "\\r")),
    };
    Ok(properties::parse(&line.value)?.pop().map(|(_, value)| value).unwrap_or_default())
}

/// Returns the image's default of `listeners`: the advertised ports, on all addresses.
pub(super) fn default_listeners(settings: &[Property]) -> Option<Property> {
    let advertised = settings.iter().find(|setting| setting.key == "advertised.listeners")?;
    let on_all =
        |entry: &str| Some(format!("{}://:{}", entry.split_once("://")?.0, entry.rsplit_once(':')?.1));
    let listeners: Option<Vec<String>> = advertised.value.split(',').map(on_all).collect();
    Some(Property::new("listeners", &listeners?.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(variables: &[(&str, &str)]) -> anyhow::Result<Vec<Property>> {
        to_settings(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
    }

    #[test]
    fn variables_become_settings() {
        for (variable, key, value) in [
            (
                ("KAFKA_LISTENER_NAME_A__B___C_SSL_KEYSTORE_KEY", "1\\n2\n3"),
                "listener.name.a_b-c.ssl.keystore.key",
                "1\n2\n3",
            ),
            (("KAFKA_SSL_KEYSTORE_FILENAME", "a.jks"), "ssl.keystore.location", "/etc/kafka/secrets/a.jks"),
            (("KAFKA_SSL_KEY_CREDENTIALS", "b"), "ssl.key.password", "${file:/etc/kafka/secrets/b}"),
        ] {
            let found = settings(&[("PATH", "/bin"), ("KAFKA_HEAP_OPTS", "-Xmx1G"), variable]).unwrap();
            assert!(found == [Property::new(key, value)], "{key}");
        }
    }

    #[test]
    fn listeners_default_to_the_advertised_ports() {
        let found = settings(&[("KAFKA_ADVERTISED_LISTENERS", "A://kafka:1,B://[::1]:2")]).unwrap();
        assert_eq!(default_listeners(&found).unwrap().value, "A://:1,B://:2");
    }

    #[test]
    fn security_57_jaas_file_stops_the_start() {
        let error = settings(&[("KAFKA_OPTS", "-Djava.security.auth.login.config=a.conf")]).unwrap_err();
        assert!(error.to_string().contains("_SASL_JAAS_CONFIG"), "{error}");
    }
}
