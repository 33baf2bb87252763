//! How `milena check` takes a service and reports to a CI system: containers, samples, logins,
//! milena.toml and JUnit.

use milena::{Producer, Record};
use milena_broker::internal::ClientTraffic;
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::{ApiKey, ErrorCode};
use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Finished, Sandbox, words};

const MILENA: &str = env!("CARGO_BIN_EXE_milena");

/// Runs `milena check` with a milena.toml, whose commands find `milena` in their `PATH`. Also
/// returns all that it has printed.
fn check(sandbox: &Sandbox, file: &str, options: &str) -> (Option<i32>, String) {
    sandbox.file("milena.toml", file);
    let Finished { status, stdout, stderr } =
        sandbox.run_script(&format!("exec milena check {options}"), &[]);
    (status.code(), String::from_utf8_lossy(&stdout).into_owned() + &stderr)
}

fn read(sandbox: &Sandbox, name: &str) -> String {
    std::fs::read_to_string(sandbox.data().with_file_name(name)).unwrap()
}

#[test]
fn check_37_secured_service_gets_the_headers_and_the_encoded_keys_of_a_sample() {
    let sandbox = Sandbox::new();
    let line = |id| {
        let rest =
            r#""key_encoding":"json","headers":[{"key":"ce_type","value":"paid"}],"payload":null"#;
        format!("{{\"tstype\":\"create\",\"key\":{{\"id\":{id}}},{rest}}}\n")
    };
    sandbox.file("sample.jsonl", (0..10).map(line).collect::<String>());
    sandbox.file(
        "key.avsc",
        r#"{"type": "record", "name": "Key", "fields": [{"name": "id", "type": "int"}]}"#,
    );
    let file = r#"
        [check.router]
        command = "exec milena -F {client-properties} consume -t t -g g -X auto.commit.interval.ms=100 --schema-registry {schema-registry} --json >> rows"
        secured = true
        schema-registry = true
        topic = "t:1"
        rate = 1000
        feed = { t = "sample.jsonl" }
        feed-key-schema = { t = "key.avsc" }
        reset = "milena -F {client-properties} topics list && test -s {ca-file} && rm -f rows"
        observe = '''grep '"value":"paid"}],"key":{"id":.*"payload":null' rows | sed 's/.*"headers"//' | sort -u'''
    "#;
    let (code, text) = check(&sandbox, file, "--scenario crash-before-commit");
    assert!(code == Some(0) && text.contains("10 records in; out: 10 observed lines."), "{text}");
}

#[test]
fn check_38_topic_that_a_script_writes_is_no_result_of_the_program() {
    let file = r#"
        [check.a]
        command = "seq 10 | milena -b {bootstrap} produce -t t"
        reset = "seq 5 | milena -b {bootstrap} produce -t other"
        observe = "milena -b {bootstrap} consume -t t -e"
        topic = ["t:1", "other:1"]
    "#;
    let (code, text) = check(&Sandbox::new(), file, "--scenario dead-bootstrap-host");
    assert!(code == Some(0) && text.contains("out: 10 records in t, 10 observed lines."), "{text}");
}

