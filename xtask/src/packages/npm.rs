//! The packages for Node. Like esbuild, the main one has an optional dependency for each platform,
//! of which npm installs the one that fits.

use std::path::PathBuf;

use anyhow::Result;
use serde_json::{Map, Value, json};

use super::archive::{Files, below, read_folder};
use super::platform::PLATFORM_NAMES;
use super::{Builder, LICENSE, SUMMARY, VERSION, read, run_tool, write};

pub(super) fn build(builder: &Builder) -> Result<String> {
    let command = command_package(builder)?;
    let main = main_package(builder)?;
    Ok(format!("    npm install --save-dev \"{}\" \"{}\"", main.display(), command.display()))
}

fn command_package(builder: &Builder) -> Result<PathBuf> {
    let platform = &builder.platform;
    let command = format!("bin/{}", platform.command());
    let manifest = json!({
        "description": format!("The command of milena-kafka for {}", platform.name()),
        "os": [platform.system],
        "cpu": [platform.cpu],
        "bin": { "milena": command },
        "preferUnplugged": true,
    });
    let mut files = builder.command_licenses.clone();
    files.insert(command, builder.binary.clone());
    write_package(builder, &format!("milena-kafka-{}", platform.name()), manifest, files)
}

fn main_package(builder: &Builder) -> Result<PathBuf> {
    let source = builder.sources.join("node");
    let work = tempfile::tempdir()?;
    let install = [
        "ci",
        "--include=dev",
        "--loglevel=error",
        "--no-audit",
        "--no-fund",
        "--ignore-scripts",
        "--prefer-offline",
    ];
    run_tool("npm", &install, &source)?;
    run_tool(
        "npm",
        &["exec", "--no", "--", "tsc", "--outDir", &work.path().to_string_lossy()],
        &source,
    )?;
    let mut files = below("dist", read_folder(work.path())?);
    files.extend(builder.licenses.clone());
    files.insert("README.md".into(), read(&source.join("README.md"))?);

    let commands = PLATFORM_NAMES.map(|platform| format!("milena-kafka-{platform}"));
    let present = commands.into_iter().filter(|name| path_of(builder, name).exists());
    let mut manifest: Map<String, Value> =
        serde_json::from_slice(&read(&source.join("package.json"))?)?;
    manifest.remove("devDependencies");
    manifest.insert("description".into(), SUMMARY.into());
    manifest.insert("optionalDependencies".into(), present.map(|name| (name, VERSION)).collect());
    write_package(builder, "milena-kafka", manifest.into(), files)
}

fn write_package(
    builder: &Builder,
    name: &str,
    mut manifest: Value,
    mut files: Files,
) -> Result<PathBuf> {
    manifest["name"] = name.into();
    manifest["version"] = VERSION.into();
    manifest["license"] = LICENSE.into();
    if let Some(address) = crate::source::address() {
        // npm accepts a statement of provenance only from the repository that the package names.
        manifest["repository"] = json!({ "type": "git", "url": format!("git+{address}.git") });
    }

    files.insert("package.json".into(), format!("{manifest:#}\n").into());
    let path = path_of(builder, name);
    write(&path, &builder.tgz(below("package", files))?)?;
    Ok(path)
}

fn path_of(builder: &Builder, name: &str) -> PathBuf {
    builder.out.join(format!("{name}-{VERSION}.tgz"))
}
