//! TLS: certificates, wrong protocols, and connections that end.

use std::fs;

use milena::consumer::StartAt;
use milena::security::Tls;
use milena::{ClientConfig, Consumer, ErrorKind, Producer, Record, TopicPartition};
use milena_broker::security::CertificateAuthority;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::support::*;

const MUTUAL: &[(&str, &str)] = &[("ssl.client.auth", "required")];

#[tokio::test]
async fn security_04_only_the_danger_method_skips_the_chain() {
    let broker = TestBroker::start(&[]).await;
    let other_ca = Tls::new().ca_pem(CertificateAuthority::new().unwrap().certificate());
    assert_refused(&broker.at("SSL").tls(other_ca.clone()), "no trusted CA has signed it").await;
    assert!(broker.at("SSL").tls(other_ca.danger_accept_any_certificate()).check().await.is_ok());
}

#[tokio::test]
async fn security_10_missing_client_certificate_is_named() {
    let broker = TestBroker::start(MUTUAL).await;
    for version in ["TLSv1.2", "TLSv1.3"] {
        assert_refused(
            &broker.at("SSL").tls(trust()).set("ssl.protocol", version),
            "requires a client certificate",
        )
        .await;
    }
}

#[tokio::test]
async fn security_10_foreign_certificate_is_not_sent() {
    let broker = TestBroker::start(&[("ssl.client.auth", "requested")]).await;
    let foreign = CertificateAuthority::new().unwrap().issue("CN=ada", &[]).unwrap();
    log();
    broker
        .at("SSL")
        .tls(trust().identity_pem(foreign.certificate, foreign.key.as_ref()))
        .check()
        .await
        .unwrap();
    assert!(log().contains("connecting without the client certificate: its CA `Milena test CA"));
}

#[tokio::test]
async fn security_51_log_has_the_principal_as_an_acl_needs_it() {
    let authorizer =
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let broker = TestBroker::start(&[MUTUAL[0], authorizer]).await;
    let own = CA.issue("CN=build #1", &[]).unwrap();
    log();
    let config = broker.at("SSL").tls(trust().identity_pem(own.certificate, own.key.as_ref()));
    let error = send(&Producer::builder(&config).build().unwrap()).await.unwrap_err();
    assert!(log().contains(r"principal=User:CN=build \#1 host="), "{error}");
}

#[tokio::test]
async fn security_11_changed_files_reach_new_connections() {
    let broker = TestBroker::start(MUTUAL).await;
    let folder = tempfile::tempdir().unwrap();
    let chain = folder.path().join("chain");
    let key = folder.path().join("key");
    let [old, new] =
        [&CertificateAuthority::new().unwrap(), &CA].map(|ca| ca.issue("CN=ada", &[]).unwrap());
    fs::write(&chain, old.certificate).unwrap();
    fs::write(&key, old.key).unwrap();
    let producer = Producer::builder(broker.at("SSL").tls(trust().identity_files(&chain, &key)))
        .build()
        .unwrap();

    fs::write(chain.with_extension("new"), new.certificate).unwrap();
    fs::rename(chain.with_extension("new"), &chain).unwrap();
    for _ in 0..3 {
        assert_error(
            &send(&producer).await.unwrap_err(),
            ErrorKind::NotAuthenticated,
            "certificate that it trusts",
        );
    }
    let warning =
        format!("`{}`: the private key does not belong to the certificate", chain.display());
    assert_eq!(log().matches(&warning).count(), 1);

    fs::write(&key, new.key).unwrap();
    send_until_accepted(&producer).await;
}

#[tokio::test]
async fn security_11_replaced_identity_leaves_open_connections() {
    let broker = TestBroker::start(MUTUAL).await;
    let tls = trust();
    let config = broker.at("SSL").tls(tls.clone());
    let producer = Producer::builder(&config).build().unwrap();
    let [foreign, own] =
        [&CertificateAuthority::new().unwrap(), &CA].map(|ca| ca.issue("CN=ada", &[]).unwrap());
    tls.replace_identity(&*own.certificate, own.key.as_ref()).unwrap();
    let mismatch = tls.replace_identity(own.certificate, foreign.key.as_ref()).unwrap_err();
    assert_error(&mismatch, ErrorKind::Config, "does not belong");
    send_until_accepted(&producer).await;

    tls.replace_identity(foreign.certificate, foreign.key.as_ref()).unwrap();
    assert_refused(&config, "certificate that it trusts").await;
    assert!(send(&producer).await.is_ok());
}

