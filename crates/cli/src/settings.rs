//! The settings of the command's clients: a [`Property`], a properties file (`-F`), and references
//! to secrets in values.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use anyhow::{Context as _, bail};
use milena::engines::{ConfigError, printable_name};
use milena::properties::{self, ClientKind, ConfigProviders};
use milena_schemas::SchemaRegistry;
use zeroize::{Zeroize as _, Zeroizing};

use crate::output::for_command;
use crate::say;

/// The prefixes of the settings that are never ignored. Ignoring a setting with such a prefix could
/// make a connection less secure than the file asks for, or let it bypass a tunnel.
const SECURITY_PREFIXES: [&str; 5] =
    ["security.", "ssl.", "sasl.", "milena.socks", "milena.address"];

/// The settings that name plugins of a Java program. They are ignored with a warning, because the
/// rest of the file is usable without them.
const PLUGINS: [&str; 2] = ["interceptor.classes", "metric.reporters"];

/// The settings that `milena broker --secured` writes for a login.
const LOGIN_SETTINGS: [&str; 5] = [
    "security.protocol",
    "sasl.mechanism",
    "sasl.jaas.config",
    "ssl.truststore.type",
    "ssl.truststore.certificates",
];

/// A setting with its Kafka name.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Property {
    pub(crate) key: String,
    pub(crate) value: String,
}

impl Property {
    pub(crate) fn new(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), value: value.to_owned() }
    }

    /// Whether this is a setting of the schema registry's client, and of no client of Kafka.
    pub(crate) fn is_for_registry(&self) -> bool {
        is_for_registry(&self.key)
    }

    /// Whether this setting turns on TLS or a login.
    pub(crate) fn is_secure_protocol(&self) -> bool {
        self.key == "security.protocol" && !self.value.eq_ignore_ascii_case("PLAINTEXT")
    }
}

impl Drop for Property {
    /// The value may be a secret (behaviour security_33).
    fn drop(&mut self) {
        self.value.zeroize();
    }
}

impl fmt::Debug for Property {
    /// The value may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}=[hidden]", self.key)
    }
}

impl FromStr for Property {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.trim().is_empty() => Ok(Self::new(key.trim(), value.trim())),
            _ => Err("expected key=value".to_owned()),
        }
    }
}

/// The properties file of a Java client. It may have settings of several kinds of clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct SettingsFile {
    /// bootstrap.servers.
    pub(crate) bootstrap: Option<String>,
    /// The entry that is probably meant as bootstrap.servers, as an error message should name it.
    pub(crate) misspelt_bootstrap: Option<String>,
    /// Whether the file has an entry that is no setting of any client.
    has_unknown_entry: bool,
    settings: Vec<FileSetting>,
}

#[derive(Clone, Debug)]
struct FileSetting {
    property: Property,
    /// The kinds of clients that have this setting.
    clients: Vec<ClientKind>,
}

