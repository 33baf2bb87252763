//! [`FaultJournal`]: the faults and scenarios that commands have begun, by their handles.

use milena_broker::FaultGuard;
use milena_control::{Command, ControlError, ReportedFault};
use tokio::sync::watch;

/// The number of ended faults that the journal keeps, in addition to all active ones.
const MAX_ENDED: usize = 100;
const MAX_ACTIVE: usize = 1000;

#[derive(Debug)]
struct JournalEntry {
    fault: ReportedFault,
    guard: Option<FaultGuard>,
    /// Whether this kill or stop was ended while its broker could not start.
    awaits_restart: bool,
    /// Cancels a scenario. The channel closes when the scenario has let go of the cluster.
    cancel: Option<watch::Sender<()>>,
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

/// What is left to do for the faults of a test that has ended.
#[derive(Default)]
pub(super) struct TestCleanup {
    /// The scenarios that still run.
    pub(super) scenarios: Vec<watch::Sender<()>>,
    /// The handles of the faults that are still active, in the order in which they can end.
    pub(super) faults: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct FaultJournal {
    entries: Vec<JournalEntry>,
    last_handle: u64,
    version: u64,
    running_tests: usize,
    /// Faults with higher handles belong to the running tests.
    last_handle_before_tests: u64,
}

impl FaultJournal {
    pub(super) fn check_room(&self) -> Result<(), ControlError> {
        if self.entries.iter().filter(|entry| entry.is_active()).count() < MAX_ACTIVE {
            return Ok(());
        }
        Err(ControlError::failed(format!(
            "{MAX_ACTIVE} faults are active: end some of them, or heal"
        )))
    }

    /// Adds a fault, and returns its handle.
    pub(super) fn begin(
        &mut self,
        command: Command,
        guard: Option<FaultGuard>,
        began_at: i64,
        for_ms: Option<u64>,
    ) -> u64 {
        // A new fault can end an earlier one: a kill ends a pause.
        self.end_by(&command);
        self.forget_oldest_ended();

        self.version += 1;
        self.last_handle += 1;
        let fault = ReportedFault {
            fault: self.last_handle,
            command,
            began_at,
            ended_at: None,
            for_ms,
            hits: None,
        };
        self.entries.push(JournalEntry { fault, guard, awaits_restart: false, cancel: None });
        self.last_handle
    }

    /// Removes the oldest entries of ended faults, so that at most [`MAX_ENDED`] remain.
    fn forget_oldest_ended(&mut self) {
        let ended = self.entries.iter().filter(|entry| !entry.is_active()).count();
        let mut surplus = ended.saturating_sub(MAX_ENDED);

        self.entries.retain(|entry| {
            let is_removed = surplus > 0 && !entry.is_active();
            surplus -= usize::from(is_removed);
            !is_removed
        });
    }

    /// Adds a scenario. Returns its handle, and a receiver that changes if the scenario is
    /// cancelled.
    pub(super) fn begin_scenario(&mut self, command: Command) -> (u64, watch::Receiver<()>) {
        let handle = self.begin(command, None, now_ms(), None);
        let (cancel, cancelled) = watch::channel(());
        self.entries.last_mut().expect("`begin` has added an entry").cancel = Some(cancel);
        (handle, cancelled)
    }

    pub(super) fn begin_test(&mut self) {
        if self.running_tests == 0 {
            self.last_handle_before_tests = self.last_handle;
        }
        self.running_tests += 1;
    }

