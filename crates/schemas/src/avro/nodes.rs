//! [`Nodes`]: the types of a schema as a table, so that a reader looks up no names.

use std::ops::Index;

use serde_json::Value;

use super::logical::Logical;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeId(pub(crate) usize);

/// A [`Kind`] without its content. Where a value fits several types, the earlier one is preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Double,
    Float,
    String,
    Bytes,
    Fixed,
    Enum,
    Array,
    Record,
    Map,
    Union,
}

impl Type {
    pub(crate) fn is_promotable_to(self, to: Self) -> bool {
        matches!(
            (self, to),
            (Self::Int, Self::Long)
                | (Self::Int | Self::Long, Self::Float)
                | (Self::Int | Self::Long | Self::Float, Self::Double)
                | (Self::String, Self::Bytes)
                | (Self::Bytes, Self::String)
        )
    }
}

#[derive(Debug, PartialEq)]
pub(crate) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum { symbols: Vec<String>, default: Option<String> },
    Array(NodeId),
    Map(NodeId),
    Union(Vec<NodeId>),
    Record(Vec<Field>),
}

#[derive(Debug, PartialEq)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) aliases: Vec<String>,
    pub(crate) node: NodeId,
    pub(crate) default: Option<Value>,
}

impl Field {
    /// Returns the index of the field with this name, or else with this alias.
    pub(super) fn position(fields: &[Self], name: &str) -> Option<usize> {
        let by_alias =
            || fields.iter().position(|field| field.aliases.iter().any(|alias| alias == name));
        fields.iter().position(|field| field.name == name).or_else(by_alias)
    }
}

#[derive(Debug, PartialEq)]
pub(crate) struct Node {
    pub(crate) kind: Kind,
    pub(super) logical: Option<Logical>,
    /// The full name of a named type, or a name like `long` or `array`.
    pub(crate) name: String,
    /// The name without its namespace.
    pub(crate) simple_name: String,
    pub(crate) aliases: Vec<String>,
}

impl Node {
    pub(super) const fn unnamed(kind: Kind) -> Self {
        Self {
            kind,
            logical: None,
            name: String::new(),
            simple_name: String::new(),
            aliases: Vec::new(),
        }
    }

    #[inline]
    pub(crate) fn type_of(&self) -> Type {
        match self.kind {
            Kind::Null => Type::Null,
            Kind::Boolean => Type::Boolean,
            Kind::Int => Type::Int,
            Kind::Long => Type::Long,
            Kind::Float => Type::Float,
            Kind::Double => Type::Double,
            Kind::Bytes => Type::Bytes,
            Kind::String => Type::String,
            Kind::Fixed(_) => Type::Fixed,
            Kind::Enum { .. } => Type::Enum,
            Kind::Array(_) => Type::Array,
            Kind::Map(_) => Type::Map,
            Kind::Union(_) => Type::Union,
            Kind::Record(_) => Type::Record,
        }
    }

    #[inline]
    pub(crate) fn is_named(&self) -> bool {
        matches!(self.type_of(), Type::Record | Type::Enum | Type::Fixed)
    }

    /// Whether it is a record for the Rust newtype with this name, as the crate `apache-avro`
    /// derives it.
    pub(crate) fn is_newtype(&self, name: &str) -> bool {
        matches!(&self.kind, Kind::Record(fields) if fields.len() == 1) && self.simple_name == name
    }
}

#[derive(Debug, PartialEq)]
pub(crate) struct Nodes {
    pub(crate) all: Vec<Node>,
    pub(crate) root: NodeId,
}

impl Index<NodeId> for Nodes {
    type Output = Node;

    #[inline]
    fn index(&self, id: NodeId) -> &Node {
        &self.all[id.0]
    }
}

impl Nodes {
    #[inline]
    pub(crate) fn root(&self) -> &Node {
        &self[self.root]
    }

    /// Returns the branches of a union, or else the type itself.
    pub(crate) fn branches<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Node> {
        let (ids, itself) = if let Kind::Union(ids) = &node.kind {
            (&ids[..], None)
        } else {
            (&[][..], Some(node))
        };
        ids.iter().map(|id| &self[*id]).chain(itself)
    }
}
