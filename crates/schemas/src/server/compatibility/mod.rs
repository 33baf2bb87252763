//! Whether a schema can read the data of another one. Each format has one `can_read`, and `walk.rs`
//! has what they share.

mod avro;
mod json;
mod protobuf;
mod walk;

use serde_json::Value;

use self::walk::Reason;
use crate::json::JsonSchema;
use crate::parsed::ParsedSchema;

/// The compatibility level that a new version of a subject must satisfy.
#[derive(Debug, Clone, Copy)]
pub(super) struct Level {
    /// Whether a new version must be able to read the data of earlier versions.
    pub(super) is_backward: bool,
    /// Earlier versions can read its data.
    pub(super) is_forward: bool,
    /// The number of earlier versions that are checked.
    pub(super) versions: usize,
}

impl Level {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (direction, versions) = match name.strip_suffix("_TRANSITIVE") {
            Some(direction) => (direction, usize::MAX),
            None => (name, 1),
        };

        let (is_backward, is_forward, versions) = match direction {
            "NONE" if versions == 1 => (false, false, 0),
            "BACKWARD" => (true, false, versions),
            "FORWARD" => (false, true, versions),
            "FULL" => (true, true, versions),
            _ => return None,
        };
        Some(Self { is_backward, is_forward, versions })
    }
}

/// Returns the reasons why `reader` may not be able to read all data of `writer`.
pub(super) fn can_read(reader: &ParsedSchema, writer: &ParsedSchema) -> Vec<Reason> {
    if let Some((reader, writer)) = reader.avro().zip(writer.avro()) {
        avro::can_read(&reader.nodes, &writer.nodes)
    } else if let Some((reader, writer)) = reader.protobuf().zip(writer.protobuf()) {
        protobuf::can_read(&reader.file, &writer.file)
    } else if let Some((reader, writer)) = reader.json().zip(writer.json()) {
        json::can_read(&documents(reader), &documents(writer))
    } else {
        vec![Reason::at_root(format!(
            "the reader is {}, and the writer {}",
            reader.format(),
            writer.format()
        ))]
    }
}

fn documents(schema: &JsonSchema) -> Vec<(&str, &Value)> {
    let references = schema.references.iter().map(|(name, root)| (name.as_str(), root));
    [("", &schema.root)].into_iter().chain(references).collect()
}
