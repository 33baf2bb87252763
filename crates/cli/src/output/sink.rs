//! Buffered standard output. A closed pipe is not an error.

use std::io::{self, BufWriter, Stdout, Write};

use serde_json::Value;

use super::terminal::{self, EscapingWriter, StdoutBuffer};
use crate::Outcome;

/// A buffered output.
#[derive(Debug)]
pub(crate) struct Sink<W: Write = BufWriter<Stdout>> {
    out: EscapingWriter<W>,
}

impl Sink {
    pub(crate) fn stdout() -> Self {
        Self { out: terminal::stdout() }
    }
}

impl<W: Write> Sink<W> {
    /// Calls `print` to write. Returns false if the reader has closed the pipe
    /// (`milena consume … | head -1`). The command should then end successfully.
    ///
    /// # Errors
    /// Any other write error, such as a full disk.
    pub(crate) fn print(
        &mut self,
        print: impl FnOnce(&mut EscapingWriter<W>) -> io::Result<()>,
    ) -> anyhow::Result<bool> {
        is_still_open(print(&mut self.out))
    }

    /// Writes the buffer. Returns false like [`print`](Self::print).
    ///
    /// # Errors
    /// Like [`print`](Self::print).
    pub(crate) fn flush(&mut self) -> anyhow::Result<bool> {
        is_still_open(self.out.flush())
    }
}

impl StdoutBuffer {
    /// Moves the first `bytes` to standard output. Returns false like [`Sink::print`].
    ///
    /// # Errors
    /// Like [`Sink::print`].
    pub(crate) fn print(&mut self, bytes: usize) -> anyhow::Result<bool> {
        is_still_open(self.write_to_stdout(bytes))
    }
}

/// Prints the result of a command.
pub(crate) fn print(text: &str) -> anyhow::Result<Outcome> {
    let mut out = Sink::stdout();
    out.print(|out| out.write_all(text.as_bytes()))?;
    out.flush()?;
    Ok(Outcome::Done)
}

/// Prints the result of a command, one JSON object per line.
pub(crate) fn print_lines(objects: impl IntoIterator<Item = Value>) -> anyhow::Result<Outcome> {
    let lines: Vec<String> = objects.into_iter().map(|object| format!("{object}\n")).collect();
    print(&lines.concat())
}

fn is_still_open(outcome: io::Result<()>) -> anyhow::Result<bool> {
    match outcome {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(anyhow::Error::new(error).context("cannot write to standard output")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Failing(io::ErrorKind);

    impl Write for Failing {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn closed_pipe_is_no_error_but_a_full_disk_is() {
        let failing = |kind| Sink {
            out: EscapingWriter::new(BufWriter::with_capacity(100, Failing(kind)), false),
        };
        let mut gone = failing(io::ErrorKind::BrokenPipe);
        assert!(gone.print(|out| out.write_all(b"collected")).unwrap());
        assert!(!gone.flush().unwrap());
        let mut full = failing(io::ErrorKind::StorageFull);
        assert!(full.print(|out| out.write_all(&[0; 100])).is_err());
    }
}
