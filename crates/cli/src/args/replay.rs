//! The arguments of `milena replay`.

use clap::Args;

use super::Properties;

/// Send dead letters back to their original topic and partition
///
/// Each record keeps its key, its value and its own headers. It loses the `__dlq.errors.*` headers,
/// and gets a new timestamp. All groups that read the original topic get it again, after the newer
/// records of its key.
///
/// The command replays the dead letters that exist when it starts, and commits its progress for a
/// group. So a second run replays only newer ones. After an error or Ctrl-C, the next run can
/// repeat the last records. Do not run it twice at the same time.
#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// The dead-letter topic of a processor
    #[arg(value_name = "TOPIC")]
    pub(crate) topic: String,
    /// The group that stores the progress.
    ///
    /// A new group replays all dead letters again
    #[arg(short, long, value_name = "GROUP", default_value = "milena-replay")]
    pub(crate) group: String,
    #[command(flatten)]
    pub(crate) properties: Properties,
}
