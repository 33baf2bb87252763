//! [`Decoder`]: reads Avro into serde types.

use std::ptr;

use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, IgnoredAny, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

use super::binary::Input;
use super::logical::Logical;
use super::matching::{RustType, best};
use super::nodes::{Field, Kind, Node, NodeId, Nodes, Type};
use super::{buffering, variants};
use crate::error::{Error, Result};

pub(super) struct Decoder<'a, 'de> {
    nodes: &'a Nodes,
    node: &'a Node,
    input: &'a mut Input<'de>,
    /// The branches of the union from which the data has selected `node`. Empty outside of a union.
    branches: &'a [NodeId],
}

impl<'a, 'de> Decoder<'a, 'de> {
    #[inline]
    pub(super) fn new(nodes: &'a Nodes, node: &'a Node, input: &'a mut Input<'de>) -> Self {
        Self { nodes, node, input, branches: &[] }
    }

    pub(super) fn skip(self) -> Result<()> {
        IgnoredAny::deserialize(self).map(drop)
    }

    /// Continues with the branch that the data selects, if the type is a union.
    #[inline]
    fn enter_union(&mut self) -> Result<()> {
        if let Kind::Union(branches) = &self.node.kind {
            self.enter_branch(branches)
        } else {
            Ok(())
        }
    }

    fn enter_branch(&mut self, branches: &'a [NodeId]) -> Result<()> {
        let (_, branch) = self.input.choice(branches)?;
        self.node = &self.nodes[*branch];
        self.branches = branches;
        Ok(())
    }

    fn is_decimal(&self) -> bool {
        matches!(self.node.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal))
    }

    /// Whether the data is the only branch with this simple name. That is the usual case, and needs
    /// no search for the best fit.
    fn is_only_branch_named(&self, name: &str) -> bool {
        self.branches
            .iter()
            .map(|id| &self.nodes[*id])
            .all(|node| (node.simple_name == name) == ptr::eq(node, self.node))
    }

    /// Fails if the data is a named branch that does not correspond to the Rust type.
    ///
    /// Matching fields are not enough. Otherwise `Option<Paid>` would also read the branch
    /// `Failed`, and a variant `Event` would read both `a.Event` and `b.Event`.
    fn check_branch(&self, rust: &RustType) -> Result<()> {
        if !self.node.is_named() || self.branches.is_empty() {
            return Ok(());
        }

        match rust.find_branch(self.nodes, self.branches)? {
            Some((_, node)) if ptr::eq(node, self.node) => Ok(()),
            _ => Err(rust.mismatch(self.node)),
        }
    }

    /// Fails if the data is a record that also has all fields of another branch. This protects Rust
    /// types whose name serde does not reveal.
    fn check_distinct(&self, has_field: impl Fn(&[Field], &Field) -> bool) -> Result<()> {
        let Kind::Record(fields) = &self.node.kind else { return Ok(()) };
        let is_optional = |field: &Field| {
            self.nodes.branches(&self.nodes[field.node]).any(|node| node.kind == Kind::Null)
        };
        let can_fill = |field: &Field| {
            field.default.is_some() || is_optional(field) || has_field(fields, field)
        };

        for id in self.branches {
            let rival = &self.nodes[*id];
            if ptr::eq(rival, self.node) {
                continue;
            }

            if let Kind::Record(needed) = &rival.kind
                && needed.iter().all(can_fill)
            {
                return Err(Error::invalid_record(format_args!(
                    "the data is {}, and a Rust type without a name cannot tell it from {}: use \
                     an enum, without `untagged` or `flatten`",
                    self.node.name, rival.name
                )));
            }
        }

        Ok(())
    }

    /// Like `enter_union`, for a Rust type with a name.
    #[inline]
    fn enter_named(&mut self, avro: Type, name: &'static str) -> Result<()> {
        self.enter_union()?;
        if self.branches.is_empty() || self.is_only_branch_named(name) {
            return Ok(());
        }

        self.check_branch(&RustType { variant: None, name: Some(name), avro: Some(avro) })
    }

    #[inline]
    fn fields<T>(
        self,
        fields: &[Field],
        names: &[&str],
        visit: impl FnOnce(&mut Fields<'_, 'de>) -> Result<T>,
    ) -> Result<T> {
        self.input.nested(fields.len(), |input| {
            let mut access = Fields { nodes: self.nodes, all: fields, rest: fields, names, input };
            let value = visit(&mut access)?;
            if access.rest.is_empty() { Ok(value) } else { Err(not_all_read()) }
        })
    }

    fn items<T>(
        self,
        node: &Node,
        visit: impl FnOnce(&mut Items<'_, 'de>) -> Result<T>,
    ) -> Result<T> {
        self.input.nested(0, |input| {
            let left = input.block()?;
            let mut access = Items { nodes: self.nodes, node, input, left, index: 0, key: "" };
            let value = visit(&mut access)?;
            if access.left == 0 { Ok(value) } else { Err(not_all_read()) }
        })
    }
}

