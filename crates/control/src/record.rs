//! [`ControlRecord`]: a record in a message.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Bytes, written in base64 with padding (RFC 4648).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Base64(pub Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decoded = STANDARD.decode(String::deserialize(deserializer)?);
        decoded
            .map(Self)
            .map_err(|error| D::Error::custom(format!("expected base64 with padding: {error}")))
    }
}

/// A record that is read or produced. A record that was read can be produced again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ControlRecord {
    /// The partition. Without it, `produce` chooses one.
    pub partition: Option<i32>,
    /// The offset. `produce` ignores it.
    pub offset: Option<i64>,
    /// Milliseconds since 1970. Without it, `produce` takes the current time.
    pub timestamp: Option<i64>,
    /// The key. It can be null.
    pub key: Option<Base64>,
    /// The value. It can be null.
    pub value: Option<Base64>,
    /// The headers in their order.
    pub headers: Vec<ControlHeader>,
}

/// A header of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControlHeader {
    /// Its name.
    pub key: String,
    /// Its value. It can be null.
    pub value: Option<Base64>,
}
