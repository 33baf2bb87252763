//! [`Listener`]: the callbacks of a member. They can be slow, fail, seek and commit.

use std::sync::Arc;

use milena::consumer::{GroupControl, RebalanceListener, StartAt};
use milena::{Error, Result, TopicPartition};

use super::operator::Control;
use super::program::{Program, partition_of};
use crate::history::{Partition, Release, Step};
use crate::plan::{CommitStyle, UsagePattern};

pub(super) struct Listener {
    program: Arc<Program>,
    is_running: bool,
}

impl Listener {
    pub(super) fn new(program: &Arc<Program>) -> Self {
        Self { program: Arc::clone(program), is_running: false }
    }

    fn begin(&mut self, partitions: &[TopicPartition]) -> Vec<Partition> {
        if std::mem::replace(&mut self.is_running, true) {
            self.program.report("dropped callback: the one before this one has not ended");
        }
        partitions.iter().map(|of| partition_of(&of.topic, of.partition)).collect()
    }

    /// Does the work of a callback, and ends it.
    async fn end(&mut self) -> Result<()> {
        let has_succeeded = self.program.work().await;
        self.is_running = false;
        if has_succeeded {
            return Ok(());
        }
        self.program.sim.visit("a rebalance callback failed");
        Err(Error::other("the callback has failed"))
    }
}

impl RebalanceListener for Listener {
    async fn assigned(&mut self, control: &GroupControl, partitions: &[TopicPartition]) -> Result<()> {
        let (partitions, program) = (self.begin(partitions), Arc::clone(&self.program));
        for partition in &partitions {
            program.begin(*partition, Step::Assigned(StartAt::Committed));
            if program.follows(UsagePattern::Seeks, 6) {
                Control::Member(control.clone()).seek(&program, *partition, program.random_start(None));
            }
        }
        let result = self.end().await;
        // With KIP-848, `assigned` is called again for these partitions.
        if result.is_err() && program.settings.get("group.protocol") == Some("consumer") {
            partitions.into_iter().for_each(|partition| program.release(partition, Release::Dropped));
        }
        result
    }

    async fn revoked(&mut self, control: &GroupControl, partitions: &[TopicPartition]) -> Result<()> {
        let (partitions, program) = (self.begin(partitions), Arc::clone(&self.program));
        if program.plan.commits != CommitStyle::Automatic {
            // The records are redelivered if it fails.
            if let Err(error) = program.within("commit", program.api_timeout(), control.commit()).await {
                program.sim.ignore_error(&error);
            }
        }
        let result = self.end().await;
        partitions.into_iter().for_each(|partition| program.release(partition, Release::Revoked));
        result
    }

    async fn lost(&mut self, _: &GroupControl, partitions: &[TopicPartition]) -> Result<()> {
        self.program.sim.visit("a member lost its partitions");
        let partitions = self.begin(partitions);
        partitions.into_iter().for_each(|partition| self.program.release(partition, Release::Lost));
        self.end().await
    }
}
