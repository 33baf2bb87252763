//! Shared code of the measured programs: observing records and printing results.

mod observe;
mod pace;
mod usage;

pub use observe::{Observer, Sink};
pub use pace::Pacer;
pub use usage::{Process, Usage, monotonic};

/// Parses the value of `-X`.
///
/// # Errors
/// The text has no `=`.
pub fn property(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or("expected key=value")
}
