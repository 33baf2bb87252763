//! Parses `sasl.jaas.config` and a JAAS file. An error must not repeat the text.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::jaas::{LoginModule, parse_file};

fuzz_target!(|text: &str| {
    for error in [LoginModule::parse(text).err(), parse_file(text).err()].into_iter().flatten() {
        assert!(!error.to_string().contains("MARKER"), "{error}");
    }
});
