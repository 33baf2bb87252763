//! [`Control`]: what a program does with the control of its consumer. Another task of the program
//! seeks and pauses with it.

use std::sync::Arc;

use milena::consumer::{ConsumerControl, GroupControl, StartAt};
use tokio::time::sleep;

use super::program::{Program, public};
use crate::history::{Partition, Step};
use crate::plan::{UsagePattern, ms, secs};
use crate::sim::{Phase, Trigger};

/// The control of either kind of consumer.
#[derive(Clone)]
pub(super) enum Control {
    Standalone(ConsumerControl),
    Member(GroupControl),
}

impl Control {
    pub(super) fn position(&self, partition: Partition) -> Option<i64> {
        match self {
            Self::Standalone(control) => control.position(&public(partition)),
            Self::Member(control) => control.position(&public(partition)),
        }
    }

    /// Seeks in a partition, if the program has it.
    pub(super) fn seek(&self, program: &Program, partition: Partition, start: StartAt) {
        let result = match self {
            _ if !program.owned().contains(&partition) => return,
            Self::Standalone(control) => control.seek(&public(partition), start),
            Self::Member(control) => control.seek(&public(partition), start),
        };
        if result.is_ok() {
            program.begin(partition, Step::Sought(start));
            if let Some(state) =
                program.sim.registry.cluster_state().partition(partition.0, partition.1)
            {
                program.sim.trigger(Trigger::Seek, state.leader);
            }
        }
    }

    fn set_paused(&self, program: &Program, partition: Partition, is_paused: bool) {
        let result = match (self, is_paused) {
            (Self::Standalone(control), true) => control.pause(&public(partition)),
            (Self::Standalone(control), false) => control.resume(&public(partition)),
            (Self::Member(control), true) => control.pause(&public(partition)),
            (Self::Member(control), false) => control.resume(&public(partition)),
        };
        if result.is_ok() {
            program.record(partition, Step::Paused(is_paused));
        }
    }

    /// Makes several calls for one partition without an `await`, so that the driver sees only their
    /// combined effect.
    pub(super) fn call_in_burst(&self, program: &Program, partition: Partition) {
        let count = program.rng().range(2, 5);
        for _ in 0..count {
            let call = program.rng().below(5);
            match (call, self) {
                (0, Self::Member(control)) => drop(control.commit_async()),
                (0..=2, _) => {
                    self.seek(program, partition, program.random_start(self.position(partition)));
                }
                _ => self.set_paused(program, partition, call == 3),
            }
        }
        self.set_paused(program, partition, false);
    }

    /// Seeks and pauses until all faults are healed. At the end of the run, it shows the positions
    /// to the checkers.
    pub(super) async fn operate(self, program: Arc<Program>) {
        let mut paused = Vec::new();
        while program.sim.phase() == Phase::Running {
            sleep(program.up_to(secs(2))).await;
            let owned = program.owned();
            let Some(&partition) = owned.get(program.rng().index(owned.len())) else { continue };
            if program.follows(UsagePattern::Seeks, 4) {
                self.seek(&program, partition, program.random_start(self.position(partition)));
            }
            if program.follows(UsagePattern::Pauses, 2) {
                let is_paused = program.rng().percent(50);
                self.set_paused(&program, partition, is_paused);
                paused.push(partition);
            }
        }
        for partition in paused {
            self.set_paused(&program, partition, false);
        }
        loop {
            sleep(ms(200)).await;
            for partition in
                program.owned().into_iter().filter(|_| program.sim.phase() == Phase::Draining)
            {
                let position = self.position(partition);
                program.with_state(|state| {
                    state.owned.get_mut(&partition).map(|owned| owned.position = position)
                });
            }
        }
    }
}
