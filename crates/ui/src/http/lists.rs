//! Pages of a list, and streamed responses.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::response::{IntoResponse as _, Response};
use futures_core::Stream;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::error::{ApiError, ApiResult};

const QUEUED_PARTS: usize = 16;
/// A client that does not read for this long loses its stream, so that another client can have it.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// The parameters of all lists. `after` is the number of rows to skip.
#[derive(Deserialize, Default)]
pub(crate) struct Paging {
    limit: Option<usize>,
    #[serde(default)]
    after: usize,
}

impl Paging {
    pub(crate) fn select<'a, T>(&self, all: &'a [T], max_rows: usize) -> &'a [T] {
        let rest = all.get(self.after..).unwrap_or_default();
        &rest[..rest.len().min(self.limit.unwrap_or(max_rows).min(max_rows))]
    }

    pub(crate) fn to_json(&self, total: usize, rows: impl Iterator<Item = Value>) -> Value {
        let rows: Vec<Value> = rows.collect();
        let next = Some(self.after.saturating_add(rows.len())).filter(|next| *next < total);
        let mut list = json!({ "total": total, "after": self.after, "next": next });
        list["rows"] = rows.into();
        list
    }
}

/// Writes the body of a streamed response.
pub(crate) struct BodySender(mpsc::Sender<Bytes>);

impl BodySender {
    pub(crate) async fn send(&self, part: Bytes) -> ApiResult<()> {
        let sent = self.0.send_timeout(part, SEND_TIMEOUT).await;
        sent.map_err(|_| ApiError::unavailable("the client does not read the response"))
    }

    pub(crate) async fn send_line(&self, line: Value) -> ApiResult<()> {
        self.send(format!("{line}\n").into()).await
    }
}

/// Returns a response whose body a task writes. The task is cancelled when the client closes the
/// request. If the task fails, its error becomes the last line of the body.
pub(crate) fn stream<F>(content_type: &'static str, write: impl FnOnce(BodySender) -> F) -> Response
where
    F: Future<Output = ApiResult<()>> + Send + 'static,
{
    let (sender, parts) = mpsc::channel(QUEUED_PARTS);
    let writing = write(BodySender(sender.clone()));
    let task = tokio::spawn(async move {
        if let Err(error) = writing.await {
            let _ = BodySender(sender).send_line(error.to_json()).await;
        }
    });

    // Without the second header, nginx holds the lines back.
    let headers = [("content-type", content_type), ("x-accel-buffering", "no")];
    (headers, Body::from_stream(StreamedBody { parts, task: task.abort_handle() })).into_response()
}

struct StreamedBody {
    parts: mpsc::Receiver<Bytes>,
    task: AbortHandle,
}

impl Stream for StreamedBody {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.parts.poll_recv(context).map(|part| part.map(Ok))
    }
}

impl Drop for StreamedBody {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ui_05_closed_request_cancels_its_task() {
        let (held, released) = tokio::sync::oneshot::channel::<()>();
        drop(stream("text/plain", |_| async move {
            let _held = held;
            std::future::pending().await
        }));
        assert!(released.await.is_err());
    }
}
