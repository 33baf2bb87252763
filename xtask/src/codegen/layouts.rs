//! The fields of all requests and responses as data, for `interop/src/conversations/layout.rs`.

use std::fmt::Write;

use serde_json::{Value, json};

use super::model::{Default, Field, Kind, Message, Role};

/// Returns one line of JSON for each struct: its name and its fields.
pub(super) fn table(messages: &[Message]) -> anyhow::Result<String> {
    let mut out = String::new();
    for message in messages
        .iter()
        .filter(|message| matches!(message.role, Role::Request(_) | Role::Response(_)))
    {
        for item in &message.structs {
            let fields: anyhow::Result<Vec<_>> =
                item.fields.iter().map(|field| row(message, field)).collect();
            writeln!(out, "{}", json!([struct_name(message, &item.name), fields?]))?;
        }
    }
    Ok(out)
}

/// Different messages have inner structs with the same name.
fn struct_name(message: &Message, name: &str) -> String {
    if name == message.name { name.to_owned() } else { format!("{}.{name}", message.name) }
}

fn row(message: &Message, field: &Field) -> anyhow::Result<Value> {
    let kind = match &field.kind {
        Kind::Struct(name) => struct_name(message, name),
        Kind::ErrorCode => "error".to_owned(),
        _ => field.schema_type.trim_start_matches("[]").to_owned(),
    };
    let default = match (&field.default, &field.kind) {
        (Default::Null, _) => Value::Null,
        (Default::Literal(literal), _) => match literal.as_str() {
            "i32::MAX" => json!(i32::MAX),
            "i32::MIN" => json!(i32::MIN),
            "i64::MAX" => json!(i64::MAX),
            literal => serde_json::from_str(literal)?,
        },
        _ if field.is_array => json!([]),
        (_, Kind::Struct(_)) => json!({}),
        (_, Kind::Bool) => json!(false),
        (_, Kind::ErrorCode) => json!("NONE"),
        (_, Kind::String | Kind::Bytes | Kind::Uuid) => json!(""),
        _ => json!(0),
    };
    let nullable_from = field.is_nullable().then_some(field.nullable.min);
    Ok(json!([
        field.snake,
        kind,
        field.is_array,
        [field.versions.min, field.versions.max],
        nullable_from,
        field.tag,
        default
    ]))
}
