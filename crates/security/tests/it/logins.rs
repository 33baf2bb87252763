//! The messages of the mechanisms, assertions and sasl.jaas.config.

use std::cell::Cell;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use milena_security::Secret;
use milena_security::hash::Hash;
use milena_security::jaas::{self, LoginModule};
use milena_security::login::{Assertion, AssertionSigner};
use milena_security::sasl::oauthbearer::InitialResponse;
use milena_security::sasl::plain::PlainMessage;
use milena_security::sasl::scram::{ScramClient, ScramKeys};
use serde_json::{Value, json};

use crate::{assert_error, path};

#[test]
fn security_18_plain_message_is_utf8() {
    let message = PlainMessage {
        authzid: String::new(),
        user: "žofie".to_owned(),
        password: "hé slo".into(),
    };
    assert_eq!(message.encode().expose(), "\0žofie\0hé slo".as_bytes());
}

#[test]
fn security_19_example_of_rfc_7677_needs_its_signature() {
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let client = ScramClient::new(Hash::Sha256, "user", false, NONCE[..20].to_owned());
    assert_eq!(client.first_message().expose(), b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let challenge = client
        .handle_server_first(format!("r={NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096").as_bytes())
        .unwrap();
    let keys = ScramKeys::derive(Hash::Sha256, b"pencil", &challenge.salt, challenge.iterations);
    let expected = format!("c=biws,r={NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
    assert_eq!(challenge.final_message(&keys).expose(), expected.as_bytes());
    let right = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";
    challenge.verify_server_final(&keys, right.as_bytes()).unwrap();
    for wrong in ["", "v=", &right[..6], &right.replace('6', "7")] {
        assert_error(challenge.verify_server_final(&keys, wrong.as_bytes()), "missing or wrong");
    }
}

#[test]
fn security_19_unsafe_server_message_is_refused() {
    for (message, expected) in [
        ("r=other,s=AAAA,i=4096", "nonce"),
        ("r=own,s=AAAA,i=4096", "nonce"),
        ("m=x,r=own1,s=AAAA,i=4096", "`m=`"),
        ("r=own1,s=,i=4096", "salt is empty"),
        ("r=own1,s=AAAA,i=4095", "4095 SCRAM iterations"),
        ("r=own1,s=AAAA,i=1000001", "1000001 SCRAM iterations"),
    ] {
        let client = ScramClient::new(Hash::Sha512, "user", false, "own".to_owned());
        assert_error(client.handle_server_first(message.as_bytes()), expected);
    }
}

#[test]
fn security_66_delegation_token_has_its_extension() {
    let client = ScramClient::new(Hash::Sha256, "a=b,c", true, "own".to_owned());
    assert_eq!(client.first_message().expose(), b"n,,n=a=3Db=2Cc,r=own,tokenauth=true");
}

#[test]
fn security_21_extensions_follow_the_token() {
    let with = |token: &str, key: &str| InitialResponse {
        authzid: String::new(),
        token: token.into(),
        extensions: [(key.to_owned(), "v".to_owned())].into(),
    };
    assert_eq!(with("T", "key").encode().expose(), b"n,,\x01auth=Bearer T\x01key=v\x01\x01");
    assert_error(with("T", "key1").validate(), "only letters");
    assert_error(with("T", "auth").validate(), "only letters");
    assert_error(with("T\x01", "key").validate(), "invalid token");
}

#[test]
fn security_24_assertion_has_template_claims_and_times() {
    let template = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&template, r#"{"header": {"kid": "k"}, "payload": {"iss": "old", "team": 7}}"#)
        .unwrap();
    let create = |algorithm: &str, key| {
        let signer = AssertionSigner {
            algorithm: algorithm.to_owned(),
            key_file: path(key).into(),
            passphrase: Some("key-password".into()),
            template_file: Some(template.path().into()),
            claims: vec![("iss", "billing".to_owned())],
            valid_for: Duration::from_secs(300),
            valid_since: Duration::from_secs(60),
            has_id: true,
        };
        Assertion::Signed(signer).create()
    };
    for (algorithm, key, signature_size) in
        [("RS256", "rsa-2048.key", 256), ("ES256", "aes.key", 64)]
    {
        let assertion = create(algorithm, key).unwrap();
        let parts: Vec<_> = assertion
            .expose()
            .split('.')
            .map(|part| BASE64_URL_SAFE_NO_PAD.decode(part).unwrap())
            .collect();
        let [header, claims, signature] = &parts[..] else { panic!("{} parts", parts.len()) };
        let [header, mut claims] =
            [header, claims].map(|part| serde_json::from_slice::<Value>(part).unwrap());
        assert_eq!(header, json!({ "alg": algorithm, "typ": "JWT", "kid": "k" }));
        assert!(claims.as_object_mut().unwrap().remove("jti").is_some());
        let now = claims["iat"].as_u64().unwrap();
        assert_eq!(
            claims,
            json!({ "iss": "billing", "team": 7, "iat": now, "exp": now + 300, "nbf": now - 60 })
        );
        assert_eq!(signature.len(), signature_size);
    }
    assert_error(create("RS256", "leaf.key"), "RS256 needs an RSA key");
}

#[test]
fn security_28_jaas_syntax_of_java_is_parsed() {
    let text = r#"/* shaded */ vendor.org.apache.PlainLoginModule REQUIRED // the user
        a="x\"y\\" b = 'it"s; // \101\t' c=bare-word_1 d="" ;"#;
    let module = LoginModule::parse(text).unwrap();
    assert_eq!(module.name, "PlainLoginModule");
    let options: Vec<_> =
        module.options.iter().map(|(key, value)| (key.as_str(), value.expose().as_str())).collect();
    assert_eq!(options, [("a", "x\"y\\"), ("b", "it\"s; // A\t"), ("c", "bare-word_1"), ("d", "")]);
}

#[test]
fn jaas_file_is_split_into_its_modules() {
    let text = r#"// users
        KafkaServer{ a.PlainLoginModule required user_a="};"; /* } */ a.ScramLoginModule required;};
        Empty {};
        public.KafkaServer { a.PlainLoginModule required; };"#;
    let modules = jaas::parse_file(text).unwrap();
    let found: Vec<_> =
        modules.iter().map(|module| (&*module.entry, &**module.text.expose())).collect();
    let expected = [
        ("KafkaServer", r#"a.PlainLoginModule required user_a="};";"#),
        ("KafkaServer", "a.ScramLoginModule required;"),
        ("public.KafkaServer", "a.PlainLoginModule required;"),
    ];
    assert_eq!(found, expected);
    for (text, expected) in [
        ("secret", "an entry such as `KafkaServer {` at character 7"),
        ("A { M required;", "the class of a login module at character 16"),
        ("A { M required p=secret };", "`=` at character 26"),
        ("A {}", "`;` after `}` at character 5"),
    ] {
        let error = jaas::parse_file(text).unwrap_err().to_string();
        assert_eq!(error, format!("invalid JAAS file: expected {expected}"));
    }
}

#[test]
fn security_32_jaas_error_has_only_the_position() {
    for (text, expected) in [
        ("M secret;", "`required` after the class at character 3"),
        ("M required p=secret", "an option or `;` at character 20"),
        ("M required p=my secret;", "`=` at character 23"),
        ("M required p=\"secret;", "a closing quote for the value at character 14"),
        (
            "M required; N required;",
            "only one login module, but the text continues at character 13",
        ),
    ] {
        let error = LoginModule::parse(text).unwrap_err().to_string();
        assert_eq!(error, format!("invalid sasl.jaas.config: expected {expected}"));
    }
}

#[test]
fn security_33_each_copy_of_a_secret_is_zeroed() {
    #[derive(Clone)]
    struct Counted<'a>(&'a Cell<u32>);

    impl zeroize::Zeroize for Counted<'_> {
        fn zeroize(&mut self) {
            self.0.update(|count| count + 1);
        }
    }

    let count = Cell::new(0);
    let secret = Secret::new(Counted(&count));
    drop((secret.clone(), secret));
    assert_eq!(count.get(), 2);
}
