//! Avro, Protobuf and JSON Schema for Milena, with a schema registry that has Confluent's API.
//!
//! | to | use | feature |
//! |---|---|---|
//! | ask a registry | [`SchemaRegistry`] | |
//! | write and read serde types as Avro | `AvroSerializer`, `AvroDeserializer` | `avro` |
//! | write and read prost's messages | `ProtobufSerializer`, `ProtobufDeserializer` | `protobuf` |
//! | write and read serde types with a JSON Schema | `JsonSerializer`, `JsonDeserializer` | `json` |
//! | convert records of any schema from and to JSON | [`dynamic`] | that of each format |
//! | run a registry in the embedded cluster | `server` | `server` |
//!
//! The chapter "Schemas" of the book has an introduction and the settings. The rest of this page
//! has the details.
//!
#![doc = include_str!("../reference.md")]
// With this, the API reference marks each item that needs a feature.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(
    not(feature = "server"),
    allow(
        dead_code,
        unused_imports,
        unused_macros,
        reason = "each feature uses a part of the shared code"
    )
)]

pub mod dynamic;
#[cfg(feature = "server")]
pub mod server;

#[cfg(feature = "avro")]
mod avro;
mod codec;
mod error;
#[cfg(feature = "json")]
mod json;
mod parsed;
#[cfg(feature = "protobuf")]
mod protobuf;
mod registry;
mod schema;
mod typed;
mod wire;

pub use error::{Error, ErrorKind, Result};
pub use milena::record::Part;
pub use parsed::ParsedSchema;
pub use registry::SchemaRegistry;
pub use schema::{Format, Reference, Schema, SchemaVersion, Version};
pub use typed::ReadableRecord;
#[cfg(feature = "avro")]
pub use typed::{AvroDeserializer, AvroSerializer};
#[cfg(feature = "json")]
pub use typed::{JsonDeserializer, JsonSerializer};
#[cfg(feature = "protobuf")]
pub use typed::{ProtobufDeserializer, ProtobufSerializer};
