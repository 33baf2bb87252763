//! The `tracing` spans of the clients.

use std::io;
use std::sync::{Mutex, Once};

use tracing_subscriber::fmt::format::FmtSpan;

use super::*;

static LOG: Mutex<String> = Mutex::new(String::new());

struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().expect("no panic").push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Installs the subscriber. It is global, because each client has its own thread.
pub(super) fn collect() {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        tracing_subscriber::fmt()
            .with_ansi(false)
            .with_span_events(FmtSpan::CLOSE)
            .with_writer(|| LogWriter)
            .init();
    });
}

#[tokio::test]
async fn metrics_08_connections_refreshes_and_rebalances_have_spans() -> TestResult {
    let service = Service::start("classic").await?;
    service.member.close(LIMIT).await?;
    let log = LOG.lock().expect("no panic").clone();
    for span in [
        &format!(
            "connection{{client_id=\"milena\" node=1 address={}}}",
            service.cluster.bootstrap()
        ),
        "metadata_refresh{reason=bootstrap ",
        "rebalance{group=\"g\" reason=\"a consumer joins\"}",
    ] {
        assert!(log.contains(span), "{span} is not in {log}");
    }
    Ok(())
}

#[tokio::test]
async fn metrics_08_transactions_have_spans_and_times() -> TestResult {
    let Service { cluster, member, .. } = Service::start("classic").await?;
    let mut producer = Producer::builder(cluster.bootstrap()).transactional("x").build().await?;
    for outcome in ["committed", "aborted"] {
        let mut transaction = producer.begin().await?;
        transaction.send(Record::to("t").value("value")).await?;
        transaction.send_offsets(&member).await?;
        if outcome == "committed" {
            transaction.commit().await
        } else {
            transaction.abort().await
        }?;
        drop(transaction);
        let span = format!("transaction{{transactional_id=\"x\" outcome=\"{outcome}\"}}");
        let log = LOG.lock().expect("no panic").clone();
        assert!(log.contains(&span), "{span} is not in {log}");
    }
    for call in ["init", "begin", "send-offsets", "commit", "abort"] {
        assert_positive(&producer.metrics(), &format!("txn-{call}-time-ns-total"));
    }
    Ok(())
}

/// No other test drops a producer with 7 or 9 records.
#[tokio::test]
async fn only_a_dropped_producer_with_unsent_records_warns() -> TestResult {
    let cluster = cluster(1, None).await?;
    for (records, is_closed) in [(0, false), (7, false), (9, true)] {
        let producer = Producer::builder(cluster.bootstrap()).linger(LIMIT).build()?;
        let _deliveries =
            producer.send_all((0..records).map(|_| Record::to("t").partition(0))).await?;
        if is_closed {
            let _began = timeout(Duration::ZERO, producer.close(LIMIT)).await;
        }
        drop(producer);
        let has_warned = LOG
            .lock()
            .expect("no panic")
            .contains(&format!("to wait for them records={records}\n"));
        assert_eq!(has_warned, records == 7, "{records} records");
    }
    Ok(())
}
