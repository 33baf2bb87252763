//! [`Mutant`]: one defect that cargo-mutants proposes.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// Depends on the text of the mutated line, not on its number, so most ids survive an edit of the file.
pub(super) type MutantId = u32;

/// The size of the table in `switch.rs.in`.
const ID_LIMIT: MutantId = 1 << 20;

#[derive(Deserialize)]
pub(super) struct Mutant {
    #[serde(skip)]
    pub(super) id: MutantId,
    /// `FILE:LINE:COLUMN: what changes`
    pub(super) name: String,
    pub(super) package: String,
    pub(super) file: String,
    pub(super) span: Span,
    pub(super) replacement: String,
    pub(super) genre: Genre,
}

#[derive(Deserialize)]
pub(super) struct Span {
    pub(super) start: Position,
}

/// Both numbers start at 1.
#[derive(Deserialize, PartialEq)]
pub(super) struct Position {
    pub(super) line: usize,
    pub(super) column: usize,
}

#[derive(Clone, Copy, Deserialize, PartialEq)]
pub(super) enum Genre {
    FnValue,
    BinaryOperator,
    UnaryOperator,
    MatchArm,
    MatchArmGuard,
    StructField,
}

/// Returns all mutants of the files in `.cargo/mutants.toml`.
pub(super) fn list(root: &Path) -> Result<Vec<Mutant>> {
    let output = Command::new("cargo")
        .args(["mutants", "--workspace", "--list", "--json"])
        .current_dir(root)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "cannot list the mutants: is cargo-mutants 27 installed?");
    let mut mutants: Vec<Mutant> = serde_json::from_slice(&output.stdout)?;
    let mut ids = BTreeSet::new();
    for of_file in mutants.chunk_by_mut(|a, b| a.file == b.file) {
        let text = std::fs::read_to_string(root.join(&of_file[0].file))?;
        let lines: Vec<&str> = text.lines().collect();
        for mutant in of_file {
            let (_, change) = mutant.name.split_once(": ").context("a mutant's name has no position")?;
            let start = &mutant.span.start;
            mutant.id = hash((&mutant.file, change, lines[start.line - 1], start.column)) % ID_LIMIT;
            while !ids.insert(mutant.id) {
                mutant.id = (mutant.id + 1) % ID_LIMIT;
            }
        }
    }
    Ok(mutants)
}

/// A hash that is the same in each run.
pub(super) fn hash(value: impl Hash) -> u32 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() as u32
}
