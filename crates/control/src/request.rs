//! [`ControlRequest`]: a line to the cluster.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::command::Command;
use crate::response::ControlError;

/// The maximum length of a request. A dozen records of Kafka's default limit fit.
pub const MAX_LINE_BYTES: usize = 16 << 20;

/// A command with the fields that all requests share.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ControlRequest {
    /// A number, a string or null. The response repeats it.
    pub id: Value,
    /// The command.
    #[serde(flatten)]
    pub command: Command,
    /// The time after which a fault ends by itself.
    pub for_ms: Option<u64>,
}

impl ControlRequest {
    /// Creates a request without an id.
    #[must_use]
    pub fn new(command: Command) -> Self {
        Self { id: Value::Null, command, for_ms: None }
    }

    /// Reads a line.
    ///
    /// # Errors
    /// The line is not a valid request. The error comes with the id, as far as the line has one.
    pub fn parse(line: &[u8]) -> Result<Self, (Value, ControlError)> {
        let no_id = |reason: String| (Value::Null, ControlError::invalid(reason));
        let mut fields = match serde_json::from_slice(line) {
            Ok(Value::Object(fields)) => fields,
            Ok(_) => {
                return Err(no_id(
                    r#"a request is an object, such as {"id":1,"command":"status"}"#.into(),
                ));
            }
            Err(error) => return Err(no_id(format!("the line is not JSON: {error}"))),
        };

        let id = fields.remove("id").unwrap_or_default();
        if !(id.is_null() || id.is_number() || id.is_string()) {
            return Err(no_id("`id` must be a number or a string".to_owned()));
        }

        match read_command(fields) {
            Ok((command, for_ms)) => Ok(Self { id, command, for_ms }),
            Err(reason) => Err((id, ControlError::invalid(reason))),
        }
    }

    /// Returns the error for a line above [`MAX_LINE_BYTES`]. It comes with the id if that is the
    /// first field of the line.
    #[must_use]
    pub fn too_long(start: &[u8]) -> (Value, ControlError) {
        let mut rest = Some(start);
        for token in ["{", "\"id\"", ":"] {
            rest = rest.and_then(|rest| rest.trim_ascii_start().strip_prefix(token.as_bytes()));
        }
        let id = rest.and_then(|rest| {
            serde_json::Deserializer::from_slice(rest).into_iter::<Value>().next()?.ok()
        });

        let reason = format!(
            "the line is longer than {} MiB: send fewer records at a time",
            MAX_LINE_BYTES >> 20
        );
        match id {
            Some(id) if id.is_number() || id.is_string() => (id, ControlError::invalid(reason)),
            _ => (Value::Null, ControlError::invalid(reason)),
        }
    }
}

fn read_command(mut fields: Map<String, Value>) -> Result<(Command, Option<u64>), String> {
    let for_ms = serde_json::from_value(fields.remove("for_ms").unwrap_or_default());
    Ok((Command::from_fields(fields)?, for_ms.map_err(|error| format!("for_ms: {error}"))?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn request_is_read_as_it_is_written() {
        let command = Command::Partition { a: 1, b: 2, one_way: false };
        let request = ControlRequest { id: 7.into(), command, for_ms: Some(50) };
        let expected = json!({
            "id": 7, "command": "partition", "a": 1, "b": 2, "one_way": false, "for_ms": 50
        });
        assert_eq!(json!(request), expected);
        assert_eq!(ControlRequest::parse(expected.to_string().as_bytes()), Ok(request));
    }

    #[test]
    fn control_03_error_names_the_field_and_keeps_the_id() {
        for (line, id, text) in [
            ("nonsense", json!(null), "the line is not JSON"),
            ("[1]", json!(null), "a request is an object"),
            (r#"{"id":[],"command":"status"}"#, json!(null), "`id` must be"),
            (r#"{"id":"a"}"#, json!("a"), "the field `command`"),
            (
                r#"{"id":1,"command":"kil"}"#,
                json!(1),
                "unknown command `kil`, expected one of `status`",
            ),
            (r#"{"id":1,"command":"kill"}"#, json!(1), "kill: missing field `broker`"),
            (r#"{"id":1,"command":"kill","broker":"2"}"#, json!(1), "kill.broker: invalid type"),
            (r#"{"id":1,"command":"status","now":1}"#, json!(1), "unknown field `now`"),
            (
                r#"{"id":1,"command":"kill","broker":2,"for_ms":-1}"#,
                json!(1),
                "for_ms: invalid value",
            ),
            (
                r#"{"id":1,"command":"produce","topic":"t","records":[{},{"value":"a b"}]}"#,
                json!(1),
                "produce.records[1].value: expected base64",
            ),
        ] {
            let (found, error) = ControlRequest::parse(line.as_bytes()).unwrap_err();
            assert!(found == id && error.message.contains(text), "{line}: {found}, {error}");
        }
    }
}
