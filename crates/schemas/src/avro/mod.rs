//! Avro. The parser turns a schema into a table of [`Nodes`], on which all readers and writers
//! work. `matching.rs` selects branches.
//!
//! The crate `apache-avro` is not used, because each of its parts breaks a rule of ours. Its writer
//! selects a branch by the position of a Rust variant. Its reader allocates for the lengths that
//! the data claims. Its parser refuses names that registries serve, which only a setting for the
//! whole process can change.

mod binary;
mod buffering;
mod decoder;
mod json;
mod logical;
pub(crate) mod matching;
pub(crate) mod nodes;
mod parser;
mod resolution;
mod serializer;
mod variants;

use std::collections::HashSet;
use std::sync::OnceLock;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::binary::Input;
use self::decoder::Decoder;
use self::nodes::{Kind, Nodes};
use self::resolution::{Loss, Resolver};
use self::serializer::{OwnSchema, ValueWriter, Variant};
use crate::codec::{Codec, not_json};
use crate::error::{Error, REJECTED_SEQUENCES, Result};

/// An Avro schema with its references.
pub(crate) struct AvroSchema {
    pub(crate) nodes: Nodes,
}

/// What a serializer has learned about the program's enums.
pub(crate) struct WrittenVariants(Vec<OnceLock<Variant>>);

impl WrittenVariants {
    pub(crate) fn new(own: &AvroSchema) -> Self {
        Self(vec![OnceLock::new(); own.nodes.all.len()])
    }
}

impl AvroSchema {
    pub(crate) fn parse(text: &str, references: &[(String, String)]) -> Result<Self> {
        let texts = references.iter().map(|(_, text)| text.as_str()).chain([text]);
        Ok(Self { nodes: parser::parse(texts)? })
    }

    /// Whether the schema is just `"bytes"`. Confluent writes such data without its length.
    pub(crate) fn is_plain_bytes(&self) -> bool {
        self.nodes.root().kind == Kind::Bytes
    }

