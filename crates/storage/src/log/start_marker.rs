//! An empty file whose name has the base offset of the first segment. Without it, the loss of that segment would look like retention.
//!
//! A log gets it with its second segment. It is moved or removed durably before the first segment is deleted, so no crash leaves it before
//! the first segment. Compaction keeps the base offset of the first segment.

use std::path::{Path, PathBuf};

use super::Log;
use crate::error::{IoContext, Result};
use crate::fs::{FileSystem, OpenMode};

const PREFIX: &str = "first-segment-";

/// The offset in the file name of a start marker.
pub(super) fn parse_start_marker(name: &str) -> Option<i64> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

/// Moves the marker from the offset `from` to `to`, or creates it there. Does not sync the directory.
pub(super) fn move_start_marker(fs: &dyn FileSystem, dir: &Path, from: Option<i64>, to: i64) -> Result<()> {
    let path = marker_path(dir, to);
    match existing_marker(fs, dir, from) {
        Some(old) => fs.rename(&old, &path).at(&old),
        None => fs.open(&path, OpenMode::Create).map(drop).at(&path),
    }
}

impl Log {
    /// Creates the marker at `base_offset`, or moves it there. Does not sync the directory.
    pub(super) fn set_start_marker(&mut self, base_offset: i64) -> Result<()> {
        if self.start_marker != Some(base_offset) {
            move_start_marker(&*self.fs, &self.dir, self.start_marker, base_offset)?;
            self.start_marker = Some(base_offset);
        }
        Ok(())
    }

    /// Removes the marker durably.
    pub(super) fn remove_start_marker(&mut self) -> Result<()> {
        if let Some(path) = existing_marker(&*self.fs, &self.dir, self.start_marker) {
            self.fs.remove_file(&path).at(&path)?;
            self.fs.sync_dir(&self.dir).at(&self.dir)?;
        }
        self.start_marker = None;
        Ok(())
    }
}

fn existing_marker(fs: &dyn FileSystem, dir: &Path, offset: Option<i64>) -> Option<PathBuf> {
    offset.map(|offset| marker_path(dir, offset)).filter(|path| fs.exists(path))
}

fn marker_path(dir: &Path, offset: i64) -> PathBuf {
    dir.join(format!("{PREFIX}{offset}"))
}
