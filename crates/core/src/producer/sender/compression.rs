//! Compresses batches on other threads before they are sent.
//!
//! A job takes queued batches, and returns them as waiting ones. Jobs can end in any order, so only
//! one batch of a partition is compressed at a time. Otherwise a small batch could finish before
//! the large one in front of it, and its records would be written first.

use std::sync::Arc;

use milena_protocol::records::RecordsError;

use super::expiry::BatchExpiry;
use super::turn::{SenderSettings, SenderTurn};
use crate::network::NodeId;
use crate::producer::buffer_pool::QueueId;
use crate::producer::completion::Outcome;
use crate::producer::compression_job::{BatchCompression, CompressionJob, FinishedCompression};
use crate::producer::error::{ProduceError, encoding_error_kind};
use crate::producer::open_batch::OpenBatch;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::size_limits::{BatchLimit, Room};
use crate::work;

/// The size at which a job gets no further batch. Small batches share a job, because each finished
/// job wakes the driver.
const JOB_BYTES: usize = 128 << 10;

/// The maximum number of jobs per node at the same time, enough to use 8 processors. Meanwhile new
/// records stay in their queues.
const JOBS_MAX: usize = 8;

/// A safety margin for the estimated compression ratio. The next batch may compress less well than
/// the last one. If it then exceeds its limit, it is split and compressed again.
const RATIO_MARGIN: f64 = 0.85;

/// The compression jobs for the partitions of one node.
#[derive(Debug, Default)]
pub(super) struct NodeCompression {
    running_jobs: usize,
    /// The index of the node's partition that is compressed next. If each round started at the
    /// first one, the last partitions would starve whenever `JOBS_MAX` ends a round early.
    next_place: usize,
}

impl NodeCompression {
    pub(super) fn has_running_jobs(&self) -> bool {
        self.running_jobs > 0
    }

    /// Starts to compress one batch of each of the node's partitions `ids`, up to the maximum
    /// number of jobs.
    pub(super) fn start_jobs(
        &mut self,
        node: NodeId,
        ids: &[QueueId],
        partitions: &mut Partitions,
        turn: &mut SenderTurn<'_>,
    ) {
        let settings = turn.settings;
        let limit = settings.limits.sent_batch(turn.client.network.sizes(node));

        let mut job = CompressionJob::new(node);
        for _ in 0..ids.len() {
            // Returning here drops no batch: `running_jobs` grows only when a job starts, and `job`
            // is then replaced by an empty one.
            if self.running_jobs == JOBS_MAX {
                return;
            }

            work::count(1);
            let place = self.next_place % ids.len();
            self.next_place = place + 1;
            let Some(partition) = partitions.expected_mut(ids[place]) else { continue };
            let Some(batch) = take_batch_to_compress(partition, limit, turn) else { continue };

            partition.compressing = true;
            job.push(BatchCompression::new(
                ids[place],
                batch,
                settings.compression,
                settings.compression_level,
            ));

            if job.bytes >= JOB_BYTES {
                self.start_job(job, turn);
                job = CompressionJob::new(node);
            }
        }

        if !job.batches.is_empty() {
            self.start_job(job, turn);
        }
    }

    fn start_job(&mut self, job: CompressionJob, turn: &mut SenderTurn<'_>) {
        self.running_jobs += 1;
        turn.client.run(Box::new(job));
    }

    pub(super) fn note_job_ended(&mut self) {
        // The count can be zero already, if the node has left the metadata and has returned while
        // the job was running.
        self.running_jobs = self.running_jobs.saturating_sub(1);
    }
}

/// Takes the partition's oldest queued batch, if that is the next one to be sent. A batch that
/// cannot be sent yet stays in the queue, where it can still take more records.
fn take_batch_to_compress(
    partition: &PartitionState,
    limit: BatchLimit,
    turn: &SenderTurn<'_>,
) -> Option<OpenBatch> {
    let has_earlier_batch = partition.compressing || !partition.waiting.is_empty();
    let is_blocked = partition.blocked(turn.settings.policy, turn.now).is_some();
    if has_earlier_batch || is_blocked || partition.queue.oldest().is_none() {
        return None;
    }

    let limit = limit.before_compression(partition.compression_ratio);
    partition.queue.take_within(Room::UNLIMITED, limit, partition.is_failing, turn.pool(), turn.now)
}

/// Makes a batch from a finished job a waiting batch of its partition, or fails its records if the
/// codec has failed.
pub(super) fn finish_batch(
    compression: BatchCompression,
    partitions: &mut Partitions,
    expiry: &mut BatchExpiry,
    settings: &SenderSettings,
) {
    let id = compression.queue;
    let FinishedCompression { completer, appended_at, result } = compression.finish();
    let Some(partition) = partitions.expected_mut(id) else { return };
    partition.compressing = false;

    match result {
        Ok((compressed, memory)) => {
            let ratio = completer.sizes.batch as f64 / compressed.len() as f64;
            partition.compression_ratio = (ratio * RATIO_MARGIN).max(1.0);

            let order = partition.next_order(compressed.record_count());
            let batch = ProducerBatch::unsealed(completer, compressed, memory, appended_at, order);
            // Expiry skips a batch that is being compressed, so its deadline is checked again here.
            expiry.watch_batch(&batch, settings);
            partition.waiting.push_back(batch);
        }
        // The batch has no sequence numbers yet, so its failure leaves no gap.
        Err(error) => {
            completer.complete(encoding_failure(&partition.queue, &error));
        }
    }
}

/// The result for the records of a batch that could not be compressed or sealed.
pub(super) fn encoding_failure(queue: &PartitionQueue, error: &RecordsError) -> Outcome {
    Outcome::Failed(ProduceError::Encoding {
        topic: Arc::clone(&queue.topic),
        partition: queue.partition,
        cause: error.to_string().into(),
        kind: encoding_error_kind(error),
    })
}
