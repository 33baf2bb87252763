//! [`VersionRange`]: the versions of a message or an API.

use std::fmt;

/// An inclusive range of versions. It is empty if `min` is greater than `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct VersionRange {
    /// The lowest version.
    pub min: i16,
    /// The highest version.
    pub max: i16,
}

impl VersionRange {
    /// The empty range.
    pub const EMPTY: Self = Self { min: 0, max: -1 };

    /// The versions from `min` to `max`, inclusive.
    pub const fn new(min: i16, max: i16) -> Self {
        Self { min, max }
    }

    /// Whether the range contains `version`.
    pub const fn contains(self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }

    /// Whether the range is empty.
    pub const fn is_empty(self) -> bool {
        self.min > self.max
    }

    /// The versions in both ranges, for example those that a client and a broker have in common
    /// (KIP-35). `None` if there are none.
    pub fn intersect(self, other: Self) -> Option<Self> {
        let both = Self { min: self.min.max(other.min), max: self.max.min(other.max) };
        (!both.is_empty()).then_some(both)
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            f.write_str("none")
        } else if self.min == self.max {
            write!(f, "{}", self.min)
        } else {
            write!(f, "{}-{}", self.min, self.max)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::VersionRange;

    #[test]
    fn intersect_returns_common_versions() {
        let ours = VersionRange::new(3, 13);
        assert_eq!(ours.intersect(VersionRange::new(0, 8)), Some(VersionRange::new(3, 8)));
        assert_eq!(ours.intersect(VersionRange::new(13, 20)), Some(VersionRange::new(13, 13)));
        assert_eq!(ours.intersect(VersionRange::new(0, 2)), None);
        assert_eq!(ours.intersect(VersionRange::EMPTY), None);
        assert!(ours.contains(3) && ours.contains(13) && !ours.contains(2) && !ours.contains(14));
        assert_eq!(
            format!("{ours} {} {}", VersionRange::new(1, 1), VersionRange::EMPTY),
            "3-13 1 none"
        );
    }
}
