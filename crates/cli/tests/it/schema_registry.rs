//! The option `--schema-registry` of `milena broker` and `milena check`.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use crate::support::{Running, Sandbox, words};

fn start(sandbox: &Sandbox) -> (Running, String) {
    let mut broker = sandbox.start(&words("broker --port 0 --schema-registry 0"));
    let url = broker.lines().nth(1).unwrap();
    (broker, url.strip_prefix("http://").unwrap().to_owned())
}

/// Registers a schema under the subject `s`, and returns the response.
fn register(address: &str, schema: &str, timeout: Option<Duration>) -> io::Result<String> {
    let address = address.parse().unwrap();
    let mut stream = timeout.map_or_else(
        || TcpStream::connect(address),
        |limit| TcpStream::connect_timeout(&address, limit),
    )?;
    stream.set_read_timeout(timeout)?;
    let body = serde_json::json!({ "schema": schema }).to_string();
    let mut response = String::new();
    let request = format!(
        "POST /subjects/s/versions HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response).map(|_| response)
}

#[test]
fn schema_server_03_schemas_survive_a_killed_process() {
    let sandbox = Sandbox::new();
    for (schema, id) in [(r#""int""#, r#""id":1"#), (r#""long""#, r#""id":2"#)] {
        let (broker, address) = start(&sandbox);
        let response = register(&address, schema, None).unwrap();
        assert!(response.contains(id), "{response}");
        broker.kill();
    }
}

#[test]
fn schema_server_07_cluster_command_has_its_faults() {
    let sandbox = Sandbox::new();
    let (_broker, address) = start(&sandbox);
    for fault in ["cluster black-hole-schema-registry", "cluster delay-schema-registry 600s"] {
        sandbox.ok(&words(fault));
        assert!(
            register(&address, r#""int""#, Some(Duration::from_millis(200))).is_err(),
            "{fault}"
        );
        sandbox.ok(&words("cluster heal"));
        assert!(register(&address, r#""int""#, None).unwrap().contains(r#""id":1"#), "{fault}");
    }
}

#[test]
fn error_for_a_used_port_names_the_option() {
    let used = TcpListener::bind("127.0.0.1:0").unwrap();
    let line =
        format!("broker --memory --port 0 --schema-registry {}", used.local_addr().unwrap().port());
    let finished = Sandbox::new().run(&words(&line));
    assert!(
        !finished.status.success()
            && finished.stderr.contains("another port for --schema-registry")
    );
}

#[test]
fn schema_server_09_checked_program_gets_url_and_feed() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", "{ \"n\": 7 }\n".repeat(100));
    sandbox.file(
        "n.avsc",
        r#"{"type": "record", "name": "N", "fields": [{"name": "n", "type": "int"}]}"#,
    );
    let options = "check --schema-registry --feed t=lines --feed-schema t=n.avsc --rate 1000 \
        --scenario rebalance -X group.consumer.min.heartbeat.interval.ms=200 -X \
        group.consumer.heartbeat.interval.ms=200";
    let script = "test \"$SCHEMA_REGISTRY_URL\" = {schema-registry} && exec \"$0\" -b {bootstrap} \
        consume -t t -g g -X auto.commit.interval.ms=100 >> rows";
    let commands = ["--reset", "rm -f rows", "--observe", "sort -u rows", "--", "sh", "-c"];
    let arguments =
        [&words(options)[..], &commands, &[script, env!("CARGO_BIN_EXE_milena")]].concat();
    sandbox.ok(&arguments);
    let log = std::fs::read_to_string(sandbox.data().with_file_name("rows")).unwrap();
    // The prefix with the id 1, and the number 7 in Avro.
    let record = "\0\0\0\0\x01\x0e";
    assert!(log.lines().filter(|line| *line == record).count() >= 100, "{log:.500}");

    sandbox.file("lines", "{ \"n\": 7 }\n\n{ \"n\": true }\n");
    let error = sandbox.run(&arguments).error(2);
    assert!(error.contains("line 3 of lines"), "{error}");
}
