//! The settings of a log: Kafka's topic settings with their defaults and allowed values.
//!
//! Kafka: `TopicConfig`, `LogConfig` (4.4).

use std::fmt::Display;
use std::time::Duration;

use milena_protocol::records::{Compression, TimestampType};
use milena_settings::form::{BOOLEAN, Choice, Custom, int, list_items, long, one_of};
use milena_settings::{ConfigType, Settings as _, printable_name, printable_value, settings};

use crate::error::{Result, StorageError};

const MIB: i32 = 1024 * 1024;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// When appended records are synced to disk, and so which failures acknowledged records survive.
///
/// | policy | the process is killed | the machine loses power |
/// |---|---|---|
/// | `EveryBatch` | no loss | no loss |
/// | `Interval` | no loss | records since the last sync may be lost: at most the interval, plus the delay of the caller's [`flush_due`](crate::Log::flush_due) |
/// | `Os` | no loss | records that the operating system had not written yet may be lost (Linux: about 30 s) |
///
/// Recovery always keeps a prefix of the log: complete batches without gaps. Kafka's default is
/// `Os`, because it relies on replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FsyncPolicy {
    /// `append` returns after the batch is synced.
    EveryBatch,
    /// The caller syncs with [`flush_due`](crate::Log::flush_due), at least once per interval.
    Interval(Duration),
    /// The operating system decides. Full segments are still synced with each
    /// [`checkpoint`](crate::LogManager::checkpoint), and the whole log when it is closed.
    #[default]
    Os,
}

/// `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Delete old segments by time and size.
    pub delete: bool,
    /// Keep only the last record of each key
    /// ([`LogManager::clean_logs`](crate::LogManager::clean_logs)). All records must have keys.
    pub compact: bool,
}

