//! Converts data from the writer's schema to the reader's, by the rules of "Schema Resolution" in Avro's specification.

use std::cell::RefCell;
use std::collections::HashSet;
use std::ptr;

use super::binary::{Input, write_bytes, write_count, write_long};
use super::decoder::Decoder;
use super::json::Encoder;
use super::matching::{best, schema_fit};
use super::nodes::{Field, Kind, Node, Nodes};
use crate::codec::{output_limit, too_large};
use crate::error::{Error, Result};

thread_local! {
    /// The buffers of the last conversion, for the next one.
    static BUFFERS: RefCell<(Vec<u8>, Vec<usize>)> = const { RefCell::new((Vec::new(), Vec::new())) };
}

const KEPT_BYTES_MAX: usize = 1 << 20;

/// Passes the converted data to `read`.
pub(super) fn convert<T>(
    writer: &Nodes,
    reader: &Nodes,
    mut input: Input<'_>,
    read: impl FnOnce(&[u8]) -> Result<T>,
) -> Result<T> {
    let (mut out, mut starts) = BUFFERS.take();
    out.clear();
    starts.clear();
    let mut resolver = Resolver { writer, reader, out, starts, limit: output_limit(input.rest.len()) };
    resolver.convert(writer.root(), reader.root(), &mut input)?;
    let value = read(&resolver.out);
    if resolver.out.capacity() <= KEPT_BYTES_MAX {
        BUFFERS.set((resolver.out, resolver.starts));
    }
    value
}

struct Resolver<'a> {
    writer: &'a Nodes,
    reader: &'a Nodes,
    out: Vec<u8>,
    /// Where the writer's fields start, for all open records.
    starts: Vec<usize>,
    limit: usize,
}

impl Resolver<'_> {
    fn convert(&mut self, from: &Node, to: &Node, input: &mut Input<'_>) -> Result<()> {
        let (writer, reader, out) = (self.writer, self.reader, &mut self.out);
        if out.len() > self.limit {
            return Err(too_large());
        }
        let mismatch = || {
            let [from, to] = [from, to].map(|node| match node.logical {
                Some(logical) => format!("{} ({logical:?})", node.name),
                None => node.name.clone(),
            });
            Error::invalid_record(format_args!("the writer has {from}, which the reader's {to} cannot read"))
        };
        match (&from.kind, &to.kind) {
            (Kind::Union(branches), _) => {
                return self.convert(&writer[*input.choice(branches)?.1], to, input);
            }
            (_, Kind::Union(branches)) => {
                let fits = branches.iter().map(|id| schema_fit(from, &reader[*id])).enumerate();
                let index = best(&from.name, fits)?.ok_or_else(mismatch)?;
                write_count(index, out);
                return self.convert(from, &reader[branches[index]], input);
            }
            (Kind::Fixed(from), Kind::Fixed(to)) if from != to => return Err(mismatch()),
            _ if schema_fit(from, to).is_none() => return Err(mismatch()),
            // Another unit or scale would change the value in silence.
            _ if has_other_unit(from, to) => {
                return Err(mismatch());
            }
            (Kind::Int | Kind::Long, Kind::Float) => out.extend((input.long()? as f32).to_le_bytes()),
            (Kind::Int | Kind::Long, Kind::Double) => out.extend((input.long()? as f64).to_le_bytes()),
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
                let unknown = || Error::invalid_record(format_args!("the reader's enum lacks `{symbol}`"));
                write_count(find(symbol).or_else(|| find(default.as_ref()?)).ok_or_else(unknown)?, out);
            }
            (Kind::Array(from_item), Kind::Array(to_item)) | (Kind::Map(from_item), Kind::Map(to_item)) => {
                input.items(|input, index| {
                    write_count(1, &mut self.out);
                    if matches!(from.kind, Kind::Map(_)) {
                        write_bytes(input.bytes()?, &mut self.out);
                    }
                    self.convert(&writer[*from_item], &reader[*to_item], input)
                        .map_err(|error| error.in_item(index))
                })?;
                self.out.push(0);
            }
            (Kind::Record(from), Kind::Record(to)) => {
                input.nested(from.len(), |input| self.convert_record(from, to, input))?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The reader's order of fields can differ. So a first pass finds the writer's fields, and checks them against the limits.
    fn convert_record(&mut self, from: &[Field], to: &[Field], input: &mut Input<'_>) -> Result<()> {
        let (writer, reader, record, first) = (self.writer, self.reader, *input, self.starts.len());
        for field in from {
            self.starts.push(record.rest.len() - input.rest.len());
            Decoder::new(writer, &writer[field.node], input)
                .skip()
                .map_err(|error| error.in_field(&field.name))?;
        }
        for (position, field) in to.iter().enumerate() {
            let find = |name: &String| match from.get(position) {
                Some(written) if written.name == *name => Some(position),
                _ => from.iter().position(|written| written.name == *name),
            };
            let result =
                match (find(&field.name).or_else(|| field.aliases.iter().find_map(find)), &field.default) {
                    (Some(index), _) => {
                        let mut input = record;
                        input.rest = &record.rest[self.starts[first + index]..];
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
        self.starts.truncate(first);
        Ok(())
    }
}

fn has_other_unit(from: &Node, to: &Node) -> bool {
    from.logical.zip(to.logical).is_some_and(|(from, to)| !from.has_meaning_of(to))
}

/// Returns a field of `own` whose numbers would have another unit or scale in `used`.
pub(super) fn field_with_other_unit<'a>(own: &'a Nodes, used: &Nodes) -> Option<&'a str> {
    let (mut open, mut seen) = (vec![(".", own.root(), used.root())], HashSet::new());
    while let Some((name, from, to)) = open.pop() {
        match (&from.kind, &to.kind) {
            _ if !seen.insert((ptr::from_ref(from), ptr::from_ref(to))) => {}
            _ if has_other_unit(from, to) => return Some(name),
            (Kind::Union(_), _) | (_, Kind::Union(_)) => {
                for from in own.branches(from) {
                    let to = best(&name, used.branches(to).map(|to| (to, schema_fit(from, to))));
                    open.extend(to.ok().flatten().map(|to| (name, from, to)));
                }
            }
            (Kind::Array(from), Kind::Array(to)) | (Kind::Map(from), Kind::Map(to)) => {
                open.push((name, &own[*from], &used[*to]));
            }
            (Kind::Record(own_fields), Kind::Record(fields)) => {
                for Field { name, node, .. } in own_fields {
                    let to = Field::position(fields, name).map(|index| &used[fields[index].node]);
                    open.extend(to.map(|to| (name.as_str(), &own[*node], to)));
                }
            }
            _ => {}
        }
    }
    None
}
