//! `milena topics` and `milena metadata`.

use rustix::process::Signal;

use crate::support::{Sandbox, words};

#[test]
fn topics_from_creation_to_deletion() {
    let sandbox = Sandbox::new();
    let created =
        sandbox.ok(&["topics", "create", "-t", "quakes", "-p", "3", "-c", "retention.ms=1000000"]);
    assert!(created.contains("quakes") && created.contains("3 partitions"), "{created}");
    sandbox.ok(&["topics", "create", "-t", "other"]);

    let list = sandbox.ok(&["topics", "list"]);
    let names: Vec<&str> =
        list.lines().skip(1).filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(names, ["other", "quakes"]);

    let description = sandbox.ok(&["topics", "describe", "quakes"]);
    assert!(description.contains("retention.ms=1000000"), "{description}");
    assert_eq!(
        description.lines().filter(|line| line.trim_start().starts_with(['0', '1', '2'])).count(),
        3
    );
    assert!(
        !description.contains("segment.bytes"),
        "only what differs from the default: {description}"
    );
    let json: serde_json::Value =
        serde_json::from_str(&sandbox.ok(&["topics", "describe", "quakes", "--json"])).unwrap();
    assert_eq!(json["partitions"].as_array().unwrap().len(), 3);
    assert_eq!(json["configs"]["retention.ms"], "1000000");

    sandbox.ok(&["topics", "delete", "quakes"]);
    let list = sandbox.ok(&["topics", "list", "--json"]);
    let names: Vec<serde_json::Value> =
        list.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(names.len(), 1, "{list}");
    assert_eq!(names[0]["topic"], "other");
}

#[test]
fn rejected_requests_name_the_reason() {
    let sandbox = Sandbox::new();
    sandbox.ok(&["topics", "create", "-t", "t"]);
    let error = sandbox.run(&["topics", "create", "-t", "t"]).error(1);
    assert!(error.contains("t") && error.contains("already exists"), "{error}");
    let error = sandbox.run(&["topics", "create", "-t", "u", "-c", "nonsense=1"]).error(1);
    assert!(error.contains("nonsense"), "{error}");
    let error = sandbox.run(&["topics", "create", "-t", "u", "-r", "3"]).error(1);
    assert!(error.contains("replication"), "{error}");
    let error = sandbox.run(&["topics", "delete", "nope"]).error(1);
    assert!(error.contains("nope"), "{error}");
    let error = sandbox.run(&["topics", "describe", "nope"]).error(1);
    assert!(error.contains("nope"), "{error}");
}

#[test]
fn metadata_shows_brokers_and_partitions() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    sandbox.ok(&["topics", "create", "-t", "t", "-p", "2"]);
    let text = sandbox.ok(&["metadata"]);
    let (host, port) = bootstrap.rsplit_once(':').unwrap();
    assert!(text.contains(host) && text.contains(port), "{text}");
    assert!(text.contains("version") && text.contains("controller"), "{text}");
    let json: serde_json::Value =
        serde_json::from_str(&sandbox.ok(&["metadata", "--json"])).unwrap();
    assert_eq!(json["nodes"][0]["port"].to_string(), port);
    assert_eq!(json["topics"][0]["topic"], "t");
    assert_eq!(json["topics"][0]["partitions"][1]["leader"], json["nodes"][0]["id"]);
}

#[test]
fn watch_prints_each_refresh_with_its_reason() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let mut watch = sandbox.start(&["metadata", "-b", &bootstrap, "--watch", "--json"]);
    let first: serde_json::Value = serde_json::from_str(&watch.first_line()).unwrap();
    assert!(first["refresh"]["reason"].is_string(), "{first}");
    assert!(first["refresh"]["took_ms"].is_number(), "{first}");
    watch.signal(Signal::INT);
    assert!(watch.finish().status.success());
}

#[test]
fn reading_commands_create_no_data_directory() {
    let sandbox = Sandbox::new();
    let data = sandbox.data();
    let listed = sandbox.run(&["topics", "list"]);
    assert!(listed.status.success(), "{}", listed.stderr);
    let error = sandbox.run(&["consume", "-t", "t"]).error(1);
    for (text, expected) in [(listed.stderr, "there are no topics"), (error, "there is no topic t")]
    {
        assert!(text.contains(expected) && text.contains(data.to_str().unwrap()), "{text}");
    }
    assert!(!data.exists());
}

#[test]
fn create_if_not_exists_can_be_repeated() {
    let sandbox = Sandbox::new();
    let create = || sandbox.ok(&["topics", "create", "t", "--if-not-exists"]);
    assert!(create().starts_with("created t"));
    assert_eq!(create(), "t exists already\n");
}

#[test]
fn first_use_of_the_default_directory_is_announced() {
    let sandbox = Sandbox::new();
    let create = |topic| sandbox.run(&["--data", "./.milena", "topics", "create", topic]).stderr;
    assert!(create("a").contains("created ./.milena for the embedded broker"));
    assert_eq!(
        create("b"),
        "milena: using the embedded broker on ./.milena (started for this command)\n"
    );
}

#[test]
fn create_takes_several_names_and_goes_on_after_an_error() {
    let sandbox = Sandbox::new();
    assert_eq!(sandbox.ok(&words("topics create a b -p 2")).matches("2 partitions").count(), 2);
    let end = sandbox.run(&words("topics create b c"));
    assert!(end.stdout.starts_with(b"created c"));
    assert!(end.error(1).contains("cannot create topic b"));
}

#[test]
fn offsets_do_not_count_a_transaction_marker_as_a_record() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create t -p 2"));
    sandbox.run_with(&words("produce t -p 1 --transactional-id x"), "a\nb\nc\n").ok();
    assert_eq!(
        sandbox.ok(&words("topics offsets t")),
        "TOPIC    PARTITION  START  END  AT-MOST\n\
         t                0      0    0        0\n\
         t                1      0    4        4\n\
         (total)          -      -    -        4\n"
    );
    let counted: serde_json::Value =
        serde_json::from_str(&sandbox.ok(&words("topics offsets t:1 --count --json"))).unwrap();
    assert_eq!(
        counted,
        serde_json::json!({"topic": "t", "partition": 1, "start": 0, "end": 4, "records": 3})
    );
}

#[test]
fn empty_deletes_only_the_named_partitions() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create t -p 2"));
    sandbox.run_with(&words("produce t -p 0"), "a\n").ok();
    sandbox.run_with(&words("produce t -p 1"), "b\n").ok();
    assert_eq!(sandbox.ok(&words("topics empty t:0")), "emptied t:0\n");
    assert_eq!(sandbox.ok(&words("consume t -e")), "b\n");
    assert_eq!(sandbox.ok(&words("topics empty t")), "emptied t:0,1\n");
    assert_eq!(sandbox.ok(&words("consume t -e")), "");
}

#[test]
fn advice_for_emptying_a_compacted_topic_works() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create t -c cleanup.policy=compact"));
    sandbox.run_with(&words("produce t -K :"), "k:v\n").ok();
    let error = sandbox.run(&words("topics empty t")).error(1);
    sandbox.ok(&words(error.split('`').find_map(|part| part.strip_prefix("milena ")).unwrap()));
    sandbox.ok(&words("topics empty t"));
    assert_eq!(sandbox.ok(&words("consume t -e")), "");
}