impl SettingsFile {
    /// Reads a file. Prints a warning for each setting that no client has, like Kafka's clients.
    ///
    /// # Errors
    /// The file or a secret cannot be read, or a security setting is not supported.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let warn = |warning: String| say(&format!("{}: {warning}", path.display()));
        Self::new(properties::read(path)?, warn).with_context(|| path.display().to_string())
    }

    /// Reads only the login from a file that the user has not named.
    ///
    /// A data directory can be a part of a cloned repository. With a token endpoint and a reference
    /// such as `${file:PATH}`, its file could send any secret of the user to another host.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn read_login(path: &Path) -> anyhow::Result<Self> {
        let mut settings = Vec::new();
        for (key, value) in properties::read(path)? {
            let property = Property { key, value };
            if LOGIN_SETTINGS.contains(&property.key.as_str()) {
                let clients = properties::clients_of(&property.key)?;
                settings.push(FileSetting { property, clients });
            }
        }
        Ok(Self { settings, ..Self::default() })
    }

    fn new(pairs: Vec<(String, String)>, mut warn: impl FnMut(String)) -> anyhow::Result<Self> {
        let mut file = Self::default();
        let mut providers = ConfigProviders::standard();
        for (key, value) in &pairs {
            providers.set(key, value)?;
        }

        for (number, (key, value)) in (1..).zip(pairs) {
            let value = Zeroizing::new(value);
            // Skip the Java classes of serializers and deserializers, which the command does not
            // need, and the config providers, which were applied above.
            if key.ends_with("serializer") || key.starts_with("config.providers") {
                continue;
            }

            if is_misspelt_bootstrap(&key) {
                let is_printable = printable_name(&key) == key;
                file.misspelt_bootstrap =
                    Some(if is_printable { format!("`{key}`") } else { format!("entry {number}") });
            }

            let clients =
                if is_for_registry(&key) { Ok(Vec::new()) } else { properties::clients_of(&key) };
            file.has_unknown_entry |= clients.is_err();
            match clients {
                Ok(_) if PLUGINS.contains(&key.as_str()) => {
                    warn(format!("ignored: `{key}` names Java classes"));
                }
                Ok(clients) => {
                    let value =
                        providers.resolve(value.trim()).with_context(|| format!("`{key}`"))?;
                    if key == "bootstrap.servers" {
                        file.bootstrap = Some(value);
                    } else {
                        file.settings
                            .push(FileSetting { property: Property { key, value }, clients });
                    }
                }
                // The text may be a line of a private key or a password, so the warning must not
                // repeat it.
                Err(_) if !is_setting_name(&key) => {
                    warn(format!(
                        "ignored entry {number}: it is not a setting; does the line before it \
                         lack a `\\`?"
                    ));
                }
                Err(error) if is_security_setting(&key) => bail!(error),
                Err(error) => warn(format!("ignored: {}", for_command(&error))),
            }
        }
        Ok(file)
    }

    /// Adds a setting that those of the file override.
    ///
    /// # Errors
    /// No client has the setting.
    pub(crate) fn add_default(&mut self, setting: Property) -> anyhow::Result<()> {
        let clients = properties::clients_of(&setting.key)?;
        self.settings.insert(0, FileSetting { property: setting, clients });
        Ok(())
    }

    /// Whether the file has entries, but none of them is a setting. It is then in another format,
    /// such as YAML or UTF-16.
    pub(crate) fn is_unintelligible(&self) -> bool {
        self.has_unknown_entry && self.bootstrap.is_none() && self.settings.is_empty()
    }

    /// Whether the file has settings for TLS or a login.
    pub(crate) fn is_secured(&self) -> bool {
        self.properties().any(Property::is_secure_protocol)
    }

    /// Warns if the command takes an id from the file. The file may belong to a running service.
    pub(crate) fn warn_of_shared_id(&self, key: &str, id: &str, effect: &str) {
        if self.properties().any(|setting| setting.key == key && setting.value == id) {
            say(&format!("using {key}={id} of -F: {effect}"));
        }
    }

    /// Returns the settings of the schema registry's client, in the order of the file.
    pub(crate) fn of_registry(&self) -> impl Iterator<Item = &Property> {
        self.properties().filter(|setting| SchemaRegistry::is_setting(&setting.key))
    }

    /// Returns the settings that this kind of client has, in the order of the file.
    pub(crate) fn of(&self, kind: ClientKind) -> impl Iterator<Item = &Property> {
        self.settings
            .iter()
            .filter(move |setting| setting.clients.contains(&kind))
            .map(|setting| &setting.property)
    }

    fn properties(&self) -> impl Iterator<Item = &Property> {
        self.settings.iter().map(|setting| &setting.property)
    }
}

/// Whether a key is about TLS, a login or a tunnel.
pub(crate) fn is_security_setting(key: &str) -> bool {
    SECURITY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Whether a key is no setting, but is probably meant as bootstrap.servers: a typo, or the name in
/// another client or framework.
pub(crate) fn is_misspelt_bootstrap(key: &str) -> bool {
    let Err(error) = properties::clients_of(key) else { return false };

    // The client suggests the most similar setting, and knows librdkafka's names.
    let suggestion = match error.cause_as() {
        Some(ConfigError::Unknown { suggestion, .. }) => *suggestion,
        Some(ConfigError::Renamed { name, .. }) => Some(*name),
        _ => None,
    };

    let letters = key.to_ascii_lowercase().replace(['.', '-', '_'], "");
    suggestion == Some("bootstrap.servers")
        || resembles_bootstrap(&letters)
        || ["brokers", "brokerlist", "zookeeperconnect"].iter().any(|end| letters.ends_with(end))
}

/// Whether a name contains the word `bootstrap`, even with a missing or a wrong letter.
pub(crate) fn resembles_bootstrap(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["boots", "strap"].iter().any(|half| name.contains(half))
}

fn is_for_registry(key: &str) -> bool {
    SchemaRegistry::is_setting(key) && properties::clients_of(key).is_err()
}

fn is_setting_name(key: &str) -> bool {
    key.contains('.')
        && key.bytes().all(|byte| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-".contains(&byte)
        })
}

