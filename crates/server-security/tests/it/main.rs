//! Checks the signatures of Wycheproof's tokens.

#![allow(clippy::unwrap_used)]

use milena_server_security::{JsonWebKeySet, Jwt};
use serde_json::{Value, json};

/// Returns the number of cases, and the ids of those with a different result than Wycheproof's.
fn run(groups: &str) -> (usize, Vec<u64>) {
    let mut count = 0;
    let mut different = Vec::new();
    for group in serde_json::from_str::<Vec<Value>>(groups).unwrap() {
        let public = &group["public"];
        let set =
            if public["keys"].is_array() { public.clone() } else { json!({ "keys": [public] }) };
        let keys = JsonWebKeySet::parse(set.to_string().as_bytes()).unwrap();
        for case in group["tests"].as_array().unwrap() {
            let result =
                Jwt::parse(case["jws"].as_str().unwrap()).and_then(|token| keys.verify(&token));
            count += 1;
            if result.is_ok() != (case["result"] == "valid") {
                different.push(case["tcId"].as_u64().unwrap());
            }
        }
    }
    (count, different)
}

/// Four valid tokens are refused, because their key names another algorithm: PS256 for PS384, and
/// ES521 for ES512.
#[test]
fn security_39_signature_cases_of_wycheproof_hold() {
    assert_eq!(
        run(include_str!("wycheproof/json_web_signature.json")),
        (361, vec![346, 347, 350, 351])
    );
}

#[test]
fn security_39_key_cases_of_wycheproof_hold() {
    assert_eq!(run(include_str!("wycheproof/json_web_key.json")), (11, vec![]));
}
