//! [`Settings`]: the settings of the registry client, with the names that Confluent's clients use.

use std::time::Duration;

use milena::record::Part;
use milena_security::Secret;
use milena_security::tls::{SslSettings, SslSettingsPlace};

use crate::error::{Error, Result};

/// As in Java, each setting may also have this before its name. The `ssl.*` settings need it,
/// because the brokers have their own.
const PREFIX: &str = "schema.registry.";

/// How a serializer names its subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SubjectStrategy {
    #[default]
    Topic,
    Record,
    TopicRecord,
}

/// The settings that exist once for keys and once for values.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PartSettings {
    pub(crate) strategy: SubjectStrategy,
    pub(crate) has_id_in_header: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CredentialSource {
    Url,
    UserInfo,
    StaticToken,
    OAuth,
}

#[derive(Debug, Default)]
pub(super) struct Credentials {
    pub(super) basic_source: Option<CredentialSource>,
    pub(super) user_info: Option<Secret>,
    pub(super) bearer_source: Option<CredentialSource>,
    pub(super) token: Option<Secret>,
    pub(super) issuer_url: Option<Secret>,
    pub(super) client_id: Option<String>,
    pub(super) client_secret: Option<Secret>,
    pub(super) scope: Option<String>,
    pub(super) logical_cluster: Option<Secret>,
    pub(super) identity_pool: Option<Secret>,
}

#[derive(Debug)]
pub(crate) struct Settings {
    /// A URL can have a password.
    pub(super) urls: Option<Secret>,
    pub(super) ssl: SslSettings,
    pub(super) socks5_proxy: Option<(String, u16)>,
    pub(super) credentials: Credentials,
    pub(super) connect_timeout: Duration,
    pub(super) read_timeout: Duration,
    pub(crate) auto_registers: bool,
    pub(crate) uses_latest_version: bool,
    pub(super) normalizes: bool,
    /// If it is not set, only serializers validate.
    pub(crate) validates_json: Option<bool>,
    key: PartSettings,
    value: PartSettings,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            urls: None,
            ssl: SslSettings::written_in(SslSettingsPlace::Prefixed(PREFIX)),
            socks5_proxy: None,
            credentials: Credentials::default(),
            connect_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(30),
            auto_registers: true,
            uses_latest_version: false,
            normalizes: false,
            validates_json: None,
            key: PartSettings::default(),
            value: PartSettings::default(),
        }
    }
}

type Setter = fn(&mut Settings, &str) -> Result<()>;

const SETTINGS: [(&str, Setter); 22] = [
    ("schema.registry.url", |all, value| text(&mut all.urls, value)),
    ("basic.auth.credentials.source", |all, value| {
        let sources = [("URL", CredentialSource::Url), ("USER_INFO", CredentialSource::UserInfo)];
        one_of(value, &sources).map(|source| all.credentials.basic_source = Some(source))
    }),
    ("basic.auth.user.info", |all, value| text(&mut all.credentials.user_info, value)),
    ("bearer.auth.credentials.source", |all, value| {
        let sources = [
            ("STATIC_TOKEN", CredentialSource::StaticToken),
            ("OAUTHBEARER", CredentialSource::OAuth),
        ];
        one_of(value, &sources).map(|source| all.credentials.bearer_source = Some(source))
    }),
    ("bearer.auth.token", |all, value| text(&mut all.credentials.token, value)),
    ("bearer.auth.issuer.endpoint.url", |all, value| text(&mut all.credentials.issuer_url, value)),
    ("bearer.auth.client.id", |all, value| text(&mut all.credentials.client_id, value)),
    ("bearer.auth.client.secret", |all, value| text(&mut all.credentials.client_secret, value)),
    ("bearer.auth.scope", |all, value| text(&mut all.credentials.scope, value)),
    ("bearer.auth.logical.cluster", |all, value| text(&mut all.credentials.logical_cluster, value)),
    ("bearer.auth.identity.pool.id", |all, value| text(&mut all.credentials.identity_pool, value)),
    ("http.connect.timeout.ms", |all, value| {
        millis(value).map(|timeout| all.connect_timeout = timeout)
    }),
    ("http.read.timeout.ms", |all, value| millis(value).map(|timeout| all.read_timeout = timeout)),
    // The clients of Kafka have it too. With the prefix, it applies only to the registry.
    ("milena.socks5.proxy", |all, value| {
        milena::engines::parse_socks5_proxy(value)
            .map(|proxy| all.socks5_proxy = proxy)
            .map_err(Error::config)
    }),
    ("auto.register.schemas", |all, value| boolean(value).map(|is_on| all.auto_registers = is_on)),
    ("use.latest.version", |all, value| {
        boolean(value).map(|is_on| all.uses_latest_version = is_on)
    }),
    ("normalize.schemas", |all, value| boolean(value).map(|is_on| all.normalizes = is_on)),
    ("json.fail.invalid.schema", |all, value| {
        boolean(value).map(|is_on| all.validates_json = Some(is_on))
    }),
    ("key.subject.name.strategy", |all, value| {
        strategy(value).map(|strategy| all.key.strategy = strategy)
    }),
    ("value.subject.name.strategy", |all, value| {
        strategy(value).map(|strategy| all.value.strategy = strategy)
    }),
    ("key.schema.id.serializer", |all, value| {
        is_header(value).map(|is_on| all.key.has_id_in_header = is_on)
    }),
    ("value.schema.id.serializer", |all, value| {
        is_header(value).map(|is_on| all.value.has_id_in_header = is_on)
    }),
];

