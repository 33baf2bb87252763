//! [`HandlerSpans`]: a span for each call of a handler, by OpenTelemetry's semantic conventions for
//! Kafka.

use std::sync::Arc;

use opentelemetry::context::FutureExt as _;
use opentelemetry::global::{self, BoxedTracer};
use opentelemetry::trace::{Link, Span as _, SpanBuilder, SpanKind, Status, TraceContextExt as _};
use opentelemetry::{Context, InstrumentationScope, KeyValue};

use super::handler::HandlerError;
use crate::consumer::group::GroupControl;
use crate::consumer::records::ConsumerRecord;

/// The span of a batch has links for at most this many of its records. The SDK keeps no more by
/// default.
const LINKS_MAX: usize = 128;

pub(super) struct HandlerSpans {
    tracer: BoxedTracer,
    /// The attributes that all spans have.
    common: [KeyValue; 5],
}

impl HandlerSpans {
    pub(super) fn new(control: &GroupControl) -> Self {
        let scope =
            InstrumentationScope::builder("milena").with_version(env!("CARGO_PKG_VERSION")).build();
        let client_id = Arc::<str>::from(&*control.handle.config().consumer.client.client_id);
        let common = [
            KeyValue::new("messaging.system", "kafka"),
            KeyValue::new("messaging.operation.name", "process"),
            KeyValue::new("messaging.operation.type", "process"),
            KeyValue::new("messaging.consumer.group.name", control.group_metadata().group_id),
            KeyValue::new("messaging.client.id", client_id),
        ];
        Self { tracer: global::tracer_with_scope(scope), common }
    }

    /// Starts a span whose parent is the span that has sent the record.
    pub(super) fn start(&self, record: &ConsumerRecord) -> HandlerSpan {
        let own = [
            KeyValue::new("messaging.destination.name", Arc::clone(&record.topic)),
            KeyValue::new("messaging.destination.partition.id", record.partition.to_string()),
            KeyValue::new("messaging.kafka.offset", record.offset),
        ];
        let key = record.key.as_deref().and_then(|key| str::from_utf8(key).ok());
        let key = key.map(|key| KeyValue::new("messaging.kafka.message.key", key.to_owned()));
        let tombstone = record
            .value
            .is_none()
            .then(|| KeyValue::new("messaging.kafka.message.tombstone", true));

        let parent = record.trace_context();
        let sender = Some(parent.span().span_context().clone())
            .filter(opentelemetry::trace::SpanContext::is_valid);
        let span = SpanBuilder::from_name(format!("process {}", record.topic))
            .with_kind(SpanKind::Consumer)
            .with_attributes(self.common.iter().cloned().chain(own).chain(key).chain(tombstone))
            .with_links(sender.into_iter().map(Link::with_context).collect())
            .start_with_context(&self.tracer, &parent);
        HandlerSpan { context: parent.with_span(span), error: Some(("cancelled", String::new())) }
    }

    /// Starts a span for a batch. Its records belong to many traces, so it has links to their
    /// senders instead of a parent.
    pub(super) fn start_batch(&self, records: &[ConsumerRecord]) -> HandlerSpan {
        let count = KeyValue::new(
            "messaging.batch.message_count",
            i64::try_from(records.len()).unwrap_or(i64::MAX),
        );
        let root = Context::new();
        let mut span = SpanBuilder::from_name("process")
            .with_kind(SpanKind::Consumer)
            .with_attributes(self.common.iter().cloned().chain([count]))
            .start_with_context(&self.tracer, &root);

        if span.is_recording() {
            if let Some(first) = records.first()
                && records.iter().all(|record| record.topic == first.topic)
            {
                span.update_name(format!("process {}", first.topic));
                span.set_attribute(KeyValue::new(
                    "messaging.destination.name",
                    Arc::clone(&first.topic),
                ));
            }
            for record in records.iter().take(LINKS_MAX) {
                let sender = record.trace_context().span().span_context().clone();
                if sender.is_valid() {
                    span.add_link(sender, Vec::new());
                }
            }
        }

        HandlerSpan { context: root.with_span(span), error: Some(("cancelled", String::new())) }
    }
}

/// Ends its span when it is dropped.
pub(super) struct HandlerSpan {
    context: Context,
    /// The type and the message of the error. Until the handler returns, it is preset to the error
    /// for a dropped handler.
    error: Option<(&'static str, String)>,
}

impl HandlerSpan {
    /// Runs the closure of a handler with this span as the current one.
    pub(super) fn in_scope<T>(&self, call: impl FnOnce() -> T) -> T {
        let _guard = self.context.clone().attach();
        call()
    }

    /// Runs the future of a handler with this span as the current one.
    pub(super) async fn around(
        mut self,
        call: impl Future<Output = Result<(), HandlerError>>,
    ) -> Result<(), HandlerError> {
        let result = call.with_context(self.context.clone()).await;
        let type_of =
            |error: &HandlerError| if error.is_permanent() { "permanent" } else { "retriable" };
        self.error = result.as_ref().err().map(|error| (type_of(error), error.to_string()));
        result
    }
}

impl Drop for HandlerSpan {
    fn drop(&mut self) {
        let span = self.context.span();
        if let Some((error_type, text)) = self.error.take() {
            span.set_attribute(KeyValue::new("error.type", error_type));
            span.set_status(Status::error(text));
        }
        span.end();
    }
}
