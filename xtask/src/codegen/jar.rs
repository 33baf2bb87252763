//! Reads the message schemas from a jar of Kafka. Maven downloads the jar.

use std::cell::RefCell;
use std::fs::File;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use zip::ZipArchive;

use super::schema::Schema;

const FOLDER: &str = "common/message/";

/// An opened jar.
pub(super) struct Jar {
    archive: RefCell<ZipArchive<File>>,
}

impl Jar {
    /// Opens the jar of this artifact of `org.apache.kafka` in `folder`. Downloads it if necessary.
    pub(super) fn fetch(artifact: &str, version: &str, folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join(format!("{artifact}-{version}.jar"));
        if !path.exists() {
            let status = Command::new("mvn")
                .args(["-q", "-B", "dependency:copy"])
                .arg(format!("-Dartifact=org.apache.kafka:{artifact}:{version}"))
                .arg(format!("-DoutputDirectory={}", folder.display()))
                .status()
                .context("cannot run mvn, which downloads the jar with the schemas")?;
            ensure!(status.success(), "mvn could not download {artifact} {version}");
        }
        let file = File::open(&path).with_context(|| format!("cannot open {}", path.display()))?;
        let archive =
            ZipArchive::new(file).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self { archive: RefCell::new(archive) })
    }

    /// The schema with this name.
    pub(super) fn schema(&self, name: &str) -> anyhow::Result<Schema> {
        let mut archive = self.archive.borrow_mut();
        let entry = archive.by_name(&format!("{FOLDER}{name}.json"));
        let text = std::io::read_to_string(
            entry.with_context(|| format!("cannot find the schema {name}"))?,
        )?;
        Schema::parse(&text).with_context(|| format!("cannot parse the schema {name}"))
    }

    /// All schemas.
    pub(super) fn schemas(&self) -> anyhow::Result<Vec<Schema>> {
        let mut schemas = Vec::new();
        let files: Vec<_> =
            self.archive.borrow().file_names().map(|name| name.map(String::from)).collect();
        for file in files {
            if let Some(name) =
                file?.strip_prefix(FOLDER).and_then(|name| name.strip_suffix(".json"))
            {
                schemas.push(self.schema(name)?);
            }
        }
        Ok(schemas)
    }
}
