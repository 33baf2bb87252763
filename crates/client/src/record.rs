//! The parts of a record: headers and timestamps. [`RecordBuf`] is a [`Record`](crate::Record) that
//! owns its bytes.

pub use milena_core::record::{RecordBuf, Timestamp};
pub use milena_protocol::records::{
    Header, HeaderIter, HeaderKey, Headers, RecordHeader, TimestampType,
};

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl std::fmt::Display for Part {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(if *self == Self::Key { "key" } else { "value" })
    }
}
