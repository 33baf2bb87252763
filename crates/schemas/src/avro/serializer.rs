//! [`ValueWriter`]: writes serde types as Avro, with the program's own schema.

use std::ptr;
use std::sync::OnceLock;

use serde::ser::{self, Serialize, Serializer};
use serde_json::Value;

use super::binary::{END_OF_BLOCKS, Input, insert_counts, write_bytes, write_count, write_long};
use super::json::Encoder;
use super::matching::RustType;
use super::nodes::{Field, Kind, Node, Nodes, Type};
use crate::error::{Error, Result};

/// The type of the keys of a map.
static KEY: Node = Node::unnamed(Kind::String);
/// The type of the items of a Rust array or sequence that is written as bytes.
static BYTE: Node = Node::unnamed(Kind::Fixed(1));

/// The names of a Rust enum and of one of its variants.
#[derive(Clone, Copy)]
pub(super) struct Variant {
    rust_enum: Name,
    name: Name,
}

pub(super) struct OwnSchema<'a> {
    pub(super) nodes: &'a Nodes,
    /// For each node, the first variant that was written as this type.
    pub(super) first_variants: &'a [OnceLock<Variant>],
}

impl OwnSchema<'_> {
    /// Fails if another variant of the same enum was written as this type before.
    ///
    /// `Cents(i64)` and `Points(i64)` both match `long`, and no reader could tell them apart. Serde
    /// shows a serializer only the variant at hand, so the conflict cannot be seen until the second
    /// one arrives.
    fn check_only_variant(&self, node: &Node, variant: Variant) -> Result<()> {
        let Some(index) = self.nodes.all.element_offset(node) else { return Ok(()) };

        let first = self.first_variants[index].get_or_init(|| variant);
        if first.name != variant.name && first.rust_enum == variant.rust_enum {
            return Err(Error::invalid_record(format_args!(
                "the Rust variants {} and {} both match {}: give each a branch of its own",
                first.name, variant.name, node.name
            )));
        }
        Ok(())
    }
}

pub(super) struct ValueWriter<'a> {
    schema: &'a OwnSchema<'a>,
    node: &'a Node,
    out: &'a mut Vec<u8>,
    /// The variant that contains the value. The branch is selected later, when the type of the
    /// value is known too.
    variant: Option<Variant>,
    is_in_some: bool,
}

impl<'a> ValueWriter<'a> {
    #[inline]
    pub(super) fn new(schema: &'a OwnSchema<'a>, node: &'a Node, out: &'a mut Vec<u8>) -> Self {
        Self { schema, node, out, variant: None, is_in_some: false }
    }

    #[inline]
    fn in_variant(self, rust_enum: Name, variant: Name) -> Result<Self> {
        match self.variant {
            None => Ok(Self { variant: Some(Variant { rust_enum, name: variant }), ..self }),
            Some(Variant { name: outer, .. }) => Err(Error::invalid_record(format_args!(
                "the Rust variant {outer} contains the variant {variant}, but Avro has no union \
                 within a union"
            ))),
        }
    }

    #[inline]
    fn rust_type(&self, avro: Option<Type>, name: Name) -> RustType {
        RustType { variant: self.variant.map(|variant| variant.name), name: Some(name), avro }
    }

