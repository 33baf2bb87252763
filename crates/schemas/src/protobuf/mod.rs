//! Protobuf. `protox` compiles schemas, and `prost-reflect` describes their messages.

mod built_in;
mod fields;
mod from_json;
mod json;
mod to_json;

use std::collections::{BTreeMap, HashMap};

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost_reflect::{
    Cardinality, DescriptorPool, DynamicMessage, FileDescriptor, Kind, MessageDescriptor,
    ReflectMessage, Value,
};
use protox::file::{File, FileResolver, GoogleFileResolver};
use serde::de::IgnoredAny;

pub(crate) use self::built_in::is_built_in;
use self::fields::FieldInfo;
use crate::codec::{Codec, DEPTH_MAX, check_name};
use crate::error::{Error, ErrorKind, Result};

/// The file name for a schema from a registry, which has none of its own. Confluent uses the same
/// name.
const FILE_NAME: &str = "default";

/// A Protobuf file with its imports.
pub(crate) struct ProtobufSchema {
    pub(crate) file: FileDescriptor,
}

struct Files(HashMap<String, File>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match (self.0.get(name), built_in::source(name)) {
            (Some(file), _) => Ok(file.clone()),
            (None, Some(source)) => File::from_source(name, &source),
            (None, None) => GoogleFileResolver::new().open_file(name),
        }
    }
}

impl ProtobufSchema {
    pub(crate) fn parse(text: &str, references: &[(String, String)]) -> Result<Self> {
        let mut files = HashMap::new();
        // The library relies on the fields of the well-known types, so a reference cannot replace
        // one.
        for (name, text) in
            references.iter().filter(|(name, _)| GoogleFileResolver::new().open_file(name).is_err())
        {
            let file = parse_file(name, text)
                .map_err(|error| error.context(format_args!("import `{name}`")))?;
            files.insert(name.clone(), file);
        }
        files.insert(FILE_NAME.to_owned(), parse_file(FILE_NAME, text)?);

        let mut compiler = protox::Compiler::with_file_resolver(Files(files));
        compiler.open_file(FILE_NAME).map_err(|error| compile_error(&error))?;
        compiler
            .descriptor_pool()
            .all_messages()
            .try_for_each(|message| check_message(&message))?;

        let file = compiler.descriptor_pool().get_file_by_name(FILE_NAME);
        Ok(Self { file: file.ok_or_else(|| Error::invalid_schema("the file is missing"))? })
    }

    /// Returns the message at a path of indexes.
    pub(crate) fn message(&self, path: &[i32]) -> Result<MessageDescriptor> {
        let mut indexes = path.iter().map(|index| usize::try_from(*index).unwrap_or(usize::MAX));
        let first = self.file.messages().nth(indexes.next().unwrap_or(0));
        let message = first.and_then(|first| {
            indexes.try_fold(first, |outer, index| outer.child_messages().nth(index))
        });

        message.ok_or_else(|| {
            Error::invalid_record(format_args!(
                "the schema has no message with the indexes {path:?}"
            ))
        })
    }

    pub(crate) fn message_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        let mut open = Vec::from_iter(self.file.messages());
        open.reverse();

        while let Some(message) = open.pop() {
            if !message.is_map_entry() {
                names.push(message.full_name().to_owned());
            }
            open.extend(Vec::from_iter(message.child_messages()).into_iter().rev());
        }

        names
    }
}

impl Codec for ProtobufSchema {
    fn record_name(&self, message: &[i32]) -> Option<String> {
        self.message(message).ok().map(|message| message.full_name().to_owned())
    }

    /// The name may omit the package.
    fn find_message(&self, name: Option<&str>) -> Result<Vec<i32>> {
        let find = |name: &str| {
            self.file
                .parent_pool()
                .get_message_by_name(name)
                .filter(|found| found.parent_file() == self.file)
        };

        let found = match name {
            Some(name) => {
                find(name).or_else(|| find(&format!("{}.{name}", self.file.package_name())))
            }
            None => self.file.messages().next(),
        };

        match (found, name) {
            // A descriptor's path has a field number before each index.
            (Some(message), _) => Ok(message.path().iter().copied().skip(1).step_by(2).collect()),
            (None, Some(name)) => Err(Error::config(format_args!(
                "the schema has no message `{name}`, only: {}",
                self.message_names().join(", ")
            ))),
            (None, None) => Err(Error::config("the schema has no message")),
        }
    }

    fn rival_message(&self, json: &[u8]) -> Option<String> {
        let mut others = self.file.messages().skip(1).peekable();
        others.peek()?;

        let mut members: BTreeMap<String, IgnoredAny> = serde_json::from_slice(json).ok()?;
        members.remove(json::UNKNOWN_KEY);
        let rival = others
            .find(|other| members.keys().all(|name| FieldInfo::by_name(other, name).is_some()))?;
        Some(rival.full_name().to_owned())
    }

