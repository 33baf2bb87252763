//! [`ImageVariables`]: the environment variables of Kafka's container images, as settings.
//!
//! The images of Apache and Confluent turn `KAFKA_NUM_PARTITIONS` into `num.partitions`. Bitnami's
//! does that with `KAFKA_CFG_NUM_PARTITIONS`. Kafka: `KafkaDockerWrapper`, and the image's script
//! `configure`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{bail, ensure};
use milena::properties;
use milena_broker::config::ScramUser;
use milena_security::Secret;
use milena_security::hash::Hash;

use super::broker_settings::BrokerSettings;
use super::jaas_file;
use crate::settings::Property;

/// The directory in which the image expects stores, and the files with their passwords.
const SECRETS: &str = "/etc/kafka/secrets";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";
const CLUSTER_ID_VARIABLES: [&str; 3] =
    ["CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID"];
/// The prefixes of the variables `…_USERS` and `…_PASSWORDS`. The first is Bitnami's. Our image
/// sets the others for the users that a start script has added with `kafka-storage` or
/// `kafka-configs`.
const USER_VARIABLES: [(&str, Hash); 4] = [
    ("KAFKA_CLIENT", Hash::Sha256),
    ("KAFKA_CLIENT", Hash::Sha512),
    ("MILENA_SCRAM_SHA_256", Hash::Sha256),
    ("MILENA_SCRAM_SHA_512", Hash::Sha512),
];
const SEVERAL_BROKERS: &str = "For three brokers, keep one container and set MILENA_BROKERS=3 \
    (without the image, pass --brokers 3)";

/// The variables that configure the image, the JVM and its logging rather than the broker, without
/// their prefix `KAFKA_`.
const NOT_BROKER_SETTINGS: [&str; 18] = [
    "CLIENT_LISTENER_NAME",
    "CLIENT_PASSWORDS",
    "CLIENT_USERS",
    "CLUSTER_ID",
    "ENABLE_KRAFT",
    "GC_LOG_OPTS",
    "HEAP_OPTS",
    "JMX_HOSTNAME",
    "JMX_OPTS",
    "JMX_PORT",
    "JVM_PERFORMANCE_OPTS",
    "KRAFT_CLUSTER_ID",
    "LOG4J_LOGGERS",
    "LOG4J_OPTS",
    "LOG4J_ROOT_LOGLEVEL",
    "OPTS",
    "TOOLS_LOG4J_LOGLEVEL",
    "VERSION",
];

/// The environment of `milena broker --from-env`. It has no `Debug`, because it contains passwords.
pub(super) struct ImageVariables(BTreeMap<String, Secret>);

impl ImageVariables {
    pub(super) fn of_process() -> Self {
        let to_text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Self(
            std::env::vars_os()
                .map(|(name, value)| (to_text(name), to_text(value).into()))
                .collect(),
        )
    }

