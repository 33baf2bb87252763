//! The settings of a consumer.

use std::time::Duration;

use milena_settings::form::{
    BOOLEAN, Choice, Custom, INT_MAX, Optional, TEXT, int, iso_duration, millis, one_of,
};
use milena_settings::{ConfigType, settings};

use super::start_at::OffsetLookup;
use crate::config::ClientConfig;
use crate::network::PARTITION_FETCH_BYTES;

/// Which transactional records a consumer returns (isolation.level).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsolationLevel {
    /// All records, including those of aborted and open transactions.
    ReadUncommitted,
    /// Only records of committed transactions, up to the first open transaction.
    ReadCommitted,
}

impl IsolationLevel {
    /// Kafka: `IsolationLevel.id`.
    pub(super) const fn to_wire(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

/// Where to continue when a position is not in the log (auto.offset.reset).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetReset {
    /// Do not continue: return an error.
    None,
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is at most this old, or at the end if there is none (KIP-1106).
    ByDuration(Duration),
}

settings! {
    /// Settings of the consumer.
    #[derive(PartialEq)]
    pub struct ConsumerConfig: Default;
    parts {
        /// The settings that all clients have.
        pub client: ClientConfig,
    }

    /// The broker delays the response to a fetch until there are this many bytes, for at most
    /// fetch.max.wait.ms.
    "fetch.min.bytes" fetch_min_bytes: i32 = 1, int(0..=INT_MAX);
    /// The maximum bytes of unread records from one broker. A first batch that is larger is still
    /// returned.
    "fetch.max.bytes" fetch_max_bytes: i32 = 50 << 20, int(0..=INT_MAX);
    /// The maximum bytes per partition in a fetch response. A first batch that is larger is still
    /// returned. If this is not set, a partition gets 1 MiB, and more on a distant link. In both
    /// cases, fetches shrink on a slow link and after a lost connection.
    "max.partition.fetch.bytes" max_partition_fetch_bytes: Option<i32> = None,
        Optional(int(0..=INT_MAX), &[]);
    /// The maximum number of records that one poll returns. It does not limit fetches.
    "max.poll.records" max_poll_records: i64 = 500, int(1..=INT_MAX);
    /// Whether the consumer checks the checksums of batches.
    "check.crcs" check_crcs: bool = true, BOOLEAN;
    /// The rack of the consumer. It then reads from a replica in this rack, if the leader names one
    /// (KIP-392). If that replica falls behind, the consumer can get no records for up to
    /// metadata.max.age.ms (5 minutes), as with Java and librdkafka.
    "client.rack" rack: String = String::new(), TEXT;
    /// How long a broker may delay the response to a fetch.
    "fetch.max.wait.ms" fetch_max_wait: Duration = Duration::from_millis(500), millis(0..);
    /// The timeout of calls that look up partitions or offsets.
    "default.api.timeout.ms" api_timeout: Duration = Duration::from_secs(60), millis(0..);
    /// Which transactional records the consumer returns: `read_uncommitted` or `read_committed`.
    "isolation.level" isolation_level: IsolationLevel = IsolationLevel::ReadUncommitted,
        ISOLATION_LEVEL;
    /// After this time, reading a topic that does not exist ends with an error. By default the
    /// consumer waits for the topic without a limit, like Kafka's.
    "milena.missing.topic.timeout.ms" missing_topic_timeout: Option<Duration> = None,
        Optional(millis(0..), &[]);
    /// Where to continue when a position is not in the log, and where a group without committed
    /// offsets starts: `earliest`, `latest`, `by_duration:PT1H` or `none`. The default is `latest`
    /// for a member of a group, as in Kafka, and `none` for other consumers.
    "auto.offset.reset" offset_reset: Option<OffsetReset> = None, Optional(OFFSET_RESET, &[]);
}

const ISOLATION_LEVEL: Choice<IsolationLevel> = one_of(&[
    ("read_uncommitted", IsolationLevel::ReadUncommitted),
    ("read_committed", IsolationLevel::ReadCommitted),
]);

const OFFSET_RESET: Custom<OffsetReset> = Custom {
    config_type: ConfigType::String,
    parse: |text| match text {
        "none" => Some(OffsetReset::None),
        "earliest" => Some(OffsetReset::Earliest),
        "latest" => Some(OffsetReset::Latest),
        _ => text.strip_prefix("by_duration:").and_then(iso_duration).map(OffsetReset::ByDuration),
    },
    format: |reset| match reset {
        OffsetReset::ByDuration(age) => format!("by_duration:PT{}S", age.as_secs_f64()),
        named => format!("{named:?}").to_lowercase(),
    },
    expected: "`none`, `earliest`, `latest` or `by_duration:PnDTnHnMn.nS`",
};

impl ConsumerConfig {
    /// The maximum size of a response. It must be large enough for the requested records.
    pub fn max_response_size(&self) -> usize {
        let fetched = usize::try_from(self.fetch_max_bytes).unwrap_or(0);
        self.client.max_response_size.saturating_add(fetched)
    }

