//! A readiness probe for a service that only produces. docs/produce.md quotes this file.
//!
//! `cargo run -p milena-examples --example readiness`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::{BoxError, Producer};
use milena_broker::EmbeddedCluster;
use tokio::time::{Instant, timeout_at};

struct ReadinessProbe {
    producer: Producer,
    topic: String,
    failed_records: f64,
}

impl ReadinessProbe {
    async fn check(&mut self, timeout: Duration) -> Result<(), BoxError> {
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

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let mut probe = ReadinessProbe { producer, topic: "orders".to_owned(), failed_records: 0.0 };

    println!("while the broker runs: {:?}", probe.check(Duration::from_secs(3)).await);
    cluster.kill(1)?;
    println!("after it was killed: {:?}", probe.check(Duration::from_secs(3)).await);
    Ok(())
}

#[cfg(test)]
mod tests {
    use milena::{ErrorCode, Record};
    use milena_broker::{Intercept, InterceptAction};
    use milena_protocol::ApiKey;

    use super::*;

    type TestResult<T = ()> = Result<T, BoxError>;

    const PATIENCE: Duration = Duration::from_secs(30);

    async fn start() -> TestResult<(EmbeddedCluster, ReadinessProbe)> {
        let cluster = EmbeddedCluster::builder()
            .brokers(1)
            .set("auto.create.topics.enable", "false")
            .start()
            .await?;
        cluster.create_topic("orders", 1, 1).await?;
        let producer = Producer::builder(cluster.bootstrap()).build()?;
        Ok((cluster, ReadinessProbe { producer, topic: "orders".to_owned(), failed_records: 0.0 }))
    }

    /// Repeats the check until it fails for this reason, because on a busy machine an earlier step
    /// can time out first.
    async fn assert_not_ready(probe: &mut ReadinessProbe, reason: &str) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let error = probe.check(Duration::from_millis(500)).await.expect_err(reason);
            if error.to_string() == reason {
                return;
            }
            assert!(Instant::now() < deadline, "{error}");
        }
    }

    #[tokio::test]
    async fn idle_producer_is_ready_only_while_the_cluster_answers() -> TestResult {
        let (cluster, mut probe) = start().await?;
        probe.check(PATIENCE).await?;

        let fault =
            cluster.intercept(Intercept::on(ApiKey::Metadata), InterceptAction::disconnect())?;
        assert_not_ready(&mut probe, "no broker answers").await;

        drop(fault);
        probe.check(PATIENCE).await
    }

    #[tokio::test]
    async fn producer_is_not_ready_until_its_topic_exists() -> TestResult {
        let (cluster, mut probe) = start().await?;
        "invoices".clone_into(&mut probe.topic);
        assert_not_ready(&mut probe, "the topic is not available").await;

        cluster.create_topic("invoices", 1, 1).await?;
        probe.check(PATIENCE).await
    }

    #[tokio::test]
    async fn producer_is_not_ready_while_it_retries_a_record() -> TestResult {
        let (cluster, mut probe) = start().await?;
        let fault = cluster.intercept(
            Intercept::on(ApiKey::Produce),
            InterceptAction::error(ErrorCode::NOT_ENOUGH_REPLICAS),
        )?;
        let _delivery = probe.producer.send(Record::to("orders").value("created")).await?;
        assert_not_ready(&mut probe, "queued records are not being delivered").await;

        drop(fault);
        probe.check(PATIENCE).await
    }

    #[tokio::test]
    async fn refused_record_fails_one_check() -> TestResult {
        let (cluster, mut probe) = start().await?;
        let refusal = InterceptAction::error(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        let _fault = cluster.intercept(Intercept::on(ApiKey::Produce), refusal)?;
        probe
            .producer
            .send(Record::to("orders").value("created"))
            .await?
            .await
            .expect_err("it is refused");

        let error = probe.check(PATIENCE).await.expect_err("a record has failed");
        assert_eq!(error.to_string(), "records have failed since the last check");
        probe.check(PATIENCE).await
    }

    #[test]
    fn book_quotes_this_file() -> TestResult {
        let chapter = std::fs::read_to_string("../docs/produce.md")?;
        let sample = chapter
            .split("```")
            .find_map(|part| part.strip_prefix("rust,ignore"))
            .ok_or("no sample")?;
        assert!(include_str!("main.rs").contains(sample), "{sample}");
        Ok(())
    }
}
