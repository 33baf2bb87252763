//! Invalid input: each error is one line, and the exit code is not 0.

use std::net::TcpListener;

use rustix::process::Signal;

use crate::support::{Finished, Sandbox, words};

#[test]
fn files_that_cannot_be_read() {
    let sandbox = Sandbox::new();
    let error = sandbox.run(&["produce", "-t", "t", "missing.txt"]).error(1);
    assert!(error.starts_with("milena: cannot read missing.txt: No such file"), "{error}");
    let error = sandbox.run(&["produce", "-t", "t", "."]).error(1);
    assert!(error.contains(". is a directory"), "{error}");
    assert!(!sandbox.data().exists(), "no broker is started for a file that is not there");
}

#[test]
fn separators_properties_and_formats() {
    let sandbox = Sandbox::new();
    let error = sandbox.run(&["produce", "-t", "t", "-K", ""]).error(2);
    assert!(error.contains("the separator is empty"), "{error}");
    let error = sandbox.run(&["produce", "-t", "t", "-X", "linger.mss=5"]).error(2);
    assert_eq!(error, "milena: unknown setting `linger.mss`; did you mean `linger.ms`?");
    let error = sandbox.run(&["produce", "-t", "t", "-X", "linger.ms"]).error(2);
    assert!(error.contains("expected key=value"), "{error}");
    let error = sandbox
        .run(&["produce", "-t", "t", "-X", "acks=1", "-X", "enable.idempotence=true"])
        .error(2);
    assert!(error.contains("enable.idempotence"), "{error}");
    let error = sandbox.run(&["consume", "-t", "t", "-f", "%z"]).error(2);
    assert!(error.contains("`%z` is not a valid token"), "{error}");
    let error = sandbox.run(&["consume", "-t", "t", "-o", "start"]).error(2);
    assert!(error.contains("expected beginning, end, an offset"), "{error}");
    let error = sandbox.run(&["consume", "-t", "t", "-X", "non.sense=1"]).error(2);
    assert!(error.contains("unknown setting `non.sense`"), "{error}");
    let error = sandbox.run(&["consume", "-t", "t", "-X", "enable.auto.commit=false"]).error(2);
    assert!(error.ends_with("needs a group: add -g GROUP"), "{error}");
    let error = sandbox.run(&["broker", "-X", "non.sense=1"]).error(2);
    assert!(error.contains("unknown broker setting `non.sense`"), "{error}");
    for command in
        [&["produce", "-t", "t"][..], &["consume", "-t", "t"], &["topics", "list"], &["metadata"]]
    {
        let twice = ["-b", "a:9092", "-X", "bootstrap.servers=b:9092"];
        let error = sandbox.run(&[command, &twice].concat()).error(2);
        assert!(error.contains("specify the brokers with -b: `-b b:9092`"), "{error}");
    }
    let error = sandbox.run(&["produce", "-t", "t", "-b", "host:no-port"]).error(2);
    assert!(error.contains("bootstrap.servers") && error.contains("host:port"), "{error}");
}

#[test]
fn invalid_json_ends_the_run_after_the_earlier_records() {
    let sandbox = Sandbox::new();
    let file = sandbox.file("in.jsonl", "{\"k\":1}\n{\"k\":2}\n{\"k\":\n{\"k\":4}\n");
    let end = sandbox.run(&["produce", "-t", "t", "--json-key", "k", file.to_str().unwrap()]);
    assert!(
        String::from_utf8_lossy(&end.stdout).starts_with("2 records acknowledged"),
        "{:?}",
        end.stdout
    );
    let error = end.error(1);
    assert!(error.contains("in.jsonl:3: not a JSON object"), "{error}");
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e", "-f", r"%k\n"]), "1\n2\n");

    let error =
        sandbox.run_with(&["produce", "-t", "u", "--json-key", "k"], "{\"j\":1}\n").error(1);
    assert!(error.starts_with("milena: standard input:1: no field `k`"), "{error}");
}

