//! Finds the differences between two transcripts, and looks them up in `differences.txt`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use regex::Regex;
use serde_json::Value;

use super::transcript::{Step, Transcript, read_entries};

/// The fields that name a topic, a partition, a group or another resource.
const KEYS: [&str; 8] = [
    "name",
    "topic",
    "topic_name",
    "resource_name",
    "group_id",
    "index",
    "partition",
    "partition_index",
];

/// A response of the embedded cluster that is not Kafka's.
#[derive(Debug, Clone)]
pub struct Difference {
    /// The index of the request.
    pub step: usize,
    /// `API: KAFKA'S CODES -> OUR CODES` for error codes, and `API.FIELD` for any other field.
    pub kind: String,
    /// Whether the error codes differ.
    pub is_in_error_codes: bool,
    /// The name of its entry in `differences.txt`.
    pub listed_as: Option<String>,
    /// The response of the embedded cluster.
    pub response: Value,
}

/// The entries of `differences.txt`.
#[derive(Debug)]
pub struct KnownDifferences(Vec<KnownDifference>);

#[derive(Debug, Default)]
struct KnownDifference {
    name: String,
    kinds: Vec<Regex>,
    /// Each must match the request.
    when: Vec<Regex>,
    /// Each must match a request that was sent before the response.
    after: Vec<Regex>,
}

impl KnownDifferences {
    /// Reads the file.
    ///
    /// # Errors
    /// It has an invalid line.
    pub fn read() -> Result<Self> {
        let mut all = Vec::new();
        for line in read_entries("differences.txt")? {
            let (word, rest) =
                line.split_once(' ').with_context(|| format!("invalid line `{line}`"))?;
            match (word, all.last_mut()) {
                ("difference", _) => {
                    all.push(KnownDifference { name: rest.to_owned(), ..Default::default() });
                }
                ("kind", Some(last)) => last.kinds.push(Regex::new(&format!("^(?:{rest})$"))?),
                ("when", Some(last)) => last.when.push(Regex::new(rest)?),
                ("after", Some(last)) => last.after.push(Regex::new(rest)?),
                _ => bail!("invalid line `{line}`"),
            }
        }
        Ok(Self(all))
    }

    /// Returns the differences up to the first one in error codes. After that one, the two clusters
    /// are in different states.
    pub fn compare(&self, kafka: &Transcript, milena: &Transcript) -> Vec<Difference> {
        let steps = &kafka.conversation.steps;
        let mut differences = Vec::new();
        // A waiting JoinGroup or SyncGroup gets its response through a later request, which is then
        // the cause of a difference. So responses are compared in the order in which the first
        // cluster has given them, and a request comes before those that it has released.
        let answered_at = |step| answered_at(kafka, step).min(answered_at(milena, step));
        let mut order = Vec::from_iter(0..steps.len());
        order.sort_by_key(|&step| (answered_at(step), Reverse(step)));
        for step in order {
            let expected = &kafka.responses[step];
            let response = &milena.responses[step];
            let api = steps[step].api.name();
            let mut kinds = BTreeSet::new();
            let theirs = error_codes(expected, "");
            let ours = error_codes(response, "");
            let is_in_error_codes = theirs != ours;
            if is_in_error_codes {
                kinds.insert(format!(
                    "{api}: {} -> {}",
                    names(&theirs - &ours),
                    names(&ours - &theirs)
                ));
            } else {
                find_different_fields(expected, response, api, &mut kinds);
            }
            for kind in kinds {
                let listed = self
                    .0
                    .iter()
                    .find(|known| known.matches(&kind, &steps[step], &steps[..=answered_at(step)]));
                let listed_as = listed.map(|known| known.name.clone());
                differences.push(Difference {
                    step,
                    kind,
                    is_in_error_codes,
                    listed_as,
                    response: response.clone(),
                });
            }
            if is_in_error_codes {
                break;
            }
        }
        differences
    }
}

