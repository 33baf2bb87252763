//! Parses `sasl.jaas.config`. An error must not repeat the text.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::jaas::LoginModule;

fuzz_target!(|text: &str| {
    if let Err(error) = LoginModule::parse(text) {
        assert!(!error.to_string().contains("MARKER"), "{error}");
    }
});
