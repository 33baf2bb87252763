//! Brokers whose advertised names do not resolve, behind a SOCKS5 proxy or a forwarded port.

use std::io;
use std::sync::{Arc, Mutex};

use milena::doctor::Doctor;
use milena::{ClientConfig, ErrorKind, Producer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;

use crate::support::*;

const ADVERTISED: &str = "kafka.invalid:9093";

/// Its certificate has only the advertised name.
async fn hidden_broker() -> TestBroker {
    let identity = CA.issue("CN=broker", &["kafka.invalid"]).unwrap();
    TestBroker::start(&[
        ("advertised.listeners", &format!("SSL://{ADVERTISED}")),
        ("ssl.keystore.certificate.chain", &identity.certificate),
        ("ssl.keystore.key", identity.key.expose()),
    ])
    .await
}

/// Returns the address for which a client asks a SOCKS5 proxy, if that is a name.
async fn read_socks_request(client: &mut TcpStream) -> io::Result<String> {
    let mut greeting = vec![0; usize::from(client.read_u16().await? as u8)];
    client.read_exact(&mut greeting).await?;
    client.write_all(&[5, 0]).await?;
    assert_eq!(client.read_u32().await?.to_be_bytes(), [5, 1, 0, 3]);
    let mut name = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut name).await?;
    Ok(format!("{}:{}", String::from_utf8_lossy(&name), client.read_u16().await?))
}

#[tokio::test]
async fn connections_65_tls_checks_the_advertised_name_of_a_mapped_broker() {
    let broker = hidden_broker().await;
    let address = broker.address_of("SSL");
    let mapped = |advertised| {
        ClientConfig::new(advertised)
            .tls(trust())
            .set("milena.address.map", &format!("{advertised}={address}"))
    };
    assert_eq!(
        send(&Producer::builder(mapped(ADVERTISED)).build().unwrap()).await.unwrap(),
        Some(0)
    );
    assert_refused(&mapped("other.invalid:9093"), "other.invalid").await;
}

#[tokio::test]
async fn connections_65_proxy_resolves_the_names_for_clients_and_for_the_doctor() {
    let broker = hidden_broker().await;
    let address = broker.address_of("SSL");
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requests);
    let proxy = serve(move |mut client| {
        let address = address.clone();
        let seen = Arc::clone(&seen);
        async move {
            let target = read_socks_request(&mut client).await?;
            seen.lock().unwrap().push(target);
            client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
            copy_bidirectional(&mut client, &mut TcpStream::connect(address).await?).await.map(drop)
        }
    })
    .await;
    let config = ClientConfig::new(ADVERTISED).tls(trust()).set("milena.socks5.proxy", &proxy);
    assert_eq!(send(&Producer::builder(&config).build().unwrap()).await.unwrap(), Some(0));
    let report = Doctor::new(&config).timeout(LIMIT).run().await.unwrap();
    assert!(!report.has_fault(), "{report:?}");
    assert!(requests.lock().unwrap().iter().all(|target| target == ADVERTISED));
}

#[tokio::test]
async fn connections_65_failing_proxy_is_named_and_never_bypassed() {
    let broker = TestBroker::start(&[]).await;
    let cases: [(&[u8], &str); 5] = [
        (b"", "it closed the connection"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "does not speak SOCKS5"),
        (&[5, 0xff], "requires a login"),
        (&[5, 2], "requires a login"),
        (&[5, 0, 5, 4, 0, 1, 0, 0, 0, 0, 0, 0], "Host unreachable"),
    ];
    for (reply, expected) in cases {
        let proxy = serve(move |mut client| async move {
            client.write_all(reply).await?;
            client.shutdown().await?;
            client.read_to_end(&mut Vec::new()).await.map(drop)
        })
        .await;
        let config = broker.at("PLAINTEXT").set("milena.socks5.proxy", &proxy);
        let report = Doctor::new(&config).timeout(LIMIT).run().await.unwrap();
        let summary = &report.findings[0].summary;
        assert!(
            summary.contains(&format!("the SOCKS5 proxy {proxy}")) && summary.contains(expected),
            "{summary}"
        );
    }
    let producer =
        Producer::builder(broker.at("PLAINTEXT").set("milena.socks5.proxy", "127.0.0.1:1"))
            .set("max.block.ms", "500");
    assert_eq!(send(&producer.build().unwrap()).await.unwrap_err().kind(), ErrorKind::Unreachable);
}
