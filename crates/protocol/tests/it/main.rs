//! Frames, messages and record batches, compared with Kafka's own bytes and with another
//! implementation.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod frames;
mod messages;
mod records_golden;
mod records_hostile;
mod records_oracle;
mod records_roundtrip;
mod support;
