//! Serializers and deserializers for Rust types. Confluent: `KafkaAvroSerializer`,
//! `KafkaAvroDeserializer` and the like.
//!
//! `Writers` and `Readers` have what all formats share: the subject, the schema id, the caches, and
//! the wait for the registry.

#[cfg(feature = "avro")]
mod avro;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "protobuf")]
mod protobuf;
mod readable_record;
mod readers;
mod writers;

#[cfg(feature = "avro")]
pub use avro::{AvroDeserializer, AvroSerializer};
#[cfg(feature = "json")]
pub use json::{JsonDeserializer, JsonSerializer};
#[cfg(feature = "protobuf")]
pub use protobuf::{ProtobufDeserializer, ProtobufSerializer};
pub use readable_record::ReadableRecord;
pub(crate) use readable_record::wait_for_schema;
