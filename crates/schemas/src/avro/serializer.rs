//! [`ValueWriter`]: writes serde types as Avro.

use serde::ser::{self, Serialize, Serializer};

use super::binary::{Input, write_bytes, write_count, write_long};
use super::json::Encoder;
use super::matching::{RustType, schema_fit};
use super::nodes::{Field, Kind, Node, Nodes, Type};
use crate::error::{Error, Result};

/// The type of the keys of a map.
static KEY: Node = Node {
    kind: Kind::String,
    logical: None,
    name: String::new(),
    simple_name: String::new(),
    aliases: Vec::new(),
};

/// The schema of the data, and that of the program. They differ with `use.latest.version`.
pub(super) struct Versions<'a> {
    pub(super) used: &'a Nodes,
    pub(super) own: &'a Nodes,
}

pub(super) struct ValueWriter<'a> {
    versions: &'a Versions<'a>,
    node: &'a Node,
    out: &'a mut Vec<u8>,
    /// The variant that contains the value. The branch is selected later, when the type of the value is known too.
    variant: Option<&'static str>,
}

impl<'a> ValueWriter<'a> {
    #[inline]
    pub(super) fn new(versions: &'a Versions<'a>, node: &'a Node, out: &'a mut Vec<u8>) -> Self {
        Self { versions, node, out, variant: None }
    }

    /// Returns the type to write. In a union, it selects the branch and writes its index.
    #[inline]
    fn select(&mut self, avro: Type, name: &'static str) -> Result<&'a Kind> {
        let has_choice = self.variant.is_some() || matches!(self.node.kind, Kind::Union(_));
        if has_choice
            && !self.enter(RustType { variant: self.variant, name: Some(name), avro: Some(avro) })?
        {
            return Err(self.mismatch(name));
        }
        Ok(&self.node.kind)
    }

    /// Returns whether the type, or one of its branches, matches.
    fn enter(&mut self, rust: RustType) -> Result<bool> {
        let Kind::Union(branches) = &self.node.kind else { return Ok(rust.write_fit(self.node).is_some()) };
        let Some((index, node)) = rust.find_branch(self.versions.used, branches)? else { return Ok(false) };
        write_count(index, self.out);
        self.node = node;
        Ok(true)
    }

    #[cold]
    fn mismatch(&self, name: &'static str) -> Error {
        let rust = RustType { variant: self.variant, name: Some(name), avro: None };
        let names = Vec::from_iter(self.versions.used.branches(self.node).map(|node| node.name.as_str()));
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
            Kind::Float if number as f32 as i128 == number => self.out.extend((number as f32).to_le_bytes()),
            Kind::Double if number as f64 as i128 == number => self.out.extend((number as f64).to_le_bytes()),
            _ => return Err(self.mismatch(name)),
        }
        Ok(())
    }

    /// The default of an enum replaces a symbol that a later version has removed. It must not hide a misspelled variant, so the
    /// program's own schema must have the symbol.
    fn write_symbol(mut self, name: &'static str, symbol: &str) -> Result<()> {
        let Kind::Enum { symbols, default } = self.select(Type::Enum, name)? else {
            return Err(self.mismatch(name));
        };
        let has_symbol = |own: &Node| match &own.kind {
            Kind::Enum { symbols, .. } => {
                schema_fit(own, self.node).is_some() && symbols.iter().any(|own| own == symbol)
            }
            _ => false,
        };
        let index = match symbols.iter().position(|known| known == symbol) {
            None if self.versions.own.all.iter().any(has_symbol) => {
                symbols.iter().position(|known| Some(known) == default.as_ref())
            }
            index => index,
        };
        let unknown = || Error::invalid_record(format_args!("the enum {} lacks `{symbol}`", self.node.name));
        write_count(index.ok_or_else(unknown)?, self.out);
        Ok(())
    }

