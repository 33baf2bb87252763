//! [`ReadinessProbe`]: finds out whether a producer can deliver records, without writing any.
//! docs/produce.md quotes this file.

use std::time::Duration;

use milena::{BoxError, Producer};
use tokio::time::{Instant, timeout_at};

pub(crate) struct ReadinessProbe {
    pub(crate) producer: Producer,
    pub(crate) topic: String,
}

impl ReadinessProbe {
    pub(crate) fn new(producer: Producer, topic: &str) -> Self {
        Self { producer, topic: topic.to_owned() }
    }

    pub(crate) async fn check(&self, timeout: Duration) -> Result<(), BoxError> {
        let deadline = Instant::now() + timeout;

        // A metadata request shows even an idle producer whether the cluster answers.
        let refreshed = timeout_at(deadline, self.producer.metadata().refresh()).await;
        refreshed.map_err(|_| "no broker answers")??;

        let partitions = timeout_at(deadline, self.producer.partitions_for(&self.topic)).await;
        partitions.map_err(|_| "the topic is not available")??;

        // The errors of single records do not count. Otherwise one caller who sends oversized
        // records could take every instance out of service.
        let flushed = timeout_at(deadline, self.producer.flush()).await;
        let _errors_of_records = flushed.map_err(|_| "queued records are not being delivered")?;

        match self.producer.fatal_error() {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }
}
