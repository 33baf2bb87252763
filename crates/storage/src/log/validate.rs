//! Validation of batches before the leader stores them, including checks against the transactions
//! of their producers (Kafka: `LogValidator`, `UnifiedLog.analyzeAndValidateRecords`,
//! `ProducerAppendInfo`).

use bytes::Bytes;
use milena_protocol::records::{
    BatchHeader, Compression, NO_TIMESTAMP, RecordBatch, RecordsError, RecordsInfo, TimestampType,
};
use parking_lot::Mutex;

use crate::config::LogConfig;
use crate::error::{Result, StorageError};

/// Size limit of one decompressed batch.
pub(super) const MAX_INFLATED_BYTES: usize = 256 * 1024 * 1024;

/// Size limit of a decompressed batch while others are decompressed at the same time.
const CONCURRENT_INFLATED_BYTES: usize = 8 * 1024 * 1024;

/// Locked while a request reads a batch that needs more than [`CONCURRENT_INFLATED_BYTES`].
static LARGE_BATCH: Mutex<()> = Mutex::new(());

/// Validating this amount of uncompressed records takes well under a millisecond.
const FAST_VALIDATION_BYTES: usize = 1024 * 1024;

/// A compressed batch up to this size is quick to validate, unless it is compressed more than
/// [`FAST_VALIDATION_RATIO`] times.
const FAST_VALIDATION_COMPRESSED_BYTES: usize = 8 * 1024;
const FAST_VALIDATION_RATIO: usize = 16;

/// The size of an uncompressed record without key, value and headers.
const MIN_RECORD_BYTES: usize = 7;

/// The source of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A produce request: all checks apply.
    Client,
    /// A coordinator of this broker. It may append control records and several batches.
    Coordinator,
}

/// Splits the bytes of an append into batches, and checks their CRCs.
pub(super) fn parse_batches(mut bytes: Bytes, allow_truncated: bool) -> Result<Vec<RecordBatch>> {
    let mut batches = Vec::with_capacity(1);
    while !bytes.is_empty() {
        let batch = match RecordBatch::parse(&mut bytes) {
            // A follower's fetch response may end with a truncated batch.
            Err(RecordsError::Truncated { .. }) if allow_truncated => break,
            other => other?,
        };
        batch.check_crc()?;
        batches.push(batch);
    }
    Ok(batches)
}

/// Whether the records are too large for [`ValidatedRecords::at_once`].
pub(super) fn may_be_slow_to_validate(size: usize, first: &BatchHeader) -> bool {
    let is_compressed = first.attributes.compression() != Ok(Compression::None);
    let limit =
        if is_compressed { FAST_VALIDATION_COMPRESSED_BYTES } else { FAST_VALIDATION_BYTES };
    size > limit
}

/// Records that have passed all checks that do not depend on the log.
///
/// Create it before locking the log: it reads all records and may have to decompress them.
#[derive(Debug, Clone)]
pub struct ValidatedRecords {
    pub(super) batches: Vec<RecordBatch>,
    pub(super) origin: AppendOrigin,
    pub(super) check: Option<TransactionCheck>,
    /// For all batches together.
    info: RecordsInfo,
}

impl ValidatedRecords {
    /// Validates batches of a client or a coordinator. Corrects the largest timestamp in the
    /// headers if necessary (Kafka: `LogValidator.validateMessagesAndAssignOffsets`).
    ///
    /// # Errors
    /// An invalid batch, with its [`ErrorKind`](crate::ErrorKind).
    pub fn new(records: Bytes, origin: AppendOrigin) -> Result<Self> {
        Self::validate(records, origin, |batch| {
            read_inflated(|limit| batch.validate_records(limit))
        })
    }

    /// Like [`new`](Self::new), but its time is bounded by the size of `records`, and it waits for
    /// no lock.
    ///
    /// Returns `None` if the records are invalid, or if a batch decompresses to more than 16 times
    /// its size. The caller must then use [`new`](Self::new), which gives the final result.
    #[must_use]
    pub fn at_once(records: Bytes, origin: AppendOrigin) -> Option<Self> {
        let limit = |batch: &RecordBatch| batch.bytes().len().saturating_mul(FAST_VALIDATION_RATIO);
        Self::validate(records, origin, |batch| batch.validate_records(limit(batch))).ok()
    }

