//! The options of the Java VM. The tests start about a hundred VMs, so a cheap start matters more
//! than fast code.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::ports::free_ports;
use crate::{jars, process};

/// The serial collector, only the first compiler, no verification of Kafka's bytecode, and no notes
/// of the VM in the output.
const QUICK_START: [&str; 6] = [
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    "-XX:-UsePerfData",
    "-Xlog:disable",
];

const WARM_UP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/java/WarmUp.java");
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the options for a quick start with the jars of this version.
pub(crate) fn quick_start(version: &str) -> Vec<String> {
    static ARCHIVE: OnceLock<Option<PathBuf>> = OnceLock::new();
    let mut options = QUICK_START.map(str::to_owned).to_vec();
    // Without the archive, or with one of another Java, a VM only starts more slowly.
    if version == jars::VERSION
        && let Some(archive) = ARCHIVE.get_or_init(|| class_archive().ok())
    {
        options.push(format!("-XX:SharedArchiveFile={}", archive.display()));
    }
    options
}

/// Returns the archive of Kafka's parsed classes (class data sharing), which is among the jars. The
/// first use writes it.
fn class_archive() -> Result<PathBuf> {
    let classpath = jars::classpath(jars::VERSION)?;
    let folder = jars::folder(jars::VERSION).context("no folder for the jars of Kafka")?;
    let archive = folder.join("classes.jsa");
    if !archive.exists() {
        let own = tempfile::Builder::new().prefix("incomplete-").tempdir_in(&folder)?;
        let written = own.path().join("classes.jsa");
        let mut java = Command::new("java");
        java.args(QUICK_START).arg(format!("-XX:ArchiveClassesAtExit={}", written.display()));
        java.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", &classpath, WARM_UP]);
        java.arg(own.path()).args(free_ports(2)?.iter().map(u16::to_string));
        process::run(&mut java, b"", WARM_UP_TIMEOUT)?.text()?;
        std::fs::rename(written, &archive)?;
    }
    Ok(archive)
}
