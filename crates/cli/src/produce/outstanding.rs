//! Records that were sent and have no result yet.

use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

/// The maximum number of such records. If it is reached, sending waits for a result.
const MAX_OUTSTANDING: usize = 100_000;

/// A future result that can also be polled without waiting.
pub(crate) trait Pending: Future + Unpin {
    /// The result, if it is available.
    fn result(&mut self) -> Option<Self::Output>;
}

/// The deliveries of each partition, in the order of sending.
///
/// The results of a partition arrive in that order, so only its oldest delivery is checked. That
/// needs no task or allocation for each record.
///
/// Each partition has its own queue. In a common queue, a partition without a leader would hold
/// back the results of the others, and add to their measured latency.
#[derive(Debug)]
pub(crate) struct Outstanding<D> {
    queues: BTreeMap<i32, VecDeque<Sent<D>>>,
    len: usize,
}

#[derive(Debug)]
struct Sent<D> {
    delivery: D,
    at: Instant,
    line: u64,
    bytes: usize,
}

/// The result of a delivery.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FinishedDelivery<T> {
    pub(crate) outcome: T,
    /// The time from the call of `send` until the result was noticed.
    pub(crate) latency: Duration,
    pub(crate) line: u64,
    pub(crate) bytes: usize,
}

impl<D> Sent<D> {
    fn finish<T>(&self, outcome: T, now: Instant) -> FinishedDelivery<T> {
        FinishedDelivery { outcome, latency: now - self.at, line: self.line, bytes: self.bytes }
    }
}

impl<D: Pending> Outstanding<D> {
    pub(crate) fn new() -> Self {
        Self { queues: BTreeMap::new(), len: 0 }
    }

    pub(crate) fn push(
        &mut self,
        partition: i32,
        delivery: D,
        at: Instant,
        line: u64,
        bytes: usize,
    ) {
        self.queues.entry(partition).or_default().push_back(Sent { delivery, at, line, bytes });
        self.len += 1;
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len >= MAX_OUTSTANDING
    }

    /// Takes the oldest deliveries of each partition that have a result, without waiting.
    pub(crate) fn take_finished(
        &mut self,
        mut on_finished: impl FnMut(FinishedDelivery<D::Output>),
    ) {
        let mut now = None;
        for queue in self.queues.values_mut() {
            while let Some(sent) = queue.front_mut()
                && let Some(outcome) = sent.delivery.result()
            {
                on_finished(sent.finish(outcome, *now.get_or_insert_with(Instant::now)));
                queue.pop_front();
                self.len -= 1;
            }
        }
    }

    /// Waits for the oldest delivery of any partition. Never returns if there is none. Cancel-safe.
    pub(crate) async fn next(&mut self) -> FinishedDelivery<D::Output> {
        poll_fn(|context| {
            for queue in self.queues.values_mut() {
                if let Some(sent) = queue.front_mut()
                    && let Poll::Ready(outcome) = Pin::new(&mut sent.delivery).poll(context)
                {
                    let finished = sent.finish(outcome, Instant::now());
                    queue.pop_front();
                    self.len -= 1;
                    return Poll::Ready(finished);
                }
            }
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    impl<T> Pending for oneshot::Receiver<T> {
        fn result(&mut self) -> Option<Self::Output> {
            self.try_recv().ok().map(Ok)
        }
    }

    impl Pending for std::future::Ready<()> {
        fn result(&mut self) -> Option<()> {
            Some(())
        }
    }

    #[tokio::test]
    async fn results_of_a_partition_are_returned_in_the_order_of_sending() {
        let mut outstanding = Outstanding::new();
        let (first, delivery) = oneshot::channel();
        outstanding.push(0, delivery, Instant::now(), 1, 10);
        let (second, delivery) = oneshot::channel();
        outstanding.push(0, delivery, Instant::now(), 2, 20);

        let mut seen = Vec::new();
        second.send("b").unwrap();
        outstanding.take_finished(|settled| seen.push(settled.line));
        assert_eq!(seen, [0; 0], "the first is still on its way");
        assert_eq!(outstanding.len(), 2);

        first.send("a").unwrap();
        let settled = outstanding.next().await;
        assert_eq!((settled.outcome, settled.line, settled.bytes), (Ok("a"), 1, 10));
        outstanding.take_finished(|settled| seen.push(settled.line));
        assert_eq!(seen, [2]);
        assert!(outstanding.is_empty());
    }

    #[tokio::test]
    async fn partition_without_a_result_does_not_delay_the_others() {
        let mut outstanding = Outstanding::new();
        let (_offline, delivery) = oneshot::channel();
        outstanding.push(0, delivery, Instant::now(), 1, 0);
        for line in [2, 3] {
            let (healthy, delivery) = oneshot::channel();
            outstanding.push(1, delivery, Instant::now(), line, 0);
            healthy.send(()).unwrap();
        }

        let mut seen = vec![outstanding.next().await.line];
        outstanding.take_finished(|settled| seen.push(settled.line));
        assert_eq!((seen, outstanding.len()), (vec![2, 3], 1));
    }

    #[tokio::test]
    async fn outstanding_records_are_limited() {
        let mut outstanding = Outstanding::new();
        while !outstanding.is_full() {
            outstanding.push(0, std::future::ready(()), Instant::now(), 0, 0);
        }
        assert_eq!(outstanding.len(), MAX_OUTSTANDING);
        let mut settled = 0;
        outstanding.take_finished(|_| settled += 1);
        assert_eq!(settled, MAX_OUTSTANDING);
    }
}
