//! The `tracing` spans of the clients.

use std::{
    io,
    sync::{Mutex, Once},
};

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
        &format!("connection{{client_id=\"milena\" node=1 address={}}}", service.cluster.bootstrap()),
        "metadata_refresh{reason=bootstrap ",
        "rebalance{group=\"g\" reason=\"a consumer joins\"}",
    ] {
        assert!(log.contains(span), "{span} is not in {log}");
    }
    Ok(())
}