    /// Returns the type to write. In a union, it selects the branch and writes its index.
    #[inline]
    fn select(&mut self, avro: Type, name: Name) -> Result<&'a Kind> {
        if self.variant.is_some() || matches!(self.node.kind, Kind::Union(_)) {
            self.enter(Some(avro), name)?;
        }
        Ok(&self.node.kind)
    }

    fn enter(&mut self, avro: Option<Type>, name: Name) -> Result<()> {
        let rust = self.rust_type(avro, name);
        if !self.enter_branch(&rust)? && rust.write_fit(self.node).is_none() {
            return Err(self.mismatch(name));
        }

        let Some(variant) = self.variant else { return Ok(()) };
        rust.check_variant(self.node)?;
        self.schema.check_only_variant(self.node, variant)
    }

    /// Returns whether the type is a union with a branch that matches.
    #[inline]
    fn enter_branch(&mut self, rust: &RustType) -> Result<bool> {
        let Kind::Union(branches) = &self.node.kind else { return Ok(false) };
        let Some((index, node)) = rust.find_branch(self.schema.nodes, branches)? else {
            return Ok(false);
        };

        write_count(index, self.out);
        self.node = node;
        Ok(true)
    }

    #[cold]
    fn mismatch(&self, name: &'static str) -> Error {
        let rust = self.rust_type(None, name);
        let names =
            Vec::from_iter(self.schema.nodes.branches(self.node).map(|node| node.name.as_str()));
        Error::invalid_record(format_args!(
            "{rust} does not fit the schema, which has {}",
            names.join(" or ")
        ))
    }

    #[inline]
    fn write_integer(mut self, number: i128, avro: Type, name: &'static str) -> Result<()> {
        match self.select(avro, name)? {
            Kind::Int if i32::try_from(number).is_ok() => write_long(number as i64, self.out),
            Kind::Long if i64::try_from(number).is_ok() => write_long(number as i64, self.out),
            Kind::Float if number as f32 as i128 == number => {
                self.out.extend((number as f32).to_le_bytes());
            }
            Kind::Double if number as f64 as i128 == number => {
                self.out.extend((number as f64).to_le_bytes());
            }
            _ if ptr::eq(self.node, &raw const BYTE) => {
                let too_large =
                    |_| Error::invalid_record(format_args!("{number} does not fit into a byte"));
                self.out.push(number.try_into().map_err(too_large)?);
            }
            _ => return Err(self.mismatch(name)),
        }
        Ok(())
    }

    fn write_symbol(mut self, name: &'static str, symbol: &str) -> Result<()> {
        let Kind::Enum { symbols, .. } = self.select(Type::Enum, name)? else {
            return Err(self.mismatch(name));
        };

        let index = symbols.iter().position(|known| known == symbol);
        let unknown =
            || Error::invalid_record(format_args!("the enum {} lacks `{symbol}`", self.node.name));
        write_count(index.ok_or_else(unknown)?, self.out);
        Ok(())
    }

    #[inline]
    fn begin(mut self, avro: Type, name: &'static str) -> Result<Members<'a>> {
        let (fields, item) = match (self.select(avro, name)?, avro) {
            (Kind::Record(fields), Type::Record | Type::Map) => (&fields[..], None),
            (Kind::Record(fields), Type::Array) if name == TUPLE => (&fields[..], None),
            (Kind::Bytes | Kind::Fixed(_), Type::Array) => (&[][..], Some(&BYTE)),
            (Kind::Array(item), Type::Array) | (Kind::Map(item), Type::Map) => {
                (&[][..], Some(&self.schema.nodes[*item]))
            }
            _ => return Err(self.mismatch(name)),
        };

        Ok(Members {
            schema: self.schema,
            node: self.node,
            start: self.out.len(),
            out: self.out,
            fields,
            item,
            count: 0,
            keyed_field: 0,
            is_flattened: false,
        })
    }
}

macro_rules! write_integers {
    ($($method:ident($rust:ty) as $avro:ident,)*) => {$(
        #[inline]
        fn $method(self, number: $rust) -> Result<()> {
            self.write_integer(number.into(), Type::$avro, stringify!($rust))
        }
    )*};
}

/// The name of a Rust type, variant or field.
type Name = &'static str;
/// Serde does not tell a tuple from an array with a fixed length.
const TUPLE: Name = "tuple or array";

