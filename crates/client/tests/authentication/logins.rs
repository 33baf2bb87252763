//! Logins with passwords, and the calls that see a refusal.

use milena::consumer::StartAt;
use milena::security::Sasl;
use milena::{
    Admin, ClientConfig, Consumer, ErrorCode, ErrorKind, Producer, Record, TopicPartition,
};
use milena_protocol::messages::*;
use milena_protocol::{ApiKey, Decoder, decode_request_head, encode_response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::support::*;

async fn read_frame(socket: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut frame = vec![0; socket.read_u32().await? as usize];
    socket.read_exact(&mut frame).await.map(|_| frame)
}

/// A broker from before SaslAuthenticate.
async fn old_broker(mut socket: TcpStream) -> std::io::Result<()> {
    let apis = [(ApiKey::SaslHandshake, 0), (ApiKey::Metadata, 4)];
    let api_keys = apis.map(|(api, max_version)| ApiVersion {
        api_key: api as i16,
        min_version: 0,
        max_version,
    });
    for api in [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::Metadata] {
        if api == ApiKey::Metadata {
            assert_eq!(read_frame(&mut socket).await?, b"\0ada\0MARKER");
            socket.write_u32(0).await?;
        }
        let head =
            decode_request_head(&mut Decoder::new(read_frame(&mut socket).await?.into())).unwrap();
        assert_eq!(head.api(), Some(api));
        let version = head.api_version;
        let id = head.correlation_id;
        let brokers = vec![MetadataResponseBroker {
            host: "127.0.0.1".into(),
            port: socket.local_addr()?.port().into(),
            ..Default::default()
        }];
        let response = match api {
            ApiKey::ApiVersions => encode_response(
                api,
                version,
                id,
                &ApiVersionsResponse { api_keys: api_keys.to_vec(), ..Default::default() },
            ),
            ApiKey::SaslHandshake => {
                encode_response(api, version, id, &SaslHandshakeResponse::default())
            }
            _ => encode_response(
                api,
                version,
                id,
                &MetadataResponse { brokers, ..Default::default() },
            ),
        };
        socket.write_all(&response.unwrap().to_bytes()).await?;
    }
    socket.read_to_end(&mut Vec::new()).await.map(drop)
}

#[tokio::test]
async fn security_16_tokens_are_bare_after_handshake_0() {
    let outcome = ClientConfig::new(serve(old_broker).await).sasl(ada()).check().await;
    assert!(outcome.is_ok(), "{outcome:?}");
}

/// Unlike Apache Kafka, this broker accepts the name in the first message. The command
/// `secured-kafka` checks the other case.
#[tokio::test]
async fn security_19_wrong_password_has_no_hint_about_ascii() {
    let broker = TestBroker::start(&[]).await;
    let error = broker
        .at("SASL_PLAINTEXT")
        .sasl(Sasl::scram_sha_512("žofie", "MARKER"))
        .check()
        .await
        .unwrap_err();
    assert_error(&error, ErrorKind::NotAuthenticated, "invalid credentials");
    assert!(!error.to_string().contains("ASCII"), "{error}");
}

#[tokio::test]
async fn security_28_jaas_and_the_short_form_log_in() {
    let broker = TestBroker::start(&[]).await;
    let jaas = "shaded.org.apache.kafka.common.security.plain.PlainLoginModule required \
        username='ada' password=\"MARKER\";";
    let common = [
        ("security.protocol", "sasl_ssl"),
        ("sasl.mechanism", "PLAIN"),
        ("ssl.truststore.certificates", CA.certificate()),
    ];
    for credentials in [
        &[("sasl.jaas.config", jaas)][..],
        &[("sasl.username", "ada"), ("sasl.password", "MARKER")],
    ] {
        let producer =
            Producer::builder(with(broker.at("SASL_SSL"), &[&common, credentials].concat()))
                .build()
                .unwrap();
        send(&producer).await.unwrap();
        assert_no_secret(&format!("{producer:?}"));
    }
}

#[tokio::test]
async fn security_29_records_continue_after_a_second_login() {
    let broker = TestBroker::start(&[("connections.max.reauth.ms", "2500")]).await;
    let producer =
        Producer::builder(broker.at("SASL_SSL").tls(trust()).sasl(ada())).build().unwrap();
    let mut offsets = 0..;
    let produce = async {
        while !log().contains("re-authenticating") {
            assert_eq!(send(&producer).await.unwrap(), offsets.next());
        }
    };
    timeout(LIMIT, produce).await.unwrap();
    assert_eq!(send(&producer).await.unwrap(), offsets.next());
}

#[tokio::test]
async fn security_30_each_waiting_call_gets_the_refusal() {
    let broker = TestBroker::start(&[]).await;
    let config = broker.at("SASL_SSL").tls(trust()).sasl(Sasl::plain("ada", "wrong MARKER"));
    let admin = Admin::new(&config).unwrap();
    let producer = Producer::builder(&config).build().unwrap();
    let start = (TopicPartition::new("t", 0), StartAt::End);
    let [mut reader, asker] = [(); 2].map(|()| Consumer::builder(&config).build().unwrap());
    reader.assign([start.clone()]).unwrap();
    let [mut member, split] = [(); 2].map(|()| {
        let mut member = Consumer::builder(&config).group("g").build().unwrap();
        member.subscribe(["t"]).unwrap();
        member
    });
    let control = member.control();
    let mut partitions = split.into_partitions();

    macro_rules! errors_of {
        ($($call:expr),*) => {
            tokio::join!($(async {
                timeout(LIMIT, $call).await.expect(stringify!($call)).unwrap_err()
            }),*)
            .into()
        };
    }
    let errors: [milena::Error; 9] = errors_of!(
        send(&producer),
        admin.list_topics(),
        admin.list_groups(),
        reader.poll(),
        asker.partitions_for("t"),
        asker.offsets_for([start.clone()]),
        member.poll(),
        control.committed([start.0.clone()]),
        partitions.next()
    );
    for error in errors.iter().chain([&producer.try_send(Record::to("t")).unwrap_err()]) {
        assert_error(error, ErrorKind::NotAuthenticated, "cannot connect to 127.0.0.1:");
        assert_eq!(
            (error.code(), error.is_retriable(), error.is_fatal()),
            (Some(ErrorCode::SASL_AUTHENTICATION_FAILED), false, false)
        );
    }
}

#[tokio::test]
async fn security_71_password_file_is_read_again_after_a_failed_login() {
    let broker = TestBroker::start(&[]).await;
    for (key, template) in [
        ("sasl.password", "PASSWORD"),
        ("sasl.jaas.config", "PlainLoginModule required username=ada password='PASSWORD';"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret.properties");
        std::fs::write(&path, "password=old MARKER").unwrap();
        let value = template.replace("PASSWORD", &format!("${{file:{}:password}}", path.display()));
        let settings = [
            ("config.providers", "file"),
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", if key == "sasl.password" { "ada" } else { "" }),
            (key, &value),
        ];
        let producer =
            Producer::builder(with(broker.at("SASL_PLAINTEXT"), &settings)).build().unwrap();
        assert_error(
            &send(&producer).await.unwrap_err(),
            ErrorKind::NotAuthenticated,
            "Invalid username",
        );

        // While the file is missing, the client keeps trying the old password.
        std::fs::remove_file(&path).unwrap();
        for _ in 0..2 {
            assert_error(
                &send(&producer).await.unwrap_err(),
                ErrorKind::NotAuthenticated,
                "Invalid username",
            );
        }

        std::fs::write(&path, "password=MARKER").unwrap();
        send_until_accepted(&producer).await;
        assert_no_secret(&format!("{producer:?}"));
    }
}
