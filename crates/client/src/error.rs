//! The errors of the client. The core defines them.

use milena_core::admin::ItemError;
use milena_core::cluster::TopicPartition;
pub use milena_core::error::{BoxError, Error, ErrorClass, ErrorKind, Fault, Result};
use milena_core::metadata::MetadataView;
pub use milena_protocol::ErrorCode;

/// The item of an admin call that an error names.
pub(crate) enum Subject {
    Topic(String),
    Partition(TopicPartition),
    Other(String),
}

impl Subject {
    /// Returns the error of this item. `view` is the client's metadata at that time.
    pub(crate) fn into_error(self, error: ItemError, view: &MetadataView) -> Error {
        let error = match error {
            ItemError::Refused { code, .. } => Error::of_code(code, error),
            ItemError::Request(failure) => Error::from_failure(failure, &view.cluster),
        };
        match self {
            Self::Topic(topic) => error.context(format!("topic `{topic}`")).in_topic(&topic.into()),
            Self::Partition(partition) => error.context(&partition).at(&partition),
            Self::Other(name) => error.context(name),
        }
    }
}
