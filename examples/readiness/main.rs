//! A readiness probe for a service that only produces.
//!
//! `cargo run -p milena-examples --example readiness`
#![allow(clippy::print_stdout, reason = "an example")]

mod probe;

use std::time::Duration;

use milena::{BoxError, Producer};
use milena_broker::EmbeddedCluster;

use crate::probe::ReadinessProbe;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let mut probe = ReadinessProbe::new(producer, "orders");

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
    use tokio::time::Instant;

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
        Ok((cluster, ReadinessProbe::new(producer, "orders")))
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
    fn book_quotes_the_probe() -> TestResult {
        let chapter = std::fs::read_to_string("../docs/produce.md")?;
        let sample = chapter
            .split("```")
            .find_map(|part| part.strip_prefix("rust,ignore"))
            .ok_or("no sample")?;
        let source = include_str!("probe.rs").replace("pub(crate) ", "");
        assert!(source.contains(sample), "{sample}");
        Ok(())
    }
}
