//! One member of each library copies the input. Each is killed in turn, together with a broker.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use milena_interop::Program;

use super::readers::{Readers, Series};
use super::{INPUT, OUTPUT, VICTIMS, find_victim};
use crate::support::{Brokers, Library, create_topic, start_input};

pub(crate) async fn run(brokers: &Brokers) -> Result<String> {
    let bootstrap = brokers.bootstrap();
    create_topic(&bootstrap, OUTPUT).await?;
    let sent = start_input(&bootstrap, INPUT).await?;
    let count = || *sent.borrow();
    let mut readers = Readers::start(&bootstrap, Series::Partition)?;
    let mut copiers =
        Copiers { bootstrap: &bootstrap, running: BTreeMap::new(), failed: Vec::new() };
    Library::ALL.into_iter().try_for_each(|library| copiers.start(library))?;
    copiers.wait_for_progress(&mut readers, count()).await?;
    for (library, topic) in Library::ALL.into_iter().zip(VICTIMS) {
        let broker = find_victim(brokers, topic).await?;
        eprintln!("killing {library:?}");
        copiers.kill(library)?;
        brokers.kill(broker)?;
        copiers.wait_for_progress(&mut readers, count()).await?;
        copiers.start(library)?;
        brokers.restart(broker).await?;
        copiers.wait_for_progress(&mut readers, count()).await?;
        // Above, the member's transaction timed out. This time, its next instance aborts it.
        copiers.kill(library)?;
        copiers.start(library)?;
        copiers.wait_for_progress(&mut readers, count()).await?;
        readers.check()?;
    }
    copiers.running.clear();
    let summary = readers.finish(&bootstrap).await?;
    Ok(format!(
        "{summary}; copied by {:?}; restarted after an error: {:?}",
        readers.counts().by_key,
        copiers.failed
    ))
}

struct Copiers<'a> {
    bootstrap: &'a str,
    running: BTreeMap<Library, Program>,
    failed: Vec<Library>,
}

impl Copiers<'_> {
    /// Starts a member, in place of the previous one of its library.
    fn start(&mut self, library: Library) -> Result<()> {
        self.running.remove(&library);
        self.running
            .insert(library, library.start(&["copy", self.bootstrap, INPUT, "copiers", OUTPUT])?);
        Ok(())
    }

    fn kill(&mut self, library: Library) -> Result<()> {
        self.restart_failed()?;
        self.running.remove(&library).context("the member is not running")?.kill().map(drop)
    }

    /// Waits until all partitions have more than `count` copies, and then until each member has
    /// committed further ones.
    async fn wait_for_progress(&mut self, readers: &mut Readers, count: i64) -> Result<()> {
        let names: Vec<_> = self.running.keys().map(|library| format!("{library:?}")).collect();
        let mut caught_up = None;
        let progress = readers.read_until(|counts| {
            self.restart_failed()?;
            if counts.by_partition.iter().any(|copies| *copies <= count + 1) {
                return Ok(false);
            }
            let before = caught_up.get_or_insert_with(|| counts.by_key.clone());
            Ok(names.iter().all(|name| counts.by_key.get(name) > before.get(name)))
        });
        progress.await.with_context(|| {
            self.running
                .iter()
                .map(|(library, program)| format!("\n{library:?}:\n{}", program.tail()))
                .collect::<String>()
        })
    }

    fn restart_failed(&mut self) -> Result<()> {
        for library in Library::ALL {
            let Some(Err(error)) = self.running.get_mut(&library).map(Program::available_lines)
            else {
                continue;
            };
            // A `TransactSession` must recover by itself.
            if library == Library::Milena {
                return Err(error);
            }
            eprintln!("restarting {library:?}: {error}");
            self.failed.push(library);
            self.start(library)?;
        }
        Ok(())
    }
}
