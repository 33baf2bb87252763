//! [`OffsetRanges`]: a value for each offset, stored as ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// A value for each offset; at first the default. Each key is an offset at which the value changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OffsetRanges<T>(BTreeMap<i64, T>);

impl<T: Copy + Default + PartialEq> OffsetRanges<T> {
    /// Splits `offsets` into the longest ranges that have one value.
    pub(crate) fn split(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, T)> {
        let mut rest = offsets;
        std::iter::from_fn(move || {
            let start = rest.next()?;
            rest.start = self.0.range(rest.clone()).next().map_or(rest.end, |(next, _)| *next);
            Some((start..rest.start, self.get(start)))
        })
    }

    /// Returns the ranges whose value is not the default.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Range<i64>, T)> {
        let ranges = self.0.iter().zip(self.0.keys().skip(1));
        ranges.map(|((start, value), end)| (*start..*end, *value)).filter(|(_, value)| *value != T::default())
    }

    pub(crate) fn set(&mut self, offsets: Range<i64>, value: T) {
        if offsets.is_empty() {
            return;
        }
        let after = self.get(offsets.end);
        while let Some((&inner, _)) = self.0.range(offsets.start..=offsets.end).next() {
            self.0.remove(&inner);
        }
        for (offset, value) in [(offsets.start, value), (offsets.end, after)] {
            if self.get(offset) != value {
                self.0.insert(offset, value);
            }
        }
    }

    /// Raises each value in `offsets` to at least `value`.
    pub(crate) fn raise(&mut self, offsets: Range<i64>, value: T)
    where
        T: Ord,
    {
        let lower: Vec<_> = self.split(offsets).filter(|(_, before)| *before < value).collect();
        lower.into_iter().for_each(|(offsets, _)| self.set(offsets, value));
    }

    pub(crate) fn clear_before(&mut self, offset: i64) {
        self.set(i64::MIN..offset, T::default());
    }

    fn get(&self, offset: i64) -> T {
        self.0.range(..=offset).next_back().map(|(_, value)| *value).unwrap_or_default()
    }
}
