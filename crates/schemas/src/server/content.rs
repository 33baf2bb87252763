//! [`Content`]: a schema as requests, responses and `_schemas` have it, and what makes two of them
//! the same.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::codec::{NAME_BYTES_MAX, SCHEMA_BYTES_MAX};
use crate::schema::{Format, Reference};

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Content {
    /// `None` for Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) schema_type: Option<Format>,
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Vec::is_empty")]
    pub(super) references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) metadata: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rule_set: Option<Map<String, Value>>,
    pub(super) schema: String,
}

fn null_as_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Reference>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Content {
    pub(super) fn format(&self) -> Format {
        self.schema_type.unwrap_or(Format::Avro)
    }

    /// Returns a hash in the form of a UUID. It does not depend on white space, comments, the order
    /// of JSON's keys, or the way in which a name is written. `printed` is the printer's text of a
    /// Protobuf schema.
    pub(super) fn fingerprint(&self, printed: Option<&str>) -> String {
        let mut text = match printed {
            Some(printed) => printed.into(),
            None => serde_json::from_str(&self.format().standard_text(&self.schema))
                .unwrap_or_else(|_| Value::from(&*self.schema)),
        };

        // A schema that another program wrote to `_schemas` has not been checked against the
        // limits.
        if self.format() == Format::Avro && self.schema.len() <= SCHEMA_BYTES_MAX {
            canonicalize_avro(&mut text, "");
        }

        let mut references: Vec<_> =
            self.references.iter().map(|to| (&to.name, &to.subject, to.version)).collect();
        references.sort();
        let mut all = json!([self.format(), text, references, self.metadata, self.rule_set]);
        all.sort_all_objects();

        let mut hex: String = Sha256::digest(all.to_string())[..16]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        for at in [20, 16, 12, 8] {
            hex.insert(at, '-');
        }
        hex
    }
}

/// Gives all names their namespace, and all primitive types their short form.
fn canonicalize_avro(schema: &mut Value, namespace: &str) {
    let qualify = |name: &str, namespace: &str| {
        if name.contains('.') || PRIMITIVES.contains(&name) {
            name.to_owned()
        } else {
            format!("{namespace:.NAME_BYTES_MAX$}.{name}")
        }
    };

    match schema {
        Value::String(name) => *name = qualify(name, namespace),
        Value::Array(branches) => {
            branches.iter_mut().for_each(|branch| canonicalize_avro(branch, namespace));
        }
        Value::Object(object) if object.len() == 1 && object.contains_key("type") => {
            *schema = schema["type"].take();
            canonicalize_avro(schema, namespace);
        }
        Value::Object(object) => {
            let mut namespace = namespace.to_owned();
            let keyword = object.get("type").and_then(Value::as_str);
            if matches!(keyword, Some("record" | "error" | "enum" | "fixed")) {
                let declared = object.remove("namespace");
                let name = object.get("name").and_then(Value::as_str).unwrap_or_default();
                let name =
                    qualify(name, declared.as_ref().and_then(Value::as_str).unwrap_or(&namespace));
                name.rsplit_once('.').unwrap_or_default().0.clone_into(&mut namespace);
                object.insert("name".to_owned(), name.into());
            }

            for (key, value) in object {
                match (key.as_str(), value) {
                    ("items" | "values", inner) => canonicalize_avro(inner, &namespace),
                    ("fields", Value::Array(fields)) => {
                        let types = fields.iter_mut().filter_map(|field| field.get_mut("type"));
                        types.for_each(|inner| canonicalize_avro(inner, &namespace));
                    }
                    _ => {}
                }
            }
        }
        _ => {}
    }
}
