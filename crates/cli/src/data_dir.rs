//! The checks before the command starts a broker on a data directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use milena_broker::discovery::running;

/// The default of `--data`.
pub(crate) const DEFAULT: &str = "./.milena";
/// This file exists if the last `milena broker` on the directory had TLS, a login or ACLs.
const SECURED_FILE: &str = "milena-secured";

/// Records whether the broker that has just started is secured.
pub(crate) fn mark_secured(dir: &Path, is_secured: bool) -> anyhow::Result<()> {
    let path = dir.join(SECURED_FILE);
    let changed = match (path.exists(), is_secured) {
        (false, true) => fs::write(&path, ""),
        (true, false) => fs::remove_file(&path),
        _ => Ok(()),
    };
    changed.with_context(|| format!("cannot change {}", path.display()))
}

/// The broker that a command starts for itself is open to all users of the machine, so it must not
/// serve secured data.
pub(crate) fn refuse_secured(dir: &Path) -> anyhow::Result<()> {
    ensure!(
        !dir.join(SECURED_FILE).exists() || running(dir).is_some(),
        "the secured broker on {0} is not running: start it with `milena broker --data {0}` and \
         its settings",
        dir.display()
    );
    Ok(())
}

/// Adds advice to [`BrokerError::ForeignFile`](milena_broker::BrokerError::ForeignFile).
pub(crate) fn foreign_file_error(error: &dyn std::error::Error) -> anyhow::Error {
    anyhow!("{error}; choose a new directory with --data")
}

/// Rejects symbolic links. The default data directory can be part of a cloned repository. A link in
/// it would let the broker overwrite any file of the user.
pub(crate) fn refuse_links(dir: &Path) -> anyhow::Result<()> {
    if dir == Path::new(DEFAULT)
        && running(dir).is_none()
        && let Some(link) = find_link(Path::new(DEFAULT))
    {
        bail!(
            "{} is a symbolic link: if you trust this data directory, name it with `--data \
             .milena`",
            link.display()
        );
    }
    Ok(())
}

fn find_link(path: &Path) -> Option<PathBuf> {
    if path.is_symlink() {
        return Some(path.to_owned());
    }
    let entries = fs::read_dir(path).ok()?.flatten();
    entries
        .filter(|entry| !entry.file_type().is_ok_and(|kind| kind.is_file()))
        .find_map(|entry| find_link(&entry.path()))
}