fn has_field(fields: &[Field], wanted: &Field) -> bool {
    fields.iter().any(|field| field.name == wanted.name)
}

fn not_all_read() -> Error {
    Error::invalid_record("the data has more items than the Rust type")
}

impl<'de> Deserializer<'de> for Decoder<'_, 'de> {
    type Error = Error;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;

        let nodes = self.nodes;
        match &self.node.kind {
            Kind::Null => visitor.visit_unit(),
            Kind::Boolean => visitor.visit_bool(self.input.boolean()?),
            Kind::Int => visitor.visit_i32(self.input.int()?),
            Kind::Long => visitor.visit_i64(self.input.long()?),
            Kind::Float => visitor.visit_f32(self.input.float()?),
            Kind::Double => visitor.visit_f64(self.input.double()?),
            // Serde's buffer gives bytes to a `String`, so that 0.49 would become "1", and it does
            // not give them to a `Vec<u8>`. With a sequence, it is the other way round.
            Kind::Bytes | Kind::Fixed(_) if self.is_decimal() && buffering::may_buffer::<V>() => {
                self.input.has_buffered_decimal = true;
                self.deserialize_seq(visitor)
            }
            Kind::Bytes => visitor.visit_borrowed_bytes(self.input.bytes()?),
            Kind::String => visitor.visit_borrowed_str(self.input.string()?),
            Kind::Fixed(size) => visitor.visit_borrowed_bytes(self.input.fixed(*size)?),
            Kind::Enum { symbols, .. } => visitor.visit_str(self.input.choice(symbols)?.1),
            Kind::Array(item) => self.items(&nodes[*item], |items| visitor.visit_seq(items)),
            Kind::Map(value) => self.items(&nodes[*value], |items| visitor.visit_map(items)),
            Kind::Record(fields) => {
                // Serde copies the data of an `untagged` enum into a private buffer, and then takes
                // the first variant that fits, whatever the name of the branch was. A type such as
                // `serde_json::Value` is harmless, because it gives the record no other meaning.
                if self.branches.len() > 1 && buffering::may_buffer::<V>() {
                    self.check_distinct(has_field)?;
                }
                self.fields(fields, &[], |fields| visitor.visit_map(fields))
            }
            Kind::Union(_) => Err(Error::invalid_schema("a union contains a union")),
        }
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        if matches!(self.node.kind, Kind::Null) {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        match (&self.node.kind, self.node.logical) {
            (Kind::String, _) => visitor.visit_borrowed_str(self.input.string()?),
            // Serde accepts bytes as a string, so the decimal 0.49 would become "1".
            (Kind::Bytes | Kind::Fixed(_), Some(logical)) => {
                Err(Error::invalid_record(format_args!("the data is a {logical:?}, not a text")))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    /// A string that the program skips need not be valid.
    fn deserialize_ignored_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        match self.node.kind {
            Kind::String => visitor.visit_borrowed_bytes(self.input.bytes()?),
            _ => Self { branches: &[], ..self }.deserialize_any(visitor),
        }
    }

    /// A struct with `#[serde(flatten)]` appears as a map.
    fn deserialize_map<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        self.check_distinct(has_field)?;
        self.deserialize_any(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        let bytes = match &self.node.kind {
            Kind::Bytes => self.input.bytes()?,
            Kind::Fixed(size) => self.input.fixed(*size)?,
            Kind::Record(fields) => {
                self.check_distinct(|_, _| true)?;
                return self.fields(fields, &[], |fields| visitor.visit_seq(fields));
            }
            _ => return self.deserialize_any(visitor),
        };
        SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        names: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_named(Type::Record, name)?;
        match &self.node.kind {
            Kind::Record(fields) => self.fields(fields, names, |fields| visitor.visit_map(fields)),
            // Serde would take the items for the fields, by their position.
            Kind::Array(_) => Err(Error::invalid_record("the data is an array, not a record")),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_named(Type::Record, name)?;
        Self { branches: &[], ..self }.deserialize_seq(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_named(Type::Record, name)?;
        self.skip()?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_union()?;
        if self.node.is_newtype(name) {
            return self.deserialize_tuple_struct(name, 1, visitor);
        }

        let rust = RustType::with_name_only(name);
        if rust.find_branch(self.nodes, self.branches)?.is_some() {
            self.check_branch(&rust)?;
            self.branches = &[];
        }

        visitor.visit_newtype_struct(self)
    }

    /// The variants of a Rust enum stand for the branches of a union, or for the symbols of an Avro
    /// enum.
    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_union()?;

        // The most common cases need no look at the content of the variants.
        let find = |wanted: &str| names.iter().find(|variant| **variant == wanted);
        let named_variant = find(&self.node.name).or_else(|| find(&self.node.simple_name));
        match (&self.node.kind, named_variant) {
            (Kind::Enum { symbols, default: None }, None) if self.is_only_branch_named(name) => {
                return visitor.visit_enum(StrDeserializer::new(self.input.choice(symbols)?.1));
            }
            (Kind::Record(_), Some(name)) if self.is_only_branch_named(name) => {
                return visitor
                    .visit_enum(Branch { decoder: Self { branches: &[], ..self }, name });
            }
            _ => {}
        }

        let node = self.node;
        let (rust_enum, visitor) = variants::inspect(names, visitor)?;
        let fits = rust_enum
            .variants
            .iter()
            .map(|rust| (rust, rust.read_fit(node, self.nodes, self.branches)));
        if let Some(rust) = best(&node.name, fits)? {
            rust.check_variant(node)?;
            self.check_branch(rust)?;
            let name = rust.variant.unwrap_or_default();
            return visitor.visit_enum(Branch { decoder: Self { branches: &[], ..self }, name });
        }

        // The visitor either has a variant for all unknown names, or returns an error that lists
        // its variants.
        let Kind::Enum { symbols, default } = &node.kind else {
            return visitor.visit_enum(Branch { decoder: self, name: &node.name });
        };

        self.enter_named(Type::Enum, name)?;
        let symbol = self.input.choice(symbols)?.1.as_str();
        let is_unknown = !names.contains(&symbol) && rust_enum.has_catch_all == Some(false);
        let default = default.as_deref().filter(|default| is_unknown && names.contains(default));
        visitor.visit_enum(StrDeserializer::new(default.unwrap_or(symbol)))
    }

    /// Types such as `Uuid` choose between text and bytes with this. They ask before they read, so
    /// for a union, this looks ahead at the branch that the data selects.
    fn is_human_readable(&self) -> bool {
        let Kind::Union(branches) = &self.node.kind else {
            return matches!(self.node.kind, Kind::String);
        };

        let mut ahead = *self.input;
        ahead.choice(branches).is_ok_and(|(_, id)| matches!(self.nodes[*id].kind, Kind::String))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit identifier
    }
}

struct Fields<'a, 'de> {
    nodes: &'a Nodes,
    all: &'a [Field],
    rest: &'a [Field],
    /// The fields of the Rust struct.
    names: &'a [&'a str],
    input: &'a mut Input<'de>,
}

impl Fields<'_, '_> {
    /// Returns the name under which the struct knows the field. Without its alias, a renamed field
    /// would be skipped, and read as `None`.
    #[cold]
    fn rust_name<'f>(&self, field: &'f Field) -> &'f str {
        if self.names.contains(&field.name.as_str()) {
            return &field.name;
        }

        let is_wanted = |alias: &&String| {
            self.names.contains(&alias.as_str())
                && self.all.iter().all(|other| other.name != **alias)
        };
        field.aliases.iter().find(is_wanted).unwrap_or(&field.name)
    }
}

