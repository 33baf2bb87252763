//! A token in the first line, checked with the JWKS after it.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_server_security::{JsonWebKeySet, Jwt};

fuzz_target!(|text: &str| {
    let Some((token, keys)) = text.split_once('\n') else { return };
    if let (Ok(token), Ok(keys)) = (Jwt::parse(token), JsonWebKeySet::parse(keys.as_bytes())) {
        assert!(keys.verify(&token).is_err() || !token.signature.is_empty());
        let _ = token.claims();
    }
});
