//! [`TopicIdJournal`]: stores the topic ids of new logs, with one sync for all logs of a request.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use milena_protocol::Uuid;

use crate::TopicPartition;
use crate::error::{IoContext, Result};
use crate::fs::{OpenMode, SharedFileSystem, read_file, write_file_atomically};

const JOURNAL_FILE: &str = "topic-id-journal";
/// Enough for a million partitions with long names.
const MAX_FILE_BYTES: usize = 256 * 1024 * 1024;
/// Number of entries for deleted logs after which the file is rewritten.
const MAX_STALE_LINES: usize = 1_000;

/// Stores the topic id of each log before the log is created.
///
/// `partition.metadata` in the log's directory is written without a sync, so it may be empty after
/// a power cut. Without an id, the log of a deleted topic could be used for a new topic with the
/// same name.
///
/// Format: one line `topic partition id` for each log. The last line for a log wins.
#[derive(Debug)]
pub(super) struct TopicIdJournal {
    fs: SharedFileSystem,
    path: PathBuf,
    ids: BTreeMap<TopicPartition, Uuid>,
    lines: usize,
}

impl TopicIdJournal {
    /// Reads the journal of a log directory. Ignores lines that a power cut has damaged: their logs
    /// were not created yet.
    pub(super) fn open(fs: SharedFileSystem, log_dir: &Path) -> Self {
        let path = log_dir.join(JOURNAL_FILE);
        let content = read_file(&*fs, &path, MAX_FILE_BYTES).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "cannot read the topic id journal");
            }
            bytes::Bytes::new()
        });

        let text = String::from_utf8_lossy(&content);
        Self {
            fs,
            path,
            ids: text.lines().filter_map(parse).collect(),
            lines: text.lines().count(),
        }
    }

    /// The topic id of a log in this directory.
    pub(super) fn get(&self, name: &TopicPartition) -> Option<Uuid> {
        self.ids.get(name).copied()
    }

    /// Writes and syncs the topic ids of new logs.
    pub(super) fn append(&mut self, new: &[(TopicPartition, Uuid)]) -> Result<()> {
        if new.is_empty() {
            return Ok(());
        }

        let is_new = !self.fs.exists(&self.path);
        let file = self.fs.open(&self.path, OpenMode::Create).at(&self.path)?;

        // Start a new line, because an earlier failed write may have left half a line.
        let text = format!("\n{}", lines(new));
        let written =
            file.len().and_then(|end| file.write_all_at(&mut [IoSlice::new(text.as_bytes())], end));
        written.and_then(|()| file.sync_all()).at(&self.path)?;

        if is_new && let Some(dir) = self.path.parent() {
            self.fs.sync_dir(dir).at(dir)?;
        }

        self.ids.extend(new.iter().cloned());
        self.lines += new.len() + 1;
        Ok(())
    }

    /// Removes deleted logs. Rewrites the file only if there are many.
    pub(super) fn retain(&mut self, exists: impl Fn(&TopicPartition) -> bool) {
        self.ids.retain(|name, _| exists(name));
        // Each append also writes an empty line, so a live log can account for two lines.
        if self.lines <= 2 * self.ids.len() + MAX_STALE_LINES {
            return;
        }

        let kept: Vec<_> = self.ids.iter().map(|(name, id)| (name.clone(), *id)).collect();
        match write_file_atomically(&*self.fs, &self.path, lines(&kept).as_bytes()) {
            Ok(()) => self.lines = kept.len(),
            Err(error) => tracing::warn!(%error, "cannot shorten the topic id journal"),
        }
    }
}

fn lines(ids: &[(TopicPartition, Uuid)]) -> String {
    let mut text = String::new();
    for (TopicPartition { topic, partition }, id) in ids {
        let _ = writeln!(text, "{topic} {partition} {id}");
    }
    text
}

fn parse(line: &str) -> Option<(TopicPartition, Uuid)> {
    let mut words = line.split(' ');
    let topic = words.next()?;
    let partition = words.next()?.parse().ok()?;
    let id = words.next()?.parse().ok()?;
    words.next().is_none().then(|| (TopicPartition::new(topic, partition), id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::MemoryFileSystem;

    fn name(partition: i32) -> TopicPartition {
        TopicPartition::new("orders", partition)
    }

    fn id(byte: u8) -> Uuid {
        Uuid([byte; 16])
    }

    #[test]
    fn last_valid_line_of_a_log_counts() {
        let fs = MemoryFileSystem::shared();
        let open = || TopicIdJournal::open(fs.clone(), Path::new(""));
        open().append(&[(name(0), id(1)), (name(1), id(1))]).unwrap();
        open().append(&[(name(0), id(2))]).unwrap();
        let file = fs.open(Path::new(JOURNAL_FILE), OpenMode::ReadWrite).unwrap();
        for damage in [&b"\norders 1 AgICAg"[..], b"\xff\x00\x00"] {
            file.write_all_at(&mut [IoSlice::new(damage)], file.len().unwrap()).unwrap();
        }
        open().append(&[(name(2), id(3))]).unwrap();
        let journal = open();
        assert_eq!(
            [0, 1, 2, 3].map(|n| journal.get(&name(n))),
            [Some(id(2)), Some(id(1)), Some(id(3)), None]
        );
    }

    #[test]
    fn deleted_logs_are_removed_from_the_journal() {
        let fs = MemoryFileSystem::shared();
        let mut journal = TopicIdJournal::open(fs.clone(), Path::new(""));
        for n in 0..MAX_STALE_LINES as i32 {
            journal.append(&[(name(n), id(1))]).unwrap();
        }
        journal.retain(|name| name.partition == 7);
        let journal = TopicIdJournal::open(fs, Path::new(""));
        assert_eq!((journal.ids.len(), journal.get(&name(7))), (1, Some(id(1))));
    }
}
