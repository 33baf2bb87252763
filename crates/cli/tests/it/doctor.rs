//! `milena doctor`. The tests of the library have its findings.

use serde_json::{Value, json};

use crate::bad_input::refusing_port;
use crate::support::{Sandbox, words};

#[test]
fn advice_has_exit_code_0() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let sound = sandbox.ok(&["doctor"]);
    assert!(sound.starts_with("ADDRESS") && sound.contains(&bootstrap), "{sound}");
    let summary = "brokers: 1, partitions: 0, faults: 0, advice: 0, skipped: 0\nnot checked: \
        access to a topic (add -t); a group (add -g); transactions (add -X transactional.id=ID)\n";
    assert!(sound.ends_with(summary), "{sound}");
    sandbox.ok(&words("topics create -t t -c min.insync.replicas=2"));
    let report: Value =
        serde_json::from_str(&sandbox.ok(&words("doctor -t t -g g --json"))).expect("JSON");
    let finding = &report["findings"][0];
    assert_eq!(
        json!([finding["severity"], finding["code"]]),
        json!(["advice", "min_isr_above_replicas"])
    );
    assert!(report["endpoints"][0]["steps"][1]["ms"].is_number(), "{report}");
}

#[test]
fn doctor_08_file_describes_the_group_and_the_transactions() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let file = tempfile::NamedTempFile::new().expect("a file");
    let settings = "group.id=billing\nsession.timeout.ms=3600000\ntransactional.id=copier\n\
        transaction.timeout.ms=3600000";
    std::fs::write(&file, settings).expect("written");
    let path = file.path().to_str().expect("UTF-8");
    let end = sandbox.run(&["doctor", "-b", &bootstrap, "-F", path]);
    let text = String::from_utf8_lossy(&end.stdout);
    assert!(end.status.code() == Some(1) && text.contains("2 settings cannot be used"), "{text}");
    assert!(text.ends_with("access to a topic (add -t)\n"), "{text}");
    let overrides = words("-X session.timeout.ms=45000 -X transaction.timeout.ms=60000");
    sandbox.ok(&[&["doctor", "-b", &bootstrap, "-F", path], &overrides[..]].concat());
}

#[test]
fn fault_has_exit_code_1_an_effect_and_a_remedy() {
    let (_socket, refusing) = refusing_port();
    let end = Sandbox::new().run(&["doctor", "-b", &refusing]);
    let text = String::from_utf8_lossy(&end.stdout);
    assert_eq!((end.status.code(), end.stderr.as_str()), (Some(1), ""), "{text}");
    for part in [
        "REFUSED",
        "\nFAULT     cannot connect to a bootstrap address",
        "\n  effect ",
        "\n  to do ",
        "\nSKIPPED ",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn doctor_starts_no_broker_and_refuses_invalid_settings() {
    let sandbox = Sandbox::new();
    assert!(sandbox.run(&["doctor"]).error(1).contains("no broker runs on"));
    assert!(!sandbox.data().exists());
    sandbox.run(&words("doctor -b localhost:1 -X security.protocol=tls")).error(2);
}

#[test]
fn command_that_cannot_connect_points_to_the_doctor() {
    let sandbox = Sandbox::new();
    let (_socket, refusing) = refusing_port();
    let (_broker, plain) = sandbox.broker("0");
    let login = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=a -X \
        sasl.password=b";
    for line in [
        format!("topics list -b {refusing} -X default.api.timeout.ms=200"),
        format!("consume -t t -b {refusing} -X default.api.timeout.ms=200"),
        format!("produce -t t -b {refusing} -X max.block.ms=200"),
        format!("metadata -b {refusing} -X default.api.timeout.ms=200"),
        format!("topics list -b {plain} {login}"),
        format!("consume -g g -t t -b {plain} {login}"),
        format!("produce -t t -b {plain} {login}"),
    ] {
        let end = sandbox.run_with(&words(&line), "a\n");
        assert!(
            !end.status.success() && end.stderr.contains("`milena doctor`"),
            "{line}: {}",
            end.stderr
        );
    }
}

/// Returns the severity and the code of each finding, and the whole report.
fn findings(sandbox: &Sandbox, options: &str) -> (Vec<String>, String) {
    let report = sandbox.run(&words(&format!("doctor --json {options}"))).stdout;
    let report: Value = serde_json::from_slice(&report).expect("JSON");
    let name =
        |finding: &Value| format!("{} {}", finding["severity"], finding["code"]).replace('"', "");
    (report["findings"].as_array().expect("a list").iter().map(name).collect(), report.to_string())
}

#[test]
fn doctor_11_deleted_unread_records_are_reported() {
    let sandbox = Sandbox::new();
    let (_broker, _) = sandbox.broker("0");
    sandbox.run_with(&words("produce t"), "a\n".repeat(100)).ok();
    sandbox.ok(&words("groups reset g --create -t t --to-offset 10"));
    sandbox.ok(&words("topics empty t"));

    for options in ["-g g -t t", "-g g"] {
        let (found, report) = findings(&sandbox, options);
        assert_eq!(found, ["advice offset_out_of_range"], "{report}");
        assert!(report.contains("90 records were deleted before group g read them"), "{report}");
    }
}

#[test]
fn doctor_12_missing_topic_is_a_fault_unless_a_producer_would_create_it() {
    let sandbox = Sandbox::new();
    let (_broker, _) = sandbox.broker("0");

    for (options, expected) in [
        ("-t new -X acks=all", "advice topic_missing"),
        ("-t new -g g", "fault topic_missing"),
        ("-t new -X allow.auto.create.topics=false", "fault topic_missing"),
        ("-t in/valid -X acks=all", "fault topic_missing"),
    ] {
        let (found, report) = findings(&sandbox, options);
        assert_eq!(found, [expected], "{options}: {report}");
    }
    assert_eq!(sandbox.ok(&words("topics list")), "", "the doctor creates nothing");

    let strict = Sandbox::new();
    let mut broker = strict.start(&words("broker --port 0 -X auto.create.topics.enable=false"));
    broker.first_line();
    assert_eq!(findings(&strict, "-t new -X acks=all").0, ["fault topic_missing"]);
}

#[test]
fn doctor_12_internal_topic_is_a_fault_for_a_producer() {
    let sandbox = Sandbox::new();
    let (_broker, _) = sandbox.broker("0");
    sandbox.ok(&words("topics create t"));
    sandbox.ok(&words("groups reset g --create -t t --to-earliest"));

    assert_eq!(findings(&sandbox, "-t __consumer_offsets -X acks=all").0, ["fault topic_internal"]);
    assert_eq!(findings(&sandbox, "-t __consumer_offsets -g g").0, [""; 0]);
}

#[test]
fn connections_66_doctor_blames_the_map_that_leads_to_another_broker() {
    let sandbox = Sandbox::new();
    let (_cluster, bootstrap) = sandbox.cluster();
    let addresses = Vec::from_iter(bootstrap.split(','));
    let options = format!("-b {bootstrap} -X milena.address.map={}={}", addresses[2], addresses[0]);

    let (found, report) = findings(&sandbox, &options);
    assert!(found.contains(&"fault wrong_broker".to_owned()), "{report}");
    assert!(report.contains("Correct this entry of milena.address.map"), "{report}");

    let line = format!("log-dirs --broker 3 {options} -X default.api.timeout.ms=5000");
    let error = sandbox.run(&words(&line)).stderr;
    assert!(error.contains("check its entry in `milena.address.map`"), "{error}");
}
