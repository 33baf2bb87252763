//! [`ClientSettings`]: the settings of the clients for which the doctor checks the cluster.

use milena_core::admin::AdminConfig;
use milena_core::config::{ClientConfig, ConfigError, ProducerConfig};
use milena_core::consumer::group::GroupConfig;

use crate::client_config::SetByName;

/// The settings of a producer and of a group member. One properties file may configure both.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientSettings {
    pub(super) producer: ProducerConfig,
    pub(super) member: GroupConfig,
    /// Whether a setting was given that only producers have. The user then needs the permission to
    /// write.
    pub(super) has_producer_setting: bool,
    pub(super) has_consumer_setting: bool,
}

impl ClientSettings {
    pub(super) fn new(client: ClientConfig) -> Self {
        let mut settings = Self::default();
        settings.member.consumer.client = client.clone();
        settings.producer.client = client;
        settings
    }
}

impl SetByName for ClientSettings {
    fn set_by_name(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        use ConfigError::OfOtherClients;

        // A setting that admin clients have too, such as `retries`, does not show that the
        // application produces or consumes.
        let is_admin_setting = AdminConfig::default().set(key, value).is_ok();
        match (self.producer.set(key, value), self.member.set(key, value)) {
            (Ok(()), Ok(())) => {}
            (Ok(()), Err(OfOtherClients { .. })) => self.has_producer_setting |= !is_admin_setting,
            (Err(OfOtherClients { .. }), Ok(())) => self.has_consumer_setting |= !is_admin_setting,
            _ if is_admin_setting => {}
            // Prefer an error about the value to the error that the setting belongs to other
            // clients.
            (Err(OfOtherClients { .. }) | Ok(()), Err(error)) | (Err(error), _) => {
                return Err(error);
            }
        }
        Ok(())
    }

    fn client(&self) -> &ClientConfig {
        &self.producer.client
    }

    fn derive_defaults(&mut self, names: &[String]) {
        self.producer.derive_defaults(names);
    }
}
