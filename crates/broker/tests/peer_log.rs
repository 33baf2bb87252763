//! The log lines about invalid and denied requests. They have their own binary: `tracing` caches
//! for the whole process whether a log level is enabled, so parallel tests could disable it.

#![allow(clippy::unwrap_used)]

mod it {
    pub(crate) mod support;
}

use std::sync::{Arc, Mutex};
use std::time::Duration;

use it::support::{self, Client};
use milena_broker::{Broker, BrokerConfig, EmbeddedCluster};
use milena_protocol::records::Seal;

/// Runs a client against a broker with these settings. Returns the client's result and the broker's
/// warnings.
fn warnings_of<T>(
    settings: &[(&str, &str)],
    client: impl AsyncFnOnce(Client, &Mutex<Vec<String>>) -> T,
) -> (T, Vec<String>) {
    let written = Arc::new(Mutex::new(Vec::new()));
    let subscriber = tracing::Dispatch::new(Lines(written.clone()));
    // The broker runs only on this thread and on the blocking threads of this runtime, so the
    // subscriber gets all of its log lines.
    let for_threads = subscriber.clone();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .on_thread_start(move || std::mem::forget(tracing::dispatcher::set_default(&for_threads)))
        .enable_all()
        .build()
        .unwrap();
    let result = tracing::dispatcher::with_default(&subscriber, || {
        runtime.block_on(async {
            let dir = tempfile::tempdir().unwrap();
            let mut config = BrokerConfig::new(dir.path());
            settings.iter().for_each(|(name, value)| config.set(name, value).unwrap());
            let broker = Broker::start(config).await.unwrap();
            client(Client::to(&broker).await, &written).await
        })
    });
    (result, written.lock().unwrap().clone())
}

#[test]
fn bad_input_33_log_line_names_the_client() {
    let (address, written) = warnings_of(&[], async |mut client, _| {
        let address = client.stream.local_addr().unwrap();
        client.send_raw(&(-3i32).to_be_bytes()).await;
        client.expect_closed().await;
        address.to_string()
    });
    let about: Vec<_> = written.iter().filter(|line: &&String| line.contains(&address)).collect();
    assert_eq!(about.len(), 1, "{written:?}");
    assert!(about[0].contains("-3"), "the line has the reason: {about:?}");
}

