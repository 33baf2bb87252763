//! Tests the simulation's checkers: plants known defects in the client and the broker, and counts
//! the seeds until each one is found.
//!
//! Run this whenever a checker gets another excuse. The defects never enter the product's code.
//! They are applied to a copy of the repository, each behind a switch that reads an environment
//! variable, so one build serves all of them.

#![allow(clippy::print_stdout, reason = "the command prints its results")]

mod defects;

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use self::defects::{DEFECTS, Defect};
use crate::source;

/// The environment variable with the name of the defect that is on.
const SWITCH: &str = "MILENA_PLANTED";

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Try only these defects.
    names: Vec<String>,
    /// Each defect must be found within this number of seeds.
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,
    /// Only build the copy. `MILENA_PLANTED=NAME target/planted/target/sim/sim` then runs with a
    /// defect.
    #[arg(long)]
    build_only: bool,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    for name in &args.names {
        ensure!(
            DEFECTS.iter().any(|defect| defect.name == name),
            "xtask/src/planted/defects.rs has no defect `{name}`"
        );
    }
    let scratch = source::root().join("target/planted");
    copy_with_defects(&scratch)?;
    let built = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["build", "--profile", "sim", "--package", "milena-sim", "--target-dir", "target"])
        .current_dir(&scratch)
        .status()?;
    ensure!(built.success(), "the copy with the defects does not build");
    let is_wanted = |name: &str| {
        !args.build_only && (args.names.is_empty() || args.names.iter().any(|one| one == name))
    };
    let mut missed = Vec::new();
    for Defect { name, .. } in DEFECTS.iter().filter(|defect| is_wanted(defect.name)) {
        match find(&scratch.join("target/sim/sim"), name, args.seeds)? {
            Some((seed, kind)) => println!("{name:<36}{:>5} seeds  {kind}", seed + 1),
            None => {
                println!("{name:<36}not found");
                missed.push(name);
            }
        }
    }
    ensure!(missed.is_empty(), "{} seeds do not find {missed:?}", args.seeds);
    if !args.build_only {
        println!(
            "all {} defects were found",
            DEFECTS.iter().filter(|defect| is_wanted(defect.name)).count()
        );
    }
    Ok(())
}

fn copy_with_defects(scratch: &Path) -> Result<()> {
    let root = source::root();
    let mut planted = 0;
    for file in source::tracked_files(&root)? {
        let mut bytes = std::fs::read(root.join(&file))?;
        for defect in DEFECTS.iter().filter(|defect| Path::new("crates").join(defect.file) == file)
        {
            bytes = plant(str::from_utf8(&bytes)?, defect)?.into_bytes();
            planted += 1;
        }
        // An unchanged file keeps its time, or Cargo would compile it again.
        let copy = scratch.join(&file);
        if std::fs::read(&copy).ok().as_ref() != Some(&bytes) {
            std::fs::create_dir_all(copy.parent().unwrap_or(scratch))?;
            std::fs::write(&copy, bytes)?;
        }
    }
    ensure!(
        planted == DEFECTS.len(),
        "a file that xtask/src/planted/defects.rs names does not exist"
    );
    Ok(())
}

fn plant(text: &str, Defect { name, file, original, replacement }: &Defect) -> Result<String> {
    let count = text.matches(original).count();
    ensure!(
        count == 1,
        "{file} has `{original}` {count} times instead of once: port the defect `{name}` to the \
         new code"
    );
    let switch = format!(
        "bool::clone({{ static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| \
         std::env::var({SWITCH:?}).is_ok_and(|on| on == {name:?})); &*ON }})"
    );
    Ok(text.replace(original, &replacement.replace("$ON", &switch).replace("$0", original)))
}

/// Returns the first seed that fails with the defect and passes without it, and the kind of its
/// violation.
fn find(sim: &Path, name: &str, seeds: u64) -> Result<Option<(u64, String)>> {
    let mut first = 0;
    while first < seeds {
        let range = format!("{first}..{seeds}");
        let output = Command::new(sim)
            .args(["--seeds", &range, "--fail-fast", "--hang-timeout", "30"])
            .env(SWITCH, name)
            .output()?;
        if output.status.success() {
            break;
        }
        // A seed that hangs is reported on standard error.
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let mut lines = text.lines().skip_while(|line| !line.starts_with("seed "));
        let seed = lines.next().and_then(|line| line.split([' ', ':']).nth(1)?.parse::<u64>().ok());
        let seed = seed
            .with_context(|| format!("the simulation has failed without naming a seed:\n{text}"))?;
        if Command::new(sim)
            .args(["--seed", &seed.to_string()])
            .env_remove(SWITCH)
            .output()?
            .status
            .success()
        {
            let kind = lines.next().and_then(|line| line.split(':').next()).unwrap_or("a hang");
            return Ok(Some((seed, kind.trim().to_owned())));
        }
        first = seed + 1;
    }
    Ok(None)
}
