//! Converts data from the writer's schema to the reader's, by the rules of "Schema Resolution" in
//! Avro's specification.

use std::cell::RefCell;
use std::mem;

use super::binary::{END_OF_BLOCKS, Input, insert_counts, write_bytes, write_count, write_long};
use super::decoder::Decoder;
use super::json::Encoder;
use super::matching::{Fit, NameFit, best, schema_fit};
use super::nodes::{Field, Kind, Node, NodeId, Nodes, Type};
use crate::codec::{output_limit, too_large};
use crate::error::{Error, Result};

thread_local! {
    /// The buffers of the last conversion, which the next one reuses.
    static BUFFERS: RefCell<(Vec<u8>, Vec<WrittenField>)> =
        const { RefCell::new((Vec::new(), Vec::new())) };
}

const KEPT_BYTES_MAX: usize = 1 << 20;

/// Whether a conversion may drop a field or round a number. That is a reader's own choice, but a
/// serializer would lose the data for everyone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Allowed,
    Refused,
}

pub(super) struct Resolver<'a> {
    writer: &'a Nodes,
    reader: &'a Nodes,
    loss: Loss,
    out: Vec<u8>,
    /// The writer's fields of all open records, as far as they were reached.
    fields: Vec<WrittenField>,
    limit: usize,
}

struct WrittenField {
    start: usize,
    is_used: bool,
}

impl Drop for Resolver<'_> {
    fn drop(&mut self) {
        if self.out.capacity() <= KEPT_BYTES_MAX {
            BUFFERS.set((mem::take(&mut self.out), mem::take(&mut self.fields)));
        }
    }
}

impl<'a> Resolver<'a> {
    pub(super) fn new(writer: &'a Nodes, reader: &'a Nodes, loss: Loss) -> Self {
        let (out, fields) = BUFFERS.take();
        Self { writer, reader, loss, out, fields, limit: 0 }
    }

    /// Returns the converted data.
    pub(super) fn resolve(&mut self, mut input: Input<'_>) -> Result<&[u8]> {
        self.out.clear();
        self.fields.clear();
        self.limit = output_limit(input.rest.len());
        self.convert(self.writer.root(), self.reader.root(), &mut input)?;
        Ok(&self.out)
    }

    /// Continues with the branches if the types are unions. Fails if they do not match.
    fn match_types(
        &mut self,
        mut from: &'a Node,
        mut to: &'a Node,
        input: &mut Input<'_>,
    ) -> Result<(&'a Node, &'a Node)> {
        let writer = self.writer;
        let reader = self.reader;

        let mut siblings = &[][..];
        if let Kind::Union(branches) = &from.kind {
            from = &writer[*input.choice(branches)?.1];
            siblings = branches;
        }

        if let Kind::Union(branches) = &to.kind {
            let fits = branches.iter().map(|id| schema_fit(from, &reader[*id])).enumerate();
            let index = best(&from.name, fits)?.ok_or_else(|| mismatch(from, to))?;
            write_count(index, &mut self.out);
            to = &reader[branches[index]];
        }

        let also_matches = |id: &&NodeId| schema_fit(&writer[**id], to).is_some();
        match schema_fit(from, to) {
            None => Err(mismatch(from, to)),
            // A namespace may change, unless it is all that tells two branches apart, as in
            // `[orders.Deleted, users.Deleted]`.
            Some(Fit::TypeName(NameFit::Simple))
                if siblings.iter().filter(also_matches).count() > 1 =>
            {
                Err(mismatch(from, to).context("the name has more than one match"))
            }
            Some(Fit::Promotion(_))
                if self.loss == Loss::Refused && !is_exact(from, to, *input)? =>
            {
                Err(mismatch(from, to))
            }
            // A different unit or scale would silently change the value.
            _ if has_other_unit(from, to) => Err(mismatch(from, to)),
            _ => Ok((from, to)),
        }
    }

