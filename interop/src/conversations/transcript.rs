//! [`Conversation`] and [`Transcript`], and their form as text.
//!
//! ```text
//! conversation classic-groups 1
//! > a@1 Heartbeat 4 {"generation_id":"$generation+1","group_id":"~group","member_id":"$member"}
//! < {"error_code":"UNKNOWN_MEMBER_ID"}
//! ```
//!
//! The first line has the family and the number of brokers. Each request has its client, its
//! destination, its API and its version. Fields that have their default are left out.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result, bail};
use milena_protocol::ApiKey;
use serde_json::Value;

/// One request of a conversation.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// Each client has its own connections and variables. The client `u` needs ACLs, and all others
    /// are super users.
    pub(super) client: String,
    /// The id of a broker, or `group`, `not-group`, `txn` or `not-txn` for a coordinator or for
    /// another broker.
    pub(super) destination: String,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    /// May contain variables, and `~` for the prefix that makes a name unique.
    pub(super) request: Value,
}

/// Requests about one topic, group or transaction.
#[derive(Debug, Clone, PartialEq)]
pub struct Conversation {
    /// The name of its family in `stories.txt`.
    pub family: String,
    /// The number of brokers that it needs.
    pub brokers: usize,
    /// The requests.
    pub steps: Vec<Step>,
}

/// A conversation with the responses of one cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Transcript {
    /// The requests.
    pub conversation: Conversation,
    pub(super) responses: Vec<Value>,
}

impl Transcript {
    /// Reads transcripts that were printed one after the other. Lines that start with `#` are
    /// comments.
    ///
    /// # Errors
    /// A line is invalid.
    pub fn parse_all(text: &str) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            Self::parse_line(line, &mut all).with_context(|| format!("invalid line `{line}`"))?;
        }
        Ok(all)
    }

    fn parse_line(line: &str, all: &mut Vec<Self>) -> Result<()> {
        match (&Vec::from_iter(line.splitn(6, [' ', '@']))[..], all.last_mut()) {
            (&["conversation", family, brokers], _) => {
                let conversation = Conversation {
                    family: family.to_owned(),
                    brokers: brokers.parse()?,
                    steps: Vec::new(),
                };
                all.push(Self { conversation, responses: Vec::new() });
            }
            (&[">", client, destination, api, version, request], Some(last)) => {
                last.conversation.steps.push(Step {
                    client: client.to_owned(),
                    destination: destination.to_owned(),
                    api: parse_api(api)?,
                    version: version.parse()?,
                    request: serde_json::from_str(request)?,
                });
            }
            (["<", ..], Some(last)) => last.responses.push(serde_json::from_str(&line[1..])?),
            _ => bail!("expected a conversation, a request or a response"),
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, destination, api, version, request } = self;
        write!(f, "{client}@{destination} {} {version} {request}", api.name())
    }
}

impl fmt::Display for Transcript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "conversation {} {}", self.conversation.family, self.conversation.brokers)?;
        for (step, response) in self.conversation.steps.iter().zip(&self.responses) {
            writeln!(f, "> {step}\n< {response}")?;
        }
        Ok(())
    }
}

pub(super) fn parse_api(name: &str) -> Result<ApiKey> {
    ApiKey::ALL
        .iter()
        .copied()
        .find(|api| api.name() == name)
        .with_context(|| format!("unknown API {name}"))
}

/// Reads a file of `interop/conversations/`.
///
/// # Errors
/// The file cannot be read.
pub fn read_data(name: &str) -> Result<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("conversations").join(name);
    std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}

/// Returns the entries of a data file without its comments. An indented line continues the entry
/// before it.
pub(super) fn read_entries(name: &str) -> Result<Vec<String>> {
    let text = read_data(name)?.replace("\n    ", " ");
    Ok(text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(str::to_owned)
        .collect())
}
