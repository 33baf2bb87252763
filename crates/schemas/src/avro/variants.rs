//! Finds out what the variants of a Rust enum contain.
//!
//! To read the branch `long` into `enum Payment { Cash(i64), Card(String) }`, the decoder must know
//! that `Cash` contains an integer. But serde lists only the names of the variants, and reveals the
//! content of one only after it was selected, which uses up the visitor. So when the decoder meets
//! a new enum, it selects a variant, notes which type the variant asks for, and starts the record
//! again. That happens once for each variant and thread. All later records find the result in a
//! table.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, VariantAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::matching::RustType;
use super::nodes::Type;
use crate::error::{Error, Result};

thread_local! {
    /// The enums that this thread has probed.
    static ENUMS: RefCell<BTreeMap<EnumKey, Rc<RustEnum>>> =
        const { RefCell::new(BTreeMap::new()) };
    static PROBES: Cell<usize> = const { Cell::new(0) };
}

/// Identifies a Rust enum. The address of its list of variant names is not enough, because all
/// instances of a generic enum share that list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct EnumKey {
    names_address: usize,
    type_name: &'static str,
}

#[derive(Clone, Default)]
pub(super) struct RustEnum {
    pub(super) variants: Vec<RustType>,
    /// Whether a variant has `#[serde(other)]`. `None` until the last probe.
    pub(super) has_catch_all: Option<bool>,
}

/// Repeats `read` until it completes without finding an unknown variant.
#[inline]
pub(super) fn with_probes<T>(read: impl Fn() -> Result<T>) -> Result<T> {
    loop {
        let probes = PROBES.get();
        let result = read();
        if PROBES.get() == probes {
            return result;
        }
    }
}

/// Returns the enum and the unused visitor, or else probes one more variant and fails, so that
/// [`with_probes`] starts again.
pub(super) fn inspect<'de, V: Visitor<'de>>(
    names: &'static [&'static str],
    visitor: V,
) -> Result<(Rc<RustEnum>, V)> {
    let key = EnumKey { names_address: names.as_ptr().addr(), type_name: type_name::<V::Value>() };
    let mut known = ENUMS.with_borrow(|enums| enums.get(&key).cloned()).unwrap_or_default();
    if known.has_catch_all.is_some() {
        return Ok((known, visitor));
    }

    let mut found =
        RustType { variant: names.get(known.variants.len()).copied(), ..RustType::default() };
    let is_accepted = visitor.visit_enum(Probe(&mut found)).is_ok();
    match found.variant {
        Some(_) => Rc::make_mut(&mut known).variants.push(found),
        None => Rc::make_mut(&mut known).has_catch_all = Some(is_accepted),
    }

    ENUMS.with_borrow_mut(|enums| enums.insert(key, known));
    PROBES.set(PROBES.get() + 1);
    Err(probed())
}

fn probed() -> Error {
    Error::invalid_record("the Rust enum is being inspected")
}

struct Probe<'a>(&'a mut RustType);

impl Probe<'_> {
    fn note<T>(self, avro: Type, name: Option<&'static str>) -> Result<T> {
        self.0.avro = Some(avro);
        self.0.name = name;
        Err(probed())
    }
}

impl<'de> EnumAccess<'de> for Probe<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        let name = self.0.variant.unwrap_or("no such variant");
        let variant = seed.deserialize(StrDeserializer::<Error>::new(name))?;
        Ok((variant, self))
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value> {
        self.note(Type::Record, None)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], _: V) -> Result<V::Value> {
        self.note(Type::Record, None)
    }
}

macro_rules! note_types {
    ($($avro:ident: $($method:ident)*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
            self.note(Type::$avro, None)
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    // No branch is a union, so a variant that takes anything matches only by its name.
    note_types! {
        Union: deserialize_any;
        Null: deserialize_unit;
        Boolean: deserialize_bool;
        Int: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_u8 deserialize_u16;
        Long: deserialize_i64 deserialize_u32 deserialize_u64;
        Float: deserialize_f32;
        Double: deserialize_f64;
        String: deserialize_char deserialize_str deserialize_string;
        Bytes: deserialize_bytes deserialize_byte_buf;
        Array: deserialize_seq;
        Map: deserialize_map;
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &[&str],
        _: V,
    ) -> Result<V::Value> {
        self.note(Type::Record, Some(name))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value> {
        self.note(Type::Array, None)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: usize,
        _: V,
    ) -> Result<V::Value> {
        self.note(Type::Record, Some(name))
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: V,
    ) -> Result<V::Value> {
        self.note(Type::Record, Some(name))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &[&str],
        _: V,
    ) -> Result<V::Value> {
        self.note(Type::Enum, Some(name))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! { i128 u128 option identifier ignored_any }
}
