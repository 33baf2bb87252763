//! The consumers.
//!
//! Start with [`BaseConsumer`]: its polls run the callbacks of a [`ConsumerContext`]. Below it, a
//! `ConsumerCore` has the subscription and the program's `Assignment`. The unread records and all
//! offsets are in Milena's consumer, from which each `FetchQueue` reads like a stream.

mod assignment;
pub mod base_consumer;
mod commits;
mod member;
mod missing_partitions;
mod queues;
pub mod stream_consumer;

pub use base_consumer::calls::{CommitMode, Consumer, ConsumerGroupMetadata, RebalanceProtocol};
pub use base_consumer::{BaseConsumer, ConsumerContext, DefaultConsumerContext, Rebalance};
pub use stream_consumer::{MessageStream, StreamConsumer};
