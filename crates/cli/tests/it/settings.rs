//! `-F` and `-X`.

use crate::support::{Sandbox, words};

#[test]
fn one_file_serves_all_commands() {
    let (server, sandbox) = (Sandbox::new(), Sandbox::new());
    let (_broker, bootstrap) = server.broker("0");
    sandbox.file("address", bootstrap);
    sandbox.file(
        "p",
        "bootstrap.servers=${file:address}\nmax.request.size=200\nbatch.size=100\nfetch.min.bytes=1",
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
fn missing_brokers_do_not_silently_mean_the_embedded_one() {
    let sandbox = Sandbox::new();
    assert!(sandbox.run(&words("--bootstrap= produce -t t")).error(2).contains("-b is empty"));
    sandbox.file("p", "security.protocol=SSL");
    assert!(sandbox.run(&words("-F p topics list")).error(2).contains("p has no bootstrap.servers: add -b"));
    sandbox.file("p", "acks=all");
    assert!(sandbox.run(&words("-F p topics list")).stderr.contains("using the embedded broker"));
}

#[test]
fn ids_from_the_file_are_announced() {
    let sandbox = Sandbox::new();
    sandbox.file("p", "group.id=g\ntransactional.id=x");
    assert!(
        sandbox.run_with(&words("-F p produce -t t"), "a").stderr.contains("using transactional.id=x of -F")
    );
    assert!(sandbox.run(&words("-F p consume -t t -c 1")).stderr.contains("using group.id=g of -F"));
}