/// Returns a socket that does not listen, and an address that refuses connections. While the socket
/// exists, no other test gets that port.
pub(crate) fn refusing_port() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    // macOS drops the packets to a port that is bound, but does not listen. No program uses port 1.
    let port = if cfg!(target_os = "linux") { socket.local_addr().unwrap().port() } else { 1 };
    (socket, format!("127.0.0.1:{port}"))
}

#[test]
fn missing_cluster_is_an_error() {
    let sandbox = Sandbox::new();
    let (_socket, address) = refusing_port();
    let args = ["produce", "-t", "t", "-b", &address, "-X", "max.block.ms=2000"];
    let error = sandbox.run_with(&args, "a\n").error(1);
    assert!(error.contains(&address) && error.contains("refused"), "{error}");
    assert!(error.contains("standard input:1"), "{error}");
    assert!(!sandbox.data().exists(), "a cluster was named, so no broker is started");
}

#[test]
fn silent_brokers_are_named_while_the_command_waits() {
    let sandbox = Sandbox::new();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let (_socket, refusing) = refusing_port();
    let silent_address = silent.local_addr().unwrap().to_string();
    let list = format!("{refusing},{silent_address}");
    for (command, limit) in [
        (&["produce", "-t", "t"][..], "60000 ms have passed (max.block.ms)"),
        (
            &["produce", "-t", "t", "-X", "max.block.ms=900000"],
            "900000 ms have passed (max.block.ms)",
        ),
        (&["consume", "-t", "t"], "60000 ms have passed (default.api.timeout.ms)"),
        (&["topics", "list", "-X", "default.api.timeout.ms=70000"], "70000 ms have passed"),
        (&["metadata"], "60000 ms have passed (default.api.timeout.ms)"),
        (&["metadata", "--watch"], "until Ctrl-C"),
    ] {
        let mut running = sandbox.start(&[command, &["-b", &list]].concat());
        let output = running.first_error();
        assert!(output.starts_with("milena: no broker has answered yet ("), "{output}");
        assert!(output.contains(&refusing) && output.contains("refused"), "{output}");
        assert!(output.contains(&silent_address) && output.contains(limit), "{output}");
        assert!(output.contains("`milena doctor`"), "{output}");
        running.signal(Signal::INT);
        running.finish();
    }
}

#[test]
fn refused_connection_ends_a_command_before_its_timeout() {
    let sandbox = Sandbox::new();
    let (_socket, address) = refusing_port();
    let commands = [
        "produce t",
        "produce t -X transactional.id=a",
        "consume t",
        "consume t -g g -e",
        "topics list",
        "metadata",
    ];
    let running = commands.map(|line| sandbox.start(&words(&format!("{line} -b {address}"))));
    for mut running in running {
        let _open_input = running.stdin();
        let Finished { status, stderr, .. } = running.finish();
        assert_eq!(status.code(), Some(1), "{stderr}");
        for part in [
            address.as_str(),
            "refused",
            "to wait for a cluster that is starting",
            "`milena doctor`",
        ] {
            assert!(stderr.contains(part), "{stderr}");
        }
    }
}

#[test]
fn refused_connection_is_retried_with_an_explicit_timeout_or_without_any() {
    let sandbox = Sandbox::new();
    let (_socket, address) = refusing_port();
    let commands = [
        "produce t -X transactional.id=a -X max.block.ms=60000",
        "topics list -X default.api.timeout.ms=60000",
        "consume t -g g",
        "metadata --watch",
    ];
    let running = commands.map(|line| sandbox.start(&words(&format!("{line} -b {address}"))));
    for mut running in running {
        let notice = running.first_error();
        assert!(notice.starts_with("milena: no broker has answered yet ("), "{notice}");
    }
}

