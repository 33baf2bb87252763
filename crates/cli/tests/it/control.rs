//! `milena broker --stdio`, and its page in the book.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::net::TcpStream;
use std::process::ChildStdin;

use serde_json::{Value, json};

use crate::support::{Running, Sandbox, words};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/control.md");
/// For waits that must not end by themselves.
const LONG_MS: u64 = 300_000;

struct StdioCluster {
    process: Running,
    input: Option<ChildStdin>,
    output: Box<dyn Iterator<Item = String>>,
    hello: Value,
    /// The responses that the test has not asked for yet.
    unread: Vec<Value>,
}

impl StdioCluster {
    fn start(sandbox: &Sandbox, options: &str) -> Self {
        let mut process = sandbox.start(&words(&format!("broker --stdio {options}")));
        let input = Some(process.stdin());
        let mut output = Box::new(process.lines());
        let hello = serde_json::from_str(&output.next().unwrap()).unwrap();
        Self { process, input, output, hello, unread: Vec::new() }
    }

    fn bootstrap(&self) -> String {
        self.hello["bootstrap"].as_str().unwrap().to_owned()
    }

    fn send_bytes(&mut self, line: &[u8]) {
        self.input.as_mut().unwrap().write_all(&[line, b"\n"].concat()).unwrap();
    }

    fn send(&mut self, request: &Value) {
        self.send_bytes(request.to_string().as_bytes());
    }

    fn receive(&mut self, id: impl Into<Value>) -> Value {
        let id = id.into();
        loop {
            if let Some(index) = self.unread.iter().position(|response| response["id"] == id) {
                return self.unread.remove(index);
            }
            self.unread
                .push(serde_json::from_str(&self.output.next().expect("a response")).unwrap());
        }
    }

    fn ask(&mut self, request: &Value) -> Value {
        self.send(request);
        self.receive(request["id"].clone())
    }

    #[track_caller]
    fn ok(&mut self, request: &Value) -> Value {
        let response = self.ask(request);
        assert_eq!(response["ok"], true, "{request}: {response}");
        response
    }

    fn broker(&mut self, id: usize) -> Value {
        self.ok(&json!({ "command": "status" }))["brokers"][id - 1].take()
    }
}

/// Returns the words between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the names that an error offers instead of an unknown one.
fn offered(error: &Value) -> BTreeSet<String> {
    let text = error["error"].as_str().unwrap();
    assert!(text.contains("unknown"), "{text}");
    quoted(text).skip(1).map(str::to_owned).collect()
}

#[test]
fn control_01_book_lists_each_command_with_its_fields() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let mut documented = BTreeMap::new();
    for table in page.split("| command | fields |").skip(1) {
        for row in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<&str> = row.split('|').collect();
            let fields: BTreeSet<_> =
                quoted(cells[2]).map(|field| field.replace('?', "")).collect();
            documented.extend(quoted(cells[1]).map(|command| (command.to_owned(), fields.clone())));
        }
    }
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory");
    let commands = offered(&cluster.ask(&json!({ "command": "?" })));
    let with_fields = |command: String| {
        let fields = offered(&cluster.ask(&json!({ "command": command, "?": 0 })));
        (command, fields)
    };
    assert_eq!(commands.into_iter().map(with_fields).collect::<BTreeMap<_, _>>(), documented);
}

/// Whether `actual` has the fields and types of an example. Lists can be longer, and each value can
/// be null.
fn has_shape(actual: &Value, example: &Value) -> bool {
    match (actual, example) {
        (_, Value::String(text)) if text == "…" => true,
        (Value::Object(actual), Value::Object(example)) => {
            actual.keys().collect::<BTreeSet<_>>() == example.keys().collect()
                && example.iter().all(|(key, value)| has_shape(&actual[key], value))
        }
        (Value::Array(actual), Value::Array(example)) => {
            actual.is_empty() <= example.is_empty()
                && actual.iter().zip(example).all(|(actual, example)| has_shape(actual, example))
        }
        (Value::Null, _) | (_, Value::Null) => true,
        _ => std::mem::discriminant(actual) == std::mem::discriminant(example),
    }
}