    /// Returns the value of a variable, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.expose().trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.into());
    }

    fn is_for_bitnami(&self) -> bool {
        self.0.keys().any(|name| name.starts_with(BITNAMI_PREFIX))
    }

    /// The id for a new cluster.
    pub(super) fn cluster_id(&self) -> Option<String> {
        CLUSTER_ID_VARIABLES.iter().find_map(|name| self.get(name)).map(str::to_owned)
    }

    /// The name by which other containers reach this one.
    pub(super) fn host_name(&self) -> Option<&str> {
        self.get("HOSTNAME")
    }

    /// Returns the settings among the variables. Those with the prefix `KAFKA_CFG_` come last,
    /// because they override the others.
    ///
    /// # Errors
    /// A value has a malformed escape, or a variable belongs to Bitnami's own setup of TLS.
    pub(super) fn settings(&self) -> anyhow::Result<Vec<Property>> {
        let mut settings = Vec::new();
        let mut bitnami_settings = Vec::new();

        for (name, value) in &self.0 {
            if let Some(key) = name.strip_prefix(BITNAMI_PREFIX) {
                bitnami_settings.push(to_setting(key, value.expose())?);
                continue;
            }

            let Some(key) = name.strip_prefix("KAFKA_") else { continue };
            if key.starts_with("TLS_") || key == "CERTIFICATE_PASSWORD" {
                bail!(
                    "{name} is not supported: describe the stores with \
                     KAFKA_CFG_SSL_KEYSTORE_LOCATION, _PASSWORD and _TYPE and the same for \
                     TRUSTSTORE, and ask for client certificates with KAFKA_CFG_SSL_CLIENT_AUTH"
                );
            }
            if !NOT_BROKER_SETTINGS.contains(&key) {
                settings.push(to_setting(key, value.expose())?);
            }
        }

        settings.append(&mut bitnami_settings);
        Ok(settings)
    }

    /// Returns the settings for the logins in the JAAS file that `KAFKA_OPTS` names.
    ///
    /// # Errors
    /// Like [`jaas_file::read`].
    pub(super) fn logins(&self) -> anyhow::Result<Vec<Property>> {
        let options = self.get("KAFKA_OPTS").unwrap_or_default();
        // As in the JVM, the last occurrence of the option wins. The path may begin with a second
        // `=`, which tells Java to read no other file.
        let Some((_, rest)) = options.rsplit_once(JAAS_OPTION) else { return Ok(Vec::new()) };
        let path =
            rest.split_whitespace().next().unwrap_or_default().trim_matches(['=', '"', '\'']);
        jaas_file::read(Path::new(path.strip_prefix("file:").unwrap_or(path)))
    }

    /// Returns the users of [`USER_VARIABLES`].
    ///
    /// # Errors
    /// Users and passwords do not come in pairs.
    pub(super) fn users(&self) -> anyhow::Result<Vec<ScramUser>> {
        let list = |name: String| -> Vec<&str> {
            let items = self.get(&name).unwrap_or_default().split([',', ';']);
            items.map(str::trim).filter(|item| !item.is_empty()).collect()
        };

        let mut users = Vec::new();
        for (prefix, hash) in USER_VARIABLES {
            let names = list(format!("{prefix}_USERS"));
            let passwords = list(format!("{prefix}_PASSWORDS"));
            ensure!(
                names.len() == passwords.len(),
                "{prefix}_USERS has {} entries and {prefix}_PASSWORDS has {}: give each user one \
                 password",
                names.len(),
                passwords.len()
            );

            for (name, password) in names.into_iter().zip(passwords) {
                users.push(ScramUser { name: name.to_owned(), hash, password: password.into() });
            }
        }
        Ok(users)
    }

    /// Adds the defaults in which the images and Kafka differ from `milena broker`. `host_name` is
    /// advertised for a listener without a host.
    pub(super) fn add_defaults(&self, settings: &mut BrokerSettings, host_name: Option<&str>) {
        if self.is_for_bitnami() && self.get("KAFKA_CLIENT_USERS").is_some() {
            settings.set_default(Property::new(
                "sasl.enabled.mechanisms",
                "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            ));
        }

        if !settings.contains("advertised.listeners") {
            replace_advertised_host_name(settings);
        }
        if let Some(listeners) = self.default_listeners(settings) {
            settings.set_default(Property::new("listeners", &listeners));
        }

        // Kafka advertises the name of its machine, where `milena broker` would advertise the
        // loopback address.
        let advertised = settings.get("advertised.listeners").or(settings.get("listeners"));
        if let Some(host) = host_name
            && let Some(advertised) = advertised
            && advertised.contains("://:")
        {
            let complete = advertised.replace("://:", &format!("://{host}:"));
            settings.set(Property::new("advertised.listeners", &complete));
        }
    }

    /// Returns `None` if the variables say nothing about listeners. Apache's image then serves
    /// `localhost:9092`, like `milena broker`.
    fn default_listeners(&self, settings: &BrokerSettings) -> Option<String> {
        const KAFKA_DEFAULT: &str = "PLAINTEXT://:9092";

        let Some(advertised) = settings.get("advertised.listeners") else {
            let uses_kafka_default =
                self.is_for_bitnami() || settings.contains("zookeeper.connect");
            return uses_kafka_default.then(|| KAFKA_DEFAULT.to_owned());
        };

        let is_single_plaintext =
            advertised.starts_with("PLAINTEXT://") && !advertised.contains(',');
        if self.is_for_bitnami() && is_single_plaintext {
            return Some(KAFKA_DEFAULT.to_owned());
        }

        // The images of Apache and Confluent listen on the advertised ports, at all addresses.
        Some(with_host(advertised, ""))
    }
}

/// Replaces the host in each entry of a list of listeners. An invalid entry stays as it is, so that
/// the broker can report it.
pub(super) fn with_host(listeners: &str, host: &str) -> String {
    let replace = |entry: &str| match (entry.split_once("://"), entry.rsplit_once(':')) {
        (Some((name, address)), Some((_, port))) if address.contains(':') => {
            format!("{name}://{host}:{port}")
        }
        _ => entry.to_owned(),
    };
    listeners.split(',').map(replace).collect::<Vec<_>>().join(",")
}

/// Before Kafka 3, `advertised.host.name`, `advertised.port` and `port` described a single
/// listener.
fn replace_advertised_host_name(settings: &mut BrokerSettings) {
    let Some(host) = settings.remove("advertised.host.name") else { return };
    let mut take_port =
        |name| settings.remove(name).and_then(|port| port.value.parse::<u16>().ok());
    let port = take_port("port").unwrap_or(9092);
    let advertised_port = take_port("advertised.port").unwrap_or(port);

    settings.set_default(Property::new("listeners", &format!("PLAINTEXT://:{port}")));
    settings.set(Property::new(
        "advertised.listeners",
        &format!("PLAINTEXT://{}:{advertised_port}", host.value),
    ));
}

/// Checks that the settings do not describe one node of a cluster of several containers. Each of
/// those would be a cluster of its own, and clients would find different records depending on the
/// container that they ask first.
///
/// Returns a warning if the settings use ZooKeeper, because they then do not show how many brokers
/// the user expects.
///
/// # Errors
/// The settings name several controllers, or only one of the two roles.
pub(super) fn check_whole_cluster(settings: &BrokerSettings) -> anyhow::Result<Option<String>> {
    let list = |name: &str| -> Vec<&str> {
        let items = settings.get(name).unwrap_or_default().split(',');
        items.map(str::trim).filter(|item| !item.is_empty()).collect()
    };
    let explain = |cause: String| {
        format!(
            "{cause}, but Milena's brokers share a process, so they cannot form a cluster with \
             other containers. {SEVERAL_BROKERS}"
        )
    };

    for name in
        ["controller.quorum.voters", "controller.quorum.bootstrap.servers", "initial.controllers"]
    {
        let count = list(name).len();
        ensure!(count <= 1, explain(format!("{name} names {count} controllers")));
    }

    if let [role @ ("broker" | "controller")] = list("process.roles")[..] {
        bail!(
            explain(format!("process.roles makes this node only a {role}"))
                + ", with the roles broker,controller"
        );
    }

    if list("zookeeper.connect").is_empty() {
        return Ok(None);
    }
    Ok(Some(format!(
        "this container is a whole cluster: it does not use ZooKeeper, and does not join other \
         brokers. {SEVERAL_BROKERS}"
    )))
}

/// Converts a variable to a setting. `name` is the variable's name without its prefix, such as
/// `NUM_PARTITIONS`.
fn to_setting(name: &str, value: &str) -> anyhow::Result<Property> {
    // `_` is a dot, `__` an underscore, and `___` a hyphen.
    let key = name.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");

    // The image names a store, and the file with its password, relative to `SECRETS`.
    let of_store = |suffix| {
        let store = key.strip_suffix(suffix)?;
        ["ssl.key", "ssl.keystore", "ssl.truststore"]
            .iter()
            .any(|end| store.ends_with(end))
            .then_some(store)
    };

    Ok(if let Some(store) = of_store(".filename") {
        Property { key: format!("{store}.location"), value: format!("{SECRETS}/{value}") }
    } else if let Some(store) = of_store(".credentials") {
        Property { key: format!("{store}.password"), value: format!("${{file:{SECRETS}/{value}}}") }
    } else {
        Property { value: unescape(value)?, key }
    })
}

/// Decodes the escapes of a properties file. Kafka's image writes each value into such a file, so
/// users write `\n` for a line break.
fn unescape(value: &str) -> anyhow::Result<String> {
    // The value may be a password, and a `Property` erases it when it is dropped.
    let line = Property {
        key: String::new(),
        value: format!("key={}", value.replace('\n', "\\n").replace('\r', "\\r")),
    };
    Ok(properties::parse(&line.value)?.pop().map(|(_, value)| value).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes `NAME=value`, separated by spaces.
    fn variables(text: &str) -> ImageVariables {
        let pairs = text.split(' ').filter_map(|variable| variable.split_once('='));
        ImageVariables(pairs.map(|(name, value)| (name.to_owned(), value.into())).collect())
    }

    fn settings_of(text: &str) -> BrokerSettings {
        variables(text).settings().unwrap().into_iter().collect()
    }

    #[test]
    fn variables_become_settings() {
        for (text, key, value) in [
            (
                "KAFKA_LISTENER_NAME_A__B___C_SSL_KEYSTORE_KEY=1\\n2\n3",
                "listener.name.a_b-c.ssl.keystore.key",
                "1\n2\n3",
            ),
            (
                "KAFKA_SSL_KEYSTORE_FILENAME=a.jks",
                "ssl.keystore.location",
                "/etc/kafka/secrets/a.jks",
            ),
            ("KAFKA_SSL_KEY_CREDENTIALS=b", "ssl.key.password", "${file:/etc/kafka/secrets/b}"),
            (
                "KAFKA_LISTENER_NAME_A_SSL_TRUSTSTORE_FILENAME=c",
                "listener.name.a.ssl.truststore.location",
                "/etc/kafka/secrets/c",
            ),
            ("KAFKA_CFG_NUM_PARTITIONS=2 KAFKA_NUM_PARTITIONS=3", "num.partitions", "2"),
        ] {
            let found = settings_of(&format!("PATH=/bin KAFKA_HEAP_OPTS=-Xmx1G {text}"));
            assert!(found.into_properties().eq([Property::new(key, value)]), "{key}");
        }
    }

    #[test]
    fn cluster_06_listeners_have_the_defaults_of_the_images() {
        for (text, listeners, advertised) in [
            ("KAFKA_NUM_PARTITIONS=2", "", ""),
            (
                "KAFKA_ADVERTISED_LISTENERS=A://kafka:1,B://[::1]:2",
                "A://:1,B://:2",
                "A://kafka:1,B://[::1]:2",
            ),
            ("KAFKA_LISTENERS=A://:1,B://b:2", "A://:1,B://b:2", "A://own:1,B://b:2"),
            ("KAFKA_ZOOKEEPER_CONNECT=z:1", "PLAINTEXT://:9092", "PLAINTEXT://own:9092"),
            (
                "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:1",
                "PLAINTEXT://:9092",
                "PLAINTEXT://own:1",
            ),
            (
                "KAFKA_ADVERTISED_HOST_NAME=a KAFKA_ADVERTISED_PORT=1",
                "PLAINTEXT://:9092",
                "PLAINTEXT://a:1",
            ),
            ("KAFKA_ADVERTISED_HOST_NAME=a KAFKA_PORT=1", "PLAINTEXT://:1", "PLAINTEXT://a:1"),
        ] {
            let mut settings = settings_of(text);
            variables(text).add_defaults(&mut settings, Some("own"));
            let get = |name: &str| settings.get(name).unwrap_or_default();
            assert_eq!(
                (get("listeners"), get("advertised.listeners")),
                (listeners, advertised),
                "{text}"
            );
        }
    }

    #[test]
    fn cluster_10_node_of_a_larger_cluster_is_refused() {
        let check = |text| check_whole_cluster(&settings_of(text));
        for text in [
            "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1",
            "KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1",
            "KAFKA_PROCESS_ROLES=broker",
            "KAFKA_CFG_PROCESS_ROLES=controller,",
        ] {
            assert!(check(text).unwrap_err().to_string().contains("MILENA_BROKERS=3"), "{text}");
        }
        let whole = "KAFKA_PROCESS_ROLES=controller,broker KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1";
        assert_eq!(check(whole).unwrap(), None);
        assert!(check("KAFKA_ZOOKEEPER_CONNECT=z:1").unwrap().unwrap().contains("whole cluster"));
    }

    #[test]
    fn security_57_bitnamis_own_variables_for_tls_stop_the_start() {
        let error = variables("KAFKA_TLS_CLIENT_AUTH=required").settings().err().unwrap();
        assert!(error.to_string().contains("KAFKA_CFG_SSL_CLIENT_AUTH"), "{error}");
    }

    #[test]
    fn each_user_needs_a_password() {
        let users = variables("KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=1;2").users().unwrap();
        let of_sha_512 = users.iter().filter(|user| user.hash == Hash::Sha512);
        assert!(
            of_sha_512
                .map(|user| (&*user.name, &**user.password.expose()))
                .eq([("a", "1"), ("b", "2")])
        );
        assert!(variables("KAFKA_CLIENT_USERS=a").users().is_err());
    }
}
