//! The differential test of the broker: the same conversations with a real Kafka and with the
//! embedded cluster.
//!
//! A [`Conversation`] is about ten requests, as JSON. [`Stories`] generates it from a seed. A
//! [`Target`] plays it, and returns a [`Transcript`] in which ids and times are normalised.
//! [`KnownDifferences::compare`] finds the differences between two transcripts. The data is in
//! `interop/conversations/`, and docs/dev/conversations.md explains how to run and extend the test.

mod batch;
mod compare;
mod connection;
mod generate;
mod layout;
mod normalise;
mod play;
mod target;
mod transcript;
mod variables;

pub use compare::{Difference, KnownDifferences};
pub use generate::Stories;
pub use play::{PAUSES, in_parallel, play, replay};
pub use target::Target;
pub use transcript::{Conversation, Transcript, read_data};
