//! Builds a copy of the repository that has all mutants in it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::mutant::{Mutant, MutantId};
use super::schemata;
use crate::source;

/// The package whose program plays the seeds. Its own tests are not used.
const SIMULATION: &str = "milena-sim";

/// A program with tests, or the simulation.
pub(super) struct Program {
    pub(super) package: String,
    pub(super) target: String,
    pub(super) path: PathBuf,
    pub(super) directory: PathBuf,
}

impl Program {
    pub(super) fn is_simulation(&self) -> bool {
        self.package == SIMULATION
    }
}

pub(super) struct Build {
    pub(super) programs: Vec<Program>,
    /// The mutants that the programs contain.
    pub(super) viable: BTreeSet<MutantId>,
}

/// Builds in `scratch`. Adds the mutants that do not compile to `unviable`, and repeats the build without them.
pub(super) fn build(scratch: &Path, mutants: &[Mutant], unviable: &mut BTreeSet<MutantId>) -> Result<Build> {
    let packages: BTreeSet<&str> = mutants.iter().map(|it| it.package.as_str()).chain([SIMULATION]).collect();
    let packages: Vec<&str> = packages.iter().flat_map(|package| ["--package", package]).collect();
    // Both steps have the same features, so no library is built twice. Unit tests come last, because they would repeat each error.
    let steps = [
        [&["build", "--profile", "test", "--keep-going", "--test", "*"], &packages[..]].concat(),
        [&["test", "--no-run", "--lib", "--test", "*"], &packages[..]].concat(),
    ];
    'build: loop {
        let compiled: Vec<&Mutant> = mutants.iter().filter(|mutant| !unviable.contains(&mutant.id)).collect();
        let viable = copy_with_switches(scratch, &compiled)?;
        let mut programs = Vec::new();
        for arguments in &steps {
            programs.clear();
            let blamed = cargo_build(scratch, arguments, &mut programs)?;
            if !blamed.is_empty() {
                println!("{} mutants do not compile: building again", blamed.len());
                unviable.extend(blamed);
                continue 'build;
            }
        }
        programs.retain(|program| !program.is_simulation() || program.target == "sim");
        programs.sort_by(|a, b| (&a.package, &a.target).cmp(&(&b.package, &b.target)));
        return Ok(Build { programs, viable });
    }
}

/// Returns the mutants that got a switch.
fn copy_with_switches(scratch: &Path, mutants: &[&Mutant]) -> Result<BTreeSet<MutantId>> {
    let root = source::root();
    let crate_root = |file: &str| Some(Path::new(file.split_once("/src/")?.0).join("src/lib.rs"));
    let crate_roots: BTreeSet<PathBuf> =
        mutants.iter().filter_map(|mutant| crate_root(&mutant.file)).collect();
    let mut switches = BTreeSet::new();
    for file in source::tracked_files(&root)? {
        let mut bytes = std::fs::read(root.join(&file))?;
        let of_file: Vec<&Mutant> =
            mutants.iter().copied().filter(|mutant| file.as_os_str() == mutant.file.as_str()).collect();
        if !of_file.is_empty() {
            let text = schemata::insert_switches(str::from_utf8(&bytes)?, &of_file)?;
            switches.extend(schemata::switches(&text).map(|(_, id)| id));
            bytes = text.into_bytes();
        }
        if crate_roots.contains(&file) {
            bytes.extend(schemata::SWITCH_MODULE.bytes());
        }
        // An unchanged file keeps its time, or Cargo would compile it again.
        let copy = scratch.join(&file);
        if std::fs::read(&copy).ok().as_ref() != Some(&bytes) {
            std::fs::create_dir_all(copy.parent().unwrap_or(scratch))?;
            std::fs::write(&copy, bytes)?;
        }
    }
    Ok(switches)
}

/// Adds the built programs to `programs`. Returns the mutants that caused errors.
fn cargo_build(
    scratch: &Path,
    arguments: &[&str],
    programs: &mut Vec<Program>,
) -> Result<BTreeSet<MutantId>> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(arguments)
        .args(["--message-format", "json"])
        .current_dir(scratch)
        .output()?;
    let (mut blamed, mut unexplained) = (BTreeSet::new(), String::new());
    for line in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
        let line = line?;
        if line["message"]["level"] == "error" {
            match blame(scratch, &line["message"]) {
                Some(id) => blamed.extend([id]),
                None => unexplained += line["message"]["rendered"].as_str().unwrap_or_default(),
            }
        } else if line["executable"].is_string() {
            programs.push(program(&line).context("unknown format of Cargo's messages")?);
        }
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() || !blamed.is_empty(), "the build failed:\n{unexplained}{stderr}");
    Ok(blamed)
}

/// Returns the first switch in the code that the compiler rejects, or else the last switch before it on the same line.
fn blame(scratch: &Path, error: &Value) -> Option<MutantId> {
    let mut span = error["spans"].as_array()?.iter().find(|span| span["is_primary"] == true)?;
    while span["expansion"]["span"].is_object() {
        span = &span["expansion"]["span"];
    }
    let text = std::fs::read_to_string(scratch.join(span["file_name"].as_str()?)).ok()?;
    let range = span["byte_start"].as_u64()? as usize..span["byte_end"].as_u64()? as usize;
    let before = text.get(..range.start)?.rfind('\n').unwrap_or(0)..range.start;
    let within = schemata::switches(&text).find(|(at, _)| range.contains(at));
    within
        .or_else(|| schemata::switches(&text).filter(|(at, _)| before.contains(at)).last())
        .map(|(_, id)| id)
}

fn program(artifact: &Value) -> Option<Program> {
    // `path+file:///DIRECTORY#NAME@VERSION`
    let (package, _) = artifact["package_id"].as_str()?.rsplit_once('#')?.1.split_once('@')?;
    Some(Program {
        package: package.to_owned(),
        target: artifact["target"]["name"].as_str()?.to_owned(),
        path: artifact["executable"].as_str()?.into(),
        directory: Path::new(artifact["manifest_path"].as_str()?).parent()?.to_owned(),
    })
}
