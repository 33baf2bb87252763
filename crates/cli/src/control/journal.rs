//! [`FaultJournal`]: the faults and scenarios that commands have begun, by their handles.

use milena_broker::FaultGuard;
use milena_control::{Command, ControlError, ReportedFault};

/// The journal keeps all active faults, and so many that have ended.
const MAX_ENDED: usize = 100;
const MAX_ACTIVE: usize = 1000;

#[derive(Debug)]
struct JournalEntry {
    fault: ReportedFault,
    guard: Option<FaultGuard>,
    /// Whether this kill or stop was ended while its broker could not start.
    awaits_restart: bool,
}

impl JournalEntry {
    fn is_active(&self) -> bool {
        self.fault.ended_at.is_none()
    }

    fn report(&self) -> ReportedFault {
        let hits = self.guard.as_ref().map_or(self.fault.hits, FaultGuard::hits);
        ReportedFault { hits, ..self.fault.clone() }
    }
}

#[derive(Debug, Default)]
pub(super) struct FaultJournal {
    entries: Vec<JournalEntry>,
    last_handle: u64,
    version: u64,
}

impl FaultJournal {
    pub(super) fn check_room(&self) -> Result<(), ControlError> {
        if self.entries.iter().filter(|entry| entry.is_active()).count() < MAX_ACTIVE {
            return Ok(());
        }
        Err(ControlError::failed(format!("{MAX_ACTIVE} faults are active: end some of them, or heal")))
    }

    /// Adds a fault, and returns its handle.
    pub(super) fn begin(
        &mut self,
        command: Command,
        guard: Option<FaultGuard>,
        began_at: i64,
        for_ms: Option<u64>,
    ) -> u64 {
        self.end_by(&command);
        let mut surplus =
            self.entries.iter().filter(|entry| !entry.is_active()).count().saturating_sub(MAX_ENDED);
        self.entries.retain(|entry| {
            let is_removed = surplus > 0 && !entry.is_active();
            surplus -= usize::from(is_removed);
            !is_removed
        });
        self.version += 1;
        self.last_handle += 1;
        let fault =
            ReportedFault { fault: self.last_handle, command, began_at, ended_at: None, for_ms, hits: None };
        self.entries.push(JournalEntry { fault, guard, awaits_restart: false });
        self.last_handle
    }

    /// Ends the faults that `command` ends.
    pub(super) fn end_by(&mut self, command: &Command) {
        self.end_where(|fault| is_ended_by(&fault.command, command));
    }

    /// Ends one fault. If that needs a command, returns the command instead. A fault that has ended is no error.
    pub(super) fn end(&mut self, handle: u64) -> Result<Option<Command>, ControlError> {
        if !(1..=self.last_handle).contains(&handle) {
            return Err(ControlError::failed(format!("unknown fault {handle}: `status` lists the faults")));
        }
        let active = || self.entries.iter().filter(|entry| entry.is_active()).map(|entry| &entry.fault);
        let Some(fault) = active().find(|fault| fault.fault == handle) else { return Ok(None) };
        let is_alone = active().filter(|other| other.command == fault.command).count() == 1;
        match fault.command {
            Command::Kill { broker } | Command::Stop { broker } if self.is_in_black_hole(broker) => {
                for entry in &mut self.entries {
                    entry.awaits_restart |= entry.fault.fault == handle;
                }
                Ok(None)
            }
            Command::Kill { broker } | Command::Stop { broker } => Ok(Some(Command::Restart { broker })),
            Command::Pause { broker } if is_alone => Ok(Some(Command::Resume { broker })),
            Command::Play { .. } => Err(ControlError::failed("a scenario ends by itself: wait for it")),
            _ => {
                self.mark_ended(handle);
                Ok(None)
            }
        }
    }

    fn is_in_black_hole(&self, broker: i32) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.is_active() && entry.fault.command == Command::BlackHole { broker })
    }

    /// Returns the restarts that have waited for the end of a black hole.
    pub(super) fn take_due_restarts(&mut self) -> Vec<Command> {
        let mut restarts = Vec::new();
        for index in 0..self.entries.len() {
            let entry = &self.entries[index];
            if let Some(broker) = entry.fault.command.broker()
                && entry.awaits_restart
                && entry.is_active()
                && !self.is_in_black_hole(broker)
            {
                self.entries[index].awaits_restart = false;
                restarts.push(Command::Restart { broker });
            }
        }
        restarts
    }

    pub(super) fn mark_ended(&mut self, handle: u64) {
        self.end_where(|fault| fault.fault == handle);
    }

    /// Grows with each change.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn faults(&self) -> Vec<ReportedFault> {
        self.entries.iter().map(JournalEntry::report).collect()
    }

    pub(super) fn hits(&self, handle: u64) -> Option<u64> {
        self.entries.iter().find(|entry| entry.fault.fault == handle)?.report().hits
    }

    fn end_where(&mut self, has_ended: impl Fn(&ReportedFault) -> bool) {
        for entry in self.entries.iter_mut().filter(|entry| entry.is_active() && has_ended(&entry.fault)) {
            entry.fault.hits = entry.guard.take().and_then(|guard| guard.hits());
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
        _ => fault.is_fault() && heals(fault.broker()),
    }
}

pub(super) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}