impl<'a> Serializer for ValueWriter<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Members<'a>;
    type SerializeTuple = Members<'a>;
    type SerializeTupleStruct = Members<'a>;
    type SerializeTupleVariant = Members<'a>;
    type SerializeMap = Members<'a>;
    type SerializeStruct = Members<'a>;
    type SerializeStructVariant = Members<'a>;

    write_integers! {
        serialize_i8(i8) as Int,
        serialize_i16(i16) as Int,
        serialize_i32(i32) as Int,
        serialize_i64(i64) as Long,
        serialize_u8(u8) as Int,
        serialize_u16(u16) as Int,
        serialize_u32(u32) as Long,
        serialize_u64(u64) as Long,
    }

    fn serialize_bool(mut self, value: bool) -> Result<()> {
        let Kind::Boolean = self.select(Type::Boolean, "bool")? else {
            return Err(self.mismatch("bool"));
        };
        self.out.push(value.into());
        Ok(())
    }

    fn serialize_f32(mut self, number: f32) -> Result<()> {
        match self.select(Type::Float, "f32")? {
            Kind::Float => self.out.extend(number.to_le_bytes()),
            Kind::Double => self.out.extend(f64::from(number).to_le_bytes()),
            _ => return Err(self.mismatch("f32")),
        }
        Ok(())
    }

    #[inline]
    fn serialize_f64(mut self, number: f64) -> Result<()> {
        let Kind::Double = self.select(Type::Double, "f64")? else {
            return Err(self.mismatch("f64"));
        };
        self.out.extend(number.to_le_bytes());
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(mut self, text: &str) -> Result<()> {
        match self.select(Type::String, "str")? {
            // The string "1.50" would become a different number if its bytes were written as a
            // decimal.
            Kind::String | Kind::Bytes if self.node.logical.is_none() => {
                write_bytes(text.as_bytes(), self.out);
            }
            _ => return Err(self.mismatch("str")),
        }
        Ok(())
    }

    fn serialize_bytes(mut self, bytes: &[u8]) -> Result<()> {
        match self.select(Type::Bytes, "bytes")? {
            Kind::Bytes => write_bytes(bytes, self.out),
            Kind::String if str::from_utf8(bytes).is_ok() => write_bytes(bytes, self.out),
            Kind::Fixed(_) => self.out.extend(bytes),
            _ => return Err(self.mismatch("bytes")),
        }
        check_length(self.node, bytes.len())
    }

    fn serialize_none(mut self) -> Result<()> {
        let Kind::Null = self.select(Type::Null, "None")? else {
            return Err(self.mismatch("None"));
        };
        if self.is_in_some {
            return Err(Error::invalid_record("a null within `Some` would be read as `None`"));
        }
        Ok(())
    }

    /// A union of null and one other type leaves no choice, so `Some(1u32)` fits an `int` there. A
    /// name must still match.
    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> Result<()> {
        let nodes = self.schema.nodes;
        if let Kind::Union(branches) = &self.node.kind
            && branches.len() == 2
            && let Some(null) = branches.iter().position(|id| matches!(nodes[*id].kind, Kind::Null))
            && !matches!(nodes[branches[1 - null]].kind, Kind::Record(_) | Kind::Enum { .. })
        {
            write_count(1 - null, self.out);
            self.node = &nodes[branches[1 - null]];
        }

        value.serialize(Self { is_in_some: true, ..self })
    }

    fn serialize_unit(self) -> Result<()> {
        self.serialize_none()
    }

    fn serialize_unit_struct(self, name: Name) -> Result<()> {
        self.begin(Type::Record, name)?.finish()
    }

    /// A unit variant is a symbol, unless it has the name of null or of a record, and the schema
    /// has no enum for its type.
    fn serialize_unit_variant(mut self, name: Name, _: u32, variant: Name) -> Result<()> {
        let as_enum = self.rust_type(Some(Type::Enum), name);
        let is_its_enum =
            |node: &Node| node.type_of() == Type::Enum && as_enum.write_fit(node).is_some();
        if self.node.type_of() == Type::Enum
            || self.schema.nodes.branches(self.node).any(is_its_enum)
        {
            return self.write_symbol(name, variant);
        }

        self = self.in_variant(name, variant)?;
        self.enter(None, name)?;
        if self.node.type_of() == Type::Null {
            self.serialize_none()
        } else {
            self.serialize_unit_struct(variant)
        }
    }

    /// A newtype stands for its content, unless a branch has its name: `Refunded(Paid)` does not
    /// match `Paid` in `[Paid, Refunded]`.
    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        mut self,
        name: Name,
        value: &T,
    ) -> Result<()> {
        if !self.schema.nodes.branches(self.node).any(|node| node.is_newtype(name)) {
            if self.variant.is_none() {
                self.enter_branch(&RustType::with_name_only(name))?;
            }
            return value.serialize(self);
        }

        let mut record = self.begin(Type::Record, name)?;
        record.write_next(value)?;
        record.finish()
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result<()> {
        value.serialize(self.in_variant(name, variant)?)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Members<'a>> {
        self.begin(Type::Array, "sequence")
    }

    fn serialize_tuple(self, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Array, TUPLE)
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Record, name)
    }

    fn serialize_tuple_variant(
        self,
        name: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Members<'a>> {
        self.in_variant(name, variant)?.begin(Type::Record, variant)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Members<'a>> {
        Ok(Members { is_flattened: length.is_none(), ..self.begin(Type::Map, "map")? })
    }

    #[inline]
    fn serialize_struct(self, name: Name, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Record, name)
    }

    fn serialize_struct_variant(
        self,
        name: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Members<'a>> {
        self.in_variant(name, variant)?.begin(Type::Record, variant)
    }

    /// Types such as `Uuid` choose between text and bytes with this.
    fn is_human_readable(&self) -> bool {
        self.schema.nodes.branches(self.node).any(|node| node.type_of() == Type::String)
    }
}

