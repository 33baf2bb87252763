//! [`State`]: the content of the registry. It changes only by the records of `_schemas`, which have
//! the format of Confluent's registry.

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

use milena_broker::NewRecord;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::content::Content;
use super::error::{ApiError, ApiResult};
use super::printer::print;
use crate::codec::{REFERENCES_MAX, SCHEMA_BYTES_MAX};
use crate::parsed::{ParsedSchema, too_many_references};
use crate::schema::{Format, Reference};

/// The registry takes no more changes when its records have this size.
pub(super) const MAX_STATE_BYTES: usize = 32 << 20;
/// The memory for a record beside its bytes, roughly.
const RECORD_OVERHEAD: usize = 300;

/// The key of a record. The order of its fields is Confluent's, because compaction compares the
/// bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    /// Without a subject, it is for the whole registry.
    Config {
        subject: Option<String>,
    },
    Mode {
        subject: Option<String>,
    },
    /// Marks the versions of a subject as deleted, up to the one in its value.
    DeleteSubject {
        subject: String,
    },
    /// Removes the versions that are marked as deleted.
    ClearSubject {
        subject: Option<String>,
    },
    /// A record that changes no schema. If it has a subject, its value stores the highest schema
    /// id. Other registries ignore it.
    Noop {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        subject: Option<String>,
    },
}

impl Key {
    pub(super) fn record(&self, value: Option<Value>) -> NewRecord {
        #[derive(Serialize)]
        struct WithMagic<'a> {
            #[serde(flatten)]
            key: &'a Key,
            magic: u8,
        }

        let key = serde_json::to_vec(&WithMagic {
            key: self,
            magic: matches!(self, Self::Schema { .. }).into(),
        });
        let value = value.map(|value| value.to_string().into());
        NewRecord { key: key.ok().map(Into::into), value, ..NewRecord::default() }
    }
}

/// A version of a subject: the value of a [`Key::Schema`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) subject: String,
    pub(super) version: i32,
    pub(super) id: i32,
    /// Older versions of Confluent's registry do not write it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) guid: Option<String>,
    #[serde(flatten)]
    pub(super) content: Content,
    #[serde(default)]
    pub(super) deleted: bool,
    #[serde(skip)]
    pub(super) fingerprint: OnceLock<String>,
}

impl Entry {
    pub(super) fn key(&self) -> Key {
        Key::Schema { subject: self.subject.clone(), version: self.version }
    }
}

#[derive(Debug, Default)]
pub(super) struct State {
    subjects: BTreeMap<String, BTreeMap<i32, Entry>>,
    /// The values of [`Key::Config`] and [`Key::Mode`], without their `subject`.
    pub(super) settings: HashMap<Key, Map<String, Value>>,
    /// The highest schema id so far. It never decreases, because clients cache schemas by id.
    pub(super) last_id: i32,
    sizes: HashMap<Key, usize>,
    pub(super) bytes: usize,
}

impl State {
    /// Forgets all records.
    pub(super) fn clear(&mut self) {
        *self = Self { last_id: self.last_id, ..Self::default() };
    }

    /// Returns a record that preserves the highest schema id. A permanent delete writes it, because
    /// compaction may then remove the version with that id.
    pub(super) fn last_id_record(&self) -> NewRecord {
        Key::Noop { subject: Some("milena.last.id".to_owned()) }.record(Some(self.last_id.into()))
    }

    /// Applies a record of the topic.
    pub(super) fn apply(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let size = key.len() + value.map_or(0, <[u8]>::len) + RECORD_OVERHEAD;
        let key = serde_json::from_slice(key)?;

        // Our own writes stop at `MAX_STATE_BYTES`, but another program can write any amount to the
        // topic. This second limit protects the memory.
        if value.is_some() && self.bytes + size > 2 * MAX_STATE_BYTES {
            return Err("the registry is full".into());
        }

        match (&key, value) {
            (Key::Schema { subject, version }, Some(value)) => {
                let entry: Entry = serde_json::from_slice(value)?;
                if entry.key() != key {
                    return Err("its key and its value name different versions".into());
                }
                self.last_id = self.last_id.max(entry.id);
                self.subjects.entry(subject.clone()).or_default().insert(*version, entry);
            }
            (Key::Config { .. } | Key::Mode { .. }, Some(value)) => {
                let mut values: Map<_, _> = serde_json::from_slice(value)?;
                values.remove("subject");
                self.settings.insert(key.clone(), values);
            }
            (Key::DeleteSubject { subject }, Some(value)) => {
                let last = serde_json::from_slice::<Value>(value)?["version"]
                    .as_i64()
                    .ok_or("it has no version")?;
                for entry in
                    self.subjects.get_mut(subject).into_iter().flat_map(BTreeMap::values_mut)
                {
                    entry.deleted |= i64::from(entry.version) <= last;
                }
                return Ok(());
            }
            (Key::ClearSubject { subject }, Some(_)) => {
                let is_meant = |entry: &&Entry| {
                    subject.as_ref().is_none_or(|subject| *subject == entry.subject)
                };
                let keys: Vec<_> = self
                    .entries(true)
                    .filter(is_meant)
                    .filter(|entry| entry.deleted)
                    .map(Entry::key)
                    .collect();
                keys.iter().for_each(|key| self.remove(key));
                return Ok(());
            }
            (Key::Noop { .. }, Some(value)) => {
                self.last_id = self.last_id.max(serde_json::from_slice(value).unwrap_or(0));
                return Ok(());
            }
            (_, None) => {
                self.remove(&key);
                return Ok(());
            }
        }

        self.bytes = self.bytes + size - self.sizes.insert(key, size).unwrap_or(0);
        Ok(())
    }

