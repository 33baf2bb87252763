//! `milena broker` with Kafka's file, and with the variables of its image.

use std::net::TcpStream;

use rustix::process::Signal;

use crate::support::{Sandbox, words};

/// The settings of Kafka 4's `config/server.properties`.
const SAMPLE: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

/// The variables of Kafka's example for Docker Compose with a single node.
const COMPOSE: [&str; 14] = [
    "KAFKA_NODE_ID=1",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,\
     PLAINTEXT_HOST:PLAINTEXT",
    "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092",
    "KAFKA_PROCESS_ROLES=broker,controller",
    "KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093",
    "KAFKA_LISTENERS=CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092",
    "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
    "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
    "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
    "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1",
    "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1",
    "KAFKA_LOG_DIRS=/tmp/kraft-combined-logs",
];

/// Returns the entries of a list among the settings of broker 1.
fn list(sandbox: &Sandbox, bootstrap: &str, name: &str) -> Vec<String> {
    let settings = sandbox.ok(&words(&format!("configs describe --broker 1 --all -b {bootstrap}")));
    let value = settings.split_whitespace().skip_while(|word| *word != name).nth(1).unwrap();
    value.split(',').map(str::to_owned).collect()
}

fn assert_serves(sandbox: &Sandbox, bootstrap: &str) {
    sandbox.run_with(&["produce", "-b", bootstrap, "-t", "t"], "a\n").ok();
    assert_eq!(sandbox.ok(&["consume", "-b", bootstrap, "-t", "t", "-e"]), "a\n");
}

#[test]
fn cluster_06_kafkas_sample_file_starts_a_broker() {
    for (more, brokers) in [("", 1), (" --brokers 2", 2)] {
        let sandbox = Sandbox::new();
        let dir = sandbox
            .file("server.properties", SAMPLE.replace("/tmp/", ""))
            .with_file_name("kraft-combined-logs");
        let mut broker = sandbox
            .start(&words(&format!("broker server.properties --port 0 --host 127.0.0.1{more}")));
        let log = broker.error_lines();
        let bootstrap = broker.first_line();
        assert_eq!(bootstrap.matches("localhost:").count(), brokers, "{bootstrap}");
        assert_serves(&sandbox, &bootstrap);
        let listeners = list(&sandbox, &bootstrap, "listeners");
        assert!(
            listeners[0].starts_with("PLAINTEXT://127.0.0.1:")
                && !listeners.concat().contains("CONTROLLER"),
            "{listeners:?}"
        );
        broker.signal(Signal::TERM);
        broker.finish().ok();
        let ignored: Vec<_> = log.filter(|line| line.contains("no effect")).collect();
        assert!(
            matches!(
                &ignored[..],
                [line] if line.contains("controller.quorum.bootstrap.servers")
                    && !line.contains("listener.names")
            ),
            "{ignored:?}"
        );
        assert!(dir.exists() && !sandbox.data().exists(), "log.dirs is the data directory");
    }
}

#[test]
fn cluster_06_variables_of_kafkas_example_start_a_broker() {
    let sandbox = Sandbox::new();
    let line = "broker --from-env --port 0 --host 127.0.0.1 --data data";
    let mut broker = sandbox.start_with_variables(&COMPOSE, &words(line));
    let bootstrap = broker.first_line();
    assert_serves(&sandbox, &bootstrap);
    assert!(
        sandbox.ok(&["metadata", "--json", "-b", &bootstrap]).contains("4L6g3nShT-eMCtK--X86sw")
    );
    let advertised = list(&sandbox, &bootstrap, "advertised.listeners");
    let [of_host, of_containers] = &advertised[..] else { panic!("{advertised:?}") };
    assert_eq!(*of_host, format!("PLAINTEXT_HOST://{bootstrap}"));

    // Only other containers know the host `broker`, so this client sends a Metadata 0 for all
    // topics itself.
    let port: u16 = of_containers.strip_prefix("PLAINTEXT://broker:").unwrap().parse().unwrap();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let mut start = [0; 24];
    std::io::Write::write_all(&mut stream, b"\0\0\0\x0e\0\x03\0\0\0\0\0\x01\0\0\0\0\0\0").unwrap();
    std::io::Read::read_exact(&mut stream, &mut start).unwrap();
    assert!(start.ends_with(b"broker"), "{start:?}");
}

