//! Writes OpenTelemetry's context into the headers of a record, and reads it from them. The global
//! propagator chooses the format.

use milena_core::record::Record;
use milena_protocol::records::{Header, Headers, RecordHeader};
use opentelemetry::baggage::BaggageExt as _;
use opentelemetry::propagation::{Extractor, Injector};
use opentelemetry::trace::TraceContextExt as _;
use opentelemetry::{Context, global};

/// Whether the caller is in a trace, or has baggage.
#[inline]
pub(crate) fn is_active() -> bool {
    Context::map_current(|context| context.has_active_span() || !context.baggage().is_empty())
}

/// Returns all headers of a record, with the current context. None if there is no context to write.
pub(crate) fn inject(record: &Record<'_>) -> Option<Headers> {
    if !is_active() {
        return None;
    }

    global::get_text_map_propagator(|propagator| {
        let mut fields = InjectedFields(Vec::new());
        propagator.inject(&mut fields);
        // An empty `tracestate` means the same as none.
        fields.0.retain(|(_, value)| !value.is_empty());
        if fields.0.is_empty() {
            return None;
        }

        let own = record.forwarded_headers.cloned().unwrap_or_default().with(record.headers);
        let all: Vec<RecordHeader> = own.iter().collect();
        // Remove the old trace headers. A forwarded record has the context of its sender, and some
        // readers take the first header with a key.
        let kept =
            all.iter().filter(|header| !propagator.fields().any(|field| header.key == field));
        let kept: Option<Vec<_>> = kept
            .map(|header| {
                Some(Header { key: header.key.as_str().ok()?, value: header.value.as_deref() })
            })
            .collect();

        // A key that is not UTF-8 cannot be written again. Then all headers stay.
        let kept = match kept {
            Some(kept) => Headers::default().with(&kept),
            None => own.clone(),
        };
        let added = Vec::from_iter(fields.0.iter().map(|(key, value)| Header::new(key, value)));
        Some(kept.with(&added))
    })
}

pub(crate) fn extract(headers: &Headers) -> Context {
    let fields = ReceivedFields(headers.iter().collect());
    global::get_text_map_propagator(|propagator| {
        propagator.extract_with_context(&Context::new(), &fields)
    })
}

struct InjectedFields(Vec<(String, String)>);

impl Injector for InjectedFields {
    fn set(&mut self, key: &str, value: String) {
        self.0.push((key.to_owned(), value));
    }
}

struct ReceivedFields(Vec<RecordHeader>);

impl Extractor for ReceivedFields {
    fn get(&self, key: &str) -> Option<&str> {
        str::from_utf8(self.0.iter().rfind(|header| header.key == key)?.value.as_deref()?).ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.iter().filter_map(|header| header.key.as_str().ok()).collect()
    }
}