/// Writes the fields of a record, or the items of an array or a map.
///
/// A struct can have its fields in a different order than the schema. From the first field that
/// comes too early, the fields are parked at the end of the output, each after its index and its
/// length, and `finish` puts them in order. That needs no second buffer.
pub(super) struct Members<'a> {
    schema: &'a OwnSchema<'a>,
    node: &'a Node,
    out: &'a mut Vec<u8>,
    fields: &'a [Field],
    /// The type of the items. `None` for a record.
    item: Option<&'a Node>,
    /// The number of items, or of the fields that are in their final place.
    count: usize,
    /// Where the items or the parked fields begin.
    start: usize,
    /// The field that the last key has named, if a map is written as a record.
    keyed_field: usize,
    /// Serde presents a struct with `flatten` as a map of unknown length, and does not report its
    /// skipped fields.
    is_flattened: bool,
}

impl Members<'_> {
    #[inline]
    fn find_field(&self, name: &str) -> Result<usize> {
        if self.fields.get(self.count).is_some_and(|next| next.name == name) {
            return Ok(self.count);
        }
        Field::position(self.fields, name)
            .ok_or_else(|| Error::invalid_record("the schema has no such field").in_field(name))
    }

    #[inline]
    fn write_named<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        self.write_field(self.find_field(name)?, value)
    }

    #[inline]
    fn write_field<T: Serialize + ?Sized>(&mut self, index: usize, value: &T) -> Result<()> {
        let field = self.fields.get(index).ok_or_else(too_many_fields)?;

        let start = self.out.len();
        let writer = ValueWriter::new(self.schema, &self.schema.nodes[field.node], self.out);
        value.serialize(writer).map_err(|error| error.in_field(&field.name))?;

        let is_in_order = index == self.count && start == self.start;
        if is_in_order {
            self.count = index + 1;
            self.start = self.out.len();
        } else {
            insert_counts(&[index, self.out.len() - start], start, self.out);
        }
        Ok(())
    }

    fn write_next<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let Some(item) = self.item else { return self.write_field(self.count, value) };
        self.count += 1;
        value
            .serialize(ValueWriter::new(self.schema, item, self.out))
            .map_err(|error| error.in_item(self.count - 1))
    }

    #[inline]
    fn finish(self) -> Result<()> {
        match self.node.kind {
            Kind::Record(_) if self.count == self.fields.len() && self.start == self.out.len() => {
                Ok(())
            }
            Kind::Record(_) => self.write_remaining_fields(),
            Kind::Fixed(_) => check_length(self.node, self.count),
            _ => {
                insert_counts(&[self.count], self.start, self.out);
                if self.count > 0 && self.node.type_of() != Type::Bytes {
                    self.out.push(END_OF_BLOCKS);
                }
                check_length(self.node, self.count)
            }
        }
    }

    /// Writes the rest of the record. Each field is either copied from where it was parked, or gets
    /// its default.
    fn write_remaining_fields(self) -> Result<()> {
        let nodes = self.schema.nodes;
        let end = self.out.len();
        let mut used_bytes = 0;

        'fields: for (index, field) in self.fields.iter().enumerate().skip(self.count) {
            let mut parked = Input::new(&self.out[self.start..end], false);
            while let left @ 1.. = parked.rest.len() {
                let (parked_index, _) = parked.choice(self.fields)?;
                let length = parked.bytes()?.len();
                if parked_index == index {
                    let field_end = end - parked.rest.len();
                    used_bytes += left - parked.rest.len();
                    self.out.extend_from_within(field_end - length..field_end);
                    continue 'fields;
                }
            }

            if self.is_flattened {
                check_skipped(field)?;
            }
            Encoder::new(nodes, 0, self.out)
                .encode_missing(field, self.out)
                .map_err(|error| error.in_field(&field.name))?;
        }

        self.out.drain(self.start..end);
        if used_bytes == end - self.start { Ok(()) } else { Err(too_many_fields()) }
    }
}

