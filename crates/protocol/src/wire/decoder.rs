//! [`Decoder`]: reads messages. It checks all lengths, and does not copy byte fields.

use bytes::Bytes;

use super::MAX_STRING;
use crate::{DecodeError, Uuid};

/// An array reserves at most this memory (in bytes) before its first element is decoded.
const ARRAY_RESERVE_MAX: usize = 16 * 1024;

/// Reads primitive types from the start of `bytes`.
///
/// All methods take the name of the field for their errors.
#[derive(Debug, Clone)]
pub struct Decoder {
    bytes: Bytes,
    position: usize,
    /// The end of the readable bytes: the end of `bytes`, or of the current tagged field.
    /// `position <= end <= bytes.len()` always holds.
    end: usize,
    /// The number of elements that the following arrays may have.
    elements_left: usize,
}

impl Decoder {
    /// A decoder at the start of `bytes`.
    pub fn new(bytes: Bytes) -> Self {
        let end = bytes.len();
        Self { bytes, position: 0, end, elements_left: usize::MAX }
    }

    /// Rejects messages with more than `max` elements in all arrays together, including tagged
    /// fields. Without a limit, a decoded message can need a hundred times the memory of its bytes.
    pub fn limit_elements(&mut self, max: usize) {
        self.elements_left = max;
    }

    /// The number of bytes that were not read yet.
    pub fn remaining(&self) -> usize {
        self.end - self.position
    }

    /// Checks that no bytes follow `message`.
    ///
    /// # Errors
    /// [`DecodeError::TrailingBytes`] if there are any.
    pub fn expect_empty(&self, message: &'static str) -> Result<(), DecodeError> {
        match self.remaining() {
            0 => Ok(()),
            count => Err(DecodeError::TrailingBytes { message, count }),
        }
    }

    /// Reads `len` bytes without copying them.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer bytes are left.
    pub fn raw(&mut self, len: usize, field: &'static str) -> Result<Bytes, DecodeError> {
        let start = self.position;
        self.advance(len, field)?;
        Ok(self.bytes.slice(start..self.position))
    }

    /// Reads a boolean. All values except zero are true, as in Kafka.
    ///
    /// # Errors
    /// [`DecodeError`] if no byte is left.
    pub fn bool(&mut self, field: &'static str) -> Result<bool, DecodeError> {
        Ok(self.fixed::<1>(field)? != [0])
    }

    /// Reads an int8.
    ///
    /// # Errors
    /// [`DecodeError`] if no byte is left.
    pub fn i8(&mut self, field: &'static str) -> Result<i8, DecodeError> {
        Ok(i8::from_be_bytes(self.fixed(field)?))
    }

    /// Reads an int16.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 2 bytes are left.
    pub fn i16(&mut self, field: &'static str) -> Result<i16, DecodeError> {
        Ok(i16::from_be_bytes(self.fixed(field)?))
    }

    /// Reads an int32.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 4 bytes are left.
    pub fn i32(&mut self, field: &'static str) -> Result<i32, DecodeError> {
        Ok(i32::from_be_bytes(self.fixed(field)?))
    }

    /// Reads an int64.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 8 bytes are left.
    pub fn i64(&mut self, field: &'static str) -> Result<i64, DecodeError> {
        Ok(i64::from_be_bytes(self.fixed(field)?))
    }

    /// Reads a uint16.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 2 bytes are left.
    pub fn u16(&mut self, field: &'static str) -> Result<u16, DecodeError> {
        Ok(u16::from_be_bytes(self.fixed(field)?))
    }

    /// Reads a uint32.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 4 bytes are left.
    pub fn u32(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        Ok(u32::from_be_bytes(self.fixed(field)?))
    }

    /// Reads a float64.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 8 bytes are left.
    pub fn f64(&mut self, field: &'static str) -> Result<f64, DecodeError> {
        Ok(f64::from_be_bytes(self.fixed(field)?))
    }

    /// Reads the 16 bytes of an id.
    ///
    /// # Errors
    /// [`DecodeError`] if fewer than 16 bytes are left.
    pub fn uuid(&mut self, field: &'static str) -> Result<Uuid, DecodeError> {
        Ok(Uuid(self.fixed(field)?))
    }

