//! Topics and their partitions.
//!
//! - `lookup`: finds a topic, and offsets of partitions.
//! - `stats`: [`TopicStatsCache`], the figures of the topics that were on a screen.
//! - `routes`: the lists, and the changes.

mod lookup;
mod routes;
mod stats;

pub(crate) use lookup::{find_topic, known_offsets};
pub(crate) use routes::{
    MAX_TOPIC_ROWS, add_partitions, create, delete, get, list, partition_rows, partitions,
};
pub(crate) use stats::{History, TopicStatsCache};
