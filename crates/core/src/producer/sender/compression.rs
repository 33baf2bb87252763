//! Compresses batches on other threads before they are sent. Batches are grouped, because each finished job wakes the driver.

use std::sync::Arc;

use milena_protocol::records::Compression;

use super::{ProducerTurn, Sender};
use crate::cluster::NodeId;
use crate::producer::completion::Outcome;
use crate::producer::compression_job::BatchCompression;
use crate::producer::error::encoding_fault;
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::size_limits::Room;
use crate::producer::{CompressionJob, ProduceError};
use crate::work;

/// The size of a group in bytes. A new job starts when it is reached.
const COMPRESSION_GROUP_BYTES: usize = 128 << 10;

/// The maximum number of jobs per node at the same time, enough to use 8 processors. Meanwhile new records stay in their queues.
const JOBS_MAX: usize = 8;

/// The next batch may compress less well than the last one. If it then exceeds its limit, it is split and compressed again.
const RATIO_MARGIN: f64 = 0.85;

impl Sender {
    /// Starts to compress a batch of each partition of the node, up to the maximum number of jobs.
    pub(super) fn compress(&mut self, node: NodeId, turn: &mut ProducerTurn<'_>) {
        let Self { settings, routes, partitions, accumulator, .. } = self;
        let Some(queue) = routes.nodes.get_mut(&node) else { return };
        if settings.compression == Compression::None {
            return;
        }
        let limit = settings.limits.sent_batch(&turn.client.network.link_capacity(node));
        let mut job = CompressionJob::new(node);
        for _ in 0..queue.partitions.len() {
            if queue.compression_jobs == JOBS_MAX {
                return;
            }
            work::count(1);
            let place = queue.next_compressed % queue.partitions.len();
            queue.next_compressed = place + 1;
            let id = queue.partitions[place];
            let Some(partition) = partitions.get_mut(id) else { continue };
            let is_ahead = partition.compressing || !partition.waiting.is_empty();
            let is_blocked = partition.blocked(settings.idempotent, settings.in_order, turn.now).is_some();
            if is_ahead || is_blocked || partition.queue.oldest().is_none() {
                continue;
            }
            let limit = limit.before_compression(partition.compression_ratio);
            let Some(batch) = partition.queue.take_within(Room::UNLIMITED, limit, accumulator.pool()) else {
                continue;
            };
            partition.compressing = true;
            job.push(BatchCompression::new(id, batch, settings.compression, settings.compression_level));
            if job.bytes >= COMPRESSION_GROUP_BYTES {
                queue.compression_jobs += 1;
                turn.client.run(Box::new(std::mem::replace(&mut job, CompressionJob::new(node))));
            }
        }
        if !job.batches.is_empty() {
            queue.compression_jobs += 1;
            turn.client.run(Box::new(job));
        }
    }

    /// Takes compressed batches back.
    pub(super) fn handle_compressed(&mut self, job: CompressionJob) {
        if let Some(queue) = self.routes.nodes.get_mut(&job.node) {
            queue.compression_jobs = queue.compression_jobs.saturating_sub(1);
        }
        for batch in job.batches {
            self.handle_compressed_batch(batch);
        }
    }

    fn handle_compressed_batch(&mut self, batch: BatchCompression) {
        let index = batch.queue;
        let (completer, created_at, result) = batch.finish();
        let Some(partition) = self.partitions.get_mut(index) else { return };
        partition.compressing = false;
        match result {
            Ok((batch, memory)) => {
                // Expiry skips a batch that is being compressed, so its deadline is checked again here.
                self.next_expiry = self.next_expiry.min(created_at + self.settings.delivery_timeout);
                let ratio = completer.sizes.batch as f64 / batch.len() as f64;
                partition.compression_ratio = (ratio * RATIO_MARGIN).max(1.0);
                let order = partition.next_order(batch.record_count());
                let batch = ProducerBatch::unsealed(completer, batch, memory, created_at, order);
                partition.waiting.push_back(batch);
            }
            Err(error) => {
                let (topic, id) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
                let (cause, fault) = (error.to_string().into(), encoding_fault(&error));
                let error = ProduceError::Encoding { topic, partition: id, cause, fault };
                completer.complete(Outcome::Failed(error));
            }
        }
    }
}
