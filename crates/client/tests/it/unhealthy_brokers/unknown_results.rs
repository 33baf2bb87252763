//! An error denies the write only if the brokers have refused every attempt.

use std::time::Duration;

use milena::Producer;
use milena_broker::protocol::unstable::messages::ProduceRequest;
use milena_broker::protocol::{ApiKey, ErrorCode};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};

use super::support::{Error, LIMIT, TOPIC, TestResult, patient, send};

async fn start() -> Result<(EmbeddedCluster, Producer), Error> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic_with(TOPIC, 1, 1, &[]).await?;
    let producer =
        patient(&cluster).set("linger.ms", "60000").set("retry.backoff.ms", "1").build()?;
    send(&producer, 0, 0).await.map(drop)?;
    producer.flush().await?;
    Ok((cluster, producer))
}

#[tokio::test]
async fn idempotence_63_flush_and_close_report_a_possible_write() -> TestResult {
    let (cluster, producer) = start().await?;
    let action = InterceptAction::change::<ProduceRequest>(|response| {
        response.responses[0].partition_responses[0].error_code = ErrorCode::UNKNOWN_SERVER_ERROR;
    });
    let _fault = cluster.intercept(Intercept::on(ApiKey::Produce), action)?;
    let _unread = send(&producer, 0, 1).await?;
    let of_flush = producer.flush().await.expect_err("not acknowledged");
    let of_close = producer.close(Duration::ZERO).await.expect_err("not acknowledged");
    assert_eq!((of_flush.maybe_written(), of_close.maybe_written()), (true, true));
    Ok(())
}

#[tokio::test]
async fn idempotence_63_refusal_is_about_one_attempt() -> TestResult {
    for (first, second, maybe_written) in [
        (ErrorCode::REQUEST_TIMED_OUT, ErrorCode::MESSAGE_TOO_LARGE, true),
        (ErrorCode::REQUEST_TIMED_OUT, ErrorCode::INVALID_TIMESTAMP, true),
        (ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::TOPIC_AUTHORIZATION_FAILED, false),
    ] {
        let (cluster, producer) = start().await?;
        let codes = std::sync::Mutex::new(vec![second, first]);
        let action = InterceptAction::change::<ProduceRequest>(move |response| {
            let outcome = &mut response.responses[0].partition_responses[0];
            outcome.error_code = codes.lock().expect("not poisoned").pop().expect("two attempts");
            if outcome.error_code == ErrorCode::INVALID_TIMESTAMP {
                outcome.record_errors.push(Default::default());
            }
        });
        let _fault = cluster.intercept(Intercept::on(ApiKey::Produce), action)?;
        let delivery = send(&producer, 0, 1).await?;
        producer.close(LIMIT).await.expect_err("refused");
        assert_eq!(delivery.await.expect_err("refused").maybe_written(), maybe_written, "{second}");
    }
    Ok(())
}
