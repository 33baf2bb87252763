//! Observes records in flight until they have a result.

use std::collections::VecDeque;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::ops::Range;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use milena::Delivery;

/// The maximum number of partitions to check at once. Checking more would cost more than sending.
const PARTITIONS_AT_ONCE: usize = 32;

/// How often to check all partitions if there are more than that.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Receives the results. Times are in nanoseconds since the start.
pub trait Sink {
    /// A record was sent at `sent`, and its acknowledgement was noticed at `now`.
    fn acknowledged(&mut self, delivery: &Delivery, sent: u64, now: u64);

    /// A record has failed.
    fn failed(&mut self, error: &dyn Display);
}

/// Observes records in flight.
#[derive(Debug)]
pub struct Observer<S> {
    start: Instant,
    /// The records of each partition, oldest first, with the time when each was sent. The records
    /// of a partition are acknowledged in order.
    in_flight: Vec<VecDeque<(u64, Delivery)>>,
    /// The partition to check next.
    next: usize,
    /// Receives the results.
    pub sink: S,
}

impl<S: Sink> Observer<S> {
    /// Creates an observer without records.
    pub fn new(start: Instant, sink: S) -> Self {
        Self { start, in_flight: Vec::new(), next: 0, sink }
    }

    /// Adds a record.
    #[inline]
    pub fn add(&mut self, sent: Duration, delivery: Delivery) {
        let partition = usize::try_from(delivery.partition()).unwrap_or(0);
        if partition >= self.in_flight.len() {
            self.in_flight.resize_with(partition + 1, VecDeque::new);
        }
        self.in_flight[partition].push_back((sent.as_nanos() as u64, delivery));
    }

    /// Handles the available results without waiting. If there are many partitions, checks only
    /// some of them.
    pub fn collect_results(&mut self) {
        let begin = if self.next < self.in_flight.len() { self.next } else { 0 };
        let end = self.in_flight.len().min(begin + PARTITIONS_AT_ONCE);
        self.next = end;
        self.take(begin..end, |delivery| {
            delivery.result().map_or(Poll::Pending, |outcome| Poll::Ready(outcome.map(drop)))
        });
    }

    /// Handles results as they arrive until `due`.
    pub async fn observe_until(&mut self, due: Instant) {
        self.observe_while(tokio::time::sleep_until(due.into())).await;
    }

    /// Handles results as they arrive until `future` is ready.
    pub async fn observe_while<F: Future>(&mut self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|context| {
            self.poll_take(context);
            future.as_mut().poll(context)
        })
        .await
    }

    /// Handles results as they arrive until no record is in flight.
    pub async fn observe_all(&mut self) {
        while self.in_flight.len() > PARTITIONS_AT_ONCE && !self.is_empty() {
            for _ in 0..self.in_flight.len().div_ceil(PARTITIONS_AT_ONCE) {
                self.collect_results();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        poll_fn(|context| {
            self.poll_take(context);
            if self.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn is_empty(&self) -> bool {
        self.in_flight.iter().all(VecDeque::is_empty)
    }

    fn poll_take(&mut self, context: &mut Context<'_>) {
        self.take(0..self.in_flight.len(), |delivery| {
            Pin::new(delivery).poll(context).map(|outcome| outcome.map(drop))
        });
    }

    fn take<E: Display>(
        &mut self,
        partitions: Range<usize>,
        mut poll: impl FnMut(&mut Delivery) -> Poll<Result<(), E>>,
    ) {
        let now = self.start.elapsed().as_nanos() as u64;
        let sink = &mut self.sink;
        for in_flight in self.in_flight.get_mut(partitions).into_iter().flatten() {
            let mut is_there = |sent: u64, delivery: &mut Delivery| match poll(delivery) {
                Poll::Pending => false,
                Poll::Ready(Ok(())) => {
                    sink.acknowledged(delivery, sent, now);
                    true
                }
                Poll::Ready(Err(error)) => {
                    sink.failed(&error);
                    true
                }
            };
            while let Some((sent, delivery)) = in_flight.front_mut() {
                if !is_there(*sent, delivery) {
                    break;
                }
                in_flight.pop_front();
            }
        }
    }
}
