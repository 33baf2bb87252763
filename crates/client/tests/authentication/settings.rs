//! Errors and warnings of `build`.

use milena::security::{AwsCredentials, Sasl, Token};
use milena::{Admin, ClientConfig, ErrorKind, Producer, properties};

use crate::MARKER;
use crate::support::*;

fn nowhere() -> ClientConfig {
    log();
    ClientConfig::new("127.0.0.1:1")
}

#[track_caller]
fn assert_invalid(config: &ClientConfig, expected: &str) {
    assert_no_secret(&format!("{config:?}"));
    assert_error(&Admin::new(config).expect_err(expected), ErrorKind::Config, expected);
}

/// Builds a client on a thread with this name, and returns the warnings of that thread.
fn warnings_of(name: &str, config: ClientConfig) -> Vec<String> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(|| Admin::new(config).unwrap())
        .unwrap()
        .join()
        .unwrap();
    log()
        .lines()
        .filter(|line| line.contains("WARN") && line.contains(name))
        .map(str::to_owned)
        .collect()
}

#[test]
fn security_04_unchecked_names_cause_one_warning() {
    let warnings = warnings_of(
        "any-name",
        nowhere().tls(trust()).set("ssl.endpoint.identification.algorithm", ""),
    );
    assert!(
        matches!(&warnings[..], [warning] if warning.contains("identification")),
        "{warnings:?}"
    );
}

#[test]
fn security_18_password_without_tls_causes_one_warning() {
    let warnings = warnings_of("without-tls", nowhere().sasl(ada()));
    assert!(
        matches!(&warnings[..], [warning] if warning.contains("not encrypted")),
        "{warnings:?}"
    );
    assert!(warnings_of("with-tls", nowhere().sasl(ada()).tls(trust())).is_empty());
}