    /// fetch.max.bytes, but at least 1, so that a limit of 0 still lets the consumer fetch one
    /// batch.
    pub(super) fn broker_limit(&self) -> usize {
        usize::try_from(self.fetch_max_bytes).unwrap_or(0).max(1)
    }

    /// max.partition.fetch.bytes or Kafka's default, but at least 1, like `broker_limit`.
    pub(super) fn partition_limit(&self) -> usize {
        match self.max_partition_fetch_bytes {
            Some(bytes) => usize::try_from(bytes).unwrap_or(0).max(1),
            None => PARTITION_FETCH_BYTES,
        }
    }

    /// Whether the result of auto.offset.reset depends on when it is applied.
    pub(super) fn reset_depends_on_time(&self) -> bool {
        matches!(self.offset_reset, Some(OffsetReset::Latest | OffsetReset::ByDuration(_)))
    }

    /// The offset to look up when a position must be reset. None if auto.offset.reset is `none`.
    pub(super) fn reset_lookup(&self) -> Option<OffsetLookup> {
        match self.offset_reset {
            None | Some(OffsetReset::None) => None,
            Some(OffsetReset::Earliest) => Some(OffsetLookup::First { min: 0 }),
            Some(OffsetReset::Latest) => Some(OffsetLookup::End { back: 0 }),
            Some(OffsetReset::ByDuration(age)) => Some(OffsetLookup::Age(age)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumer_10_malformed_or_negative_duration_is_refused() {
        for (text, millis) in
            [("P1DT2H3M4.5S", 93_784_500), ("pt5m", 300_000), ("P2D", 172_800_000), ("PT0S", 0)]
        {
            assert_eq!(iso_duration(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in [
            "", "P", "PT", "P1DT", "5M", "P5M", "-PT5M", "PT-5M", "PT1S1M", "PT1.5H", "PT1E9S",
            "PTS",
        ] {
            let set =
                ConsumerConfig::default().set("auto.offset.reset", &format!("by_duration:{text}"));
            assert!(set.is_err(), "{text}");
        }
    }

    #[test]
    fn wrong_value_names_what_is_expected() {
        let mut config = ConsumerConfig::default();
        config.set("isolation.level", "read_committed").expect("valid");
        config.set("client.id", "c").expect("a common client setting");
        assert_eq!(config.isolation_level, IsolationLevel::ReadCommitted);
        for (key, expected) in [
            (
                "fetch.min.bytes",
                "`fetch.min.bytes=x`: expected a whole number from 0 to 2147483647",
            ),
            (
                "auto.offset.reset",
                "`auto.offset.reset=x`: expected `none`, `earliest`, `latest` or \
                 `by_duration:PnDTnHnMn.nS`",
            ),
        ] {
            assert_eq!(config.set(key, "x").expect_err(key).to_string(), expected);
        }
    }
}
