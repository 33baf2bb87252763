//! [`ConfigHelper`]: the settings of resources, with all of their sources. Kafka: `ConfigHelper`.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use milena_protocol::messages::{DescribeConfigsResourceResult as Entry, DescribeConfigsSynonym};
use milena_protocol::{ErrorCode, HostPort};
use milena_security::acl::AclOperation;
use milena_settings::{ConfigType, Settings as _};
use milena_storage::LogConfig;

use super::{RequestContext, each};
use crate::authorizer::{Resource, Rights};
use crate::configs::{
    BOUNDED_SHARE_SETTINGS, BrokerConfig, ConfigSnapshot, GroupSetting, LOG_LEVELS, SettingDefault,
    SettingResource, SettingScope, SettingValues, UpdateMode, is_secret_setting,
    warn_of_ignored_settings,
};
use crate::control_plane::controller::{ControllerError, refuse};
use crate::node::BrokerContext;
use crate::node::auto_create::internal_replication_factor;

/// `DescribeConfigsResponse.ConfigSource`.
const DYNAMIC_TOPIC: i8 = 1;
const DYNAMIC_BROKER: i8 = 2;
const DYNAMIC_DEFAULT_BROKER: i8 = 3;
const STATIC_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
const DYNAMIC_BROKER_LOGGER: i8 = 6;
const DYNAMIC_CLIENT_METRICS: i8 = 7;
const DYNAMIC_GROUP: i8 = 8;
/// `DescribeConfigsResponse.ConfigType.PASSWORD`.
const PASSWORD: i8 = 9;

const INTERNAL_REPLICATION_FACTORS: [&str; 3] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "share.coordinator.state.topic.replication.factor",
];

/// Supplies the default of each broker setting. Its node.id is −1, which no broker has, so that a
/// broker's id is never reported as a default.
static DEFAULTS: LazyLock<BrokerConfig> =
    LazyLock::new(|| BrokerConfig { node_id: -1, ..BrokerConfig::new("") });

pub(super) struct ConfigHelper<'a> {
    broker: &'a BrokerContext,
    pub(super) snapshot: Arc<ConfigSnapshot>,
    /// The settings of the listeners and the log directory, from the broker's start.
    of_listeners: SettingValues,
    topic_defaults: Vec<Entry>,
}

impl<'a> ConfigHelper<'a> {
    pub(super) fn new(broker: &'a BrokerContext) -> Self {
        let helper = Self {
            broker,
            snapshot: Arc::clone(&broker.configs.load()),
            of_listeners: listener_settings(broker),
            topic_defaults: Vec::new(),
        };

        let inherited = LogConfig::ROWS.iter().map(|row| helper.inherit(row.name, row.broker_name));
        let topic_defaults = inherited.chain(own_defaults(SettingScope::Topic)).collect();
        Self { topic_defaults, ..helper }
    }

    /// All settings of a topic. `own` contains those that override the broker's defaults.
    pub(super) fn topic(&self, own: &SettingValues) -> Vec<Entry> {
        overridden(self.topic_defaults.iter().cloned(), own, DYNAMIC_TOPIC)
    }

    /// All settings of a group or of a subscription to client metrics.
    pub(super) fn named(&self, resource: &SettingResource) -> Vec<Entry> {
        let own = self.snapshot.settings.of(resource);
        let SettingResource::Group(_) = resource else {
            return overridden(
                own_defaults(SettingScope::ClientMetrics),
                own,
                DYNAMIC_CLIENT_METRICS,
            );
        };

        let names =
            GroupSetting::all().iter().map(|setting| setting.name).chain(BOUNDED_SHARE_SETTINGS);
        let inherited = names.map(|name| Entry {
            config_type: type_code(ConfigType::Int),
            ..self.inherit(name, &format!("group.{name}"))
        });
        overridden(inherited.chain(own_defaults(SettingScope::Group)), own, DYNAMIC_GROUP)
    }

    pub(super) fn loggers() -> Vec<Entry> {
        each(&LOG_LEVELS.lock().describe(), |(logger, level)| Entry {
            name: (*logger).to_owned(),
            value: Some(level.clone()),
            config_source: DYNAMIC_BROKER_LOGGER,
            ..Default::default()
        })
    }

