use super::header::checksum;
use super::record::{Header, length_of, nullable_size, push_headers};
use super::{
    Attributes, BATCH_HEADER_LEN, BatchHeader, Compression, Headers, LOG_OVERHEAD, MAGIC,
    NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP,
    Record, RecordsError, compression, varint,
};

/// Maximum size of a batch: its length field has 32 bits.
const MAX_BATCH: usize = i32::MAX as usize;

/// Space for the fields before the key, and the length of the value: length 5, attributes 1,
/// timestamp delta 10, offset delta 5, key length 5, value length 5.
const FIXED: usize = 32;

/// An open batch. Its buffer has 61 bytes of space for the header, and then the encoded records.
///
/// `append` encodes a record directly into the buffer. It copies the data once, and allocates only
/// if the buffer is full. The producer id, epoch and sequence are needed only for
/// [`seal`](Self::seal).
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    /// Always has at least the space for the header.
    buffer: Vec<u8>,
    summary: RecordsSummary,
}

/// The fields of the header that depend on the records.
#[derive(Debug, Clone, Copy)]
struct RecordsSummary {
    record_count: u32,
    /// The timestamp of the first record.
    base_timestamp: i64,
    max_timestamp: i64,
}

/// The fields of a batch that are known only when it is drained, such as its sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// The id of an idempotent producer, or −1.
    pub producer_id: i64,
    /// The epoch of an idempotent producer, or −1.
    pub producer_epoch: i16,
    /// The sequence number of the first record, or −1.
    pub base_sequence: i32,
    /// Whether the batch is part of a transaction.
    pub transactional: bool,
    /// Whether this is a control batch. Only brokers write them.
    pub control: bool,
    /// The leader sets it. Producers use −1.
    pub partition_leader_epoch: i32,
    /// The leader sets it. Producers use 0.
    pub base_offset: i64,
}

/// The final records of a batch, compressed or not. Only the header is missing.
#[derive(Debug, Clone)]
pub struct CompressedBatch {
    buffer: Vec<u8>,
    compression: Compression,
    summary: RecordsSummary,
}

impl BatchBuilder {
    /// Creates an empty batch. Clears `buffer` and reuses its memory.
    pub fn new(mut buffer: Vec<u8>) -> Self {
        open_gap(&mut buffer);
        let summary = RecordsSummary {
            record_count: 0,
            base_timestamp: NO_TIMESTAMP,
            max_timestamp: NO_TIMESTAMP,
        };
        Self { buffer, summary }
    }

