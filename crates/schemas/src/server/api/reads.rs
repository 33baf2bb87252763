//! The endpoints that read schemas and subjects.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Call;
use crate::schema::Format;
use crate::server::error::{ApiError, ApiResult};
use crate::server::state::Entry;

impl<'a> Call<'a> {
    /// Returns all versions with an id, including deleted ones, because their records must stay
    /// readable. There is at least one.
    pub(super) fn with_id(self, id: &str) -> ApiResult<Vec<&'a Entry>> {
        let id: i32 = id.parse().map_err(|_| ApiError::unknown_path())?;
        let found: Vec<_> = self.state.entries(true).filter(|entry| entry.id == id).collect();
        if found.is_empty() {
            Err(ApiError::new(40403, format!("Schema {id} not found")))
        } else {
            Ok(found)
        }
    }

    pub(super) fn with_guid(self, guid: &str) -> ApiResult<&'a Entry> {
        let found = self
            .state
            .entries(true)
            .find(|entry| self.state.guid(entry).eq_ignore_ascii_case(guid));
        found.ok_or_else(|| ApiError::new(40403, format!("Schema {guid} not found")))
    }

    pub(super) fn with_prefix(self) -> impl Iterator<Item = &'a Entry> {
        let prefix = self.parameters("subjectPrefix").next().unwrap_or_default();
        // These prefixes select all contexts or the default context. This registry has only the
        // default one.
        let prefix = prefix.strip_prefix(":*:").or(prefix.strip_prefix(":.:")).unwrap_or(prefix);
        self.state.entries(true).filter(move |entry| entry.subject.starts_with(prefix))
    }

    fn is_listed(self, entry: &Entry) -> bool {
        if self.flag("deletedOnly") {
            entry.deleted
        } else {
            !entry.deleted || self.flag("deleted")
        }
    }

    pub(super) fn schemas(self) -> ApiResult<Value> {
        let mut entries: Vec<_> =
            self.with_prefix().filter(|entry| self.is_listed(entry)).collect();
        if self.flag("latestOnly") {
            entries.reverse();
            entries.dedup_by_key(|entry| &entry.subject);
            entries.reverse();
        }

        self.page(entries.into_iter()).map(|entry| self.describe(entry)).collect()
    }

    pub(super) fn subjects_of(self, entries: impl Iterator<Item = &'a Entry>) -> Value {
        let subjects: BTreeSet<_> =
            entries.filter(|entry| self.is_listed(entry)).map(|entry| &*entry.subject).collect();
        self.page(subjects.into_iter()).collect()
    }

    pub(super) fn versions_of(self, entries: Vec<&Entry>) -> Value {
        let listed = self.page(entries.into_iter().filter(|entry| self.is_listed(entry)));
        listed.map(|entry| json!({ "subject": entry.subject, "version": entry.version })).collect()
    }

    pub(super) fn version_numbers(self, subject: &str) -> ApiResult<Value> {
        let versions = self.subject(subject, self.flag("deleted") || self.flag("deletedOnly"))?;
        let listed = versions.into_iter().filter(|entry| self.is_listed(entry));
        Ok(self.page(listed).map(|entry| entry.version).collect())
    }

    pub(super) fn latest_with_metadata(self, subject: &str) -> ApiResult<&'a Entry> {
        let has_all = |entry: &&Entry| {
            let properties =
                entry.content.metadata.as_ref().and_then(|metadata| metadata.get("properties"));
            let mut wanted = self.parameters("key").zip(self.parameters("value"));
            wanted.all(|(key, value)| properties.is_some_and(|properties| properties[key] == value))
        };

        self.subject(subject, self.flag("deleted"))?
            .into_iter()
            .rfind(has_all)
            .ok_or_else(ApiError::unknown_schema)
    }

    /// Returns the ids of the schemas that refer to a version, without deleted ones.
    pub(super) fn referrers(self, target: &Entry) -> BTreeSet<i32> {
        let refers = |entry: &&Entry| {
            entry
                .content
                .references
                .iter()
                .any(|to| to.version == target.version && to.subject == target.subject)
        };
        self.state.entries(false).filter(refers).map(|entry| entry.id).collect()
    }

    /// Returns the text of a schema. With `format=serialized`, Protobuf is its descriptor in
    /// base64.
    pub(super) fn text(self, entry: &Entry) -> ApiResult<String> {
        if entry.content.format() == Format::Protobuf
            && self.parameters("format").any(|format| format == "serialized")
            && let Some(schema) = self.state.parse(&entry.content)?.protobuf()
        {
            return Ok(BASE64_STANDARD.encode(schema.file.encode_to_vec()));
        }
        Ok(entry.content.schema.clone())
    }

    pub(super) fn schema(self, entry: &Entry) -> ApiResult<Value> {
        let mut body = json!(entry.content);
        body["schema"] = self.text(entry)?.into();
        body["guid"] = self.state.guid(entry).into();
        if self.flag("fetchMaxId") {
            body["maxId"] = self.state.last_id.into();
        }
        Ok(body)
    }

    /// Returns a schema with its subject, version and id.
    pub(super) fn describe(self, entry: &Entry) -> ApiResult<Value> {
        let mut body = self.schema(entry)?;
        body["subject"] = json!(entry.subject);
        body["version"] = entry.version.into();
        body["id"] = entry.id.into();
        Ok(body)
    }
}
