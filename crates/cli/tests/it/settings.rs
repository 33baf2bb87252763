//! `-F` and `-X`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use milena::{Admin, ClientConfig, Consumer, Producer};
use milena_broker::BrokerConfig;

use crate::support::{Sandbox, words};

#[test]
fn one_file_serves_all_commands() {
    let server = Sandbox::new();
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = server.broker("0");
    sandbox.file("address", bootstrap);
    sandbox.file(
        "p",
        "bootstrap.servers=${file:address}\nmax.request.size=200\nbatch.size=100\n\
         fetch.min.bytes=1",
    );
    let line = format!("{}\n", "x".repeat(500));
    let error = sandbox.run_with(&["-F", "p", "produce", "-t", "t"], &line).stderr;
    assert!(error.contains("max.request.size"), "{error}");
    sandbox.run_with(&["produce", "-F", "p", "-t", "t", "-X", "max.request.size=1000"], &line).ok();
    assert_eq!(sandbox.ok(&["consume", "-F", "p", "-t", "t", "-e"]), line);
    assert_eq!(sandbox.ok(&["topics", "list", "-F", "p"]), server.ok(&["topics", "list"]));
    assert!(!sandbox.data().exists(), "no embedded broker was started");
}

#[test]
fn malformed_setting_is_not_repeated_in_the_error() {
    let error = Sandbox::new().run(&["metadata", "-X", "sasl.password:MARKER"]).error(2);
    assert!(error.contains("expected key=value") && !error.contains("MARKER"), "{error}");
}

#[test]
fn data_option_overrides_the_bootstrap_variable() {
    let sandbox = Sandbox::new();
    for line in ["--data data topics create -t t", "topics delete t --data data"] {
        sandbox.start_with_variable("MILENA_BOOTSTRAP=invalid", &words(line)).finish().ok();
    }
    assert!(sandbox.run(&words("ui --brokers 1 --data data")).error(2).contains("omit --data"));
}

#[test]
fn incident_without_a_fault_ignores_the_bootstrap_variable() {
    let sandbox = Sandbox::new();
    let mut incident = sandbox.start_with_variable("MILENA_BOOTSTRAP=invalid", &["incident"]);
    assert!(incident.lines().any(|line| line.contains("embedded")));
}

#[test]
fn ids_from_the_file_are_announced() {
    let sandbox = Sandbox::new();
    sandbox.file("p", "group.id=g\ntransactional.id=x");
    assert!(
        sandbox
            .run_with(&words("--data data -F p produce -t t"), "a")
            .stderr
            .contains("using transactional.id=x of -F")
    );
    assert!(
        sandbox
            .run(&words("--data data -F p consume -t t -c 1"))
            .stderr
            .contains("using group.id=g of -F")
    );
}

/// Collects every word in the sources that has the form of a setting's name, so that a new setting
/// is tested without a change here.
fn collect_names(folder: &Path, names: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_names(&path, names);
            continue;
        }
        let text = fs::read_to_string(&path).unwrap_or_default();
        let separators: &[char] = if path.extension().is_some_and(|end| end == "rs") {
            &['"']
        } else {
            &[' ', '\t', '\n']
        };
        let is_name = |word: &&str| {
            word.contains('.')
                && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.'))
        };
        names.extend(text.split(separators).filter(is_name).map(str::to_owned));
    }
}

/// Text in which a secret typically ends up in the wrong place.
fn misplaced(secret: &str) -> [String; 3] {
    [
        secret.to_owned(),
        format!("SASL_SSL://ada:{secret}@kafka:9092"),
        format!("1,x sasl.password={secret}"),
    ]
}

#[test]
fn settings_11_errors_of_clients_and_brokers_do_not_repeat_a_secret() {
    // Only digits, because an error may change the case of letters.
    let secret = rand::random_range(10_u64.pow(11)..10_u64.pow(12)).to_string();
    let mut names = BTreeSet::from(["acks", "retries", "listeners"].map(str::to_owned));
    for package in ["core", "client", "security", "server-security", "broker", "storage"] {
        collect_names(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(package).join("src"),
            &mut names,
        );
    }
    names.extend(misplaced(&secret));
    let mut errors = 0;
    let mut leaks = BTreeSet::new();
    for name in &names {
        for value in misplaced(&format!("{secret}x")) {
            // Without an address no client starts, so valid settings cost no time.
            let config = ClientConfig::new("");
            let secured = config
                .clone()
                .set("security.protocol", "SASL_PLAINTEXT")
                .set("sasl.mechanism", "OAUTHBEARER")
                .set("sasl.oauthbearer.token.endpoint.url", "http://localhost:1/token")
                .set("sasl.oauthbearer.client.credentials.client.id", "id")
                .set("sasl.oauthbearer.client.credentials.client.secret", "secret");
            let results = [
                Admin::new(secured.set(name, &value))
                    .err()
                    .map(|error| format!("{error} {error:?}")),
                Producer::builder(&config)
                    .set(name, &value)
                    .build()
                    .err()
                    .map(|error| format!("{error} {error:?}")),
                Consumer::builder(&config)
                    .group("g")
                    .set(name, &value)
                    .build()
                    .err()
                    .map(|error| format!("{error} {error:?}")),
                BrokerConfig::new("data")
                    .set(name, &value)
                    .err()
                    .map(|error| format!("{error} {error:?}")),
            ];
            for error in results.into_iter().flatten() {
                errors += usize::from(error.contains("expected"));
                leaks.extend(error.contains(&secret).then_some(error));
            }
        }
    }
    assert!(leaks.is_empty(), "{leaks:#?}");
    assert!(errors > 1_000, "only {errors} values were refused");
}

#[test]
fn settings_11_errors_of_the_command_do_not_repeat_a_secret() {
    let sandbox = Sandbox::new();
    let secret = format!("Pw{:x}", rand::random::<u64>());
    sandbox.file("joined", format!("bootstrap.servers=a:1\nlinger.ms=5\\\nsasl.password={secret}"));
    sandbox.file("broker", format!("{secret}\nnum.partitions={secret}"));
    for (line, advice) in [
        (format!("topics list -b a:1,ada:{secret}@kafka:9092"), "in entry 2 of the list"),
        (
            format!("doctor -b Endpoint=sb://a.example/;SharedAccessKey={secret}="),
            "expected host:port",
        ),
        (format!("produce -t t -b a:1 -X bootstrap.servers=ada:{secret}@kafka:9092"), "with -b"),
        (format!("produce -t t -b a:1 -X sasl.password:{secret}"), "expected key=value"),
        (format!("produce -t t -b a:1 -X sasl.password:{secret}=="), "unknown setting"),
        (format!("produce -t t -b a:1 -X security.protocol={secret}"), "security.protocol"),
        ("produce -t t -F joined".to_owned(), "`linger.ms=[hidden]`: expected a whole number"),
        (format!("topics create t -b a:1 -c {secret}"), "expected key=value"),
        (format!("configs alter -b a:1 -t t ssl.key.password:{secret}"), "expected key=value"),
        (format!("broker -X listeners=SSL://ada:{secret}@kafka:9092"), "expected a list such as"),
        ("broker broker".to_owned(), "num.partitions"),
    ] {
        let errors = sandbox.run(&words(&line)).stderr;
        assert!(errors.contains(advice) && !errors.contains(&secret), "{line}: {errors}");
    }
}