    /// Reads an unsigned variable-length integer of at most 5 bytes.
    ///
    /// # Errors
    /// [`DecodeError`] if it is longer, greater than 32 bits, or incomplete.
    pub fn unsigned_varint(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        let mut value = 0u32;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.fixed(field)?;

            // The fifth byte has room for only the last 4 of the 32 bits.
            if shift == 28 && byte > 0x0f {
                break;
            }

            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }

        Err(DecodeError::VarintTooLong { field })
    }

    /// Reads a zigzag variable-length integer of at most 10 bytes.
    ///
    /// # Errors
    /// [`DecodeError`] if it is longer, greater than 64 bits, or incomplete.
    pub fn varlong(&mut self, field: &'static str) -> Result<i64, DecodeError> {
        let mut value = 0u64;
        for shift in (0..=63).step_by(7) {
            let [byte] = self.fixed(field)?;

            // The tenth byte has room for only the last of the 64 bits.
            if shift == 63 && byte > 1 {
                break;
            }

            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
            }
        }

        Err(DecodeError::VarintTooLong { field })
    }

    /// Reads a string that cannot be null.
    ///
    /// # Errors
    /// [`DecodeError`] if it is null, incomplete, longer than 32,767 bytes, or not UTF-8.
    pub fn string(&mut self, flexible: bool, field: &'static str) -> Result<String, DecodeError> {
        self.nullable_string(flexible, field)?.ok_or(DecodeError::UnexpectedNull { field })
    }

    /// Reads a string or null.
    ///
    /// # Errors
    /// [`DecodeError`] if it is incomplete, longer than 32,767 bytes, or not UTF-8.
    pub fn nullable_string(
        &mut self,
        flexible: bool,
        field: &'static str,
    ) -> Result<Option<String>, DecodeError> {
        let length = if flexible { self.compact_length(field)? } else { self.i16(field)?.into() };
        let Some(len) = nullable(length, field)? else { return Ok(None) };
        if len > MAX_STRING {
            return Err(DecodeError::StringTooLong { field, length: len });
        }

        let start = self.position;
        self.advance(len, field)?;
        match std::str::from_utf8(&self.bytes[start..self.position]) {
            Ok(text) => Ok(Some(text.to_owned())),
            Err(_) => Err(DecodeError::InvalidUtf8 { field }),
        }
    }

    /// Reads a byte field that cannot be null. Does not copy it: the result keeps the whole input
    /// in memory.
    ///
    /// # Errors
    /// [`DecodeError`] if it is null or incomplete.
    pub fn bytes(&mut self, flexible: bool, field: &'static str) -> Result<Bytes, DecodeError> {
        self.nullable_bytes(flexible, field)?.ok_or(DecodeError::UnexpectedNull { field })
    }

    /// Reads a byte field or null. Does not copy it: the result keeps the whole input in memory.
    ///
    /// # Errors
    /// [`DecodeError`] if it is incomplete.
    pub fn nullable_bytes(
        &mut self,
        flexible: bool,
        field: &'static str,
    ) -> Result<Option<Bytes>, DecodeError> {
        match self.length(flexible, field)? {
            Some(len) => self.raw(len, field).map(Some),
            None => Ok(None),
        }
    }

    /// Reads an array that cannot be null: its count, then each element with `read`.
    ///
    /// # Errors
    /// See [`Decoder::nullable_array`]. Also [`DecodeError`] if the array is null.
    pub fn array<T>(
        &mut self,
        flexible: bool,
        element_min: usize,
        field: &'static str,
        read: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        self.nullable_array(flexible, element_min, field, read)?
            .ok_or(DecodeError::UnexpectedNull { field })
    }

    /// Reads an array or null. `element_min` is the minimum encoded size of an element in bytes.
    /// With it, an impossible count is rejected before any allocation. After a small initial size,
    /// the memory grows only with the decoded elements.
    ///
    /// # Errors
    /// [`DecodeError`] if the count is impossible for the remaining bytes, or an error of `read`.
    pub fn nullable_array<T>(
        &mut self,
        flexible: bool,
        element_min: usize,
        field: &'static str,
        mut read: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = self.length(flexible, field)? else { return Ok(None) };
        let remaining = self.remaining();
        if count > remaining / element_min.max(1) {
            return Err(DecodeError::TooManyElements { field, count, remaining });
        }
        self.count_elements(count, field)?;

        // The count comes from the peer, and a decoded element can be much larger than its bytes.
        let reserve_limit = remaining.min(ARRAY_RESERVE_MAX) / size_of::<T>().max(1);
        let mut values = Vec::with_capacity(count.min(reserve_limit.max(1)));
        for _ in 0..count {
            values.push(read(self)?);
        }
        Ok(Some(values))
    }

    /// Reads the tagged fields at the end of a struct (KIP-482). Calls `read` for each field with
    /// its tag and a decoder that ends with the field. `read` returns false for an unknown tag,
    /// which is then skipped.
    ///
    /// # Errors
    /// [`DecodeError`] if a field is incomplete or longer than its value, if there are too many
    /// fields, or an error of `read`.
    pub fn tagged_fields(
        &mut self,
        field: &'static str,
        mut read: impl FnMut(u32, &mut Self) -> Result<bool, DecodeError>,
    ) -> Result<(), DecodeError> {
        let count = self.unsigned_varint(field)?;
        self.count_elements(count as usize, field)?;

        for _ in 0..count {
            let tag = self.unsigned_varint(field)?;
            let size = self.unsigned_varint(field)? as usize;
            let start = self.position;
            self.advance(size, field)?;
            let field_end = self.position;

            // Let the decoder end with the field, so that `read` cannot read past it.
            let outer_end = self.end;
            self.position = start;
            self.end = field_end;
            let is_known = read(tag, self)?;
            if is_known && self.remaining() > 0 {
                return Err(DecodeError::TaggedFieldSize { field, tag, unread: self.remaining() });
            }

            self.position = field_end;
            self.end = outer_end;
        }

        Ok(())
    }

    /// Skips the tagged fields at the end of a struct without any known tags.
    ///
    /// # Errors
    /// [`DecodeError`] if a field is incomplete.
    pub fn skip_tagged_fields(&mut self, field: &'static str) -> Result<(), DecodeError> {
        self.tagged_fields(field, |_, _| Ok(false))
    }

    /// The length of a byte field or the count of an array. `None` for null.
    fn length(
        &mut self,
        flexible: bool,
        field: &'static str,
    ) -> Result<Option<usize>, DecodeError> {
        let length = if flexible { self.compact_length(field)? } else { self.i32(field)?.into() };
        nullable(length, field)
    }

    fn count_elements(&mut self, count: usize, field: &'static str) -> Result<(), DecodeError> {
        let left = self.elements_left.checked_sub(count);
        self.elements_left =
            left.ok_or(DecodeError::ElementLimit { field, count, left: self.elements_left })?;
        Ok(())
    }

    fn compact_length(&mut self, field: &'static str) -> Result<i64, DecodeError> {
        Ok(i64::from(self.unsigned_varint(field)?) - 1)
    }

    fn fixed<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], DecodeError> {
        match self.bytes[self.position..self.end].first_chunk() {
            Some(bytes) => {
                self.position += N;
                Ok(*bytes)
            }
            None => Err(self.truncated(N, field)),
        }
    }

    fn advance(&mut self, len: usize, field: &'static str) -> Result<(), DecodeError> {
        if len > self.remaining() {
            return Err(self.truncated(len, field));
        }
        self.position += len;
        Ok(())
    }

    #[cold]
    fn truncated(&self, needed: usize, field: &'static str) -> DecodeError {
        DecodeError::Truncated { field, needed, remaining: self.remaining() }
    }
}

/// −1 means null. Other negative lengths are invalid.
fn nullable(length: i64, field: &'static str) -> Result<Option<usize>, DecodeError> {
    match length {
        -1 => Ok(None),
        length => usize::try_from(length)
            .map(Some)
            .map_err(|_| DecodeError::NegativeLength { field, length }),
    }
}
