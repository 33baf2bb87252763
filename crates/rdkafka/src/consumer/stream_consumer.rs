//! The consumer for async programs.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;

use super::base_consumer::PartitionQueue;
use super::queues::FetchQueue;
use super::{BaseConsumer, Consumer, ConsumerContext, DefaultConsumerContext};
use crate::ClientConfig;
use crate::config::{FromClientConfig, FromClientConfigAndContext};
use crate::error::KafkaResult;
use crate::message::BorrowedMessage;
use crate::util::DefaultRuntime;

/// The records and errors of a queue. It never ends, and dropping it loses no record.
pub struct MessageStream<'a, C: ConsumerContext> {
    consumer: &'a BaseConsumer<C>,
    queue: &'a FetchQueue,
}

impl<'a, C: ConsumerContext> MessageStream<'a, C> {
    fn poll_message(&self, cx: &Context<'_>) -> Poll<KafkaResult<BorrowedMessage<'a>>> {
        self.queue.notifier.poll(cx, || self.consumer.try_next(self.queue))
    }
}

impl<'a, C: ConsumerContext> Stream for MessageStream<'a, C> {
    type Item = KafkaResult<BorrowedMessage<'a>>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_message(cx).map(Some)
    }
}

/// A [`BaseConsumer`] with async polls. The callbacks run in these polls.
#[must_use = "dropping the consumer closes it"]
pub struct StreamConsumer<C: ConsumerContext = DefaultConsumerContext, R = DefaultRuntime>(
    Arc<BaseConsumer<C>>,
    PhantomData<fn() -> R>,
);

impl<R> FromClientConfig for StreamConsumer<DefaultConsumerContext, R> {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultConsumerContext)
    }
}

impl<C: ConsumerContext + 'static, R> FromClientConfigAndContext<C> for StreamConsumer<C, R> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let base = BaseConsumer::from_config_and_context(config, context)?;
        base.client.refresh_tokens_in_background();
        Ok(Self(Arc::new(base), PhantomData))
    }
}

impl<C: ConsumerContext, R> StreamConsumer<C, R> {
    /// Returns the records as a stream. If there are several streams, each record goes to one of
    /// them.
    pub fn stream(&self) -> MessageStream<'_, C> {
        MessageStream { consumer: &self.0, queue: &self.0.core.main_queue }
    }

    /// Waits for the next record or error. If this future is dropped, no record is lost.
    pub async fn recv(&self) -> KafkaResult<BorrowedMessage<'_>> {
        poll_fn(|cx| self.stream().poll_message(cx)).await
    }

    /// Like [`BaseConsumer::split_partition_queue`].
    pub fn split_partition_queue(
        self: &Arc<Self>,
        topic: &str,
        partition: i32,
    ) -> Option<StreamPartitionQueue<C, R>> {
        Some(StreamPartitionQueue {
            queue: self.0.split_partition_queue(topic, partition)?,
            _consumer: Arc::clone(self),
        })
    }
}

impl<C: ConsumerContext, R> Consumer<C> for StreamConsumer<C, R> {
    fn base_consumer(&self) -> &BaseConsumer<C> {
        &self.0
    }
}

/// A [`PartitionQueue`] with async polls.
pub struct StreamPartitionQueue<C: ConsumerContext, R = DefaultRuntime> {
    queue: PartitionQueue<C>,
    /// Contexts often have a `Weak` of the consumer, which must stay valid.
    _consumer: Arc<StreamConsumer<C, R>>,
}

impl<C: ConsumerContext, R> StreamPartitionQueue<C, R> {
    /// Returns the records as a stream.
    pub fn stream(&self) -> MessageStream<'_, C> {
        let PartitionQueue { consumer, queue, .. } = &self.queue;
        MessageStream { consumer, queue }
    }

    /// Waits for the next record or error. If this future is dropped, no record is lost.
    pub async fn recv(&self) -> KafkaResult<BorrowedMessage<'_>> {
        poll_fn(|cx| self.stream().poll_message(cx)).await
    }
}