/// Checks a field that `skip_serializing_if` has left out, and that therefore gets its default.
/// Serde does not pass the value on, so any default but null could change it: with the default 0,
/// `None` would be read as `Some(0)`.
fn check_skipped(field: &Field) -> Result<()> {
    if matches!(field.default, None | Some(Value::Null)) {
        return Ok(());
    }

    let problem = "the schema's default could replace its value: write this field, without \
        `skip_serializing_if`";
    Err(Error::invalid_record(problem).in_field(&field.name))
}

fn too_many_fields() -> Error {
    Error::invalid_record(
        "the Rust type has more fields than the record, or two values for one field",
    )
}

fn check_length(node: &Node, length: usize) -> Result<()> {
    let fits = match node.kind {
        Kind::Fixed(size) => length == size,
        // Java cannot read a decimal without bytes.
        _ => length > 0 || node.logical.is_none(),
    };

    if fits {
        Ok(())
    } else {
        Err(Error::invalid_record(format_args!("{length} bytes do not fit {}", node.name)))
    }
}

macro_rules! write_members {
    ($($serde_trait:ident::$method:ident($($name:ident)?) with $write:ident,)*) => {$(
        impl ser::$serde_trait for Members<'_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<()> {
                self.$write($($name,)? value)
            }

            $(fn skip_field(&mut self, $name: Name) -> Result<()> {
                Field::position(self.fields, $name)
                    .map_or(Ok(()), |index| check_skipped(&self.fields[index]))
            })?

            #[inline]
            fn end(self) -> Result<()> {
                self.finish()
            }
        }
    )*};
}

write_members! {
    SerializeSeq::serialize_element() with write_next,
    SerializeTuple::serialize_element() with write_next,
    SerializeTupleStruct::serialize_field() with write_next,
    SerializeTupleVariant::serialize_field() with write_next,
    SerializeStruct::serialize_field(name) with write_named,
    SerializeStructVariant::serialize_field(name) with write_named,
}

impl ser::SerializeMap for Members<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let start = self.out.len();
        key.serialize(ValueWriter::new(self.schema, &KEY, self.out))
            .map_err(|_| Error::invalid_record("the keys of a map must be strings"))?;

        if self.item.is_none() {
            self.keyed_field = self.find_field(Input::new(&self.out[start..], false).string()?)?;
            self.out.truncate(start);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        if self.item.is_some() {
            self.write_next(value)
        } else {
            self.write_field(self.keyed_field, value)
        }
    }

    fn end(self) -> Result<()> {
        self.finish()
    }
}
