use std::path::{Path, PathBuf};

use clap::Args;
use milena::TopicPartition;

use super::{Global, Properties};
use crate::settings::SettingsFile;
use crate::usage_error;

const EXAMPLES: &str = "\
Examples:
  milena mirror --from ./.milena --to kafka1:9092 -t orders refunds --groups      from the embedded broker to a real cluster
  milena mirror --from-config prod.properties --to ./copy -t orders               from a cluster with a login into a directory
  milena mirror --from a:9092 --to b:9092 -t orders --groups billing -X compression.type=zstd";

/// Copy topics, and the offsets of groups, to another cluster
///
/// Copies the committed records that exist at the start, with keys, headers, timestamps and partitions. A missing topic is created with the
/// partitions, retention, compaction and size limit of the source.
///
/// Run the command again to copy newer records, or after it was stopped or killed. It continues at its checkpoints in the target, and compares
/// the records that the target holds after them. So no other program, and no second mirror, may write to these topics in the target. A
/// record that the target refuses ends the command, and the next run starts with that record.
///
/// Checkpoints are offsets of a group, and expire with offsets.retention.minutes of the target (7 days). Without them, the command compares
/// all records. If that does not show where to continue, it copies nothing, and asks for --continue-at. For a compacted topic, it warns of
/// keys whose tombstones have expired between two runs.
///
/// A side that is not named is the cluster of -b, -F or --data. -X applies to both sides.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MirrorArgs {
    /// The source: a bootstrap list, or the data directory of an embedded cluster
    #[arg(long, value_name = "HOST:PORT,…|DIR")]
    from: Option<String>,
    /// The properties file for the source, like -F
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// The target: a bootstrap list, or the data directory of an embedded cluster
    #[arg(long, value_name = "HOST:PORT,…|DIR", required_unless_present_any = ["from", "from_config", "to_config"])]
    to: Option<String>,
    /// The properties file for the target, like -F
    #[arg(long, value_name = "FILE")]
    to_config: Option<PathBuf>,
    /// The topics
    #[arg(short, long = "topic", value_name = "TOPIC", num_args = 1.., value_delimiter = ',', required = true)]
    pub(crate) topics: Vec<String>,
    /// Translate the offsets of these groups, or without GROUP of all groups. An offset in the target never moves back
    #[arg(short, long, value_name = "GROUP", num_args = 0.., value_delimiter = ',')]
    pub(crate) groups: Option<Vec<String>>,
    /// The group in the target whose offsets are the checkpoints
    #[arg(long, value_name = "GROUP", default_value = "milena-mirror")]
    pub(crate) checkpoint_group: String,
    /// If the command cannot know where a partition continues, append the records from this offset of the source
    #[arg(long, value_name = "TOPIC-PARTITION=OFFSET", value_delimiter = ',', value_parser = partition_offset)]
    continue_at: Vec<(TopicPartition, i64)>,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

impl MirrorArgs {
    /// Returns the offset of `--continue-at` for a partition.
    pub(crate) fn continue_at(&self, id: &TopicPartition) -> Option<i64> {
        self.continue_at.iter().rfind(|(named, _)| named == id).map(|(_, offset)| *offset)
    }

    /// Returns the options of the source and of the target.
    ///
    /// # Errors
    /// A side is invalid, or its file cannot be read.
    pub(crate) fn sides(&self, global: &Global) -> anyhow::Result<(Global, Global)> {
        let source = side(global, "--from", self.from.as_deref(), self.from_config.as_deref())?;
        let target = side(global, "--to", self.to.as_deref(), self.to_config.as_deref())?;
        // Guessing the side could send a password to the wrong cluster.
        if global.config_file.is_some() && source.is_some() && target.is_some() {
            return Err(usage_error(
                "-F does not say which side it is for: use --from-config and --to-config",
            ));
        }
        Ok((source.unwrap_or_else(|| global.clone()), target.unwrap_or_else(|| global.clone())))
    }
}

fn partition_offset(text: &str) -> Result<(TopicPartition, i64), &'static str> {
    let parse = || {
        let (id, offset) = text.split_once('=')?;
        let (topic, partition) = id.rsplit_once('-')?;
        Some((TopicPartition::new(topic, partition.parse().ok()?), offset.parse().ok()?))
    };
    parse().ok_or("expected TOPIC-PARTITION=OFFSET, such as orders-0=1500")
}

/// Returns `None` if the command line does not name this side.
fn side(
    global: &Global,
    option: &str,
    place: Option<&str>,
    file: Option<&Path>,
) -> anyhow::Result<Option<Global>> {
    let mut side = Global {
        bootstrap: None,
        is_bootstrap_explicit: place.is_some(),
        config_file: file.map(Path::to_owned),
        settings: SettingsFile::default(),
        ..global.clone()
    };
    let has_port = |place: &str| place.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    match place {
        Some(list) if has_port(list) => side.bootstrap = Some(list.to_owned()),
        Some(dir) if dir.contains(std::path::is_separator) || Path::new(dir).is_dir() => {
            side.data = dir.into();
        }
        Some(other) => {
            return Err(usage_error(format!(
                "{option} {other}: expected HOST:PORT, or a directory such as ./{other}"
            )));
        }
        None if file.is_none() => return Ok(None),
        None => {}
    }
    // Only now, or this side would get the login of the directory of --data.
    side.read_settings()?;
    if place.is_none() && side.bootstrap().is_none() {
        return Err(usage_error(format!(
            "the file of {option}-config has no bootstrap.servers: add {option} HOST:PORT"
        )));
    }
    Ok(Some(side))
}
