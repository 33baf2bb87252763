//! The settings of brokers and topics, with Kafka's names.
//!
//! - `broker_config`: [`BrokerConfig`], the configuration of a broker.
//! - `group_configs`: the settings of groups, and their overrides for individual groups.
//! - `share_config`: the settings of share groups.
//! - `transaction_config`: the settings of transactions.
//! - `listeners`, `security_config`: the addresses of the listeners, and their TLS and SASL.
//! - `settings`: the table of broker settings for `server.properties` and DescribeConfigs.
//! - `topic_synonyms`: the broker's names for the settings of topics.
//! - `dynamic_settings`: the table of the settings that clients change. The registry saves it.
//! - `dynamic_broker_config`, `loggers`: what clients can change of a running broker.
//! - `stored_settings`, `throttled_replicas`: Kafka's other settings, which are stored as text.
//! - `scram_users`: the credentials in that table.
//! - `snapshot`: what requests read of that table, and of the settings of topics.
//! - `acl_index`, `quota_index`: the ACLs and the quotas in a snapshot.
//! - `telemetry_config`: the subscriptions to the metrics of clients, and their receiver.
//! - `pattern`: the regular expressions that clients send.
//! - `authorizer_config`: the settings of the authorizer.

mod acl_index;
mod authorizer_config;
mod broker_config;
mod dynamic_broker_config;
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
mod throttled_replicas;
mod topic_synonyms;
mod transaction_config;

pub(crate) use acl_index::{AclIndex, parse_acl_host};
pub use authorizer_config::AuthorizerConfig;
pub(crate) use authorizer_config::STANDARD_AUTHORIZER;
pub use broker_config::*;
pub(crate) use dynamic_broker_config::UpdateMode;
pub(crate) use dynamic_settings::{DynamicSettings, SettingResource, SettingValues, list_items};
pub use group_configs::{
    BoundedTime, ConsumerGroupAssignor, ConsumerGroupConfig, ConsumerGroupMigrationPolicy, GroupConfig,
};
pub(crate) use group_configs::{ConsumerGroupTimes, GroupConfigs, GroupSetting};
pub use loggers::on_log_levels;
pub(crate) use loggers::{LOG_LEVELS, LogLevels};
pub(crate) use pattern::compile_pattern;
pub(crate) use quota_index::{ClientQuotaEntity, QuotaEntityType, QuotaType};
pub use security_config::SecurityConfig;
pub(crate) use security_config::{is_secret_setting, split_listener_prefix};
pub(crate) use settings::BrokerSetting;
pub(crate) use share_config::{
    BOUNDED_SHARE_SETTINGS, ShareConfig, ShareGroupSettings, ShareOffsetReset, ShareStateTopicConfig,
};
pub(crate) use snapshot::{ConfigSnapshot, SharedConfigs};
pub(crate) use stored_settings::SettingScope;
pub(crate) use telemetry_config::ClientSubscription;
pub use telemetry_config::{ClientTelemetry, TelemetryReceiver};
pub(crate) use throttled_replicas::ThrottledReplicas;
pub(crate) use topic_synonyms::{broker_name, log_key};
pub use transaction_config::TransactionConfig;
