use std::fmt;

/// Suffix of the directory of a log that is being deleted.
pub const DELETE_SUFFIX: &str = "-delete";

/// Suffix of the directory of a log with an unknown topic (Kafka: `UnifiedLog.StrayDirSuffix`). It
/// is never deleted automatically.
pub const STRAY_SUFFIX: &str = "-stray";

/// A partition of a topic. Its log has the same name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates the name of a partition.
    #[must_use]
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }

    /// The name of the log's directory: `topic-partition`.
    #[must_use]
    pub fn dir_name(&self) -> String {
        self.to_string()
    }

    /// Parses the name of a log's directory. `None` if it is not a valid one.
    #[must_use]
    pub fn from_dir_name(name: &str) -> Option<Self> {
        let (topic, partition) = name.rsplit_once('-')?;
        let is_number =
            !partition.is_empty() && partition.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number || !is_valid_topic_name(topic) {
            return None;
        }
        Some(Self::new(topic, partition.parse().ok()?))
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Whether a topic name is valid: 1 to 249 characters from `a-z A-Z 0-9 . _ -`, but not `.` or `..`
/// (Kafka: `Topic.validate`). Other names could lead to paths outside the log directory.
#[must_use]
pub fn is_valid_topic_name(name: &str) -> bool {
    const MAX_LENGTH: usize = 249;
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !name.is_empty()
        && name.len() <= MAX_LENGTH
        && name != "."
        && name != ".."
        && name.bytes().all(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_name_round_trips() {
        for (topic, partition) in [("orders", 0), ("a-b.c_d", 12), ("x-1", 3)] {
            let topic_partition = TopicPartition::new(topic, partition);
            assert_eq!(
                TopicPartition::from_dir_name(&topic_partition.dir_name()),
                Some(topic_partition)
            );
        }
        for name in [
            "orders",
            "orders-",
            "-0",
            "orders-x",
            "..-0",
            "a/b-0",
            "orders-0.delete",
            "orders-99999999999",
        ] {
            assert_eq!(TopicPartition::from_dir_name(name), None, "{name}");
        }
    }
}
