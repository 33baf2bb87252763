use clap::{ArgGroup, Args, Subcommand};
use milena::admin::{AclOperation, ResourcePattern, ResourceType};

use super::Properties;

const EXAMPLES: &str = "\
Examples:
  milena acls add --allow-principal User:alice --producer -t orders
  milena acls add --allow-principal User:bob --consumer -t orders -g billing
  milena acls add --deny-principal 'User:*' --operation delete -t audit- --prefixed
  milena acls list -t orders
  milena acls remove --allow-principal User:alice -t orders";

/// List, add and remove ACLs, which define the permissions of users
#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum AclsCommand {
    /// List all ACLs, or those that apply to the given resources, including prefixed and wildcard
    /// ACLs
    List {
        #[command(flatten)]
        resources: AclResources,
        /// Show only the ACLs of this principal
        #[arg(long, value_name = "User:NAME", value_parser = principal)]
        principal: Option<String>,
        /// Print one JSON object per line
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        properties: Properties,
    },
    /// Add an ACL for each combination of principal, host, operation and resource
    #[command(after_help = EXAMPLES)]
    #[command(group = required("principals", &["allow_principal", "deny_principal"]))]
    #[command(group = required("operations", &["operation", "producer", "consumer"]))]
    Add(AclArgs),
    /// Remove the ACLs of exactly these resources. If you omit the principal, host or operation,
    /// any value matches
    Remove {
        #[command(flatten)]
        acls: AclArgs,
        /// Only print the ACLs that would be removed
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Args)]
#[command(group = required("resources", &["topic", "group", "transactional_id", "cluster"]))]
pub(crate) struct AclArgs {
    #[command(flatten)]
    pub(crate) resources: AclResources,
    /// Treat the resource names as prefixes
    #[arg(long)]
    pub(crate) prefixed: bool,
    /// A principal that may perform the operations, or User:* for all. May be repeated
    #[arg(help = "A principal that may perform the operations", long_help)]
    #[arg(long, value_name = "User:NAME", value_parser = principal)]
    pub(crate) allow_principal: Vec<String>,
    /// A principal that must not perform the operations, whatever other ACLs allow. May be repeated
    #[arg(help = "A principal that must not perform the operations", long_help)]
    #[arg(long, value_name = "User:NAME", value_parser = principal)]
    pub(crate) deny_principal: Vec<String>,
    /// Only for clients with this IP address or in this CIDR block. May be repeated
    #[arg(help = "Only for clients with this IP address or CIDR block", long_help)]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) host: Vec<String>,
    /// For example all, read, write, create, delete, alter, describe, describe-configs,
    /// alter-configs
    #[arg(help = "The operations, such as read, write or all", long_help)]
    #[arg(long, value_name = "OPERATION,…", value_delimiter = ',', value_parser = operation)]
    pub(crate) operation: Vec<AclOperation>,
    /// The operations of a producer: write, describe and create for topics; write and describe for
    /// transactional ids
    #[arg(help = "The operations of a producer", long_help)]
    #[arg(long, requires = "topic")]
    pub(crate) producer: bool,
    /// The operations of a consumer: read and describe for topics; read for groups
    #[arg(help = "The operations of a consumer", long_help)]
    #[arg(long, requires_all = ["topic", "group"])]
    pub(crate) consumer: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
pub(crate) struct AclResources {
    /// A topic, or * for all. May be repeated
    #[arg(short, long, value_name = "TOPIC")]
    topic: Vec<String>,
    /// A group, or * for all. May be repeated
    #[arg(short, long, value_name = "GROUP")]
    group: Vec<String>,
    /// A transactional id, or * for all. May be repeated
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
}

impl AclResources {
    pub(crate) fn patterns(&self, is_prefixed: bool) -> Vec<ResourcePattern> {
        let mut patterns: Vec<_> = self.topic.iter().map(ResourcePattern::topic).collect();
        patterns.extend(self.group.iter().map(ResourcePattern::group));
        for id in &self.transactional_id {
            patterns.push(ResourcePattern::new(ResourceType::TransactionalId, id));
        }

        if is_prefixed {
            patterns = patterns.into_iter().map(ResourcePattern::prefixed).collect();
        }

        // The cluster has a fixed name, so it is never a prefix.
        if self.cluster {
            patterns.push(ResourcePattern::cluster());
        }
        patterns
    }
}

/// At least one of these options is needed.
pub(super) fn required(name: &'static str, options: &[&'static str]) -> ArgGroup {
    ArgGroup::new(name).args(options).required(true).multiple(true)
}

fn principal(text: &str) -> Result<String, String> {
    if text.contains(':') {
        Ok(text.to_owned())
    } else {
        Err(format!("expected a type and a name, such as User:{text}"))
    }
}

/// Accepts Kafka's spellings, too: `DescribeConfigs`, `DESCRIBE_CONFIGS`.
fn operation(text: &str) -> Result<AclOperation, String> {
    let letters = |name: &str| name.to_lowercase().replace(['-', '_'], "");
    let known = AclOperation::VALUES.iter().copied();
    known.clone().find(|operation| letters(operation.name()) == letters(text)).ok_or_else(|| {
        let names: Vec<_> =
            known.map(|operation| operation.name().to_lowercase().replace('_', "-")).collect();
        format!("expected one of {}", names.join(", "))
    })
}
