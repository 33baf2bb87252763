//! The settings of brokers, topics and groups, with Kafka's names. Kafka: `KafkaConfig`,
//! `DynamicBrokerConfig`.
//!
//! Start with [`BrokerConfig`]. Each setting is a row of a `settings!` table, and `settings.rs`
//! sets and describes the rows by name. Kafka's settings without an effect are in
//! `stored_settings.txt`.
//!
//! Clients change settings, ACLs, quotas and SCRAM users in [`DynamicSettings`], which the registry
//! saves as text. Requests read them from a [`ConfigSnapshot`]. So code that reads a setting marked
//! `dynamic` must first ask [`SharedConfigs::broker_value`], and fall back to the field.

mod acl_index;
mod broker_config;
mod dynamic_settings;
mod group_configs;
mod listeners;
mod loggers;
mod pattern;
mod quota_index;
mod scram_users;
mod security_config;
mod settings;
mod share_config;
mod snapshot;
mod stored_settings;
mod telemetry_config;
mod topic_config;

pub(crate) use acl_index::{AclIndex, parse_acl_host};
pub use broker_config::*;
pub(crate) use dynamic_settings::{DynamicSettings, SettingResource, SettingValues};
pub use group_configs::{
    BoundedTime, ConsumerGroupAssignor, ConsumerGroupConfig, ConsumerGroupMigrationPolicy,
    GroupConfig,
};
pub(crate) use group_configs::{ConsumerGroupTimes, GroupConfigs, GroupSetting};
pub use listeners::{DEFAULT_LISTENER, ListenerConfig};
pub use loggers::on_log_levels;
pub(crate) use loggers::{LOG_LEVELS, LogLevels};
pub(crate) use pattern::compile_pattern;
pub(crate) use quota_index::{ClientQuotaEntity, QuotaEntityType, QuotaType};
pub use scram_users::ScramUser;
pub use security_config::SecurityConfig;
pub(crate) use security_config::{is_secret_setting, split_listener_prefix};
pub(crate) use settings::UpdateMode;
pub(crate) use share_config::{
    BOUNDED_SHARE_SETTINGS, ShareConfig, ShareGroupSettings, ShareOffsetReset,
    ShareStateTopicConfig,
};
pub(crate) use snapshot::{ConfigSnapshot, SharedConfigs};
pub(crate) use stored_settings::{SettingDefault, SettingScope, warn_of_ignored_settings};
pub(crate) use telemetry_config::ClientSubscription;
pub use telemetry_config::{ClientTelemetry, TelemetryReceiver};
pub(crate) use topic_config::ThrottledReplicas;
