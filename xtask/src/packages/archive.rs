//! Writes ZIP and tar files. Their entries have a fixed time, so the same input always gives the
//! same package.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Cursor, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, DateTime, System, ZipWriter};

use super::{Builder, read};

/// The start of 1980, which is the earliest time that a ZIP file can hold.
const MODIFIED_AT: u64 = 315_532_800;

/// The contents of files by their paths, which have `/` on all systems.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

pub(super) fn read_folder(folder: &Path) -> Result<Files> {
    let mut files = Files::new();
    for entry in
        fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?
    {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if path.is_file() {
            files.insert(name, read(&path)?);
        } else if name != "__pycache__" {
            files.extend(below(&name, read_folder(&path)?));
        }
    }
    Ok(files)
}

pub(super) fn below(folder: &str, files: Files) -> Files {
    files.into_iter().map(|(name, content)| (format!("{folder}/{name}"), content)).collect()
}

impl Builder {
    pub(super) fn zip(
        &self,
        files: impl IntoIterator<Item = (String, Vec<u8>)>,
    ) -> Result<Vec<u8>> {
        let method =
            if self.is_debug { CompressionMethod::Stored } else { CompressionMethod::Deflated };
        // pip ignores the mode of a file that does not come from Unix.
        let options = SimpleFileOptions::default()
            .system(System::Unix)
            .compression_method(method)
            .last_modified_time(DateTime::default());
        let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
        for (path, content) in files {
            archive.start_file(&path, options.unix_permissions(self.mode(&path)))?;
            archive.write_all(&content)?;
        }
        Ok(archive.finish()?.into_inner())
    }

    pub(super) fn tgz(&self, files: Files) -> Result<Vec<u8>> {
        let level = if self.is_debug { Compression::none() } else { Compression::default() };
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), level));
        for (path, content) in files {
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(tar::EntryType::Regular);
            header.set_size(content.len().try_into()?);
            header.set_mode(self.mode(&path));
            header.set_mtime(MODIFIED_AT);
            archive.append_data(&mut header, path, content.as_slice())?;
        }
        Ok(archive.into_inner()?.finish()?)
    }

    fn mode(&self, path: &str) -> u32 {
        if Path::new(path).ends_with(self.platform.command()) { 0o755 } else { 0o644 }
    }
}
