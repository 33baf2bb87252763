//! The client's side of TLS and SASL.

#![allow(clippy::unwrap_used)]

mod certificate_fields;
mod handshakes;
mod http;
mod logins;
mod pkcs12;
mod stores;
mod unusual_certificates;

use std::fmt::{Debug, Display};

use milena_security::tls::SslSettings;

fn path(name: &str) -> String {
    format!("{}/tests/it/certificates/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap()
}

/// The keys have no `ssl.` prefix.
fn ssl(pairs: &[(&str, &str)]) -> SslSettings {
    let mut settings = SslSettings::default();
    for (key, value) in pairs {
        assert!(settings.set(&format!("ssl.{key}"), value).unwrap(), "{key}");
    }
    settings
}

#[track_caller]
fn assert_error(result: Result<impl Debug, impl Display>, expected: &str) {
    let error = result.expect_err(expected).to_string();
    assert!(error.contains(expected), "`{error}` lacks `{expected}`");
}
