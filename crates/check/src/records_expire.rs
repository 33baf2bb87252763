//! Plays `records-expire`, in which retention overtakes the committed offsets while the program is
//! down.
//!
//! No line of the input may expire unread, or the result would differ through no fault of the
//! program. So the program first commits what it has been fed. While it is down, each partition
//! gets a few filler records, which are deleted with all records before them. Its committed offset
//! is then below the log start offset, and `auto.offset.reset` decides whether it reads the lines
//! that have arrived since.

use std::time::Duration;

use anyhow::Context as _;
use milena::{Admin, TopicPartition};
use milena_broker::NewRecord;
use tokio::time::{Instant, sleep};

use super::feed::Feed;
use super::process::wait_until;
use super::rules::story::InputPlace;
use super::run::{Run, committed_offset, current_offsets};
use super::supervisor::StopSignal;

const FILLER_RECORDS: usize = 10;
/// A program that has exited so often at its invalid offsets will not get past them.
const MAX_EXITS: u32 = 3;
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Run<'_> {
    /// Returns the first surviving record of each partition in which records have expired.
    pub(super) async fn expire_records(&self) -> anyhow::Result<Vec<InputPlace>> {
        let Some(feed) = self.input.feed() else { return Ok(Vec::new()) };

        self.wait_until_committed(feed).await?;
        self.supervisor.begin_downtime("the program gets SIGTERM");
        self.supervisor.stop(StopSignal::Terminate).await?;
        self.supervisor.expire_sessions().await?;

        let log_starts = self.add_and_delete_fillers(feed).await?;

        // Half of the remaining lines are there at the restart. A program that jumps to the end of
        // the log then needs the other half, or it would have nothing to commit.
        feed.release_up_to((feed.released_lines() + feed.total()) as f64 / 2.0);
        wait_until(self.setup.args.timeout, || feed.written() == feed.released_lines()).await;

        let exits = self.supervisor.status().exits;
        self.supervisor.start();
        wait_until(self.setup.args.timeout, || {
            self.has_valid_positions(&log_starts)
                || self.supervisor.status().exits >= exits + MAX_EXITS
        })
        .await;
        Ok(log_starts)
    }

    /// Whether the running program has got past the expired records in each of these partitions.
    pub(super) fn has_valid_positions(&self, log_starts: &[InputPlace]) -> bool {
        let positions = self.cluster.traffic().positions;
        log_starts.iter().all(|start| positions.get(&start.partition) >= Some(&start.offset))
    }

    /// Gives the program the time to commit all lines that have been released.
    async fn wait_until_committed(&self, feed: &Feed) -> anyhow::Result<()> {
        let lines = i64::try_from(feed.released_lines())?;
        let until = Instant::now() + self.plan.request_timeout;
        while self.sample_input(&self.groups().await?).committed < lines && Instant::now() < until {
            sleep(COMMIT_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Appends filler records to the input partitions, deletes everything up to their end, and
    /// returns the new log starts. Leaves out the partitions that the program has not committed to
    /// their end, and those that get no more input.
    async fn add_and_delete_fillers(&self, feed: &Feed) -> anyhow::Result<Vec<InputPlace>> {
        let groups = self.groups().await?;
        let offsets = current_offsets(&groups);
        let fillers = vec![NewRecord::default(); FILLER_RECORDS];

        let mut log_starts = Vec::new();
        for partition in feed.partitions().filter(|partition| partition.is_waiting_for_release()) {
            if committed_offset(&offsets, &partition.name) == Some(partition.end_offset()) {
                let (topic, number) = &partition.name;
                let first = self.cluster.produce(topic, *number, &fillers).await?;
                log_starts.push(InputPlace {
                    partition: partition.name.clone(),
                    offset: first + FILLER_RECORDS as i64,
                });
            }
        }
        if log_starts.is_empty() {
            return Ok(log_starts);
        }

        let admin = Admin::new(
            self.cluster.admin_config().set("bootstrap.servers", &self.cluster.tool_bootstrap()),
        )?;
        let place = |InputPlace { partition: (topic, number), offset }: &InputPlace| {
            (TopicPartition::new(topic.as_str(), *number), *offset)
        };
        admin
            .delete_records(log_starts.iter().map(place))
            .await?
            .all()
            .context("cannot delete records of the input")?;

        // The deletion has no duration, so its entry in the journal ends at once.
        drop(
            self.supervisor.record_fault("retention deletes records beyond the committed offsets"),
        );
        Ok(log_starts)
    }
}
