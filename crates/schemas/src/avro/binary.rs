//! [`Input`]: reads Avro's binary encoding within limits.

use crate::codec::{DEPTH_MAX, too_deep};
use crate::error::{Error, Result};

/// The limit for decoded values per input byte. Nulls and empty records need no bytes, so a few
/// bytes can claim billions of them.
const VALUES_PER_BYTE: usize = 8;
const VALUES_MIN: usize = 1 << 16;

/// The count of zero that follows the last block of an array or a map.
pub(super) const END_OF_BLOCKS: u8 = 0;

/// The rest of a payload.
#[derive(Clone, Copy)]
pub(super) struct Input<'a> {
    pub(super) rest: &'a [u8],
    values_left: usize,
    depth: usize,
    /// Whether the whole payload is one value of `bytes`, without a length.
    is_plain_bytes: bool,
    /// Whether a decimal has gone into serde's buffer.
    pub(super) has_buffered_decimal: bool,
}

impl<'a> Input<'a> {
    #[inline]
    pub(super) fn new(payload: &'a [u8], is_plain_bytes: bool) -> Self {
        let values_left = payload.len().saturating_mul(VALUES_PER_BYTE).saturating_add(VALUES_MIN);
        Self { rest: payload, values_left, depth: 0, is_plain_bytes, has_buffered_decimal: false }
    }

    #[inline]
    pub(super) fn fixed(&mut self, length: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..length).ok_or_else(truncated)
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (first, rest) = self.rest.split_first_chunk().ok_or_else(truncated)?;
        self.rest = rest;
        Ok(*first)
    }

    #[inline]
    pub(super) fn long(&mut self) -> Result<i64> {
        let mut zigzag = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }

        Err(Error::invalid_record("a number has more than 10 bytes"))
    }

    #[inline]
    pub(super) fn int(&mut self) -> Result<i32> {
        i32::try_from(self.long()?)
            .map_err(|_| Error::invalid_record("the number is too large for an int"))
    }

    #[inline]
    pub(super) fn boolean(&mut self) -> Result<bool> {
        match self.array()? {
            [byte @ (0 | 1)] => Ok(byte == 1),
            _ => Err(Error::invalid_record("a boolean is neither 0 nor 1")),
        }
    }

    #[inline]
    pub(super) fn float(&mut self) -> Result<f32> {
        self.array().map(f32::from_le_bytes)
    }

    #[inline]
    pub(super) fn double(&mut self) -> Result<f64> {
        self.array().map(f64::from_le_bytes)
    }

    #[inline]
    pub(super) fn bytes(&mut self) -> Result<&'a [u8]> {
        if self.is_plain_bytes {
            return Ok(std::mem::take(&mut self.rest));
        }

        let length = usize::try_from(self.long()?)
            .map_err(|_| Error::invalid_record("a length is negative"))?;
        self.fixed(length)
    }

    #[inline]
    pub(super) fn string(&mut self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?)
            .map_err(|_| Error::invalid_record("the string is not valid UTF-8"))
    }

    /// Reads the index of a union's branch or an enum's symbol.
    #[inline]
    pub(super) fn choice<'c, T>(&mut self, choices: &'c [T]) -> Result<(usize, &'c T)> {
        let index = self.long()?;
        if let Ok(position) = usize::try_from(index)
            && let Some(chosen) = choices.get(position)
        {
            return Ok((position, chosen));
        }

        Err(Error::invalid_record(format_args!("the union or enum has no index {index}")))
    }

    /// Returns the number of items in the next block of an array or a map. 0 is the end.
    pub(super) fn block(&mut self) -> Result<usize> {
        let count = self.long()?;
        if count < 0 {
            // A negative count is followed by the size of the block in bytes, which we do not need.
            self.long()?;
        }

        let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
        self.count_values(count)?;
        Ok(count)
    }

    /// Calls `read` with the index of each item of an array or a map.
    pub(super) fn items(
        &mut self,
        mut read: impl FnMut(&mut Self, usize) -> Result<()>,
    ) -> Result<()> {
        self.nested(0, |input| {
            let mut start = 0;
            while let count @ 1.. = input.block()? {
                (start..start + count).try_for_each(|index| read(input, index))?;
                start += count;
            }
            Ok(())
        })
    }

    /// Reads a record with this many fields, an array or a map.
    #[inline]
    pub(super) fn nested<T>(
        &mut self,
        fields: usize,
        read: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        if self.depth >= DEPTH_MAX {
            return Err(too_deep());
        }

        self.count_values(fields)?;

        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    #[inline]
    fn count_values(&mut self, count: usize) -> Result<()> {
        let too_many = || Error::invalid_record("the data claims more values than its size allows");
        self.values_left = self.values_left.checked_sub(count).ok_or_else(too_many)?;
        Ok(())
    }
}

fn truncated() -> Error {
    Error::invalid_record("the data ends too early")
}

pub(super) fn write_long(number: i64, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

/// Writes a length or an index.
pub(super) fn write_count(count: usize, out: &mut Vec<u8>) {
    write_long(count as i64, out);
}

pub(super) fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Writes lengths or indexes before the data that begins at `at`.
pub(super) fn insert_counts(counts: &[usize], at: usize, out: &mut Vec<u8>) {
    let length = out.len() - at;
    for count in counts {
        write_count(*count, out);
    }
    out[at..].rotate_left(length);
}