fn assert_fields_are_in(page: &str, value: &Value) {
    for (key, value) in value.as_object().into_iter().flatten() {
        assert!(
            page.contains(&format!("`{key}`")) || page.contains(&format!("\"{key}\":")),
            "{key}"
        );
        assert_fields_are_in(page, value);
    }
    value.as_array().into_iter().flatten().for_each(|value| assert_fields_are_in(page, value));
}

#[test]
fn control_01_examples_of_the_book_run() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let sandbox = Sandbox::new();
    let options = "--memory --brokers 3 -X broker.session.timeout.ms=20000 -X \
        group.initial.rebalance.delay.ms=0";
    let mut cluster = StdioCluster::start(&sandbox, options);
    let mut consumer = None;
    let mut compared = 0;
    for line in page.replace("\n  ", "").lines() {
        if let Some(request) = line.strip_prefix("→ ") {
            if request.contains("wait-for-group") {
                let settings = "-X client.id=billing-1 -X auto.commit.interval.ms=50";
                let command =
                    format!("consume -b {} -g billing -t orders {settings}", cluster.bootstrap());
                consumer = Some(sandbox.start(&words(&command)));
            }
            cluster.send_bytes(request.as_bytes());
        } else if let Some(example) = line.strip_prefix("← ") {
            let example: Value = serde_json::from_str(example).unwrap();
            let actual =
                example.get("id").map_or(cluster.hello.clone(), |id| cluster.receive(id.clone()));
            let is_equal = |key| actual[key] == example[key];
            assert!(has_shape(&actual, &example), "{actual}\nis not like\n{example}");
            assert!(["ok", "kind", "protocol", "is_clean"].into_iter().all(is_equal), "{actual}");
            assert_fields_are_in(&page, &actual);
            compared += 1;
        }
    }
    assert!(consumer.is_some() && compared > 20, "{compared}");
}

#[test]
fn control_02_end_of_the_input_leaves_nothing() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory --brokers 3 --topic t");
    let wait = json!({
        "id": "wait",
        "command": "wait-for-records",
        "topic": "t",
        "count": 1,
        "timeout_ms": LONG_MS,
    });
    cluster.send(&wait);
    cluster.send(
        &json!({ "id": "play", "command": "play", "scenario": "outage", "timeout_ms": LONG_MS }),
    );
    cluster.ok(&json!({ "command": "slow-disk", "broker": 1, "ms": LONG_MS }));
    cluster.ok(&json!({ "command": "black-hole", "broker": 2 }));
    cluster.ok(&json!({ "command": "pause", "broker": 3 }));
    cluster.input = None;
    assert_eq!(cluster.receive("wait")["kind"], "cancelled");
    assert_eq!(cluster.receive("play")["kind"], "cancelled");
    cluster.process.finish().ok();
    assert_eq!(std::fs::read_dir(sandbox.data().parent().unwrap()).unwrap().count(), 0);
}

#[test]
fn control_02_unread_output_does_not_keep_the_process() {
    let sandbox = Sandbox::new();
    let mut process = sandbox.start(&words("broker --stdio"));
    let _unread = process.stdout();
    // The responses are larger than all buffers.
    process.stdin().write_all("{\"command\":\"?\"}\n".repeat(1000).as_bytes()).unwrap();
    process.finish().ok();
    assert!(sandbox.data().exists() && !sandbox.data().join("milena.control").exists());
}

