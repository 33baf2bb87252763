//! `-F` and `-X`.

use crate::support::Sandbox;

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