    fn remove(&mut self, key: &Key) {
        self.bytes -= self.sizes.remove(key).unwrap_or(0);
        self.settings.remove(key);

        if let Key::Schema { subject, version } = key
            && let Some(versions) = self.subjects.get_mut(subject)
        {
            versions.remove(version);
            if versions.is_empty() {
                self.subjects.remove(subject);
            }
        }
    }

    /// All versions, sorted by subject and number.
    pub(super) fn entries(&self, with_deleted: bool) -> impl Iterator<Item = &Entry> {
        self.subjects
            .values()
            .flat_map(BTreeMap::values)
            .filter(move |entry| with_deleted || !entry.deleted)
    }

    /// The versions of a subject, the oldest first.
    pub(super) fn versions(&self, subject: &str, with_deleted: bool) -> Vec<&Entry> {
        let versions = self.subjects.get(subject).into_iter().flat_map(BTreeMap::values);
        versions.filter(|entry| with_deleted || !entry.deleted).collect()
    }

    /// Returns a setting of a subject, or else that of the whole registry.
    pub(super) fn setting(
        &self,
        key: fn(Option<String>) -> Key,
        subject: Option<&str>,
        name: &str,
    ) -> Option<&Value> {
        [subject, None]
            .into_iter()
            .find_map(|subject| self.settings.get(&key(subject.map(str::to_owned)))?.get(name))
    }

    /// Parses a schema with the versions that it refers to.
    pub(super) fn parse(&self, content: &Content) -> ApiResult<ParsedSchema> {
        let mut found = Vec::new();
        self.collect_references(&content.references, &mut Vec::new(), &mut found)?;
        let bytes: usize = found.iter().map(|(_, entry)| entry.content.schema.len()).sum();
        if bytes > SCHEMA_BYTES_MAX {
            return Err(ApiError::invalid_schema(format!(
                "its references have more than {SCHEMA_BYTES_MAX} bytes"
            )));
        }

        let texts: Vec<_> = found
            .iter()
            .map(|(name, entry)| ((*name).to_owned(), entry.content.schema.clone()))
            .collect();
        Ok(ParsedSchema::parse_registered(content.format(), &content.schema, &texts)?)
    }

    /// Adds each schema after those that it needs. Of several references with one name, the first
    /// one wins.
    fn collect_references<'a>(
        &'a self,
        references: &'a [Reference],
        seen: &mut Vec<&'a str>,
        found: &mut Vec<(&'a str, &'a Entry)>,
    ) -> ApiResult<()> {
        for Reference { name, subject, version } in references {
            if seen.contains(&name.as_str()) {
                continue;
            }
            if seen.len() == REFERENCES_MAX {
                return Err(too_many_references().into());
            }

            seen.push(name);
            let entry = self.subjects.get(subject).and_then(|versions| versions.get(version));
            let entry = entry.ok_or_else(|| unknown_reference(subject, *version))?;
            self.collect_references(&entry.content.references, seen, found)?;
            found.push((name, entry));
        }
        Ok(())
    }

    /// Returns the fingerprint of a version. It is computed on first use, because a Protobuf schema
    /// must be parsed together with the schemas that it imports.
    pub(super) fn fingerprint<'a>(&self, entry: &'a Entry) -> &'a str {
        entry.fingerprint.get_or_init(|| {
            let parsed = if entry.content.format() == Format::Protobuf {
                self.parse(&entry.content).ok()
            } else {
                None
            };
            entry.content.fingerprint(parsed.as_ref().and_then(printed).as_deref())
        })
    }

    pub(super) fn guid<'a>(&self, entry: &'a Entry) -> &'a str {
        entry.guid.as_deref().unwrap_or_else(|| self.fingerprint(entry))
    }
}

/// Returns the printer's text, if the schema is Protobuf.
pub(super) fn printed(parsed: &ParsedSchema) -> Option<String> {
    parsed.protobuf().map(|schema| print(&schema.file))
}

pub(super) fn unknown_reference(subject: &str, version: i32) -> ApiError {
    ApiError::invalid_schema(format!(
        "it refers to version {version} of the subject '{subject}': register that first"
    ))
}

/// Returns the record of a [`Key::Config`] or [`Key::Mode`].
pub(super) fn settings_record(
    key: &Key,
    subject: Option<&str>,
    mut values: Map<String, Value>,
) -> NewRecord {
    values.extend(subject.map(|subject| ("subject".to_owned(), json!(subject))));
    key.record(Some(values.into()))
}
