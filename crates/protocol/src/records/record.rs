use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::str::Utf8Error;

use bytes::Bytes;

use super::varint::{self, Cursor, Span};
use super::{BatchHeader, RecordsError, TimestampType};

/// A decoded record. Key, value and headers are slices of the batch, and keep it in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since the epoch: the timestamp of the record, or with LogAppendTime the maximum
    /// timestamp of the batch.
    pub timestamp: i64,
    /// The key. It can be null.
    pub key: Option<Bytes>,
    /// The value. It can be null (a tombstone).
    pub value: Option<Bytes>,
    /// The headers in their original order.
    pub headers: Headers,
}

/// A record whose key, value and headers are borrowed from its batch.
#[derive(Debug, Clone, Copy)]
pub struct BorrowedRecord<'a> {
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since the Unix epoch; -1 when the record has none.
    pub timestamp: i64,
    /// The key. None if it is null.
    pub key: Option<&'a [u8]>,
    /// The value. None if it is null, which is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The encoded headers, without their count. They were checked before.
    headers: &'a [u8],
}

/// The records of one batch, decoded one by one.
///
/// The iteration ends after the first error. Bytes after the last record are an error too.
#[derive(Debug, Clone)]
pub struct Records {
    body: Bytes,
    at: usize,
    /// The number of records that were not read yet, by the header of the batch. It may be wrong,
    /// so it is not used for allocations.
    left: u32,
    /// Whether the last record or an error was returned.
    done: bool,
    base_offset: i64,
    base_timestamp: i64,
    log_append_time: Option<i64>,
}

/// The headers of a record, in order and with duplicates (KIP-82). They are decoded during the
/// iteration.
///
/// To build them, collect pairs of a key and a value, [`Header`]s, or the [`RecordHeader`]s of
/// another record.
#[derive(Clone, Default)]
pub struct Headers {
    /// The encoded headers. They were checked before, so decoding them cannot fail.
    bytes: Bytes,
    count: usize,
}

/// One header of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordHeader {
    /// The key.
    pub key: HeaderKey,
    /// The value. It can be null.
    pub value: Option<Bytes>,
}

/// The key of a header. It should be UTF-8, but it can be any bytes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct HeaderKey(Bytes);

/// An iterator over [`Headers`].
#[derive(Debug, Clone)]
pub struct HeaderIter<'a> {
    headers: &'a Headers,
    at: usize,
    left: usize,
}

impl<'a> BorrowedRecord<'a> {
    /// Iterates over the keys and values of the headers, in order. A key should be UTF-8, but it
    /// can be any bytes.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let bytes = self.headers;
        let mut cursor = Cursor::new(self.headers, 0);
        std::iter::from_fn(move || {
            let (key, value) = read_header(&mut cursor).ok()?;
            Some((&bytes[key.start..key.end], value.map(|span| &bytes[span.start..span.end])))
        })
    }
}

impl Record {
    /// Borrows the key, the value and the headers.
    pub fn as_borrowed(&self) -> BorrowedRecord<'_> {
        let key = self.key.as_deref();
        let value = self.value.as_deref();
        BorrowedRecord {
            offset: self.offset,
            timestamp: self.timestamp,
            key,
            value,
            headers: self.headers.encoded(),
        }
    }

    /// The size of key, value and headers with their length fields and the header count.
    pub(super) fn payload_size(&self) -> usize {
        nullable_size(self.key.as_deref())
            + nullable_size(self.value.as_deref())
            + self.headers.size()
    }
}

impl Records {
    /// `body` has the decompressed records.
    pub(super) fn new(header: &BatchHeader, body: Bytes) -> Self {
        let log_append_time = (header.attributes.timestamp_type() == TimestampType::LogAppendTime)
            .then_some(header.max_timestamp);
        Self {
            body,
            at: 0,
            left: u32::try_from(header.record_count).unwrap_or(0),
            done: false,
            base_offset: header.base_offset,
            base_timestamp: header.base_timestamp,
            log_append_time,
        }
    }

    /// Returns the next record if it is valid and has one of these offsets. Otherwise it stays for
    /// [`next`](Self::next).
    ///
    /// This is the fast path of consumers. It is inlined, because moving a record costs more than
    /// decoding it.
    #[inline(always)]
    pub fn next_within(&mut self, offsets: Range<i64>) -> Option<Record> {
        let fields = self.next_fields_within(offsets)?;
        Some(self.record_of(&fields))
    }

