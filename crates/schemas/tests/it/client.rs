//! The client with a scripted registry: its requests, its cache, and outages.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena::consumer::OffsetReset;
use milena::processor::{Backoff, HandlerError, Order};
use milena::producer::Serializer;
use milena::{Consumer, ConsumerRecord, GroupConsumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{
    AvroDeserializer, AvroSerializer, ErrorKind, Format, Part, ReadableRecord, Schema,
    SchemaRegistry, Version,
};
use milena_security::tls::{SslSettings, provider};
use milena_server_security::CertificateAuthority;
use rustls::sign::SingleCertAndKey;
use serde_json::json;
use tokio::sync::Notify;

use crate::support::{ScriptedRegistry, TestResult, assert_error, json, record, with_id};

fn int_schema() -> (u16, String) {
    json(200, &json!({"id": 1, "subject": "s", "version": 1, "schema": "\"int\""}))
}

fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

#[tokio::test]
async fn schemas_04_known_schema_needs_no_wait_and_no_request() -> TestResult {
    let server = ScriptedRegistry::start(|_| int_schema());
    let registry = SchemaRegistry::new(&server.url)?;
    let readers = [(); 2].map(|()| AvroDeserializer::new(&registry));
    let writer = AvroSerializer::new(&registry, Schema::new(Format::Avro, "\"int\""))?;
    for id in 0..10 {
        let record = record(&with_id(id, b"\x06"));
        let topic = id.to_string();
        let _dropped = poll_once(readers[0].value::<i32>(&record));
        let all = tokio::try_join!(
            readers[0].value::<i32>(&record),
            readers[1].value::<i32>(&record),
            readers[0].value::<i32>(&record)
        )?;
        assert_eq!(all, (3, 3, 3));
        assert_eq!(poll_once(readers[1].value::<i32>(&record)), Poll::Ready(Ok(3)));
        let write = |value| writer.serialize_record(Record::to(&topic), Part::Value, value);
        write(&1).await?;
        assert_eq!(
            poll_once(write(&3))?.map(|written| written.value),
            Poll::Ready(Some(with_id(1, b"\x06").into()))
        );
    }
    assert_eq!(server.requests().len(), 20);
    Ok(())
}

#[tokio::test]
async fn schemas_16_unknown_id_is_asked_for_again() -> TestResult {
    let mut responses =
        [json(404, &json!({"error_code": 40403, "message": "Schema 9 not found"}))].into_iter();
    let server = ScriptedRegistry::start(move |_| responses.next().unwrap_or_else(int_schema));
    let reader = AvroDeserializer::new(&SchemaRegistry::new(&server.url)?);
    let record = record(&with_id(9, b"\x06"));
    let error = reader.value::<i32>(&record).await.expect_err("unknown");
    assert_eq!(error.kind(), ErrorKind::NotFound);
    assert_error::<(), _>(
        Err(error),
        "value of the record at offset 7 of t-2: schema 9: the registry does not have it",
    );
    while reader.value::<i32>(&record).await.is_err() {
        tokio::task::yield_now().await;
    }
    assert_eq!(server.requests().len(), 2);
    Ok(())
}

#[tokio::test]
async fn schemas_06_only_the_registry_can_say_that_a_schema_is_missing() -> TestResult {
    for (status, body, kind) in [
        (404, "<html>Not Found</html>", ErrorKind::Unavailable),
        (404, r#"{"error_code":404,"message":"HTTP 404 Not Found"}"#, ErrorKind::Unavailable),
        (200, "<html>Log in</html>", ErrorKind::Unavailable),
        (200, "{}", ErrorKind::Unavailable),
        (302, "", ErrorKind::Unavailable),
        (400, r#"{"error_code":400}"#, ErrorKind::Unavailable),
        (413, "", ErrorKind::Unavailable),
        (429, "", ErrorKind::Unavailable),
        (500, r#"{"error_code":50001}"#, ErrorKind::Unavailable),
        (401, "", ErrorKind::Denied),
        (403, r#"{"error_code":40301}"#, ErrorKind::Denied),
    ] {
        // The failure comes for the schema itself, or for its reference.
        let server = ScriptedRegistry::start(move |head| {
            let with_reference = json!({
                "schema": "\"A\"",
                "references": [{"name": "A", "subject": "a", "version": 1}],
            });
            if head.contains("/ids/2") {
                json(200, &with_reference)
            } else {
                (status, body.to_owned())
            }
        });
        let registry = SchemaRegistry::new(&server.url)?;
        for id in [1, 2] {
            let reader = AvroDeserializer::new(&registry).max_wait(Duration::ZERO);
            let error =
                reader.value::<i32>(&record(&with_id(id, b"\0"))).await.expect_err("no schema");
            assert_eq!(error.kind(), kind, "{error}");
            assert!(HandlerError::permanent(error).is_unavailable());
        }
    }
    Ok(())
}

async fn cluster_with(
    values: &[Vec<u8>],
) -> Result<(EmbeddedCluster, Producer, GroupConsumer), milena::BoxError> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    cluster.create_topic("dlq", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    for value in values {
        producer.send(Record::to("t").value(value)).await?.await?;
    }
    let builder = Consumer::builder(cluster.bootstrap()).group("g");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["t"])?;
    Ok((cluster, producer, consumer))
}

/// The registry hangs until the handler has timed out three times, and then fails once. The second
/// record is really cut.
#[tokio::test]
async fn schemas_06_processor_makes_no_dead_letter_in_an_outage() -> TestResult {
    let (cluster, producer, consumer) =
        cluster_with(&[with_id(1, b"\x06"), with_id(1, b""), with_id(1, b"\x08")]).await?;
    let (release, released) = mpsc::channel();
    let mut responses = [(503, String::new())].into_iter();
    let server = ScriptedRegistry::start(move |_| {
        responses
            .next()
            .inspect(|_| released.recv().expect("the test runs"))
            .unwrap_or_else(int_schema)
    });
    let reader = AvroDeserializer::new(&SchemaRegistry::new(&server.url)?);
    let calls = AtomicUsize::new(0);
    let seen = Mutex::new(Vec::new());
    let done = Notify::new();
    let processor = consumer
        .process(Order::ByPartition)
        .dead_letter(&producer, "dlq")
        .handler_timeout(Duration::from_millis(10));
    let retry = Backoff::exponential(Duration::from_millis(1))
        .max_pause(Duration::from_millis(20))
        .attempts(1);
    let run = processor.retry(retry).run_until(done.notified(), async |record| {
        if calls.fetch_add(1, Ordering::Relaxed) == 3 {
            release.send(())?;
        }
        let number = reader
            .value::<i32>(&record)
            .await
            .map_err(|error| HandlerError::permanent(error.to_string()));
        if record.offset == 2 {
            done.notify_one();
        }
        seen.lock().expect("no panic").push(number?);
        Ok(())
    });
    run.await?;
    assert_eq!(seen.into_inner()?, [3, 4]);
    let mut letters = Consumer::builder(cluster.bootstrap()).build()?;
    letters.assign([(TopicPartition::new("dlq", 0), milena::consumer::StartAt::Beginning)])?;
    let first = letters.stream().next().await.ok_or("closed")??;
    assert_eq!(first.value.as_deref(), Some(&with_id(1, b"")[..]));
    Ok(())
}

#[tokio::test]
async fn schemas_06_loop_that_skips_errors_loses_no_record() -> TestResult {
    let (_cluster, _, mut consumer) =
        cluster_with(&[with_id(1, b"\x06"), with_id(2, b"\x08")]).await?;
    let mut responses = [(401, String::new())].into_iter();
    let server = ScriptedRegistry::start(move |_| responses.next().unwrap_or_else(int_schema));
    let reader = AvroDeserializer::new(&SchemaRegistry::new(&server.url)?);
    let mut stream = consumer.stream();
    let mut seen = Vec::new();
    for _ in 0..2 {
        seen.extend(reader.value::<i32>(&stream.next().await.ok_or("closed")??).await);
    }
    assert_eq!((seen, server.requests().len()), (vec![3, 4], 3));
    Ok(())
}

#[tokio::test]
async fn schemas_06_failed_send_is_retriable_in_an_outage() -> TestResult {
    let server = ScriptedRegistry::start(|_| (502, String::new()));
    let serializer = AvroSerializer::new(
        &SchemaRegistry::new(&server.url)?,
        Schema::new(Format::Avro, "\"int\""),
    )?;
    let sent =
        Producer::builder("localhost:1").build()?.typed(serializer).send(Record::to("t"), &1).await;
    let error = sent.expect_err("no schema id");
    assert!(error.is_retriable() && HandlerError::from(error).is_unavailable());
    Ok(())
}

#[tokio::test]
async fn schemas_07_schema_with_rules_is_refused() -> TestResult {
    let rules = json!({"domainRules": [{"name": "pii", "type": "ENCRYPT"}]});
    let server = ScriptedRegistry::start(move |_| {
        json(
            200,
            &json!({"id": 1, "subject": "s", "version": 1, "schema": "\"int\"", "ruleSet": rules}),
        )
    });
    let registry = SchemaRegistry::new(&server.url)?;
    let reason = "rule \"pii\" of type \"ENCRYPT\"";
    assert_error(
        AvroDeserializer::new(&registry).value::<i32>(&record(&with_id(1, b"\0"))).await,
        reason,
    );
    assert_error(JsonEncoder::for_subject(&registry, "s", Version::Latest, None).await, reason);
    let writer = AvroSerializer::new(&registry, Schema::new(Format::Avro, "\"int\""))?;
    assert_error(writer.serialize_record(Record::to("t"), Part::Value, &1).await, reason);
    Ok(())
}

#[tokio::test]
async fn schemas_11_endless_references_are_refused() -> TestResult {
    for (step, reason) in [(0, "form a cycle"), (1, "more than 32 levels")] {
        let mut version = 1;
        let server = ScriptedRegistry::start(move |_| {
            version += step;
            json(
                200,
                &json!({
                    "schema": "\"int\"",
                    "references": [{
                        "name": version.to_string(),
                        "subject": "a",
                        "version": version,
                    }],
                }),
            )
        });
        assert_error(
            JsonEncoder::for_id(&SchemaRegistry::new(&server.url)?, 1, None).await,
            reason,
        );
    }
    Ok(())
}

#[tokio::test]
async fn schemas_10_record_without_an_id_needs_no_request() -> TestResult {
    let reader = AvroDeserializer::new(&SchemaRegistry::new("http://localhost:1")?);
    for data in [&b""[..], b"\0\0\0", b"{\"a\":1}", &[1; 20], b"\0\xff\0\0\0"] {
        assert_eq!(
            reader.value::<i32>(&record(data)).await.map_err(|error| error.kind()),
            Err(ErrorKind::NoSchema)
        );
    }
    assert_error(
        reader.key::<i32>(&record(b"")).await,
        "key of the record at offset 7 of t-2: it is null",
    );
    Ok(())
}

#[tokio::test]
async fn schemas_08_credentials_are_sent_and_never_shown() -> TestResult {
    let issuer = ScriptedRegistry::start(|_| {
        json(200, &json!({"access_token": "issued", "expires_in": 3600}))
    });
    let server = ScriptedRegistry::start(|_| (200, "[]".to_owned()));
    let with_user = server.url.replace("//", "//me:s%33cret@") + "/base/";
    let oauth = [
        ("bearer.auth.issuer.endpoint.url", &*issuer.url),
        ("bearer.auth.client.id", "me"),
        ("bearer.auth.client.secret", "s3cret"),
    ];
    let cases: [(&[(&str, &str)], &str); 6] = [
        (&[("schema.registry.url", &with_user)], "Authorization: Basic bWU6czNjcmV0\r"),
        (&[("schema.registry.url", &with_user)], "GET /base/subjects HTTP"),
        (
            &[
                ("basic.auth.credentials.source", "USER_INFO"),
                ("basic.auth.user.info", "me:s3cret"),
            ],
            "Basic bWU6czNjcmV0\r",
        ),
        (
            &[("bearer.auth.token", "s3cret"), ("ssl.protocol", "for the brokers")],
            "Authorization: Bearer s3cret\r",
        ),
        (
            &[("schema.registry.bearer.auth.logical.cluster", "lsrc-1")],
            "Target-Sr-Cluster: lsrc-1\r",
        ),
        (&oauth, "Authorization: Bearer issued\r"),
    ];
    for (settings, expected) in cases {
        let registry = SchemaRegistry::from_settings(
            [&[("schema.registry.url", &*server.url)], settings].concat(),
        )?;
        tokio::try_join!(registry.subjects(), registry.subjects())?;
        let head = server.requests().pop().ok_or("no request")?;
        assert!(head.contains(expected), "{head}");
        assert!(!format!("{registry:?}").contains("cret"));
    }
    assert_eq!(issuer.requests().len(), 1);
    Ok(())
}

#[tokio::test]
async fn schemas_08_tls_checks_the_certificate() -> TestResult {
    let authority = CertificateAuthority::new()?;
    let other = CertificateAuthority::new()?;
    let mut ssl = SslSettings::default();
    let issued = authority.issue("CN=registry", &["127.0.0.1"])?;
    ssl.set("ssl.keystore.key", issued.key.expose())?;
    ssl.set("ssl.keystore.certificate.chain", &issued.certificate)?;
    let config = rustls::ServerConfig::builder_with_provider(provider()?)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth();
    let config = config
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(ssl.identity()?.ok_or("no key")?)));
    let server =
        ScriptedRegistry::with_tls(Some(Arc::new(config)), |_| (200, "[\"s\"]".to_owned()));
    for (trusted, expected) in
        [(&authority, Ok(vec!["s".to_owned()])), (&other, Err(ErrorKind::Denied))]
    {
        let settings = [
            ("schema.registry.url", &*server.url),
            ("schema.registry.ssl.truststore.certificates", trusted.certificate()),
        ];
        assert_eq!(
            SchemaRegistry::from_settings(settings)?.subjects().await.map_err(|error| error.kind()),
            expected
        );
    }
    Ok(())
}

#[tokio::test]
async fn schemas_17_next_url_replaces_one_that_is_down() -> TestResult {
    let [down, up] =
        [503, 200].map(|status| ScriptedRegistry::start(move |_| (status, "[]".to_owned())));
    let registry = SchemaRegistry::new(&format!("{}, {}", down.url, up.url))?;
    registry.subjects().await?;
    registry.subjects().await?;
    assert_eq!([down, up].map(|server| server.requests().len()), [1, 2]);
    Ok(())
}

/// Both servers share their versions. The first one deletes, but its response is lost.
#[tokio::test]
async fn schemas_17_next_url_does_not_delete_a_second_version() -> TestResult {
    for is_permanent in [false, true] {
        let active = Arc::new(Mutex::new(vec![1, 2, 3]));
        let [first, second] = [504, 200].map(|delete_status| {
            let active = Arc::clone(&active);
            ScriptedRegistry::start(move |request| {
                let mut active = active.lock().expect("no panic");
                let named = request.split(['/', '?', ' ']).find_map(|part| part.parse().ok());
                let version: i32 = named.or(active.last().copied()).expect("a version");
                if request.starts_with("GET") {
                    let body = json!({"id": 1, "subject": "s", "version": version, "schema": "{}"});
                    return json(200, &body);
                }

                active.retain(|other| *other != version);
                (delete_status, version.to_string())
            })
        });

        let registry = SchemaRegistry::new(&format!("{},{}", first.url, second.url))?;
        let deleted = registry.delete("s", Some(Version::Latest), is_permanent).await?;

        assert_eq!(*active.lock().expect("no panic"), [1, 2]);
        assert_eq!(deleted, [3]);
    }
    Ok(())
}

/// A timeout drops the read. A share consumer would accept the record with its next poll, unless it
/// learns that the record was not read.
#[tokio::test]
async fn share_06_read_that_is_dropped_while_it_waits_counts_as_failed() -> TestResult {
    struct Watched(ConsumerRecord, AtomicUsize);

    impl ReadableRecord for Watched {
        fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord> {
            Cow::Borrowed(&self.0)
        }

        fn note_unreadable(&self) {
            self.1.fetch_add(1, Ordering::Relaxed);
        }
    }

    let (release, released) = mpsc::channel();
    let server = ScriptedRegistry::start(move |_| {
        released.recv().expect("the test runs");
        int_schema()
    });
    let registry = SchemaRegistry::new(&server.url)?;
    let typed = AvroDeserializer::new(&registry);
    let dynamic = JsonDecoder::new(&registry);
    let [first, second] = [1, 2].map(|id| Watched(record(&with_id(id, b"\x06")), 0.into()));

    assert!(poll_once(typed.value::<i32>(&first)).is_pending());
    assert_eq!(first.1.swap(0, Ordering::Relaxed), 1);
    assert!(poll_once(dynamic.decode(&first, Part::Value, &mut Vec::new())).is_pending());
    assert_eq!(first.1.swap(0, Ordering::Relaxed), 1);

    // A wait that ends with the schema is no failure.
    release.send(())?;
    release.send(())?;
    typed.value::<i32>(&first).await?;
    dynamic.decode(&second, Part::Value, &mut Vec::new()).await?;
    assert_eq!([first, second].map(|watched| watched.1.into_inner()), [0, 0]);
    Ok(())
}

#[tokio::test]
async fn connections_65_proxy_resolves_the_name_of_the_registry() -> TestResult {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};

    let server = ScriptedRegistry::start(|_| (200, "[]".to_owned()));
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let registry = SchemaRegistry::from_settings([
        ("schema.registry.url", "http://registry.invalid:8081"),
        ("milena.socks5.proxy", &proxy.local_addr()?.to_string()),
    ])?;
    let address = server.url.trim_start_matches("http://").to_owned();
    tokio::spawn(async move {
        let (mut client, _) = proxy.accept().await?;
        client.write_all(&[5, 0, 5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
        let mut request = [0; 26];
        client.read_exact(&mut request).await?;
        assert_eq!(&request[3..], b"\x05\x01\x00\x03\x10registry.invalid\x1f\x91");
        copy_bidirectional(&mut client, &mut tokio::net::TcpStream::connect(address).await?).await
    });
    assert!(registry.subjects().await?.is_empty());
    Ok(())
}

#[test]
fn wrong_setting_is_named() {
    for (name, value, reason) in [
        ("schema.registry.url", "localhost:8081", "`schema.registry.url`: expected http://"),
        ("schema.registry.ulr", "x", "unknown setting `schema.registry.ulr`"),
        ("basic.auth.credentials.source", "USER_INFO", "`basic.auth.user.info` is missing"),
        ("value.subject.name.strategy", "com.example.Mine", "use one of TopicNameStrategy"),
    ] {
        assert!(SchemaRegistry::is_setting(name));
        assert_error(
            SchemaRegistry::from_settings([("schema.registry.url", "http://a"), (name, value)]),
            reason,
        );
    }
}

/// Some registries refuse comments, and others would pass them on to clients that cannot parse
/// them.
#[tokio::test]
async fn schemas_18_avro_is_sent_without_its_comments() -> TestResult {
    let server = ScriptedRegistry::start(|_| int_schema());
    let registry = SchemaRegistry::new(&server.url)?;
    let schema = Schema::new(Format::Avro, "/* A licence. */ \"int\" // A comment.");
    registry.register("s", &schema).await?;
    registry.look_up("s", &schema).await?;
    AvroSerializer::new(&registry, schema)?
        .serialize_record(Record::to("t"), Part::Value, &3)
        .await?;
    assert_eq!(server.requests().len(), 3);
    for request in server.requests() {
        let body: serde_json::Value = request.split_once("\r\n\r\n").ok_or("no body")?.1.parse()?;
        assert_eq!(body["schema"].as_str().map(str::trim), Some("\"int\""));
    }
    Ok(())
}