    /// The settings that this broker uses, and all others that were set. With `None`: the dynamic
    /// defaults of all brokers.
    pub(super) fn broker(&self, id: Option<i32>) -> Vec<Entry> {
        let dynamic = [id, None]
            .into_iter()
            .flat_map(|id| self.snapshot.settings.of(&SettingResource::Broker(id)).keys());
        let mut names: BTreeSet<&str> = dynamic.map(String::as_str).collect();
        if id.is_some() {
            names.extend(
                self.of_listeners
                    .keys()
                    .map(String::as_str)
                    .chain(self.broker.config.listed_names()),
            );
        }

        names.into_iter().map(|name| self.broker_setting(id, name)).collect()
    }

    /// The broker's setting `of_broker`, under the name that it has for a topic or a group.
    fn inherit(&self, name: &str, of_broker: &str) -> Entry {
        Entry {
            name: name.to_owned(),
            read_only: false,
            ..self.broker_setting(Some(self.broker.config.node_id), of_broker)
        }
    }

    /// Returns the value that a setting had when the broker started.
    ///
    /// For the replication factor of an internal topic, this is the factor that would really be
    /// used. If a single broker reported a factor of 3, a tool would conclude that no group can
    /// work.
    fn static_value(&self, name: &str) -> Option<String> {
        let value =
            self.of_listeners.get(name).cloned().or_else(|| self.broker.config.get(name))?;
        if INTERNAL_REPLICATION_FACTORS.contains(&name) {
            return Some(internal_replication_factor(self.broker, value.parse().ok()?).to_string());
        }
        Some(value)
    }

    fn broker_setting(&self, id: Option<i32>, name: &str) -> Entry {
        let (config_type, doc) = self.type_and_doc(name);

        let mode = UpdateMode::of(name);
        let mut entry = Entry {
            read_only: mode == UpdateMode::ReadOnly,
            ..without_value(name, config_type, doc)
        };
        // An unknown setting may be the password of a plug-in, so hide its value.
        if mode == UpdateMode::Unknown || is_secret_setting(name) {
            entry.is_sensitive = true;
            entry.config_type = PASSWORD;
        }

        // Add the sources from the lowest precedence to the highest.
        let dynamic = |id| self.snapshot.settings.get(&SettingResource::Broker(id), name);
        if id.is_some() {
            let default = DEFAULTS.get(name);
            let at_start = self.static_value(name);
            set_value(&mut entry, default.as_deref(), DEFAULT);
            if at_start != default {
                set_value(&mut entry, at_start.as_deref(), STATIC_BROKER);
            }
        }
        set_value(&mut entry, dynamic(None), DYNAMIC_DEFAULT_BROKER);
        if id.is_some() {
            set_value(&mut entry, dynamic(id), DYNAMIC_BROKER);
        }
        entry
    }

    fn type_and_doc(&self, name: &str) -> (ConfigType, String) {
        if let Some((row, default)) = DEFAULTS.describe(name) {
            return (default.config_type, row.summary());
        }

        match SettingScope::Broker.stored_setting(name) {
            Some(stored) if !self.of_listeners.contains_key(name) => {
                (stored.config_type, stored.doc().to_owned())
            }
            _ => (ConfigType::String, String::new()),
        }
    }
}

fn listener_settings(broker: &BrokerContext) -> SettingValues {
    let config = &broker.config;
    let listeners =
        each(&config.listeners, |listener| format!("{}://{}", listener.name, listener.bind));
    let advertised = each(&broker.info.endpoints, |at| {
        format!("{}://{}", at.listener, HostPort { host: &at.host, port: at.port })
    });
    let protocols = each(&config.listeners, |listener| {
        format!("{}:{}", listener.name, config.security.protocol(&listener.name).name())
    });
    let inter_broker =
        config.declared_listeners.inter_broker().unwrap_or(config.inter_broker_listener());

    let lists = [
        ("listeners", listeners),
        ("advertised.listeners", advertised),
        ("listener.security.protocol.map", protocols),
        ("inter.broker.listener.name", vec![inter_broker.to_owned()]),
        ("log.dirs", vec![broker.replica_manager.logs().dir().display().to_string()]),
    ];
    lists
        .into_iter()
        .map(|(name, items)| (name.to_owned(), items.join(",")))
        .chain(config.security.described())
        .collect()
}

fn without_value(name: &str, config_type: ConfigType, doc: String) -> Entry {
    Entry {
        name: name.to_owned(),
        value: None,
        config_source: DEFAULT,
        config_type: type_code(config_type),
        documentation: Some(doc),
        ..Default::default()
    }
}

