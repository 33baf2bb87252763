//! [`CheckUsageError`]: the only error of a run that ends the whole check.

use std::error::Error;

/// The options of a check are invalid, or name something that does not work. No state of the
/// program can cure that.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CheckUsageError(Box<dyn Error + Send + Sync>);

/// Creates a [`CheckUsageError`].
pub(crate) fn usage_error(reason: impl Into<Box<dyn Error + Send + Sync>>) -> anyhow::Error {
    CheckUsageError(reason.into()).into()
}
