//! [`FeedLines`]: reads the files of `milena check --feed` and `--preload`, whose lines have the
//! formats of `milena produce`.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use milena_broker::NewRecord;
use milena_check::{CheckArgs, FeedFile, FeedFormat, FeedReader};
use milena_schemas::ParsedSchema;
use milena_schemas::dynamic::JsonEncoder;

use crate::input::{LineError, LineFormat, LineRecord, looks_like_a_record};
use crate::produce::RecordEncoder;
use crate::say;

#[derive(Debug)]
pub(crate) struct FeedLines;

impl FeedReader for FeedLines {
    fn read(
        &self,
        topic: &str,
        path: &Path,
        args: &CheckArgs,
        lines_before: &mut u64,
    ) -> anyhow::Result<FeedFile> {
        let text =
            std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;

        let schema = |files: &[(String, PathBuf)]| {
            files
                .iter()
                .find(|(name, _)| name == topic)
                .map(|(_, path)| ParsedSchema::from_file(path))
                .transpose()
        };
        let mut file = FeedFile {
            topic: topic.to_owned(),
            records: Vec::new(),
            source_partitions: Vec::new(),
            key_schema: schema(&args.feed_key_schemas)?,
            value_schema: schema(&args.feed_schemas)?,
        };

        // Encode each record once as a test, so that a line that does not fit its schema is
        // reported now, with its line number.
        let local = |schema: &Option<ParsedSchema>| {
            schema.clone().map(|schema| JsonEncoder::local(schema, None)).transpose()
        };
        let mut encoder =
            RecordEncoder::with_encoders(local(&file.key_schema)?, local(&file.value_schema)?);

        let lines = text.strip_suffix(b"\n").unwrap_or(&text).split(|byte| *byte == b'\n');
        let lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line));
        let format = args
            .feed_format
            .unwrap_or_else(|| detect_format(lines.clone().find(|line| !line.is_empty())));
        let separator = args.key_separator.as_deref();

        for (line, number) in lines.zip(1_u64..) {
            *lines_before += 1;
            if line.is_empty() {
                continue;
            }

            let place = || format!("line {number} of {}", path.display());
            let (record, partition) = match format {
                FeedFormat::Values => (parse_value(line, separator, *lines_before), None),
                FeedFormat::Records => parse_record(&file, line).with_context(place)?,
            };
            encode(&mut encoder, &record).with_context(place)?;
            file.records.push(record);
            file.source_partitions.push(partition);
        }

        if file.records.is_empty() {
            bail!("{} has no lines", path.display());
        }

        if let Some(separator) = separator
            && format == FeedFormat::Values
            && memchr::memmem::find(&text, separator.as_bytes()).is_none()
        {
            say(&format!(
                "no line of {} has the key separator `{separator}`, so its keys are line numbers",
                path.display()
            ));
        }
        Ok(file)
    }

    fn encode(
        &self,
        records: &[NewRecord],
        key: Option<JsonEncoder>,
        value: Option<JsonEncoder>,
    ) -> anyhow::Result<Vec<NewRecord>> {
        let mut encoder = RecordEncoder::with_encoders(key, value);
        Ok(records.iter().map(|record| encode(&mut encoder, record)).collect::<Result<_, _>>()?)
    }
}

/// The timestamp of the line is not used, because the topic's retention would delete an old record
/// during a run.
fn parse_record(file: &FeedFile, line: &[u8]) -> anyhow::Result<(NewRecord, Option<i32>)> {
    let format =
        LineFormat::Json.with_schemas(file.key_schema.is_some(), file.value_schema.is_some());
    let LineRecord { key, value, headers, partition, .. } =
        format.parse(line).map_err(|error| explain(error, &file.topic))?;

    let own = |bytes: Option<Cow<'_, [u8]>>| bytes.map(|bytes| bytes.into_owned().into());
    let headers =
        headers.into_iter().map(|header| (header.key.into_owned(), own(header.value))).collect();
    Ok((NewRecord { key: own(key), value: own(value), headers, timestamp: None }, partition))
}

/// Replaces the advice of an error, which is meant for `milena produce`, by that for a check.
fn explain(error: LineError, topic: &str) -> anyhow::Error {
    let option_for = |part| if part == "key" { "--feed-key-schema" } else { "--feed-schema" };

    match error {
        LineError::NeedsSchema(part) => anyhow!(
            "the {part} was decoded with a schema: add --schema-registry and {} {topic}=FILE",
            option_for(part)
        ),
        LineError::NeedsJson(part) => anyhow!(
            "the {part} is bytes, but {} needs JSON: take the sample with --schema-registry URL",
            option_for(part)
        ),
        LineError::NotRecord(error) => anyhow!(
            "not a record as `milena consume --json` prints it ({error}). If the lines are \
             values, add --feed-format values"
        ),
        error => error.into(),
    }
}

