//! Kafka's zigzag varints (`ByteUtils.writeVarint`, `writeVarlong`): at most 5 bytes for 32 bits,
//! and 10 bytes for 64 bits.

use super::RecordsError;

/// The maximum size of a 32-bit varint in bytes.
pub(super) const MAX_VARINT: usize = 5;

/// The maximum size of a 64-bit varint in bytes.
pub(super) const MAX_VARLONG: usize = 10;

#[inline]
const fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// The encoded size of `value`. The 32-bit and 64-bit encodings of a number are the same.
#[inline]
pub(super) const fn size(value: i64) -> usize {
    let raw = zigzag(value);
    // Most lengths and deltas need only one or two bytes.
    if raw < 1 << 7 {
        1
    } else if raw < 1 << 14 {
        2
    } else {
        (u64::BITS - raw.leading_zeros()).div_ceil(7) as usize
    }
}

/// Writes `value` at position `at`. Returns the position after it. The caller must leave space for
/// [`MAX_VARLONG`] bytes, or for 5 bytes with a 32-bit value.
#[inline]
pub(super) fn put<const N: usize>(out: &mut [u8; N], at: usize, value: i64) -> usize {
    let mut rest = zigzag(value);
    let mut at = at;
    while rest >= 0x80 {
        out[at] = (rest as u8) | 0x80;
        rest >>= 7;
        at += 1;
    }
    out[at] = rest as u8;
    at + 1
}

/// Appends `value`.
pub(super) fn push(out: &mut Vec<u8>, value: i64) {
    let mut bytes = [0; MAX_VARLONG];
    let end = put(&mut bytes, 0, value);
    out.extend_from_slice(&bytes[..end]);
}

/// Reads the fields of records from a slice. Never reads after its end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor<'a> {
    /// The bytes that were not read yet. A slice is faster here than an index.
    rest: &'a [u8],
    /// The position of the end of `rest` in the original bytes.
    end: usize,
}

impl<'a> Cursor<'a> {
    #[inline]
    pub(super) fn new(bytes: &'a [u8], at: usize) -> Self {
        Self { rest: bytes.get(at..).unwrap_or_default(), end: bytes.len() }
    }

    /// Returns a cursor for the next `length` bytes and skips them here. The positions are still
    /// relative to the original bytes.
    #[inline(always)]
    pub(super) fn split(&mut self, length: i32, what: &'static str) -> Result<Self, RecordsError> {
        let split =
            usize::try_from(length).ok().and_then(|length| self.rest.split_at_checked(length));
        let Some((taken, rest)) = split else { return Err(RecordsError::Malformed { what }) };
        self.rest = rest;
        Ok(Self { rest: taken, end: self.end - rest.len() })
    }

    #[inline]
    pub(super) fn position(&self) -> usize {
        self.end - self.rest.len()
    }

    #[inline]
    pub(super) fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub(super) fn u8(&mut self, what: &'static str) -> Result<u8, RecordsError> {
        let Some((byte, rest)) = self.rest.split_first() else {
            return Err(RecordsError::Malformed { what });
        };
        self.rest = rest;
        Ok(*byte)
    }

    /// A varint of at most 5 bytes.
    #[inline(always)]
    pub(super) fn varint(&mut self, what: &'static str) -> Result<i32, RecordsError> {
        // Ignores more than 32 bits, like the shift in Java.
        let raw = self.raw::<MAX_VARINT>(what)? as u32;
        Ok((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
    }

    /// A varint of at most 10 bytes.
    #[inline(always)]
    pub(super) fn varlong(&mut self, what: &'static str) -> Result<i64, RecordsError> {
        let raw = self.raw::<MAX_VARLONG>(what)?;
        Ok((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
    }

    #[inline(always)]
    fn raw<const MAX: usize>(&mut self, what: &'static str) -> Result<u64, RecordsError> {
        // Most lengths and deltas need only one or two bytes.
        match self.rest {
            [first, rest @ ..] if *first < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*first))
            }
            [first, second, rest @ ..] if *second < 0x80 => {
                self.rest = rest;
                Ok(u64::from(first & 0x7f) | u64::from(*second) << 7)
            }
            _ => {
                let Some((value, rest)) = Self::raw_long::<MAX>(self.rest) else {
                    return Err(RecordsError::Malformed { what });
                };
                self.rest = rest;
                Ok(value)
            }
        }
    }

    /// Returns the value and the bytes after it. With `&mut self`, the caller could not keep its
    /// cursor in registers.
    fn raw_long<const MAX: usize>(bytes: &[u8]) -> Option<(u64, &[u8])> {
        let mut value = 0u64;
        for (i, &byte) in bytes.iter().take(MAX).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * i);
            if byte < 0x80 {
                return Some((value, bytes.get(i + 1..)?));
            }
        }
        None
    }

    /// Skips `length` bytes. Returns their range.
    #[inline(always)]
    pub(super) fn take(&mut self, length: i32, what: &'static str) -> Result<Span, RecordsError> {
        let start = self.position();
        self.split(length, what)?;
        Ok(Span { start, end: self.position() })
    }

    /// Reads a length and skips this number of bytes. A negative length means null, as in Kafka.
    #[inline(always)]
    pub(super) fn nullable(&mut self, what: &'static str) -> Result<Option<Span>, RecordsError> {
        let length = self.varint(what)?;
        if length < 0 { Ok(None) } else { self.take(length, what).map(Some) }
    }
}

/// A range of the decompressed records. It is always valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) start: usize,
    pub(super) end: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_of_all_sizes_are_encoded_and_decoded() {
        for shift in 0..64 {
            for value in [
                1i64 << shift,
                (1i64 << shift).wrapping_sub(1),
                -(1i64 << (shift % 63)),
                !(1i64 << shift),
            ] {
                let mut out = Vec::new();
                push(&mut out, value);
                assert_eq!(out.len(), size(value), "{value}");
                let mut cursor = Cursor::new(&out, 0);
                assert_eq!(cursor.varlong("v"), Ok(value));
                assert_eq!(cursor.remaining(), 0);
                if let Ok(small) = i32::try_from(value) {
                    assert_eq!(Cursor::new(&out, 0).varint("v"), Ok(small));
                }
            }
        }
        assert_eq!(size(0), 1);
        assert_eq!(size(i64::MIN), 10);
        assert_eq!(size(i64::from(i32::MIN)), 5);
    }

    #[test]
    fn too_long_and_incomplete_varints_are_rejected() {
        let endless = [0x80u8; 11];
        assert!(Cursor::new(&endless, 0).varint("v").is_err());
        assert!(Cursor::new(&endless, 0).varlong("v").is_err());
        assert!(Cursor::new(&[0x80], 0).varint("v").is_err());
        assert!(Cursor::new(&[], 0).varint("v").is_err());
        let mut six = [0x80u8; 6];
        six[5] = 1;
        assert!(Cursor::new(&six, 0).varint("v").is_err());
        assert!(Cursor::new(&six, 0).varlong("v").is_ok());
    }
}
