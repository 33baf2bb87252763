//! The messages of the protocol, and the keys and values of the records in `__consumer_offsets`.
//! `cargo xtask codegen` generates them from the schemas in Kafka's jars.
//!
//! Each message has its own module. Structs with a unique name are also exported here. Other ones
//! are only in the module of their message, for example [`fetch_response::PartitionData`].
//!
//! * `Default` has the default values of the schema. A field that a version does not have is
//!   decoded as its default value.
//! * A field that a version does not have cannot be encoded, unless it has its default value or the
//!   schema marks it as ignorable.
//! * An empty array is not null: `MetadataRequest::default()` asks for no topics, and
//!   `topics: None` for all topics.
//! * Unknown tagged fields are ignored.
//! * Strings are copied. Byte fields and records are slices of the decoded buffer, and keep it in
//!   memory.

use crate::EncodeError;

pub(crate) mod generated;

pub use generated::*;

/// The value of a field that can be null only in other versions.
fn required<'a, T>(
    value: Option<&'a T>,
    message: &'static str,
    field: &'static str,
    version: i16,
) -> Result<&'a T, EncodeError> {
    value.ok_or(EncodeError::NullNotAllowed { message, field, version })
}