#[test]
fn admin_34_log_names_the_settings_that_alter_configs_removed() {
    use milena_protocol::messages::alter_configs_request::{
        AlterConfigsRequest, AlterConfigsResource,
    };
    let ((), written) = warnings_of(&[], async |mut client, _| {
        client.create_topic("t", 1, &[("segment.ms", "5000")]).await;
        let topic = AlterConfigsResource {
            resource_type: 2,
            resource_name: "t".into(),
            configs: Vec::new(),
        };
        client.call(2, &AlterConfigsRequest { resources: vec![topic], validate_only: false }).await;
    });
    assert!(written.iter().any(|line| line.contains(r#"removed=["segment.ms"]"#)), "{written:?}");
}

#[test]
fn like_kafka_09_log_names_the_settings_without_an_effect() {
    use milena_protocol::messages::alter_configs_request::{
        AlterConfigsRequest, AlterConfigsResource, AlterableConfig,
    };
    let at_start = [
        ("port", "9092"),
        ("zookeeper.connection.timeout.ms", "1"),
        ("fetch.max.bytes", "2000"),
        ("num.partitions", "2"),
    ];
    let ((), written) = warnings_of(&at_start, async |mut client, _| {
        client
            .create_topic("t", 1, &[("compression.gzip.level", "1"), ("segment.ms", "5000")])
            .await;
        let configs = ["num.io.threads", "no.such", "max.connections"]
            .map(|name| AlterableConfig { name: name.into(), value: Some("9".into()) });
        let broker = AlterConfigsResource {
            resource_type: 4,
            resource_name: "1".into(),
            configs: configs.into(),
        };
        client
            .call(2, &AlterConfigsRequest { resources: vec![broker], validate_only: false })
            .await;
    });
    let named =
        written.iter().filter_map(|line| Some(line.split_once("no effect here: ")?.1.trim()));
    assert_eq!(
        Vec::from_iter(named),
        [
            "fetch.max.bytes, port, zookeeper.connection.timeout.ms",
            "compression.gzip.level",
            "num.io.threads, no.such"
        ]
    );
    assert!(BrokerConfig::new("unused").set("zookeeper.conection.timeout.ms", "1").is_err());
}

#[test]
fn security_51_denials_are_logged_at_a_limited_rate() {
    let authorizer =
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let ((), written) = warnings_of(&[authorizer], async |mut client, _| {
        for _ in 0..300 {
            client.metadata(&["t"]).await;
        }
    });
    let line = "principal=User:ANONYMOUS host=127.0.0.1 operation=DESCRIBE resource=topic t \
        rule=no ACL allows it";
    let count = written.iter().filter(|written| written.contains(line)).count();
    assert!((20..300).contains(&count), "{written:?}");
}

#[test]
fn transactions_49_hanging_transaction_is_logged_once() {
    let settings = [
        ("transaction.partition.verification.enable", "false"),
        ("transaction.max.timeout.ms", "5"),
    ];
    let command =
        |offset| format!("transactions abort --topic t --partition 0 --start-offset {offset}");
    let ((), written) = warnings_of(&settings, async |mut client, written| {
        client.create_topic("t", 1, &[]).await;
        // The second line proves that the broker has looked at the first transaction again.
        for producer_id in [0, 1] {
            let seal = Seal {
                producer_id,
                producer_epoch: 0,
                base_sequence: 0,
                transactional: true,
                ..Seal::default()
            };
            let mut request =
                support::produce_request("t", 0, it::support::sealed(&["a"], seal), -1);
            request.transactional_id = Some("x".to_owned());
            client.call(9, &request).await;
            let mut ticks = tokio::time::interval(Duration::from_millis(5));
            let logged = async {
                while !written.lock().unwrap().concat().contains(&command(producer_id)) {
                    ticks.tick().await;
                }
            };
            tokio::time::timeout(support::SOON, logged).await.unwrap();
        }
    });
    assert_eq!(written.concat().matches(&command(0)).count(), 1, "{written:?}");
}

#[test]
fn security_55_both_brokers_log_a_wrong_password() {
    let builder =
        EmbeddedCluster::builder().brokers(2).session_timeout(support::SOON).configure(|config| {
            let jaas =
                format!("PlainLoginModule required username=b password=of{};", config.node_id);
            config.set("listener.name.internal.plain.sasl.jaas.config", &jaas).unwrap();
            config.set("listener.security.protocol.map", "INTERNAL:SASL_PLAINTEXT").unwrap();
            config.set("sasl.mechanism.inter.broker.protocol", "PLAIN").unwrap();
        });
    let (_, written) = warnings_of(&[], async |_, _| {
        builder.runtime(tokio::runtime::Handle::current()).start().await.unwrap_err()
    });
    for text in
        ["the login with PLAIN failed: the password of user", "cannot log in to another broker"]
    {
        assert!(written.iter().any(|line| line.contains(text)), "{written:?}");
    }
}

#[test]
fn check_13_black_hole_is_not_logged_as_the_clients_fault() {
    use milena_broker::{Intercept, InterceptAction};
    use milena_protocol::ApiKey;
    use milena_protocol::messages::ApiVersionsRequest;
    let builder = EmbeddedCluster::builder().brokers(1).session_timeout(support::SOON);
    let builder =
        builder.configure(|config| config.socket.write_timeout = Duration::from_millis(20));
    let (address, written) = warnings_of(&[], async |_, _| {
        let cluster = builder.runtime(tokio::runtime::Handle::current()).start().await.unwrap();
        let mut client = Client::connect(cluster.bootstrap().parse().unwrap()).await;
        let address = client.stream.local_addr().unwrap().to_string();
        client.call(0, &ApiVersionsRequest::default()).await;
        let held = cluster
            .intercept(Intercept::on(ApiKey::Metadata), InterceptAction::delay(support::SOON))
            .unwrap();
        let cut = async {
            cluster.wait("the request", |_| held.hits() == Some(1)).await.unwrap();
            cluster.black_hole(1).unwrap().keep();
            drop(held);
            cluster
                .wait("the end of the connection", |cluster| cluster.clients().is_empty())
                .await
                .unwrap();
        };
        tokio::select! {
            _ = client.metadata(&[]) => panic!("a response has left the black hole"),
            () = cut => address,
        }
    });
    assert!(!written.concat().contains(&address), "{written:?}");
}

/// Blocking threads recover and truncate logs, so this test needs the subscriber of the process.
#[tokio::test]
async fn replication_72_lost_records_are_a_warning() {
    let written = Arc::new(Mutex::new(Vec::new()));
    tracing::subscriber::set_global_default(Lines(Arc::clone(&written))).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let builder =
        EmbeddedCluster::builder().brokers(2).data_dir(dir.path()).session_timeout(support::SOON);
    let cluster = builder.start().await.unwrap();
    let topics = ["missing", "shortened"];
    for topic in topics {
        cluster
            .create_topic_with(topic, 1, 2, &[("unclean.leader.election.enable", "true")])
            .await
            .unwrap();
    }
    cluster.stop(2).await.unwrap();
    cluster.create_topic("never-seen", 1, 2).await.unwrap();
    let address = cluster.bootstrap().split(',').next().unwrap().parse().unwrap();
    for topic in topics {
        cluster.wait("a leader", |cluster| cluster.leader(topic, 0) == Some(1)).await.unwrap();
        cluster.records(topic).await.unwrap();
        assert!(
            Client::connect(address)
                .await
                .produce(topic, 0, support::batch(&["a"]))
                .await
                .error_code
                .is_ok()
        );
    }
    cluster.restart(2).await.unwrap();
    cluster
        .wait("full ISRs", |cluster| topics.iter().all(|topic| cluster.isr(topic, 0).len() == 2))
        .await
        .unwrap();
    cluster.stop(2).await.unwrap();
    cluster.stop(1).await.unwrap();
    let logs = dir.path().join("broker-1/logs");
    std::fs::remove_dir_all(logs.join("missing-0")).unwrap();
    std::fs::write(logs.join("shortened-0/00000000000000000000.log"), []).unwrap();
    cluster.restart(1).await.unwrap();
    cluster.wait("an unclean election", |cluster| cluster.controller() == Some(1)).await.unwrap();
    cluster.records("missing").await.unwrap();
    cluster.restart(2).await.unwrap();
    cluster.wait("a full ISR", |cluster| cluster.isr("missing", 0).len() == 2).await.unwrap();
    let written = written.lock().unwrap().clone();
    for (text, partition) in [
        ("logs are missing", "missing-0"),
        ("ends below its high watermark", "shortened-0"),
        ("truncating the log below its high watermark", "missing-0"),
    ] {
        assert!(
            written.iter().any(|line| line.contains(text) && line.contains(partition)),
            "{text}: {written:?}"
        );
    }
    let is_false_alarm =
        |line: &String| line.contains("logs are missing") && line.contains("never-seen-0");
    assert!(!written.iter().any(is_false_alarm), "broker 2 has never had this log: {written:?}");
}

/// Collects the log lines of level WARN and higher.
struct Lines(Arc<Mutex<Vec<String>>>);

impl tracing::Subscriber for Lines {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() <= tracing::Level::WARN
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        let mut line = Line(String::new());
        event.record(&mut line);
        self.0.lock().unwrap().push(line.0);
    }

    fn enter(&self, _: &tracing::span::Id) {}

    fn exit(&self, _: &tracing::span::Id) {}
}

struct Line(String);

impl tracing::field::Visit for Line {
    fn record_debug(&mut self, field: &tracing::field::Field, value: &dyn std::fmt::Debug) {
        self.0.push_str(&format!("{}={value:?} ", field.name()));
    }
}
