//! `--topic NAME[:PARTITIONS[:REPLICAS]]`, which `milena broker` has too.

use std::str::FromStr;

/// A topic to create. Each command has its own defaults for the missing numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSpec {
    /// A valid name of a topic.
    pub name: String,
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replicas: Option<i16>,
}

impl FromStr for TopicSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.splitn(3, ':');
        let name = parts.next().unwrap_or_default();

        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_valid = (1..=249).contains(&name.len())
            && name.bytes().all(is_allowed)
            && !matches!(name, "." | "..");
        if !is_valid {
            return Err(
                "invalid topic name: use 1 to 249 characters from a-z A-Z 0-9 . _ -".to_owned()
            );
        }

        Ok(Self {
            name: name.to_owned(),
            partitions: count(parts.next())?,
            replicas: count(parts.next())?,
        })
    }
}

/// Parses an optional number of partitions or replicas, which must be positive.
fn count<T: FromStr + PartialOrd + Default>(text: Option<&str>) -> Result<Option<T>, String> {
    const EXPECTED: &str =
        "expected NAME[:PARTITIONS[:REPLICAS]] with numbers from 1, such as orders:6:3";

    let Some(text) = text else { return Ok(None) };
    match text.parse::<T>() {
        Ok(count) if count > T::default() => Ok(Some(count)),
        _ => Err(EXPECTED.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_optional_and_positive() {
        let parse =
            |text: &str| text.parse().map(|topic: TopicSpec| (topic.partitions, topic.replicas));
        assert_eq!(parse("orders"), Ok((None, None)));
        assert_eq!(parse("orders:6"), Ok((Some(6), None)));
        assert_eq!(parse("orders:6:3"), Ok((Some(6), Some(3))));
        for bad in ["", ":1", "a b", "..", "orders:", "orders:0", "orders:1:-1", "orders:1:1:1"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