impl KnownDifference {
    fn matches(&self, kind: &str, step: &Step, sent: &[Step]) -> bool {
        let text = |step: &Step| format!("{step}{}", repetitions("", &step.request));
        self.kinds.iter().any(|pattern| pattern.is_match(kind))
            && self.when.iter().all(|pattern| pattern.is_match(&text(step)))
            && self
                .after
                .iter()
                .all(|pattern| sent.iter().any(|step| pattern.is_match(&text(step))))
    }
}

/// Returns the index of the last request that was sent before this one had its response.
fn answered_at(transcript: &Transcript, step: usize) -> usize {
    let response = &transcript.responses[step];
    if response["error_code"] == "NO_RESPONSE" {
        return transcript.responses.len() - 1;
    }
    step + response["requests_later"].as_u64().unwrap_or(0) as usize
}

/// Returns ` REPEATS:FIELD` for each list that has two entries for the same thing. No regular
/// expression can find this.
fn repetitions(field: &str, value: &Value) -> String {
    match value {
        Value::Array(items) => {
            let repeats =
                matches!(&items[..], [one, other, ..] if identity(one) == identity(other));
            let own = if repeats { format!(" REPEATS:{field}") } else { String::new() };
            own + &String::from_iter(items.iter().map(|item| repetitions(field, item)))
        }
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| repetitions(name, value)).collect()
        }
        _ => String::new(),
    }
}

/// Returns the values that say what an entry of a request is for.
fn identity(entry: &Value) -> Vec<&Value> {
    if !entry.is_object() {
        return vec![entry];
    }
    let keys =
        KEYS.iter().chain(&["topic_id", "entity", "entity_type", "resource_type", "member_id"]);
    keys.filter_map(|key| entry.get(key)).collect()
}

/// Returns the errors of a response, each with its place: the path of its field, and the topic,
/// partition or group that it is for.
fn error_codes<'a>(value: &'a Value, place: &str) -> BTreeSet<(String, &'a str)> {
    match value {
        Value::Array(items) => items.iter().flat_map(|item| error_codes(item, place)).collect(),
        Value::Object(fields) => {
            let keys = Vec::from_iter(
                KEYS.iter().filter_map(|key| fields.get(*key)).filter(|key| !key.is_null()),
            );
            fields
                .iter()
                .flat_map(|(name, value)| error_codes(value, &format!("{place}{keys:?}.{name}")))
                .collect()
        }
        Value::String(code) if place.ends_with("error_code") && code != "NONE" => {
            [(place.to_owned(), &**code)].into()
        }
        _ => BTreeSet::new(),
    }
}

fn names(errors: BTreeSet<(String, &str)>) -> String {
    let codes = BTreeSet::from_iter(errors.into_iter().map(|(_, code)| code));
    if codes.is_empty() { "NONE".to_owned() } else { Vec::from_iter(codes).join(",") }
}

fn find_different_fields(one: &Value, other: &Value, path: &str, found: &mut BTreeSet<String>) {
    match (one, other) {
        _ if one == other => {}
        (Value::Object(fields), Value::Object(other_fields)) => {
            for name in BTreeSet::from_iter(fields.keys().chain(other_fields.keys())) {
                let path = format!("{path}.{name}");
                match fields.get(name).zip(other_fields.get(name)) {
                    Some((one, other)) => find_different_fields(one, other, &path, found),
                    None => _ = found.insert(path),
                }
            }
        }
        (Value::Array(items), Value::Array(other_items)) if items.len() == other_items.len() => {
            // The lists are sorted by their whole content, so an item that differs may have moved.
            let unmatched = items.iter().filter(|item| !other_items.contains(item));
            let others = other_items.iter().filter(|item| !items.contains(item));
            let pairs = Vec::from_iter(unmatched.zip(others));
            if pairs.is_empty() {
                found.insert(path.to_owned());
            }
            pairs
                .into_iter()
                .for_each(|(one, other)| find_different_fields(one, other, path, found));
        }
        _ => _ = found.insert(path.to_owned()),
    }
}