#[test]
fn security_57_file_that_cannot_be_honoured_stops_the_start() {
    for (line, more, expected) in [
        ("authorizer.class=Mine", "", "looks like a security setting"),
        ("create.topic.policy.class.name=Mine", "", "does not support"),
        ("ssl.client.auth=required", "", "no listener has TLS"),
        (
            "process.roles=broker\ncontroller.listener.names=CONTROLER",
            "",
            "has CONTROLER, which has no protocol",
        ),
        ("process.roles=broker\ncontroller.listener.names=", "", "needs controller.listener.names"),
        ("", " --secured", "listener PLAINTEXT has the protocol PLAINTEXT, but a secured cluster"),
    ] {
        let sandbox = Sandbox::new();
        sandbox.file("server.properties", format!("{SAMPLE}{line}"));
        let error = sandbox
            .run(&words(&format!("broker server.properties --port 0 --data data{more}")))
            .error(2);
        assert!(error.contains(expected), "{error}");
    }
    assert!(
        Sandbox::new()
            .run(&words("broker missing.properties"))
            .error(2)
            .contains("missing.properties")
    );
}

#[test]
fn unknown_setting_of_a_file_is_named_but_a_stray_line_is_not() {
    let sandbox = Sandbox::new();
    sandbox.file(
        "server.properties",
        "zookeeper.connect=a:1\nMIIEvMARKER==\nnode.id=7\nnum.partitions=many",
    );
    let mut broker =
        sandbox.start(&words("broker server.properties --port 0 --memory -X num.partitions=2"));
    let mut log = broker.error_lines();
    let bootstrap = broker.first_line();
    assert!(sandbox.ok(&["metadata", "--json", "-b", &bootstrap]).contains("\"id\":7"));
    broker.signal(Signal::TERM);
    broker.finish().ok();
    assert!(log.any(|line| {
        line.ends_with("no effect here: entries that are not settings, zookeeper.connect")
    }));
}

/// Without `--host`, the name would stop the start.
#[test]
fn cluster_06_host_overrides_a_listener_whose_name_does_not_resolve() {
    let variables = [
        "KAFKA_CFG_LISTENERS=INSIDE://kafka.invalid:29092,CONTROLLER://kafka.invalid:29093",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
    ];
    let sandbox = Sandbox::new();
    let mut broker = sandbox
        .start_with_variables(&variables, &words("broker --from-env --port 0 --host 127.0.0.1"));
    assert_serves(&sandbox, &broker.first_line());
}

#[test]
fn cluster_11_commands_on_the_data_directory_reach_a_broker_that_advertises_another_address() {
    for more in ["", " --brokers 2"] {
        let sandbox = Sandbox::new();
        let line =
            format!("broker --port 0 -X advertised.listeners=PLAINTEXT://outside.invalid:1{more}");
        let mut broker = sandbox.start(&words(&line));
        assert!(broker.first_line().starts_with("outside.invalid:1"));
        sandbox.run_with(&["produce", "t"], "a\n").ok();
        assert_eq!(sandbox.ok(&["consume", "t", "-e"]), "a\n");
        assert_eq!(
            sandbox.run(&["doctor"]).status.code(),
            Some(1),
            "other clients cannot reach it"
        );
    }
}

#[test]
fn security_57_users_of_a_jaas_file_and_of_bitnami_can_log_in() {
    let jaas = "KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required \
        user_ada=right; };";
    let of_jaas = [
        "KAFKA_OPTS=-Xmx1G -Djava.security.auth.login.config=server.conf -Dother=1",
        "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
    ];
    let of_bitnami = ["KAFKA_CLIENT_USERS=ada", "KAFKA_CLIENT_PASSWORDS=right"];
    for (users, mechanism, more) in [
        (of_jaas, "PLAIN", ""),
        (of_bitnami, "PLAIN", ""),
        (of_bitnami, "SCRAM-SHA-512", " --memory"),
    ] {
        let sandbox = Sandbox::new();
        sandbox.file("server.conf", jaas);
        let others = [
            "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://127.0.0.1:0",
            "KAFKA_CFG_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer",
        ];
        let line = format!("broker --from-env{more}");
        let mut broker = sandbox.start_with_variables(&[users, others].concat(), &words(&line));
        let login = format!(
            "-b {} -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism={mechanism} -X \
             sasl.username=ada -X sasl.password=",
            broker.first_line()
        );
        let create =
            |password| sandbox.run(&words(&format!("topics create t {login}{password}"))).stderr;
        let of_wrong = create("wrong");
        let of_right = create("right");
        assert!(of_wrong.contains("SASL_AUTHENTICATION_FAILED"), "{of_wrong}");
        assert!(of_right.contains("AUTHORIZATION_FAILED"), "no ACL allows it: {of_right}");
    }
}

#[test]
fn cluster_10_listeners_whose_ports_collide_in_a_cluster_are_refused() {
    let line = "broker --brokers 3 -X listeners=PLAINTEXT://:9092,SSL://:9094";
    let error = Sandbox::new().run(&words(line)).error(2);
    assert!(
        error.contains("PLAINTEXT needs the ports 9092 to 9094, but listener SSL has 9094"),
        "{error}"
    );
}
