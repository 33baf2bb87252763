//! The table of all APIs, and the list of all messages.

use std::fmt::Write;

use anyhow::Context;

use super::jar::Jar;
use super::model::{Field, Kind, Message, Role, name_counts};
use super::schema::{Schema, Versions};

pub(super) const NOTICE: &str = "// Written by `cargo xtask codegen` from the message schemas of \
    Apache Kafka; do not edit.\n\n";

/// An API of Kafka. Its messages may not be generated.
pub(super) struct Api {
    key: i16,
    name: String,
    valid: Versions,
    flexible: Versions,
    latest_unstable: bool,
}

/// All APIs, sorted by key. The schemas of `from_old` are empty in `new`.
pub(super) fn apis(new: &Jar, old: &Jar, from_old: &[&str]) -> anyhow::Result<Vec<Api>> {
    let mut requests: Vec<Schema> = new.schemas()?;
    requests.retain(|schema| schema.r#type == "request");
    for schema in &mut requests {
        if from_old.iter().any(|name| schema.name == format!("{name}Request")) {
            *schema = old.schema(&schema.name)?;
        }
    }
    let mut apis = requests.iter().map(Api::new).collect::<anyhow::Result<Vec<_>>>()?;
    apis.sort_by_key(|api| api.key);
    Ok(apis)
}

impl Api {
    fn new(schema: &Schema) -> anyhow::Result<Self> {
        Ok(Self {
            key: schema.api_key.context("a request has no API key")?,
            name: schema.name.trim_end_matches("Request").to_owned(),
            valid: Versions::parse(&schema.valid_versions)?,
            flexible: Versions::parse_optional(schema.flexible_versions.as_ref())?,
            latest_unstable: schema.latest_version_unstable,
        })
    }
}

/// `api_key/generated.rs`.
pub(super) fn api_key(apis: &[Api]) -> String {
    let mut variants = String::new();
    let mut from = String::new();
    let mut facts = String::new();
    let mut all = String::new();
    for Api { key, name, valid, flexible, latest_unstable } in apis {
        let _ = writeln!(variants, "/// Key {key}, versions {valid}.\n{name} = {key},");
        let _ = writeln!(from, "{key} => Self::{name},");
        let _ = write!(all, "Self::{name},");
        let range = if valid.is_empty() {
            "VersionRange::EMPTY".to_owned()
        } else {
            format!("VersionRange::new({}, {})", valid.min, valid.max)
        };
        let flexible =
            if flexible.is_empty() { "None".to_owned() } else { format!("Some({})", flexible.min) };
        let _ = writeln!(
            facts,
            "Self::{name} => ApiFacts {{ name: {name:?}, valid: {range}, latest_unstable: \
             {latest_unstable}, flexible: {flexible} }},"
        );
    }
    format!(
        "{NOTICE}use crate::api_key::ApiFacts;\nuse crate::message::VersionRange;\n\n/// The \
         kinds of request that Kafka has, with their number on the wire.\n#[derive(Debug, Clone, \
         Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]\n#[repr(i16)]\n#[non_exhaustive]\npub enum \
         ApiKey {{ {variants} }}\n\nimpl ApiKey {{\n/// All of them, in the order of their \
         numbers.\npub const ALL: &[Self] = &[{all}];\n\n/// The API of this number, if Kafka has \
         it.\npub const fn from_i16(key: i16) -> Option<Self> {{ Some(match key {{ {from} _ => \
         return None }}) }}\n\npub(crate) const fn facts(self) -> ApiFacts {{ match self {{ \
         {facts} }} }}\n}}\n"
    )
}

/// `mod.rs`: the modules, the unique names, and the lists for tests.
pub(super) fn module(messages: &[Message]) -> String {
    let counts = name_counts(messages);
    let mut modules = String::new();
    let mut names = String::new();
    let mut all = String::new();
    let mut requests = String::new();
    for message in messages {
        let _ = writeln!(
            modules,
            "/// `{}`, versions {}.\npub mod {};",
            message.name, message.versions, message.module
        );
        let is_unique = |name: &str| !message.role.is_of_record() && counts[name] == 1;
        let unique =
            message.structs.iter().filter(|s| s.name == message.name || is_unique(&s.name));
        let unique: Vec<&str> = unique.map(|s| s.name.as_str()).collect();
        let _ = writeln!(names, "pub use {}::{{{}}};", message.module, unique.join(", "));
        let _ = writeln!(all, "({} {})", message.module, message.name);
        if matches!(message.role, Role::Request(_)) {
            let _ = writeln!(
                requests,
                "({} {})",
                message.name.trim_end_matches("Request"),
                message.name
            );
        }
    }
    format!(
        "{NOTICE}mod responses;\n{modules}\n{names}\n/// Calls the macro `$callback` with a list \
         of `(module Type)`, one for each message.\n#[doc(hidden)]\n#[macro_export]\nmacro_rules! \
         for_each_message {{ ($callback:ident) => {{ $callback! {{ {all} }} }}; }}\n\n/// Calls \
         the macro `$callback` with a list of `(ApiKey Type)`, one for each request.\n\
         #[doc(hidden)]\n#[macro_export]\nmacro_rules! for_each_request {{ ($callback:ident) => \
         {{ $callback! {{ {requests} }} }}; }}\n"
    )
}

/// `responses.rs`: where each response has its throttle time, its error message and its error
/// codes.
pub(super) fn responses(messages: &[Message]) -> String {
    let mut rows = String::new();
    for message in messages.iter().filter(|message| matches!(message.role, Role::Response(_))) {
        let find = |is_wanted: &dyn Fn(&Field) -> bool| paths(message, &message.name, is_wanted);
        let _ = write!(rows, "    {} {{ ", message.name);
        if let Some(path) = find(&|field| field.snake == "throttle_time_ms").first() {
            let _ = write!(rows, "throttle: {path}; ");
        }
        // The broker sets the message in all versions, on the whole response or on the entries of
        // its list.
        let can_be_set = |field: &Field| field.ignorable || field.versions == message.versions;
        let texts = find(&|field| field.snake == "error_message" && can_be_set(field));
        let depth = |path: &&String| path.matches('.').count();
        if let Some(path) = texts.iter().filter(|path| depth(path) <= 1).min_by_key(depth) {
            let _ = write!(rows, "message: {path}; ");
        }
        // Like in Kafka, the result of an acknowledgement does not count as an error of its
        // ShareFetch.
        let codes =
            find(&|field| field.kind == Kind::ErrorCode && field.snake != "acknowledge_error_code");
        let _ = writeln!(rows, "codes: {}; }}", codes.join(", "));
    }
    format!("{NOTICE}use crate::response::responses;\n\nresponses! {{\n{rows}}}\n")
}

/// The paths to the wanted fields of a struct, and of the structs in it.
fn paths(message: &Message, of: &str, is_wanted: &dyn Fn(&Field) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for field in message.structs.iter().filter(|one| one.name == of).flat_map(|one| &one.fields) {
        if let Kind::Struct(inner) = &field.kind {
            found.extend(
                paths(message, inner, is_wanted)
                    .iter()
                    .map(|path| format!("{}.{path}", field.snake)),
            );
        } else if is_wanted(field) {
            found.push(field.snake.clone());
        }
    }
    found
}
