//! The consumers.
//!
//! Start with [`BaseConsumer`]: its polls run the callbacks of a [`ConsumerContext`]. Below it, a `ConsumerCore` has the subscription, the
//! assignment and the offsets, and `FetchQueues` the unread records, within the limit for memory.

pub mod base_consumer;
mod commits;
mod member;
mod partition;
mod queues;
pub mod stream_consumer;

pub use base_consumer::calls::{CommitMode, Consumer, ConsumerGroupMetadata, RebalanceProtocol};
pub use base_consumer::{BaseConsumer, ConsumerContext, DefaultConsumerContext, Rebalance};
pub use stream_consumer::{MessageStream, StreamConsumer};
