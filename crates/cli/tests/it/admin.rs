//! `milena configs`, `topics alter` and `reassign`, `quorum`, `features`, `log-dirs` and
//! `transactions`.

use milena::{Producer, Record};
use milena_broker::protocol::ApiKey;
use milena_broker::protocol::unstable::messages::ListTransactionsRequest;
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Sandbox, words};

fn rows(sandbox: &Sandbox, command: &str) -> Vec<Value> {
    sandbox
        .ok(&words(&format!("{command} --json")))
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
fn configs_of_each_resource_are_changed_and_listed() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -c segment.ms=5000"));
    for change in [
        "-t t --append cleanup.policy=compact --delete segment.ms",
        "-t t retention.ms=1 --dry-run",
        "--broker 1 plugin.password=secret",
        "--broker-defaults log.retention.ms=7",
        "-g g consumer.session.timeout.ms=50000",
        "--client-metrics m metrics=*",
    ] {
        sandbox.ok(&words(&format!("configs alter {change}")));
    }
    let listed: Vec<_> = rows(&sandbox, "configs describe")
        .iter()
        .map(|row| json!([row["type"], row["value"]]))
        .collect();
    let expected = json!([
        ["topic", "delete,compact"],
        ["broker", null],
        ["client-metrics", "*"],
        ["group", "50000"],
        ["broker-defaults", "7"]
    ]);
    assert_eq!(json!(listed), expected);
    assert!(
        sandbox.ok(&words("configs describe -t t")).contains("broker-defaults  retention.ms    7")
    );
    assert!(
        sandbox
            .run(&words("configs alter -t t retention.ms=soon"))
            .error(1)
            .contains("expected a whole number")
    );
}

#[test]
fn admin_39_changed_log_level_takes_effect() {
    let sandbox = Sandbox::new();
    let broker = sandbox.start(&words("broker --port 0"));
    sandbox.until_a_broker_runs();
    sandbox.ok(&words("configs alter --broker-logger 1 milena_broker.kafka_apis=ERROR"));
    sandbox.run_with(&words("produce -t unlogged"), "x").ok();
    sandbox.ok(&words("configs alter --broker-logger 1 --delete milena_broker.kafka_apis"));
    sandbox.run_with(&words("produce -t logged"), "x").ok();
    broker.signal(Signal::INT);
    let log = broker.finish().stderr;
    let created: Vec<_> =
        log.lines().filter(|line| line.contains("because a client requested")).collect();
    assert!(created.len() == 1 && !created[0].contains("unlogged"), "{log}");
}

#[test]
fn invalid_setting_adds_no_partitions() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t"));
    sandbox.run(&words("topics alter -t t -p 5 -c nonsense=1")).error(1);
    assert_eq!(sandbox.ok(&words("topics alter -t t -p 2 -c retention.ms=9")), "changed topic t\n");
    let topic = &rows(&sandbox, "topics describe t")[0];
    assert_eq!(
        (topic["partitions"].as_array().unwrap().len(), &topic["configs"]["retention.ms"]),
        (2, &json!("9"))
    );
}

#[test]
fn throttled_reassignment_is_cancelled_then_completed() {
    let sandbox = Sandbox::new();
    let _cluster = sandbox.cluster();
    sandbox.ok(&words("topics create -t t -r 1"));
    sandbox.file("plan", r#"{"partitions":[{"topic":"t","partition":0,"replicas":[3]}]}"#);
    sandbox.ok(&words("topics reassign --file plan"));
    for _ in 0..2 {
        sandbox.run_with(&words("produce -t t -X compression.type=none"), "x".repeat(10_000)).ok();
    }
    sandbox.ok(&words("topics reassign -t t --brokers 2 --throttle 1 --no-wait"));
    assert_eq!(
        rows(&sandbox, "topics reassign --cancel"),
        [json!({ "topic": "t", "partition": 0, "from": [2], "to": [3] })]
    );
    let progress = rows(&sandbox, "topics reassign -t t --brokers 1,2 -r 2 --throttle 1000000");
    assert_eq!(progress.last(), Some(&json!({ "partitions": 1, "done": 1, "bytes_left": 0 })));
    assert!(rows(&sandbox, "log-dirs -t t --broker 2")[0]["size"].as_i64() > Some(20_000));
    assert_eq!(sandbox.ok(&words("configs describe --json")), "", "the throttle is removed");
}

#[test]
fn quorum_features_and_log_dirs_describe_the_broker() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -p 2"));
    assert_eq!(rows(&sandbox, "quorum")[0]["nodes"][0]["role"], "leader");
    assert!(
        rows(&sandbox, "features")
            .iter()
            .any(|row| row["feature"] == "group.version" && row["level"] == 1)
    );
    assert!(
        sandbox
            .run(&words("features --upgrade group.version=9"))
            .error(1)
            .contains("only supports level 1")
    );
    let dir = &rows(&sandbox, "log-dirs")[0];
    assert!(dir["replicas"] == 2 && dir["total"].as_i64() > Some(0), "{dir}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_transaction_is_found_and_aborted() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    let run = |command: &str| {
        rows(&sandbox, &format!("-b {} transactions {command}", cluster.bootstrap()))
    };
    let mut producer = Producer::builder(cluster.bootstrap())
        .set("transaction.timeout.ms", "600000")
        .transactional("x")
        .build()
        .await?;
    let transaction = producer.begin().await?;
    transaction.send(Record::to("t").value("open")).await?;
    while run("describe-producers -t t:0").is_empty() {}
    assert_eq!(run("list --state Ongoing")[0]["transactional_id"], "x");
    assert_eq!(run("describe x")[0]["partitions"], json!(["t-0"]));
    let find = "find-hanging --max-transaction-timeout 0s";
    assert!(run(find).is_empty(), "the coordinator knows the transaction");
    let forget = InterceptAction::change::<ListTransactionsRequest>(|response| {
        response.transaction_states.clear();
    });
    let _guard = cluster.intercept(Intercept::on(ApiKey::ListTransactions), forget)?;
    assert!(run("find-hanging").is_empty(), "it is too young");
    assert_eq!(run(find)[0]["start_offset"], 0);
    run("abort --topic t --partition 0 --start-offset 0");
    assert!(run(find).is_empty());
    assert_eq!(run("terminate x")[0]["state"], "Empty");
    Ok(())
}
