//! The schema registry that a command uses.

use std::time::Duration;

use anyhow::Context as _;
use milena::engines::printable_name;
use milena_control::{ControlClient, ControlPort};
use milena_schemas::{ErrorKind, SchemaRegistry};
use tokio::time::timeout;

use crate::args::schemas::RegistryUrl;
use crate::args::{Global, Properties};
use crate::settings::Property;
use crate::usage_error;

pub(crate) const AUTO_REGISTER: &str = "auto.register.schemas";
const URL: &str = "schema.registry.url";
/// The prefixes of the settings that say how to reach a registry.
const CONNECTION_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];
const CONTROL_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of the registry's client: those of `-F`, then those of `-X`, then
/// `--schema-registry`.
pub(crate) struct RegistrySettings {
    settings: Vec<Property>,
    pub(crate) origin: UrlOrigin,
}

/// Where the URL of the registry comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UrlOrigin {
    None,
    CommandLine,
    File,
    Embedded,
}

impl RegistrySettings {
    pub(crate) fn new(global: &Global, properties: &Properties, url: &RegistryUrl) -> Self {
        let mut given: Vec<_> = properties
            .properties
            .iter()
            .filter(|setting| SchemaRegistry::is_setting(&setting.key))
            .cloned()
            .collect();
        given.extend(url.schema_registry.as_deref().map(|url| Property::new(URL, url)));

        let origin = if given.iter().any(|setting| setting.key == URL) {
            UrlOrigin::CommandLine
        } else if global.settings.of_registry().any(|setting| setting.key == URL) {
            UrlOrigin::File
        } else {
            UrlOrigin::None
        };

        Self { settings: global.settings.of_registry().cloned().chain(given).collect(), origin }
    }

    /// Uses the registry of a `milena broker --schema-registry` that runs on the data directory,
    /// unless the user has named a cluster or a registry, or has tried to.
    ///
    /// # Errors
    /// The cluster does not respond. Assuming that it has no registry could make `produce` write
    /// records without their schema.
    pub(crate) async fn or_embedded(mut self, global: &Global) -> anyhow::Result<Self> {
        if self.origin != UrlOrigin::None
            || self.connection_setting().is_some()
            || global.bootstrap().is_some()
            || global.check_cluster_choice().is_err()
        {
            return Ok(self);
        }

        let Ok(port) = ControlPort::find(&global.data) else { return Ok(self) };
        let connected =
            timeout(CONTROL_TIMEOUT, ControlClient::connect(&port)).await.with_context(|| {
                format!(
                    "cannot ask the cluster on {} for its schema registry",
                    global.data.display()
                )
            })?;

        // The connection fails if a killed cluster has left its file behind.
        if let Ok(control) = connected
            && let Some(url) = control.schema_registry_url()
        {
            self.settings.push(Property::new(URL, url));
            self.origin = UrlOrigin::Embedded;
        }
        Ok(self)
    }

    pub(crate) fn with(mut self, key: &str, value: &str) -> Self {
        self.settings.push(Property::new(key, value));
        self
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.settings
            .iter()
            .rfind(|setting| setting.key == key)
            .map(|setting| setting.value.as_str())
    }

    /// Returns the key of any setting for the connection to a registry. Such a setting shows that
    /// the user has a particular registry in mind.
    fn connection_setting(&self) -> Option<&str> {
        let mut keys = self.settings.iter().map(|setting| setting.key.as_str());
        keys.find(|key| CONNECTION_PREFIXES.iter().any(|prefix| key.starts_with(prefix)))
    }

    /// Returns `None` without a URL. Sends no request.
    ///
    /// # Errors
    /// A setting is invalid, or the settings are for a registry whose URL is missing. With a typo
    /// in the name of the URL, `produce` would otherwise write its records without their schema.
    pub(crate) fn client(&self) -> anyhow::Result<Option<SchemaRegistry>> {
        match (self.get(URL), self.connection_setting()) {
            (None, Some(key)) => {
                return Err(usage_error(format!(
                    "`{}` is for a schema registry, but {URL} is not set: check the spelling, or \
                     add --schema-registry URL",
                    printable_name(key)
                )));
            }
            (None | Some(""), _) => return Ok(None),
            (Some(_), _) => {}
        }

        let pairs = self.settings.iter().map(|setting| (&setting.key, &setting.value));
        SchemaRegistry::from_settings(pairs).map(Some).map_err(usage_error)
    }
}

/// Whether the registry has a version of this subject.
///
/// # Errors
/// The registry is down, or refuses the request.
pub(crate) async fn has_subject(
    registry: &SchemaRegistry,
    subject: &str,
) -> milena_schemas::Result<bool> {
    match registry.versions(subject).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        versions => Ok(!versions?.is_empty()),
    }
}
