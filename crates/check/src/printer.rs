//! [`Printer`]: where a check sends its text.

use std::fmt::Debug;

/// The terminal of the command. The text contains records and output of the program, so the printer
/// must escape control characters.
pub trait Printer: Debug + Sync {
    /// Prints a part of the report to standard output.
    ///
    /// # Errors
    /// The text cannot be written, which ends the check.
    fn print(&self, text: &str) -> anyhow::Result<()>;

    /// Prints a line to standard error.
    fn say(&self, text: &str);

    /// Escapes a name that must stay within its line.
    fn escape_name(&self, name: &str) -> String;

    /// Returns an error with its causes in one line.
    fn describe(&self, error: &anyhow::Error) -> String;
}

/// Prints nothing.
#[cfg(test)]
#[derive(Debug)]
pub(crate) struct SilentPrinter;

#[cfg(test)]
impl Printer for SilentPrinter {
    fn print(&self, _: &str) -> anyhow::Result<()> {
        Ok(())
    }

    fn say(&self, _: &str) {}

    fn escape_name(&self, name: &str) -> String {
        name.to_owned()
    }

    fn describe(&self, error: &anyhow::Error) -> String {
        error.to_string()
    }
}