    #[inline]
    fn begin(mut self, avro: Type, name: &'static str) -> Result<Members<'a>> {
        let (fields, item) = match (self.select(avro, name)?, avro) {
            (Kind::Record(fields), Type::Record | Type::Map) => (&fields[..], None),
            (Kind::Array(item), Type::Array) | (Kind::Map(item), Type::Map) => {
                (&[][..], Some(&self.versions.used[*item]))
            }
            _ => return Err(self.mismatch(name)),
        };
        Ok(Members {
            versions: self.versions,
            start: self.out.len(),
            out: self.out,
            fields,
            item,
            count: 0,
            keyed_field: 0,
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
        serialize_i8(i8) as Int, serialize_i16(i16) as Int, serialize_i32(i32) as Int, serialize_i64(i64) as Long,
        serialize_u8(u8) as Int, serialize_u16(u16) as Int, serialize_u32(u32) as Long, serialize_u64(u64) as Long,
    }

    fn serialize_bool(mut self, value: bool) -> Result<()> {
        let Kind::Boolean = self.select(Type::Boolean, "bool")? else { return Err(self.mismatch("bool")) };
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
        let Kind::Double = self.select(Type::Double, "f64")? else { return Err(self.mismatch("f64")) };
        self.out.extend(number.to_le_bytes());
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(mut self, text: &str) -> Result<()> {
        match self.select(Type::String, "str")? {
            // The text "1.50" is not the bytes of that decimal.
            Kind::String | Kind::Bytes if self.node.logical.is_none() => {
                write_bytes(text.as_bytes(), self.out);
            }
            _ => return Err(self.mismatch("str")),
        }
        Ok(())
    }

    fn serialize_bytes(mut self, bytes: &[u8]) -> Result<()> {
        match self.select(Type::Bytes, "bytes")? {
            // Java cannot read a decimal without bytes.
            Kind::Bytes if !bytes.is_empty() || self.node.logical.is_none() => write_bytes(bytes, self.out),
            Kind::String if str::from_utf8(bytes).is_ok() => write_bytes(bytes, self.out),
            Kind::Fixed(size) if *size == bytes.len() => self.out.extend(bytes),
            _ => return Err(self.mismatch("bytes").context(format_args!("{} bytes", bytes.len()))),
        }
        Ok(())
    }

    fn serialize_none(mut self) -> Result<()> {
        let Kind::Null = self.select(Type::Null, "None")? else { return Err(self.mismatch("None")) };
        Ok(())
    }

    /// A union of null and one other type leaves no choice, so a struct in it needs no particular name.
    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> Result<()> {
        let nodes = self.versions.used;
        if let Kind::Union(branches) = &self.node.kind
            && branches.len() == 2
            && let Some(null) = branches.iter().position(|id| matches!(nodes[*id].kind, Kind::Null))
        {
            write_count(1 - null, self.out);
            self.node = &nodes[branches[1 - null]];
        }
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<()> {
        self.serialize_none()
    }

    fn serialize_unit_struct(self, name: Name) -> Result<()> {
        self.begin(Type::Record, name)?.finish()
    }

    /// A unit variant is a symbol, unless it has the name of null or of a record, and the schema has no enum for its type.
    fn serialize_unit_variant(mut self, name: Name, _: u32, variant: Name) -> Result<()> {
        let as_enum = RustType { variant: self.variant, name: Some(name), avro: Some(Type::Enum) };
        let is_its_enum = |node: &Node| node.type_of() == Type::Enum && as_enum.write_fit(node).is_some();
        if self.node.type_of() == Type::Enum || self.versions.used.branches(self.node).any(is_its_enum) {
            return self.write_symbol(name, variant);
        }
        self.variant = Some(variant);
        if !self.enter(RustType { variant: self.variant, ..RustType::default() })? {
            return Err(self.mismatch(name));
        }
        if self.node.type_of() == Type::Null { Ok(()) } else { self.serialize_unit_struct(variant) }
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result<()> {
        if !self.versions.used.branches(self.node).any(|node| node.is_newtype(name)) {
            return value.serialize(self);
        }
        let mut record = self.begin(Type::Record, name)?;
        record.write_next(value)?;
        record.finish()
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result<()> {
        value.serialize(Self { variant: Some(variant), ..self })
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Members<'a>> {
        self.begin(Type::Array, "sequence")
    }

    fn serialize_tuple(self, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Record, "tuple")
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Record, name)
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Result<Members<'a>> {
        Self { variant: Some(variant), ..self }.begin(Type::Record, variant)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Members<'a>> {
        self.begin(Type::Map, "map")
    }

    #[inline]
    fn serialize_struct(self, name: Name, _: usize) -> Result<Members<'a>> {
        self.begin(Type::Record, name)
    }

    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Result<Members<'a>> {
        Self { variant: Some(variant), ..self }.begin(Type::Record, variant)
    }

    /// Types such as `Uuid` choose between text and bytes with this.
    fn is_human_readable(&self) -> bool {
        self.versions.used.branches(self.node).any(|node| node.type_of() == Type::String)
    }
}

/// Writes the fields of a record, or the items of an array or a map.
///
/// A struct can have its fields in another order than the schema. From the first field that comes too early, the fields are parked at
/// the end of the output, each after its index and its length, and `finish` puts them in order. That needs no second buffer.
pub(super) struct Members<'a> {
    versions: &'a Versions<'a>,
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
        let (field, start) = (self.fields.get(index).ok_or_else(too_many_fields)?, self.out.len());
        let writer = ValueWriter::new(self.versions, &self.versions.used[field.node], self.out);
        value.serialize(writer).map_err(|error| error.in_field(&field.name))?;
        if index == self.count && start == self.start {
            (self.count, self.start) = (index + 1, self.out.len());
        } else {
            insert_counts(&[index, self.out.len() - start], start, self.out);
        }
        Ok(())
    }

    fn write_next<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let Some(item) = self.item else { return self.write_field(self.count, value) };
        self.count += 1;
        value
            .serialize(ValueWriter::new(self.versions, item, self.out))
            .map_err(|error| error.in_item(self.count - 1))
    }

