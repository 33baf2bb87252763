//! [`RunResult`]: what a program has produced in one run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::Value;

/// The name of a record's key in a list of ignored fields.
pub(crate) const KEY_FIELD: &str = "@key";
/// The name of a value that is no JSON object.
pub(crate) const VALUE_FIELD: &str = "@value";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RunResult {
    /// The committed records of each output topic that has any, sorted by partition and offset.
    pub(crate) topics: BTreeMap<String, Vec<OutputRecord>>,
    /// The lines of `--observe`, sorted.
    pub(crate) lines: Vec<String>,
    /// When the run began and ended, in milliseconds since the epoch; `None` while it lasts.
    pub(crate) period: Option<RangeInclusive<i64>>,
}

impl RunResult {
    pub(crate) fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.lines.is_empty()
    }

    pub(crate) fn records(&self, topic: &str) -> &[OutputRecord] {
        self.topics.get(topic).map_or(&[], Vec::as_slice)
    }

    /// The observed lines, as the values of records without keys.
    pub(crate) fn line_records(&self) -> Vec<OutputRecord> {
        self.lines.iter().map(|line| OutputRecord::new(0, 0, None, Some(line.as_bytes()))).collect()
    }
}

/// A record as text. A key or value with a schema has been decoded to JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutputRecord {
    pub(crate) partition: i32,
    pub(crate) timestamp: i64,
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
    /// If the value is a JSON object: its innermost fields with their paths, such as
    /// `("customer.id", "7")`, sorted.
    pub(crate) fields: Vec<(String, String)>,
}

impl OutputRecord {
    pub(crate) fn new(
        partition: i32,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Self {
        let mut fields = Vec::new();
        if let Ok(Value::Object(object)) = serde_json::from_slice(value.unwrap_or_default()) {
            for (name, value) in &object {
                flatten(name, "", value, &mut fields);
            }
            fields.sort();
        }
        Self { partition, timestamp, key: key.map(to_text), value: value.map(to_text), fields }
    }

    /// The key and the value, for a report.
    pub(crate) fn describe(&self) -> String {
        let value = self.value.as_deref().unwrap_or("null");
        match &self.key {
            Some(key) => format!("{key} => {value}"),
            None => value.to_owned(),
        }
    }
}

/// All elements of an array have the same path, so that one name can ignore a field in each of
/// them. Their `indexes` go into the text.
fn flatten(path: &str, indexes: &str, value: &Value, fields: &mut Vec<(String, String)>) {
    match value {
        Value::Object(object) if !object.is_empty() => {
            for (name, value) in object {
                flatten(&format!("{path}.{name}"), indexes, value, fields);
            }
        }
        Value::Array(array) if !array.is_empty() => {
            for (index, value) in array.iter().enumerate() {
                flatten(path, &format!("{indexes}[{index}]"), value, fields);
            }
        }
        _ => fields.push((path.to_owned(), format!("{indexes}{value}"))),
    }
}

/// The value of a field without its indexes and its quotes.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PlainValue {
    pub(crate) text: String,
    pub(crate) is_string: bool,
}

/// Reads the text of one of [`OutputRecord::fields`], such as `[0]"paid"`.
pub(crate) fn plain_value(text: &str) -> PlainValue {
    let mut json = text;
    while let Some((index, rest)) = json.strip_prefix('[').and_then(|rest| rest.split_once(']'))
        && !index.is_empty()
    {
        json = rest;
    }

    if json.starts_with('"')
        && let Ok(text) = serde_json::from_str(json)
    {
        return PlainValue { text, is_string: true };
    }
    PlainValue { text: json.to_owned(), is_string: false }
}

/// Escapes binary data. Replacing its invalid bytes would make different values equal.
pub(crate) fn to_text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}

/// The applications of Kafka Streams in a program, which keep some topics for themselves.
#[derive(Debug, Clone, Default)]
pub(crate) struct StreamsApplications {
    /// The `application.id` of each, which is the id of its group, and the prefix of its internal
    /// topics.
    ids: Vec<String>,
}

impl StreamsApplications {
    /// The name of a topic proves nothing, because any program can call an output
    /// `billing-history-changelog`. But Kafka Streams also names its clients after its threads,
    /// even if the user has set `client.id`.
    pub(crate) fn detect(groups: Vec<String>, client_ids: &BTreeSet<String>) -> Self {
        let is_streams = client_ids.iter().any(|id| id.contains("-StreamThread-"));
        Self { ids: if is_streams { groups } else { Vec::new() } }
    }

    /// Whether this topic is a changelog, a repartition topic, or a part of a foreign-key join.
    pub(crate) fn is_internal_topic(&self, topic: &str) -> bool {
        const SUFFIXES: [&str; 4] = [
            "-changelog",
            "-repartition",
            "-subscription-registration-topic",
            "-subscription-response-topic",
        ];

        let mut names =
            self.ids.iter().filter_map(|id| topic.strip_prefix(id.as_str())?.strip_prefix('-'));
        names.any(|name| {
            name.starts_with("KTABLE-FK-JOIN-")
                || SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        })
    }
}
