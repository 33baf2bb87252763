//! Decides whether a command may fall back to the embedded broker (behaviour command_30).
//!
//! The embedded broker accepts everything, so a command that reaches it by mistake succeeds, and
//! its records seem lost. The rule is that a user who has tried to name a cluster never gets
//! another one. Any sign of such an attempt is an error, until `-b` settles the question.

use std::env;

use milena::properties::clients_of;

use super::Global;
use crate::settings::{is_security_setting, resembles_bootstrap};

const VARIABLE: &str = "MILENA_BOOTSTRAP";
const OR_EMBEDDED: &str = "or choose the embedded broker with --data DIR";

impl Global {
    /// Checks that the command will use the cluster that the user means.
    ///
    /// # Errors
    /// The user has tried to name a cluster, but the command would use another one. The text says
    /// what to change.
    pub(crate) fn check_cluster_choice(&self) -> Result<(), String> {
        if self.is_bootstrap_explicit {
            return Ok(());
        }

        // The file overrides both the variable and --data, so neither of them may stand in for its
        // brokers.
        if let Some(path) = &self.config_file {
            let file = path.display();
            match (self.settings.bootstrap.as_deref(), &self.settings.misspelt_bootstrap) {
                (Some(list), _) if list.trim().is_empty() => {
                    return Err(format!(
                        "bootstrap.servers in {file} is empty: list the brokers there, or add -b \
                         HOST:PORT"
                    ));
                }
                (None, Some(entry)) => {
                    return Err(format!(
                        "{file} has no bootstrap.servers: rename {entry} to bootstrap.servers, or \
                         add -b HOST:PORT"
                    ));
                }
                _ if self.settings.is_unintelligible() => {
                    return Err(format!(
                        "{file} has no bootstrap.servers, and no other setting: it must be a \
                         properties file in UTF-8, with lines such as bootstrap.servers=HOST:PORT"
                    ));
                }
                _ => {}
            }
        }

        if self.bootstrap().is_some() || self.is_data_explicit {
            return Ok(());
        }
        self.sign_of_another_cluster().map_or(Ok(()), Err)
    }

    /// Returns why a command without brokers is probably not meant for the embedded broker.
    fn sign_of_another_cluster(&self) -> Option<String> {
        // Kafka's tools take such a file together with --bootstrap-server.
        if let Some(path) = &self.config_file {
            return Some(format!(
                "{} has no bootstrap.servers: add -b HOST:PORT, {OR_EMBEDDED}",
                path.display()
            ));
        }

        // A script usually sets the variable to the result of a lookup, which has failed.
        if self.bootstrap.is_some() {
            return Some(format!(
                "{VARIABLE} is empty: set it to the brokers, add -b HOST:PORT, {OR_EMBEDDED}"
            ));
        }

        for (name, value) in env::vars_os() {
            let name = name.to_string_lossy();
            if let Some(advice) = advice_for_variable(&name, &value.to_string_lossy()) {
                return Some(format!("{name} has no effect: {advice}, {OR_EMBEDDED}"));
            }
        }

        // A broker that the user has started can have TLS and logins, but one that the command
        // starts has neither. An unknown setting is left to the client, whose error says more.
        let key = self
            .client_setting_keys
            .iter()
            .find(|key| is_security_setting(key) && clients_of(key).is_ok())?;
        if milena_broker::discovery::running(&self.data).is_some() {
            return None;
        }
        Some(format!("-X {key} is for an existing cluster: add -b HOST:PORT, {OR_EMBEDDED}"))
    }
}

/// Returns what to do instead, if a user has probably guessed the name of this environment variable
/// in order to name a cluster.
///
/// Not every unknown variable counts, because Kubernetes sets `MILENA_PORT` and several others for
/// a service called `milena`.
fn advice_for_variable(name: &str, value: &str) -> Option<String> {
    let upper_case = name.to_ascii_uppercase();
    let rename = || format!("rename {name} to {VARIABLE}");

    match upper_case.strip_prefix("MILENA_")? {
        // The container image takes the number of its brokers from this variable.
        "BROKERS" if value.bytes().all(|byte| byte.is_ascii_digit()) => None,
        "BROKERS" | "BROKER" | "SERVERS" | "SERVER" | "HOST" | "URL" => Some(rename()),
        "CONFIG" | "CONFIG_FILE" => Some("add -F FILE".to_owned()),
        "SCHEMA_REGISTRY" | "SCHEMA_REGISTRY_URL" => {
            Some("add -b HOST:PORT and --schema-registry URL".to_owned())
        }
        rest => resembles_bootstrap(rest).then(rename),
    }
}