    /// Like [`next_within`](Self::next_within), without reference counts.
    #[inline(always)]
    pub fn borrow_next_within(&mut self, offsets: Range<i64>) -> Option<BorrowedRecord<'_>> {
        let fields = self.next_fields_within(offsets)?;
        let bytes = |span: Span| &self.body[span.start..span.end];
        Some(BorrowedRecord {
            offset: self.offset_of(&fields),
            timestamp: self.timestamp_of(&fields),
            key: fields.key.map(bytes),
            value: fields.value.map(bytes),
            headers: bytes(fields.headers),
        })
    }

    #[inline(always)]
    fn next_fields_within(&mut self, offsets: Range<i64>) -> Option<Fields> {
        if self.done || self.left == 0 {
            return None;
        }

        let mut cursor = Cursor::new(&self.body, self.at);
        let fields = Fields::read(&mut cursor).ok()?;
        if !offsets.contains(&self.offset_of(&fields)) {
            return None;
        }

        self.at = cursor.position();
        self.left -= 1;
        Some(fields)
    }

    fn read(&mut self) -> Result<Record, RecordsError> {
        let mut cursor = Cursor::new(&self.body, self.at);
        let fields = Fields::read(&mut cursor)?;
        self.at = cursor.position();
        Ok(self.record_of(&fields))
    }

    #[inline]
    fn offset_of(&self, fields: &Fields) -> i64 {
        self.base_offset.wrapping_add(i64::from(fields.offset_delta))
    }

    #[inline]
    fn timestamp_of(&self, fields: &Fields) -> i64 {
        self.log_append_time.unwrap_or(self.base_timestamp.wrapping_add(fields.timestamp_delta))
    }

    #[inline(always)]
    fn record_of(&self, fields: &Fields) -> Record {
        Record {
            offset: self.offset_of(fields),
            timestamp: self.timestamp_of(fields),
            key: fields.key.map(|span| self.slice(span)),
            value: fields.value.map(|span| self.slice(span)),
            headers: match fields.header_count {
                0 => Headers::default(),
                count => Headers { bytes: self.slice(fields.headers), count },
            },
        }
    }

    #[inline(always)]
    fn slice(&self, span: Span) -> Bytes {
        self.body.slice(span.start..span.end)
    }
}

impl Iterator for Records {
    type Item = Result<Record, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }

        if self.left == 0 {
            self.done = true;
            let has_trailing_bytes = self.at < self.body.len();
            return has_trailing_bytes.then_some(Err(RecordsError::malformed(
                "bytes after the last record of the batch",
            )));
        }

        self.left -= 1;
        let record = self.read();
        self.done = record.is_err();
        Some(record)
    }
}

impl std::iter::FusedIterator for Records {}

/// The parsed fields of a record. Spans are positions in the decompressed records.
pub(super) struct Fields {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<Span>,
    value: Option<Span>,
    header_count: usize,
    headers: Span,
}

impl Fields {
    #[inline(always)]
    pub(super) fn read(cursor: &mut Cursor<'_>) -> Result<Self, RecordsError> {
        let length = cursor.varint("the length of a record")?;
        let mut inside = cursor.split(length, "a record is longer than the batch")?;

        // The attributes of a record are unused.
        inside.u8("a record has no attributes")?;
        let timestamp_delta = inside.varlong("a record's timestamp delta")?;
        let offset_delta = inside.varint("a record's offset delta")?;
        let key = inside.nullable("a record's key")?;
        let value = inside.nullable("a record's value")?;

        // The headers are only checked here. They are decoded when the caller iterates over them.
        let header_count = inside.varint("a record's header count")?;
        let start = inside.position();
        for _ in 0..header_count {
            read_header(&mut inside)?;
        }
        let header_count = usize::try_from(header_count)
            .map_err(|_| RecordsError::malformed("a record's header count is negative"))?;

        if inside.remaining() > 0 {
            return Err(RecordsError::malformed("a record is shorter than its length"));
        }

        let headers = Span { start, end: inside.position() };
        Ok(Self { timestamp_delta, offset_delta, key, value, header_count, headers })
    }
}

#[inline(always)]
fn read_header(cursor: &mut Cursor<'_>) -> Result<(Span, Option<Span>), RecordsError> {
    let length = cursor.varint("a header key's length")?;
    let key = cursor.take(length, "a header's key")?;
    let value = cursor.nullable("a header's value")?;
    Ok((key, value))
}

impl Headers {
    /// `push` must append exactly one header to the buffer.
    fn encode<H>(headers: impl IntoIterator<Item = H>, push: impl Fn(&mut Vec<u8>, H)) -> Self {
        let mut buffer = Vec::new();
        let mut count = 0;
        for header in headers {
            push(&mut buffer, header);
            count += 1;
        }
        Self { bytes: buffer.into(), count }
    }

    /// The number of headers, including duplicates.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether there are no headers.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The encoded size of the headers and their count.
    pub(super) fn size(&self) -> usize {
        varint::size(self.count as i64) + self.bytes.len()
    }

    /// The encoded headers, without their count.
    pub(super) fn encoded(&self) -> &[u8] {
        &self.bytes
    }