#[test]
fn control_03_bad_lines_do_not_end_the_process() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory");
    let long = format!(r#"{{"id": 7, "command":"{}"}}"#, "x".repeat(16 << 20));
    let echoed = format!(r#"{{"command":"{}"}}"#, "ä".repeat(100_000));
    for (line, id, text) in [
        (long.as_bytes(), json!(7), "longer than 16 MiB"),
        (echoed.as_bytes(), json!(null), "unknown command"),
        (b"\xff\x00", json!(null), "not JSON"),
        (&[b'['; 10_000], json!(null), "not JSON"),
        (br#"{"id":"a","command":"status","for_ms":1}"#, json!("a"), "only a fault"),
        (br#"{"id":8,"command":"play","scenario":"flood"}"#, json!(8), "dead-host"),
        (br#"{"id":9,"command":"report","expect_keys":["t"]}"#, json!(9), "two topics"),
    ] {
        cluster.send_bytes(line);
        let response = cluster.receive(id);
        let error = response["error"].as_str().unwrap();
        assert!(
            response["kind"] == "invalid" && error.contains(text) && error.len() < 5000,
            "{response}"
        );
    }
    cluster.ok(&json!({ "command": "delay", "broker": 1, "ms": 1, "for_ms": u64::MAX }));
    assert_eq!(cluster.broker(1)["state"], "running");
}

#[test]
fn control_04_waits_overlap_and_have_a_limit() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory --topic t:4");
    let wait = |id: u32, count: u32, timeout_ms: u64| {
        json!({
            "id": id,
            "command": "wait-for-records",
            "topic": "t",
            "count": count,
            "timeout_ms": timeout_ms,
        })
    };
    cluster.send(&wait(1, 3, u64::MAX));
    assert_eq!(cluster.ask(&wait(2, 1, 1))["kind"], "timed-out");
    // Java's producer sends the key `21` to partition 0 of 4.
    let records = json!([
        { "partition": 3, "timestamp": 5 },
        { "key": "MjE=", "value": "/wA=" },
        { "partition": 3 },
    ]);
    let produced = cluster.ok(&json!({ "command": "produce", "topic": "t", "records": records }));
    let place = |partition, offset| json!({ "partition": partition, "offset": offset });
    assert_eq!(produced["records"], json!([place(3, 0), place(0, 0), place(3, 1)]));
    let read = cluster.receive(1)["records"].take();
    assert_eq!(
        [&read[0]["value"], &read[1]["value"], &read[1]["timestamp"]],
        [&json!("/wA="), &json!(null), &json!(5)]
    );
    let refused = cluster
        .ask(&json!({ "command": "produce", "topic": "t", "records": [{}, { "partition": 4 }] }));
    assert_eq!(refused["kind"], "failed");
    assert_eq!(cluster.ok(&json!({ "command": "records", "topic": "t" }))["records"], read);

    cluster.ok(&json!({ "command": "kill", "broker": 1 }));
    for id in 0..=1000 {
        cluster.send(&json!({
            "id": id,
            "command": "wait-for-leader",
            "topic": "none",
            "partition": 0,
            "timeout_ms": LONG_MS,
        }));
    }
    assert!(cluster.receive(1000)["error"].as_str().unwrap().contains("1000 requests are running"));
    cluster.ok(&json!({ "command": "cancel", "request": 500 }));
    assert_eq!(cluster.receive(500)["kind"], "cancelled");
    assert_eq!(cluster.broker(1)["state"], "down");
}

#[test]
fn control_05_stranger_gets_nothing_from_the_port() {
    let sandbox = Sandbox::new();
    let (_cluster, _) = sandbox.cluster();
    let file: Value =
        serde_json::from_slice(&std::fs::read(sandbox.data().join("milena.control")).unwrap())
            .unwrap();
    let connect = || TcpStream::connect(format!("127.0.0.1:{}", file["port"])).unwrap();
    let _silent: Vec<_> = (0..100).map(|_| connect()).collect();
    let mut stranger = connect();
    stranger
        .write_all(
            format!("{}\n{}\n", "0".repeat(32), json!({ "command": "kill", "broker": 1 }))
                .as_bytes(),
        )
        .unwrap();
    let mut received = Vec::new();
    // The end of the connection can be a reset.
    let _ = std::io::Read::read_to_end(&mut stranger, &mut received);
    assert_eq!(received, b"");
    assert!(!sandbox.ok(&["cluster", "status"]).contains("down"));
}

#[test]
fn control_06_handle_ends_only_its_fault() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--brokers 3 --topic t");
    let delay = |ms| json!({ "command": "delay", "broker": 2, "ms": ms });
    let end = |begun: &Value| json!({ "command": "end", "fault": begun["fault"] });
    let first = cluster.ok(&delay(1));
    let second = cluster.ok(&delay(2));
    cluster.ok(&end(&first));
    cluster.ok(&end(&first));
    assert_eq!(cluster.broker(2)["faults"], json!(["delayed by 2ms"]));
    // A shell shares the handles.
    sandbox.ok(&["cluster", "end", &second["fault"].to_string()]);
    assert_eq!(cluster.broker(2)["faults"], json!([]));
    assert_eq!(cluster.ask(&json!({ "command": "end", "fault": 3 }))["kind"], "failed");
    assert_eq!(sandbox.ok(&["cluster", "pause", "2"]), "3\n");
    let pause = cluster.ok(&json!({ "command": "pause", "broker": 2 }));
    cluster.ok(&end(&pause));
    assert_eq!(cluster.broker(2)["state"], "paused");
    sandbox.ok(&["cluster", "end", "3"]);

    let wait = |other_than: &Value, in_sync: u32| {
        json!({
            "command": "wait-for-leader",
            "topic": "t",
            "partition": 0,
            "other_than": other_than,
            "in_sync": in_sync,
            "timeout_ms": LONG_MS,
        })
    };
    let leader = cluster.ok(&wait(&json!(null), 3))["leader"].take();
    let kill = cluster.ok(&json!({ "command": "kill", "broker": leader }));
    let any_leader = json!({
        "command": "wait-for-leader",
        "topic": "t",
        "partition": 0,
        "timeout_ms": LONG_MS,
    });
    assert_ne!(cluster.ok(&any_leader)["leader"], leader);
    assert_ne!(cluster.ok(&wait(&leader, 2))["leader"], leader);
    let black_hole = cluster.ok(&json!({ "command": "black-hole", "broker": leader }));
    cluster.ok(&end(&kill));
    cluster.ok(&end(&black_hole));
    cluster.ok(&wait(&json!(null), 3));

    let intercept = json!({
        "command": "intercept",
        "api": "Produce",
        "action": "error=NOT_ENOUGH_REPLICAS",
        "times": 2,
    });
    let intercept = cluster.ok(&intercept);
    sandbox.run_with(&["produce", "-t", "t"], "a\n").ok();
    assert_eq!(cluster.ok(&end(&intercept))["hits"], 2);
}

#[test]
fn control_07_first_line_has_the_logins() {
    let sandbox = Sandbox::new();
    let cluster = StdioCluster::start(&sandbox, "--memory --secured --topic t");
    let options = |settings: &Value| -> Vec<String> {
        let pairs = settings.as_object().unwrap().iter();
        // Milena takes all of librdkafka's names but one.
        let option =
            |(key, value): (&String, &Value)| format!("-X{key}={}", value.as_str().unwrap());
        pairs
            .map(option)
            .map(|option| option.replace("ssl.ca.pem", "ssl.truststore.certificates"))
            .collect()
    };
    let run = |command: &str, settings: &Value| {
        let command = format!("{command} -b {}", cluster.bootstrap());
        let options =
            options(settings).into_iter().filter(|option| !option.starts_with("-Xbootstrap"));
        sandbox
            .run(&words(&command).into_iter().map(str::to_owned).chain(options).collect::<Vec<_>>())
    };
    let client = &cluster.hello["client"];
    let admin = &cluster.hello["admin"];
    for spelling in ["java", "librdkafka"] {
        assert!(run("topics list", &client[spelling]).ok().contains('t'));
        assert!(
            run("users list", &client[spelling]).stderr.contains("CLUSTER_AUTHORIZATION_FAILED")
        );
        assert!(run("users list", &admin[spelling]).ok().contains("client"));
    }
    let password = &client["librdkafka"]["sasl.password"];
    assert_eq!(
        client["login"],
        json!({ "mechanism": "SCRAM-SHA-256", "username": "client", "password": password })
    );
    let expected = json!({
        "bootstrap_servers": cluster.bootstrap(),
        "security_protocol": "SASL_SSL",
        "sasl_mechanism": "SCRAM-SHA-256",
        "sasl_plain_username": "client", "sasl_plain_password": password,
    });
    assert_eq!(client["kafka_python"], expected);
    assert_eq!(cluster.hello["ca_pem"], client["librdkafka"]["ssl.ca.pem"]);
}

#[test]
fn control_08_shell_plays_and_shows_the_report() {
    let sandbox = Sandbox::new();
    let (_cluster, _) = sandbox.cluster();
    assert_eq!(sandbox.ok(&words("cluster scenarios")).matches("dead-").count(), 2);
    sandbox.ok(&words("topics create -t t -r 3"));
    let idle = sandbox.run(&words("cluster play lost-acknowledgements -t t --wait 1ms"));
    assert!(
        idle.status.code() == Some(3) && idle.stdout.starts_with(b"lost-acknowledgements was not"),
        "{idle:?}"
    );

    sandbox.file("lines", (0..20_000).map(|number| format!("{number}\n")).collect::<String>());
    let producer = sandbox.start(&words(
        "produce -t t --rate 50 -X enable.idempotence=false -X client.id=careless lines",
    ));
    let played = sandbox.ok(&words("cluster play lost-acknowledgements -t t --seed 5"));
    assert!(played.contains("was played with --seed 5"), "{played}");
    producer.kill();
    let report = sandbox.run(&words("cluster report --exactly-once --html report.html"));
    let text = String::from_utf8_lossy(&report.stdout);
    assert!(report.status.code() == Some(1) && text.contains("careless"), "{report:?}");
    let html = std::fs::read_to_string(sandbox.data().with_file_name("report.html")).unwrap();
    assert!(html.contains(">duplicated<") && html.contains("writes: careless"), "{html}");
}

/// Asserts that no fault is left, and that all replicas of the topic `t` are in sync.
#[track_caller]
fn assert_recovered(cluster: &mut StdioCluster) {
    let status = cluster.ok(&json!({ "command": "status" }));
    assert!(
        status["faults"].as_array().unwrap().iter().all(|fault| !fault["ended_at"].is_null()),
        "{status}"
    );
    for broker in status["brokers"].as_array().unwrap() {
        assert!(broker["state"] == "running" && broker["faults"] == json!([]), "{status}");
    }
    cluster.ok(&json!({
        "command": "wait-for-leader",
        "topic": "t",
        "partition": 0,
        "in_sync": 3,
        "timeout_ms": 0,
    }));
}

#[test]
fn control_10_end_of_a_test_ends_any_two_faults_of_a_broker() {
    let sandbox = Sandbox::new();
    let options =
        "--memory --brokers 3 --topic t --fsync every-batch -X broker.session.timeout.ms=20000";
    let mut cluster = StdioCluster::start(&sandbox, options);
    let faults = ["kill", "pause", "black-hole", "fsync-fails"];
    for first in faults {
        for second in faults {
            cluster.ok(&json!({ "command": "begin-test" }));
            cluster.ok(&json!({ "command": first, "broker": 2 }));
            // A killed broker refuses some faults.
            cluster.ask(&json!({ "command": second, "broker": 2 }));
            cluster.ok(&json!({ "command": "end-test" }));
            assert_recovered(&mut cluster);
        }
    }
}

#[test]
fn control_10_end_of_a_test_keeps_the_faults_of_the_setup_and_of_a_running_test() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory");
    let delay = |ms| json!({ "command": "delay", "broker": 1, "ms": ms });
    cluster.ok(&delay(1));
    cluster.ok(&json!({ "command": "begin-test" }));
    cluster.ok(&json!({ "command": "pause", "broker": 1 }));
    cluster.ok(&json!({ "command": "begin-test" }));
    cluster.ok(&delay(2));
    cluster.ok(&json!({ "command": "end-test" }));
    assert_eq!(cluster.broker(1)["state"], "paused");
    cluster.ok(&json!({ "command": "end-test" }));
    assert_eq!(cluster.broker(1)["state"], "running");
    assert_eq!(cluster.broker(1)["faults"], json!(["delayed by 1ms"]));
}

#[test]
fn control_10_end_of_a_test_cancels_its_scenario() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory --brokers 3 --topic t");
    sandbox.file("lines", "line\n".repeat(20_000));
    let _producer =
        sandbox.start(&words(&format!("produce -b {} -t t --rate 50 lines", cluster.bootstrap())));
    cluster.send(
        &json!({ "id": "play", "command": "play", "scenario": "outage", "hold_ms": LONG_MS }),
    );
    cluster.send(&json!({ "id": "watch", "command": "watch" }));
    while cluster.receive("watch")["brokers"][0]["state"] == "running" {
        assert_eq!(cluster.unread, [] as [Value; 0], "the scenario has ended by itself");
    }
    cluster.ok(&json!({ "command": "end-test" }));
    assert_eq!(cluster.receive("play")["kind"], "cancelled");
    assert_recovered(&mut cluster);
}

