//! The jars of Kafka. Maven downloads them on the first use, to a folder under target/.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::process;

/// The default version of Apache Kafka and its tools.
pub(crate) const VERSION: &str = "4.4.0";

/// The first use downloads about 150 MB.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(600);

/// The reason why this version of Kafka cannot run here. `None` if it can.
pub(crate) fn missing(version: &str) -> Option<&'static str> {
    static PROGRAMS: OnceLock<(bool, bool)> = OnceLock::new();
    let &(java, maven) = PROGRAMS.get_or_init(|| {
        let runs = |program: &str| {
            Command::new(program).arg("-version").output().is_ok_and(|out| out.status.success())
        };
        (runs("java"), runs("mvn"))
    });
    if !java {
        Some("Java is not installed (Debian: apt-get install openjdk-17-jre-headless)")
    } else if folder(version).is_none_or(|folder| !folder.is_dir()) && !maven {
        Some(
            "Maven is not installed and must download the jars of Kafka (Debian: apt-get install \
             maven)",
        )
    } else {
        None
    }
}

/// The class path of Kafka's broker and tools. Downloads the jars if necessary. `VERSION+PROFILE`
/// adds the jars of a profile in pom.xml.
pub(crate) fn classpath(version: &str) -> Result<String> {
    // Keep the lock during the download, so that there is only one. Failures are kept too: a retry
    // would only delay the next test.
    static CLASSPATHS: Mutex<BTreeMap<String, Result<String, String>>> =
        Mutex::new(BTreeMap::new());
    let mut classpaths = CLASSPATHS.lock().unwrap_or_else(PoisonError::into_inner);
    let classpath = classpaths
        .entry(version.to_owned())
        .or_insert_with(|| resolve(version).map_err(|error| format!("{error:#}")));
    classpath.clone().map_err(|error| anyhow::anyhow!("{error}"))
}

fn resolve(version: &str) -> Result<String> {
    let folder = folder(version).context("no folder for the jars of Kafka")?;
    if !folder.is_dir() {
        download(version, &folder)?;
    }
    let folder = folder.to_str().context("the path of the jars is not UTF-8")?;
    Ok(format!("{folder}/*"))
}

pub(crate) fn folder(version: &str) -> Option<PathBuf> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent()?;
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| repository.join("target"), PathBuf::from);
    Some(std::path::absolute(target).ok()?.join("kafka-jars").join(version))
}

/// Downloads the jars to a temporary folder and renames it. Several test binaries may do this at
/// the same time.
fn download(version: &str, folder: &Path) -> Result<()> {
    let parent = folder.parent().context("the folder of the jars has no parent")?;
    std::fs::create_dir_all(parent)
        .with_context(|| format!("cannot create {}", parent.display()))?;
    let own = tempfile::Builder::new()
        .prefix("incomplete-")
        .tempdir_in(parent)
        .context("cannot create a folder for the jars")?;
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B", "-f", concat!(env!("CARGO_MANIFEST_DIR"), "/pom.xml")]);
    let mut parts = version.split('+');
    let version = parts.next().unwrap_or(version);
    maven.args(parts.map(|profile| format!("-P{profile}")));
    maven.arg(format!("-Dkafka.version={version}")).arg("dependency:copy-dependencies");
    maven.arg(format!("-DoutputDirectory={}", own.path().display()));
    process::run(&mut maven, b"", DOWNLOAD_TIMEOUT)?
        .text()
        .context("cannot download the jars of Kafka with Maven")?;
    let moved = std::fs::rename(own.keep(), folder);
    ensure!(
        moved.is_ok() || folder.is_dir(),
        "cannot move the jars to {}: {moved:?}",
        folder.display()
    );
    Ok(())
}
