//! [`Schema`] and the other types of a registry's API.

use std::borrow::Cow;
use std::fmt;
use std::path::Path;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::error::{Error, ErrorKind, Result};

/// The language of a schema. Confluent: `schemaType`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    /// Apache Avro.
    #[default]
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl Format {
    /// Returns the format of a file whose name ends in `.avsc`, `.proto` or `.json`.
    pub fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()? {
            "avsc" => Some(Self::Avro),
            "proto" => Some(Self::Protobuf),
            "json" => Some(Self::Json),
            _ => None,
        }
    }

    /// Returns the text of a schema without the syntax that only some parsers accept. This is the
    /// text that we parse, send and store.
    ///
    /// Java allows comments in an Avro schema, and many `.avsc` files begin with a licence. But
    /// comments are not JSON, so a client in another language fails if a registry returns them.
    /// Protobuf has comments in its language, and we accept none in JSON Schema.
    pub(crate) fn standard_text(self, text: &str) -> Cow<'_, str> {
        match self {
            Self::Avro => without_comments(text).into(),
            Self::Protobuf | Self::Json => text.into(),
        }
    }
}

/// Replaces the comments in JSON with spaces. Line breaks stay, so that errors name the right line
/// and column.
fn without_comments(mut text: &str) -> String {
    let mut json = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;

    while let Some(first) = text.chars().next() {
        let comment_length = match text.get(..2) {
            Some("//") if !is_in_string => Some(text.find(['\n', '\r']).unwrap_or(text.len())),
            Some("/*") if !is_in_string => {
                Some(text[2..].find("*/").map_or(text.len(), |end| end + 4))
            }
            _ => None,
        };
        match comment_length {
            Some(length) => {
                json.extend(text[..length].chars().map(|c| if c == '\n' { c } else { ' ' }));
            }
            None => json.push(first),
        }

        is_in_string ^= first == '"' && !is_escaped;
        is_escaped = first == '\\' && !is_escaped;
        text = &text[comment_length.unwrap_or(first.len_utf8())..];
    }

    json
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        })
    }
}

impl FromStr for Format {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut all = [Self::Avro, Self::Protobuf, Self::Json].into_iter();
        all.find(|format| format.to_string().eq_ignore_ascii_case(text)).ok_or_else(|| {
            Error::config(format_args!("unknown format `{text}`: use AVRO, PROTOBUF or JSON"))
        })
    }
}

/// Another schema that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// Avro's full name, Protobuf's import path, or the `$ref` of JSON Schema.
    pub name: String,
    /// The subject of the other schema.
    pub subject: String,
    /// Its version in that subject.
    pub version: i32,
}

/// A schema as a registry stores it. It serializes with the field names of Confluent's API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schema {
    /// The language of the text.
    #[serde(rename = "schemaType", default, deserialize_with = "null_as_default")]
    pub format: Format,
    /// The content of an `.avsc`, `.proto` or `.json` file.
    #[serde(rename = "schema")]
    pub text: String,
    /// The schemas that the text uses directly.
    #[serde(default, deserialize_with = "null_as_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// Confluent's tags and properties. This crate does not read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Confluent's rules. Serializers and deserializers refuse a schema that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    input: D,
) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

impl Schema {
    /// Creates a schema without references. The text is not checked here.
    pub fn new(format: Format, text: impl Into<String>) -> Self {
        Self { format, text: text.into(), references: Vec::new(), metadata: None, rule_set: None }
    }

    /// Adds a reference to a version of another subject.
    #[must_use]
    pub fn reference(
        mut self,
        name: impl Into<String>,
        subject: impl Into<String>,
        version: i32,
    ) -> Self {
        self.references.push(Reference { name: name.into(), subject: subject.into(), version });
        self
    }

    /// Fails if the schema has rules, which this crate cannot apply. A rule can encrypt a field: a
    /// writer that ignored it would leak the field, and a reader would return the ciphertext.
    pub(crate) fn refuse_rules(&self) -> Result<()> {
        let lists =
            self.rule_set.iter().filter_map(Value::as_object).flat_map(serde_json::Map::values);
        match lists.filter_map(Value::as_array).flatten().find(|rule| rule["disabled"] != true) {
            None => Ok(()),
            Some(rule) => Err(Error::new(
                ErrorKind::Unsupported,
                format_args!(
                    "the schema has the rule {} of type {}, and Milena cannot apply rules: use a \
                     Confluent client for it",
                    rule["name"], rule["type"]
                ),
            )),
        }
    }
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaVersion {
    /// The subject, such as `orders-value`.
    pub subject: String,
    /// Counts within the subject, from 1.
    pub version: i32,
    /// The id in the records. It is the same in all subjects.
    pub id: i32,
    /// The schema.
    #[serde(flatten)]
    pub schema: Schema,
}

/// Selects a version of a subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Version {
    /// The newest version.
    #[default]
    Latest,
    /// The version with this number.
    Number(i32),
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.pad("latest"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Self::Number(number)),
            _ if text == "latest" || text == "-1" => Ok(Self::Latest),
            _ => Err(Error::config(format_args!(
                "invalid version `{text}`: use a number from 1, or `latest`"
            ))),
        }
    }
}
