//! The parts of a record: headers and timestamps. [`RecordBuf`] is a [`Record`](crate::Record) that owns its bytes.

pub use milena_core::record::{RecordBuf, Timestamp};
pub use milena_protocol::records::{Header, HeaderIter, HeaderKey, Headers, RecordHeader, TimestampType};
