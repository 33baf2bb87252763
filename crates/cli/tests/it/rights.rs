//! `milena acls` and `milena quotas`.

use std::time::{Duration, Instant};

use crate::support::{Running, Sandbox, words};

/// Starts a broker that checks the ACLs of the resources that have some.
fn broker_with_authorizer() -> (Sandbox, Running) {
    let sandbox = Sandbox::new();
    let broker = sandbox.start(&words(
        "broker --port 0 -X allow.everyone.if.no.acl.found=true \
         -X authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ));
    sandbox.until_a_broker_runs();
    (sandbox, broker)
}

/// The rows of the table that a command prints, with single spaces.
fn rows(sandbox: &Sandbox, command: &str) -> Vec<String> {
    let table = sandbox.ok(&words(command));
    table.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn acls_from_addition_to_removal() {
    let (sandbox, _broker) = broker_with_authorizer();
    sandbox.ok(&words("acls add --allow-principal User:a --consumer -t orders -g billing"));
    sandbox.ok(&words(
        "acls add --deny-principal User:b --operation AlterConfigs --host 10.0.0.0/8 -t or \
         --prefixed",
    ));
    let all = [
        "TOPIC or PREFIXED User:b 10.0.0.0/8 ALTER_CONFIGS DENY",
        "TOPIC orders LITERAL User:a * READ ALLOW",
        "TOPIC orders LITERAL User:a * DESCRIBE ALLOW",
        "GROUP billing LITERAL User:a * READ ALLOW",
    ];
    assert_eq!(
        sandbox.ok(&words("acls remove -t orders --dry-run")).matches("would remove").count(),
        2
    );
    assert_eq!(rows(&sandbox, "acls list"), all);
    assert_eq!(rows(&sandbox, "acls list -t orders --principal User:b"), all[..1]);
    assert!(sandbox.ok(&words("acls list -g billing --json")).contains(r#""operation":"READ""#));
    assert!(sandbox.run(&words("acls remove -t or")).error(1).contains("--prefixed"));
    sandbox.ok(&words("acls remove --allow-principal User:a -t orders"));
    assert_eq!(rows(&sandbox, "acls list"), [all[0], all[3]]);
}

#[test]
fn topic_is_described_without_the_right_to_its_settings() {
    let (sandbox, _broker) = broker_with_authorizer();
    sandbox.ok(&words("topics create -t t"));
    sandbox.ok(&words("acls add --allow-principal User:* --operation read -t t"));
    let finished = sandbox.run(&words("topics describe t"));
    assert!(String::from_utf8_lossy(&finished.stdout).contains("LEADER"), "{finished:?}");
    assert!(finished.error(1).contains("DESCRIBE_CONFIGS"));
}

#[test]
fn security_51_commands_print_the_missing_right() {
    let (sandbox, _broker) = broker_with_authorizer();
    sandbox.ok(&words("topics create -t t"));
    sandbox.ok(&words("acls add --allow-principal User:* --operation read -t t --cluster"));
    for (command, missing) in [
        ("produce -t t", "WRITE permission on topic t"),
        ("topics delete t", "DELETE permission on topic t"),
        ("acls remove --cluster", "ALTER permission on the cluster"),
        ("quotas", "DESCRIBE_CONFIGS permission on the cluster"),
    ] {
        let error = sandbox.run_with(&words(command), "a\n").stderr;
        assert!(
            error.contains(&format!("User:ANONYMOUS lacks the {missing}")),
            "{command}: {error}"
        );
    }
}

#[test]
fn incomplete_commands_say_what_is_missing() {
    let sandbox = Sandbox::new();
    for (command, missing) in [
        ("acls remove", "--topic"),
        ("acls add -t t --producer", "--allow-principal"),
        ("acls add -t t --allow-principal User:a", "--operation"),
        ("acls add -t t --allow-principal a --producer", "User:a"),
        ("acls remove -t t -g g --producer", "no operation on a GROUP"),
        ("acls list", "authorizer.class.name"),
        ("quotas set producer_byte_rate=1", "--user"),
        ("quotas set --user a rate=1", "producer_byte_rate"),
    ] {
        let error = sandbox.run(&words(command)).stderr;
        assert!(error.contains(missing), "{command}: {error}");
    }
}

#[test]
fn quotas_from_setting_to_removal() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words(
        "quotas set --user a --client-defaults producer_byte_rate=1e6 request_percentage=0.5",
    ));
    sandbox.ok(&words("quotas set --ip 10.0.0.1 connection_creation_rate=7"));
    sandbox.ok(&words("quotas remove --user a --client-defaults request_percentage"));
    let all = [
        "user=a,client-id=<default> producer_byte_rate 1000000",
        "ip=10.0.0.1 connection_creation_rate 7",
    ];
    assert_eq!(rows(&sandbox, "quotas"), all);
    assert_eq!(rows(&sandbox, "quotas list --user a"), all[..1]);
    assert!(sandbox.ok(&words("quotas --client-defaults --json")).contains(r#""client-id":null"#));
}

#[test]
fn security_53_throttled_clients_move_all_records() {
    let sandbox = Sandbox::new();
    sandbox
        .ok(&words("quotas set --user-defaults producer_byte_rate=10000 consumer_byte_rate=10000"));
    // 100 kB are the burst, and the rest takes more than a second.
    let lines: String = (0..125).map(|number| format!("{number:01000}\n")).collect();
    sandbox
        .run_with(
            &words(
                "produce -t t -X max.request.size=3000 -X batch.size=2000 -X compression.type=none",
            ),
            &lines,
        )
        .ok();
    let started_at = Instant::now();
    assert!(sandbox.ok(&words("consume -t t -e -X max.partition.fetch.bytes=3000")) == lines);
    assert!(started_at.elapsed() > Duration::from_secs(1));
}
