//! The arguments and results of the calls for settings.

#![allow(missing_docs, reason = "the variants and fields are those of Kafka's DescribeConfigs")]

use std::collections::HashMap;

use milena_core::admin::Target;
use milena_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};

/// A resource that has settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceSpecifier<'a> {
    Topic(&'a str),
    Group(&'a str),
    Broker(i32),
}

/// A [`ResourceSpecifier`] that owns its name.
#[derive(Debug, PartialEq, Eq)]
pub enum OwnedResourceSpecifier {
    Topic(String),
    Group(String),
    Broker(i32),
}

impl ResourceSpecifier<'_> {
    pub(super) fn convert(self) -> (OwnedResourceSpecifier, milena::admin::ConfigResource) {
        match self {
            Self::Topic(name) => (
                OwnedResourceSpecifier::Topic(name.into()),
                milena::admin::ConfigResource::topic(name),
            ),
            Self::Group(id) => (
                OwnedResourceSpecifier::Group(id.into()),
                milena::admin::ConfigResource::Group(id.into()),
            ),
            Self::Broker(id) => {
                (OwnedResourceSpecifier::Broker(id), milena::admin::ConfigResource::Broker(id))
            }
        }
    }
}

/// Where the value of a setting comes from.
#[derive(Debug, PartialEq, Eq)]
pub enum ConfigSource {
    Unknown,
    DynamicTopic,
    DynamicBroker,
    DynamicDefaultBroker,
    StaticBroker,
    Default,
}

/// A setting. A sensitive one has no value.
#[derive(Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    pub name: String,
    pub value: Option<String>,
    pub source: ConfigSource,
    pub is_read_only: bool,
    pub is_default: bool,
    pub is_sensitive: bool,
}

impl ConfigEntry {
    pub(super) fn of(entry: milena::admin::ConfigEntry) -> Self {
        let source = match entry.source {
            milena::admin::ConfigSource::DynamicTopic => ConfigSource::DynamicTopic,
            milena::admin::ConfigSource::DynamicBroker => ConfigSource::DynamicBroker,
            milena::admin::ConfigSource::DynamicDefaultBroker => ConfigSource::DynamicDefaultBroker,
            milena::admin::ConfigSource::StaticBroker => ConfigSource::StaticBroker,
            milena::admin::ConfigSource::Default => ConfigSource::Default,
            _ => ConfigSource::Unknown,
        };

        Self {
            name: entry.name,
            value: entry.value,
            is_default: source == ConfigSource::Default,
            source,
            is_read_only: entry.read_only,
            is_sensitive: entry.is_sensitive,
        }
    }
}

/// A resource with its settings.
#[derive(Debug)]
pub struct ConfigResource {
    pub specifier: OwnedResourceSpecifier,
    pub entries: Vec<ConfigEntry>,
}

impl ConfigResource {
    /// Returns the settings by name.
    pub fn entry_map(&self) -> HashMap<&str, &ConfigEntry> {
        self.entries.iter().map(|entry| (entry.name.as_str(), entry)).collect()
    }

    /// Returns one setting.
    pub fn get(&self, name: &str) -> Option<&ConfigEntry> {
        self.entries.iter().find(|entry| entry.name == name)
    }
}

/// The new settings of a resource. Settings that are not listed return to their defaults.
pub struct AlterConfig<'a> {
    pub specifier: ResourceSpecifier<'a>,
    pub entries: HashMap<&'a str, &'a str>,
}

impl<'a> AlterConfig<'a> {
    /// Creates it without settings.
    pub fn new(specifier: ResourceSpecifier<'a>) -> Self {
        Self { specifier, entries: HashMap::new() }
    }

    /// Adds a setting.
    pub fn set(mut self, key: &'a str, value: &'a str) -> Self {
        self.entries.insert(key, value);
        self
    }

    pub(super) fn convert(&self) -> ConfigChange {
        // The numbers are those of Kafka's `ConfigResource.Type`.
        let (target, resource_type, resource_name) = match self.specifier {
            ResourceSpecifier::Topic(name) => (Target::Controller, 2, name.to_owned()),
            ResourceSpecifier::Broker(id) => (Target::Node(id), 4, id.to_string()),
            ResourceSpecifier::Group(id) => (Target::Controller, 32, id.to_owned()),
        };

        let configs = self
            .entries
            .iter()
            .map(|(&name, &value)| AlterableConfig { name: name.into(), value: Some(value.into()) })
            .collect();

        let (specifier, _) = self.specifier.convert();
        let resource = AlterConfigsResource { resource_type, resource_name, configs };
        ConfigChange { specifier, target, resource }
    }
}

/// The new settings of one resource, and the broker that must get them.
pub(super) struct ConfigChange {
    pub(super) specifier: OwnedResourceSpecifier,
    pub(super) target: Target,
    pub(super) resource: AlterConfigsResource,
}
