//! [`SizeLimits`]: what the settings allow for batches and produce requests. The [`SizeController`]
//! of a broker chooses within that.
//!
//! Kafka's producer sends batches of batch.size. Larger ones are faster, but the link, the broker
//! or the topic may not take them. So only an idempotent producer lets them grow: without sequence
//! numbers, later batches would overtake the pieces of a refused one, and with acks=0 the refusal
//! would go unnoticed (behaviours accumulator_60, accumulator_64).

use milena_protocol::records::Compression;

use crate::config::ProducerConfig;
use crate::network::{ProduceBounds, SizeController};

/// Upper bounds for the bytes of a request that are not batches or names, in all versions.
const REQUEST_OVERHEAD: usize = 32;
const TOPIC_OVERHEAD: usize = 9;
pub(super) const PARTITION_OVERHEAD: usize = 10;
const TOPIC_ID_LEN: usize = 16;

/// The limits from the settings.
#[derive(Clone, Copy, Debug)]
pub(super) struct SizeLimits {
    /// The limits from the settings. The request sizes exclude the fixed overhead of a request.
    pub(super) bounds: ProduceBounds,
    /// The size up to which a batch accepts records.
    max_queued_batch: usize,
}

/// The limit for the batches of a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchLimit {
    pub(super) bytes: usize,
    /// The limit that later batches will probably have.
    pub(super) expected_bytes: usize,
}

/// The bytes that a request has left for a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    pub(super) bytes: usize,
    /// The limit for a batch of several records. It can be lower than `bytes`, because such a batch
    /// may have grown beyond batch.size, and can be cut, unlike a single record.
    pub(super) grown_bytes: usize,
}

impl Room {
    pub(super) const UNLIMITED: Self = Self { bytes: usize::MAX, grown_bytes: usize::MAX };

    pub(super) fn fits(self, bytes: usize, records: u32) -> bool {
        bytes <= self.bytes && (records == 1 || bytes <= self.grown_bytes)
    }
}

impl SizeLimits {
    pub(super) fn new(config: &ProducerConfig) -> Self {
        let names =
            config.client.client_id.len() + config.transactional_id.as_ref().map_or(0, String::len);
        let body_of = |request: usize| request.saturating_sub(REQUEST_OVERHEAD + names);
        let bounds = ProduceBounds {
            batch_size: config.batch_size,
            can_grow: config.idempotence,
            initial_request: body_of(config.max_request_size),
            max_request: body_of(config.max_grown_request_size()),
        };

        // batch.size applies after compression.
        let may_exceed_batch_size = bounds.can_grow || config.compression != Compression::None;
        let size_limit = if may_exceed_batch_size { usize::MAX } else { config.batch_size };
        Self { bounds, max_queued_batch: config.batch_max_bytes.min(size_limit) }
    }

    /// Returns the size up to which a batch accepts records. The Sender cuts it if the limit for
    /// its broker is lower.
    pub(super) fn queued_batch(&self, topic: &str) -> usize {
        // The batch must fit into a request that carries nothing else.
        let overhead = topic_overhead(topic) + PARTITION_OVERHEAD;
        self.bounds.initial_request.saturating_sub(overhead).min(self.max_queued_batch)
    }

    /// Returns the limit for a batch as it is sent to the broker of this controller.
    pub(super) fn sent_batch(&self, controller: &SizeController) -> BatchLimit {
        let sizes = controller.produce_sizes(self.bounds);
        BatchLimit { bytes: sizes.batch, expected_bytes: sizes.expected_batch }
    }
}

impl BatchLimit {
    /// Returns the limit for records that a codec makes `ratio` times smaller.
    pub(super) fn before_compression(self, ratio: f64) -> Self {
        let scale = |bytes: usize| (bytes as f64 * ratio) as usize;
        Self { bytes: scale(self.bytes), expected_bytes: scale(self.expected_bytes) }
    }

    pub(super) fn at_most(self, bytes: usize) -> Self {
        Self { bytes: self.bytes.min(bytes), expected_bytes: self.expected_bytes.min(bytes) }
    }
}

/// Returns the bytes that a topic adds to a request, without its partitions.
pub(super) fn topic_overhead(topic: &str) -> usize {
    TOPIC_OVERHEAD + topic.len().max(TOPIC_ID_LEN)
}