#[test]
fn topics_and_partitions_that_are_not_there() {
    let sandbox = Sandbox::new();
    let error = sandbox.run(&["consume", "-t", "nope", "-e"]).error(1);
    assert!(error.contains("nope"), "{error}");
    sandbox.run(&["topics", "describe", "nope"]).error(1);
    assert!(!sandbox.data().exists(), "no broker is started for a topic that cannot be there");
    sandbox.run_with(&["produce", "-t", "t"], "a\n").ok();
    let error = sandbox.run(&["topics", "describe", "nope"]).error(1);
    assert!(error.starts_with("milena: there is no topic nope;"), "{error}");
    let error = sandbox.run(&["consume", "-t", "t", "-p", "7", "-e"]).error(1);
    assert!(error.contains('7') && error.contains('t'), "{error}");
    let error = sandbox
        .run_with(&["produce", "-t", "t", "-p", "7", "-X", "max.block.ms=3000"], "a\n")
        .error(1);
    assert!(error.contains("7") && error.contains("[0, 1)"), "{error}");
    let error = sandbox.run_with(&["produce", "-t", "no good"], "a\n").error(1);
    assert!(error.contains("no good"), "{error}");
}

#[test]
fn directory_or_port_in_use_is_an_error() {
    let sandbox = Sandbox::new();
    let (broker, bootstrap) = sandbox.broker("0");
    let error = sandbox.run(&["broker", "--port", "0"]).error(1);
    assert!(error.contains(&bootstrap) && error.contains(&broker.id()), "{error}");
    let file = sandbox.file("file", "");
    let error = sandbox.run(&["topics", "list", "--data", file.to_str().unwrap()]).error(1);
    assert!(error.contains(file.to_str().unwrap()) && error.contains("--data"), "{error}");
    assert!(error.contains("is not a directory"), "{error}");
    let port = bootstrap.rsplit_once(':').unwrap().1;
    let error = sandbox.run(&["broker", "--port", port]).error(1);
    assert!(
        error.contains(&broker.id()),
        "the error must say that the broker is already running: {error}"
    );
    for brokers in [&[][..], &["--brokers", "1"], &["--brokers", "3"]] {
        let command = [&["broker", "--port", port, "--data", "elsewhere"], brokers].concat();
        let error = sandbox.run(&command).error(1);
        assert!(error.contains(&bootstrap) && error.contains("--port"), "{error}");
        assert!(!sandbox.data().with_file_name("elsewhere").exists(), "something is left behind");
    }
}

#[test]
fn escape_sequence_in_an_error_of_the_broker_is_escaped() {
    let error =
        Sandbox::new().run(&["topics", "create", "-t", "t", "-c", "\x1b]0;T\x07=1"]).error(1);
    assert!(error.contains(r"\u001b]0;T\u0007") && !error.contains(char::is_control), "{error:?}");
}

#[test]
fn directory_of_a_single_broker_names_the_way_to_a_cluster() {
    let sandbox = Sandbox::new();
    sandbox.ok(&["topics", "create", "-t", "t"]);
    assert!(
        sandbox
            .run(&["broker", "--secured", "-p", "0"])
            .error(2)
            .contains("another data directory (--data)")
    );
    assert!(sandbox.run(&["cluster", "status"]).error(1).contains("--data NEW_DIR"));
}

#[test]
fn directory_of_another_program_is_not_changed() {
    for file in ["logs/app-1/today.log", "controller.log", "meta.properties"] {
        let sandbox = Sandbox::new();
        let path = sandbox.data().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, "precious").unwrap();
        for command in [
            &["produce", "-t", "t"][..],
            &["broker", "-p", "0"],
            &["broker", "--brokers", "3", "-p", "0"],
        ] {
            let error = sandbox.run(command).error(1);
            assert!(error.contains("directory with --data"), "{error}");
        }
        assert!(
            sandbox.run(&["topics", "list"]).stderr.contains("has no data of the embedded broker")
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "precious");
        assert_eq!(std::fs::read_dir(sandbox.data()).unwrap().count(), 1);
    }
}

#[test]
fn advice_names_options_instead_of_rust() {
    let sandbox = Sandbox::new();
    for (setting, advice) in [
        ("session.timeout.ms=1", "consumers in a group. Use it with `milena consume -g GROUP`."),
        ("ssl.key.location=x", "Put key and chain into one file."),
        ("enable.partition.eof=true", "Use `milena consume -e`."),
    ] {
        let error = sandbox.run(&["produce", "t", "-X", setting]).error(2);
        assert!(error.trim_end().ends_with(advice), "{error}");
    }
}