    #[inline]
    fn finish(self) -> Result<()> {
        if self.item.is_some() {
            insert_counts(&[self.count], self.start, self.out);
            self.out.extend((self.count > 0).then_some(0));
        } else if self.count < self.fields.len() || self.start < self.out.len() {
            return self.write_remaining_fields();
        }
        Ok(())
    }

    /// Each remaining field is a parked one, or gets its default.
    fn write_remaining_fields(self) -> Result<()> {
        let (nodes, end, mut used_bytes) = (self.versions.used, self.out.len(), 0);
        'fields: for (index, field) in self.fields.iter().enumerate().skip(self.count) {
            let mut parked = Input::new(&self.out[self.start..end], false);
            while let left @ 1.. = parked.rest.len() {
                let (parked_index, length) = (parked.choice(self.fields)?.0, parked.bytes()?.len());
                if parked_index == index {
                    let field_end = end - parked.rest.len();
                    used_bytes += left - parked.rest.len();
                    self.out.extend_from_within(field_end - length..field_end);
                    continue 'fields;
                }
            }
            Encoder::new(nodes, 0, self.out)
                .encode_missing(field, self.out)
                .map_err(|error| error.in_field(&field.name))?;
        }
        self.out.drain(self.start..end);
        if used_bytes == end - self.start { Ok(()) } else { Err(too_many_fields()) }
    }
}

fn too_many_fields() -> Error {
    Error::invalid_record("the Rust type has more fields than the record, or two values for one field")
}

fn insert_counts(counts: &[usize], at: usize, out: &mut Vec<u8>) {
    let length = out.len() - at;
    for count in counts {
        write_count(*count, out);
    }
    out[at..].rotate_left(length);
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
        key.serialize(ValueWriter::new(self.versions, &KEY, self.out))
            .map_err(|_| Error::invalid_record("the keys of a map must be strings"))?;
        if self.item.is_none() {
            self.keyed_field = self.find_field(Input::new(&self.out[start..], false).string()?)?;
            self.out.truncate(start);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        if self.item.is_some() { self.write_next(value) } else { self.write_field(self.keyed_field, value) }
    }

    fn end(self) -> Result<()> {
        self.finish()
    }
}