settings! {
    /// The settings of a log, usually from [`LogConfig::from_pairs`].
    #[derive(PartialEq)]
    #[non_exhaustive]
    pub struct LogConfig: Default;

    /// What happens to old segments: delete them by time and size, or compact them by key.
    "cleanup.policy" cleanup_policy: CleanupPolicy = CleanupPolicy { delete: true, compact: false },
        CLEANUP_POLICY, broker("log.cleanup.policy"), remembered;
    /// The compression of stored batches; producer keeps the compression of the received batch.
    ///
    /// `None` stands for `producer`.
    "compression.type" compression_type: Option<Compression> = None, COMPRESSION_TYPE;
    /// Milliseconds for which compaction keeps tombstones.
    "delete.retention.ms" delete_retention_ms: i64 = DAY_MS,
        long(0..), broker("log.cleaner.delete.retention.ms"), remembered;
    /// Milliseconds to wait before a deleted segment's files are removed.
    ///
    /// Ignored. Files are deleted at once, and readers keep their open handles.
    "file.delete.delay.ms" file_delete_delay_ms: i64 = 60_000,
        long(0..), broker("log.segment.delete.delay.ms");
    /// Sync the log after this many records.
    "flush.messages" flush_messages: i64 = i64::MAX,
        long(1..), broker("log.flush.interval.messages");
    /// Sync the log after this many milliseconds.
    "flush.ms" flush_ms: i64 = i64::MAX, long(0..), broker("log.flush.interval.ms");
    /// Minimum distance in bytes between two entries of the offset index.
    "index.interval.bytes" index_interval_bytes: i32 = 4096,
        int(0..), broker("log.index.interval.bytes");
    /// Milliseconds after which a record is compacted, even if the log is less dirty than
    /// min.cleanable.dirty.ratio.
    "max.compaction.lag.ms" max_compaction_lag_ms: i64 = i64::MAX,
        long(1..), broker("log.cleaner.max.compaction.lag.ms"), remembered;
    /// The largest accepted batch in bytes, after compression.
    "max.message.bytes" max_message_bytes: i32 = MIB + 12, int(0..), broker("message.max.bytes");
    /// Milliseconds that a record's timestamp may be ahead of the broker's clock.
    "message.timestamp.after.max.ms" message_timestamp_after_max_ms: i64 = 60 * 60 * 1000,
        long(0..), broker("log.message.timestamp.after.max.ms");
    /// Milliseconds that a record's timestamp may be behind the broker's clock.
    "message.timestamp.before.max.ms" message_timestamp_before_max_ms: i64 = i64::MAX,
        long(0..), broker("log.message.timestamp.before.max.ms");
    /// Whether records keep the producer's timestamp (CreateTime) or get the time of the append
    /// (LogAppendTime).
    "message.timestamp.type" message_timestamp_type: TimestampType = TimestampType::CreateTime,
        TIMESTAMP_TYPE, broker("log.message.timestamp.type"), remembered;
    /// The share of the log that must be dirty before it is compacted.
    "min.cleanable.dirty.ratio" min_cleanable_dirty_ratio: f64 = 0.5,
        RATIO, broker("log.cleaner.min.cleanable.ratio"), remembered;
    /// Minimum time in milliseconds before a record is compacted.
    "min.compaction.lag.ms" min_compaction_lag_ms: i64 = 0,
        long(0..), broker("log.cleaner.min.compaction.lag.ms"), remembered;
    /// Number of in-sync replicas that a produce request with acks=all needs.
    "min.insync.replicas" min_insync_replicas: i32 = 1, int(1..);
    /// Whether a new segment's file is preallocated.
    ///
    /// Ignored.
    "preallocate" preallocate: bool = false, BOOLEAN, broker("log.preallocate");
    /// Size of a partition in bytes above which old segments are deleted.
    "retention.bytes" retention_bytes: i64 = -1,
        long(..), broker("log.retention.bytes"), remembered;
    /// Age in milliseconds at which old segments are deleted.
    "retention.ms" retention_ms: i64 = 7 * DAY_MS,
        long(0..).or_unlimited(), broker("log.retention.ms"), remembered;
    /// The size in bytes at which a segment is rolled.
    "segment.bytes" segment_bytes: i32 = 1024 * MIB,
        int(1_048_576..), broker("log.segment.bytes"), remembered;
    /// The size in bytes of an index file at which a segment is rolled.
    "segment.index.bytes" segment_index_bytes: i32 = 10 * MIB,
        int(4..), broker("log.index.size.max.bytes"), remembered;
    /// Upper limit of a random time by which segment.ms is reduced, so that segments do not all
    /// roll at once.
    ///
    /// Ignored.
    "segment.jitter.ms" segment_jitter_ms: i64 = 0,
        long(0..), broker("log.roll.jitter.ms"), remembered;
    /// Age in milliseconds at which a segment is rolled, even if it is not full.
    "segment.ms" segment_ms: i64 = 7 * DAY_MS, long(1..), broker("log.roll.ms"), remembered;
    /// Whether a replica that is not in sync may become the leader, losing records.
    "unclean.leader.election.enable" unclean_leader_election_enable: bool = false, BOOLEAN;
}

const CLEANUP_POLICY: Custom<CleanupPolicy> = Custom {
    config_type: ConfigType::List,
    parse: parse_cleanup_policy,
    format: CleanupPolicy::to_string,
    expected: "a list of delete and compact",
};
const COMPRESSION_TYPE: Choice<Option<Compression>> = one_of(&[
    ("producer", None),
    ("uncompressed", Some(Compression::None)),
    ("gzip", Some(Compression::Gzip)),
    ("snappy", Some(Compression::Snappy)),
    ("lz4", Some(Compression::Lz4)),
    ("zstd", Some(Compression::Zstd)),
]);
const TIMESTAMP_TYPE: Choice<TimestampType> = one_of(&[
    ("CreateTime", TimestampType::CreateTime),
    ("LogAppendTime", TimestampType::LogAppendTime),
]);
const RATIO: Custom<f64> = Custom {
    config_type: ConfigType::Double,
    parse: |text| text.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio)),
    format: f64::to_string,
    expected: "a number from 0 to 1",
};

