//! The producer that returns a future for each record.

use std::error::Error;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_channel::oneshot::Canceled;
use parking_lot::Mutex;

pub use super::records::FutureRecord;
use super::{
    BaseProducer, DeliveryResult, NoCustomPartitioner, PARTITION_UA, Partitioner, Producer,
    ProducerContext, ThreadedProducer,
};
use crate::client::{Client, DefaultClientContext, OAuthToken};
use crate::config::{FromClientConfig, FromClientConfigAndContext, RDKafkaLogLevel};
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::message::{OwnedMessage, ToBytes};
use crate::util::{DefaultRuntime, Timeout};
use crate::{ClientConfig, ClientContext, Message as _, Statistics, Timestamp};

const QUEUE_FULL: KafkaError = KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull);

/// Where a record was written.
#[derive(Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The partition's id.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The record's time.
    pub timestamp: Timestamp,
}

impl From<Delivery> for (i32, i64) {
    fn from(delivery: Delivery) -> Self {
        (delivery.partition, delivery.offset)
    }
}

/// Where a record was written, or the record with its error.
pub type OwnedDeliveryResult = Result<Delivery, (KafkaError, OwnedMessage)>;

/// The future result of a queued record. Dropping it does not cancel the record.
pub type DeliveryFuture = DeliveryFutureOf<Delivery>;

/// A producer that returns a future for each record. Clones are the same producer.
pub type FutureProducer<C = DefaultClientContext, R = DefaultRuntime, Part = NoCustomPartitioner> =
    FutureProducerOf<Delivery, C, R, Part>;

/// Passes a result from the delivery callback to its future.
pub struct DeliverySlot(Mutex<SlotContent>);

enum SlotContent {
    Waiting(Option<Waker>),
    Written(Delivery),
    Failed(Box<(KafkaError, OwnedMessage)>),
}

/// [`DeliveryFuture`] with the result type `D`, which depends on the version of rdkafka.
pub struct DeliveryFutureOf<D> {
    slot: Arc<DeliverySlot>,
    result_type: PhantomData<fn() -> D>,
    process: milena::engines::Process,
}

impl<D: From<Delivery>> DeliveryFutureOf<D> {
    fn poll_result(&self, cx: &Context<'_>) -> Poll<Result<D, (KafkaError, OwnedMessage)>> {
        if self.process.is_forked() {
            // The record is in the queue of the parent process.
            let error = KafkaError::MessageProduction(RDKafkaErrorCode::Fatal);
            return Poll::Ready(Err((error, to_message(FutureRecord::<(), ()>::to("")))));
        }

        let mut content = self.slot.0.lock();
        match std::mem::replace(&mut *content, SlotContent::Waiting(None)) {
            SlotContent::Written(delivery) => Poll::Ready(Ok(delivery.into())),
            SlotContent::Failed(failure) => Poll::Ready(Err(*failure)),
            SlotContent::Waiting(_) => {
                *content = SlotContent::Waiting(Some(cx.waker().clone()));
                Poll::Pending
            }
        }
    }
}

impl<D: From<Delivery>> Future for DeliveryFutureOf<D> {
    type Output = Result<Result<D, (KafkaError, OwnedMessage)>, Canceled>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_result(cx).map(Ok)
    }
}

/// The program's context, with a delivery callback that completes the futures.
#[derive(Clone)]
pub struct FutureProducerContext<C: ClientContext + 'static>(C);

impl<C: ClientContext> ClientContext for FutureProducerContext<C> {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = C::ENABLE_REFRESH_OAUTH_TOKEN;

    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.0.log(level, facility, text);
    }

    fn stats(&self, statistics: Statistics) {
        self.0.stats(statistics);
    }

    fn stats_raw(&self, json: &[u8]) {
        self.0.stats_raw(json);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.0.error(error, reason);
    }

    fn generate_oauth_token(&self, config: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        self.0.generate_oauth_token(config)
    }
}

impl<C: ClientContext, Part: Partitioner> ProducerContext<Part> for FutureProducerContext<C> {
    type DeliveryOpaque = Arc<DeliverySlot>;

    fn delivery(&self, result: &DeliveryResult<'_>, slot: Arc<DeliverySlot>) {
        let content = match result {
            Ok(record) => SlotContent::Written(Delivery {
                partition: record.partition(),
                offset: record.offset(),
                timestamp: record.timestamp(),
            }),
            Err((error, record)) => SlotContent::Failed(Box::new((error.clone(), record.detach()))),
        };

        let before = std::mem::replace(&mut *slot.0.lock(), content);
        if let SlotContent::Waiting(Some(waker)) = before {
            waker.wake();
        }
    }
}