#[tokio::test]
async fn check_38_tool_is_neither_recorded_nor_intercepted() -> anyhow::Result<()> {
    let cluster = EmbeddedCluster::builder().brokers(1).tool_listener().start().await?;
    cluster.create_topic("t", 1, 1).await?;
    cluster.start_journal();
    let refusal = InterceptAction::error(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let _refusal = cluster.intercept(Intercept::on(ApiKey::Produce), refusal)?;

    let tool = Producer::builder(cluster.tool_bootstrap()).build()?;
    tool.send(Record::to("t").value("v")).await?.await?;
    assert_eq!(cluster.traffic(), ClientTraffic::default());

    let program = Producer::builder(cluster.bootstrap()).build()?;
    assert!(program.send(Record::to("t").value("v")).await?.await.is_err());
    assert!(cluster.traffic().requests.total > 0);
    Ok(())
}

/// With this `--timeout`, a check that waited for it would outlast the test's own limit.
#[test]
fn check_42_mistake_in_the_setup_is_reported_without_the_timeout() {
    const CONSUME: &str =
        "exec milena -b {bootstrap} consume -t t -g g -X auto.commit.interval.ms=100";
    let login = "-X sasl.mechanism=PLAIN -X sasl.username=a -X sasl.password=b";
    let cases = [
        ("observe = 'sqlight shop.db'", String::new(), 2, "--observe cannot run"),
        ("reset = 'sqlight shop.db'", String::new(), 2, "--reset cannot run"),
        (
            "observe = 'echo no such table >&2; false'",
            String::new(),
            3,
            "No verdict: --observe failed: exit status: 1: no such table",
        ),
        ("", "-X security.protocol=SSL".to_owned(), 3, "looks like TLS on a plaintext connection"),
        (
            "",
            format!("-X security.protocol=SASL_PLAINTEXT {login}"),
            3,
            "has no SASL. If it needs TLS and a login",
        ),
        ("secured = true", String::new(), 3, "With --secured, it must use SASL_SSL"),
    ];
    std::thread::scope(|scope| {
        for (key, options, expected_code, expected) in cases {
            scope.spawn(move || {
                let sandbox = Sandbox::new();
                sandbox.file("lines", "a\nb\n");
                let file =
                    format!("[check.a]\ncommand = '{CONSUME} {options}'\nfeed.t = 'lines'\n{key}");
                let (code, text) = check(&sandbox, &file, "--timeout 1h --rate 1000");
                assert!(code == Some(expected_code) && text.contains(expected), "{file}: {text}");
            });
        }
    });
}

#[test]
fn check_42_request_that_kafka_4_has_removed_makes_the_check_undecided() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", "a\nb\n");
    // The header of an OffsetCommit request of version 1.
    sandbox.file("commit", "\0\0\0\x0a\0\x08\0\x01\0\0\0\x01\0\0");
    let script = r#"
        broker=${KAFKA_BOOTSTRAP_SERVERS%%,*}
        cat commit > "/dev/tcp/${broker%:*}/${broker#*:}"
        exec milena -b "$broker" consume -t t -g g"#;
    sandbox.file("service.sh", script);
    let (code, text) = check(
        &sandbox,
        "[check.a]\ncommand = 'exec bash service.sh'\nfeed.t = 'lines'",
        "--timeout 1h",
    );
    assert!(code == Some(3) && text.contains("unsupported version 1 of OffsetCommit"), "{text}");
}

