//! Compresses batches in a job, which can run on a separate thread so that the driver is not
//! blocked.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use milena_protocol::records::{BatchBuilder, CompressedBatch, Compression, RecordsError};

use super::buffer_pool::{QueueId, Reservation};
use super::completion::Completer;
use super::open_batch::{AppendTimes, OpenBatch};
use crate::cluster::NodeId;
use crate::engine::Job;

/// Batches that a thread compresses one after the other. They return together, because each return
/// wakes the driver.
#[derive(Debug)]
pub struct CompressionJob {
    /// The leader of the batches' partitions.
    pub(crate) node: NodeId,
    pub(crate) batches: Vec<BatchCompression>,
    /// The size of the batches before compression.
    pub(crate) bytes: usize,
}

impl CompressionJob {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { node, batches: Vec::new(), bytes: 0 }
    }

    pub(crate) fn push(&mut self, batch: BatchCompression) {
        self.bytes += batch.size();
        self.batches.push(batch);
    }
}

impl Job for CompressionJob {
    /// Compresses all batches. If a codec panics, only that batch fails.
    fn run(&mut self) {
        for batch in &mut self.batches {
            let _ = catch_unwind(AssertUnwindSafe(|| batch.run()));
        }
    }

    fn expected_time(&self) -> Duration {
        self.batches
            .iter()
            .map(BatchCompression::expected_time)
            .fold(Duration::ZERO, Duration::saturating_add)
    }
}

/// A batch with its codec. Dropping it fails the batch's records.
#[derive(Debug)]
pub(crate) struct BatchCompression {
    pub(crate) queue: QueueId,
    completer: Completer,
    appended_at: AppendTimes,
    memory: Reservation,
    codec: Compression,
    level: Option<i32>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Waiting(BatchBuilder),
    Done(Result<CompressedBatch, RecordsError>),
    /// The codec is running, or has panicked.
    Lost,
}

/// A batch after its compression.
pub(crate) struct FinishedCompression {
    pub(crate) completer: Completer,
    pub(crate) appended_at: AppendTimes,
    /// The compressed batch with its reserved memory, or the codec's error.
    pub(crate) result: Result<(CompressedBatch, Reservation), RecordsError>,
}

impl BatchCompression {
    pub(crate) fn new(
        queue: QueueId,
        batch: OpenBatch,
        codec: Compression,
        level: Option<i32>,
    ) -> Self {
        let OpenBatch { builder, memory, completer, appended_at, .. } = batch;
        Self { queue, completer, appended_at, memory, codec, level, stage: Stage::Waiting(builder) }
    }

    fn size(&self) -> usize {
        match &self.stage {
            Stage::Waiting(builder) => builder.len(),
            Stage::Done(Ok(batch)) => batch.len(),
            Stage::Done(Err(_)) | Stage::Lost => 0,
        }
    }

    /// Estimates the time for compressing JSON. A small batch counts as 1 KiB, because the codec
    /// must reset its tables for each one.
    fn expected_time(&self) -> Duration {
        let micros_per_kib = match self.codec {
            Compression::None | Compression::Lz4 | Compression::Snappy => 4,
            // The high levels of zstd are up to a hundred times slower than its default.
            Compression::Zstd if self.level.is_some_and(|level| level > 9) => return Duration::MAX,
            Compression::Zstd | Compression::Gzip => 30,
        };
        Duration::from_micros(micros_per_kib * self.size().div_ceil(1 << 10) as u64)
    }

    /// Compresses the batch. Does nothing if it was already compressed.
    fn run(&mut self) {
        let builder = match std::mem::replace(&mut self.stage, Stage::Lost) {
            Stage::Waiting(builder) => builder,
            stage => {
                self.stage = stage;
                return;
            }
        };

        let mut result = builder.compress(self.codec, self.level, Vec::new());
        match &mut result {
            // If compression does not make the batch smaller, send it uncompressed, like
            // librdkafka. Each batch states its own codec.
            Ok(batch) if batch.len() >= builder.len() => *batch = builder.clone().uncompressed(),
            // Free the unused capacity, because only the compressed size stays reserved,
            // and the batch may wait a long time.
            Ok(batch) => batch.shrink_to_fit(),
            Err(_) => {}
        }

        self.stage = Stage::Done(result);
        self.memory.recycle(builder.into_buffer());
    }

    /// Compresses the batch unless a job has done so, and returns the result.
    pub(crate) fn finish(mut self) -> FinishedCompression {
        self.run();

        let Self { completer, appended_at, mut memory, stage, .. } = self;
        let result = match stage {
            Stage::Done(result) => result.map(|batch| {
                memory.shrink_to(batch.len());
                (batch, memory)
            }),
            Stage::Waiting(_) | Stage::Lost => {
                Err(RecordsError::Malformed { what: "a compression that did not end" })
            }
        };
        FinishedCompression { completer, appended_at, result }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::producer::buffer_pool::BufferPool;
    use crate::producer::completion::IncompleteBatches;
    use crate::time::Instant;

    #[test]
    fn compressed_batch_uses_no_more_than_its_reserved_memory() {
        let pool = Arc::new(BufferPool::new(4 << 20, 4 << 20));
        let completer = || Arc::<IncompleteBatches>::default().open("t".into(), 0);
        for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            let memory = pool.try_reserve(1 << 20, QueueId(0)).expect("free");
            let mut batch = OpenBatch::new(memory, &pool, completer(), Instant::ORIGIN);
            for _ in 0..10 {
                batch.builder.append(0, None, Some(&[b'x'; 100_000]), &[]);
            }
            let job = BatchCompression::new(QueueId(0), batch, codec, None);
            let result = job.finish().result;
            let (batch, memory) = result.expect("a known level");
            let held = batch.into_buffer().capacity();
            let charged = memory.bytes();
            assert!(held <= charged + 64, "{codec:?}: {held} bytes held, {charged} charged");
        }
        assert_eq!(pool.free(), pool.total());
    }

    #[test]
    fn batch_that_does_not_get_smaller_goes_uncompressed() {
        let pool = Arc::new(BufferPool::new(1 << 20, 1 << 20));
        for (value, codec) in
            [(&b"tiny"[..], Compression::None), (&[b'x'; 1000], Compression::Zstd)]
        {
            let memory = pool.try_reserve(16 << 10, QueueId(0)).expect("free");
            let completer = Arc::<IncompleteBatches>::default().open("t".into(), 0);
            let mut batch = OpenBatch::new(memory, &pool, completer, Instant::ORIGIN);
            batch.builder.append(0, None, Some(value), &[]);
            let size = batch.builder.len();
            let FinishedCompression { result, .. } =
                BatchCompression::new(QueueId(0), batch, Compression::Zstd, None).finish();
            let (batch, memory) = result.expect("a known level");
            assert_eq!(batch.compression(), codec);
            assert!(batch.len() <= size && memory.bytes() <= size, "{} bytes", batch.len());
        }
    }

    #[test]
    fn codec_panic_fails_the_batch_and_releases_its_memory() {
        let pool = Arc::new(BufferPool::new(1 << 10, 1 << 10));
        let memory = pool.try_reserve(64, QueueId(0)).expect("free");
        let completer = Arc::<IncompleteBatches>::default().open("t".into(), 0);
        let batch = OpenBatch::new(memory, &pool, completer, Instant::ORIGIN);
        let mut job = BatchCompression::new(QueueId(0), batch, Compression::Lz4, None);
        job.stage = Stage::Lost;
        let result = job.finish().result;
        assert!(result.is_err());
        assert_eq!(pool.free(), pool.total());
    }
}