    /// The exact number of bytes that [`append`](Self::append) would add for this record.
    pub fn record_size(
        &self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> usize {
        let body = self.body_size(timestamp, payload_size(key, value, headers));
        varint::size(body as i64) + body
    }

    /// Appends a record. Returns its index in the batch.
    ///
    /// `timestamp` is in milliseconds since the epoch. −1 means none. The timestamp of the first
    /// record is the base timestamp.
    ///
    /// # Panics
    /// If the batch would have more than `i32::MAX` bytes, which its length field does not allow.
    /// Callers reject larger records before, with `max.request.size`.
    #[inline]
    pub fn append(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> u32 {
        let index = self.open_record(timestamp, key, value, headers_size(headers));
        if headers.is_empty() {
            // The header count: 0 as a varint.
            self.buffer.push(0);
            return index;
        }

        varint::push(&mut self.buffer, headers.len() as i64);
        push_headers(&mut self.buffer, headers);
        index
    }

    /// Like [`append`](Self::append), but also forwards the headers of a consumed record, which
    /// come before the other headers.
    ///
    /// # Panics
    /// Like [`append`](Self::append).
    pub fn append_forwarding(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        forwarded: &Headers,
        headers: &[Header<'_>],
    ) -> u32 {
        let count = (forwarded.len() + headers.len()) as i64;
        let own: usize = headers.iter().map(header_size).sum();
        let size = varint::size(count) + forwarded.encoded().len() + own;

        let index = self.open_record(timestamp, key, value, size);
        varint::push(&mut self.buffer, count);
        self.buffer.extend_from_slice(forwarded.encoded());
        push_headers(&mut self.buffer, headers);
        index
    }

    /// Appends a record from another batch. Copies the encoded headers, even if their keys are not
    /// UTF-8. The record gets a new offset.
    ///
    /// # Panics
    /// See [`append`](Self::append).
    pub fn append_record(&mut self, record: &Record) -> u32 {
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        let index = self.open_record(record.timestamp, key, value, record.headers.size());
        varint::push(&mut self.buffer, record.headers.len() as i64);
        self.buffer.extend_from_slice(record.headers.encoded());
        index
    }

    /// The exact number of bytes that [`append_record`](Self::append_record) would add for this
    /// record.
    pub fn size_of(&self, record: &Record) -> usize {
        let body = self.body_size(record.timestamp, record.payload_size());
        varint::size(body as i64) + body
    }

    /// The current size of the batch in bytes, with its header.
    #[inline]
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// The size in bytes, with the header, that the batch can reach before its buffer must grow.
    pub fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Grows the buffer for a batch of `bytes`, with the header, but not more than that. Appends up
    /// to this size do not allocate.
    pub fn reserve_to(&mut self, bytes: usize) {
        self.buffer.reserve_exact((bytes + FIXED).saturating_sub(self.buffer.len()));
    }

    /// Moves the batch to another buffer, which is cleared first. Returns the old buffer.
    pub fn move_to(&mut self, mut buffer: Vec<u8>) -> Vec<u8> {
        buffer.clear();
        buffer.extend_from_slice(&self.buffer);
        std::mem::replace(&mut self.buffer, buffer)
    }

    /// Frees the memory that a batch of `bytes`, with its header, does not need.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.buffer.shrink_to(bytes + FIXED);
    }

    /// Whether the batch has no records.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.summary.record_count == 0
    }

    /// The number of records.
    #[inline]
    pub fn record_count(&self) -> u32 {
        self.summary.record_count
    }

    /// The timestamp of the first record. −1 without records.
    pub fn base_timestamp(&self) -> i64 {
        self.summary.base_timestamp
    }

    /// The maximum timestamp. −1 without records.
    pub fn max_timestamp(&self) -> i64 {
        self.summary.max_timestamp
    }

    /// The encoded records, without the header.
    pub fn body(&self) -> &[u8] {
        self.buffer.get(BATCH_HEADER_LEN..).unwrap_or_default()
    }

    /// The buffer, to be reused.
    pub fn into_buffer(self) -> Vec<u8> {
        self.buffer
    }

    /// Writes the header and the CRC-32C. Returns the complete uncompressed batch in the same
    /// buffer.
    pub fn seal(self, seal: Seal) -> Vec<u8> {
        self.uncompressed().seal(seal)
    }

    /// The batch without compression, to be sealed later.
    pub fn uncompressed(self) -> CompressedBatch {
        CompressedBatch {
            buffer: self.buffer,
            compression: Compression::None,
            summary: self.summary,
        }
    }

    /// Compresses the records into `out`. Clears `out` and reuses its memory.
    ///
    /// The result depends only on the records, the codec and the level. The builder does not
    /// change. The result is compressed even if it is larger than the input, as in Kafka. `level`
    /// must be in [`Compression::levels`]. `None` is the default of the codec.
    ///
    /// # Errors
    /// [`RecordsError::Level`] if the codec does not have this level.
    pub fn compress(
        &self,
        codec: Compression,
        level: Option<i32>,
        mut out: Vec<u8>,
    ) -> Result<CompressedBatch, RecordsError> {
        open_gap(&mut out);
        compression::compress(codec, level, self.body(), &mut out)?;
        Ok(CompressedBatch { buffer: out, compression: codec, summary: self.summary })
    }

    /// Encodes a record without its headers, and reserves `headers` bytes for the headers and their
    /// count. Returns the index of the record.
    #[inline]
    fn open_record(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: usize,
    ) -> u32 {
        let index = self.summary.record_count;
        if index == 0 {
            self.summary.base_timestamp = timestamp;
        }

        let delta = timestamp.wrapping_sub(self.summary.base_timestamp);
        let body = self.body_size(timestamp, nullable_size(key) + nullable_size(value) + headers);
        assert!(self.buffer.len() + body < MAX_BATCH, "a batch holds at most i32::MAX bytes");
        self.buffer.reserve(body + FIXED);

        let key_length = length_of(key);
        let value_length = length_of(value);
        let key = key.unwrap_or_default();

        // Without a key, the length of the value follows at once, so one write covers both lengths.
        write_short::<FIXED>(&mut self.buffer, |room| {
            // The byte after the length has the attributes, which are unused.
            let at = varint::put(room, 0, body as i64) + 1;
            let at = varint::put(room, at, delta);
            let at = varint::put(room, at, i64::from(index));
            let at = varint::put(room, at, key_length);
            if key.is_empty() { varint::put(room, at, value_length) } else { at }
        });
        if !key.is_empty() {
            self.buffer.extend_from_slice(key);
            write_short::<8>(&mut self.buffer, |room| varint::put(room, 0, value_length));
        }
        self.buffer.extend_from_slice(value.unwrap_or_default());

        self.summary.max_timestamp = self.summary.max_timestamp.max(timestamp);
        self.summary.record_count = index + 1;
        index
    }

    /// The size of a record without its length field.
    #[inline]
    fn body_size(&self, timestamp: i64, payload: usize) -> usize {
        let index = i64::from(self.summary.record_count);
        1 + varint::size(self.timestamp_delta(timestamp)) + varint::size(index) + payload
    }

    #[inline]
    fn timestamp_delta(&self, timestamp: i64) -> i64 {
        if self.is_empty() { 0 } else { timestamp.wrapping_sub(self.summary.base_timestamp) }
    }
}

impl CompressedBatch {
    /// Writes the header and the CRC-32C. Returns the complete batch in the same buffer.
    pub fn seal(self, seal: Seal) -> Vec<u8> {
        let Self { mut buffer, compression, summary } = self;
        let header = BatchHeader {
            base_offset: seal.base_offset,
            batch_length: (buffer.len() - LOG_OVERHEAD) as i32,
            partition_leader_epoch: seal.partition_leader_epoch,
            magic: MAGIC,
            crc: 0,
            attributes: Attributes::default()
                .with_compression(compression)
                .with_transactional(seal.transactional)
                .with_control(seal.control),
            last_offset_delta: summary.record_count.saturating_sub(1).cast_signed(),
            base_timestamp: summary.base_timestamp,
            max_timestamp: summary.max_timestamp,
            producer_id: seal.producer_id,
            producer_epoch: seal.producer_epoch,
            base_sequence: seal.base_sequence,
            record_count: summary.record_count.cast_signed(),
        };

        write_header(&mut buffer, header);
        buffer
    }