fn setter_of(name: &str) -> Option<Setter> {
    let short = name.strip_prefix(PREFIX).unwrap_or(name);
    SETTINGS.iter().find(|(known, _)| [name, short].contains(known)).map(|(_, setter)| *setter)
}

impl Settings {
    pub(super) fn is_setting(name: &str) -> bool {
        name.starts_with(PREFIX) || setter_of(name).is_some()
    }

    /// Skips the settings of other clients.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        match (setter_of(name), name.strip_prefix(PREFIX)) {
            (Some(set), _) => {
                return set(self, value.trim())
                    .map_err(|error| error.context(format_args!("invalid `{name}`")));
            }
            (None, None) => {}
            // The names of librdkafka.
            (None, Some("ssl.ca.location")) => self.ssl.truststore.location = Some(value.into()),
            (None, Some("ssl.certificate.location")) => {
                self.ssl.keystore.location = Some(value.into());
            }
            (None, Some("ssl.key.location")) => self.ssl.key_location = Some(value.into()),
            (None, Some(short)) => {
                let is_known = self
                    .ssl
                    .set(short, value)
                    .map_err(|error| Error::config(error).context("schema registry"))?;
                if !is_known {
                    return Err(Error::config(format_args!(
                        "unknown setting `{}`",
                        milena::engines::printable_name(name)
                    )));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn of(&self, part: Part) -> PartSettings {
        if part == Part::Key { self.key } else { self.value }
    }
}

fn text<'a, T: From<&'a str>>(field: &mut Option<T>, value: &'a str) -> Result<()> {
    *field = (!value.is_empty()).then(|| value.into());
    Ok(())
}

/// The name of a Java class may have its package.
fn one_of<T: Copy>(value: &str, choices: &[(&str, T)]) -> Result<T> {
    let name = value.rsplit('.').next().unwrap_or_default();
    if let Some((_, choice)) = choices.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        return Ok(*choice);
    }

    let names = Vec::from_iter(choices.iter().map(|(name, _)| *name)).join(", ");
    Err(Error::config(format_args!("`{value}` is not supported: use one of {names}")))
}

fn boolean(value: &str) -> Result<bool> {
    one_of(value, &[("true", true), ("false", false)])
}

fn millis(value: &str) -> Result<Duration> {
    match value.parse::<u32>() {
        Ok(millis @ 1..) => Ok(Duration::from_millis(millis.into())),
        _ => Err(Error::config("expected milliseconds, from 1")),
    }
}

fn strategy(value: &str) -> Result<SubjectStrategy> {
    let strategies = [
        ("TopicNameStrategy", SubjectStrategy::Topic),
        ("RecordNameStrategy", SubjectStrategy::Record),
        ("TopicRecordNameStrategy", SubjectStrategy::TopicRecord),
    ];
    one_of(value, &strategies)
}

fn is_header(value: &str) -> Result<bool> {
    one_of(value, &[("PrefixSchemaIdSerializer", false), ("HeaderSchemaIdSerializer", true)])
}
