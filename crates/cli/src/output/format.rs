//! Format strings, like in kcat's `-f`.

use std::io::{self, Write};

use milena::ConsumerRecord;

use super::decoded::DecodedRecord;
use super::terminal::EscapingWriter;
use super::unescape;

/// A parsed format: tokens, and the text between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Format {
    parts: Vec<Part>,
    /// The text for a null key, payload or header. Empty by default.
    null: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Payload,
    PayloadLength,
    /// The payload length as 32 bits, big-endian.
    PayloadLengthBinary,
    Key,
    KeyLength,
    Topic,
    Partition,
    Offset,
    Timestamp,
    Headers,
    /// The value of the last header with this name.
    Header(String),
}

impl Format {
    /// # Errors
    /// The format has an unknown token or an invalid escape.
    pub(crate) fn parse(format: &str, null: Option<&str>) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut rest = format;
        while let Some((text, after)) = rest.split_once('%') {
            parts.push(Part::Text(unescape(text)?));
            let mut tokens = after.chars();
            parts.push(match tokens.next() {
                Some('s') => Part::Payload,
                Some('S') => Part::PayloadLength,
                Some('R') => Part::PayloadLengthBinary,
                Some('k') => Part::Key,
                Some('K') => Part::KeyLength,
                Some('t') => Part::Topic,
                Some('p') => Part::Partition,
                Some('o') => Part::Offset,
                Some('T') => Part::Timestamp,
                Some('h') => Part::Headers,
                Some('{') => {
                    let Some((name, after_name)) = tokens.as_str().split_once('}') else {
                        return Err("`%{` is not closed: write `%{NAME}` to print the header NAME"
                            .to_owned());
                    };
                    tokens = after_name.chars();
                    Part::Header(name.to_owned())
                }
                Some('%') => Part::Text(b"%".to_vec()),
                Some(other) => return Err(format!("`%{other}` is not a valid token; {KNOWN}")),
                None => {
                    return Err(format!("`%` at the end: write `%%` for a percent sign; {KNOWN}"));
                }
            });
            rest = tokens.as_str();
        }

        parts.push(Part::Text(unescape(rest)?));
        parts.retain(|part| *part != Part::Text(Vec::new()));
        Ok(Self { parts, null: null.unwrap_or_default().as_bytes().to_vec() })
    }

    pub(crate) fn has_key(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Key | Part::KeyLength))
    }

    pub(crate) fn has_value(&self) -> bool {
        self.parts.iter().any(|part| {
            matches!(part, Part::Payload | Part::PayloadLength | Part::PayloadLengthBinary)
        })
    }

    /// Writes one record. A length placeholder counts the printed bytes, so that `%R%s` also frames
    /// JSON.
    ///
    /// # Errors
    /// An error of `out`.
    pub(crate) fn write(
        &self,
        out: &mut EscapingWriter<impl Write>,
        record: &ConsumerRecord,
        decoded: &DecodedRecord,
    ) -> io::Result<()> {
        let key = decoded.key.or(record.key.as_deref());
        let value = decoded.value.or(record.value.as_deref());

        for part in &self.parts {
            match part {
                // The user may have put colours into the format.
                Part::Text(text) => out.write_trusted(text)?,
                Part::Payload => out.write_all(value.unwrap_or(&self.null))?,
                Part::PayloadLength => write!(out, "{}", length(value))?,
                Part::PayloadLengthBinary => {
                    let length = i32::try_from(length(value)).unwrap_or(i32::MAX);
                    out.write_all(&length.to_be_bytes())?;
                }
                Part::Key => out.write_all(key.unwrap_or(&self.null))?,
                Part::KeyLength => write!(out, "{}", length(key))?,
                Part::Topic => out.write_all(record.topic.as_bytes())?,
                Part::Partition => write!(out, "{}", record.partition)?,
                Part::Offset => write!(out, "{}", record.offset)?,
                Part::Timestamp => write!(out, "{}", record.timestamp)?,
                Part::Headers => write_headers(out, record)?,
                Part::Header(name) => {
                    let value = record.headers.last(name).and_then(|header| header.value);
                    out.write_all(value.as_deref().unwrap_or(&self.null))?;
                }
            }
        }
        Ok(())
    }
}

const KNOWN: &str = "valid tokens are %s %S %R (payload, its length, in binary), %k %K (key), %t \
    %p %o %T (topic, partition, offset, timestamp), %h (headers), %{NAME} (one header) and %%";

/// The length, or −1 for null, like in kcat.
fn length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}

/// Writes headers as `name=value,name=value`. A null value is `NULL`, like in kcat.
fn write_headers(out: &mut impl Write, record: &ConsumerRecord) -> io::Result<()> {
    for (index, header) in record.headers.iter().enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        out.write_all(header.key.as_bytes())?;
        out.write_all(b"=")?;
        out.write_all(header.value.as_deref().unwrap_or(b"NULL"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use milena::record::Header;

    use super::*;

    fn printed(format: &str, null: Option<&str>, record: &ConsumerRecord) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = EscapingWriter::new(&mut out, false);
        Format::parse(format, null)
            .unwrap()
            .write(&mut writer, record, &DecodedRecord::default())
            .unwrap();
        out
    }

    fn record(key: Option<&'static str>, value: Option<&'static [u8]>) -> ConsumerRecord {
        let mut record = ConsumerRecord::new("quakes", 3, 41);
        record.timestamp = 1_517_363_399_650;
        record.key = key.map(Into::into);
        record.value = value.map(Into::into);
        record
    }

    #[test]
    fn tokens() {
        let record = record(Some("us"), Some(b"mag \xff"));
        let format = r"Topic %t [%p] at %o, %T: %K %k, %S %s %h%% %R\n\x41";
        assert_eq!(
            printed(format, None, &record),
            b"Topic quakes [3] at 41, 1517363399650: 2 us, 5 mag \xff % \0\0\0\x05\nA"
        );
    }

    #[test]
    fn null_is_empty_or_the_given_text() {
        let nulls = record(None, None);
        assert_eq!(printed("[%k|%K|%s|%S]", None, &nulls), b"[|-1||-1]");
        assert_eq!(printed("[%k|%K|%s|%S]", Some("NULL"), &nulls), b"[NULL|-1|NULL|-1]");
        assert_eq!(printed("%R", None, &nulls), [0xff; 4]);
        let empty = record(Some(""), Some(b""));
        assert_eq!(printed("[%k|%K|%s|%S]", Some("NULL"), &empty), b"[|0||0]");
    }

    #[test]
    fn named_header_prints_its_last_value_or_null() {
        let mut record = record(None, None);
        let headers = [("reason", "first"), ("100%", "full"), ("reason", "last"), ("empty", "")];
        record.headers =
            record.headers.with(&headers.map(|(name, value)| Header::new(name, value)));
        assert_eq!(printed("{%{reason}|%{100%}|%{absent}}", None, &record), b"{last|full|}");
        assert_eq!(printed("%{empty}|%{absent}", Some("NULL"), &record), b"|NULL");
    }

    #[test]
    fn format_error_names_the_invalid_token() {
        assert!(Format::parse("%{reason", None).unwrap_err().starts_with("`%{` is not closed"));
        assert!(Format::parse("%z", None).unwrap_err().starts_with("`%z` is not a valid token"));
        assert!(Format::parse("100%", None).unwrap_err().starts_with("`%` at the end"));
        assert!(Format::parse(r"%s\x", None).is_err());
    }
}