/// Adds a source that takes precedence over the earlier ones, if it has a value.
fn set_value(entry: &mut Entry, value: Option<&str>, source: i8) {
    let Some(value) = value.map(str::trim) else { return };
    let value = if entry.config_type == type_code(ConfigType::Boolean) {
        value.to_lowercase()
    } else {
        value.to_owned()
    };

    entry.value = (!entry.is_sensitive).then_some(value);
    entry.config_source = source;
    entry.synonyms.insert(
        0,
        DescribeConfigsSynonym { name: entry.name.clone(), value: entry.value.clone(), source },
    );
}

fn own_defaults(scope: SettingScope) -> impl Iterator<Item = Entry> {
    scope.defaults().into_iter().map(|SettingDefault { name, default, doc }| Entry {
        value: Some(default.text),
        ..without_value(name, default.config_type, doc)
    })
}

fn overridden(
    defaults: impl Iterator<Item = Entry>,
    own: &SettingValues,
    source: i8,
) -> Vec<Entry> {
    let entries = defaults.map(|mut entry| {
        let value = own.get(&entry.name);
        set_value(&mut entry, value.map(String::as_str), source);
        entry
    });
    entries.collect()
}

/// `DescribeConfigsResponse.ConfigType`.
fn type_code(config_type: ConfigType) -> i8 {
    match config_type {
        ConfigType::Boolean => 1,
        ConfigType::String => 2,
        ConfigType::Int => 3,
        ConfigType::Long => 5,
        ConfigType::Double => 6,
        ConfigType::List => 7,
    }
}

/// `ConfigResource.Type`.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;
pub(super) const RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// The resource that a request for settings names. Kafka: `ConfigResource`.
#[derive(Debug, Clone)]
pub(super) enum ConfigTarget {
    Topic,
    /// This broker, or with `None` the defaults of all brokers.
    Broker(Option<i32>),
    Loggers,
    /// A group or a subscription to client metrics.
    Named(SettingResource),
}

impl ConfigTarget {
    /// Checks the client's permissions, and then the type and the name.
    pub(super) fn authorize(
        context: &RequestContext,
        rights: &Rights,
        operation: AclOperation,
        (resource_type, name): (i8, &str),
    ) -> Result<Self, ControllerError> {
        let protected = match resource_type {
            TOPIC => Resource::Topic(name),
            GROUP => Resource::Group(name),
            BROKER | BROKER_LOGGER | CLIENT_METRICS => Resource::Cluster,
            other => return unknown_type(other),
        };
        rights.authorize(operation, protected)?;

        let id = context.broker.config.node_id;
        match resource_type {
            TOPIC => Ok(Self::Topic),
            BROKER if name.is_empty() => Ok(Self::Broker(None)),
            BROKER | BROKER_LOGGER if name.parse() != Ok(id) => refuse(
                ErrorCode::INVALID_REQUEST,
                format!("Unexpected broker id, expected {id}, but received {name:.200}"),
            ),
            BROKER => Ok(Self::Broker(Some(id))),
            BROKER_LOGGER => Ok(Self::Loggers),
            GROUP | CLIENT_METRICS if name.is_empty() => {
                refuse(ErrorCode::INVALID_REQUEST, "The name of the resource must not be empty.")
            }
            GROUP => Ok(Self::Named(SettingResource::Group(name.to_owned()))),
            CLIENT_METRICS => Ok(Self::Named(SettingResource::ClientMetrics(name.to_owned()))),
            other => unknown_type(other),
        }
    }
}

pub(super) fn unknown_type<T>(resource_type: i8) -> Result<T, ControllerError> {
    refuse(
        ErrorCode::INVALID_REQUEST,
        format!("Unknown resource type {resource_type}: use one of {RESOURCE_TYPES:?}."),
    )
}

/// Warns if a client has changed settings that have no effect on this broker.
pub(super) fn warn_of_ignored_changes<'a>(
    resource_type: i8,
    resource: &str,
    names: impl Iterator<Item = &'a String>,
) {
    let (kind, scope) = match resource_type {
        BROKER => ("broker", SettingScope::Broker),
        GROUP => ("group", SettingScope::Group),
        // For topics, the controller logs the warning.
        _ => return,
    };

    let is_ignored = |name: &&String| {
        scope.stored_setting(name).is_some()
            || (resource_type == BROKER && UpdateMode::of(name) == UpdateMode::Unknown)
    };
    warn_of_ignored_settings(&format!("{kind} {resource:?}"), names.filter(is_ignored));
}