    /// Their bytes on the wire, without their count.
    pub fn encoded_len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns these headers, followed by the given ones.
    #[must_use]
    pub fn with(&self, headers: &[Header<'_>]) -> Self {
        let mut bytes = self.bytes.to_vec();
        push_headers(&mut bytes, headers);
        Self { bytes: bytes.into(), count: self.count + headers.len() }
    }

    /// Iterates over the headers in order.
    pub fn iter(&self) -> HeaderIter<'_> {
        HeaderIter { headers: self, at: 0, left: self.count }
    }

    /// The last header with this key (`lastHeader` in Java).
    pub fn last(&self, key: &str) -> Option<RecordHeader> {
        self.iter().filter(|header| header.key.as_bytes() == key.as_bytes()).last()
    }
}

impl Iterator for HeaderIter<'_> {
    type Item = RecordHeader;

    fn next(&mut self) -> Option<RecordHeader> {
        self.left = self.left.checked_sub(1)?;

        let bytes = &self.headers.bytes;
        let mut cursor = Cursor::new(bytes, self.at);
        let (key, value) = read_header(&mut cursor).ok()?;
        self.at = cursor.position();

        Some(RecordHeader {
            key: HeaderKey(bytes.slice(key.start..key.end)),
            value: value.map(|span| bytes.slice(span.start..span.end)),
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for HeaderIter<'_> {}

impl<'a> IntoIterator for &'a Headers {
    type Item = RecordHeader;
    type IntoIter = HeaderIter<'a>;

    fn into_iter(self) -> HeaderIter<'a> {
        self.iter()
    }
}

impl<'a> FromIterator<Header<'a>> for Headers {
    fn from_iter<I: IntoIterator<Item = Header<'a>>>(headers: I) -> Self {
        Self::encode(headers, |buffer, header| {
            push_header(buffer, header.key.as_bytes(), header.value);
        })
    }
}

impl FromIterator<RecordHeader> for Headers {
    fn from_iter<I: IntoIterator<Item = RecordHeader>>(headers: I) -> Self {
        Self::encode(headers, |buffer, header| {
            push_header(buffer, header.key.as_bytes(), header.value.as_deref());
        })
    }
}

impl<K: AsRef<str>, V: AsRef<[u8]>> FromIterator<(K, V)> for Headers {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(headers: I) -> Self {
        Self::encode(headers, |buffer, (key, value)| {
            push_header(buffer, key.as_ref().as_bytes(), Some(value.as_ref()));
        })
    }
}

impl PartialEq for Headers {
    fn eq(&self, other: &Self) -> bool {
        // Equal headers can have different bytes, because any negative length means null.
        self.count == other.count && (self.bytes == other.bytes || self.iter().eq(other.iter()))
    }
}

impl Eq for Headers {}

impl fmt::Debug for Headers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl HeaderKey {
    /// The key as bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The key as text. Fails if it is not UTF-8.
    pub fn as_str(&self) -> Result<&str, Utf8Error> {
        std::str::from_utf8(&self.0)
    }

    /// The key as text, with U+FFFD for invalid bytes, as in Java.
    pub fn to_string_lossy(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.0)
    }
}

impl PartialEq<str> for HeaderKey {
    fn eq(&self, other: &str) -> bool {
        self.0 == other.as_bytes()
    }
}

impl PartialEq<&str> for HeaderKey {
    fn eq(&self, other: &&str) -> bool {
        self.0 == other.as_bytes()
    }
}

impl fmt::Display for HeaderKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_string_lossy())
    }
}

impl fmt::Debug for HeaderKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.to_string_lossy(), f)
    }
}

/// A header to be added to a record. The order of the headers and duplicate keys are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header<'a> {
    /// The key. It can be empty.
    pub key: &'a str,
    /// The value. It can be null.
    pub value: Option<&'a [u8]>,
}

impl<'a> Header<'a> {
    /// A header with this value.
    pub fn new<T: AsRef<[u8]> + ?Sized>(key: &'a str, value: &'a T) -> Self {
        Self { key, value: Some(value.as_ref()) }
    }

    /// A header without a value.
    pub const fn null(key: &'a str) -> Self {
        Self { key, value: None }
    }
}

/// Encodes headers, without their count.
#[inline]
pub(super) fn push_headers(buffer: &mut Vec<u8>, headers: &[Header<'_>]) {
    for header in headers {
        push_header(buffer, header.key.as_bytes(), header.value);
    }
}

#[inline]
fn push_header(buffer: &mut Vec<u8>, key: &[u8], value: Option<&[u8]>) {
    varint::push(buffer, key.len() as i64);
    buffer.extend_from_slice(key);
    varint::push(buffer, length_of(value));
    buffer.extend_from_slice(value.unwrap_or_default());
}

#[inline]
pub(super) fn nullable_size(bytes: Option<&[u8]>) -> usize {
    varint::size(length_of(bytes)) + bytes.map_or(0, <[u8]>::len)
}

#[inline]
pub(super) fn length_of(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}
