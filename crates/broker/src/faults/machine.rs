//! [`BrokerMachine`]: the disk and the clock of a broker, with their faults.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_storage::fs::DiskFaults;
use parking_lot::Mutex;

use super::network::FaultId;
use crate::tasks::{Clock, MAX_TIMEOUT};

/// A fault of a disk or a clock.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MachineFault {
    /// The disk is full.
    DiskFull,
    /// Each fsync fails.
    FsyncFails,
    /// Each change of the disk takes longer by this time.
    SlowDisk(Duration),
    /// The clock is wrong by this number of milliseconds.
    ClockSkew(i64),
}

/// The machine of one broker. It stays the same when the broker restarts.
#[derive(Debug, Default)]
pub(crate) struct BrokerMachine {
    pub(crate) disk: DiskFaults,
    pub(crate) clock: Clock,
    state: Mutex<MachineState>,
}

#[derive(Debug, Default)]
struct MachineState {
    last_id: FaultId,
    faults: BTreeMap<FaultId, MachineFault>,
}

impl BrokerMachine {
    pub(crate) fn begin(&self, fault: MachineFault) -> FaultId {
        let MachineState { last_id, faults } = &mut *self.state.lock();
        *last_id += 1;
        faults.insert(*last_id, fault);
        self.apply(faults);
        *last_id
    }

    pub(crate) fn end(&self, id: FaultId) {
        let faults = &mut self.state.lock().faults;
        faults.remove(&id);
        self.apply(faults);
    }

    pub(crate) fn heal(&self) {
        let faults = &mut self.state.lock().faults;
        faults.clear();
        self.apply(faults);
    }

    pub(crate) fn describe(&self) -> Vec<String> {
        let describe = |fault: &MachineFault| match fault {
            MachineFault::DiskFull => "disk full".to_owned(),
            MachineFault::FsyncFails => "fsync fails".to_owned(),
            MachineFault::SlowDisk(by) => format!("disk slow by {by:?}"),
            MachineFault::ClockSkew(ms) => format!("clock wrong by {ms} ms"),
        };
        self.state.lock().faults.values().map(describe).collect()
    }

    /// Gives the disk and the clock the combined effect of all faults.
    fn apply(&self, faults: &BTreeMap<FaultId, MachineFault>) {
        let faults = || faults.values();
        self.disk.set_full(faults().any(|fault| matches!(fault, MachineFault::DiskFull)));
        self.disk
            .set_failing_syncs(faults().any(|fault| matches!(fault, MachineFault::FsyncFails)));

        let mut slow = Duration::ZERO;
        let mut skew = 0_i64;
        for fault in faults() {
            match fault {
                MachineFault::SlowDisk(by) => slow = slow.saturating_add(*by).min(MAX_TIMEOUT),
                MachineFault::ClockSkew(ms) => skew = skew.saturating_add(*ms),
                MachineFault::DiskFull | MachineFault::FsyncFails => {}
            }
        }

        self.disk.set_delay(slow);
        self.clock.set_skew(skew);
    }
}
