//! `milena broker --secured`, `milena users`, and secrets in the output.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;

use rustix::process::Signal;

use crate::support::{Running, Sandbox, words};

fn start(sandbox: &Sandbox, arguments: &[&str]) -> (Running, String) {
    let mut broker = sandbox.start(arguments);
    let bootstrap = broker.first_line();
    (broker, bootstrap)
}

fn read(sandbox: &Sandbox, name: &str) -> String {
    fs::read_to_string(sandbox.data().join(name)).expect(name)
}

fn password_in(properties: &str) -> &str {
    properties.split('"').nth(3).expect("a password")
}

#[test]
fn security_35_secured_directory_survives_a_restart() {
    let sandbox = Sandbox::new();
    let (broker, _) = start(&sandbox, &words("broker --secured --port 0"));
    sandbox.file("copy.properties", read(&sandbox, "client.properties"));
    sandbox.run_with(&words("-F data/client.properties produce -t t"), "hello\n").ok();
    let refused = sandbox.run(&words("-F data/client.properties users list")).error(1);
    assert!(refused.contains("CLUSTER_AUTHORIZATION_FAILED"), "{refused}");
    sandbox.ok(&words("-F data/admin.properties users remove client -m SCRAM-SHA-512"));
    for name in [
        "admin.properties",
        "client.properties",
        "secured.json",
        "cluster.json",
        "broker-1",
        "milena.control",
    ] {
        assert_eq!(
            fs::metadata(sandbox.data().join(name)).unwrap().permissions().mode() & 0o077,
            0,
            "{name}"
        );
    }
    broker.kill();

    let (_broker, bootstrap) = start(&sandbox, &words("broker --port 0"));
    assert_eq!(
        sandbox.ok(&words(&format!("-F copy.properties -b {bootstrap} consume -t t -e"))),
        "hello\n"
    );
    assert_eq!(
        sandbox.ok(&words("users list --json")).lines().count(),
        3,
        "the removed credential does not return"
    );
    let stranger = sandbox.run(&words(&format!("-b {bootstrap} topics list")));
    assert!(
        !stranger.status.success() && stranger.stderr.contains("security.protocol"),
        "{stranger:?}"
    );
}

#[test]
fn security_18_command_warns_once_of_an_unencrypted_login() {
    let sandbox = Sandbox::new();
    let listener = "-X listeners=SASL_PLAINTEXT://127.0.0.1:0 -X sasl.enabled.mechanisms=PLAIN";
    let users = "listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required \
        user_ada=secret;";
    let (_broker, bootstrap) =
        start(&sandbox, &[words("broker"), words(listener), vec!["-X", users]].concat());
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=ada\n\
        sasl.password=secret";
    sandbox.file("login", format!("bootstrap.servers={bootstrap}\n{login}"));
    sandbox.run_with(&words("-F login produce -t t"), "hello\n").ok();
    // This command has two clients.
    let finished = sandbox.run(&words("-F login topics offsets t --count"));
    assert_eq!(finished.stderr.matches("login is not encrypted").count(), 1, "{finished:?}");
}

