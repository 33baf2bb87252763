//! A peer that changes its TLS 1.3 key many times in a row, as Java does. rustls closes such a
//! connection.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use milena::consumer::StartAt;
use milena::{ClientConfig, Consumer, Producer, Record, TopicPartition};
use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ApiKey;
use milena_security::tls::SslSettings;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::*;

/// rustls accepts this many key updates without application data between them.
const ACCEPTED_KEY_UPDATES: usize = 32;
const BATCHES: i64 = 6;

/// Returns a request or a response with its length.
async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    frame.resize(4 + length as usize, 0);
    stream.read_exact(&mut frame[4..]).await?;
    Ok(frame)
}

/// Starts a broker behind a proxy that adds TLS, and sends too many key updates before every second
/// response of `api`.
///
/// The broker has handled the request by then, so the client loses the response to a request that
/// has succeeded.
async fn start_broker_that_updates_keys(folder: &Path, api: ApiKey) -> (Broker, ClientConfig) {
    let broker_address = Arc::new(OnceLock::<String>::new());
    let shared = (tls_acceptor(), Arc::clone(&broker_address), Arc::new(AtomicUsize::new(0)));
    let proxy_address = serve(move |socket| {
        let (acceptor, broker_address, responses) = shared.clone();
        async move {
            let mut client = acceptor.accept(socket).await?;
            let mut broker = TcpStream::connect(broker_address.get().unwrap()).await?;
            loop {
                let request = read_frame(&mut client).await?;
                broker.write_all(&request).await?;
                let response = read_frame(&mut broker).await?;
                let is_of_api = request[4..6] == (api as i16).to_be_bytes();
                if is_of_api && responses.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
                    for _ in 0..=ACCEPTED_KEY_UPDATES {
                        client.get_mut().1.refresh_traffic_keys().unwrap();
                    }
                }
                client.write_all(&response).await?;
                client.flush().await?;
            }
        }
    })
    .await;
    let mut config = BrokerConfig::new(folder);
    config.set("listeners", "PLAINTEXT://127.0.0.1:0").unwrap();
    config.set("advertised.listeners", &format!("PLAINTEXT://{proxy_address}")).unwrap();
    let broker = Broker::start(config).await.unwrap();
    broker_address.set(broker.listener_address("PLAINTEXT").unwrap().to_string()).unwrap();
    (broker, ClientConfig::new(proxy_address).tls(trust()))
}

/// Writes each number as a batch of its own, and checks that it is reported at the offset with that
/// number.
async fn write_numbers(producer: &Producer) {
    for number in 0..BATCHES {
        let value = number.to_string();
        let delivery = producer.send(Record::to("t").partition(0).value(&value)).await.unwrap();
        assert_eq!(delivery.await.unwrap().offset, Some(number));
    }
}

#[tokio::test]
async fn security_61_idempotent_producer_reconnects_and_writes_each_record_once() {
    let folder = tempfile::tempdir().unwrap();
    let (_broker, config) = start_broker_that_updates_keys(folder.path(), ApiKey::Produce).await;
    let producer = Producer::builder(&config).build().unwrap();
    write_numbers(&producer).await;
    let metrics = producer.metrics();
    assert!(metrics.get("connection-close-total").unwrap() >= BATCHES as f64);
    assert_eq!(metrics.get("failed-authentication-total"), Some(0.0));
}

#[tokio::test]
async fn security_61_consumer_reconnects_and_reads_each_record_once() {
    let folder = tempfile::tempdir().unwrap();
    let (_broker, config) = start_broker_that_updates_keys(folder.path(), ApiKey::Fetch).await;
    write_numbers(&Producer::builder(&config).build().unwrap()).await;
    // With this limit, each response has one batch.
    let mut consumer =
        Consumer::builder(&config).set("max.partition.fetch.bytes", "1").build().unwrap();
    consumer.assign([(TopicPartition::new("t", 0), StartAt::Offset(0))]).unwrap();
    {
        let mut records = consumer.stream();
        for number in 0..BATCHES {
            assert_eq!(records.next().await.unwrap().unwrap().value.unwrap(), number.to_string());
        }
    }
    assert!(consumer.metrics().get("connection-close-total").unwrap() >= BATCHES as f64);
}

#[tokio::test]
async fn security_61_broker_closes_the_connection_only_after_too_many_key_updates() {
    /// With the correlation id 7.
    const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0, 0];
    let broker = TestBroker::start(&[]).await;
    let mut ssl = SslSettings::default();
    ssl.set("ssl.truststore.certificates", CA.certificate()).unwrap();
    let socket = TcpStream::connect(broker.address_of("SSL")).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(ssl.client_config().unwrap());
    let mut stream = connector.connect("127.0.0.1".try_into().unwrap(), socket).await.unwrap();
    let mut call_after = async |key_updates: usize| {
        for _ in 0..key_updates {
            stream.get_mut().1.refresh_traffic_keys().unwrap();
        }
        stream.write_all(&API_VERSIONS).await?;
        stream.flush().await?;
        read_frame(&mut stream).await
    };
    // As with Java, the updates follow a response. The broker may read earlier ones while it is
    // still in the handshake.
    call_after(0).await.unwrap();
    assert!(call_after(ACCEPTED_KEY_UPDATES).await.is_ok());
    assert!(call_after(ACCEPTED_KEY_UPDATES + 1).await.is_err());
}
