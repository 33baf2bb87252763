//! [`DecodedRecord`]: the key and the value of a record as JSON.

/// The default has no JSON, so the bytes of the record are printed. The printer reuses it for all
/// records.
#[derive(Debug, Default)]
pub(crate) struct DecodedRecord {
    pub(crate) key: DecodedPart,
    pub(crate) value: DecodedPart,
}

#[derive(Debug, Default)]
pub(crate) struct DecodedPart {
    /// Empty if the part is null, has no schema, or could not be decoded.
    pub(crate) json: Vec<u8>,
    pub(crate) schema_id: Option<i32>,
    /// Why the part could not be decoded.
    pub(crate) error: Option<String>,
}

impl DecodedPart {
    /// Returns the JSON if there is any, and else the bytes of the record.
    pub(super) fn or<'a>(&'a self, raw: Option<&'a [u8]>) -> Option<&'a [u8]> {
        if self.json.is_empty() { raw } else { Some(&self.json) }
    }
}
