//! A trace from OpenTelemetry's instrumentation of kafka-python, through a processor, and back.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use milena::admin::NewTopic;
use milena::consumer::OffsetReset;
use milena::processor::Order;
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_interop::Client;
use opentelemetry::trace::{SpanKind, Status};
use opentelemetry::{Context, global};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, Span, SpanData, SpanProcessor};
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

/// No other test has a span, so the global provider and propagator affect only this one.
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
    let spans = EndedSpans::default();
    global::set_tracer_provider(SdkTracerProvider::builder().with_span_processor(spans.clone()).build());
    global::set_text_map_propagator(TraceContextPropagator::new());

    let producer = Producer::builder(&bootstrap).build()?;
    let builder = Consumer::builder(&bootstrap).set("client.id", "billing-1").group("billing");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["orders"])?;
    let (mut printed, is_first_call) = (None, AtomicBool::new(true));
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

    let (printed, spans) = (printed.context("no shutdown")???, spans.0.lock().expect("no panic").clone());
    let ([sent, received], [failed, handled]) = (&printed[..], &spans[..]) else {
        bail!("{printed:?} {spans:?}")
    };
    let (trace, own) = (handled.span_context.trace_id(), handled.span_context.span_id());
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
    let attributes =
        handled.attributes.iter().map(|attribute| format!("{}={}", attribute.key, attribute.value));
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
        attributes.collect::<BTreeSet<_>>(),
        expected.map(|attribute| format!("messaging.{attribute}")).into()
    );
    let invoice =
        Consumer::builder(&bootstrap).build()?.last_record(&TopicPartition::new("invoices", 0)).await?;
    let keys: Vec<_> =
        invoice.context("no invoice")?.headers.iter().map(|header| header.key.to_string()).collect();
    assert_eq!(keys, ["own", "traceparent"]);
    broker.shutdown().await?;
    Ok(())
}
