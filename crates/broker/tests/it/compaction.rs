//! Compaction in a running broker.

use std::time::Duration;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ErrorCode;
use milena_protocol::records::{BatchBuilder, Seal};

use crate::support::{Client, SOON, now_ms};

#[tokio::test]
async fn log_36_compacted_topic_keeps_the_last_value_of_each_key() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.log_cleaner_backoff = Duration::from_millis(20);
    config.log.segment_bytes = 2_000;
    let broker = Broker::start(config.clone()).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[("cleanup.policy", "compact")]).await;
    for n in 0..400 {
        let mut batch = BatchBuilder::new(Vec::new());
        let key = format!("key {}", n % 5);
        let value = format!("{n}");
        batch.append(now_ms(), Some(key.as_bytes()), Some(value.as_bytes()), &[]);
        let produced = client.produce("t", 0, batch.seal(Seal::default()).into()).await;
        assert_eq!((produced.error_code, produced.base_offset), (ErrorCode::NONE, n));
    }
    let keyless = {
        let mut batch = BatchBuilder::new(Vec::new());
        batch.append(now_ms(), None, Some(b"v"), &[]);
        batch.seal(Seal::default()).into()
    };
    assert_eq!(client.produce("t", 0, keyless).await.error_code, ErrorCode::INVALID_RECORD);

    let started = tokio::time::Instant::now();
    let compacted = loop {
        let all = client.read_all("t", 0, 0).await;
        assert!(
            all.iter().all(|(offset, value)| *value == offset.to_string()),
            "the records have changed"
        );
        assert_eq!(
            all.iter().rev().take(5).map(|(at, _)| *at).min(),
            Some(395),
            "the last record of each key is kept"
        );
        if all.len() < 100 {
            break all;
        }
        assert!(started.elapsed() < SOON, "{} records are still there", all.len());
        tokio::task::yield_now().await;
    };
    drop(broker);
    let mut rarely = config;
    rarely.log_cleaner_backoff = Duration::from_hours(1);
    let broker = Broker::start(rarely).await.unwrap();
    let mut client = Client::to(&broker).await;
    let after = client.read_all("t", 0, 0).await;
    // The cleaner may have compacted more before the broker was killed.
    assert!(after.len() >= 5 && compacted.ends_with(&after), "{after:?} of {compacted:?}");
}

#[tokio::test]
async fn log_33_response_names_the_refused_records() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(BrokerConfig::new(dir.path())).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[("cleanup.policy", "compact")]).await;
    let key = Some(&b"k"[..]);
    let valid = (now_ms(), key);
    let keyless = (now_ms(), None);
    let tomorrow = (now_ms() + 86_400_000, key);
    for (records, code, expected) in [
        ([keyless, valid, keyless], ErrorCode::INVALID_RECORD, [0, 2]),
        ([valid, keyless, tomorrow], ErrorCode::INVALID_TIMESTAMP, [1, 2]),
    ] {
        let mut batch = BatchBuilder::new(Vec::new());
        for (timestamp, key) in records {
            batch.append(timestamp, key, Some(b"v"), &[]);
        }
        let response = client.produce("t", 0, batch.seal(Seal::default()).into()).await;
        let refused: Vec<_> =
            response.record_errors.iter().map(|error| error.batch_index).collect();
        assert_eq!((response.error_code, refused), (code, expected.to_vec()));
    }
}