impl<'de> MapAccess<'de> for Fields<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        let Some(field) = self.rest.first() else { return Ok(None) };
        let name = if field.aliases.is_empty() { &field.name } else { self.rust_name(field) };
        seed.deserialize(StrDeserializer::new(name)).map(Some)
    }

    #[inline]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let field =
            self.rest.split_off_first().ok_or_else(|| Error::invalid_record("no more fields"))?;
        seed.deserialize(Decoder::new(self.nodes, &self.nodes[field.node], self.input))
            .map_err(|error| error.in_field(&field.name))
    }
}

impl<'de> SeqAccess<'de> for Fields<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        self.next_value_seed(seed).map(Some)
    }
}

/// The items of an array or a map.
struct Items<'a, 'de> {
    nodes: &'a Nodes,
    node: &'a Node,
    input: &'a mut Input<'de>,
    /// The unread items of the current block. 0 after the last block.
    left: usize,
    index: usize,
    key: &'de str,
}

impl<'de> Items<'_, 'de> {
    fn read<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value> {
        let value = seed.deserialize(Decoder::new(self.nodes, self.node, self.input))?;
        self.left = if self.left > 1 { self.left - 1 } else { self.input.block()? };
        self.index += 1;
        Ok(value)
    }
}

impl<'de> SeqAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.read(seed).map(Some).map_err(|error| error.in_item(self.index))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left.min(self.input.rest.len()))
    }
}

impl<'de> MapAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if self.left == 0 {
            return Ok(None);
        }

        self.key = self.input.string()?;
        seed.deserialize(StrDeserializer::new(self.key)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        self.read(seed).map_err(|error| error.in_field(self.key))
    }
}

/// The branch of a union, as the variant of an enum.
struct Branch<'a, 'de> {
    decoder: Decoder<'a, 'de>,
    name: &'a str,
}

impl<'de> EnumAccess<'de> for Branch<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(StrDeserializer::<Error>::new(self.name))?, self))
    }
}

impl<'de> VariantAccess<'de> for Branch<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        // A variant without data may stand for a named type, because the name alone is informative.
        // A string or a number would be silently lost.
        if self.decoder.node.is_named() {
            self.decoder.skip()
        } else {
            <()>::deserialize(self.decoder)
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.decoder)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.decoder.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        Decoder { branches: &[], ..self.decoder }.deserialize_struct("", names, visitor)
    }
}