    fn convert(&mut self, from: &'a Node, to: &'a Node, input: &mut Input<'_>) -> Result<()> {
        let is_same = from.type_of() == to.type_of() && from.logical == to.logical;
        let has_names = from.is_named() || from.type_of() == Type::Union;
        let (from, to) =
            if is_same && !has_names { (from, to) } else { self.match_types(from, to, input)? };

        let writer = self.writer;
        let reader = self.reader;
        let out = &mut self.out;
        if out.len() > self.limit {
            return Err(too_large());
        }

        match (&from.kind, &to.kind) {
            (Kind::Fixed(size), Kind::Fixed(other)) if size != other => {
                return Err(mismatch(from, to));
            }
            (Kind::Int | Kind::Long, Kind::Float) => {
                out.extend((input.long()? as f32).to_le_bytes());
            }
            (Kind::Int | Kind::Long, Kind::Double) => {
                out.extend((input.long()? as f64).to_le_bytes());
            }
            (Kind::Int | Kind::Long, _) => write_long(input.long()?, out),
            (Kind::Float, Kind::Double) => out.extend(f64::from(input.float()?).to_le_bytes()),
            (Kind::Float, _) => out.extend(input.fixed(4)?),
            (Kind::Double, _) => out.extend(input.fixed(8)?),
            (Kind::Boolean, _) => out.extend(input.fixed(1)?),
            (Kind::Fixed(size), _) => out.extend(input.fixed(*size)?),
            (Kind::Bytes | Kind::String, _) => write_bytes(input.bytes()?, out),
            (Kind::Enum { symbols: written, .. }, Kind::Enum { symbols, default }) => {
                let symbol = input.choice(written)?.1;
                let find = |symbol: &String| symbols.iter().position(|known| known == symbol);
                let unknown =
                    || Error::invalid_record(format_args!("the reader's enum lacks `{symbol}`"));
                let index = find(symbol).or_else(|| find(default.as_ref()?)).ok_or_else(unknown)?;
                write_count(index, out);
            }
            (Kind::Array(from_item), Kind::Array(to_item))
            | (Kind::Map(from_item), Kind::Map(to_item)) => {
                let start = out.len();
                let mut count = 0;
                input.items(|input, index| {
                    count += 1;
                    if matches!(from.kind, Kind::Map(_)) {
                        write_bytes(input.bytes()?, &mut self.out);
                    }
                    self.convert(&writer[*from_item], &reader[*to_item], input)
                        .map_err(|error| error.in_item(index))
                })?;

                insert_counts(&[count], start, &mut self.out);
                if count > 0 {
                    self.out.push(END_OF_BLOCKS);
                }
            }
            (Kind::Record(from), Kind::Record(to)) => {
                input.nested(from.len(), |input| self.convert_record(from, to, input))?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The fields are converted in one pass as far as both schemas have the same ones. After that
    /// the reader's order can differ, so a first pass finds the writer's remaining fields, and
    /// checks them against the limits.
    fn convert_record(
        &mut self,
        from: &[Field],
        to: &[Field],
        input: &mut Input<'_>,
    ) -> Result<()> {
        let writer = self.writer;
        let reader = self.reader;
        let record = *input;
        let first = self.fields.len();

        let common = from.iter().zip(to).take_while(|(from, to)| from.name == to.name).count();
        for (index, field) in from.iter().enumerate() {
            self.fields.push(WrittenField {
                start: record.rest.len() - input.rest.len(),
                is_used: index < common,
            });
            let result = if index < common {
                self.convert(&writer[field.node], &reader[to[index].node], input)
            } else {
                Decoder::new(writer, &writer[field.node], input).skip()
            };
            result.map_err(|error| error.in_field(&field.name))?;
        }

        for (position, field) in to.iter().enumerate().skip(common) {
            let find = |name: &String| match from.get(position) {
                Some(written) if written.name == *name => Some(position),
                _ => from.iter().position(|written| written.name == *name),
            };
            let written_index = find(&field.name).or_else(|| field.aliases.iter().find_map(find));

            let result = match (written_index, &field.default) {
                (Some(index), _) => {
                    let mut input = record;
                    input.rest = &record.rest[self.fields[first + index].start..];
                    self.fields[first + index].is_used = true;
                    self.convert(&writer[from[index].node], &reader[field.node], &mut input)
                }
                (None, Some(_)) if self.out.len() > self.limit => Err(too_large()),
                (None, Some(default)) => Encoder::new(reader, 0, &self.out).encode_default(
                    &reader[field.node],
                    default,
                    &mut self.out,
                ),
                (None, None) => {
                    Err(Error::invalid_record("the writer lacks it, and the reader has no default"))
                }
            };
            result.map_err(|error| error.in_field(&field.name))?;
        }

        let first_unused = self.fields.drain(first..).position(|field| !field.is_used);
        match first_unused {
            Some(index) if self.loss == Loss::Refused => {
                Err(Error::invalid_record("the schema has no such field")
                    .in_field(&from[index].name))
            }
            _ => Ok(()),
        }
    }
}

fn has_other_unit(from: &Node, to: &Node) -> bool {
    match (from.logical, to.logical) {
        (Some(from), Some(to)) => !from.has_meaning_of(to),
        (None, None) => false,
        // The bytes of the decimal 0.49 are those of the string "1".
        _ => from.type_of() == Type::String || to.type_of() == Type::String,
    }
}

/// Whether promoting the value at `input` keeps its meaning.
fn is_exact(from: &Node, to: &Node, mut input: Input<'_>) -> Result<bool> {
    match (&from.kind, &to.kind) {
        (Kind::Int | Kind::Long, Kind::Float) => {
            input.long().map(|number| number as f32 as i128 == i128::from(number))
        }
        (Kind::Long, Kind::Double) => {
            input.long().map(|number| number as f64 as i128 == i128::from(number))
        }
        (Kind::Bytes | Kind::String, _) => input.string().map(|_| true),
        _ => Ok(true),
    }
}

#[cold]
fn mismatch(from: &Node, to: &Node) -> Error {
    let [from, to] = [from, to].map(|node| match node.logical {
        Some(logical) => format!("{} ({logical:?})", node.name),
        None => node.name.clone(),
    });
    Error::invalid_record(format_args!(
        "the writer has {from}, which the reader's {to} cannot read"
    ))
}
