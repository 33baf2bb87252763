//! DescribeConfigs (key 32), versions 1 to 4.
//!
//! Supported resources: topics and groups, with all settings, their sources and synonyms; brokers, with the settings that this broker uses, all
//! read-only. Not supported: broker loggers and client metrics.

use milena_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use milena_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse};
use milena_protocol::{ErrorCode, VersionRange};
use milena_security::acl::AclOperation;
use milena_storage::{ConfigKey, ConfigType, LogConfig};

use super::{RequestContext, distinct, each};
use crate::authorizer::{Resource, Rights};
use crate::configs::{BrokerConfig, BrokerSetting, GroupConfig, GroupSetting, SettingValues, broker_name};
use crate::control_plane::controller::validate_topic_name;

pub(super) const VERSIONS: VersionRange = VersionRange::new(1, 4);

/// `ConfigResource.Type`.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const GROUP: i8 = 32;

/// `DescribeConfigsResponse.ConfigSource`.
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;
const DYNAMIC_GROUP_CONFIG: i8 = 8;

pub(super) fn handle(
    context: &RequestContext,
    request: DescribeConfigsRequest,
    rights: Rights,
) -> DescribeConfigsResponse {
    let (synonyms, documentation) = (request.include_synonyms, request.include_documentation);
    let describe = |resource: DescribeConfigsResource| {
        let protected = acl_resource(resource.resource_type, &resource.resource_name);
        let authorized = rights
            .authorize(AclOperation::DescribeConfigs, protected)
            .map_err(|denied| (denied.code(), denied.to_string()));
        let described = authorized.and_then(|_| match resource.resource_type {
            TOPIC => describe_topic(context, &resource.resource_name),
            BROKER => describe_broker(&context.node.config, &resource.resource_name),
            GROUP => describe_group(context, &resource.resource_name),
            other => Err((
                ErrorCode::INVALID_REQUEST,
                format!(
                    "Unsupported resource type {other}: use 2 for a topic, 4 for a broker or 32 for a group."
                ),
            )),
        });
        let mut result = DescribeConfigsResult {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            ..Default::default()
        };
        match described {
            Err((code, message)) => {
                result.error_code = code;
                result.error_message = Some(message);
            }
            Ok(configs) => {
                let keys = resource.configuration_keys;
                let wanted = |name: &str| keys.as_ref().is_none_or(|keys| keys.iter().any(|key| key == name));
                let wanted = configs.into_iter().filter(|config| wanted(config.name));
                result.configs = wanted.map(|config| config.into_response(synonyms, documentation)).collect();
            }
        }
        result
    };
    let requested = |resource: &DescribeConfigsResource| {
        (resource.resource_type, resource.resource_name.clone(), resource.configuration_keys.clone())
    };
    DescribeConfigsResponse {
        results: distinct(request.resources, requested).map(describe).collect(),
        ..Default::default()
    }
}

/// Returns the resource whose ACLs protect the settings of a `ConfigResource`.
pub(super) fn acl_resource(resource_type: i8, name: &str) -> Resource<'_> {
    match resource_type {
        TOPIC => Resource::Topic(name),
        GROUP => Resource::Group(name),
        _ => Resource::Cluster,
    }
}

/// A setting with its value and the source of the value.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) source: i8,
    config_type: ConfigType,
    doc: &'static str,
    read_only: bool,
    synonyms: Vec<DescribeConfigsSynonym>,
}

impl Config {
    /// Turns a setting of the broker into the setting `name` of a topic or a group, which `own` may override.
    fn inherited_as(self, name: &'static str, own: &SettingValues, source: i8) -> Self {
        let mut config = Self { name, read_only: false, ..self };
        if let Some(value) = own.get(name) {
            config.synonyms.insert(0, synonym(name, value, source));
            (config.value, config.source) = (value.clone(), source);
        }
        config
    }

    fn into_response(self, synonyms: bool, documentation: bool) -> DescribeConfigsResourceResult {
        DescribeConfigsResourceResult {
            name: self.name.to_owned(),
            value: Some(self.value),
            read_only: self.read_only,
            config_source: self.source,
            is_sensitive: false,
            synonyms: if synonyms { self.synonyms } else { Vec::new() },
            config_type: type_code(self.config_type),
            documentation: documentation.then(|| self.doc.to_owned()),
        }
    }
}

