//! Finds the differences between two transcripts, and looks them up in `differences.txt`.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use regex::Regex;
use serde_json::Value;

use super::transcript::{Step, Transcript, read_entries};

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
    /// Each must match the request or an earlier one.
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
            let (word, rest) = line.split_once(' ').with_context(|| format!("invalid line `{line}`"))?;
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

    /// Returns the differences up to the first one in error codes. After that one, the two clusters are in different states.
    pub fn compare(&self, kafka: &Transcript, milena: &Transcript) -> Vec<Difference> {
        let (steps, mut differences) = (&kafka.conversation.steps, Vec::new());
        for (step, (expected, response)) in kafka.responses.iter().zip(&milena.responses).enumerate() {
            let (api, mut kinds) = (steps[step].api.name(), BTreeSet::new());
            let (theirs, ours) = (error_codes(expected, ""), error_codes(response, ""));
            let is_in_error_codes = theirs != ours;
            if is_in_error_codes {
                kinds.insert(format!("{api}: {} -> {}", names(&theirs - &ours), names(&ours - &theirs)));
            } else {
                find_different_fields(expected, response, api, &mut kinds);
            }
            for kind in kinds {
                let listed = self.0.iter().find(|known| known.matches(&kind, &steps[..=step]));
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
    fn matches(&self, kind: &str, steps: &[Step]) -> bool {
        let is_in = |steps: &[Step], pattern: &Regex| {
            steps.iter().any(|step| {
                pattern.is_match(&format!(
                    "{step}{}",
                    if repeats_an_entry(&step.request) { " REPEATS" } else { "" }
                ))
            })
        };
        self.kinds.iter().any(|pattern| pattern.is_match(kind))
            && self.when.iter().all(|pattern| is_in(&steps[steps.len() - 1..], pattern))
            && self.after.iter().all(|pattern| is_in(steps, pattern))
    }
}

/// No regular expression can find this.
fn repeats_an_entry(value: &Value) -> bool {
    match value {
        Value::Array(items) => {
            (items.len() > 1 && items[0] == items[1]) || items.iter().any(repeats_an_entry)
        }
        Value::Object(fields) => fields.values().any(repeats_an_entry),
        _ => false,
    }
}

/// Returns the errors of a response, each with its place: the path of its field, and the topic, partition or group that it is for.
fn error_codes<'a>(value: &'a Value, place: &str) -> BTreeSet<(String, &'a str)> {
    const KEYS: [&str; 8] =
        ["name", "topic", "topic_name", "resource_name", "group_id", "index", "partition", "partition_index"];
    match value {
        Value::Array(items) => items.iter().flat_map(|item| error_codes(item, place)).collect(),
        Value::Object(fields) => {
            let keys =
                Vec::from_iter(KEYS.iter().filter_map(|key| fields.get(*key)).filter(|key| !key.is_null()));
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
            pairs.into_iter().for_each(|(one, other)| find_different_fields(one, other, path, found));
        }
        _ => _ = found.insert(path.to_owned()),
    }
}
