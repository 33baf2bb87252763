//! [`LineReader`]: splits a stream into lines, with a limit for their length.

use std::{io, mem};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum InputLine {
    Complete(Vec<u8>),
    /// The reader has discarded the line, except for its start.
    TooLong(Vec<u8>),
}

pub(super) struct LineReader<R> {
    input: BufReader<R>,
    max_bytes: usize,
    /// Has at most one byte more than `max_bytes`.
    line: Vec<u8>,
}

impl<R: AsyncRead + Unpin> LineReader<R> {
    pub(super) fn new(input: R, max_bytes: usize) -> Self {
        Self { input: BufReader::new(input), max_bytes, line: Vec::new() }
    }

    /// Returns the next line that is not blank. The last one needs no line break. Cancel-safe.
    pub(super) async fn next(&mut self) -> io::Result<Option<InputLine>> {
        loop {
            let buffer = self.input.fill_buf().await?;
            let is_at_end = buffer.is_empty();
            let line_break = memchr::memchr(b'\n', buffer);
            let length = line_break.unwrap_or(buffer.len());

            // One byte more than the limit is kept, to show that the line is too long.
            let room = self.max_bytes + 1 - self.line.len();
            self.line.extend_from_slice(&buffer[..length.min(room)]);
            self.input.consume(line_break.map_or(length, |at| at + 1));
            if line_break.is_none() && !is_at_end {
                continue;
            }

            let line = mem::take(&mut self.line);
            if line.len() > self.max_bytes {
                return Ok(Some(InputLine::TooLong(line)));
            } else if !line.trim_ascii().is_empty() {
                return Ok(Some(InputLine::Complete(line)));
            } else if is_at_end {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn long_line_does_not_disturb_the_next_one() {
        let input = format!("1234\n\r\n{}\nlast", "x".repeat(20_000));
        let mut reader = LineReader::new(input.as_bytes(), 4);
        assert_eq!(reader.next().await.unwrap(), Some(InputLine::Complete(b"1234".into())));
        assert_eq!(reader.next().await.unwrap(), Some(InputLine::TooLong(b"xxxxx".into())));
        assert_eq!(reader.next().await.unwrap(), Some(InputLine::Complete(b"last".into())));
        assert_eq!(reader.next().await.unwrap(), None);
    }
}
