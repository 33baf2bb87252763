//! Compares the catalog with the rows of the configurations, and generates the tables of
//! docs/configuration.md from both.

use std::fmt::Debug;
use std::time::Duration;
use std::{env, fs};

use milena_protocol::records::Compression;
use milena_settings::{Row, Settings};

use super::{CatalogEntry, Support, is_security_setting, librdkafka_settings};
use crate::admin::AdminConfig;
use crate::config::{ClientConfig, ClientScope, ConfigError, ProducerConfig};
use crate::consumer::ConsumerConfig;
use crate::consumer::group::GroupConfig;
use crate::consumer::share::ShareConfig;

const DOCUMENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/configuration.md");
const MARKER: &str = "<!-- The rest is generated: MILENA_UPDATE_DOCS=1 cargo test -p milena-core \
    --lib settings_ -->\n";

fn check_rows<C: Settings + Default + PartialEq + Debug>() {
    for row in C::ROWS {
        let entry = CatalogEntry::find(row.name).unwrap();
        let mut config = C::default();
        if !entry.default.is_empty() {
            config.set_value(row.name, &entry.default).unwrap().unwrap();
        }
        assert_eq!(config, C::default(), "the default of {}", row.name);
    }
}

#[test]
fn setting_the_listed_default_changes_nothing() {
    check_rows::<ClientConfig>();
    check_rows::<ProducerConfig>();
    check_rows::<ConsumerConfig>();
    check_rows::<GroupConfig>();
    check_rows::<ShareConfig>();
    check_rows::<AdminConfig>();
}

#[test]
fn settings_02_librdkafka_names_have_a_way_out() {
    let error = |key: &str| ProducerConfig::default().set(key, "1").unwrap_err().to_string();
    assert_eq!(
        error("queue.buffering.max.ms"),
        "`queue.buffering.max.ms` is librdkafka's name of `linger.ms`"
    );
    for [name, in_kafka, advice] in librdkafka_settings() {
        assert!(CatalogEntry::find(in_kafka).is_some() || !advice.is_empty(), "{name}");
        let error = error(name);
        assert!(
            ["librdkafka", in_kafka, advice].iter().all(|part| error.contains(part)),
            "{error}"
        );
    }
}

#[test]
fn settings_03_document_is_generated_from_the_catalog() {
    let found = fs::read_to_string(DOCUMENT).unwrap();
    let (introduction, _) = found.split_once(MARKER).unwrap();
    let generated = [introduction, MARKER, &tables()].concat();
    if env::var_os("MILENA_UPDATE_DOCS").is_some() {
        fs::write(DOCUMENT, generated).unwrap();
    } else {
        assert!(found == generated, "docs/configuration.md is out of date\n{MARKER}");
    }
}

fn with_advice(name: &str, note: &str) -> String {
    match crate::error::Advice::instead_of_setting(name) {
        Some(advice) => format!("{note} {}", advice.for_programmer()),
        None => note.to_owned(),
    }
}

fn tables() -> String {
    let with = |support| CatalogEntry::all().filter(move |entry| entry.support == support);
    let accepted = with(Support::Accepted)
        .map(|entry| [code(entry.name), with_advice(entry.name, entry.note)]);
    let refused = with(Support::Refused)
        .map(|entry| [code(entry.name), code(&entry.default), with_advice(entry.name, entry.note)]);
    let librdkafka = librdkafka_settings()
        .map(|[name, in_kafka, advice]| [code(name), code(in_kafka), with_advice(name, advice)]);
    let of = |scope| {
        move |entry: &CatalogEntry| {
            entry.clients.contains(&scope) && !is_security_setting(entry.name)
        }
    };
    [
        working::<ClientConfig>("All clients", of(ClientScope::All)),
        working::<ProducerConfig>("Producer", of(ClientScope::Producer)),
        working::<ConsumerConfig>("Consumer", of(ClientScope::Consumer)),
        working::<GroupConfig>("Consumer in a group", of(ClientScope::Group)),
        working::<ShareConfig>("Share consumer", of(ClientScope::Share)),
        working::<AdminConfig>("Admin", of(ClientScope::Admin)),
        working::<ClientConfig>("TLS and SASL", |entry| is_security_setting(entry.name)),
        table("Accepted without effect", ["setting", "why"], accepted),
        table("Refused", ["setting", "accepted value", "why, and what to do"], refused),
        table("Names of librdkafka", ["librdkafka", "here", "note"], librdkafka),
    ]
    .concat()
}

