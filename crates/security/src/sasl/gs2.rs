//! The GS2 header `n,a=NAME,` and the escapes in names (RFC 5801).

/// Returns the authorization id, which is empty if there is none, and the text after the header.
pub(super) fn split_header(message: &str) -> Option<(String, &str)> {
    let (authzid, rest) = message.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
    let authzid =
        if authzid.is_empty() { String::new() } else { unescape(authzid.strip_prefix("a=")?)? };
    Some((authzid, rest))
}

pub(super) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

pub(super) fn unescape(escaped: &str) -> Option<String> {
    let name = escaped.replace("=2C", ",").replace("=3D", "=");

    // Escaping the name again reveals a `=` that does not begin a valid escape.
    let is_valid = !name.is_empty() && !name.contains('\0') && escape(&name) == escaped;
    is_valid.then_some(name)
}