#[test]
fn token_endpoint_without_tls_causes_one_warning() {
    for (name, host, count) in
        [("remote-endpoint", "0.0.0.0:1", 1), ("local-endpoint", "127.0.0.1:1", 0)]
    {
        let settings = [
            ("security.protocol", "SASL_SSL"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.oauthbearer.token.endpoint.url", &format!("http://{host}/token")),
            ("sasl.oauthbearer.client.credentials.client.id", "ada"),
            ("sasl.oauthbearer.client.credentials.client.secret", MARKER),
        ];
        let warnings = warnings_of(name, with(nowhere().tls(trust()), &settings));
        assert_eq!(warnings.len(), count, "{warnings:?}");
    }
}

#[test]
fn security_12_address_that_names_more_protection_is_refused() {
    let at = |scheme| {
        nowhere().set("bootstrap.servers", &format!("127.0.0.1:1, {scheme}://127.0.0.1:2"))
    };
    assert_invalid(&at("ssl"), "set security.protocol=SSL");
    assert_invalid(&at("SASL_SSL").sasl(ada()), "set security.protocol=SASL_SSL");
    assert_invalid(&at("SASL_SSL").tls(trust()), "set security.protocol=SASL_SSL");
    for scheme in ["SSL", "PLAINTEXT", "EXTERNAL"] {
        assert!(Admin::new(at(scheme).tls(trust())).is_ok(), "{scheme}");
    }
}

#[test]
fn security_18_empty_values_and_nul_are_refused() {
    for (user, password) in [("", MARKER), ("ada", ""), ("a\0", MARKER), ("ada", "MARKER\0")] {
        assert_invalid(&nowhere().sasl(Sasl::plain(user, password)), "is empty or contains NUL");
    }
}

#[test]
fn security_28_contradicting_login_settings_are_refused() {
    let jaas = |text| ("sasl.jaas.config", text);
    let plain = ("sasl.mechanism", "PLAIN");
    let login = jaas("PlainLoginModule required username=a password=MARKER;");
    for (settings, expected) in [
        (&[][..], "set sasl.mechanism"),
        (&[login], "GSSAPI, the default"),
        (&[("sasl.password", MARKER)], "GSSAPI, the default"),
        (&[("sasl.mechanism", "SCRAM"), login], "expected PLAIN, SCRAM-SHA-256"),
        (&[("sasl.mechanism", "SCRAM-SHA-256"), login], "needs a ScramLoginModule"),
        (&[plain], "needs `username` and `password`"),
        (&[plain, login, ("sasl.password", MARKER)], "are both set"),
        (
            &[plain, jaas("PlainLoginModule required username=a password=b MARKER=c;")],
            "unknown option at character 49",
        ),
        (
            &[plain, jaas("PlainLoginModule required password=MARKER; Other required;")],
            "only one login module",
        ),
        (&[plain, login, ("sasl.login.class", "com.example.Login")], "cannot load Java classes"),
        (&[plain, login, ("sasl.login.refresh.window.factor", "2")], "from 0.5 to 1"),
    ] {
        assert_invalid(
            &with(nowhere().set("security.protocol", "SASL_PLAINTEXT"), settings),
            expected,
        );
    }
    assert_invalid(&with(nowhere(), &[plain, login]), "no effect without security.protocol");
    assert_invalid(&with(nowhere().sasl(ada()), &[login]), "contradicts");
    assert_invalid(&nowhere().tls(trust()).set("security.protocol", "PLAINTEXT"), "contradicts");
}

#[test]
fn security_26_settings_of_the_aws_library_are_accepted() {
    let handler = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";
    for settings in [
        [
            ("sasl.mechanism", "AWS_MSK_IAM"),
            ("sasl.jaas.config", "software.amazon.msk.auth.iam.IAMLoginModule required;"),
        ],
        [("sasl.mechanism", "OAUTHBEARER"), ("sasl.login.callback.handler.class", handler)],
    ] {
        let config =
            ClientConfig::new("b-1.kafka.eu-west-1.amazonaws.com.invalid:9098").tls(trust());
        assert!(Admin::new(with(config.set("security.protocol", "SASL_SSL"), &settings)).is_ok());
    }
}

#[test]
fn security_32_misplaced_secrets_are_not_printed() {
    let key = "-----BEGIN PRIVATE KEY-----\nMARKER!\n-----END PRIVATE KEY-----";
    for (settings, expected) in [
        (&[("sasl.pasword", MARKER)][..], "did you mean `sasl.password`"),
        (&[("ssl.key.pem", key)], "librdkafka's name of `ssl.keystore.key`"),
        (&[("enable.ssl.certificate.verification", "false")], "librdkafka only"),
        (&[("ssl.keystore.location", key)], "is PEM and not a path"),
        (
            &[("ssl.keystore.key", key), ("ssl.keystore.certificate.chain", key)],
            "PEM block 1 is damaged",
        ),
        (&[("ssl.truststore.password", MARKER)], "no store password"),
        (&[(&MARKER.repeat(10), "")], "unknown setting `[hidden]`"),
    ] {
        assert_invalid(&with(nowhere().tls(trust()), settings), expected);
    }
}

#[test]
fn security_32_debug_output_hides_all_secrets() {
    let aws = AwsCredentials::new("id", MARKER).session_token(MARKER);
    let config = nowhere()
        .tls(trust().identity_pem("", MARKER).key_password(MARKER))
        .sasl(Sasl::scram_sha_256("ada", MARKER));
    let all = (
        Producer::builder(&config),
        config,
        Sasl::aws_msk_iam(aws.clone()),
        aws,
        Token::new(MARKER, std::time::UNIX_EPOCH),
    );
    let text = format!("{all:?}");
    assert!(text.contains("password: [hidden]"), "{text}");
    assert_no_secret(&text);
}

#[test]
fn all_clients_have_the_security_settings() {
    for key in ["security.protocol", "ssl.keystore.type", "sasl.password"] {
        assert_eq!(properties::clients_of(key).unwrap().len(), 5);
    }
}
