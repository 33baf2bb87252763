//! Keeps the text of records, brokers and other clients from controlling the user's terminal.
//!
//! A terminal executes the control characters that it receives. With them, a record can erase or
//! overwrite earlier lines, set the title of the window, or write to the clipboard. So only this
//! file opens standard output and standard error, and it escapes such characters:
//!
//! - [`stdout`] and [`StdoutBuffer`] escape them if the output is a terminal. A pipe or a file gets
//!   each byte as it is, because a program may read it.
//! - [`stderr`] always escapes them. It has only messages for people, and these often reach a
//!   terminal later, as with `docker logs`. For the same reason, tables and reports pass their text
//!   through [`printable`].
//!
//! The sequences that the command itself or its user has chosen go through
//! [`EscapingWriter::write_trusted`]. Progress bars draw themselves, so their messages must not
//! contain foreign text.

use std::fmt::Write as _;
use std::io::{self, BufWriter, IsTerminal as _, Stderr, Stdout, Write};

/// The size of the buffer of standard output.
const BUFFER_BYTES: usize = 256 << 10;

/// Returns standard output with a new buffer.
pub(crate) fn stdout() -> EscapingWriter<BufWriter<Stdout>> {
    EscapingWriter::new(
        BufWriter::with_capacity(BUFFER_BYTES, io::stdout()),
        io::stdout().is_terminal(),
    )
}

pub(crate) fn stderr() -> EscapingWriter<Stderr> {
    EscapingWriter::new(io::stderr(), true)
}

/// A writer that can escape control characters, and bytes that are not UTF-8.
///
/// It judges each write alone, and passes on only whole characters. So two writes, such as a key
/// and its value, cannot combine their bytes into a control character. A character that is split
/// between two writes appears as escaped bytes.
#[derive(Debug)]
pub(crate) struct EscapingWriter<W> {
    out: W,
    is_escaping: bool,
}

impl<W: Write> EscapingWriter<W> {
    pub(super) fn new(out: W, is_escaping: bool) -> Self {
        Self { out, is_escaping }
    }

    /// Writes bytes that may control the terminal, because they come from the command or from its
    /// command line.
    pub(crate) fn write_trusted(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.out.write_all(bytes)
    }
}

/// Collects text for standard output, for a caller that decides when each part is written.
pub(crate) type StdoutBuffer = EscapingWriter<Vec<u8>>;

impl StdoutBuffer {
    pub(crate) fn for_stdout() -> Self {
        Self::new(Vec::new(), io::stdout().is_terminal())
    }

    pub(crate) fn len(&self) -> usize {
        self.out.len()
    }

    pub(crate) fn clear(&mut self) {
        self.out.clear();
    }

    /// Moves the first `bytes` to standard output.
    pub(super) fn write_to_stdout(&mut self, bytes: usize) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(self.out.drain(..bytes).as_slice())?;
        stdout.flush()
    }
}

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.is_escaping {
            self.out.write_all(escape(bytes, LAYOUT).as_bytes())
        } else {
            self.out.write_all(bytes)
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// The control characters that only move the cursor forward, and therefore cannot hide anything.
const LAYOUT: &[char] = &['\n', '\t'];

/// Escapes the control characters of a text for people, except for newlines and tabs.
pub(crate) fn printable(text: &str) -> String {
    escape(text.as_bytes(), LAYOUT)
}

/// Like [`printable`], but also escapes newlines and tabs, with which a name could forge a row or a
/// column of a table.
pub(crate) fn printable_line(text: &str) -> String {
    escape(text.as_bytes(), &[])
}

/// Escapes control characters in JSON's notation, so that a line of JSON that is copied from the
/// terminal still has the same value.
fn escape(bytes: &[u8], allowed: &[char]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                _ if !controls_terminal(c) || allowed.contains(&c) => text.push(c),
                '\n' | '\r' | '\t' => text.extend(c.escape_default()),
                _ => _ = write!(text, "\\u{:04x}", u32::from(c)),
            }
        }
        // Some terminals execute a single byte from 0x80 to 0x9f as a C1 control.
        for byte in chunk.invalid() {
            _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// Whether the character is a C0 or C1 control, DEL, or a bidirectional embedding, override or
/// isolate.
///
/// The latter can reverse the rest of a line (CVE-2021-42574). The marks U+200E, U+200F and U+061C
/// are common in Arabic and Hebrew, and do no more than a letter of that direction, so they pass.
fn controls_terminal(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(writes: &[Vec<u8>], is_escaping: bool) -> Vec<u8> {
        let mut writer = EscapingWriter::new(Vec::new(), is_escaping);
        writes.iter().for_each(|bytes| writer.write_all(bytes).unwrap());
        writer.out
    }

    /// Favours the bytes of C1 and bidirectional controls, so that neighbouring writes often have
    /// the parts of one.
    fn writes() -> impl Strategy<Value = Vec<Vec<u8>>> {
        let byte = prop_oneof![any::<u8>(), prop::sample::select(&b"\xc2\x9b\xe2\x80\xae"[..])];
        prop::collection::vec(prop::collection::vec(byte, 0..4), 0..50)
    }

    proptest! {
        #[test]
        fn command_20_no_writes_give_a_terminal_a_control(writes in writes()) {
            let text = String::from_utf8(written(&writes, true)).unwrap();
            let is_control = |c| matches!(c, '\0'..='\x08' | '\x0b'..='\x1f' | '\x7f'..='\u{9f}' | '\u{202e}');
            prop_assert!(!text.contains(is_control), "{text:?}");
        }

        #[test]
        fn command_21_pipe_gets_each_byte(writes in writes()) {
            prop_assert_eq!(written(&writes, false), writes.concat());
        }

        #[test]
        fn command_20_escaped_json_keeps_its_value(text in r"[\x00-\xff\u{2020}-\u{2070}]{0,40}") {
            let json = printable(&serde_json::to_string(&text).unwrap());
            prop_assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = "größe\t\\ 日本語 👩\u{200d}💻 שלום\u{200f}\n";
        assert_eq!(printable(text), text);
    }
}
