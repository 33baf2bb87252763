//! [`TargetLimits`]: the records that a topic in the target is known to accept, and the [`TopicSettings`] that decide it.

use std::collections::BTreeMap;
use std::str::FromStr;

use milena::{Admin, ConsumerRecord, ErrorKind};

use crate::client::retry_while_topic_unknown;

/// The default of max.message.bytes.
const DEFAULT_BATCH_SIZE_MAX: usize = (1 << 20) + 12;
/// More than the header of a batch, and than the framing of a codec.
const BATCH_OVERHEAD: usize = 128;
/// More than the lengths, the offset and the timestamp of a record need.
const RECORD_OVERHEAD: usize = 40;
/// Covers the time until a batch arrives, and the difference between the clocks.
const CLOCK_MARGIN_MS: i64 = 60_000;
pub(super) const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// The values of a topic's settings, by their names.
pub(super) struct TopicSettings(BTreeMap<String, String>);

impl TopicSettings {
    /// Returns `None` if the user may not read them. The copy works without this permission.
    pub(super) async fn read(admin: &Admin, topic: &str) -> anyhow::Result<Option<Self>> {
        retry_while_topic_unknown(async || match admin.describe_topic_configs(topic).await {
            Err(error) if error.kind() == ErrorKind::NotAuthorized => Ok(None),
            settings => {
                let values = settings?.into_iter().filter_map(|setting| Some((setting.name, setting.value?)));
                Ok(Some(Self(values.collect())))
            }
        })
        .await
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.0.get(name)?.parse().ok()
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.0.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    pub(super) fn has_log_append_time(&self) -> bool {
        self.0.get(TIMESTAMP_TYPE).is_some_and(|kind| kind == "LogAppendTime")
    }
}

pub(super) enum TargetLimits {
    /// From the topic's settings. The times are in milliseconds.
    Configured { batch_size_max: usize, needs_key: bool, before_max: i64, after_max: i64 },
    /// From the acknowledged records, if the user may not read the settings.
    Learned { record_size_max: usize, accepts_null_key: bool, oldest_timestamp: i64 },
}

impl TargetLimits {
    pub(super) fn new(settings: Option<&TopicSettings>) -> Self {
        let Some(settings) = settings else {
            return Self::Learned { record_size_max: 0, accepts_null_key: false, oldest_timestamp: i64::MAX };
        };
        // Before Kafka 3.6, one setting limits both directions.
        let difference_max = settings.number("message.timestamp.difference.max.ms").unwrap_or(i64::MAX);
        let time_limit = |name| match settings.has_log_append_time() {
            true => i64::MAX,
            false => settings.number(name).unwrap_or(i64::MAX).min(difference_max),
        };
        let message_size_max = settings.number("max.message.bytes").unwrap_or(DEFAULT_BATCH_SIZE_MAX);
        Self::Configured {
            batch_size_max: message_size_max.min(settings.number("segment.bytes").unwrap_or(usize::MAX)),
            needs_key: settings.is_compacted(),
            before_max: time_limit("message.timestamp.before.max.ms"),
            after_max: time_limit("message.timestamp.after.max.ms"),
        }
    }

    /// The limit of the topic for a batch, or Kafka's default.
    pub(super) fn batch_size_max(&self) -> usize {
        match self {
            Self::Configured { batch_size_max, .. } => *batch_size_max,
            Self::Learned { .. } => DEFAULT_BATCH_SIZE_MAX,
        }
    }

    /// Whether the topic has no known reason to refuse this record, if its batch is small enough.
    pub(super) fn accepts(&self, record: &ConsumerRecord, now: i64) -> bool {
        let timestamp = if record.timestamp < 0 { now } else { record.timestamp };
        match *self {
            Self::Configured { needs_key, before_max, after_max, .. } => {
                let with_margin = |limit: i64| limit - CLOCK_MARGIN_MS.min(limit / 2);
                (record.key.is_some() || !needs_key)
                    && now - timestamp <= with_margin(before_max)
                    && timestamp - now <= with_margin(after_max)
            }
            Self::Learned { record_size_max, accepts_null_key, oldest_timestamp } => {
                (record.key.is_some() || accepts_null_key)
                    && payload_size(record) <= record_size_max
                    && (oldest_timestamp..=now + CLOCK_MARGIN_MS).contains(&timestamp)
            }
        }
    }

    /// Notes that the topic has accepted this record.
    pub(super) fn learn(&mut self, record: &ConsumerRecord, is_compressed: bool) {
        let Self::Learned { record_size_max, accepts_null_key, oldest_timestamp } = self else { return };
        if !is_compressed {
            *record_size_max = payload_size(record).max(*record_size_max);
        }
        *accepts_null_key |= record.key.is_none();
        *oldest_timestamp = record.timestamp.min(*oldest_timestamp);
    }
}

/// The bytes of the key, the value and the headers.
pub(super) fn payload_size(record: &ConsumerRecord) -> usize {
    let fields = [&record.key, &record.value].into_iter().flatten();
    fields.map(AsRef::<[u8]>::as_ref).map(<[u8]>::len).sum::<usize>() + record.headers.encoded_len()
}

/// Returns how many of the first records fit into a batch of this size, with any codec.
pub(super) fn count_fitting<'a>(
    records: impl Iterator<Item = &'a ConsumerRecord>,
    batch_size: usize,
) -> usize {
    // A codec makes random bytes slightly larger.
    let room = (batch_size - batch_size / 64).saturating_sub(BATCH_OVERHEAD);
    let sizes = records.map(|record| payload_size(record) + RECORD_OVERHEAD);
    sizes.scan(room, |room, size| room.checked_sub(size).map(|rest| *room = rest)).count()
}