    /// Whether the data of both schemas has the same form and meaning.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.nodes == other.nodes
    }

    /// Whether both schemas give the same bytes the same meaning. Unlike
    /// [`is_same`](Self::is_same), this ignores defaults and aliases.
    pub(crate) fn has_same_encoding(&self, other: &Self) -> bool {
        let mut pending = vec![(self.nodes.root, other.nodes.root)];
        let mut visited = HashSet::new();

        while let Some((our_id, their_id)) = pending.pop() {
            // A record can contain itself.
            if !visited.insert((our_id.0, their_id.0)) {
                continue;
            }

            let ours = &self.nodes[our_id];
            let theirs = &other.nodes[their_id];
            let is_same_kind = match (&ours.kind, &theirs.kind) {
                (Kind::Record(a), Kind::Record(b)) => {
                    pending.extend(a.iter().zip(b).map(|(a, b)| (a.node, b.node)));
                    a.iter().map(|field| &field.name).eq(b.iter().map(|field| &field.name))
                }
                (Kind::Union(a), Kind::Union(b)) => {
                    pending.extend(a.iter().copied().zip(b.iter().copied()));
                    a.len() == b.len()
                }
                (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => {
                    pending.push((*a, *b));
                    true
                }
                (Kind::Enum { symbols: a, .. }, Kind::Enum { symbols: b, .. }) => a == b,
                (a, b) => a == b,
            };
            if !is_same_kind || ours.name != theirs.name || ours.logical != theirs.logical {
                return false;
            }
        }
        true
    }

    fn input<'a>(&self, payload: &'a [u8]) -> Input<'a> {
        Input::new(payload, self.is_plain_bytes())
    }

    /// Returns the number of bytes after the end of the data.
    pub(crate) fn count_unread(&self, payload: &[u8]) -> Result<usize> {
        let mut input = self.input(payload);
        Decoder::new(&self.nodes, self.nodes.root(), &mut input).skip()?;
        Ok(input.rest.len())
    }

    /// Like Java, this ignores bytes after the data.
    #[inline]
    pub(crate) fn read<T: DeserializeOwned>(&self, payload: &[u8]) -> Result<T> {
        self.deserialize(self.input(payload))
    }

    #[inline]
    fn deserialize<T: DeserializeOwned>(&self, start: Input<'_>) -> Result<T> {
        variants::with_probes(|| {
            let mut input = start;
            let rejected_before = REJECTED_SEQUENCES.get();
            let value = T::deserialize(Decoder::new(&self.nodes, self.nodes.root(), &mut input))?;

            // Serde hides some errors. If the struct in a flattened `Option` rejects the bytes of a
            // decimal, the record would be read with a `None` in place of its amount.
            if input.has_buffered_decimal && REJECTED_SEQUENCES.get() != rejected_before {
                return Err(Error::invalid_record(
                    "the data has a decimal under `flatten`, `untagged` or `tag`, and a Rust type \
                     there does not accept a sequence: read the decimal as `Vec<u8>` or with \
                     `serde_bytes`, and put the variant for sequences first in each `untagged` enum",
                ));
            }
            Ok(value)
        })
    }

    /// Reads data of this schema as if it had been written with `reader`.
    pub(crate) fn read_as<T: DeserializeOwned>(&self, reader: &Self, payload: &[u8]) -> Result<T> {
        let mut resolver = Resolver::new(&self.nodes, &reader.nodes, Loss::Allowed);
        reader.deserialize(Input::new(resolver.resolve(self.input(payload))?, false))
    }

    /// Appends the payload for a value of a program that has this schema.
    ///
    /// Only the program's own schema says what its types mean. So for another version, the value is
    /// written with this schema first, and then converted by the same rules as for a reader.
    #[inline]
    pub(crate) fn write<T: Serialize + ?Sized>(
        &self,
        variants: &WrittenVariants,
        latest: Option<&Self>,
        value: &T,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let own = OwnSchema { nodes: &self.nodes, first_variants: &variants.0 };
        let start = out.len();
        value.serialize(ValueWriter::new(&own, self.nodes.root(), out))?;

        if let Some(latest) = latest {
            let mut resolver = Resolver::new(&self.nodes, &latest.nodes, Loss::Refused);
            let converted = resolver.resolve(Input::new(&out[start..], false));
            out.truncate(start);
            out.extend(converted.map_err(|error| {
                error.context("cannot convert the value to the latest version")
            })?);
        }

        latest.unwrap_or(self).finish_payload(out, start);
        Ok(())
    }

    /// Removes the length from the data at `start`, if the schema is `"bytes"`.
    fn finish_payload(&self, out: &mut Vec<u8>, start: usize) {
        if self.is_plain_bytes() {
            // The length is a varint, whose last byte is the first one below 0x80.
            let length_bytes =
                out[start..].iter().position(|byte| *byte < 0x80).map_or(0, |last| last + 1);
            out.drain(start..start + length_bytes);
        }
    }
}

impl Codec for AvroSchema {
    fn check(&self) -> Result<()> {
        json::check_defaults(&self.nodes).map_err(Error::invalid_schema)
    }

    fn check_names(&self) -> Result<()> {
        parser::check_names(&self.nodes)
    }

    fn record_name(&self, _: &[i32]) -> Option<String> {
        let root = self.nodes.root();
        root.is_named().then(|| root.name.clone())
    }

    fn decode_json(&self, _: &[i32], payload: &[u8], out: &mut Vec<u8>) -> Result<usize> {
        let mut input = self.input(payload);
        json::print(&self.nodes, &mut input, out)?;
        Ok(input.rest.len())
    }

    fn encode_json(&self, _: &[i32], json: &[u8], out: &mut Vec<u8>) -> Result<()> {
        let value = serde_json::from_slice(json).map_err(not_json)?;
        let start = out.len();
        json::Encoder::new(&self.nodes, json.len(), out).encode(self.nodes.root(), &value, out)?;
        self.finish_payload(out, start);
        Ok(())
    }

    fn example(&self, _: &[i32]) -> String {
        json::example(&self.nodes)
    }
}
