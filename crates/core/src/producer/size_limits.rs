//! [`SizeLimits`]: how large batches and produce requests may be.
//!
//! Kafka's producer sends batches of batch.size. Larger ones are faster, but the link, the broker or the topic may not take them. So a
//! batch is larger only as far as the [`LinkCapacity`] allows, and only with idempotence: without sequence numbers, later batches would
//! overtake the pieces of a refused one, and with acks=0 the refusal would go unnoticed (accumulator_60, accumulator_64).

use milena_protocol::records::Compression;

use crate::config::ProducerConfig;
use crate::network::LinkCapacity;

/// Upper bounds for the bytes of a request that are not batches or names, in all versions.
const REQUEST_OVERHEAD: usize = 32;
const TOPIC_OVERHEAD: usize = 9;
pub(super) const PARTITION_OVERHEAD: usize = 10;
const TOPIC_ID_LEN: usize = 16;

/// The limits from the settings.
#[derive(Clone, Copy, Debug)]
pub(super) struct SizeLimits {
    batch_size: usize,
    /// milena.batch.max.bytes.
    batch_max_bytes: usize,
    /// The part of max.request.size that is left for topics and batches.
    request_body: usize,
    can_grow: bool,
    is_compressed: bool,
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
    /// A batch of several records may have grown, so it has a lower limit.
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
        let names = config.client.client_id.len() + config.transactional_id.as_ref().map_or(0, String::len);
        Self {
            batch_size: config.batch_size,
            batch_max_bytes: config.batch_max_bytes,
            request_body: config.max_request_size.saturating_sub(REQUEST_OVERHEAD + names),
            can_grow: config.idempotence,
            is_compressed: config.compression != Compression::None,
        }
    }

    /// Returns the size up to which a batch accepts records. The Sender cuts it if the limit for its broker is lower.
    pub(super) fn queued_batch(&self, topic: &str) -> usize {
        let alone = self.request_body.saturating_sub(topic_overhead(topic) + PARTITION_OVERHEAD);
        let most = if self.can_grow || self.is_compressed { usize::MAX } else { self.batch_size };
        alone.min(self.batch_max_bytes).min(most)
    }

    /// Returns the limit for a batch as it is sent over this link.
    pub(super) fn sent_batch(&self, link: &LinkCapacity) -> BatchLimit {
        let allow = |bytes: usize| if self.can_grow { bytes.max(self.batch_size) } else { self.batch_size };
        BatchLimit { bytes: allow(link.limit()), expected_bytes: allow(link.expected_limit()) }
    }

    /// Whether a request above batch.size may have ended a recent connection, and with it all batches in flight.
    pub(super) fn has_grown_too_far(&self, link: &LinkCapacity) -> bool {
        self.can_grow && (self.batch_size / 2..usize::MAX).contains(&link.ceiling())
    }

    /// Returns the limit for the topics and batches of a request. A single record may exceed it.
    pub(super) fn request_body(&self, link: &LinkCapacity) -> usize {
        self.request_body.min(link.ceiling().max(self.batch_size))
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
