//! The headers of a record.

use std::ops::Range;

use super::{FromBytes, ToBytes};

/// One header.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Header<'a, V> {
    /// The key. It may occur several times in a record.
    pub key: &'a str,
    /// The value. None if it is null.
    pub value: Option<V>,
}

fn view<'a, V: FromBytes + ?Sized>(
    Header { key, value }: Header<'a, &'a [u8]>,
) -> Result<Header<'a, &'a V>, V::Error> {
    value.map(V::from_bytes).transpose().map(|value| Header { key, value })
}

/// Headers in order.
pub trait Headers {
    /// Returns the number of headers.
    fn count(&self) -> usize;

    /// Returns the header at an index, if there is one.
    fn try_get(&self, index: usize) -> Option<Header<'_, &[u8]>>;

    /// Like [`try_get`](Self::try_get), and converts the value.
    fn try_get_as<V: FromBytes + ?Sized>(
        &self,
        index: usize,
    ) -> Option<Result<Header<'_, &V>, V::Error>> {
        self.try_get(index).map(view)
    }

    /// Returns the header at an index. Panics if there is none.
    fn get(&self, index: usize) -> Header<'_, &[u8]> {
        self.try_get(index).expect("the index must be less than the number of headers")
    }

    /// Like [`get`](Self::get), and converts the value.
    fn get_as<V: FromBytes + ?Sized>(&self, index: usize) -> Result<Header<'_, &V>, V::Error> {
        view(self.get(index))
    }

    /// Iterates over the headers.
    fn iter(&self) -> HeadersIter<'_, Self>
    where
        Self: Sized,
    {
        HeadersIter { headers: self, indexes: 0..self.count() }
    }
}

/// Iterates over [`Headers`].
pub struct HeadersIter<'a, H> {
    headers: &'a H,
    indexes: Range<usize>,
}

impl<'a, H: Headers> Iterator for HeadersIter<'a, H> {
    type Item = Header<'a, &'a [u8]>;

    fn next(&mut self) -> Option<Self::Item> {
        self.headers.try_get(self.indexes.next()?)
    }
}

/// The headers of a [`BorrowedMessage`](super::BorrowedMessage).
#[derive(Debug, Default)]
pub struct BorrowedHeaders {
    keys: String,
    values: Vec<u8>,
    /// Where each header is in `keys` and `values`.
    spans: Vec<(Range<usize>, Option<Range<usize>>)>,
}

impl BorrowedHeaders {
    /// Copies the headers.
    pub fn detach(&self) -> OwnedHeaders {
        OwnedHeaders(Box::new(Self {
            keys: self.keys.clone(),
            values: self.values.clone(),
            spans: self.spans.clone(),
        }))
    }
}

impl Headers for BorrowedHeaders {
    fn count(&self) -> usize {
        self.spans.len()
    }

    fn try_get(&self, index: usize) -> Option<Header<'_, &[u8]>> {
        let (key, value) = self.spans.get(index)?.clone();
        Some(Header { key: &self.keys[key], value: value.map(|value| &self.values[value]) })
    }
}

/// Headers that own their bytes.
#[derive(Debug, Default)]
pub struct OwnedHeaders(Box<BorrowedHeaders>);

impl OwnedHeaders {
    /// Creates an empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty list with room for this many headers.
    pub fn new_with_capacity(capacity: usize) -> Self {
        Self(Box::new(BorrowedHeaders {
            spans: Vec::with_capacity(capacity),
            ..Default::default()
        }))
    }

    /// Adds a header at the end.
    pub fn insert<V: ToBytes + ?Sized>(mut self, header: Header<'_, &V>) -> Self {
        let BorrowedHeaders { keys, values, spans } = &mut *self.0;
        let key_at = keys.len();
        let value_at = values.len();

        keys.push_str(header.key);
        values.extend_from_slice(header.value.map_or(&[], V::to_bytes));
        spans.push((key_at..keys.len(), header.value.map(|_| value_at..values.len())));
        self
    }

    /// Borrows the headers.
    pub fn as_borrowed(&self) -> &BorrowedHeaders {
        &self.0
    }

    pub(crate) fn size(&self) -> usize {
        self.0.keys.len() + self.0.values.len()
    }

    pub(super) fn decode(headers: &milena::record::Headers) -> Self {
        headers.iter().fold(Self::new_with_capacity(headers.len()), |all, header| {
            all.insert(Header {
                key: &header.key.to_string_lossy(),
                value: header.value.as_deref(),
            })
        })
    }
}

impl Clone for OwnedHeaders {
    fn clone(&self) -> Self {
        self.0.detach()
    }
}

impl Headers for OwnedHeaders {
    fn count(&self) -> usize {
        self.0.count()
    }

    fn try_get(&self, index: usize) -> Option<Header<'_, &[u8]>> {
        self.0.try_get(index)
    }
}