    /// Returns `None` if the test has started no fault, or if another test still runs.
    ///
    /// A fault does not say which test has started it. So tests that overlap count as one:
    /// otherwise a short test would restart the broker that a longer one has just killed, and the
    /// longer one would pass without having met its fault.
    pub(super) fn end_test(&mut self) -> Option<TestCleanup> {
        self.running_tests = self.running_tests.saturating_sub(1);
        if self.running_tests > 0 || self.last_handle == self.last_handle_before_tests {
            return None;
        }

        let before = std::mem::replace(&mut self.last_handle_before_tests, self.last_handle);
        let mut active: Vec<_> = self
            .entries
            .iter()
            .filter(|entry| entry.is_active() && entry.fault.fault > before)
            .collect();
        // Faults without a guard, such as kills, end last, because a broker cannot restart while
        // its disk is still broken.
        active.sort_by_key(|entry| entry.guard.is_none());

        let mut cleanup = TestCleanup::default();
        for entry in active {
            match &entry.cancel {
                Some(cancel) => cleanup.scenarios.push(cancel.clone()),
                None => cleanup.faults.push(entry.fault.fault),
            }
        }
        Some(cleanup)
    }

    /// Whether the command of any active fault or scenario meets a condition.
    pub(super) fn has_active(&self, condition: impl Fn(&Command) -> bool) -> bool {
        self.entries.iter().any(|entry| entry.is_active() && condition(&entry.fault.command))
    }

    /// Whether `remedy` would end an active fault.
    pub(super) fn has_fault_ended_by(&self, remedy: &Command) -> bool {
        self.has_active(|fault| is_ended_by(fault, remedy))
    }

    /// Ends the faults that `command` ends.
    pub(super) fn end_by(&mut self, command: &Command) {
        self.end_where(|fault| is_ended_by(&fault.command, command));
    }

    /// Ends one fault. If ending it takes a command, such as `restart` for a kill, returns that
    /// command for the caller to apply. It is not an error if the fault has already ended.
    pub(super) fn end(&mut self, handle: u64) -> Result<Option<Command>, ControlError> {
        if !(1..=self.last_handle).contains(&handle) {
            return Err(ControlError::failed(format!(
                "unknown fault {handle}: `status` lists the faults"
            )));
        }

        let active =
            || self.entries.iter().filter(|entry| entry.is_active()).map(|entry| &entry.fault);
        let Some(fault) = active().find(|fault| fault.fault == handle) else { return Ok(None) };
        let is_alone = active().filter(|other| other.command == fault.command).count() == 1;

        match fault.command {
            // The broker cannot start in a black hole, so `take_due_restarts` restarts it later.
            Command::Kill { broker } | Command::Stop { broker }
                if self.is_in_black_hole(broker) =>
            {
                for entry in &mut self.entries {
                    entry.awaits_restart |= entry.fault.fault == handle;
                }
                Ok(None)
            }
            Command::Kill { broker } | Command::Stop { broker } => {
                Ok(Some(Command::Restart { broker }))
            }
            // If the broker was paused more than once, only the end of the last pause resumes it.
            Command::Pause { broker } if is_alone => Ok(Some(Command::Resume { broker })),
            Command::Play { .. } => {
                Err(ControlError::failed("a scenario ends by itself: wait for it"))
            }
            _ => {
                self.mark_ended(handle);
                Ok(None)
            }
        }
    }

    fn is_in_black_hole(&self, broker: i32) -> bool {
        self.has_active(|fault| *fault == Command::BlackHole { broker })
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
        for entry in
            self.entries.iter_mut().filter(|entry| entry.is_active() && has_ended(&entry.fault))
        {
            entry.fault.hits = entry.guard.take().and_then(|guard| guard.hits());
            entry.fault.ended_at = Some(now_ms());
            self.version += 1;
        }
    }
}

fn is_ended_by(fault: &Command, command: &Command) -> bool {
    let heals = |id: Option<i32>| match command {
        Command::Heal { broker } => broker.is_none() || *broker == id,
        _ => false,
    };

    match *fault {
        Command::Kill { broker } | Command::Stop { broker } => {
            *command == Command::Restart { broker }
        }
        Command::Pause { broker } => {
            [Command::Resume { broker }, Command::Kill { broker }, Command::Stop { broker }]
                .contains(command)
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