fn detect_format(first_line: Option<&[u8]>) -> FeedFormat {
    if first_line.is_some_and(looks_like_a_record) {
        FeedFormat::Records
    } else {
        FeedFormat::Values
    }
}

/// A line without the key separator gets `number` as its key.
fn parse_value(line: &[u8], separator: Option<&str>, number: u64) -> NewRecord {
    if let Some(separator) = separator
        && let Some(end) = memchr::memmem::find(line, separator.as_bytes())
    {
        return NewRecord::new(line[..end].to_vec(), line[end + separator.len()..].to_vec());
    }
    NewRecord::new(number.to_string(), line.to_vec())
}

fn encode(encoder: &mut RecordEncoder, record: &NewRecord) -> Result<NewRecord, LineError> {
    let key = record.key.as_deref().map(Cow::Borrowed);
    let value = record.value.as_deref().map(Cow::Borrowed);
    let headers =
        record.headers.iter().filter(|(name, _)| !encoder.replaces_header(name)).cloned().collect();

    let line = LineRecord { key, value, ..LineRecord::default() };
    let (key, value) = encoder.encode(&line)?;
    let own = |bytes: Option<&[u8]>| bytes.map(|bytes| bytes.to_vec().into());
    Ok(NewRecord { key: own(key), value: own(value), headers, timestamp: None })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn read(text: &str, options: &str, lines_before: &mut u64) -> anyhow::Result<FeedFile> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, text)?;
        let line = format!("milena check {options} -- true");
        let Command::Check(check) = Cli::try_parse_from(line.split_whitespace())?.command else {
            bail!("no check")
        };
        FeedLines.read("t", file.path(), &check.args, lines_before)
    }

    #[test]
    fn check_15_lines_without_a_key_get_unique_ones() {
        let mut lines_before = 0;
        let mut records =
            |options| read("a\r\n\nk:b:c\n", options, &mut lines_before).unwrap().records;
        assert_eq!(records(""), [NewRecord::new("1", "a"), NewRecord::new("3", "k:b:c")]);
        assert_eq!(
            records("--key-separator :"),
            [NewRecord::new("4", "a"), NewRecord::new("k", "b:c")]
        );
    }

    #[test]
    fn check_37_sample_keeps_its_headers_tombstones_and_bytes() {
        let sample = r#"{"topic":"a","partition":0,"offset":7,"tstype":"create","ts":1,"headers":[{"key":"ce_type","value":"paid"}],"key":"k","payload":null}
{"topic":"a","partition":4,"offset":0,"tstype":"create","ts":1,"headers":[],"key":null,"payload":"/g==","payload_encoding":"base64"}"#;
        let file = read(sample, "", &mut 0).unwrap();
        let headers = vec![("ce_type".to_owned(), Some("paid".into()))];
        let tombstone = NewRecord { key: Some("k".into()), headers, ..NewRecord::default() };
        assert_eq!(
            file.records,
            [tombstone, NewRecord { value: Some(vec![0xfe].into()), ..NewRecord::default() }]
        );
        assert_eq!(file.partition_of(1, &file.records[1], 3), 1);
        assert_eq!(
            read(sample, "--feed-format values", &mut 0).unwrap().records[0].key,
            Some("1".into())
        );
    }

    #[test]
    fn check_37_value_with_a_payload_is_a_record_only_on_request() {
        let line = r#"{"key":"k","payload":"v"}"#;
        assert_eq!(read(line, "", &mut 0).unwrap().records, [NewRecord::new("1", line)]);
        assert_eq!(
            read(line, "--feed-format records", &mut 0).unwrap().records,
            [NewRecord::new("k", "v")]
        );
    }

    #[test]
    fn check_37_decoded_key_without_a_schema_names_its_option() {
        let line = r#"{"tstype":"create","key":{"id":1},"key_encoding":"json","payload":"v"}"#;
        let error = crate::in_one_line(&read(line, "", &mut 0).unwrap_err());
        assert!(
            error.starts_with("line 1 of") && error.ends_with("--feed-key-schema t=FILE"),
            "{error}"
        );
    }
}
