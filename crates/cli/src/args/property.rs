//! `-X key=value`.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Args, Command};
use milena::properties::{ClientKind, clients_of};

use crate::in_one_line;
use crate::settings::{Property, resolve};

/// The option `-X`, which may be repeated.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Properties {
    /// A client setting with its Kafka name, such as -X linger.ms=20. May be repeated; the last value wins. Other users can see
    /// command-line arguments, so pass secrets by reference: -X 'sasl.password=${env:NAME}', or ${file:PATH}
    #[arg(short = 'X', long = "property", value_name = "KEY=VALUE", value_parser = SettingParser(client_setting))]
    pub(crate) properties: Vec<Property>,
}

impl Properties {
    /// Returns the settings for one of several clients. This includes unknown settings, so that the client refuses them.
    pub(crate) fn of(&self, kind: ClientKind) -> Vec<Property> {
        let is_for_it =
            |setting: &&Property| clients_of(&setting.key).ok().is_none_or(|kinds| kinds.contains(&kind));
        self.properties
            .iter()
            .filter(|setting| !setting.is_for_registry())
            .filter(is_for_it)
            .cloned()
            .collect()
    }
}

/// Unlike clap's own parsers, this one does not repeat the argument in its errors. It may be a secret.
#[derive(Clone)]
pub(super) struct SettingParser(pub(super) fn(&str) -> Result<Property, String>);

impl TypedValueParser for SettingParser {
    type Value = Property;

    fn parse_ref(&self, command: &Command, _: Option<&Arg>, text: &OsStr) -> Result<Property, clap::Error> {
        self.0(&text.to_string_lossy()).map_err(|reason| {
            clap::Error::raw(ErrorKind::InvalidValue, format!("invalid -X: {reason}\n")).with_cmd(command)
        })
    }
}

/// Parses a client setting. Brokers must be given with `-b`, because messages refer to it, and the command would start a broker without it.
fn client_setting(text: &str) -> Result<Property, String> {
    let property = setting(text)?;
    if property.key == "bootstrap.servers" {
        return Err(format!("specify the brokers with -b: `-b {}`", property.value));
    }
    Ok(property)
}

/// Parses a setting, and resolves the references to secrets in its value.
pub(super) fn setting(text: &str) -> Result<Property, String> {
    let property: Property = text.parse()?;
    let value = resolve(&property.value).map_err(|error| in_one_line(&error))?;
    Ok(Property { key: property.key.clone(), value })
}
