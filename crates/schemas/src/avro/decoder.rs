//! [`Decoder`]: reads Avro into serde types.

use std::ptr;

use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, IgnoredAny, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

use super::binary::Input;
use super::matching::{RustType, best};
use super::nodes::{Field, Kind, Node, NodeId, Nodes, Type};
use super::variants;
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
            (self.node, self.branches) = (&self.nodes[*self.input.choice(branches)?.1], branches);
        }
        Ok(())
    }

    /// Fails if the union has several records, or several enums, and the Rust type does not stand for the one in the data.
    ///
    /// Their fields cannot tell: `Option<Paid>` would also read the branch `Failed`, and a variant `Event` both `a.Event` and `b.Event`.
    fn check_branch(&self, rust: &RustType) -> Result<()> {
        let mut rivals = self.branches.iter().filter(|id| self.nodes[**id].type_of() == self.node.type_of());
        if !self.node.is_named() || rivals.nth(1).is_none() {
            return Ok(());
        }
        match rust.find_branch(self.nodes, self.branches)? {
            Some((_, node)) if ptr::eq(node, self.node) => Ok(()),
            _ => Err(Error::invalid_record(format_args!(
                "the data is {}, which does not match {rust}",
                self.node.name
            ))),
        }
    }

    /// Like `enter_union`, for a Rust type with a name.
    #[inline]
    fn enter_named(&mut self, avro: Type, name: &'static str) -> Result<()> {
        self.enter_union()?;
        if self.branches.is_empty() {
            return Ok(());
        }
        self.check_branch(&RustType { variant: None, name: Some(name), avro: Some(avro) })
    }

    #[inline]
    fn fields<T>(self, fields: &[Field], visit: impl FnOnce(&mut Fields<'_, 'de>) -> Result<T>) -> Result<T> {
        self.input.nested(fields.len(), |input| {
            let mut access = Fields { nodes: self.nodes, rest: fields, input };
            let value = visit(&mut access)?;
            if access.rest.is_empty() { Ok(value) } else { Err(not_all_read()) }
        })
    }

    fn items<T>(self, node: &Node, visit: impl FnOnce(&mut Items<'_, 'de>) -> Result<T>) -> Result<T> {
        self.input.nested(0, |input| {
            let left = input.block()?;
            let mut access = Items { nodes: self.nodes, node, input, left, index: 0, key: "" };
            let value = visit(&mut access)?;
            if access.left == 0 { Ok(value) } else { Err(not_all_read()) }
        })
    }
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
            Kind::Bytes => visitor.visit_borrowed_bytes(self.input.bytes()?),
            Kind::String => visitor.visit_borrowed_str(self.input.string()?),
            Kind::Fixed(size) => visitor.visit_borrowed_bytes(self.input.fixed(*size)?),
            Kind::Enum { symbols, .. } => visitor.visit_str(self.input.choice(symbols)?.1),
            Kind::Array(item) => self.items(&nodes[*item], |items| visitor.visit_seq(items)),
            Kind::Map(value) => self.items(&nodes[*value], |items| visitor.visit_map(items)),
            Kind::Record(fields) => self.fields(fields, |fields| visitor.visit_map(fields)),
            Kind::Union(_) => Err(Error::invalid_schema("a union contains a union")),
        }
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        if matches!(self.node.kind, Kind::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        self.enter_union()?;
        let bytes = match &self.node.kind {
            Kind::Bytes => self.input.bytes()?,
            Kind::Fixed(size) => self.input.fixed(*size)?,
            Kind::Record(fields) => return self.fields(fields, |fields| visitor.visit_seq(fields)),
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
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_named(Type::Record, name)?;
        self.deserialize_any(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.enter_named(Type::Record, name)?;
        self.deserialize_seq(visitor)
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
        visitor.visit_newtype_struct(self)
    }

    /// The variants of a Rust enum stand for the branches of a union, or for the symbols of an Avro enum.
    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        // The most common case needs no look at the content of the variants.
        if let (Kind::Enum { symbols, default: None }, []) = (&self.node.kind, self.branches)
            && !names.contains(&self.node.simple_name.as_str())
        {
            return visitor.visit_enum(StrDeserializer::new(self.input.choice(symbols)?.1));
        }
        self.enter_union()?;
        let (node, (rust_enum, visitor)) = (self.node, variants::inspect(names, visitor)?);
        let fits =
            rust_enum.variants.iter().map(|rust| (rust, rust.read_fit(node, self.nodes, self.branches)));
        if let Some(rust) = best(&node.name, fits)? {
            self.check_branch(rust)?;
            let name = rust.variant.unwrap_or_default();
            return visitor.visit_enum(Branch { decoder: Self { branches: &[], ..self }, name });
        }
        // The visitor either has a variant for all unknown names, or returns an error that lists its variants.
        let Kind::Enum { symbols, default } = &node.kind else {
            return visitor.visit_enum(Branch { decoder: self, name: &node.name });
        };
        self.enter_named(Type::Enum, name)?;
        let symbol = self.input.choice(symbols)?.1.as_str();
        let is_unknown = !names.contains(&symbol) && rust_enum.has_catch_all == Some(false);
        let default = default.as_deref().filter(|default| is_unknown && names.contains(default));
        visitor.visit_enum(StrDeserializer::new(default.unwrap_or(symbol)))
    }

    /// Types such as `Uuid` choose between text and bytes with this.
    fn is_human_readable(&self) -> bool {
        matches!(self.node.kind, Kind::String)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit map identifier ignored_any
    }
}

struct Fields<'a, 'de> {
    nodes: &'a Nodes,
    rest: &'a [Field],
    input: &'a mut Input<'de>,
}

impl<'de> MapAccess<'de> for Fields<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        self.rest.first().map(|field| seed.deserialize(StrDeserializer::new(&field.name))).transpose()
    }

    #[inline]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let field = self.rest.split_off_first().ok_or_else(|| Error::invalid_record("no more fields"))?;
        seed.deserialize(Decoder::new(self.nodes, &self.nodes[field.node], self.input))
            .map_err(|error| error.in_field(&field.name))
    }
}

impl<'de> SeqAccess<'de> for Fields<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        (!self.rest.is_empty()).then(|| self.next_value_seed(seed)).transpose()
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
        (self.left > 0).then(|| self.read(seed).map_err(|error| error.in_item(self.index))).transpose()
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
        // A name tells the program what has happened. A string or a number would only be lost.
        if self.decoder.node.is_named() { self.decoder.skip() } else { <()>::deserialize(self.decoder) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.decoder)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.decoder.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value> {
        self.decoder.deserialize_any(visitor)
    }
}
