//! The first message of OAUTHBEARER, and a broker's error.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::sasl::oauthbearer::{InitialResponse, error_status};

fuzz_target!(|data: &[u8]| {
    if let Ok(message) = InitialResponse::parse(data) {
        assert_eq!(InitialResponse::parse(message.encode().expose()).unwrap(), message);
    }
    let _ = error_status(data);
});
