//! The primitive types of the protocol: [`Encoder`] writes them, [`Decoder`] reads them.
//!
//! All integers are big-endian. The argument `flexible` means that the message has a flexible
//! version (KIP-482): lengths are then unsigned varints of the length plus one, and zero means
//! null.

mod decoder;
mod encoder;
#[cfg(test)]
mod tests;

pub use decoder::Decoder;
pub use encoder::{Encoder, PAYLOAD_CHUNK_MIN};

/// Kafka's limit for strings. It also applies to flexible versions, although their length field
/// could be larger.
pub const MAX_STRING: usize = i16::MAX as usize;
