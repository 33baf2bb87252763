//! The TLS handshake of a listener that demands a certificate. It must never complete, because the
//! client has one of another CA.
//!
//! The input is sent as it is, and then used to damage the messages of a real client: two bytes for
//! a position, one to flip its bits.

#![no_main]

use std::sync::{Arc, LazyLock};

use libfuzzer_sys::fuzz_target;
use milena_security::tls::{SslSettings, server_name};
use milena_server_security::{CertificateAuthority, ListenerSettings, ServerTls};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConnection};

static ENDS: LazyLock<(ServerTls, [Arc<ClientConfig>; 2])> = LazyLock::new(|| {
    let ca = CertificateAuthority::new().unwrap();
    let other_ca = CertificateAuthority::new().unwrap();
    let ssl = |issuer: &CertificateAuthority, version| {
        let mut ssl = SslSettings::default();
        let identity = issuer.issue("CN=a", &["localhost"]).unwrap();
        ssl.set("ssl.keystore.key", identity.key.expose()).unwrap();
        ssl.set("ssl.keystore.certificate.chain", &identity.certificate).unwrap();
        ssl.set("ssl.truststore.certificates", ca.certificate()).unwrap();
        ssl.set("ssl.protocol", version).unwrap();
        ssl
    };
    let mut listener = ListenerSettings::default();
    listener.ssl = ssl(&ca, "TLSv1.3");
    listener.set("ssl.client.auth", "required").unwrap();
    (
        listener.open_tls().unwrap(),
        ["TLSv1.2", "TLSv1.3"].map(|version| ssl(&other_ca, version).client_config().unwrap()),
    )
});

/// Passes bytes to one end, and returns its reply.
fn exchange(end: &mut Connection, mut received: &[u8]) -> Vec<u8> {
    while !received.is_empty()
        && matches!(end.read_tls(&mut received), Ok(1..))
        && end.process_new_packets().is_ok()
    {}
    let mut reply = Vec::new();
    while end.wants_write() {
        end.write_tls(&mut reply).unwrap();
    }
    reply
}

fuzz_target!(|data: &[u8]| {
    let (listener, clients) = &*ENDS;
    let accept = || Connection::from(ServerConnection::new(listener.config()).unwrap());
    exchange(&mut accept(), data);

    let mut client = ClientConnection::new(
        Arc::clone(&clients[data.len() % 2]),
        server_name("localhost").unwrap(),
    )
    .unwrap()
    .into();
    let mut server = accept();
    let mut reply = Vec::new();
    for flight in 0..2 {
        let mut sent = exchange(&mut client, &reply);
        for &[high, low, bits] in
            data.as_chunks::<3>().0.iter().filter(|[high, ..]| high >> 7 == flight)
        {
            if let Some(position) =
                usize::from(u16::from_be_bytes([high, low])).checked_rem(sent.len())
            {
                sent[position] ^= bits;
            }
        }
        reply = exchange(&mut server, &sent);
    }
    assert!(server.is_handshaking());
});
