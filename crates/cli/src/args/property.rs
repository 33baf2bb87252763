//! `-X key=value`.

use std::ffi::OsStr;

use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use clap::{Arg, Args, Command};
use milena::properties::{ClientKind, clients_of};
use milena_protocol::HostPort;

use crate::in_one_line;
use crate::settings::{Property, is_misspelt_bootstrap, resolve};

/// The option `-X`, which may be repeated.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Properties {
    /// A client setting with its Kafka name, such as -X linger.ms=20. May be repeated; the last
    /// value wins. Other users can see command-line arguments, so pass secrets by reference: -X
    /// 'sasl.password=${env:NAME}', or ${file:PATH}
    #[arg(help = "A client setting, such as linger.ms=20", long_help)]
    #[arg(
        short = 'X',
        long = "property",
        value_name = "KEY=VALUE",
        value_parser = SettingParser(client_setting)
    )]
    pub(crate) properties: Vec<Property>,
}

impl Properties {
    /// Returns the settings for one of several clients. This includes unknown settings, so that the
    /// client refuses them.
    pub(crate) fn of(&self, kind: ClientKind) -> Vec<Property> {
        let is_for_it = |setting: &&Property| match clients_of(&setting.key) {
            Ok(kinds) => kinds.contains(&kind),
            Err(_) => true,
        };

        self.properties
            .iter()
            .filter(|setting| !setting.is_for_registry())
            .filter(is_for_it)
            .cloned()
            .collect()
    }
}

/// Unlike clap's own parsers, this one does not repeat the argument in its errors. It may be a
/// secret.
#[derive(Clone)]
pub(crate) struct SettingParser(pub(super) fn(&str) -> Result<Property, String>);

impl TypedValueParser for SettingParser {
    type Value = Property;

    fn parse_ref(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        text: &OsStr,
    ) -> Result<Property, clap::Error> {
        let name = match argument.map(|argument| (argument.get_short(), argument.get_long())) {
            Some((Some(short), _)) => format!("-{short}"),
            Some((None, Some(long))) => format!("--{long}"),
            _ => "setting".to_owned(),
        };

        self.0(&text.to_string_lossy()).map_err(|reason| {
            clap::Error::raw(ErrorKind::InvalidValue, format!("invalid {name}: {reason}\n"))
                .with_cmd(command)
        })
    }
}

impl ValueParserFactory for Property {
    type Parser = SettingParser;

    /// The parser of all options that name no other one.
    fn value_parser() -> SettingParser {
        SettingParser(str::parse)
    }
}

/// Parses a client setting. Brokers must be given with `-b`, because messages refer to it, and the
/// command would start a broker without it.
fn client_setting(text: &str) -> Result<Property, String> {
    let property = setting(text)?;
    if property.key == "bootstrap.servers" || is_misspelt_bootstrap(&property.key) {
        // A list that is not made of addresses may contain a password.
        let is_address =
            |entry: &str| HostPort::parse(entry.trim()).is_some() && !entry.contains('@');
        let is_valid = property.value.split(',').all(is_address);
        let example = if is_valid { &property.value } else { "HOST:PORT" };
        return Err(format!("specify the brokers with -b: `-b {example}`"));
    }
    Ok(property)
}

/// Parses a setting, and resolves the references to secrets in its value.
pub(super) fn setting(text: &str) -> Result<Property, String> {
    let property: Property = text.parse()?;
    let value = resolve(&property.value).map_err(|error| in_one_line(&error))?;
    Ok(Property { key: property.key.clone(), value })
}
