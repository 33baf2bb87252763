//! Changes the dynamic settings of brokers, and applies those of this broker's listeners.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::context::BrokerContext;
use crate::BrokerError;
use crate::configs::{
    BrokerConfig, DynamicSettings, SettingResource, SettingScope, split_listener_prefix,
};
use crate::control_plane::controller::{
    ConfigChange, ControllerError, apply_config_changes, refuse,
};
use crate::network::{ListenerSecurity, SharedListenerSecurity};

impl BrokerContext {
    /// Applies the saved TLS and SASL settings to the listeners, before they accept connections.
    /// Blocking.
    pub(crate) fn attach_listeners(
        &self,
        listeners: BTreeMap<String, SharedListenerSecurity>,
    ) -> Result<(), BrokerError> {
        let mut saved = self.configs.load().settings.of_broker(self.config.node_id);
        saved.retain(|name, _| {
            listener_of(name).is_some_and(|listener| listeners.contains_key(&listener))
        });

        for name in saved.keys().filter_map(|name| listener_of(name)).collect::<BTreeSet<_>>() {
            listeners[&name].store(open_listener(&self.config.with_dynamic(&saved)?, &name)?);
        }

        *self.listener_security.lock() = listeners;
        Ok(())
    }

    /// Changes the settings of this broker, or with `None` the defaults of all brokers. Blocking.
    ///
    /// If a change refers to a listener, that listener reloads its files, even if the value stays
    /// the same. This is how a certificate is renewed.
    pub(crate) fn alter_broker_settings(
        &self,
        broker: Option<i32>,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), ControllerError> {
        let listeners = self.listener_security.lock();
        let changed_listeners: BTreeSet<_> =
            changes.iter().filter_map(|change| listener_of(&change.name)).collect();
        if broker.is_none() && !changed_listeners.is_empty() {
            return refuse(
                ErrorCode::INVALID_REQUEST,
                "The settings of a listener belong to one broker: name its id.",
            );
        }

        // First try the changes on a copy of the settings, and read the listeners' files. This
        // happens before the registry is locked, because heartbeats wait for that lock.
        let next =
            self.edit_settings(&mut self.configs.load().settings.clone(), broker, changes)?;
        let mut opened = Vec::new();
        for (name, security) in
            listeners.iter().filter(|(name, _)| changed_listeners.contains(*name))
        {
            opened.push((security, open_listener(&next, name).map_err(invalid_request)?));
        }

        if !validate_only {
            let saved = self
                .registry
                .alter_settings(|settings| self.edit_settings(settings, broker, changes));
            // The outer error comes from the registry, the inner one from the validation.
            let edited = saved.or_else(|error| {
                refuse(ErrorCode::KAFKA_STORAGE_ERROR, format!("Cannot save the settings: {error}"))
            })?;
            edited?;

            for (security, next) in opened {
                security.store(next);
            }
        }
        Ok(())
    }

    /// Returns the configuration that results for this broker. Changes `settings` only if the
    /// result is valid.
    fn edit_settings(
        &self,
        settings: &mut DynamicSettings,
        broker: Option<i32>,
        changes: &[ConfigChange],
    ) -> Result<BrokerConfig, ControllerError> {
        let resource = SettingResource::Broker(broker);
        let effective = |settings: &DynamicSettings| {
            self.config.with_dynamic(&settings.of_broker(self.config.node_id))
        };

        let values = apply_config_changes(
            settings.of(&resource).clone(),
            changes.to_vec(),
            |name| match name {
                "log.cleanup.policy" => self.config.get(name),
                _ => SettingScope::Broker.default_list(name),
            },
        )?;

        // A default must be valid even if this broker overrides it.
        self.config.with_dynamic(&values).map_err(invalid_request)?;
        let mut edited = settings.clone();
        edited.replace(resource, values);
        let next = effective(&edited).map_err(invalid_request)?;
        if let Ok(current) = effective(settings) {
            current.check_thread_pools(&next).map_err(invalid_request)?;
        }

        *settings = edited;
        Ok(next)
    }
}

fn listener_of(setting: &str) -> Option<String> {
    split_listener_prefix(setting).map(|(listener, _)| listener.to_uppercase())
}

fn open_listener(config: &BrokerConfig, name: &str) -> Result<Arc<ListenerSecurity>, BrokerError> {
    let inter_broker_listener = config.inter_broker_listener_name.as_ref();
    if inter_broker_listener.is_some_and(|listener| listener.eq_ignore_ascii_case(name)) {
        return Err(BrokerError::InvalidConfig(format!(
            "listener {name} is for brokers: its settings change only with a restart"
        )));
    }

    ListenerSecurity::open(config, name).map(Arc::new)
}

fn invalid_request(error: impl std::fmt::Display) -> ControllerError {
    ControllerError { code: ErrorCode::INVALID_REQUEST, message: error.to_string() }
}