/// Replaces the references to secrets in a value of the command line.
///
/// # Errors
/// Like [`ConfigProviders::resolve`].
pub(crate) fn resolve(value: &str) -> anyhow::Result<String> {
    Ok(ConfigProviders::standard().resolve(value)?)
}

#[cfg(test)]
mod tests {
    use std::{env, fs};

    use super::*;

    fn parse(text: &str) -> (anyhow::Result<SettingsFile>, Vec<String>) {
        let mut warnings = Vec::new();
        (
            SettingsFile::new(properties::parse(text).unwrap(), |warning| warnings.push(warning)),
            warnings,
        )
    }

    #[test]
    fn each_client_gets_only_its_settings() {
        let (file, warnings) =
            parse("client.id=c\nacks=all\nfetch.min.bytes=1\ngroup.id=g\nvalue.serializer=Avro");
        let file = file.unwrap();
        let keys = |kind| file.of(kind).map(|setting| setting.key.as_str()).collect::<Vec<_>>();
        assert_eq!(keys(ClientKind::Producer), ["client.id", "acks"]);
        assert_eq!(keys(ClientKind::Consumer), ["client.id", "fetch.min.bytes"]);
        assert_eq!(keys(ClientKind::GroupConsumer), ["client.id", "fetch.min.bytes", "group.id"]);
        assert_eq!(keys(ClientKind::Admin), ["client.id"]);
        assert_eq!(warnings, [""; 0]);
    }

    #[test]
    fn file_of_confluent_cloud_for_librdkafka_builds_a_client() {
        let (file, warnings) = parse(
            "bootstrap.servers=b:9092\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=KEY\n\
             sasl.password=SECRET\nsession.timeout.ms=45000\nclient.id=ccloud-python-client",
        );
        let file = file.unwrap();
        let settings = file
            .of(ClientKind::Admin)
            .map(|setting| (setting.key.as_str(), setting.value.as_str()));
        let admin =
            milena::Admin::from_properties(settings.chain([("bootstrap.servers", "127.0.0.1:1")]))
                .build();
        assert_eq!((admin.err().map(|error| error.to_string()), warnings), (None, Vec::new()));
    }

    #[test]
    fn unknown_setting_is_an_error_only_for_security() {
        assert_eq!(parse("billing.currency=x").1, ["ignored: unknown setting `billing.currency`"]);
        for typo in ["security.protocl=SSL", "milena.socks.proxy=a:1", "milena.socks5.proxi=a:1"] {
            assert!(parse(typo).0.is_err(), "{typo}");
        }
    }

    #[test]
    fn stray_line_of_a_secret_is_not_printed() {
        let (file, warnings) = parse("client.id=MARKER\nMIIEvMARKER==");
        assert_eq!(warnings.len(), 1);
        assert!(!format!("{file:?}{warnings:?}").contains("MARKER"));
    }

    #[test]
    fn login_file_has_no_endpoint_and_no_references() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("admin.properties");
        fs::write(
            &path,
            "sasl.oauthbearer.token.endpoint.url=http://a\nsasl.jaas.config=${env:PATH}",
        )
        .unwrap();
        let file = SettingsFile::read_login(&path).unwrap();
        assert!(file.of(ClientKind::Admin).eq([&Property::new("sasl.jaas.config", "${env:PATH}")]));
    }

    #[test]
    #[cfg_attr(windows, ignore = "needs Unix: the colon of a drive is taken for a key")]
    fn values_come_from_files_and_the_environment() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("f"), "k=v\n").unwrap();
        let dir = temporary.path().display();
        let value =
            format!("${{file:{dir}/f}} ${{file:{dir}/f:k}} ${{directory:{dir}:f}} ${{a:b}} ${{");
        assert_eq!(resolve(&value).unwrap(), "k=v v k=v ${a:b} ${");
        assert_eq!(resolve("${env:PATH}").unwrap(), env::var("PATH").unwrap());
        let error = resolve("MARKER${env:MILENA_UNSET}").unwrap_err();
        assert_eq!(
            format!("{error:#}"),
            "cannot resolve ${env:MILENA_UNSET}: the variable is not set, or not UTF-8"
        );
    }

    #[test]
    fn properties() {
        let property: Property = "a.b = c=d".parse().unwrap();
        assert_eq!((property.key.as_str(), property.value.as_str()), ("a.b", "c=d"));
        assert!("a.b".parse::<Property>().is_err());
        assert!("=c".parse::<Property>().is_err());
        assert_eq!("a=".parse::<Property>().unwrap().value, "");
    }
}
