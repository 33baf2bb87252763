//! [`ReadinessProbe`]: finds out whether a producer can deliver records, without writing any.
//! docs/produce.md quotes this file.

use std::time::Duration;

use milena::{BoxError, Producer};
use tokio::time::{Instant, timeout_at};

pub(crate) struct ReadinessProbe {
    pub(crate) producer: Producer,
    pub(crate) topic: String,
    failed_records: f64,
}

impl ReadinessProbe {
    pub(crate) fn new(producer: Producer, topic: &str) -> Self {
        Self { producer, topic: topic.to_owned(), failed_records: 0.0 }
    }

    pub(crate) async fn check(&mut self, timeout: Duration) -> Result<(), BoxError> {
        let deadline = Instant::now() + timeout;

        // Records that a broker has refused are no longer queued, so `flush` would not report them.
        let failed_before = self.failed_records;
        self.failed_records = self.producer.metrics().get("record-error-total").unwrap_or(0.0);
        if self.failed_records > failed_before {
            return Err("records have failed since the last check".into());
        }

        // A metadata request shows even an idle producer whether the cluster answers.
        let metadata = self.producer.metadata();
        let version = metadata.view().version;
        metadata.refresh();
        timeout_at(deadline, metadata.changed(version)).await.map_err(|_| "no broker answers")?;

        let partitions = timeout_at(deadline, self.producer.partitions_for(&self.topic)).await;
        partitions.map_err(|_| "the topic is not available")??;

        let flushed = timeout_at(deadline, self.producer.flush()).await;
        Ok(flushed.map_err(|_| "queued records are not being delivered")??)
    }
}
