//! [`BranchCounter`]: counts how often the rare branches of client and broker are reached.
//!
//! We count a branch as rare if it writes a log message. That way the production code needs no
//! counters, and an operator sees the same branches during an incident.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The folders with the code that the simulation runs.
const SOURCES: [&str; 4] =
    ["crates/core/src", "crates/client/src", "crates/broker/src", "crates/storage/src"];
const MACROS: [&str; 4] = ["debug!(", "info!(", "warn!(", "error!("];

/// The number of visits by file and line. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct BranchCounter(Arc<Mutex<BTreeMap<(&'static str, u32), u64>>>);

impl<S: Subscriber> Layer<S> for BranchCounter {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if let Some(place) = event.metadata().file().zip(event.metadata().line()) {
            let _uncharged = crate::memory::AccountGuard::to_nobody();
            *self.0.lock().entry(place).or_default() += 1;
        }
    }
}

impl BranchCounter {
    /// Lists all rare branches with their visits, those that no run has reached last.
    ///
    /// # Errors
    /// The sources cannot be read, or `out` fails.
    pub fn report(&self, out: &mut dyn Write) -> io::Result<()> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let visits = self.0.lock();
        let mut branches = Vec::new();
        for folder in SOURCES {
            fs::metadata(root.join(folder))?;
            find_branches(&root, folder, &mut branches)?;
        }
        let count = |branch: &Branch| {
            visits.get(&(branch.file.as_str(), branch.line)).copied().unwrap_or(0)
        };
        branches.sort_by_cached_key(|branch| {
            (u64::MAX - count(branch), branch.file.clone(), branch.line)
        });
        for branch in &branches {
            let times =
                if count(branch) == 0 { "never".to_owned() } else { count(branch).to_string() };
            writeln!(out, "{times:>9} {}:{} {}", branch.file, branch.line, branch.message)?;
        }
        let reached = branches.iter().filter(|branch| count(branch) > 0).count();
        writeln!(out, "{reached} of {} rare branches were reached", branches.len())
    }
}

struct Branch {
    file: String,
    line: u32,
    message: String,
}

fn find_branches(root: &Path, path: &str, branches: &mut Vec<Branch>) -> io::Result<()> {
    if path.ends_with("/tests") || path.ends_with("/tests.rs") {
        return Ok(());
    }
    if root.join(path).is_dir() {
        for entry in fs::read_dir(root.join(path))? {
            find_branches(root, &format!("{path}/{}", entry?.file_name().display()), branches)?;
        }
    } else if Path::new(path).extension().is_some_and(|extension| extension == "rs") {
        let text = fs::read_to_string(root.join(path))?;
        let lines: Vec<&str> = text.lines().take_while(|line| *line != "mod tests {").collect();
        for (index, line) in lines.iter().enumerate() {
            if MACROS.iter().any(|name| line.contains(name))
                && !line.contains("_error!(")
                && !line.contains("//")
            {
                let message = lines[index..]
                    .iter()
                    .find_map(|line| line.split('"').nth(1))
                    .unwrap_or_default();
                let line = u32::try_from(index + 1).unwrap_or(0);
                branches.push(Branch { file: path.to_owned(), line, message: message.to_owned() });
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn branch_without_a_visit_is_named() {
        let counter = BranchCounter::default();
        let mut report = Vec::new();
        let subscriber = tracing_subscriber::registry().with(counter.clone());
        tracing::subscriber::with_default(subscriber, || crate::run(1, crate::Options::default()));
        counter.report(&mut report).unwrap();
        let report = String::from_utf8(report).unwrap();
        let first = report.split_whitespace().next().unwrap();
        assert!(first.parse::<u64>().is_ok(), "{report}");
        assert!(report.contains("never crates/core/src/"), "{report}");
    }
}
