//! `POST /records?key=KEY`: writes the body as the value of a record. The key is optional, and must
//! be UTF-8.
//!
//! | status | `outcome` | what the caller can do |
//! |---|---|---|
//! | 200 | `written` | Nothing more: all in-sync replicas have the record. |
//! | 503 | `not-written` | Send it again after `Retry-After`, which cannot create a duplicate. |
//! | 504 | `unknown` | Send it again only if the consumers can handle a duplicate. |
//! | 4xx, 500 | `not-written` | Correct the request or the set-up of the cluster first. |
//!
//! If the caller gets no response at all, the outcome is unknown too.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{DefaultBodyLimit, FromRequest, Query, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use milena::{ErrorKind, Producer, Record};
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::health::Health;

/// With 256 requests in flight, their bodies take at most 16 MiB. The producer's copies of them are
/// limited by `buffer.memory`.
pub(crate) const MAX_BODY_BYTES: usize = 64 * 1024;
/// Without this limit, callers that never finish their bodies could hold all permits.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_AFTER_SECONDS: &str = "1";

struct Gateway {
    producer: Producer,
    topic: String,
    /// Has one permit for each request that may be in flight.
    in_flight: Semaphore,
    health: Arc<Health>,
}

#[derive(serde::Deserialize)]
struct Parameters {
    key: Option<String>,
}

pub(crate) fn routes(
    producer: Producer,
    topic: String,
    max_requests_in_flight: usize,
    health: Arc<Health>,
) -> Router {
    let in_flight = Semaphore::new(max_requests_in_flight);
    Router::new()
        .route("/records", post(write_record))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(Arc::new(Gateway { producer, topic, in_flight, health }))
}

async fn write_record(
    State(gateway): State<Arc<Gateway>>,
    query: Result<Query<Parameters>, QueryRejection>,
    request: Request,
) -> Response {
    let key = match query {
        Ok(Query(parameters)) => parameters.key,
        Err(rejection) => return not_written(rejection.status(), rejection.body_text()),
    };

    // The parser of the query replaces invalid bytes, which would merge different keys into one.
    if key.as_ref().is_some_and(|key| key.contains(char::REPLACEMENT_CHARACTER)) {
        return not_written(StatusCode::BAD_REQUEST, "the key must be UTF-8, without U+FFFD");
    }

    // Waiting for a permit would be a queue without a limit, so the request is refused instead.
    // This comes before the body is read, so that only admitted requests hold a body in memory.
    let Ok(_permit) = gateway.in_flight.try_acquire() else {
        return retry_later("too many requests are in flight");
    };

    let body = match timeout(BODY_TIMEOUT, Bytes::from_request(request, &())).await {
        Ok(Ok(body)) => body,
        Ok(Err(rejection)) => return not_written(rejection.status(), rejection.body_text()),
        Err(_) => return not_written(StatusCode::REQUEST_TIMEOUT, "timed out reading the body"),
    };

    // This call has no timeout of ours, because cancelling it would not take the record back. The
    // producer ends it after `delivery.timeout.ms`, and knows whether a broker may have the record.
    let record = Record::to(&gateway.topic).maybe_key(key.as_ref()).value(&body);
    match gateway.producer.send_and_wait(record).await {
        Ok(placed) => {
            gateway.health.report_response();
            let written = json!({
                "outcome": "written",
                "partition": placed.partition,
                "offset": placed.offset,
            });
            Json(written).into_response()
        }
        Err(error) => {
            // The error can name brokers and settings, so it goes to the log and not to the caller.
            tracing::warn!("cannot deliver a record: {error}");
            if error.is_fatal() {
                gateway.health.report_fatal_error();
            } else if error.kind() == ErrorKind::RecordTooLarge {
                gateway.health.report_response();
            }
            response_for(&error)
        }
    }
}

fn response_for(error: &milena::Error) -> Response {
    // This check must come first. Suppose that the leader writes the record, and its responses are
    // lost until the delivery times out. That error is retriable, but a caller who sends the record
    // again writes it twice: idempotence covers only the producer's own retries.
    if error.maybe_written() {
        let unknown = json!({ "outcome": "unknown", "error": "Kafka has not confirmed the write" });
        return (StatusCode::GATEWAY_TIMEOUT, Json(unknown)).into_response();
    }

    // After a fatal error, the retry can succeed on another instance or after the restart.
    if error.is_retriable() || error.is_fatal() {
        return retry_later("Kafka is not available");
    }

    match error.kind() {
        ErrorKind::RecordTooLarge => {
            not_written(StatusCode::PAYLOAD_TOO_LARGE, "the record is too large for the topic")
        }
        _ => not_written(StatusCode::INTERNAL_SERVER_ERROR, "Kafka has refused the record"),
    }
}

fn retry_later(reason: &str) -> Response {
    let response = not_written(StatusCode::SERVICE_UNAVAILABLE, reason);
    ([(header::RETRY_AFTER, RETRY_AFTER_SECONDS)], response).into_response()
}

fn not_written(status: StatusCode, reason: impl Display) -> Response {
    let body = json!({ "outcome": "not-written", "error": reason.to_string() });
    (status, Json(body)).into_response()
}