    fn validate(
        records: Bytes,
        origin: AppendOrigin,
        read_records: impl Fn(&RecordBatch) -> std::result::Result<RecordsInfo, RecordsError>,
    ) -> Result<Self> {
        let allow_truncated = false;
        let mut batches = parse_batches(records, allow_truncated)?;
        if batches.is_empty() {
            return invalid("no batch");
        }
        if origin == AppendOrigin::Client && batches.len() != 1 {
            return invalid(format!(
                "{} batches: a produce request must have exactly one per partition",
                batches.len()
            ));
        }

        let mut all = RecordsInfo {
            min_timestamp: None,
            max_timestamp: NO_TIMESTAMP,
            first_without_key: None,
        };
        for batch in &mut batches {
            validate_header(batch.header(), origin)?;
            let info = read_records(batch).or_else(|error| invalid(error.to_string()))?;
            if info.max_timestamp != batch.header().max_timestamp {
                *batch = batch.with_max_timestamp(info.max_timestamp);
            }

            all.min_timestamp = all.min_timestamp.into_iter().chain(info.min_timestamp).min();
            all.max_timestamp = all.max_timestamp.max(info.max_timestamp);
            all.first_without_key = all.first_without_key.or(info.first_without_key);
        }

        Ok(Self { batches, origin, check: None, info: all })
    }

    /// Whether this is a client's batch with a different codec than the topic's `compression.type`.
    #[must_use]
    pub fn needs_recompression(&self, config: &LogConfig) -> bool {
        let differs = |codec| {
            self.batches.iter().any(|batch| batch.header().attributes.compression() != Ok(codec))
        };
        self.origin == AppendOrigin::Client && config.compression_type.is_some_and(differs)
    }

    /// Gives the batches the codec of the topic's `compression.type`. This takes long, so call it
    /// without the lock of the log.
    ///
    /// # Errors
    /// The topic refuses the records. As in Kafka, a batch must fit into `max.message.bytes` both
    /// as it was sent and as it is stored.
    pub fn recompress(mut self, config: &LogConfig, now_ms: i64) -> Result<Self> {
        let Some(codec) = config.compression_type else { return Ok(self) };
        self.check_config(config, now_ms)?;

        for batch in &mut self.batches {
            *batch = read_inflated(|limit| batch.with_compression(codec, limit))?;
        }

        // The append checks this too, but a batch that has become huge must not wait in memory for
        // the log's lock.
        self.check_config(config, now_ms)?;
        Ok(self)
    }

    /// Sets an additional condition for the append.
    #[must_use]
    pub fn with_check(self, check: Option<TransactionCheck>) -> Self {
        Self { check, ..self }
    }

    /// Returns the indexes of the records of a client's batch whose key or timestamp the topic
    /// refuses (KIP-467). Reads all records again.
    ///
    /// Returns `None` if the batch is invalid, or compressed so well that the list would be larger
    /// than the batch.
    #[must_use]
    pub fn find_refused(mut batch: Bytes, config: &LogConfig, now_ms: i64) -> Option<Vec<i32>> {
        let limit = batch.len() / MIN_RECORD_BYTES;
        let records =
            RecordBatch::parse(&mut batch).ok()?.records(CONCURRENT_INFLATED_BYTES).ok()?;

        let mut refused = Vec::new();
        for (record, index) in records.zip(0..) {
            let record = record.ok()?;
            let info = RecordsInfo {
                min_timestamp: (record.timestamp != NO_TIMESTAMP).then_some(record.timestamp),
                max_timestamp: record.timestamp,
                first_without_key: record.key.is_none().then_some(index),
            };

            if validate_keys_and_timestamps(&info, config, now_ms).is_err() {
                if refused.len() == limit {
                    return None;
                }
                refused.push(index);
            }
        }

        Some(refused)
    }

    /// Checks the limits in the topic's settings.
    pub(super) fn check_config(&self, config: &LogConfig, now_ms: i64) -> Result<()> {
        // Transaction markers are exempt, because a refused marker would keep its transaction open
        // forever.
        if self.batches.iter().all(RecordBatch::is_control) {
            return Ok(());
        }

        let to_size = |setting| usize::try_from(setting).unwrap_or(0);
        let limit = to_size(config.max_message_bytes);
        let segment_bytes = to_size(config.segment_bytes);
        let sizes = self.batches.iter().map(|batch| batch.bytes().len());
        if let Some(size) = sizes.clone().find(|size| *size > limit) {
            return Err(StorageError::MessageTooLarge { size, limit });
        }

        validate_keys_and_timestamps(&self.info, config, now_ms)?;
        let size = sizes.sum();
        if size > segment_bytes {
            return Err(StorageError::RecordListTooLarge { size, limit: segment_bytes });
        }
        Ok(())
    }
}

