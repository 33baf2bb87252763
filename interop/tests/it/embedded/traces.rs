//! A trace from OpenTelemetry's instrumentation of kafka-python, through a processor, and back. And
//! the spans of a batch handler.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use milena::admin::NewTopic;
use milena::consumer::OffsetReset;
use milena::processor::{HandlerError, Order};
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_interop::Client;
use opentelemetry::context::FutureExt as _;
use opentelemetry::trace::{
    SpanContext, SpanId, SpanKind, Status, TraceContextExt as _, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{Context, global};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, Span, SpanData, SpanProcessor};
use tokio::sync::Notify;
use tokio::task::{block_in_place, spawn_blocking};

#[derive(Clone, Debug, Default)]
struct EndedSpans(Arc<Mutex<Vec<SpanData>>>);

impl SpanProcessor for EndedSpans {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        self.0.lock().expect("no panic").push(span);
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

/// The provider and the propagator are global, so the tests of this file share them. No other test
/// has a span.
static SPANS: LazyLock<EndedSpans> = LazyLock::new(|| {
    let spans = EndedSpans::default();
    global::set_tracer_provider(
        SdkTracerProvider::builder().with_span_processor(spans.clone()).build(),
    );
    global::set_text_map_propagator(TraceContextPropagator::new());
    spans
});

fn attributes_of(span: &SpanData) -> BTreeSet<String> {
    span.attributes
        .iter()
        .map(|attribute| format!("{}={}", attribute.key, attribute.value))
        .collect()
}

fn spans_of_group(group: &str) -> Vec<SpanData> {
    let attribute = format!("messaging.consumer.group.name={group}");
    let spans = SPANS.0.lock().expect("no panic");
    spans.iter().filter(|span| attributes_of(span).contains(&attribute)).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_12_trace_continues_through_a_service() -> Result<()> {
    let (broker, _folder) = super::broker().await?;
    let bootstrap = broker.bootstrap();
    for topic in ["orders", "invoices"] {
        Admin::new(&bootstrap)?.create_topic(NewTopic::new(topic).partitions(1)).await?;
    }
    let Some(python) =
        block_in_place(|| Client::KafkaPython.start(&["trace", &bootstrap, "orders", "invoices"]))?
    else {
        return Ok(());
    };
    LazyLock::force(&SPANS);

    let producer = Producer::builder(&bootstrap).build()?;
    let builder = Consumer::builder(&bootstrap).set("client.id", "billing-1").group("billing");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["orders"])?;
    let mut printed = None;
    let is_first_call = AtomicBool::new(true);
    let shutdown = async { printed = Some(spawn_blocking(|| python.finish()).await) };
    let run = consumer.process(Order::ByKey).run_until(shutdown, async |order| {
        if is_first_call.swap(false, Ordering::Relaxed) {
            return Err("the bank is busy".into());
        }
        tokio::task::yield_now().await;
        // The forwarded headers have Python's context, which the producer must replace.
        producer.send(Record::from(&order).topic("invoices")).await?.await?;
        Ok(())
    });
    run.await?;

    let printed = printed.context("no shutdown")???;
    let spans = spans_of_group("billing");
    let ([sent, received], [failed, handled]) = (&printed[..], &spans[..]) else {
        bail!("{printed:?} {spans:?}")
    };
    let trace = handled.span_context.trace_id();
    let own = handled.span_context.span_id();
    assert_eq!(*sent, format!("{trace} {} 0000000000000000", handled.parent_span_id));
    assert!(
        received.starts_with(&format!("{trace} ")) && received.ends_with(&format!(" {own}")),
        "{received}"
    );
    assert_eq!(
        (failed.parent_span_id, &failed.status),
        (handled.parent_span_id, &Status::error("the bank is busy"))
    );
    assert_eq!(
        (&*handled.name, &handled.span_kind, &handled.status),
        ("process orders", &SpanKind::Consumer, &Status::Unset)
    );
    let expected = [
        "system=kafka",
        "operation.name=process",
        "operation.type=process",
        "consumer.group.name=billing",
        "client.id=billing-1",
        "destination.name=orders",
        "destination.partition.id=0",
        "kafka.offset=0",
        "kafka.message.key=ada",
    ];
    assert_eq!(
        attributes_of(handled),
        expected.map(|attribute| format!("messaging.{attribute}")).into()
    );
    let invoice = Consumer::builder(&bootstrap)
        .build()?
        .last_record(&TopicPartition::new("invoices", 0))
        .await?;
    let keys: Vec<_> = invoice
        .context("no invoice")?
        .headers
        .iter()
        .map(|header| header.key.to_string())
        .collect();
    assert_eq!(keys, ["own", "traceparent"]);
    broker.shutdown().await?;
    Ok(())
}

/// The batch has one record of each of two topics. Its call fails, so each record gets a call of
/// its own.
#[tokio::test(flavor = "multi_thread")]
async fn batches_11_each_call_has_a_span_with_links_to_its_senders() -> Result<()> {
    let (broker, _folder) = super::broker().await?;
    let bootstrap = broker.bootstrap();
    LazyLock::force(&SPANS);
    let admin = Admin::new(&bootstrap)?;
    let producer = Producer::builder(&bootstrap).build()?;
    let senders = [("clicks", 1_u8), ("views", 2)].map(|(topic, id)| {
        let trace = TraceId::from_bytes([id; 16]);
        let span = SpanId::from_bytes([id; 8]);
        (topic, SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::NONE))
    });
    for (topic, sender) in &senders {
        admin.create_topic(NewTopic::new(*topic).partitions(1)).await?;
        let context = Context::new().with_remote_span_context(sender.clone());
        producer.send(Record::to(topic).value("1")).with_context(context).await?.await?;
    }

