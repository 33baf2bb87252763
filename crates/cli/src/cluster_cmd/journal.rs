//! [`FaultJournal`]: the active faults of a cluster, and the latest ones that have ended.

use milena_broker::FaultGuard;
use milena_ui::control::ReportedFault;

use crate::args::ClusterCommand as Command;

/// The number of faults that `watch` reports.
const REPORTED_FAULTS: usize = 100;

#[derive(Debug)]
struct JournalEntry {
    fault: ReportedFault<Command>,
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
            && let Some(oldest) = self.entries.iter().position(|entry| entry.fault.ended_at.is_some())
        {
            self.entries.remove(oldest);
        }
        self.version += 1;
        let fault = ReportedFault { id: self.version, command, began_at, ended_at: None, for_ms };
        self.entries.push(JournalEntry { fault, guard });
        self.version
    }

    /// Ends the faults that `command` ends.
    pub(super) fn end_by(&mut self, command: &Command) {
        self.end_where(|entry| is_ended_by(&entry.fault.command, command));
    }

    /// Ends a fault whose time is over. If that needs a command, returns the command instead.
    pub(super) fn expire(&mut self, id: u64) -> Option<Command> {
        match self.entries.iter().find(|entry| entry.fault.id == id)?.fault.command {
            Command::Kill { broker } | Command::Stop { broker } => Some(Command::Restart { broker }),
            Command::Pause { broker } => Some(Command::Resume { broker }),
            _ => {
                self.end_where(|entry| entry.fault.id == id);
                None
            }
        }
    }

    pub(super) fn is_active(&self, id: u64) -> bool {
        self.entries.iter().any(|entry| entry.fault.id == id && entry.fault.ended_at.is_none())
    }

    /// Grows with each change.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn latest(&self) -> Vec<ReportedFault<Command>> {
        let older = self.entries.len().saturating_sub(REPORTED_FAULTS);
        self.entries.iter().skip(older).map(|entry| entry.fault.clone()).collect()
    }

    fn end_where(&mut self, has_ended: impl Fn(&JournalEntry) -> bool) {
        for entry in
            self.entries.iter_mut().filter(|entry| entry.fault.ended_at.is_none() && has_ended(entry))
        {
            drop(entry.guard.take());
            entry.fault.ended_at = Some(now_ms());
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