    /// Frees the unused memory of the buffer: codecs need space for the worst case.
    pub fn shrink_to_fit(&mut self) {
        self.buffer.shrink_to_fit();
    }

    /// The codec of the records.
    pub fn compression(&self) -> Compression {
        self.compression
    }

    /// The size of the batch in bytes, with its header.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Whether the batch has no records.
    pub fn is_empty(&self) -> bool {
        self.summary.record_count == 0
    }

    /// The number of records.
    pub fn record_count(&self) -> u32 {
        self.summary.record_count
    }

    /// The maximum timestamp. −1 without records.
    pub fn max_timestamp(&self) -> i64 {
        self.summary.max_timestamp
    }

    /// The records, without the header.
    pub fn body(&self) -> &[u8] {
        self.buffer.get(BATCH_HEADER_LEN..).unwrap_or_default()
    }

    /// The buffer, to be reused.
    pub fn into_buffer(self) -> Vec<u8> {
        self.buffer
    }
}

impl Default for Seal {
    /// A batch of a producer that is not idempotent.
    fn default() -> Self {
        Self {
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            transactional: false,
            control: false,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            base_offset: 0,
        }
    }
}

/// A copy of the batch in `out` with another producer id, epoch and sequence, and a new CRC. It is
/// needed after an epoch bump, for a batch that no broker has stored. Clears `out` and reuses its
/// memory.
///
/// # Errors
/// [`RecordsError`] if `batch` is not exactly one batch.
pub fn reseal(
    batch: &[u8],
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    mut out: Vec<u8>,
) -> Result<Vec<u8>, RecordsError> {
    let header = BatchHeader::parse(batch)?;
    if header.size_in_bytes() > batch.len() {
        return Err(RecordsError::Truncated {
            needed: header.size_in_bytes(),
            available: batch.len(),
        });
    }
    if header.size_in_bytes() < batch.len() {
        return Err(RecordsError::malformed("bytes after the batch"));
    }

    out.clear();
    out.extend_from_slice(batch);
    write_header(&mut out, BatchHeader { producer_id, producer_epoch, base_sequence, ..header });
    Ok(out)
}

/// Writes the header to the start of a complete batch, with a new CRC. Returns the CRC.
pub(super) fn write_header(batch: &mut [u8], mut header: BatchHeader) -> u32 {
    // The CRC covers most of the header, so the header is written before the CRC is computed, and
    // again with it.
    if let Some(gap) = batch.first_chunk_mut() {
        header.write(gap);
    }

    header.crc = checksum(batch);
    if let Some(gap) = batch.first_chunk_mut() {
        header.write(gap);
    }
    header.crc
}

/// The size of key, value and headers with their length fields and the header count.
#[inline]
pub(super) fn payload_size(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[Header<'_>],
) -> usize {
    nullable_size(key) + nullable_size(value) + headers_size(headers)
}

/// The size of the headers with their count.
#[inline]
fn headers_size(headers: &[Header<'_>]) -> usize {
    varint::size(headers.len() as i64) + headers.iter().map(header_size).sum::<usize>()
}

#[inline]
fn header_size(header: &Header<'_>) -> usize {
    varint::size(header.key.len() as i64) + header.key.len() + nullable_size(header.value)
}

/// Appends the bytes that `write` puts at the start of an array of `N` zeros. `write` returns how
/// many it has written.
///
/// The bytes are written directly to the buffer. An array on the stack would be slower: the CPU
/// would have to wait for the single stores before it could copy them with one wide load.
#[inline]
fn write_short<const N: usize>(buffer: &mut Vec<u8>, write: impl FnOnce(&mut [u8; N]) -> usize) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; N]);
    let written = buffer.last_chunk_mut().map_or(0, write);
    buffer.truncate(start + written);
}

/// Empties the buffer, except for the space that the header takes when the batch is sealed.
fn open_gap(buffer: &mut Vec<u8>) {
    buffer.clear();
    buffer.resize(BATCH_HEADER_LEN, 0);
}