    let builder = Consumer::builder(&bootstrap).set("client.id", "sink-1").group("sink");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["clicks", "views"])?;
    let called = Notify::new();
    let current_spans = std::cell::RefCell::new(Vec::new());
    let processor = consumer.process_batches().max_records(2).max_wait(Duration::MAX);
    let run = processor.run_until(called.notified(), async |records| {
        called.notify_one();
        tokio::task::yield_now().await;
        current_spans.borrow_mut().push(Context::current().span().span_context().clone());
        if records.len() > 1 { Err(HandlerError::permanent("too many rows")) } else { Ok(()) }
    });
    run.await?;

    let spans = spans_of_group("sink");
    assert_eq!(
        Vec::from_iter(spans.iter().map(|span| span.span_context.clone())),
        current_spans.into_inner()
    );
    assert!(
        spans
            .iter()
            .all(|span| span.parent_span_id == SpanId::INVALID
                && span.span_kind == SpanKind::Consumer)
    );
    let links_of = |span: &SpanData| {
        let mut links = Vec::from_iter(span.links.iter().map(|link| link.span_context.clone()));
        links.sort_by_key(|link| link.span_id().to_bytes());
        links
    };
    let with_common = |own: &[&str]| {
        let common = [
            "system=kafka",
            "operation.name=process",
            "operation.type=process",
            "consumer.group.name=sink",
            "client.id=sink-1",
        ];
        let common = common.map(|attribute| format!("messaging.{attribute}"));
        BTreeSet::from_iter(common.into_iter().chain(own.iter().map(ToString::to_string)))
    };
    let [both, _, _] = &spans[..] else { bail!("{spans:?}") };
    assert_eq!((&*both.name, &both.status), ("process", &Status::error("too many rows")));
    assert_eq!(
        attributes_of(both),
        with_common(&["messaging.batch.message_count=2", "error.type=permanent"])
    );
    assert_eq!(links_of(both), senders.clone().map(|(_, sender)| sender));
    for (topic, sender) in senders {
        let span =
            spans.iter().find(|span| span.name == format!("process {topic}")).context(topic)?;
        let destination = format!("messaging.destination.name={topic}");
        assert_eq!(
            attributes_of(span),
            with_common(&["messaging.batch.message_count=1", &destination])
        );
        assert_eq!((links_of(span), &span.status), (vec![sender], &Status::Unset));
    }
    broker.shutdown().await?;
    Ok(())
}