#[test]
fn control_10_end_of_a_test_ends_a_fault_that_is_still_beginning() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory --brokers 3 --topic t");
    cluster.send(&json!({ "id": "stop", "command": "stop", "broker": 2 }));
    cluster.ok(&json!({ "command": "end-test" }));
    assert_eq!(cluster.receive("stop")["ok"], true);
    assert_recovered(&mut cluster);
}

#[test]
fn control_11_deleted_topic_comes_back_empty_and_is_no_loss() {
    let sandbox = Sandbox::new();
    let mut cluster = StdioCluster::start(&sandbox, "--memory --brokers 3");
    let delete = json!({ "command": "delete-topic", "topic": "t" });
    for _ in 0..2 {
        cluster.ok(&json!({ "command": "create-topic", "topic": "t" }));
        assert_eq!(
            cluster.ok(&json!({ "command": "records", "topic": "t" }))["records"],
            json!([])
        );
        sandbox.run_with(&["produce", "-t", "t", "-b", &cluster.bootstrap()], "a\n").ok();
        let report = cluster.ok(&json!({ "command": "report" }));
        assert_eq!(report["is_clean"], true, "{report}");
        cluster.ok(&delete);
    }
    assert_eq!(cluster.ask(&delete)["kind"], "failed");
}

/// The port is taken, so the error shows that the broker has tried it, and no other test can get in
/// between.
#[test]
fn control_12_port_in_listeners_is_used() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let run = Sandbox::new()
        .run(&words(&format!("broker --stdio --memory -X listeners=PLAINTEXT://{address}")));
    assert!(!run.status.success() && run.stderr.contains(&address), "{run:?}");
}

#[test]
fn first_line_has_the_protocol_of_a_listener_from_the_settings() {
    let sandbox = Sandbox::new();
    let options =
        "--memory -X listeners=SASL_PLAINTEXT://127.0.0.1:0 -X sasl.enabled.mechanisms=PLAIN";
    let client = &StdioCluster::start(&sandbox, options).hello["client"];
    for (library, key) in [
        ("java", "security.protocol"),
        ("librdkafka", "security.protocol"),
        ("kafka_python", "security_protocol"),
    ] {
        assert_eq!(client[library][key], "SASL_PLAINTEXT", "{client}");
    }
}
