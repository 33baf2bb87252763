//! Avro: the rules of "Schema Resolution" in its specification. As in Java's library, logical types
//! are ignored.

use std::collections::{HashMap, HashSet};
use std::ptr;

use super::walk::{Check, Reason, Walk, each};
use crate::avro::matching::schema_fit;
use crate::avro::nodes::{Field, Kind, Node, Nodes};

pub(super) fn can_read(reader: &Nodes, writer: &Nodes) -> Vec<Reason> {
    let check = AvroCheck { walk: Walk::default(), reader, writer };
    check.run(|check| check.compare(reader.root(), writer.root()))
}

fn describe(node: &Node) -> String {
    match node.kind {
        Kind::Record(_) => format!("record {}", node.name),
        Kind::Enum { .. } => format!("enum {}", node.name),
        Kind::Fixed(_) => format!("fixed {}", node.name),
        _ => node.name.clone(),
    }
}

struct AvroCheck<'a> {
    walk: Walk<(*const Node, *const Node)>,
    reader: &'a Nodes,
    writer: &'a Nodes,
}

impl Check for AvroCheck<'_> {
    type Pair = (*const Node, *const Node);

    fn walk(&mut self) -> &mut Walk<Self::Pair> {
        &mut self.walk
    }
}

impl<'a> AvroCheck<'a> {
    fn compare(&mut self, reader: &'a Node, writer: &'a Node) -> bool {
        let readers = self.reader;
        let writers = self.writer;

        self.descend(|check| match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                each(branches, |branch| check.compare(reader, &writers[*branch]))
            }
            (Kind::Union(branches), _) => {
                check.spend(branches.len());
                let mut fitting =
                    readers.branches(reader).filter(|branch| schema_fit(writer, branch).is_some());
                let Some(first) = fitting.next() else {
                    return check.refuse(format!(
                        "the reader's union has no branch for {}",
                        describe(writer)
                    ));
                };

                // If no branch can read it, report the reasons of the first one.
                fitting.any(|branch| check.attempt(|check| check.compare(branch, writer)))
                    || check.compare(first, writer)
            }
            _ if schema_fit(writer, reader).is_none() => check.refuse(format!(
                "the reader's {} cannot read {}",
                describe(reader),
                describe(writer)
            )),
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                check.at("*", |check| check.compare(&readers[*reader], &writers[*writer]))
            }
            (Kind::Record(fields), Kind::Record(written)) => check
                .assume((ptr::from_ref(reader), ptr::from_ref(writer)), |check| {
                    check.fields(fields, written)
                }),
            (Kind::Enum { symbols, default: None }, Kind::Enum { symbols: written, .. }) => {
                check.symbols(&reader.name, symbols, written)
            }
            (Kind::Fixed(reader), Kind::Fixed(writer)) if reader != writer => check
                .refuse(format!("the reader expects {reader} bytes, and the writer has {writer}")),
            _ => true,
        })
    }

    fn symbols(&mut self, name: &str, reader: &[String], writer: &[String]) -> bool {
        self.spend(reader.len() + writer.len());
        let known: HashSet<_> = reader.iter().collect();
        match writer.iter().find(|symbol| !known.contains(symbol)) {
            None => true,
            Some(symbol) => self.refuse(format!(
                "the reader's enum {name} has neither the symbol {symbol} nor a default"
            )),
        }
    }

    fn fields(&mut self, reader: &'a [Field], writer: &'a [Field]) -> bool {
        let readers = self.reader;
        let writers = self.writer;
        let written: HashMap<_, _> =
            writer.iter().map(|field| (&field.name, &writers[field.node])).collect();
        if !self.spend(written.len() + reader.len()) {
            return false;
        }

        each(reader, |field| {
            let names = [&field.name].into_iter().chain(&field.aliases);
            let mut found = names.filter_map(|name| written.get(name));

            self.at(&field.name, |check| match (found.next(), found.next()) {
                (Some(writer), None) => check.compare(&readers[field.node], writer),
                (Some(_), Some(_)) => {
                    check.refuse("the field's name and aliases match several fields of the writer")
                }
                (None, _) if field.default.is_some() => true,
                (None, _) => {
                    check.refuse("the reader's field has no default, and the writer lacks it")
                }
            })
        })
    }
}
