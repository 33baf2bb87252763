//! `ssl.principal.mapping.rules` in the first line, applied to the subject after it.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_server_security::SslPrincipalMapper;

fuzz_target!(|text: &str| {
    let Some((rules, subject)) = text.split_once('\n') else { return };
    if let Ok(mapper) = rules.parse::<SslPrincipalMapper>() {
        let _ = mapper.user_name(subject);
    }
});
