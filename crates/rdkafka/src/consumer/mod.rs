//! The consumers.
//!
//! | file | what it is |
//! |---|---|
//! | `context.rs` | [`ConsumerContext`]: the callbacks |
//! | `calls.rs` | [`Consumer`]: the calls of both consumers |
//! | `partition.rs`, `queues.rs` | the unread records, within the limit for memory |
//! | `member.rs`, `commits.rs` | the subscription, the assignment and the offsets |
//! | `base_consumer.rs`, `stream_consumer.rs` | the polls, which run the callbacks |

pub mod base_consumer;
mod calls;
mod commits;
mod context;
mod member;
mod partition;
mod queues;
pub mod stream_consumer;

pub use base_consumer::BaseConsumer;
pub use calls::{CommitMode, Consumer, ConsumerGroupMetadata, RebalanceProtocol};
pub use context::{ConsumerContext, DefaultConsumerContext, Rebalance};
pub use stream_consumer::{MessageStream, StreamConsumer};