/// [`FutureProducer`] with the result type `D`, which depends on the version of rdkafka.
#[must_use = "dropping the producer fails its records"]
pub struct FutureProducerOf<
    D,
    C: ClientContext + 'static,
    R,
    Part: Partitioner = NoCustomPartitioner,
> {
    threaded: ThreadedProducer<FutureProducerContext<C>, Part>,
    types: PhantomData<fn() -> (D, R)>,
}

impl<D, C: ClientContext, R> Clone for FutureProducerOf<D, C, R> {
    fn clone(&self) -> Self {
        Self { threaded: self.threaded.clone(), types: PhantomData }
    }
}

impl<D, R> FromClientConfig for FutureProducerOf<D, DefaultClientContext, R> {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultClientContext)
    }
}

impl<D, C: ClientContext, R> FromClientConfigAndContext<C> for FutureProducerOf<D, C, R> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        // Ignore this property, because every future needs a delivery report to complete.
        let threaded = config
            .clone()
            .remove("delivery.report.only.error")
            .create_with_context(FutureProducerContext(context))?;
        Ok(Self { threaded, types: PhantomData })
    }
}

impl<D: From<Delivery>, C: ClientContext, R> FutureProducerOf<D, C, R> {
    /// Sends a record, and waits for its result. If the queue is full, waits for room for at most
    /// `queue_timeout`.
    pub async fn send<K: ToBytes + ?Sized, P: ToBytes + ?Sized, T: Into<Timeout>>(
        &self,
        mut record: FutureRecord<'_, K, P>,
        queue_timeout: T,
    ) -> Result<D, (KafkaError, OwnedMessage)> {
        let timeout = queue_timeout.into().duration();
        let mut timer = None;
        let BaseProducer { client, queue, .. } = &*self.threaded.base;

        // Returns None if the record must wait for room. `send_result` takes the record by value,
        // so an empty one stands in for it meanwhile.
        let mut attempt = || {
            let taken = std::mem::replace(&mut record, FutureRecord::to(""));
            match self.send_result(taken) {
                Ok(delivery) => Some(Ok(delivery)),
                Err((error, returned)) => {
                    record = returned;
                    let must_wait = error == QUEUE_FULL && !timeout.is_zero();
                    if must_wait { None } else { Some(Err(error)) }
                }
            }
        };

        let delivery = poll_fn(|cx| {
            let queued = queue.room.poll(cx, &mut attempt);
            if queued.is_ready() {
                return queued;
            }

            // The timer runs on the background runtime, because the caller may not use tokio.
            let timer = timer.get_or_insert_with(|| {
                let _runtime = client.native.runtime.enter();
                Box::pin(tokio::time::sleep(timeout))
            });
            timer.as_mut().poll(cx).map(|()| Err(QUEUE_FULL))
        })
        .await;

        let delivery = delivery.map_err(|error| (error, to_message(record)))?;
        poll_fn(|cx| delivery.poll_result(cx)).await
    }

    /// Queues a record without waiting. After an error, such as `QueueFull`, the caller gets the
    /// record back.
    pub fn send_result<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized>(
        &self,
        record: FutureRecord<'a, K, P>,
    ) -> Result<DeliveryFutureOf<D>, (KafkaError, FutureRecord<'a, K, P>)> {
        let slot = Arc::new(DeliverySlot(Mutex::new(SlotContent::Waiting(None))));
        self.threaded
            .send(record.with_opaque(Arc::clone(&slot)))
            .map_err(|(error, record)| (error, record.split().0))?;

        let process = self.threaded.base.client.native.events.process;
        Ok(DeliveryFutureOf { slot, result_type: PhantomData, process })
    }

    /// Like [`BaseProducer::poll`]. The program need not call it.
    pub fn poll<T: Into<Timeout>>(&self, timeout: T) {
        self.threaded.poll(timeout);
    }
}

fn to_message<K: ToBytes + ?Sized, P: ToBytes + ?Sized>(
    record: FutureRecord<'_, K, P>,
) -> OwnedMessage {
    let payload = record.payload.map(P::to_bytes).map(Vec::from);
    let key = record.key.map(K::to_bytes).map(Vec::from);
    let timestamp = record.timestamp.map_or(Timestamp::NotAvailable, Timestamp::from);

    OwnedMessage::new(
        payload,
        key,
        record.topic.into(),
        timestamp,
        record.partition.unwrap_or(PARTITION_UA),
        0,
        record.headers,
    )
}

impl<D, C: ClientContext, R, Part: Partitioner> Producer<FutureProducerContext<C>, Part>
    for FutureProducerOf<D, C, R, Part>
{
    fn base_producer(&self) -> &BaseProducer<FutureProducerContext<C>, Part> {
        &self.threaded.base
    }

    fn client(&self) -> &Client<FutureProducerContext<C>> {
        &self.threaded.base.client
    }
}