/// The service writes one more record in each run with a fault, so the first one fails.
#[test]
fn check_39_reports_name_the_faults_that_options_have_left_out() {
    let sandbox = Sandbox::new();
    let file = r#"
        [check.billing]
        command = "echo login with hunter2; case {scenario} in reference*) seq 10;; *) seq 11;; esac | milena -b {bootstrap} produce -t t"
        topic = "t:1"
        set-env = { DATABASE_URL = "postgres://billing:hunter2@db/billing" }
        json = "billing.json"
        html = "billing.html"

        [check.shipping]
        command = "false"
    "#;
    let options = "--quick --skip crash-after-fetch --fail-fast --junit check.xml --set-env \
        API_TOKEN=hunter3";
    let (code, text) = check(&sandbox, file, options);
    assert_eq!(code, Some(1), "{text}");
    for expected in [
        "Left out by --skip: crash-after-fetch.",
        "Left out by --quick: crash-after-write, ",
        "Left out by --fail-fast: refused-writes",
        "--set-env 'API_TOKEN=[hidden]' --attempts 10 --scenario crash-before-write --seed ",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let xml = read(&sandbox, "check.xml");
    for expected in [
        r#"<failure message="Unexpected records in t: "#,
        r#"<testsuite name="shipping""#,
        "login with [hidden]",
    ] {
        assert!(xml.contains(expected), "{expected}: {xml}");
    }
    for report in [text, xml, read(&sandbox, "billing.json"), read(&sandbox, "billing.html")] {
        assert!(!report.contains("hunter"), "{report}");
    }
}

#[test]
fn check_40_inherited_secrets_are_hidden_and_ordinary_values_are_not() {
    let sandbox = Sandbox::new();
    let variables = [
        ("API_TOKEN", "canary1"),
        ("MYSQL_PWD", "/canary2"),
        ("DATABASE_URL", "postgres://billing:canary3@db"),
        ("PRIVATE_KEY", "canary4\ncanary5\n"),
        ("USE_AUTH", "False"),
        ("STRIPE_KEY", "canary6-6"),
        ("DB_PASSWORD_PROD", "canary7-7"),
        ("SENTRY_DSN", "https://canary8-0123456789@sentry.example/1"),
        ("SECRET_WORD", "undecided"),
    ];
    sandbox.file(
        "service.sh",
        "echo $STRIPE_KEY $DB_PASSWORD_PROD $SENTRY_DSN $secret_key_base
        echo $API_TOKEN $MYSQL_PWD canary3 $PRIVATE_KEY $USE_AUTH in $PWD; echo PWD=$PWD; exit 1",
    );

    let script = "milena check --set-env secret_key_base=canary9-9 --junit r.xml --json r.json \
        --html r.html -- sh service.sh >r.txt";
    let finished = sandbox.run_script(script, &variables);

    // The verdict stays, even if a secret has the same text.
    assert_eq!(finished.status.code(), Some(3));
    assert!(read(&sandbox, "r.txt").contains("Verdict: undecided."));
    for name in ["r.txt", "r.xml", "r.json", "r.html"] {
        let report = read(&sandbox, name);
        assert!(!report.contains("canary"), "{report}");
        assert!(report.contains("[hidden] False in /") && report.contains("PWD=/"), "{report}");
    }
}

#[test]
fn check_39_interrupted_check_writes_its_reports() {
    let sandbox = Sandbox::new();
    let script = "case {scenario} in reference*) seq 10 | \"$0\" -b {bootstrap} produce -t t;; *) \
        sleep 600;; esac";
    let options = words("check --topic t:1 --json report.json --junit check.xml -- sh -c");
    let mut running = sandbox.start(&[&options[..], &[script, MILENA]].concat());
    let mut errors = running.error_lines();
    assert!(errors.any(|line| line.starts_with("milena: playing")));
    running.signal(Signal::TERM);
    assert_eq!(running.finish().status.code(), Some(130));
    let json: Value = serde_json::from_str(&read(&sandbox, "report.json")).unwrap();
    assert!(json["exit_code"] == 130 && json["runs"][0]["verdict"] == "passed", "{json}");
    assert!(
        read(&sandbox, "check.xml")
            .contains("<error message=\"The check ended before this run.\">")
    );
}

/// `interop/check/containers.py` runs a real engine. In this one, a container is a process that
/// survives the end of its client.
#[cfg(target_os = "linux")]
mod container {
    use std::io::{BufRead as _, BufReader};
    use std::time::{Duration, Instant};

    use super::*;

    const ENGINE: &str = r#"#!/bin/sh
        case $1 in
            run) name=$5; shift 5; exec setsid --fork --wait sh -c 'echo $$ > "container-$0"; exec "$@"' "$name" "$@";;
            stop) kill "$(cat "container-$4")";;
            kill) shift; for name; do kill -KILL "$(cat "container-$name")"; done;;
            rm) shift 2; for name; do rm "container-$name"; done;;
            ps) for word; do case $word in name=*) ls | sed -n "s/^container-\(${word#name=}\)/\1/p";; esac; done;;
        esac"#;

    fn sandbox_with_engine() -> Sandbox {
        let sandbox = Sandbox::new();
        // A file that this process has written may still be open in the child of another test, and
        // then cannot be executed.
        sandbox.file("engine", ENGINE);
        sandbox.run_script("install engine docker && mkfifo pipe", &[]).ok();
        sandbox.file("container-of-another-program", "");
        sandbox.file("lines", (0..100).map(|number| format!("row-{number}\n")).collect::<String>());
        sandbox
    }

    fn containers(sandbox: &Sandbox) -> Vec<String> {
        let entries = std::fs::read_dir(sandbox.data().parent().unwrap()).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("container-")).collect()
    }

    #[test]
    fn check_36_crash_kills_the_container_itself() {
        let sandbox = sandbox_with_engine();
        let file = r#"
            [check.a]
            command = "./docker run --network host --name {container} milena -b {bootstrap} consume -t t -g g -X auto.commit.interval.ms=100 >> rows"
            container = true
            topic = "t:1"
            rate = 1000
            feed.t = "lines"
            reset = "rm -f rows"
            observe = "cat rows"
        "#;
        let (code, text) = check(&sandbox, file, "--scenario crash-before-commit");
        assert!(code == Some(1) && text.contains("Duplicate observed lines"), "{text}");
        assert_eq!(containers(&sandbox), ["container-of-another-program"]);
    }

    #[test]
    fn check_36_end_of_the_check_removes_only_its_own_containers() {
        for signal in [Signal::INT, Signal::KILL] {
            let sandbox = sandbox_with_engine();
            let options =
                words("check --container -- ./docker run --network host --name {container} sh -c");
            let running = sandbox
                .start(&[&options[..], &["exec >pipe; echo started; exec sleep 600"]].concat());
            let mut lines =
                BufReader::new(std::fs::File::open(sandbox.data().with_file_name("pipe")).unwrap())
                    .lines();
            assert_eq!(lines.next().unwrap().unwrap(), "started");
            running.signal(signal);
            assert!(lines.next().is_none(), "the pipe ends with the container");
            running.finish();
            // After `kill -9`, a process that has outlived the check removes the container.
            let deadline = Instant::now() + Duration::from_mins(1);
            while signal == Signal::KILL
                && containers(&sandbox).len() > 1
                && Instant::now() < deadline
            {
                std::thread::yield_now();
            }
            assert_eq!(containers(&sandbox), ["container-of-another-program"]);
        }
    }
}
