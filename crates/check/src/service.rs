//! [`ServiceOptions`]: what the user has said about one service.

use crate::args::{CheckArgs, ComparisonArgs};

/// The options of one service, from the command line and from milena.toml. It does not implement
/// `Debug`, because they can contain passwords.
pub struct ServiceOptions {
    /// Its name in milena.toml.
    pub name: Option<String>,
    /// How the program is run, and which faults are played.
    pub args: CheckArgs,
    /// How a run is judged.
    pub comparison: ComparisonArgs,
    /// Kafka's settings for the cluster of each run.
    pub settings: ClusterSettings,
    /// The long name and the text of each option as the user has written it. The reports hide the
    /// passwords in these texts.
    pub given: Vec<(String, String)>,
}

/// Settings with their Kafka names, as keys and values.
pub struct ClusterSettings {
    /// Those of `-X`.
    pub brokers: Vec<(String, String)>,
    /// Those of `--topic-config`.
    pub topics: Vec<(String, String)>,
}
