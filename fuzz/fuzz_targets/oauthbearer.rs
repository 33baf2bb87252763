//! The first message of OAUTHBEARER, a broker's error, and the HTTP response of an identity provider.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::http::parse_response;
use milena_security::sasl::oauthbearer::{InitialResponse, error_status};

fuzz_target!(|data: &[u8]| {
    if let Ok(message) = InitialResponse::parse(data) {
        assert_eq!(InitialResponse::parse(message.encode().expose()).unwrap(), message);
    }
    let _ = (error_status(data), parse_response(data, false), parse_response(data, true));
});
