//! The endpoints that take a schema, and those that delete versions.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Call, Outcome, check_subject, is_latest};
use crate::codec::REFERENCES_MAX;
use crate::error::ErrorKind;
use crate::json::append_compact;
use crate::parsed::{ParsedSchema, on_parser_thread, too_many_references};
use crate::schema::{Format, Reference};
use crate::server::compatibility::{Level, can_read};
use crate::server::content::Content;
use crate::server::error::{ApiError, ApiResult};
use crate::server::state::{Entry, Key, printed, unknown_reference};

/// The limit for the check against all versions of a subject.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
struct SchemaRequest {
    #[serde(flatten)]
    content: Content,
    id: Option<i32>,
    version: Option<i32>,
}

/// The valid schema of a request, in the form in which it would be stored.
struct Candidate {
    content: Content,
    parsed: ParsedSchema,
    fingerprint: String,
}

impl<'a> Call<'a> {
    fn candidate(self, subject: &str, mut content: Content) -> ApiResult<Candidate> {
        if content.schema.trim().is_empty() {
            return Err(ApiError::new(42201, "Empty schema"));
        }
        if content.references.len() > REFERENCES_MAX {
            return Err(too_many_references().into());
        }

        // Remove the parts that say nothing, so that equal schemas get the same fingerprint.
        content.schema_type.take_if(|format| *format == Format::Avro);
        for extra in [&mut content.metadata, &mut content.rule_set] {
            if let Some(fields) = extra {
                fields.retain(|_, value| !value.is_null());
            }
            extra.take_if(|fields| fields.is_empty());
        }

        // The version -1 stands for the latest one.
        for reference in content.references.iter_mut().filter(|reference| reference.version == -1) {
            let latest = self.state.versions(&reference.subject, false).pop();
            reference.version =
                latest.ok_or_else(|| unknown_reference(&reference.subject, -1))?.version;
        }

        let mut parsed = self.state.parse(&content)?;
        parsed.check_names()?;
        let printed = printed(&parsed);
        let normalizes = self.flag("normalize")
            || self.config_value(subject, "normalize").is_some_and(|flag| flag == true);

        // Like Confluent's registry, this checks the default values of an Avro schema only if the
        // request asks for normalization.
        if (normalizes || content.format() != Format::Avro)
            && let Err(error) = on_parser_thread(content.format(), || parsed.codec().check())
            // Accept keywords and patterns that our validator lacks, because clients in other
            // languages may support them.
            && error.kind() != ErrorKind::Unsupported
        {
            return Err(error.into());
        }

        match &printed {
            None => {
                let mut compact = Vec::new();
                append_compact(
                    content.format().standard_text(&content.schema).as_bytes(),
                    &mut compact,
                );
                content.schema = String::from_utf8(compact).map_err(ApiError::invalid_schema)?;
            }
            // Text keeps its comments. A descriptor in base64 has neither a brace nor a semicolon.
            Some(_) if !normalizes && content.schema.contains([';', '{']) => {}
            Some(text) => {
                text.clone_into(&mut content.schema);
                // Parse the printed text, to reject a descriptor with names that are invalid in a
                // `.proto` file.
                parsed = self.state.parse(&content)?;
            }
        }

        Ok(Candidate { fingerprint: content.fingerprint(printed.as_deref()), content, parsed })
    }

    fn is_same(self, entry: &Entry, candidate: &Candidate) -> bool {
        entry.content.format() == candidate.content.format()
            && self.state.fingerprint(entry) == candidate.fingerprint
    }