fn validate_header(header: &BatchHeader, origin: AppendOrigin) -> Result<()> {
    if let Err(unknown) = header.attributes.compression() {
        return invalid(unknown.to_string());
    }
    if header.record_count == 0 {
        return invalid("the batch has no records");
    }
    if i64::from(header.last_offset_delta) + 1 != i64::from(header.record_count) {
        let delta = header.last_offset_delta;
        let count = header.record_count;
        return invalid(format!(
            "the last offset delta is {delta}, but the batch has {count} records"
        ));
    }

    if origin == AppendOrigin::Client {
        if header.attributes.is_control() {
            return invalid("clients must not write control records");
        }
        if header.attributes.timestamp_type() == TimestampType::LogAppendTime {
            return invalid("clients must not set the timestamp type LogAppendTime");
        }
        if header.has_producer_id() && (header.base_sequence < 0 || header.producer_epoch < 0) {
            let sequence = header.base_sequence;
            let epoch = header.producer_epoch;
            return invalid(format!(
                "the batch has a producer id, but sequence number {sequence} and producer epoch \
                 {epoch}"
            ));
        }
        if header.attributes.is_transactional() && !header.has_producer_id() {
            return invalid("a transactional batch needs a producer id");
        }
    }
    Ok(())
}

/// Calls `read` with the size limit for a decompressed batch. Batches of up to a few megabytes are
/// decompressed concurrently, larger ones only one at a time in this process. So many small
/// requests cannot use up all memory.
pub(super) fn read_inflated<T>(
    read: impl Fn(usize) -> std::result::Result<T, RecordsError>,
) -> std::result::Result<T, RecordsError> {
    match read(CONCURRENT_INFLATED_BYTES) {
        Err(RecordsError::InflatesPast { .. }) => {
            let _alone = LARGE_BATCH.lock();
            read(MAX_INFLATED_BYTES)
        }
        other => other,
    }
}

fn validate_keys_and_timestamps(info: &RecordsInfo, config: &LogConfig, now_ms: i64) -> Result<()> {
    if config.message_timestamp_type == TimestampType::CreateTime {
        validate_timestamps(info, config, now_ms)?;
    }

    if config.cleanup_policy.compact
        && let Some(index) = info.first_without_key
    {
        return invalid(format!(
            "record {index} has no key: records of a compacted topic need one"
        ));
    }
    Ok(())
}

fn validate_timestamps(info: &RecordsInfo, config: &LogConfig, now_ms: i64) -> Result<()> {
    let before = config.message_timestamp_before_max_ms;
    let after = config.message_timestamp_after_max_ms;
    let Some(oldest) = info.min_timestamp else { return Ok(()) };

    let (timestamp, allowed) = if now_ms.saturating_sub(oldest) > before {
        (oldest, format!("message.timestamp.before.max.ms={before}"))
    } else if info.max_timestamp.saturating_sub(now_ms) > after {
        (info.max_timestamp, format!("message.timestamp.after.max.ms={after}"))
    } else {
        return Ok(());
    };

    Err(StorageError::InvalidTimestamp { timestamp, now_ms, allowed })
}

fn invalid<T>(reason: impl Into<String>) -> Result<T> {
    Err(StorageError::InvalidRecord(reason.into()))
}

/// The state of a log when the leader began to verify a transaction with its coordinator (KIP-890).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard {
    pub(super) log_end_offset: i64,
    pub(super) truncations: u64,
    /// False if the log alone decides: the transaction is open in it.
    pub needs_coordinator: bool,
}

/// An additional condition for an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionCheck {
    /// The log has no marker of the producer that is newer than the guard. After such a marker, the
    /// batch would begin a transaction that never ends.
    NoMarkerSince(VerificationGuard),
    /// The log still knows the epoch of each marker that is newer than the guard (transaction
    /// version 2).
    KnowsMarkersSince(VerificationGuard),
    /// The marker has a higher epoch than the transaction that it ends (transaction version 2).
    /// A marker with the same epoch is a delayed duplicate of the previous transaction's marker,
    /// and must not end the open transaction.
    MarkerBumpsEpoch,
}
