//! The errors of the client. The core defines them.

pub use milena_core::error::{Advice, BoxError, Error, ErrorKind, Result};
pub use milena_protocol::ErrorCode;