#[test]
fn security_42_users_are_added_listed_and_removed() {
    let sandbox = Sandbox::new();
    sandbox.file("password", "secret\n");
    sandbox.run_with(&words("users add ada"), "secret\n").ok();
    sandbox
        .ok(&words("users add bob --password ${file:password} -m scram-sha-512 --iterations 8192"));
    let list = || {
        sandbox.ok(&words("users list")).split_whitespace().skip(3).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(list(), "ada SCRAM-SHA-256 4096 ada SCRAM-SHA-512 4096 bob SCRAM-SHA-512 8192");
    sandbox.ok(&words("users remove ada"));
    assert_eq!(list(), "bob SCRAM-SHA-512 8192");
    assert!(sandbox.run(&words("users remove ada")).error(1).contains("RESOURCE_NOT_FOUND"));
    assert!(sandbox.run(&words("users add eve")).error(2).contains("no password"));
    assert!(
        sandbox
            .run(&words("users add eve --password p --iterations 1"))
            .error(1)
            .contains("4096 to 16384")
    );
}

/// Runs logins, changes of users and invalid settings at TRACE and with backtraces, and searches
/// all output.
#[test]
fn security_32_broker_and_command_print_no_secret() {
    let sandbox = Sandbox::new();
    sandbox.file("jwks.json", r#"{"keys":[]}"#);
    // The claims are {"sub":"a","exp":9999999999}.
    sandbox.file("token", "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIiwiZXhwIjo5OTk5OTk5OTk5fQ.MARKERAA");
    let line = "broker --secured --brokers 2 --port 0 -X \
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER -X \
        sasl.oauthbearer.jwks.endpoint.url=file:jwks.json -X sasl.oauthbearer.expected.audience=a \
        -X sasl.oauthbearer.expected.issuer=i";
    let mut broker = sandbox.start_traced(&words(line));
    let bootstrap = broker.first_line();
    let run = |arguments: &[&str], succeeds: bool| {
        let finished = sandbox.start_traced(arguments).finish();
        assert_eq!(finished.status.success(), succeeds, "{arguments:?}");
        assert!(!String::from_utf8_lossy(&finished.stdout).contains("MARKER"), "{arguments:?}");
    };
    run(&words("users add ada --password MARKER -m SCRAM-SHA-256"), true);
    run(&words("-F data/client.properties users add ada --password -MARKER"), false);
    for (login, succeeds) in [
        ("PLAIN -X sasl.username=ada -X sasl.password=MARKER", true),
        ("PLAIN -X sasl.username=ada -X sasl.password=MARKER2", false),
        ("SCRAM-SHA-256 -X sasl.username=ada -X sasl.password=MARKER", true),
        ("SCRAM-SHA-256 -X sasl.username=eve -X sasl.password=MARKER", false),
        ("SCRAM-SHA-512 -X sasl.username=ada -X sasl.password=MARKER", false),
        ("OAUTHBEARER -X sasl.oauthbearer.token.endpoint.url=file:token", false),
    ] {
        let tls = "-X security.protocol=SASL_SSL -X ssl.truststore.location=data/ca.pem";
        run(
            &words(&format!("-b {bootstrap} topics list {tls} -X sasl.mechanism={login}")),
            succeeds,
        );
    }
    for setting in [
        "MARKER",
        "sasl.password=MARKER",
        "sasl.jaas.config=PlainLoginModule required user_a=MARKER;",
        "listener.name.ssl.plain.sasl.jaas.config=PlainLoginModule required user_a=\"MARKER;",
        "listener.name.ssl.plain.sasl.jaas.config=MARKER required;",
        "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMARKERAA\n-----END PRIVATE KEY-----",
        "ssl.keystore.password=MARKER",
    ] {
        let line = "broker --data other -X listeners=SSL://127.0.0.1:0 -X \
            ssl.keystore.certificate.chain=${file:data/ca.pem} -X";
        run(&[&words(line)[..], &[setting]].concat(), false);
    }
    broker.signal(Signal::TERM);
    broker.finish().ok();
    let setup = read(&sandbox, "secured.json");
    sandbox.file("data/secured.json", r#"{"tls":"MARKER"}"#);
    run(&words("broker --port 0"), false);

    let log = read(&sandbox, "../trace.log");
    for expected in [
        "has logged in",
        "with PLAIN failed",
        "with SCRAM-SHA-256 failed",
        "with OAUTHBEARER failed",
        "secured.json is corrupt",
    ] {
        assert!(log.contains(expected), "the log lacks `{expected}`");
    }
    let key = setup.split_once("PRIVATE KEY").unwrap().1.split("\\n").nth(2).unwrap();
    let admin = read(&sandbox, "admin.properties");
    let client = read(&sandbox, "client.properties");
    for secret in [
        "MARKER",
        "77, 65, 82, 75",
        "salted_password",
        "stored_key",
        key,
        password_in(&admin),
        password_in(&client),
    ] {
        assert_eq!(log.lines().find(|line| line.contains(secret)), None);
    }
    assert!(!(read(&sandbox, "cluster.json") + &read(&sandbox, "cluster.log")).contains("MARKER"));
}

/// Each stranger offers all but the end of the largest token: 150 MiB in all.
#[cfg(target_os = "linux")]
#[test]
fn security_37_strangers_hold_less_than_48_mib() {
    let sandbox = Sandbox::new();
    let line = "broker -X listeners=SASL_PLAINTEXT://127.0.0.1:0 -X \
        sasl.enabled.mechanisms=OAUTHBEARER -X \
        sasl.server.callback.handler.class=OAuthBearerUnsecuredValidatorCallbackHandler";
    let (broker, bootstrap) = start(&sandbox, &words(line));
    let peak_kib = || -> usize {
        let status = fs::read_to_string(format!("/proc/{}/status", broker.id())).unwrap();
        status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
    };
    let before = peak_kib();
    let handshake = b"\0\0\0\x17\0\x11\0\0\0\0\0\0\0\0\0\x0bOAUTHBEARER";
    let attack = [&handshake[..], &(512_u32 << 10).to_be_bytes(), &vec![b'n'; 511 << 10]].concat();
    let mut strangers = Vec::new();
    for _ in 0..300 {
        let mut stranger = TcpStream::connect(&bootstrap).unwrap();
        stranger.set_nonblocking(true).unwrap();
        // It fails when the socket's buffers are full.
        let _sent = stranger.write_all(&attack);
        stranger.set_nonblocking(false).unwrap();
        // The response to the handshake: the broker has accepted the connection.
        let _answered = stranger.peek(&mut [0]);
        strangers.push(stranger);
    }
    let grown = peak_kib().saturating_sub(before);
    println!("the broker has grown by {grown} KiB");
    assert!(grown < 48 << 10, "{grown} KiB");
}

#[test]
fn new_data_directory_is_private_and_ignored_by_git() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t"));
    assert_eq!(fs::metadata(sandbox.data()).unwrap().permissions().mode() & 0o777, 0o700);
    assert_eq!(read(&sandbox, ".gitignore"), "*\n");
}

#[test]
fn command_does_not_reopen_a_secured_broker_without_login() {
    let sandbox = Sandbox::new();
    let line =
        "broker -X listeners=SASL_PLAINTEXT://127.0.0.1:0 -X sasl.enabled.mechanisms=SCRAM-SHA-256";
    start(&sandbox, &words(line)).0.kill();
    assert!(sandbox.run(&words("topics list")).error(1).contains("the secured broker on"));
    sandbox.broker("0").0.kill();
    sandbox.ok(&words("topics list"));
}

#[test]
fn link_in_the_default_directory_is_not_followed() {
    for name in ["milena-command", "logs/t-0/00000000000000000000.log"] {
        let sandbox = Sandbox::with_data(".milena");
        fs::create_dir_all(sandbox.data().join("logs/t-0")).unwrap();
        fs::write(sandbox.data().join(".lock"), "").unwrap();
        std::os::unix::fs::symlink(sandbox.file("victim", "kept"), sandbox.data().join(name))
            .unwrap();
        for command in ["topics list", "broker --brokers 1 --port 0"] {
            let error = sandbox.run(&words(&format!("{command} --data ./.milena"))).error(1);
            assert!(error.contains(&format!("{name} is a symbolic link")), "{error}");
        }
        assert_eq!(read(&sandbox, "../victim"), "kept");
    }
}

#[test]
fn metrics_09_page_stays_on_loopback_and_can_need_a_token() {
    let sandbox = Sandbox::new();
    let line = words("broker --host 0.0.0.0 --port 0 --metrics 0");
    let mut broker = sandbox.start_with_variable("MILENA_METRICS_TOKEN=chosen", &line);
    let announcement = broker.first_error();
    assert!(announcement.contains("http://127.0.0.1:"), "{announcement}");
    for (token, status) in [("", "401"), ("chose", "401"), ("chosen", "200")] {
        let mut stream = TcpStream::connect(announcement.split('/').nth(2).unwrap()).unwrap();
        write!(stream, "GET /metrics HTTP/1.1\r\nAuthorization: Bearer {token}\r\n\r\n").unwrap();
        assert_eq!(std::io::read_to_string(stream).unwrap().split(' ').nth(1), Some(status));
    }
}

#[test]
fn mistyped_principals_get_a_warning() {
    let sandbox = Sandbox::new();
    assert!(
        sandbox
            .run_with(&words("users add User:bob"), "secret")
            .stderr
            .contains("add the user bob")
    );
    let end = sandbox.run(&words("acls add --deny-principal user:bob --producer -t t"));
    assert!(end.stderr.contains("user:bob matches no user"), "{end:?}");
}
