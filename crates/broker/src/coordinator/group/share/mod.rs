//! Share groups (KIP-932). Members, epochs and targets are those of a consumer group, but a
//! partition can have many members. The operations are in `consumer_membership`.

pub(super) mod group;
pub(super) mod simple_assignor;

pub(super) use group::{ShareGroup, ShareGroupRecord, ShareTopic, ShareTopics};
