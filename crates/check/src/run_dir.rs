//! [`RunDir`]: the temporary files of one run.

use std::io;
use std::path::PathBuf;

use milena_broker::EmbeddedCluster;
use tempfile::TempDir;

use crate::os::set_mode;

/// Its files are open to all users, because the program may run as another one in a container that
/// mounts them. The directory around them keeps the other users of this machine out. Dropping it
/// removes the files.
pub(super) struct RunDir {
    root: TempDir,
}

impl RunDir {
    pub(super) fn new() -> io::Result<Self> {
        let dir = Self { root: tempfile::Builder::new().prefix("milena-check-").tempdir()? };
        std::fs::create_dir(dir.private())?;
        set_mode(&dir.private(), 0o700)?;
        std::fs::create_dir(dir.state())?;
        set_mode(&dir.state(), 0o777)?;
        Ok(dir)
    }

    /// The directory of `{dir}`, which is empty at first.
    pub(super) fn state(&self) -> PathBuf {
        self.private().join("state")
    }

    /// Writes a file beside that directory, and returns its path.
    pub(super) fn write(&self, name: &str, content: &str) -> io::Result<String> {
        let path = self.private().join(name);
        std::fs::write(&path, content)?;
        set_mode(&path, 0o644)?;
        Ok(path.display().to_string())
    }

    /// Writes the settings of a client of `cluster` as Java properties, with these brokers.
    pub(super) fn write_properties(
        &self,
        name: &str,
        cluster: &EmbeddedCluster,
        bootstrap: &str,
    ) -> io::Result<String> {
        let properties = cluster.client_config().set("bootstrap.servers", bootstrap);
        let lines =
            properties.iter().map(|(key, value)| format!("{key}={}\n", value.replace('\n', "\\n")));
        self.write(name, &lines.collect::<String>())
    }

    fn private(&self) -> PathBuf {
        self.root.path().join("private")
    }
}
