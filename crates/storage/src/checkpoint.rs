//! The checkpoint files of a log directory, in Kafka's formats. After a crash, a file has either
//! its old or its new content.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

use milena_protocol::Uuid;
use milena_settings::properties;

use crate::TopicPartition;
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{FileSystem, read_file, write_file_atomically};

/// Recovery points: all records before them are on disk.
pub const RECOVERY_POINT_FILE: &str = "recovery-point-offset-checkpoint";
/// High watermarks.
pub const HIGH_WATERMARK_FILE: &str = "replication-offset-checkpoint";
/// Log start offsets that DeleteRecords moved past the start of the first segment.
pub const LOG_START_OFFSET_FILE: &str = "log-start-offset-checkpoint";
/// Offsets up to which each log is compacted.
pub const CLEANER_OFFSET_FILE: &str = "cleaner-offset-checkpoint";
/// Exists if the broker closed its logs properly. Removed when they are opened.
pub const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";
/// The cluster and the node that a directory belongs to.
pub const META_PROPERTIES_FILE: &str = "meta.properties";
/// The topic id of a log.
pub const PARTITION_METADATA_FILE: &str = "partition.metadata";

/// Enough for a million partitions with long names. A larger file is not a checkpoint.
const MAX_FILE_BYTES: usize = 256 * 1024 * 1024;

/// Writes an offset checkpoint (Kafka: `OffsetCheckpointFile`).
///
/// Format: the version 0, the number of entries, then one line `topic partition offset` for each.
///
/// # Errors
/// If the file system fails.
pub fn write_offsets(
    fs: &dyn FileSystem,
    path: &Path,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<()> {
    let mut text = format!("0\n{}\n", offsets.len());
    for (TopicPartition { topic, partition }, offset) in offsets {
        let _ = writeln!(text, "{topic} {partition} {offset}");
    }
    write_file_atomically(fs, path, text.as_bytes()).at(path)
}

/// Reads an offset checkpoint. A missing file means no offsets.
///
/// # Errors
/// If the file is corrupt or the file system fails.
pub fn read_offsets(fs: &dyn FileSystem, path: &Path) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut offsets = BTreeMap::new();
    for line in read_checkpoint(fs, path)? {
        let mut words = line.split_whitespace();
        let topic = words.next().map(str::to_owned);
        let partition = words.next().and_then(|word| word.parse().ok());
        let offset = words.next().and_then(|word| word.parse().ok());

        match (topic, partition, offset, words.next()) {
            (Some(topic), Some(partition), Some(offset), None) => {
                offsets.insert(TopicPartition::new(topic, partition), offset);
            }
            _ => {
                return Err(StorageError::corrupt(
                    path,
                    format!("invalid line {line:?}: expected `topic partition offset`"),
                ));
            }
        }
    }
    Ok(offsets)
}

/// Returns the entries of a checkpoint file: the lines after the version, which must be 0, and the
/// entry count, which must match.
pub(crate) fn read_checkpoint(fs: &dyn FileSystem, path: &Path) -> Result<Vec<String>> {
    let Some(text) = read_text(fs, path)? else { return Ok(Vec::new()) };
    let mut lines = text.lines();
    if lines.next().map(str::trim) != Some("0") {
        return Err(StorageError::corrupt(path, "unsupported version: the first line must be 0"));
    }

    let expected: usize =
        lines.next().and_then(|line| line.trim().parse().ok()).ok_or_else(|| {
            StorageError::corrupt(path, "the second line must be the number of entries")
        })?;

    let lines: Vec<_> = lines.filter(|line| !line.trim().is_empty()).map(str::to_owned).collect();
    if lines.len() == expected {
        Ok(lines)
    } else {
        Err(StorageError::corrupt(
            path,
            format!("expected {expected} entries, found {}", lines.len()),
        ))
    }
}

/// Reads a text file. `None` if it does not exist.
pub(crate) fn read_text(fs: &dyn FileSystem, path: &Path) -> Result<Option<String>> {
    let bytes = match read_file(fs, path, MAX_FILE_BYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.at(path)?,
    };
    let text = String::from_utf8(bytes.to_vec())
        .map_err(|_| StorageError::corrupt(path, "not valid UTF-8"))?;
    Ok(Some(text))
}

/// The content of the clean shutdown file: Kafka's line of JSON, then one line
/// `topic partition size aborted_transactions` for each log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct CleanShutdown {
    pub(crate) broker_epoch: Option<i64>,
    pub(crate) logs: BTreeMap<TopicPartition, ClosedLog>,
}

/// What a log contained at a clean shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClosedLog {
    /// Size of all segments in bytes.
    pub size: u64,
    /// Number of entries in all transaction indexes.
    pub aborted_transactions: usize,
}

impl CleanShutdown {
    const BEFORE_EPOCH: &str = r#"{"version":0,"brokerEpoch":"#;

