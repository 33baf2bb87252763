//! SCRAM messages of both sides, one in each line. A server without the keys must never convince
//! the client.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_security::hash::Hash;
use milena_security::sasl::scram::{ClientFinal, ClientFirst, ScramClient, ScramKeys};

fuzz_target!(|data: &[u8]| {
    let messages: Vec<&[u8]> = data.split(|byte| *byte == b'\n').collect();
    let [client_first, server_first, client_final, server_final] = messages[..] else { return };
    let _ = ClientFinal::parse(client_final);
    let Ok(first) = ClientFirst::parse(client_first) else { return };
    let client = ScramClient::new(Hash::Sha256, &first.user, first.is_token, first.nonce);
    assert_eq!(ClientFirst::parse(client.first_message().expose()).unwrap().user, first.user);
    let Ok(challenge) = client.handle_server_first(server_first) else { return };
    let keys = ScramKeys::from_salted_password(Hash::Sha256, b"unknown to the server");
    ClientFinal::parse(challenge.final_message(&keys).expose()).unwrap();
    assert!(challenge.verify_server_final(&keys, server_final).is_err());
});
