use clap::{ArgGroup, Args, Subcommand};
use milena::admin::QuotaEntity;

use super::Properties;
use super::acls::required;

const DETAILS: &str = "Quotas, which apply per broker:
  producer_byte_rate, consumer_byte_rate   bytes per second
  request_percentage                       percent of the time of one thread
  controller_mutation_rate                 created and deleted partitions per second
  connection_creation_rate                 new connections per second; only with --ip or --ip-defaults

Examples:
  milena quotas set --user alice producer_byte_rate=1e6
  milena quotas set --client-defaults consumer_byte_rate=500000
  milena quotas remove --user alice producer_byte_rate";

/// List, set and remove the quotas of users, client ids and addresses
#[derive(Debug, Args)]
#[command(after_help = DETAILS, args_conflicts_with_subcommands = true)]
pub(crate) struct QuotasArgs {
    #[command(subcommand)]
    command: Option<QuotasCommand>,
    #[command(flatten)]
    list: ListQuotasArgs,
}

impl QuotasArgs {
    pub(crate) fn into_command(self) -> QuotasCommand {
        self.command.unwrap_or(QuotasCommand::List(self.list))
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum QuotasCommand {
    /// List all quotas, or those of a user, a client id or an address. This is the default
    List(ListQuotasArgs),
    /// Set quotas
    #[command(after_help = DETAILS, group = required_entity())]
    Set {
        #[command(flatten)]
        clients: QuotaClients,
        /// The quotas to set
        #[arg(value_name = "QUOTA=RATE", required = true, value_parser = quota)]
        quotas: Vec<(String, f64)>,
    },
    /// Remove quotas
    #[command(after_help = DETAILS, group = required_entity())]
    Remove {
        #[command(flatten)]
        clients: QuotaClients,
        /// The quotas to remove
        #[arg(value_name = "QUOTA", required = true)]
        keys: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ListQuotasArgs {
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) clients: QuotaClients,
}

#[derive(Debug, Args)]
pub(crate) struct QuotaClients {
    /// A user, by its name without User:
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The default quota, for each user that has none of its own
    #[arg(long, conflicts_with = "user")]
    user_defaults: bool,
    /// A client id. Can be combined with a user
    #[arg(long, alias = "client-id", value_name = "ID")]
    client: Option<String>,
    /// The default quota, for each client id that has none of its own
    #[arg(long, conflicts_with = "client")]
    client_defaults: bool,
    /// An IP address
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// The default quota, for each address that has none of its own
    #[arg(long, conflicts_with = "ip")]
    ip_defaults: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

impl QuotaClients {
    pub(crate) fn entity(&self) -> QuotaEntity {
        let mut entity = QuotaEntity::new();
        if self.user.is_some() || self.user_defaults {
            entity = entity.user(self.user.as_deref());
        }
        if self.client.is_some() || self.client_defaults {
            entity = entity.client_id(self.client.as_deref());
        }
        if self.ip.is_some() || self.ip_defaults {
            entity = entity.ip(self.ip.as_deref());
        }
        entity
    }
}

fn required_entity() -> ArgGroup {
    required("entity", &["user", "user_defaults", "client", "client_defaults", "ip", "ip_defaults"])
}

fn quota(text: &str) -> Result<(String, f64), &'static str> {
    const EXPECTED: &str =
        "expected a quota and a number greater than 0, such as producer_byte_rate=1000000";

    let (key, rate) = text.split_once('=').ok_or(EXPECTED)?;
    match rate.parse::<f64>() {
        Ok(rate) if rate.is_finite() && rate > 0.0 => Ok((key.to_owned(), rate)),
        _ => Err(EXPECTED),
    }
}