fn describe_topic(context: &RequestContext, name: &str) -> Result<Vec<Config>, (ErrorCode, String)> {
    if let Err(message) = validate_topic_name(name) {
        return Err((ErrorCode::INVALID_TOPIC_EXCEPTION, message));
    }
    if context.node.metadata_cache.load().topic(name).is_none() {
        let message = "This server does not host this topic-partition.".to_owned();
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
    }
    Ok(topic_configs(&context.node.config.log, context.node.configs.load().topic_settings(name)))
}

/// All settings of a topic. `own` contains those that override the broker's defaults.
pub(super) fn topic_configs(broker: &LogConfig, own: &SettingValues) -> Vec<Config> {
    let describe =
        |key: &'static ConfigKey| log_default(broker, key).inherited_as(key.name, own, DYNAMIC_TOPIC_CONFIG);
    ConfigKey::all().iter().map(describe).collect()
}

fn log_default(broker: &LogConfig, key: &'static ConfigKey) -> Config {
    let value = broker.get(key.name).unwrap_or_default();
    let source = if value == key.default_value() { DEFAULT_CONFIG } else { STATIC_BROKER_CONFIG };
    broker_config(broker_name(key.name), value, source, key.config_type, key.doc)
}

fn describe_group(context: &RequestContext, id: &str) -> Result<Vec<Config>, (ErrorCode, String)> {
    if id.is_empty() {
        return Err((ErrorCode::INVALID_REQUEST, "Group name must not be empty".to_owned()));
    }
    let (configs, defaults) = (context.node.configs.load(), GroupConfig::default());
    let describe = |setting: &GroupSetting| {
        let value = setting.default_value(&context.node.config.groups);
        let source =
            if value == setting.default_value(&defaults) { DEFAULT_CONFIG } else { STATIC_BROKER_CONFIG };
        let synonyms = vec![synonym(&format!("group.{}", setting.name), &value, source)];
        let default =
            Config { synonyms, ..broker_config(setting.name, value, source, ConfigType::Int, setting.doc) };
        default.inherited_as(setting.name, configs.group_settings(id), DYNAMIC_GROUP_CONFIG)
    };
    Ok(GroupSetting::all().iter().map(describe).collect())
}

fn describe_broker(config: &BrokerConfig, name: &str) -> Result<Vec<Config>, (ErrorCode, String)> {
    // The empty name stands for the dynamic defaults of the cluster. There are none.
    if name.is_empty() {
        return Ok(Vec::new());
    }
    if name.parse() != Ok(config.node_id) {
        let id = config.node_id;
        let message = format!("Unexpected broker id, expected {id} or empty string, but received {name}");
        return Err((ErrorCode::INVALID_REQUEST, message));
    }
    let log = ConfigKey::all().iter().map(|key| log_default(&config.log, key));
    let mut configs: Vec<Config> = own_configs(config).chain(log).collect();
    configs.sort_by_key(|config| config.name);
    Ok(configs)
}

fn own_configs(config: &BrokerConfig) -> impl Iterator<Item = Config> {
    let listeners: Vec<String> =
        config.listeners.iter().map(|listener| format!("{}://{}", listener.name, listener.bind)).collect();
    let log_dir = config.data_dir.display().to_string();
    let own =
        |name, value, config_type, doc| broker_config(name, value, STATIC_BROKER_CONFIG, config_type, doc);
    let settings = BrokerSetting::all().iter();
    let settings =
        settings.map(move |known| own(known.name, known.get(config), known.config_type, known.doc));
    settings.chain([
        own(
            "listeners",
            listeners.join(","),
            ConfigType::List,
            "The addresses on which the broker accepts connections.",
        ),
        own("log.dirs", log_dir, ConfigType::List, "The directory of the logs."),
    ])
}

fn broker_config(
    name: &'static str,
    value: String,
    source: i8,
    config_type: ConfigType,
    doc: &'static str,
) -> Config {
    let synonyms = vec![synonym(name, &value, source)];
    Config { name, value, source, config_type, doc, read_only: true, synonyms }
}

fn synonym(name: &str, value: &str, source: i8) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym { name: name.to_owned(), value: Some(value.to_owned()), source }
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

/// Creates the response with the same error for all parts of the request.
pub(super) fn error_response(request: &DescribeConfigsRequest, code: ErrorCode) -> DescribeConfigsResponse {
    let results = each(&request.resources, |resource| DescribeConfigsResult {
        error_code: code,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    });
    DescribeConfigsResponse { results, ..Default::default() }
}
