//! Records with schemas in `consume` and `produce`, and `milena schemas`.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, thread};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Finished, Running, Sandbox, earthquake_lines, earthquakes, words};

const SCHEMA_FILES: [&str; 3] = ["earthquake.avsc", "earthquake.proto", "earthquake.schema.json"];
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"n","type":"int"}]}"#;

/// A broker with a registry. The file `p` names the registry, and `order.avsc` has [`ORDER`].
struct Registry {
    _broker: Running,
    sandbox: Sandbox,
    url: String,
}

impl Registry {
    fn start() -> Self {
        let sandbox = with_schema_files();
        let mut broker = sandbox.start(&words("broker --memory --port 0 --schema-registry 0"));
        let mut lines = broker.lines();
        let bootstrap = lines.next().unwrap();
        let url = lines.next().unwrap();
        let login = "basic.auth.credentials.source=USER_INFO\nbasic.auth.user.info=a:b";
        sandbox.file(
            "p",
            format!("bootstrap.servers={bootstrap}\nschema.registry.url={url}\n{login}"),
        );
        Self { _broker: broker, sandbox, url }
    }

    fn run_with(&self, line: &str, input: impl AsRef<[u8]>) -> Finished {
        self.sandbox.run_with(&words(&format!("-F p {line}")), input)
    }

    fn run(&self, line: &str) -> Finished {
        self.run_with(line, "")
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        self.run(line).ok()
    }

    /// Writes a tombstone, which needs no registry, and then an order.
    fn tombstone_and_order(&self) {
        self.run_with("produce t --schema order.avsc -Z", "\n{\"n\":1}\n").ok();
    }

    /// Returns the URL of a proxy that passes no bytes, and closes its connections, while the flag
    /// is not set.
    fn proxy(&self) -> (String, Arc<AtomicBool>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let is_up = Arc::<AtomicBool>::default();
        let target = self.url.replace("http://", "");
        let flag = Arc::clone(&is_up);
        thread::spawn(move || {
            for client in listener.incoming().flatten().filter(|_| flag.load(Ordering::SeqCst)) {
                let server = TcpStream::connect(&target).unwrap();
                for (mut from, mut to) in
                    [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)]
                {
                    let flag = Arc::clone(&flag);
                    thread::spawn(move || {
                        let mut bytes = [0; 4096];
                        while let Ok(length @ 1..) = from.read(&mut bytes)
                            && flag.load(Ordering::SeqCst)
                            && to.write_all(&bytes[..length]).is_ok()
                        {}
                        let _ = to.shutdown(Shutdown::Both);
                    });
                }
            }
        });
        (url, is_up)
    }
}

fn with_schema_files() -> Sandbox {
    let sandbox = Sandbox::new();
    for name in SCHEMA_FILES {
        sandbox.file(name, fs::read(earthquakes().with_file_name(name)).unwrap());
    }
    sandbox.file("order.avsc", ORDER);
    sandbox
}

fn objects(lines: &str) -> Vec<Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[track_caller]
fn assert_earthquakes(printed: &str, lines: &[String]) {
    let printed = objects(printed);
    let written = objects(&lines.join("\n"));
    assert_eq!(printed.len(), written.len());
    for (printed, written) in printed.iter().zip(written) {
        assert_eq!((&printed["id"], &printed["place"]), (&written["id"], &written["place"]));
        for field in ["mag", "lon", "lat", "depth_km"] {
            assert_eq!(printed[field].as_f64(), written[field].as_f64(), "{printed}");
        }
    }
}

#[test]
fn all_formats_are_written_read_and_copied() {
    let registry = Registry::start();
    let lines = &earthquake_lines()[..100];
    for (id, file) in (1..).zip(SCHEMA_FILES) {
        registry.ok(&format!("schemas register {file}-value {file}"));
        registry.run_with(&format!("produce {file} --json-key net -"), lines.join("\n")).ok();
        assert_earthquakes(&registry.ok(&format!("consume {file} -e")), lines);
        let bytes_of =
            |topic: &str| registry.run(&format!("consume {topic} -e --raw -f %k%s")).stdout;
        assert!(bytes_of(file).starts_with(&[b'u', b'w', 0, 0, 0, 0, id]), "{file}");

        let records = registry.ok(&format!("consume {file} -e --json"));
        let first = &objects(&records)[0];
        assert_eq!((&first["key"], &first["payload"]["net"]), (&json!("uw"), &json!("uw")));
        assert_eq!(
            (&first["payload_encoding"], &first["payload_schema_id"]),
            (&json!("json"), &json!(id))
        );
        registry
            .run_with(&format!("produce copy{id} --json --subject {file}-value"), &records)
            .ok();
        if id < 3 {
            assert_eq!(bytes_of(&format!("copy{id}")), bytes_of(file));
        }
        assert_earthquakes(&registry.ok(&format!("consume copy{id} -e")), lines);
    }
}

