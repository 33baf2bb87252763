//! Key stores and trust stores in PEM, and the subjects of their certificates.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::tls::SslSettings;
use milena_server_security::subject_of;

fuzz_target!(|data: &[u8]| {
    let mut ssl = SslSettings::default();
    for field in [&mut ssl.truststore.certificates, &mut ssl.keystore.certificates, &mut ssl.key] {
        *field = Some(data.to_vec().into());
    }
    let _ = ssl.client_config();
    for certificate in ssl.truststore().into_iter().flatten().flatten() {
        let _ = subject_of(&certificate);
    }
});