// `milena-broker` exports this type as a part of its stable API. The hidden methods are exempt,
// because they return an error that it does not export. Its users have `BrokerConfig::set`.
impl LogConfig {
    /// The defaults, overridden by `pairs`. The last value of a key wins.
    ///
    /// # Errors
    /// [`StorageError::InvalidConfig`] with the key, the value and the allowed values.
    #[doc(hidden)]
    pub fn from_pairs<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self> {
        let mut config = Self::default();
        for (key, value) in pairs {
            config.set(key, value)?;
        }
        Ok(config)
    }

    /// Sets the value of one key.
    ///
    /// # Errors
    /// Like [`from_pairs`](Self::from_pairs).
    #[doc(hidden)]
    pub fn set(&mut self, key: &str, value: &str) -> Result<()> {
        let expected = match self.set_value(key, value) {
            Some(Ok(())) => return Ok(()),
            Some(Err(allowed)) => format!("expected {allowed}"),
            None => "unknown topic setting".to_owned(),
        };
        Err(StorageError::InvalidConfig {
            key: printable_name(key).to_owned(),
            value: printable_value(value).to_owned(),
            expected,
        })
    }

    /// The value of a key in Kafka's format; `None` for an unknown key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<String> {
        self.value(key).map(|value| value.text)
    }
}

fn parse_cleanup_policy(value: &str) -> Option<CleanupPolicy> {
    let mut policy = CleanupPolicy { delete: false, compact: false };
    for word in list_items(value) {
        match word {
            "delete" => policy.delete = true,
            "compact" => policy.compact = true,
            _ => return None,
        }
    }
    Some(policy)
}

impl Display for CleanupPolicy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match (self.delete, self.compact) {
            (true, true) => "compact,delete",
            (false, true) => "compact",
            (true, false) => "delete",
            (false, false) => "",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_defaults_are_valid_and_readable() {
        let mut config = LogConfig::default();
        for row in LogConfig::ROWS {
            let default = LogConfig::default().get(row.name).unwrap();
            config.set(row.name, &default).unwrap();
            assert_eq!(config.get(row.name), Some(default), "{}", row.name);
        }
        assert_eq!(config, LogConfig::default());
        assert!(
            LogConfig::ROWS.is_sorted_by_key(|row| row.name),
            "DescribeConfigs lists the rows in their order"
        );
    }

    #[test]
    fn defaults_equal_those_of_kafka() {
        let default = |key| LogConfig::default().get(key).unwrap();
        assert_eq!(default("max.message.bytes"), "1048588");
        assert_eq!(default("segment.bytes"), "1073741824");
        assert_eq!(default("retention.ms"), "604800000");
        assert_eq!(default("message.timestamp.after.max.ms"), "3600000");
        assert_eq!(default("cleanup.policy"), "delete");
    }

    #[test]
    fn error_has_the_key_the_value_and_the_allowed_values() {
        let error = |key, value| LogConfig::from_pairs([(key, value)]).unwrap_err().to_string();
        assert_eq!(
            error("segment.bytes", "5"),
            "invalid value segment.bytes=5: expected a whole number from 1048576 to 2147483647"
        );
        assert_eq!(
            error("retention.ms", "week"),
            "invalid value retention.ms=[hidden]: expected a whole number, 0 or more, or -1 for \
             no limit"
        );
        assert_eq!(
            error("cleanup.policy", "delete,shred"),
            "invalid value cleanup.policy=[hidden]: expected a list of delete and compact"
        );
        assert_eq!(error("retention.s", "1"), "invalid value retention.s=1: unknown topic setting");
    }

    #[test]
    fn later_pairs_win() {
        let pairs =
            [("retention.ms", "1"), ("retention.ms", "-1"), ("cleanup.policy", "compact, delete")];
        let config = LogConfig::from_pairs(pairs).unwrap();
        assert_eq!(config.retention_ms, -1);
        assert_eq!(config.cleanup_policy, CleanupPolicy { delete: true, compact: true });
    }
}