/// Tries all records whose key and value are null, or have their id in a prefix or a header, and
/// copies each part as JSON or as bytes.
#[test]
fn schemas_14_copy_keeps_keys_and_values_wherever_their_ids_are() {
    const ID: &str = "\0\0\0\0\x01";
    let registry = Registry::start();
    let forms = |header| {
        [
            (Value::Null, vec![], Value::Null),
            (json!(format!("{ID}\x02")), vec![], json!({"n": 1})),
            (json!("\x04"), vec![header, ID], json!({"n": 2})),
        ]
    };
    let mut lines = Vec::new();
    let mut expected = Vec::new();
    for (key, key_header, key_json) in forms("__key_schema_id") {
        for (value, value_header, value_json) in forms("__value_schema_id") {
            let headers = [&key_header[..], &value_header].concat();
            lines.push(json!({"key": key, "payload": value, "headers": headers}).to_string());
            expected.push(json!([key_json, value_json]));
        }
    }
    registry.ok("schemas register order order.avsc");
    registry.run_with("produce t --json --raw -p 0", lines.join("\n")).ok();
    for (topic, reading, writing) in [
        ("both", "--json", "--key-subject order --value-subject order"),
        ("key", "--json --raw=value", "--key-subject order --raw=value"),
        ("value", "--json --raw=key", "--raw=key --value-subject order"),
        ("neither", "--json --raw", "--raw"),
    ] {
        let records = registry.ok(&format!("consume t -e {reading}"));
        registry.run_with(&format!("produce {topic} --json {writing}"), records).ok();
        let copies = objects(&registry.ok(&format!("consume {topic} -e --json")));
        let copies =
            Vec::from_iter(copies.iter().map(|copy| json!([copy["key"], copy["payload"]])));
        assert_eq!(copies, expected, "{topic}");
    }
}

#[test]
fn local_files_need_no_registry() {
    let sandbox = with_schema_files();
    let lines = &earthquake_lines()[..10];
    for file in SCHEMA_FILES {
        sandbox.run_with(&["produce", "-t", file, "--schema", file], lines.join("\n")).ok();
        assert_earthquakes(&sandbox.ok(&["consume", file, "-e", "--schema", file]), lines);
    }
    assert!(
        sandbox.run(&words("consume earthquake.avsc -c 1")).stdout.starts_with(b"\x14uw61345682")
    );
    assert!(
        sandbox.run(&words("consume t --schema missing.avsc")).error(1).contains("missing.avsc")
    );
}

