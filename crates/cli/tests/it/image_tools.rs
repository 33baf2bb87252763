//! The scripts that stand in for Kafka's tools in the container image. `interop/image` tests the
//! image itself.

use crate::support::{Finished, Running, Sandbox, words};

const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../release/image/bin");

struct Tools {
    sandbox: Sandbox,
    bootstrap: String,
    _broker: Running,
}

impl Tools {
    fn start() -> Self {
        let sandbox = Sandbox::new();
        let mut broker =
            sandbox.start(&words("broker --memory --port 0 -X group.initial.rebalance.delay.ms=0"));
        Self { bootstrap: broker.first_line(), sandbox, _broker: broker }
    }

    /// In the script, `$B` is the option with the address of the broker.
    fn run(&self, script: &str) -> Finished {
        let option = format!("--bootstrap-server {}", self.bootstrap);
        let script = format!("set -eo pipefail; PATH=$TOOLS:$PATH; {script}");
        self.sandbox.run_script(&script, &[("TOOLS", TOOLS), ("B", &option)])
    }

    fn output(&self, script: &str) -> String {
        let finished = self.run(script);
        assert!(finished.status.success(), "{script}: {}", finished.stderr);
        String::from_utf8(finished.stdout).unwrap()
    }
}

#[test]
fn cluster_12_topics_are_created_listed_and_described_in_kafkas_format() {
    let tools = Tools::start();
    let create = "kafka-topics $B --create --topic=a.b --part 2 -replication-factor 1 --config \
        retention.ms=5";
    assert_eq!(tools.output(create), "Created topic a.b.\n");
    assert_eq!(tools.run(create).status.code(), Some(1));
    assert_eq!(tools.output(&format!("{create} --if-not-exists")), "");
    assert_eq!(
        tools.output("kafka-topics $B --create --topic c; kafka-topics $B --list"),
        "Created topic c.\na.b\nc\n"
    );
    assert_eq!(tools.output("kafka-topics $B --list --topic 'a.*'"), "a.b\n");
    assert_eq!(
        tools.output(
            r"kafka-topics $B --describe --topic a.b | sed 's/TopicId: [^\t]*/TopicId: X/'"
        ),
        "Topic: a.b\tTopicId: X\tPartitionCount: 2\tReplicationFactor: 1\tConfigs: retention.ms=5\n\
         \tTopic: a.b\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\n\
         \tTopic: a.b\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1\n"
    );
    assert_eq!(tools.run("kafka-topics $B --describe --topic d").status.code(), Some(1));
}

#[test]
fn cluster_12_health_checks_succeed_only_with_a_broker() {
    let tools = Tools::start();
    tools.sandbox.file("quick", "default.api.timeout.ms=100\nrequest.timeout.ms=100");
    let broker = format!("{} (id: 1 rack: null) -> (\n", tools.bootstrap);
    for (tool, start) in [
        ("kafka-topics --list", ""),
        ("kafka-broker-api-versions", &broker),
        ("kafka-cluster cluster-id", "Cluster ID: "),
    ] {
        assert!(tools.output(&format!("{tool} $B")).starts_with(start), "{tool}");
        let without =
            tools.run(&format!("{tool} --bootstrap-server localhost:1 --command-config quick"));
        assert_eq!(without.status.code(), Some(1), "{tool}");
    }
}

#[test]
fn cluster_12_console_consumer_prints_what_the_console_producer_has_sent() {
    let tools = Tools::start();
    tools.output(r"printf 'k%%1\nl%%a\0b\n' | kafka-console-producer $B --topic t --property parse.key=true --property key.separator=%");
    let consume = "kafka-console-consumer $B --topic t --from-beginning";
    let format =
        "--property print.key=true --property print.offset=true --property key.separator=%";
    assert_eq!(tools.output(&format!("{consume} --max-messages 1 {format}")), "Offset:0%k%1\n");
    // With a timeout, the output passes through the script.
    assert_eq!(
        tools.output(&format!("{consume} --group g --max-messages 2 --timeout-ms 60000")),
        "1\na\0b\n"
    );
    assert_eq!(tools.output(&format!("{consume} --group g --timeout-ms 500")), "");
    // This timeout ends before the consumer has started.
    assert_eq!(tools.output(&format!("{consume} --group g --timeout-ms 1")), "");
}

#[test]
fn cluster_12_other_options_get_an_error_that_names_our_command() {
    let tools = Tools::start();
    for (script, command) in [
        ("kafka-topics $B --alter --topic t", "milena topics"),
        ("kafka-console-producer $B --topic t --property parse.headers=true", "milena produce"),
        ("kafka-console-consumer $B --topic t --formatter Mine", "milena consume"),
        (
            "kafka-configs $B --alter --entity-type topics --entity-name t --add-config a=b",
            "milena configs",
        ),
    ] {
        let error = tools.run(script).stderr;
        assert!(error.contains(&format!("Use {command}")), "{script}: {error}");
    }
}