#[tokio::test]
async fn security_12_wrong_protocol_names_the_right_one() {
    let broker = TestBroker::start(&[]).await;
    for (listener, has_tls, has_sasl) in [
        ("PLAINTEXT", true, false),
        ("PLAINTEXT", false, true),
        ("SSL", false, false),
        ("SSL", true, true),
        ("SASL_PLAINTEXT", false, false),
        ("SASL_PLAINTEXT", true, true),
        ("SASL_SSL", true, false),
        ("SASL_SSL", false, true),
    ] {
        let config = if has_tls { broker.at(listener).tls(trust()) } else { broker.at(listener) };
        let config = if has_sasl { config.sasl(ada()) } else { config };
        assert_refused(&config, &format!("try security.protocol={listener}")).await;
    }
}

#[tokio::test]
async fn security_30_closed_tls_handshake_is_retriable() {
    let address = serve(async |_| Ok(())).await;
    let error = ClientConfig::new(address).tls(trust()).check().await.unwrap_err();
    assert_error(&error, ErrorKind::Unreachable, "closed in the TLS handshake");
}

#[tokio::test]
async fn security_63_end_within_a_frame_has_its_own_error() {
    for (sent, expected) in
        [(&[][..], "closed the connection)"), (&[0, 0, 0, 9, 1], "in the middle of a response)")]
    {
        let address = serve(move |socket| async move {
            let mut stream = tls_acceptor().accept(socket).await?;
            let size = stream.read_u32().await?;
            stream.read_exact(&mut vec![0; size as usize]).await?;
            stream.write_all(sent).await?;
            stream.flush().await
        });
        let error = ClientConfig::new(address.await).tls(trust()).check().await.unwrap_err();
        assert_error(&error, ErrorKind::Unreachable, expected);
    }
}

#[tokio::test]
async fn security_14_silent_handshake_has_the_setup_timeout() {
    let address =
        serve(async |mut socket| socket.read_to_end(&mut Vec::new()).await.map(drop)).await;
    let timeouts =
        [("socket.connection.setup.timeout.ms", "200"), ("request.timeout.ms", "600000")];
    let config = with(ClientConfig::new(address).tls(trust()), &timeouts);
    assert_error(
        &timeout(LIMIT, config.check()).await.unwrap().unwrap_err(),
        ErrorKind::Unreachable,
        "answer",
    );
}

#[tokio::test]
async fn security_64_large_batches_pass_the_bounded_buffers() {
    let broker = TestBroker::start(&[("message.max.bytes", "11000000")]).await;
    let config = broker.at("SASL_SSL").tls(trust()).sasl(ada());
    // The memory is enough for one batch, so each must free it for the next.
    let producer = Producer::builder(&config)
        .set("max.request.size", "11000000")
        .set("buffer.memory", "12000000")
        .build()
        .unwrap();
    let value = "0123456789".repeat(1_000_000);
    for _ in 0..3 {
        drop(producer.send(Record::to("t").partition(0).value(&value)).await.unwrap());
    }
    producer.flush().await.unwrap();
    let mut consumer = Consumer::builder(&config).build().unwrap();
    consumer.assign([(TopicPartition::new("t", 0), StartAt::Offset(2))]).unwrap();
    assert!(consumer.stream().next().await.unwrap().unwrap().value.unwrap() == value);
}

#[cfg(feature = "rustls")]
#[tokio::test]
async fn own_rustls_config_is_used_as_it_is() {
    let broker = TestBroker::start(&[]).await;
    let mut ssl = milena_security::tls::SslSettings::default();
    ssl.set("ssl.truststore.certificates", CA.certificate()).unwrap();
    let config = broker.at("SSL").tls(Tls::rustls(ssl.client_config().unwrap()));
    config.check().await.unwrap();
    assert_error(
        &config.set("ssl.protocol", "TLSv1.2").check().await.unwrap_err(),
        ErrorKind::Config,
        "cannot be combined",
    );
}