    pub(super) fn look_up(self, subject: &str) -> ApiResult<&'a Entry> {
        let request: SchemaRequest = self.body()?;
        let versions = self.subject(subject, self.flag("deleted"))?;
        let candidate = self.candidate(subject, request.content)?;
        versions
            .into_iter()
            .rfind(|entry| self.is_same(entry, &candidate))
            .ok_or_else(ApiError::unknown_schema)
    }

    pub(super) fn register(self, subject: &str) -> ApiResult<Outcome> {
        check_subject(subject)?;
        let SchemaRequest { content, id, version } = self.body()?;
        // Clients send 0 or −1 for none.
        let id = id.filter(|id| *id > 0);
        let version = version.filter(|version| *version > 0);

        // Confluent's Python client caches the schema of the response, and its deserializer can
        // read only a descriptor.
        let sent = (content.format() == Format::Protobuf).then(|| content.schema.clone());
        let describe = |entry: &Entry| -> ApiResult<Value> {
            let mut body = self.describe(entry)?;
            if let Some(sent) = &sent {
                body["schema"] = json!(sent);
            }
            Ok(body)
        };

        let candidate = self.candidate(subject, content)?;
        let versions = self.state.versions(subject, false);
        let is_meant = |entry: &Entry| {
            id.is_none_or(|id| id == entry.id) && version.is_none_or(|at| at == entry.version)
        };
        if let Some(known) =
            versions.iter().rfind(|entry| is_meant(entry) && self.is_same(entry, &candidate))
        {
            return Ok(Outcome::new(&describe(known)?, []));
        }

        self.check_writable(Some(subject))?;
        let is_import = self.mode_of(Some(subject)) == "IMPORT";
        let last = self.state.versions(subject, true).last().map_or(0, |entry| entry.version);
        let next = last
            .checked_add(1)
            .ok_or_else(|| ApiError::not_permitted("the subject has no version left"))?;

        match (is_import, id) {
            (true, None) => {
                return Err(ApiError::not_permitted(format!(
                    "Subject {subject} is in import mode: send an id"
                )));
            }
            (false, Some(_)) => {
                return Err(ApiError::not_permitted(format!(
                    "Subject {subject} is not in import mode"
                )));
            }
            (false, None) if version.is_some_and(|version| version != next) => {
                return Err(ApiError::invalid_schema(format!(
                    "the next version of the subject is {next}"
                )));
            }
            _ => {}
        }

        let reasons = if is_import {
            Vec::new()
        } else {
            self.incompatibilities(subject, &candidate, &versions)?
        };
        if !reasons.is_empty() {
            let reason = format!(
                "Schema being registered is incompatible with an earlier schema for subject \
                 \"{subject}\", details: [{}]",
                reasons.join("; ")
            );
            return Err(ApiError::new(409, reason));
        }

        let entry = self.new_entry(subject, version.unwrap_or(next), id, candidate)?;
        Ok(Outcome::new(&describe(&entry)?, [entry.key().record(Some(json!(entry)))]))
    }

    /// Creates the next version of a subject. If the schema is already registered under another
    /// subject, its id and text are reused.
    fn new_entry(
        self,
        subject: &str,
        version: i32,
        id: Option<i32>,
        candidate: Candidate,
    ) -> ApiResult<Entry> {
        for to in &candidate.content.references {
            self.version(&to.subject, &to.version.to_string(), false)
                .map_err(|_| unknown_reference(&to.subject, to.version))?;
        }

        let known = self.state.entries(true).find(|entry| match id {
            Some(id) => entry.id == id,
            None => self.is_same(entry, &candidate),
        });

        let subject = subject.to_owned();
        match known {
            Some(known) if self.is_same(known, &candidate) => {
                Ok(Entry { subject, version, deleted: false, ..known.clone() })
            }
            Some(Entry { id, .. }) => Err(ApiError::not_permitted(format!(
                "Overwrite new schema with id {id} is not permitted."
            ))),
            None => Ok(Entry {
                subject,
                version,
                id: id
                    .or(self.state.last_id.checked_add(1))
                    .ok_or_else(|| ApiError::not_permitted("no id is left"))?,
                guid: Some(candidate.fingerprint),
                content: candidate.content,
                deleted: false,
                fingerprint: OnceLock::new(),
            }),
        }
    }

    pub(super) fn check(self, subject: &str, version: Option<&str>) -> ApiResult<Value> {
        let request: SchemaRequest = self.body()?;
        let versions = match version {
            None => self.state.versions(subject, false),
            Some(version) => match self.version(subject, version, false) {
                Ok(entry) => vec![entry],
                // A new subject has no latest version, so any schema is compatible.
                Err(_) if is_latest(version) => Vec::new(),
                Err(error) if error.status() == 404 => {
                    return Err(ApiError::unknown_version(version));
                }
                Err(error) => return Err(error),
            },
        };

        let reasons =
            self.incompatibilities(subject, &self.candidate(subject, request.content)?, &versions)?;
        let mut body = json!({ "is_compatible": reasons.is_empty() });
        if self.flag("verbose") {
            body["messages"] = reasons.into();
        }
        Ok(body)
    }

    /// Checks the candidate at the subject's compatibility level. Returns why it conflicts with the
    /// newest incompatible version.
    fn incompatibilities(
        self,
        subject: &str,
        candidate: &Candidate,
        versions: &[&Entry],
    ) -> ApiResult<Vec<String>> {
        let name = self.level_of(Some(subject));
        let started_at = Instant::now();
        let level = Level::parse(name)
            .ok_or_else(|| ApiError::new(500, format!("unknown level {name} in _schemas")))?;

        let mut reasons = Vec::new();
        for Entry { version, content, .. } in versions.iter().rev().take(level.versions) {
            if started_at.elapsed() > CHECK_TIMEOUT {
                reasons.push(format!(
                    "undecidable: the subject has too many versions for the level {name}"
                ));
                break;
            }

            let earlier = self.state.parse(content).map_err(|error| {
                ApiError::new(
                    error.code,
                    format!("cannot compare with version {version}: {}", error.message),
                )
            })?;

            if level.is_backward {
                let found = can_read(&candidate.parsed, &earlier).into_iter();
                reasons.extend(found.map(|reason| {
                    format!("the new schema cannot read version {version} {reason}")
                }));
            }
            if level.is_forward {
                let found = can_read(&earlier, &candidate.parsed).into_iter();
                reasons.extend(found.map(|reason| {
                    format!("version {version} cannot read the new schema {reason}")
                }));
            }

            if !reasons.is_empty() {
                break;
            }
        }

        Ok(reasons)
    }

    pub(super) fn delete_version(self, subject: &str, version: &str) -> ApiResult<Outcome> {
        self.check_writable(Some(subject))?;
        let is_permanent = self.flag("permanent");
        let entry = self.version(subject, version, is_permanent || !is_latest(version))?;
        let name = format!("Subject '{subject}' Version {}", entry.version);

        let value = match (entry.deleted, is_permanent) {
            (true, true) => None,
            (false, false) => Some(json!(Entry { deleted: true, ..entry.clone() })),
            (true, false) => {
                return Err(ApiError::new(
                    40406,
                    format!("{name} was soft deleted. Set permanent=true to delete permanently"),
                ));
            }
            (false, true) => {
                return Err(ApiError::new(
                    40407,
                    format!("{name} was not deleted first before being permanently deleted"),
                ));
            }
        };

        self.check_unused(subject, Some(entry.version))?;
        let last_id = is_permanent.then(|| self.state.last_id_record());
        let records = last_id.into_iter().chain([entry.key().record(value)]);
        Ok(Outcome::new(&entry.version.into(), records))
    }

    pub(super) fn delete_subject(self, subject: &str) -> ApiResult<Outcome> {
        self.check_writable(Some(subject))?;
        let all = self.subject(subject, true)?;
        let active = self.state.versions(subject, false);
        let name = format!("Subject '{subject}'");

        let (deleted, records): (_, Vec<_>) = match (active.is_empty(), self.flag("permanent")) {
            // A permanent delete, after all versions were soft-deleted.
            (true, true) => {
                let tombstones = all.iter().map(|entry| entry.key().record(None));
                (&all, [self.state.last_id_record()].into_iter().chain(tombstones).collect())
            }
            // A soft delete, which also removes the subject's settings.
            (false, false) => {
                let last = all.last().map(|entry| entry.version);
                let mark = Key::DeleteSubject { subject: subject.to_owned() };
                let mark = mark.record(Some(json!({ "subject": subject, "version": last })));
                let subject = Some(subject.to_owned());
                let settings = [Key::Config { subject: subject.clone() }, Key::Mode { subject }];
                let settings = settings.iter().filter(|key| self.state.settings.contains_key(key));
                (&active, [mark].into_iter().chain(settings.map(|key| key.record(None))).collect())
            }
            (true, false) => {
                return Err(ApiError::new(
                    40404,
                    format!("{name} was soft deleted.Set permanent=true to delete permanently"),
                ));
            }
            (false, true) => {
                return Err(ApiError::new(
                    40405,
                    format!("{name} was not deleted first before being permanently deleted"),
                ));
            }
        };

        self.check_unused(subject, None)?;
        Ok(Outcome::new(&deleted.iter().map(|entry| entry.version).collect(), records))
    }

    /// Fails if another schema refers to this version, or to any version of the subject if
    /// `version` is `None`.
    fn check_unused(self, subject: &str, version: Option<i32>) -> ApiResult<()> {
        let mut references = self.state.entries(false).flat_map(|entry| &entry.content.references);
        let used = references.find(|to| {
            to.subject == subject && version.is_none_or(|version| version == to.version)
        });
        let Some(Reference { version, .. }) = used else { return Ok(()) };

        let key = format!("{{magic=1,keytype=SCHEMA,subject={subject},version={version}}}");
        Err(ApiError::new(42206, format!("One or more references exist to the schema {key}.")))
    }
}
