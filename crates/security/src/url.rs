//! The escaping of URLs and forms.

use std::path::PathBuf;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::secret::Secret;

/// Returns the path of a `file:` URL, or `None` for other URLs.
pub fn file_of(url: &str) -> Option<PathBuf> {
    let path = url.trim().strip_prefix("file:")?;
    let path = path.strip_prefix("//").unwrap_or(path);
    Some(percent_decode_str(path).decode_utf8_lossy().as_ref().into())
}

/// Escapes all but the unreserved characters of RFC 3986.
pub fn url_encode(text: &str) -> Secret {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    Secret::new(utf8_percent_encode(text, ESCAPED).collect::<Vec<_>>().concat())
}

/// Returns `key=value&key=value` with escaped values.
pub fn encode_form(fields: &[(&str, &str)]) -> Secret {
    let values: Vec<_> = fields.iter().map(|(key, value)| (key, url_encode(value))).collect();
    let parts = values.iter().flat_map(|(key, value)| ["&", key, "=", value.expose()]);
    Secret::new(parts.skip(1).collect::<Vec<_>>().concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_url_is_unescaped() {
        assert_eq!(file_of("file:///a%20b"), Some("/a b".into()));
    }
}
