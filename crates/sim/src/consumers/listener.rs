//! [`Listener`]: the callbacks of a member. They can be slow, fail, seek, write an open batch, and
//! commit.

use std::sync::Arc;

use milena::consumer::{GroupControl, RebalanceListener, StartAt};
use milena::{Error, Result, TopicPartition};

use super::batching::SharedBatch;
use super::operator::Control;
use super::program::{Program, partition_of};
use crate::history::{Partition, Release, Step};
use crate::plan::{CommitStyle, UsagePattern};

pub(super) struct Listener {
    program: Arc<Program>,
    batch: SharedBatch,
}

impl Listener {
    pub(super) fn new(program: &Arc<Program>, batch: &SharedBatch) -> Self {
        Self { program: Arc::clone(program), batch: Arc::clone(batch) }
    }

    fn begin(&self, partitions: &[TopicPartition]) -> Vec<Partition> {
        if std::mem::replace(&mut self.program.listener.lock().is_running, true) {
            self.program.report("dropped callback: the one before this one has not ended");
        }
        partitions.iter().map(|of| partition_of(&of.topic, of.partition)).collect()
    }

    fn end(&self, has_succeeded: bool) -> Result<()> {
        self.program.listener.lock().is_running = false;
        if has_succeeded {
            return Ok(());
        }
        self.program.listener.lock().has_unseen_error = true;
        self.program.callback_failures.notify_one();
        self.program.sim.visit("a rebalance callback failed");
        Err(Error::other("the callback has failed"))
    }
}

impl RebalanceListener for Listener {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> Result<()> {
        let partitions = self.begin(partitions);
        let program = Arc::clone(&self.program);
        for partition in &partitions {
            program.begin(*partition, Step::Assigned(StartAt::Committed));
            if program.follows(UsagePattern::Seeks, 6) {
                Control::Member(control.clone()).seek(
                    &program,
                    *partition,
                    program.random_start(None),
                );
            }
        }
        let result = self.end(program.work().await);
        // With KIP-848, `assigned` is called again for these partitions.
        if result.is_err() && program.settings.get("group.protocol") == Some("consumer") {
            partitions
                .into_iter()
                .for_each(|partition| program.release(partition, Release::Dropped));
        }
        result
    }

    async fn revoked(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> Result<()> {
        let partitions = self.begin(partitions);
        let program = Arc::clone(&self.program);
        let mut batch = self.batch.lock().await;
        let is_written = batch.write_or_drop(&program, control).await;
        if is_written && program.plan.commits != CommitStyle::Automatic {
            // The records are redelivered if it fails.
            if let Err(error) =
                program.within("commit", program.api_timeout(), control.commit()).await
            {
                program.sim.ignore_error(&error);
            }
        }
        drop(batch);
        let result = self.end(is_written && program.work().await);
        partitions.into_iter().for_each(|partition| program.release(partition, Release::Revoked));
        result
    }

    async fn lost(&mut self, _: &GroupControl, partitions: &[TopicPartition]) -> Result<()> {
        self.program.sim.visit("a member lost its partitions");
        let partitions = self.begin(partitions);
        partitions.into_iter().for_each(|partition| self.program.release(partition, Release::Lost));
        self.batch.lock().await.clear();
        self.end(self.program.work().await)
    }
}
