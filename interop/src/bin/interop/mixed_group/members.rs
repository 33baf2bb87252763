//! [`Members`]: the processes of one group, and the history of their output.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use milena_interop::Program;

use super::history::GroupHistory;
use crate::support::{Library, PARTITIONS};

/// At most one running member of each library.
#[derive(Default)]
pub(crate) struct Members {
    /// Each process has its own name in the history.
    running: BTreeMap<Library, (String, Program)>,
    starts: usize,
    pub(crate) history: GroupHistory,
}

impl Members {
    pub(crate) fn start(&mut self, library: Library, arguments: &[&str]) -> Result<()> {
        self.starts += 1;
        self.running
            .insert(library, (format!("{library:?}-{}", self.starts), library.start(arguments)?));
        Ok(())
    }

    pub(crate) fn kill(&mut self, library: Library) -> Result<()> {
        let (name, program) = self.running.remove(&library).context("the member is not running")?;
        add_lines(&mut self.history, &name, &program.kill()?)
    }

    /// Adds the new output of all members to the history.
    pub(crate) fn read_output(&mut self) -> Result<()> {
        for (name, program) in self.running.values_mut() {
            add_lines(&mut self.history, name, &program.available_lines()?)?;
        }
        Ok(())
    }

    /// Whether the members have equal shares of the partitions, and have committed at least
    /// `offset` for each.
    pub(crate) fn have_reached(&self, offset: i64) -> bool {
        let mut committed = Vec::new();
        for (name, _) in self.running.values() {
            let owned = self.history.owned(name);
            if owned.len() * self.running.len() != PARTITIONS as usize {
                return false;
            }
            committed.extend(
                owned
                    .into_iter()
                    .filter(|partition| self.history.has_committed(name, *partition, offset)),
            );
        }
        committed.sort_unstable();
        committed.into_iter().eq(0..PARTITIONS.into())
    }

    /// The partitions and the last output of each member, for an error.
    pub(crate) fn tails(&self) -> String {
        let tails = self.running.values();
        tails
            .map(|(name, program)| {
                format!("\n{name} owns {:?}:\n{}", self.history.owned(name), program.tail())
            })
            .collect()
    }
}

fn add_lines(history: &mut GroupHistory, name: &str, lines: &[String]) -> Result<()> {
    lines
        .iter()
        .try_for_each(|line| history.add(name, line).with_context(|| format!("{name}: `{line}`")))
}