    fn decode_json(&self, message: &[i32], payload: &[u8], out: &mut Vec<u8>) -> Result<usize> {
        to_json::print(&self.message(message)?, payload, out)
    }

    fn encode_json(&self, message: &[i32], json: &[u8], out: &mut Vec<u8>) -> Result<()> {
        from_json::encode(&self.message(message)?, json, out)
    }

    fn example(&self, message: &[i32]) -> String {
        self.message(message).map_or_else(|_| "{}".to_owned(), |message| json::example(&message))
    }
}

/// Returns the imports of a file that are not built in.
pub(crate) fn imports(text: &str) -> Result<Vec<String>> {
    let file = parse_file(FILE_NAME, text)?;
    let all = &file.file_descriptor_proto().dependency;
    Ok(all.iter().filter(|name| !is_built_in(name)).cloned().collect())
}

fn parse_file(name: &str, text: &str) -> Result<File> {
    let no_editions = || {
        Error::new(
            ErrorKind::Unsupported,
            "Protobuf editions are not supported: use proto2 or proto3",
        )
    };

    let file = match BASE64_STANDARD.decode(text.trim()) {
        Ok(mut bytes) if !bytes.is_empty() => {
            // Override the file's name by appending the field again. In Protobuf, the last value
            // wins.
            prost::encoding::string::encode(1, &name.to_owned(), &mut bytes);
            File::decode_file_descriptor_proto(bytes.as_slice()).map_err(|error| {
                Error::invalid_schema(format_args!("neither text nor a descriptor: {error}"))
            })?
        }
        _ => File::from_source(name, text).map_err(|error| {
            let is_edition = |line: &str| {
                line.trim_start()
                    .strip_prefix("edition")
                    .is_some_and(|rest| rest.trim_start().starts_with('='))
            };
            if text.lines().any(is_edition) { no_editions() } else { compile_error(&error) }
        })?,
    };

    let descriptor = file.file_descriptor_proto();
    match descriptor.syntax.as_deref() {
        None | Some("proto2" | "proto3") => {}
        Some("editions") => return Err(no_editions()),
        // This is checked here because the library panics when it tries to report it.
        Some(other) => return Err(Error::invalid_schema(format_args!("unknown syntax `{other}`"))),
    }

    let own_type = descriptor.descriptor();
    let bytes = descriptor.encode_to_vec();
    check_limits(
        &DynamicMessage::decode(own_type, bytes.as_slice()).map_err(Error::invalid_schema)?,
    )?;
    Ok(file)
}

/// The library accepts these messages, and then panics on their data.
fn check_message(message: &MessageDescriptor) -> Result<()> {
    let name = message.full_name();
    let well_known = DescriptorPool::global();
    let is_redefined = well_known
        .get_message_by_name(name)
        .is_some_and(|known| known.parent_file().name() != message.parent_file().name());
    if is_redefined {
        return Err(Error::invalid_schema(format_args!(
            "it defines `{name}` again: import that instead"
        )));
    }

    let kind = |number| {
        message
            .get_field(number)
            .filter(|field| field.cardinality() != Cardinality::Repeated)
            .map(|field| field.kind())
    };
    let is_key = |kind| {
        !matches!(kind, Kind::Double | Kind::Float | Kind::Bytes | Kind::Message(_) | Kind::Enum(_))
    };
    if message.is_map_entry() && !(kind(1).is_some_and(is_key) && kind(2).is_some()) {
        return Err(Error::invalid_schema(format_args!(
            "the map entry `{name}` has no valid key and value"
        )));
    }
    Ok(())
}

/// The libraries have no limit for the length of names, and for the nesting in an option.
fn check_limits(descriptor: &DynamicMessage) -> Result<()> {
    for (field, value) in descriptor.fields() {
        match (field.name(), value) {
            ("name" | "package", Value::String(name)) => check_name(name)?,
            ("name", Value::List(parts)) if parts.len() > DEPTH_MAX => {
                return Err(Error::invalid_schema("the name of an option has too many parts"));
            }
            // Counts all opening brackets, so that closing ones in strings cannot hide the depth.
            ("aggregate_value", Value::String(text))
                if text.matches(['{', '<', '[']).count() > 2 * DEPTH_MAX =>
            {
                return Err(Error::invalid_schema("the value of an option has too many brackets"));
            }
            ("source_code_info", _) => {}
            (_, Value::Message(inner)) => check_limits(inner)?,
            (_, Value::List(items)) => {
                items.iter().filter_map(Value::as_message).try_for_each(check_limits)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Converts an error of the compiler. It uses the `Debug` form, because only that has the line and
/// the column.
fn compile_error(error: &protox::Error) -> Error {
    let text = format!("{error:?}");
    let text = match text.strip_prefix(FILE_NAME).and_then(|rest| rest.strip_prefix(':')) {
        Some(rest) if rest.starts_with(' ') => rest.trim_start().to_owned(),
        Some(rest) => format!("line {rest}"),
        None => text,
    };
    Error::invalid_schema(text)
}
