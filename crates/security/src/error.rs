//! [`SecurityError`]: the error type of this crate.

use std::fmt::Display;

/// A value or a [`SecurityError`].
pub type Result<T> = std::result::Result<T, SecurityError>;

/// A setting, a key or a message is invalid, or a login has failed. The text never contains a
/// secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct SecurityError {
    text: String,
    is_retriable: bool,
    api_advice: Option<&'static str>,
}

impl SecurityError {
    /// An error that a retry would repeat.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_retriable: false, api_advice: None }
    }

    /// An error that may go away, such as a timeout.
    pub fn retriable(text: impl Into<String>) -> Self {
        Self { is_retriable: true, ..Self::new(text) }
    }

    /// Whether a retry may succeed.
    pub fn is_retriable(&self) -> bool {
        self.is_retriable
    }

    /// Adds advice that refers to the Rust API, and so would not help the user of a program. The
    /// advice is not part of the error's text: the client's error returns it separately.
    #[must_use]
    pub fn with_api_advice(self, sentence: &'static str) -> Self {
        Self { api_advice: Some(sentence), ..self }
    }

    /// Returns the sentence of [`with_api_advice`](Self::with_api_advice).
    pub fn api_advice(&self) -> Option<&'static str> {
        self.api_advice
    }

    /// Puts the name of the setting, file or step before the text.
    #[must_use]
    pub fn context(self, context: impl Display) -> Self {
        Self { text: format!("{context}: {}", self.text), ..self }
    }

    /// Replaces each occurrence of `from` in the text.
    #[cfg(feature = "oidc")]
    pub(crate) fn replace(self, from: &str, to: &str) -> Self {
        Self { text: self.text.replace(from, to), ..self }
    }
}

/// Returns a [`SecurityError`] with a formatted text.
#[macro_export]
macro_rules! bail {
    ($($text:tt)*) => { return Err($crate::SecurityError::new(format!($($text)*))) };
}
pub(crate) use bail;