#[test]
fn keys_get_the_schema_of_their_subject() {
    let registry = Registry::start();
    registry.sandbox.file("text.avsc", r#""string""#);
    registry
        .run_with(
            "produce a --schema order.avsc --key-schema text.avsc -K =",
            "us={\"n\":1}\n7={\"n\":2}",
        )
        .ok();
    registry.run_with("produce a --json-key n", "{\"n\":3}").ok();
    assert_eq!(
        registry.ok(r"consume a -e -f %k=%S=%s\n"),
        "\"us\"=7={\"n\":1}\n\"7\"=7={\"n\":2}\n\"3\"=7={\"n\":3}\n"
    );
    registry.run_with("produce b --key-schema order.avsc --json-key k", r#"{"k":{"n":4}}"#).ok();
    assert_eq!(registry.ok("consume b -e -f %k"), r#"{"n":4}"#);
}

#[test]
fn binary_key_without_a_subject_is_no_fault() {
    let registry = Registry::start();
    registry.run_with("produce t --schema order.avsc -K =", "\0\0\0\0\0\0\0\x07={\"n\":1}").ok();
    let end = registry.run("consume t -e -f %k=%s");
    assert_eq!(end.stderr, "");
    assert_eq!(end.ok(), "\0\0\0\0\0\0\0\x07={\"n\":1}");
}

#[test]
fn line_that_does_not_fit_is_named_with_its_field() {
    let registry = Registry::start();
    for file in SCHEMA_FILES {
        let good = &earthquake_lines()[0];
        let input = format!("{good}\n{}\n{good}\n", good.replace("0.31", "\"strong\""));
        let error =
            registry.run_with(&format!("produce -t {file} --schema {file}"), input).error(1);
        assert!(
            error.contains("standard input:2: the value does not fit") && error.contains("mag"),
            "{error}"
        );
        assert_eq!(registry.ok(&format!("consume {file} -e")).lines().count(), 1);
    }
}

#[test]
fn topic_with_a_schema_takes_bytes_only_with_raw() {
    let registry = Registry::start();
    registry.tombstone_and_order();
    let bytes = registry.ok("consume t -e --json --raw");
    assert!(registry.run_with("produce t --json", &bytes).error(1).contains("add --raw"));
    let decoded = registry.ok("consume t -o 1 -c 1 --json");
    assert!(
        registry.run_with("produce u --json --raw", decoded).error(1).contains("decoded to JSON")
    );
    registry.run_with("produce u --json --raw", bytes).ok();
    assert_eq!(registry.ok("consume u -e -Z"), "NULL\n{\"n\":1}\n");
}

#[test]
fn record_that_cannot_be_decoded_is_printed_and_reported() {
    let registry = Registry::start();
    registry.ok("schemas register t-value order.avsc");
    let records = "plain\n\0\0\0\0\x63\x02\n\0\0\0\0\x01\n";
    registry.run_with("produce t --raw", format!("{records}\0\0\0\0\x01\x02")).ok();
    for mode in ["", " -g g", " --share-group q -o beginning"] {
        let end = registry.run(&format!("consume t -c 4{mode}"));
        assert_eq!(
            (end.status.code(), &end.stdout),
            (Some(1), &format!("{records}{{\"n\":1}}\n").into_bytes())
        );
        let errors = end.problems();
        assert_eq!(errors.len(), 4, "{errors:?}");
        for (offset, reason) in ["schema id", "99", "field `n`"].into_iter().enumerate() {
            assert!(
                errors[offset].contains(&format!("offset {offset}"))
                    && errors[offset].contains(reason),
                "{errors:?}"
            );
        }
        assert!(errors[3].contains("3 records could not be decoded"));
    }
    let printed =
        objects(&String::from_utf8(registry.run("consume t -c 1 --json").stdout).unwrap());
    assert!(
        printed[0]["payload"] == "plain" && printed[0]["payload_error"].is_string(),
        "{printed:?}"
    );
}

#[test]
fn consumer_fails_before_the_record_if_the_registry_stays_down() {
    let registry = Registry::start();
    registry.tombstone_and_order();
    let down = format!("--schema-registry {} --registry-wait 0s", registry.proxy().0);
    for mode in ["", " -g g"] {
        let end = registry.run(&format!("consume t -e -Z {down}{mode}"));
        assert_eq!(end.stdout, b"NULL\n");
        assert!(end.error(1).contains("stopped before offset 1 of t-0"));
    }
    assert_eq!(registry.ok("consume t -e -Z -g g"), "{\"n\":1}\n");

    // One more than share.delivery.count.limit.
    for _ in 0..6 {
        let end = registry.run(&format!("consume t --share-group q -o beginning {down}"));
        assert_eq!((end.status.code(), end.stdout), (Some(1), Vec::new()));
    }
    assert_eq!(registry.ok("consume t -e -Z --share-group q -o beginning"), "NULL\n{\"n\":1}\n");
}

#[test]
fn consumer_waits_until_the_registry_returns() {
    let registry = Registry::start();
    for (topic, mode) in [("a", ""), ("b", " -g g"), ("c", " --share-group q -o beginning")] {
        let (url, is_up) = registry.proxy();
        is_up.store(true, Ordering::SeqCst);
        registry.run_with(&format!("produce {topic} --schema order.avsc -Z"), "\n").ok();
        let line = format!(
            "-F p consume {topic} -c 2 -Z --schema-registry {url} --registry-wait 1h{mode}"
        );
        let mut consumer = registry.sandbox.start(&words(&line));
        let mut errors = consumer.error_lines();
        let mut lines = consumer.lines();
        assert_eq!(lines.next().unwrap(), "NULL");
        is_up.store(false, Ordering::SeqCst);
        registry.run_with(&format!("produce {topic}"), "{\"n\":1}").ok();
        assert!(errors.any(|line| line.contains("waiting for it")));
        is_up.store(true, Ordering::SeqCst);
        assert_eq!(lines.collect::<Vec<_>>(), ["{\"n\":1}"]);
        consumer.finish().ok();
    }
}

#[test]
fn member_that_is_stopped_while_it_waits_commits_what_it_printed() {
    let registry = Registry::start();
    registry.tombstone_and_order();
    let line = format!(
        "-F p consume t -g g -Z --schema-registry {} --registry-wait 1h",
        registry.proxy().0
    );
    let mut consumer = registry.sandbox.start(&words(&line));
    assert!(consumer.error_lines().any(|line| line.contains("waiting for it")));
    consumer.signal(Signal::INT);
    assert_eq!(consumer.finish().ok(), "NULL\n");
    assert_eq!(registry.ok("consume t -e -Z -g g"), "{\"n\":1}\n");
}

#[test]
fn settings_of_the_registry_disturb_no_command() {
    let registry = Registry::start();
    let setting = format!("-X schema.registry.url={}", registry.url);
    for line in [
        "topics create t",
        "topics offsets t --count",
        "groups list --json",
        "metadata",
        "doctor",
        "consume t -e",
    ] {
        let end = registry.run(&format!("{line} {setting}"));
        assert!(end.status.success() && !end.stderr.contains("setting"), "{line}: {}", end.stderr);
    }
    assert!(registry.run_with("produce t", "plain").stderr.contains("sent unchanged"));
    assert_eq!(registry.ok("consume t -e"), "plain\n");
    assert!(
        registry
            .run_with(&format!("produce t {setting}"), "plain")
            .error(1)
            .contains("no subject t-value")
    );
}

#[test]
fn schemas_from_registration_to_deletion() {
    let registry = Registry::start();
    let with_field = |field: &str| ORDER.replace("}]", &format!("}},{field}]"));
    registry
        .sandbox
        .file("good.avsc", with_field(r#"{"name":"note","type":"string","default":""}"#));
    registry.sandbox.file("bad.avsc", with_field(r#"{"name":"note","type":"string"}"#));
    registry.sandbox.file("broken.avsc", "{");
    assert_eq!(registry.ok("schemas check s order.avsc"), "compatible: s has no versions yet\n");
    assert!(registry.run("schemas check s broken.avsc").error(1).contains("broken.avsc"));
    assert_eq!(registry.ok("schemas register s order.avsc"), "registered s version 1, id 1\n");

    let end = registry.run("schemas check s bad.avsc --json");
    let verdict: Value = serde_json::from_slice(&end.stdout).unwrap();
    assert_eq!((end.status.code(), &verdict["compatible"]), (Some(1), &json!(false)));
    assert!(verdict["reasons"].to_string().contains("note"), "{verdict}");
    assert!(registry.run("schemas register s bad.avsc").error(1).contains("note"));
    assert_eq!(registry.ok("schemas check s good.avsc"), "compatible with s (BACKWARD)\n");
    registry
        .run(&format!("schemas check s good.avsc --schema-registry {}", registry.proxy().0))
        .error(3);

    registry.ok("schemas register s good.avsc");
    assert_eq!(
        registry.ok("schemas list"),
        "SUBJECT  VERSION  ID  FORMAT\ns              2   2  AVRO\n"
    );
    assert_eq!(objects(&registry.ok("schemas list s --json")).len(), 2);
    for line in ["schemas show s --version 1", "schemas show --id 1"] {
        assert_eq!(objects(&registry.ok(line)), objects(ORDER));
    }
    assert_eq!(registry.ok("schemas delete s --version 2"), "deleted version 2 of s\n");
    registry.ok("schemas delete s --permanent");
    assert_eq!(registry.ok("schemas list"), "");
    registry.run("schemas show --id 1").error(1);
    assert!(
        registry.sandbox.run(&words("schemas list")).error(2).contains("--schema-registry URL")
    );
}

#[test]
fn references_are_registered_and_used() {
    let registry = Registry::start();
    registry.sandbox.file(
        "cart.avsc",
        r#"{"type":"record","name":"Cart","fields":[{"name":"order","type":"Order"}]}"#,
    );
    registry.sandbox.file("order.proto", r#"syntax = "proto3"; message Order { int32 n = 1; }"#);
    let cart = r#"syntax = "proto3"; import "order.proto"; message Other {} message Cart { Order order = 1; }"#;
    registry.sandbox.file("cart.proto", cart);
    registry.ok("schemas register order order.avsc");
    registry.ok("schemas register a-value cart.avsc --reference Order=order");
    registry.ok("schemas register p-value cart.proto");
    let shown = objects(&registry.ok("schemas show a-value --json"));
    assert_eq!(
        shown[0]["references"],
        json!([{"name": "Order", "subject": "order", "version": 1}])
    );
    registry.ok("schemas check p-value cart.proto -r order.proto=order.proto:1");
    for (topic, options, name) in [("a", "", ""), ("p", " --message Cart", r#""@type":"Cart","#)] {
        registry.run_with(&format!("produce -t {topic}{options}"), r#"{"order":{"n":5}}"#).ok();
        assert_eq!(
            registry.ok(&format!("consume {topic} -e")),
            format!("{{{name}\"order\":{{\"n\":5}}}}\n")
        );
    }
}

#[test]
fn schemas_14_copied_refund_does_not_become_a_payment() {
    let registry = Registry::start();
    let events = "syntax = 'proto3'; message OrderPaid { int32 n = 1; } message OrderRefunded { \
        int32 n = 1; }";
    registry.sandbox.file("events.proto", events);
    for message in ["OrderPaid", "OrderRefunded"] {
        registry
            .run_with(
                &format!("produce t -p 0 --schema events.proto --message {message}"),
                r#"{"n":5}"#,
            )
            .ok();
    }
    for (copy, option) in [("records", " --json"), ("values", " -p 0")] {
        let printed = registry.ok(&format!("consume t -e{option}"));
        registry.run_with(&format!("produce {copy} --schema events.proto{option}"), printed).ok();
        assert_eq!(
            registry.ok(&format!("consume {copy} -e --raw")),
            registry.ok("consume t -e --raw")
        );
    }
}

#[test]
fn schemas_15_imports_are_found_in_the_include_paths() {
    let registry = Registry::start();
    let root = registry.sandbox.file("item.proto", "message Item {}").with_file_name("");
    for folder in ["shop/v1", "vendor/money"] {
        fs::create_dir_all(root.join(folder)).unwrap();
    }
    registry.sandbox.file("vendor/money/price.proto", "message Price {}");
    registry.sandbox.file("shop/v1/order.proto", "import 'item.proto'; message Order {}");
    registry
        .sandbox
        .file("shop/v1/cart.proto", "import 'shop/v1/order.proto'; import 'money/price.proto';");
    registry.ok("schemas register order shop/v1/order.proto");
    let error = registry.run("schemas register cart shop/v1/cart.proto").stderr;
    assert!(
        error.contains("`money/price.proto`: not found in the include paths `.`, `shop/v1`"),
        "{error}"
    );
    registry.ok("schemas register cart shop/v1/cart.proto -I . -I vendor");
}

/// With the schema `"bytes"`, each record that begins with a schema id also fits without one.
#[test]
fn schemas_20_guessed_schema_id_is_reported_with_its_offset() {
    let sandbox = Sandbox::new();
    sandbox.file("bytes.avsc", r#""bytes""#);
    sandbox.run_with(&words("produce t -p 0"), "\0\0\0\0\x01a\nb\n\0\0\0\0\x01a\n").ok();

    let finished = sandbox.run(&words("consume t -e --schema bytes.avsc"));
    let [warning] = finished.problems()[..] else { panic!("{finished:?}") };
    assert!(warning.contains("the value at offset 0 of t-0"), "{warning}");
    assert_eq!(finished.ok(), "\"YQ==\"\n\"Yg==\"\n\"AAAAAAFh\"\n");
}

#[test]
fn commands_find_the_registry_of_their_data_directory() {
    let sandbox = with_schema_files();
    let mut broker = sandbox.start(&words("broker --port 0 --schema-registry 0"));
    let mut lines = broker.lines();
    let bootstrap = lines.next().unwrap();
    let _url = lines.next().unwrap();
    sandbox.run_with(&words("produce t --schema order.avsc"), "{\"n\":1}\n").ok();
    assert!(sandbox.ok(&words("schemas list")).contains("t-value"));
    assert_eq!(sandbox.ok(&words("consume t -e")), "{\"n\":1}\n");

    sandbox.run_with(&words("produce plain"), "text\n").ok();
    assert_eq!(sandbox.ok(&words("consume plain -e")), "text\n");

    for [option, value] in [["--schema-registry", ""], ["-b", bootstrap.as_str()]] {
        assert_eq!(
            sandbox.ok(&["consume", "t", "-e", option, value]),
            "\0\0\0\0\x01\x02\n",
            "{option}"
        );
    }
}
