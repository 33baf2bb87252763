//! Recognises when serde copies data into a buffer of its own, instead of passing it to the Rust
//! type that will hold it.
//!
//! The decoder normally compares the name of a union's branch with the name of the Rust type. That
//! is impossible for an `untagged` enum, for the fields of a struct with `flatten`, and for the
//! content of an enum with `tag`. Serde first buffers their data, which loses the name of the
//! branch, and later gives it to any type whose fields fit. If the records `Failed` and `Paid` both
//! have only the field `id`, a failed payment would be read as `Paid`. So the decoder refuses to
//! put such an ambiguous record into serde's buffer.
//!
//! The buffer asks for its data with `deserialize_any`, exactly like `serde_json::Value`, which is
//! harmless and must keep working. Only the type of the visitor tells them apart. That type is
//! private to serde, and the user chooses the version of serde, so we cannot rely on its name.
//! Instead, we deserialize one sample type for each of those attributes, once in each process, and
//! note which visitor asks for the data. A build has only one version of serde, so the user's types
//! use the same visitor.
//!
//! If a future serde does not use the same visitor for all samples, we can no longer recognise the
//! buffer. Then every visitor counts as the buffer. Reading an ambiguous record into a
//! `serde_json::Value` becomes an error, but no record is read as the wrong type.

use std::any::type_name;
use std::cell::Cell;
use std::iter;
use std::sync::LazyLock;

use serde::de::value::{Error as SampleError, MapDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};

static BUFFER_VISITOR: LazyLock<BufferVisitor> =
    LazyLock::new(|| BufferVisitor::from_samples(&samples()));

/// Whether the visitor `V` may be the one that fills serde's buffer.
pub(super) fn may_buffer<V>() -> bool {
    BUFFER_VISITOR.may_be(type_name::<V>())
}

/// The visitor with which the serde of this build fills its buffer.
enum BufferVisitor {
    /// Its type name. A `TypeId` is not available, because a visitor need not be `'static`.
    Named(&'static str),
    Unknown,
}

impl BufferVisitor {
    fn from_samples(samples: &[Option<&'static str>]) -> Self {
        if let [Some(first), others @ ..] = samples
            && others.iter().all(|other| *other == Some(*first))
        {
            return Self::Named(first);
        }

        tracing::warn!(
            "cannot recognise how this version of serde buffers `untagged` and `flatten` types, \
             so an Avro record that also fits another branch of its union can be read only into a \
             struct or an enum with its name; please report this to Milena"
        );
        Self::Unknown
    }

    fn may_be(&self, visitor: &str) -> bool {
        match self {
            Self::Named(name) => *name == visitor,
            Self::Unknown => true,
        }
    }
}

/// Returns the visitor that asks for the data, for each attribute that makes serde buffer it.
fn samples() -> [Option<&'static str>; 4] {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Variant,
    }
    #[derive(Deserialize)]
    struct Flattened {
        #[serde(flatten)]
        _rest: (),
    }
    #[derive(Deserialize)]
    #[serde(tag = "tag")]
    enum InternallyTagged {
        Variant,
    }
    #[derive(Deserialize)]
    #[serde(tag = "tag", content = "content")]
    enum AdjacentlyTagged {
        Variant,
    }

    [
        visitor_of_value::<Untagged>(),
        visitor_of_field::<Flattened>(),
        visitor_of_field::<InternallyTagged>(),
        visitor_of_field::<AdjacentlyTagged>(),
    ]
}

/// Returns the visitor with which `T` reads a value.
fn visitor_of_value<T: DeserializeOwned>() -> Option<&'static str> {
    let visitor = Cell::new(None);
    T::deserialize(VisitorRecorder(&visitor)).err()?;
    visitor.get()
}

/// Returns the visitor with which `T` reads the first field of a record, which is named `content`.
fn visitor_of_field<T: DeserializeOwned>() -> Option<&'static str> {
    let visitor = Cell::new(None);
    let record =
        MapDeserializer::<_, SampleError>::new(iter::once(("content", VisitorRecorder(&visitor))));
    T::deserialize(record).err()?;
    visitor.get()
}

/// A deserializer without data. It notes the type name of the visitor that asks for data, and then
/// fails.
struct VisitorRecorder<'a>(&'a Cell<Option<&'static str>>);

impl<'de> Deserializer<'de> for VisitorRecorder<'_> {
    type Error = SampleError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, SampleError> {
        self.0.set(Some(type_name::<V>()));
        Err(SampleError::custom("a sample has no data"))
    }

    // The Avro decoder passes itself on in these two cases, so that the data goes to the next
    // visitor. We must note that one too.
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, SampleError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, SampleError> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, SampleError> for VisitorRecorder<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_of_this_serde_is_told_apart_from_a_json_value() {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Other {
            Variant,
        }
        assert!(BUFFER_VISITOR.may_be(visitor_of_value::<Other>().unwrap()));
        assert!(BUFFER_VISITOR.may_be(visitor_of_value::<Option<Other>>().unwrap()));
        assert!(!BUFFER_VISITOR.may_be(visitor_of_value::<serde_json::Value>().unwrap()));
    }

    #[test]
    fn buffer_is_recognised_under_any_name() {
        let buffer = BufferVisitor::from_samples(&[Some("serde::Renamed"); 4]);
        assert!(buffer.may_be("serde::Renamed"));
        assert!(!buffer.may_be("serde_json::ValueVisitor"));
    }

    #[test]
    fn every_visitor_counts_as_the_buffer_if_the_samples_disagree() {
        for odd_sample in [None, Some("serde::Buffer<Untagged>")] {
            for position in 0..4 {
                let mut samples = [Some("serde::Buffer"); 4];
                samples[position] = odd_sample;
                assert!(
                    BufferVisitor::from_samples(&samples).may_be("shop::AnyVisitor"),
                    "{samples:?}"
                );
            }
        }
        assert!(BufferVisitor::from_samples(&[None; 4]).may_be("shop::AnyVisitor"));
    }
}
