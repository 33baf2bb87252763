//! Finds fields of JSON values, in one pass and without building a tree.

use std::fmt;

use serde::de::{Deserialize as _, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// Calls `found` with the unchanged text of each field at `path`, such as `a.b`. Arrays and duplicate keys can give several.
pub(super) fn visit_fields<'de>(json: &'de [u8], path: &str, found: &mut dyn FnMut(&'de str)) {
    // The schema registry's format has a zero and a schema id before the JSON.
    let json = if let [0, _, _, _, _, framed @ ..] = json { framed } else { json };
    if matches!(json.trim_ascii_start().first(), Some(b'{' | b'[')) {
        // Invalid JSON has no fields after its error.
        let _ = FieldFinder { path, found }.deserialize(&mut serde_json::Deserializer::from_slice(json));
    }
}

struct FieldFinder<'a, 'de> {
    path: &'a str,
    found: &'a mut dyn FnMut(&'de str),
}

impl<'de> DeserializeSeed<'de> for FieldFinder<'_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if !self.path.is_empty() {
            return deserializer.deserialize_any(self);
        }
        (self.found)(<&RawValue>::deserialize(deserializer)?.get());
        Ok(())
    }
}

macro_rules! skip_scalars {
    ($($method:ident($($value:ty)?)),*) => {
        $(fn $method<E>(self $(, _: $value)?) -> Result<(), E> {
            Ok(())
        })*
    };
}

impl<'de> Visitor<'de> for FieldFinder<'_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(rest) = map.next_key_seed(PathAfterKey(self.path))? {
            match rest {
                Some(path) => map.next_value_seed(FieldFinder { path, found: &mut *self.found })?,
                None => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(FieldFinder { path: self.path, found: &mut *self.found })?.is_some() {}
        Ok(())
    }

    skip_scalars!(
        visit_unit(),
        visit_bool(bool),
        visit_i64(i64),
        visit_u64(u64),
        visit_f64(f64),
        visit_str(&str)
    );
}

/// Reads a key. Returns the rest of the path, if the path starts with the key.
struct PathAfterKey<'a>(&'a str);

impl<'de, 'a> DeserializeSeed<'de> for PathAfterKey<'a> {
    type Value = Option<&'a str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'a> Visitor<'_> for PathAfterKey<'a> {
    type Value = Option<&'a str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
        Ok(self
            .0
            .strip_prefix(key)
            .and_then(|rest| if rest.is_empty() { Some(rest) } else { rest.strip_prefix('.') }))
    }
}