    /// Ignores invalid lines. A log whose line is missing then counts as unverified.
    pub(crate) fn parse(text: &str) -> Self {
        let mut lines = text.lines();
        let epoch = lines.next().and_then(|line| {
            line.strip_prefix(Self::BEFORE_EPOCH)?.strip_suffix('}')?.parse().ok()
        });

        let log = |line: &str| {
            let mut words = line.split(' ');
            let name = TopicPartition::new(words.next()?, words.next()?.parse().ok()?);
            let size = words.next()?.parse().ok()?;
            let aborted_transactions = words.next()?.parse().ok()?;
            Some((name, ClosedLog { size, aborted_transactions }))
        };

        Self {
            broker_epoch: epoch.filter(|epoch| *epoch >= 0),
            logs: lines.filter_map(log).collect(),
        }
    }

    pub(crate) fn to_text(&self) -> String {
        let mut text = format!("{}{}}}\n", Self::BEFORE_EPOCH, self.broker_epoch.unwrap_or(-1));
        for (TopicPartition { topic, partition }, log) in &self.logs {
            let _ = writeln!(text, "{topic} {partition} {} {}", log.size, log.aborted_transactions);
        }
        text
    }
}

/// `meta.properties`: the cluster and the node that a log directory belongs to (KIP-631; version
/// 1).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaProperties {
    /// The cluster's id.
    pub cluster_id: String,
    /// The broker's id.
    pub node_id: i32,
    /// The directory's id (KIP-858).
    pub directory_id: Uuid,
}

impl MetaProperties {
    /// Reads the file. `None` if it does not exist.
    ///
    /// # Errors
    /// [`StorageError::CorruptFile`] with the name of the invalid property,
    /// [`StorageError::InvalidState`] for an unknown version, or an error of the file system.
    pub fn read(fs: &dyn FileSystem, path: &Path) -> Result<Option<Self>> {
        let Some(text) = read_text(fs, path)? else { return Ok(None) };
        let properties = properties::parse(&text)
            .map_err(|error| StorageError::corrupt(path, error.to_string()))?;

        let get = |key: &str| {
            properties.iter().rfind(|(name, _)| name == key).map(|(_, value)| value.trim())
        };
        let corrupt =
            |key: &str| StorageError::corrupt(path, format!("{key} is missing or invalid"));

        if let Some(version) = get("version")
            && !["0", "1"].contains(&version)
        {
            let reason = format!("unsupported version {version}: use a newer version of Milena");
            return Err(StorageError::InvalidState(format!("{}: {reason}", path.display())));
        }

        Ok(Some(Self {
            cluster_id: get("cluster.id").ok_or_else(|| corrupt("cluster.id"))?.to_owned(),
            // Version 0 of the file calls it `broker.id`.
            node_id: get("node.id")
                .or_else(|| get("broker.id"))
                .and_then(|id| id.parse().ok())
                .ok_or_else(|| corrupt("node.id"))?,
            directory_id: match get("directory.id") {
                Some(id) => id.parse().map_err(|_| corrupt("directory.id"))?,
                None => Uuid::ZERO,
            },
        }))
    }

    /// Writes the file.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn write(&self, fs: &dyn FileSystem, path: &Path) -> Result<()> {
        let Self { cluster_id, node_id, directory_id } = self;
        let text = format!(
            "#\nversion=1\ncluster.id={cluster_id}\nnode.id={node_id}\n\
             directory.id={directory_id}\n"
        );
        write_file_atomically(fs, path, text.as_bytes()).at(path)
    }
}

/// Reads the topic id of a log from `partition.metadata` (KIP-516). `None` if the file does not
/// exist.
///
/// # Errors
/// If the file is corrupt or the file system fails.
pub fn read_partition_metadata(fs: &dyn FileSystem, path: &Path) -> Result<Option<Uuid>> {
    let Some(text) = read_text(fs, path)? else { return Ok(None) };
    let properties: BTreeMap<_, _> =
        text.lines().filter_map(|line| line.split_once(": ")).collect();
    if properties.get("version").map(|version| version.trim()) != Some("0") {
        return Err(StorageError::corrupt(path, "unsupported version: expected 0"));
    }

    let id = properties.get("topic_id").and_then(|id| id.trim().parse().ok());
    id.map(Some).ok_or_else(|| StorageError::corrupt(path, "topic_id is missing or invalid"))
}

/// Writes the topic id of a log to `partition.metadata`.
///
/// # Errors
/// If the file system fails.
pub fn write_partition_metadata(fs: &dyn FileSystem, path: &Path, topic_id: Uuid) -> Result<()> {
    write_file_atomically(fs, path, partition_metadata(topic_id).as_bytes()).at(path)
}

/// The content of `partition.metadata`.
pub(crate) fn partition_metadata(topic_id: Uuid) -> String {
    format!("version: 0\ntopic_id: {topic_id}\n")
}
