//! The checks of a broker on the records of a producer.

use super::record::Fields;
use super::varint::Cursor;
use super::{NO_TIMESTAMP, RecordBatch, RecordsError, TimestampType};

/// Facts from the records of a batch, independent of its header
/// (`MemoryRecordsBuilder.RecordsInfo`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordsInfo {
    /// The minimum timestamp in milliseconds. `None` if no record has one.
    pub min_timestamp: Option<i64>,
    /// The maximum timestamp in milliseconds. −1 if no record has one.
    pub max_timestamp: i64,
    /// The index of the first record without a key.
    pub first_without_key: Option<i32>,
}

impl RecordBatch {
    /// Checks all records of a producer's batch. Their number must match the header, their offset
    /// deltas must be 0, 1, 2, …, and no bytes may follow the last record. Does not copy keys,
    /// values and headers.
    ///
    /// Kafka: `LogValidator`, `DefaultRecordBatch.iterator`.
    ///
    /// # Errors
    /// See [`records`](Self::records). [`RecordsError::InvalidRecord`] has the index of the invalid
    /// record.
    pub fn validate_records(&self, limit_inflated: usize) -> Result<RecordsInfo, RecordsError> {
        let header = self.header();
        let body = self.body(limit_inflated)?;

        let mut cursor = Cursor::new(&body, 0);
        let mut info = RecordsInfo {
            min_timestamp: None,
            max_timestamp: NO_TIMESTAMP,
            first_without_key: None,
        };

        for index in 0..header.record_count {
            let fields = Fields::read(&mut cursor).map_err(|error| error.of_record(index))?;
            if fields.offset_delta != index {
                return Err(RecordsError::InvalidRecord {
                    index,
                    what: "the offset delta does not equal the index",
                });
            }

            if fields.key.is_none() && info.first_without_key.is_none() {
                info.first_without_key = Some(index);
            }

            let timestamp = header.base_timestamp.wrapping_add(fields.timestamp_delta);
            if timestamp != NO_TIMESTAMP {
                info.min_timestamp =
                    Some(info.min_timestamp.map_or(timestamp, |min| min.min(timestamp)));
                info.max_timestamp = info.max_timestamp.max(timestamp);
            }
        }

        if cursor.remaining() > 0 {
            return Err(RecordsError::malformed("bytes after the last record of the batch"));
        }
        Ok(info)
    }

    /// A copy with this maximum timestamp (in milliseconds) and a new CRC
    /// (`DefaultRecordBatch.setMaxTimestamp`).
    #[must_use]
    pub fn with_max_timestamp(&self, max_timestamp: i64) -> Self {
        self.with_timestamps(self.header().attributes.timestamp_type(), max_timestamp)
    }

    /// A copy with `timestamp` (in milliseconds) for all records and a new CRC
    /// (`DefaultRecordBatch.setMaxTimestamp` with LogAppendTime).
    #[must_use]
    pub fn with_log_append_time(&self, timestamp: i64) -> Self {
        self.with_timestamps(TimestampType::LogAppendTime, timestamp)
    }
}
