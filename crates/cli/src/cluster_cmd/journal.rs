//! [`FaultJournal`]: the active faults of a cluster, and the latest ones that have ended.

use milena_broker::FaultGuard;
use serde::Serialize;

use crate::args::ClusterCommand as Command;

/// The number of faults that `watch` reports.
const REPORTED_FAULTS: usize = 100;

/// A fault. Times are milliseconds since 1970.
#[derive(Debug, Serialize)]
pub(super) struct JournalEntry {
    id: u64,
    #[serde(flatten)]
    command: Command,
    began_at: i64,
    ended_at: Option<i64>,
    for_ms: Option<u64>,
    #[serde(skip)]
    guard: Option<FaultGuard>,
}

#[derive(Debug, Default)]
pub(super) struct FaultJournal {
    entries: Vec<JournalEntry>,
    version: u64,
}

impl FaultJournal {
    /// Adds a fault, and returns its id.
    pub(super) fn begin(
        &mut self,
        command: Command,
        guard: Option<FaultGuard>,
        began_at: i64,
        for_ms: Option<u64>,
    ) -> u64 {
        self.end_by(&command);
        if self.entries.len() >= REPORTED_FAULTS
            && let Some(oldest) = self.entries.iter().position(|entry| entry.ended_at.is_some())
        {
            self.entries.remove(oldest);
        }
        self.version += 1;
        self.entries.push(JournalEntry {
            id: self.version,
            command,
            began_at,
            ended_at: None,
            for_ms,
            guard,
        });
        self.version
    }

    /// Ends the faults that `command` ends.
    pub(super) fn end_by(&mut self, command: &Command) {
        self.end_where(|entry| is_ended_by(&entry.command, command));
    }

    /// Ends a fault whose time is over. If that needs a command, returns the command instead.
    pub(super) fn expire(&mut self, id: u64) -> Option<Command> {
        match self.entries.iter().find(|entry| entry.id == id)?.command {
            Command::Kill { broker } | Command::Stop { broker } => Some(Command::Restart { broker }),
            Command::Pause { broker } => Some(Command::Resume { broker }),
            _ => {
                self.end_where(|entry| entry.id == id);
                None
            }
        }
    }

    pub(super) fn is_active(&self, id: u64) -> bool {
        self.entries.iter().any(|entry| entry.id == id && entry.ended_at.is_none())
    }

    /// Grows with each change.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn latest(&self) -> &[JournalEntry] {
        &self.entries[self.entries.len().saturating_sub(REPORTED_FAULTS)..]
    }

    fn end_where(&mut self, has_ended: impl Fn(&JournalEntry) -> bool) {
        for entry in self.entries.iter_mut().filter(|entry| entry.ended_at.is_none() && has_ended(entry)) {
            drop(entry.guard.take());
            entry.ended_at = Some(now_ms());
            self.version += 1;
        }
    }
}

fn is_ended_by(fault: &Command, command: &Command) -> bool {
    let heals =
        |id: Option<i32>| matches!(command, Command::Heal { broker } if broker.is_none() || *broker == id);
    match *fault {
        Command::Kill { broker } | Command::Stop { broker } => *command == Command::Restart { broker },
        Command::Pause { broker } => {
            [Command::Resume { broker }, Command::Kill { broker }, Command::Stop { broker }].contains(command)
        }
        Command::Partition { a, b, .. } => {
            heals(Some(a))
                || heals(Some(b))
                || [Command::Join { a, b }, Command::Join { a: b, b: a }].contains(command)
        }
        Command::Intercept { broker, .. } => heals(broker),
        Command::BlackHole { broker }
        | Command::PartitionClients { broker }
        | Command::Delay { broker, .. }
        | Command::Throttle { broker, .. }
        | Command::DiskFull { broker }
        | Command::FsyncFails { broker }
        | Command::SlowDisk { broker, .. }
        | Command::ClockSkew { broker, .. } => heals(Some(broker)),
        Command::Status { .. }
        | Command::Restart { .. }
        | Command::Resume { .. }
        | Command::Join { .. }
        | Command::Heal { .. } => false,
    }
}

pub(super) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}
