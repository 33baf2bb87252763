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
fn cluster_12_alter_and_delete_apply_to_each_topic_that_matches() {
    let tools = Tools::start();
    tools.output("for name in a1 a2 ab; do kafka-topics $B --create --topic $name; done");

    assert_eq!(tools.output("kafka-topics $B --alter --topic 'a[0-9]' --partitions 3"), "");
    assert_eq!(
        tools.output("kafka-topics $B --describe | grep -o 'PartitionCount: .'"),
        "PartitionCount: 3\nPartitionCount: 3\nPartitionCount: 1\n"
    );

    assert_eq!(tools.output("kafka-topics $B --delete --topic a1,ab"), "");
    assert_eq!(tools.output("kafka-topics $B --list"), "a2\n");
}

#[test]
fn cluster_12_alter_or_delete_that_changes_nothing_fails() {
    let tools = Tools::start();
    tools.output("kafka-topics $B --create --topic a1 --partitions 2");

    for options in [
        "--alter --topic a1 --partitions 2",
        "--alter --topic a1 --partitions 1",
        "--alter --topic a1 --partitions 3 --config retention.ms=5",
        "--alter --topic a --partitions 3",
        "--alter --partitions 3",
        "--delete --topic a",
        "--delete --topic ''",
        "--delete --topic a --topic a1",
        "--delete",
    ] {
        let finished = tools.run(&format!("kafka-topics $B {options}"));
        assert_eq!(finished.status.code(), Some(1), "{options}");
    }
    tools.output("kafka-topics $B --delete --topic a --if-exists");
    tools.output("kafka-topics $B --alter --topic a --partitions 3 --if-exists");

    assert!(tools.output("kafka-topics $B --describe").contains("PartitionCount: 2"));
}

#[test]
fn cluster_12_kafka_ready_succeeds_only_with_enough_brokers() {
    let tools = Tools::start();
    let address = &tools.bootstrap;
    tools.output(&format!("cub kafka-ready -b {address} 1 60"));
    tools.output(&format!("cub kafka-ready 1 60 --bootstrap-servers={address} -c /dev/null"));

    for (arguments, expected) in [
        (format!("-b {address} 2 1"), "of 2 brokers within 1 s"),
        ("-b localhost:1 1 1".to_owned(), "found 0 of 1 brokers"),
        ("-z zookeeper:2181 1 1".to_owned(), "replace -z with -b"),
        (format!("-b {address} 1"), "a timeout in seconds"),
    ] {
        let error = tools.run(&format!("cub kafka-ready {arguments}")).error(1);
        assert!(error.contains(expected), "{arguments}: {error}");
    }
}

#[test]
fn cluster_12_properties_files_may_use_all_of_javas_syntax() {
    let tools = Tools::start();
    tools.sandbox.file("consumer", "  group.id : g\r\n  auto.offset.\\\n  reset earliest\n");
    tools.output("echo first | kafka-console-producer $B --topic t");
    let consume = "kafka-console-consumer $B --topic t --consumer.config consumer --max-messages 1";
    assert_eq!(tools.output(consume), "first\n");
    tools.output("echo second | kafka-console-producer $B --topic t");
    assert_eq!(tools.output(consume), "second\n");

    tools.sandbox.file("zookeeper", "clientPort = 2182 \r\n");
    assert_eq!(tools.output("milena image zookeeper-port zookeeper"), "2182\n");

    tools.sandbox.file("server", "log.dir=/a\n log.dirs : /b\\u0063, \\\n  /d\n");
    assert_eq!(tools.output("milena image data-dir server"), "/bc\n");
    assert_eq!(tools.output("KAFKA_LOG_DIRS=/e milena image data-dir server"), "/e\n");
    assert_eq!(tools.output("milena image data-dir server -X log.dirs=/f"), "/f\n");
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
