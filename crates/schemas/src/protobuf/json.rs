//! Protobuf's JSON form, and our additions for the values that it cannot express.
//!
//! The conversion of `prost-reflect` is used only for the types whose form is a text. For whole
//! messages it does not keep the value: it drops `-0.0` and unknown fields, rounds integers, and
//! gives up on the message at the first field that has no JSON form.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use crate::codec::{DEPTH_MAX, json_object};
use crate::error::{Error, Result};

/// The member with the fields that the schema lacks, in base64.
pub(super) const UNKNOWN_KEY: &str = "@unknown";
pub(super) const NULL_VALUE: &str = "google.protobuf.NullValue";

/// How a message appears in JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonForm {
    /// An object with its fields. `Text` and `Any` fall back to this.
    Object,
    Text,
    /// The message that it contains, with the member `@type`.
    Any,
    /// The JSON of its only field.
    OnlyField,
    /// The JSON of the field that is set.
    Value,
}

impl JsonForm {
    pub(super) fn of(message: &MessageDescriptor) -> Self {
        match message.full_name().strip_prefix("google.protobuf.") {
            Some("Timestamp" | "Duration" | "FieldMask") => Self::Text,
            Some("Any") => Self::Any,
            Some("Value") => Self::Value,
            Some("Struct" | "ListValue") => Self::OnlyField,
            Some(_) if message.parent_file().name() == "google/protobuf/wrappers.proto" => {
                Self::OnlyField
            }
            _ => Self::Object,
        }
    }
}

/// Returns the message that the type URL of an `Any` names.
pub(super) fn message_of_url(any: &MessageDescriptor, url: &str) -> Result<MessageDescriptor> {
    let message =
        url.rsplit_once('/').and_then(|(_, name)| any.parent_pool().get_message_by_name(name));
    message.ok_or_else(|| {
        Error::invalid_record(format_args!("the schema neither has nor imports `{url}`"))
    })
}

pub(super) fn example(message: &MessageDescriptor) -> String {
    example_of(message, &mut Vec::new(), &mut 2_000).unwrap_or_else(|| "{}".to_owned())
}

/// Returns `None` for a message within itself, so that its field is left out.
fn example_of(
    message: &MessageDescriptor,
    open: &mut Vec<MessageDescriptor>,
    steps_left: &mut usize,
) -> Option<String> {
    match message.full_name().strip_prefix("google.protobuf.") {
        Some("Timestamp") => return Some("\"2030-01-31T12:30:00Z\"".to_owned()),
        Some("Any" | "Value") => return None,
        Some(_) => return serde_json::to_string(&DynamicMessage::new(message.clone())).ok(),
        None if open.contains(message) || open.len() >= DEPTH_MAX / 4 => return None,
        None => open.push(message.clone()),
    }

    let is_first_of_oneof = |field: &FieldDescriptor| {
        field.containing_oneof().is_none_or(|oneof| oneof.fields().next().as_ref() == Some(field))
    };
    let fields: Vec<_> = message.fields().filter(is_first_of_oneof).take(*steps_left).collect();
    *steps_left -= fields.len();

    let members = fields.iter().filter_map(|field| {
        let json = match field.kind() {
            _ if field.is_map() => return Some((field.name(), "{}".to_owned())),
            Kind::Message(inner) => example_of(&inner, open, steps_left)?,
            Kind::Enum(values) => format!("\"{}\"", values.default_value().name()),
            Kind::Bool => "false".to_owned(),
            Kind::String | Kind::Bytes => "\"\"".to_owned(),
            Kind::Float | Kind::Double => "0.0".to_owned(),
            _ => "0".to_owned(),
        };
        Some((field.name(), if field.is_list() { format!("[{json}]") } else { json }))
    });

    let json = json_object(members);
    open.pop();
    Some(json)
}
