//! [`Postgres`]: a real PostgreSQL server for one test.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Signal, geteuid};
use tempfile::TempDir;

use crate::process;
use crate::program::Program;

/// Debian keeps the server's programs out of the `PATH`, in `VERSION/bin` below this folder.
const DEBIAN_FOLDER: &str = "/usr/lib/postgresql";
/// The id of the user `nobody` and of its group. PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;
const INITDB_TIMEOUT: Duration = Duration::from_secs(300);

/// A PostgreSQL server with an empty database. It listens only on a socket in its own temporary
/// folder, and stops when it is dropped.
#[derive(Debug)]
pub struct Postgres {
    programs: PathBuf,
    folder: TempDir,
    server: Option<Program>,
}

impl Postgres {
    /// Starts a server. Returns `None` and prints the reason if PostgreSQL is not installed.
    ///
    /// # Errors
    /// If the server does not start, or if it is not installed and `MILENA_REQUIRE_POSTGRES=1`.
    pub fn start_or_skip() -> Result<Option<Self>> {
        let Some(programs) = find_programs() else {
            let reason = "PostgreSQL is not installed (Debian: apt-get install postgresql)";
            let is_required =
                std::env::var("MILENA_REQUIRE_POSTGRES").is_ok_and(|value| value == "1");
            ensure!(!is_required, "MILENA_REQUIRE_POSTGRES=1, but {reason}");
            crate::print_skipped(reason);
            return Ok(None);
        };
        let mut postgres = Self { programs, folder: tempfile::tempdir()?, server: None };
        if geteuid().is_root() {
            std::os::unix::fs::chown(&postgres.folder, Some(NOBODY), Some(NOBODY))?;
        }
        let mut initdb = postgres.command(&postgres.programs.join("initdb"));
        initdb.args([
            "--username=postgres",
            "--auth=trust",
            "--encoding=UTF8",
            "--no-locale",
            "--no-sync",
        ]);
        process::run(&mut initdb, b"", INITDB_TIMEOUT)?.text().context("initdb has failed")?;
        postgres.start_server()?;
        Ok(Some(postgres))
    }

    /// Returns the connection string.
    #[must_use]
    pub fn url(&self) -> String {
        format!("host='{}' user=postgres", self.folder.path().display())
    }

    /// Ends the server as a crash would, and waits until a new one has recovered the data.
    ///
    /// # Errors
    /// If the server does not end or start.
    pub fn crash_and_restart(&mut self) -> Result<()> {
        self.crash()?;
        self.start_server()
    }

    fn start_server(&mut self) -> Result<()> {
        // The server logs to its standard error, and `wait_for` reads the standard output.
        let mut command = self.command(Path::new("sh"));
        command.args(["-c", r#"exec "$0" "$@" 2>&1"#]).arg(self.programs.join("postgres"));
        command.args(["--listen_addresses=", "--fsync=off", "-k"]).arg(self.folder.path());
        let server = self.server.insert(Program::start(command)?);
        server.wait_for(|line| line.contains("ready to accept connections")).map(drop)
    }

    /// Unlike SIGKILL, SIGQUIT also ends the server's child processes, and releases its shared
    /// memory.
    fn crash(&mut self) -> Result<()> {
        self.server.take().map_or(Ok(()), |server| server.end_with(Signal::QUIT).map(drop))
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder).env("PGDATA", self.folder.path().join("data"));
        command.env("LC_ALL", "C").env_remove("PGPORT");
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Fails if the server has ended by itself, which the test has noticed.
        _ = self.crash();
    }
}

/// Returns the folder with the server's programs.
fn find_programs() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let versions = std::fs::read_dir(DEBIAN_FOLDER).into_iter().flatten().flatten();
    let mut folders =
        versions.map(|version| version.path().join("bin")).chain(std::env::split_paths(&path));
    folders.find(|folder| folder.join("initdb").is_file())
}
