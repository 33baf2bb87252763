//! The wheel for Python. It installs the command among the scripts of the environment.

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

use super::archive::{below, read_folder};
use super::{Builder, LICENSE, SUMMARY, VERSION, read, write};

pub(super) fn build(builder: &Builder) -> Result<String> {
    // Python writes 1.0.0-beta.2 as 1.0.0b2.
    let version = VERSION.replace("-alpha.", "a").replace("-beta.", "b").replace("-rc.", "rc");
    let name = format!("milena_kafka-{version}");
    let tags = builder.platform.wheel_tags();
    let readme = String::from_utf8(read(&builder.sources.join("python/README.md"))?)?;
    let project_url = match crate::source::address() {
        Some(address) => format!("Project-URL: Repository, {address}\n"),
        None => String::new(),
    };
    let metadata = format!(
        "Metadata-Version: 2.1
Name: milena-kafka
Version: {version}
Summary: {SUMMARY}
License: {LICENSE}
{project_url}Classifier: Framework :: Pytest
Requires-Python: >=3.10
Description-Content-Type: text/markdown

{readme}"
    );
    let mut wheel = "Wheel-Version: 1.0\nGenerator: milena\nRoot-Is-Purelib: false\n".to_owned();
    wheel.extend(tags.iter().map(|tag| format!("Tag: py3-none-{tag}\n")));
    let mut info = below("licenses", builder.command_licenses.clone());
    info.insert("METADATA".into(), metadata.into());
    info.insert("WHEEL".into(), wheel.into());
    info.insert(
        "entry_points.txt".into(),
        "[pytest11]\nmilena_kafka = milena_kafka.pytest_plugin\n".into(),
    );

    let mut files =
        below("milena_kafka", read_folder(&builder.sources.join("python/milena_kafka"))?);
    files.insert("milena_kafka/version.txt".into(), VERSION.into());
    files.insert(
        format!("{name}.data/scripts/{}", builder.platform.command()),
        builder.binary.clone(),
    );
    files.extend(below(&format!("{name}.dist-info"), info));
    let mut record = format!("{name}.dist-info/RECORD,,\n");
    for (path, content) in &files {
        record += &format!(
            "{path},sha256={},{}\n",
            URL_SAFE_NO_PAD.encode(Sha256::digest(content)),
            content.len()
        );
    }
    files.insert(format!("{name}.dist-info/RECORD"), record.into());

    let path = builder.out.join(format!("{name}-py3-none-{}.whl", tags.join(".")));
    write(&path, &builder.zip(files)?)?;
    Ok(format!("    pip install \"{}\"", path.display()))
}