fn working<C: Settings>(title: &str, is_in_section: impl Fn(&CatalogEntry) -> bool) -> String {
    let is_listed = |entry: &CatalogEntry| entry.support == Support::Works && is_in_section(entry);
    let rows = CatalogEntry::all().filter(is_listed).map(|entry| {
        let meaning = doc::<C>(entry.name)
            .or(doc::<ClientConfig>(entry.name))
            .unwrap_or(entry.note.to_owned());
        assert!(!meaning.is_empty(), "{} needs a row or a note", entry.name);
        [code(entry.name), code(&entry.default), meaning.trim().to_owned()]
    });
    table(title, ["setting", "default", "meaning"], rows)
}

fn doc<C: Settings>(name: &str) -> Option<String> {
    C::ROWS.iter().find(|row| row.name == name).map(Row::summary)
}

fn table<const N: usize>(
    title: &str,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: String = rows.map(|row| format!("| {} |\n", row.join(" | "))).collect();
    format!("\n## {title}\n\n| {} |\n|{}\n{rows}", header.join(" | "), "---|".repeat(N))
}

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

#[test]
fn unknown_setting_error_suggests_a_similar_one() {
    let error = ProducerConfig::default().set("linger.mss", "5").expect_err("unknown");
    assert_eq!(error.to_string(), "unknown setting `linger.mss`; did you mean `linger.ms`?");
}

#[test]
fn invalid_value_error_has_the_valid_values() {
    let error = ProducerConfig::default().set("acks", "2").expect_err("invalid");
    assert_eq!(error.to_string(), "`acks=2`: expected `all`, `1` or `0`");
}

#[test]
fn spaces_around_numbers_are_ignored_like_in_kafka() {
    let mut config = ProducerConfig::default();
    for (key, value) in [
        ("linger.ms", " 7 "),
        ("batch.size", "9\t"),
        ("enable.idempotence", " False"),
        ("compression.gzip.level", "3 "),
    ] {
        config.set(key, value).expect("valid");
    }
    let ProducerConfig { linger, batch_size, idempotence, compression_gzip_level, .. } = config;
    assert_eq!((linger, batch_size, idempotence), (Duration::from_millis(7), 9, false));
    assert_eq!(compression_gzip_level, Some(3));
}

#[test]
fn each_codec_has_its_own_level() {
    let mut config = ProducerConfig::default();
    for (key, value) in [("compression.gzip.level", "9"), ("compression.zstd.level", "-3")] {
        config.set(key, value).expect("valid");
    }
    let level = |compression| ProducerConfig { compression, ..config.clone() }.compression_level();
    let codecs = [Compression::Gzip, Compression::Zstd, Compression::Lz4, Compression::Snappy];
    assert_eq!(codecs.map(level), [Some(9), Some(-3), None, None]);
    let error = config.set("compression.zstd.level", "23").expect_err("out of range");
    assert_eq!(
        error.to_string(),
        "`compression.zstd.level=23`: expected a whole number from -131072 to 22"
    );
    for (key, value) in [("compression.gzip.level", "0"), ("compression.lz4.level", "18")] {
        assert!(config.set(key, value).is_err(), "{key}={value}");
    }
    config.set("compression.gzip.level", "-1").expect("Kafka's default");
    assert_eq!(
        ProducerConfig { compression: Compression::Gzip, ..config }.compression_level(),
        Some(5)
    );
}

#[test]
fn bootstrap_servers_are_parsed() {
    let parse_bootstrap = |list| {
        let mut config = ClientConfig::default();
        config.set("bootstrap.servers", list).map(|()| config.bootstrap)
    };
    let parsed = parse_bootstrap("a:1, [::1]:9092,PLAINTEXT://b:3,").expect("valid");
    assert_eq!(parsed, [("a".to_owned(), 1), ("::1".to_owned(), 9092), ("b".to_owned(), 3)]);
    for bad in ["a", "a:", ":1", "a:0", "::1:9092", "a:70000", "token@a:1", "sb://a/;Key=secret:1"]
    {
        assert!(parse_bootstrap(bad).is_err(), "{bad}");
    }
}

#[test]
fn conflicting_settings_are_rejected() {
    let mut config = ProducerConfig::default();
    config.set("bootstrap.servers", "localhost:9092").expect("valid");
    assert_eq!(config.validate(), Ok(()));
    for (key, value) in
        [("acks", "1"), ("max.in.flight.requests.per.connection", "6"), ("retries", "0")]
    {
        let mut config = config.clone();
        config.set(key, value).expect("valid alone");
        assert!(matches!(config.validate(), Err(ConfigError::Conflict(_))), "{key}");
    }
}
