//! Finds fields of JSON keys and values, in one pass and without building a tree.

use std::fmt;

use milena::ConsumerRecord;
use serde::de::{
    Deserialize as _, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

/// A record, with its key and its value in the form that is searched.
#[derive(Clone, Copy)]
pub(super) struct Content<'a> {
    pub(super) record: &'a ConsumerRecord,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
}

impl<'a> Content<'a> {
    pub(super) fn of(record: &'a ConsumerRecord) -> Self {
        Self { record, key: record.key.as_deref(), value: record.value.as_deref() }
    }

    /// Calls `found` with the unchanged text of each field at `path`. Arrays and duplicate keys can
    /// give several.
    ///
    /// `key.id` is the field `id` of the key, if the key has it. `.key.id` is always in the value.
    pub(super) fn visit_fields(self, path: FieldPath<'_>, found: &mut dyn FnMut(&'a str)) {
        let mut is_in_key = false;
        if let Some(rest) = path.after("key").filter(|rest| !rest.text.is_empty()) {
            visit_json(self.key.unwrap_or_default(), rest, &mut |json| {
                is_in_key = true;
                found(json);
            });
        }

        if !is_in_key {
            let path = FieldPath { text: path.text.trim_start_matches('.'), ..path };
            visit_json(self.value.unwrap_or_default(), path, found);
        }
    }
}

/// The names that lead to a field, such as `a.b`.
#[derive(Clone, Copy)]
pub(super) struct FieldPath<'a> {
    pub(super) text: &'a str,
    /// Only for ASCII letters.
    pub(super) ignores_case: bool,
}

impl FieldPath<'_> {
    /// Returns the rest of the path, if the path starts with `name`.
    fn after(self, name: &str) -> Option<Self> {
        let (first, rest) = self.text.split_at_checked(name.len())?;
        let is_same = first == name || (self.ignores_case && first.eq_ignore_ascii_case(name));
        let text = if rest.is_empty() { rest } else { rest.strip_prefix('.')? };
        is_same.then_some(Self { text, ..self })
    }
}

fn visit_json<'de>(json: &'de [u8], path: FieldPath<'_>, found: &mut dyn FnMut(&'de str)) {
    // The schema registry's format has a zero and a schema id before the JSON.
    let json = if let [0, _, _, _, _, framed @ ..] = json { framed } else { json };
    if matches!(json.trim_ascii_start().first(), Some(b'{' | b'[')) {
        // Invalid JSON has no fields after its error.
        let _ = FieldFinder { path, found }
            .deserialize(&mut serde_json::Deserializer::from_slice(json));
    }
}

struct FieldFinder<'a, 'de> {
    path: FieldPath<'a>,
    found: &'a mut dyn FnMut(&'de str),
}

impl<'de> DeserializeSeed<'de> for FieldFinder<'_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if !self.path.text.is_empty() {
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
        while list
            .next_element_seed(FieldFinder { path: self.path, found: &mut *self.found })?
            .is_some()
        {}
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
struct PathAfterKey<'a>(FieldPath<'a>);

impl<'de, 'a> DeserializeSeed<'de> for PathAfterKey<'a> {
    type Value = Option<FieldPath<'a>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'a> Visitor<'_> for PathAfterKey<'a> {
    type Value = Option<FieldPath<'a>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
        Ok(self.0.after(key))
    }
}
