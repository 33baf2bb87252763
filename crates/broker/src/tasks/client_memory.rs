//! [`ClientMemory`]: limits the memory that clients' requests, or the records in fetch responses,
//! use on a broker.
//!
//! A request reserves all of its memory at once, or waits without holding any. Otherwise two
//! requests that each hold a half could wait for each other forever. If the client of a request
//! makes no progress, its connection is closed as soon as other requests have waited for
//! [`RESERVATION_GRACE_PERIOD`].
//!
//! A part of the memory is reserved for small requests. Otherwise a few clients could start large
//! requests, stop, and block all others.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep_until, timeout};

/// How long a request waits for memory before the broker closes connections that use memory and
/// make no progress.
pub(crate) const RESERVATION_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// After the grace period, a client that holds memory is disconnected if it transfers nothing for
/// this long. That is longer than a good network needs to retransmit a packet.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_millis(250);
/// Minimum average transfer rate, in bytes per second, of a client that uses memory, after
/// [`RESERVATION_GRACE_PERIOD`].
const MIN_CLIENT_RATE: usize = 8 << 20;
/// A quarter of the memory is reserved for small requests.
const SMALL_PART_DIVISOR: usize = 4;
/// A request is small up to a sixteenth of the memory, so that several fit into the reserved part.
const SMALL_LIMIT_DIVISOR: usize = 16;

/// Memory for requests and responses. Small and large ones have separate queues.
#[derive(Debug)]
pub(crate) struct ClientMemory {
    /// Maximum size of a small request in bytes.
    small_limit: usize,
    small: MemoryPart,
    large: MemoryPart,
    long_waits: watch::Sender<LongWaits>,
}

/// Number of requests that have waited for longer than [`RESERVATION_GRACE_PERIOD`].
#[derive(Debug, Default)]
struct LongWaits {
    small: usize,
    large: usize,
}

#[derive(Debug)]
struct MemoryPart {
    bytes: usize,
    free: Arc<Semaphore>,
}

/// Reserved memory of a request or response. Freed on drop.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    memory: Arc<ClientMemory>,
    bytes: usize,
    since: Instant,
    small: Option<OwnedSemaphorePermit>,
    large: Option<OwnedSemaphorePermit>,
}

impl ClientMemory {
    pub(crate) fn new(bytes: usize) -> Arc<Self> {
        let bytes = bytes.min(Semaphore::MAX_PERMITS);
        Arc::new(Self {
            small_limit: bytes / SMALL_LIMIT_DIVISOR,
            small: MemoryPart::new(bytes / SMALL_PART_DIVISOR),
            large: MemoryPart::new(bytes - bytes / SMALL_PART_DIVISOR),
            long_waits: watch::Sender::default(),
        })
    }

    /// Waits for `bytes` of memory. A request that is larger than the part for large requests gets
    /// all of that part.
    pub(crate) async fn reserve(self: &Arc<Self>, bytes: usize) -> MemoryReservation {
        if let Some(reservation) = self.try_reserve(bytes) {
            return reservation;
        }

        let is_small = bytes <= self.small_limit;
        let part = if is_small { &self.small } else { &self.large };
        let mut permit = Box::pin(part.free.clone().acquire_many_owned(part.permits(bytes)));
        let permit = match timeout(RESERVATION_GRACE_PERIOD, &mut permit).await {
            Ok(permit) => permit,
            Err(_) => {
                // While this guard exists, slow clients that hold this memory are disconnected.
                let _long_wait = LongWait::new(&self.long_waits, is_small);
                permit.await
            }
        };

        // Acquiring cannot fail, because the semaphores are never closed.
        self.reservation(bytes, is_small, permit.ok())
    }

    /// Reserves `bytes`, if they are free now.
    pub(crate) fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<MemoryReservation> {
        if bytes <= self.small_limit
            && let Some(permit) = self.small.try_take(bytes)
        {
            return Some(self.reservation(bytes, true, Some(permit)));
        }

        // A small request may use the memory for large ones, but not the other way round.
        let permit = self.large.try_take(bytes)?;
        Some(self.reservation(bytes, false, Some(permit)))
    }

    /// Reserves as much of `wanted` as is free, without waiting. It uses the memory for large
    /// requests, and falls back to the memory for small requests if too little is left.
    pub(crate) fn reserve_free(self: &Arc<Self>, wanted: usize) -> MemoryReservation {
        let small_size = wanted.min(self.small_limit);
        let is_small = self.large.free.available_permits() < small_size;
        let (part, wanted) =
            if is_small { (&self.small, small_size) } else { (&self.large, wanted) };

        loop {
            let bytes = wanted.min(part.free.available_permits());
            // This fails if another request has taken some of the free memory in the meantime. Then
            // try again with what is left.
            if let Some(permit) = part.try_take(bytes) {
                return self.reservation(bytes, is_small, Some(permit));
            }
        }
    }

    fn reservation(
        self: &Arc<Self>,
        bytes: usize,
        is_small: bool,
        permit: Option<OwnedSemaphorePermit>,
    ) -> MemoryReservation {
        let (small, large) = if is_small { (permit, None) } else { (None, permit) };
        MemoryReservation { memory: self.clone(), bytes, since: Instant::now(), small, large }
    }
}

impl MemoryPart {
    fn new(bytes: usize) -> Self {
        let bytes = bytes.max(1);
        Self { bytes, free: Arc::new(Semaphore::new(bytes)) }
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.bytes)).unwrap_or(u32::MAX)
    }

    fn try_take(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.free.clone().try_acquire_many_owned(self.permits(bytes)).ok()
    }
}

impl MemoryReservation {
    /// The reserved size.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Frees the memory above `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        for permit in [&mut self.small, &mut self.large].into_iter().flatten() {
            let surplus = permit.num_permits().saturating_sub(bytes);
            drop(permit.split(surplus));
        }
        self.bytes = self.bytes.min(bytes);
    }

    /// Adds another reservation of the same [`ClientMemory`].
    pub(crate) fn merge(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.since = self.since.min(other.since);

        for (own, more) in [(&mut self.small, other.small), (&mut self.large, other.large)] {
            match (own.as_mut(), more) {
                (Some(own), Some(more)) => own.merge(more),
                (None, more) => *own = more,
                (Some(_), None) => {}
            }
        }
    }

    /// Completes when the connection that holds this reservation should be closed: its client is
    /// too slow, and other requests have waited too long for this memory. A client is too slow if
    /// it has transferred nothing for [`STALL_TIMEOUT`] since the time `progress`, or too little on
    /// average.
    pub(crate) async fn wait_until_overdue(&self, progress: Instant) {
        let transfer_time = Duration::from_millis(
            (self.bytes as u64).saturating_mul(1000) / MIN_CLIENT_RATE as u64,
        );
        let stalled_at = progress + STALL_TIMEOUT;
        let too_slow_at = self.since + RESERVATION_GRACE_PERIOD + transfer_time;
        sleep_until(stalled_at.min(too_slow_at)).await;

        let mut long_waits = self.memory.long_waits.subscribe();
        let is_needed_by_others = |wait: &LongWaits| {
            (wait.small > 0 && holds_memory(self.small.as_ref()))
                || (wait.large > 0 && holds_memory(self.large.as_ref()))
        };
        // This cannot fail, because the sender exists as long as `self`.
        let _needed = long_waits.wait_for(is_needed_by_others).await;
    }
}

fn holds_memory(permit: Option<&OwnedSemaphorePermit>) -> bool {
    permit.is_some_and(|permit| permit.num_permits() > 0)
}

/// Counts a request in [`LongWaits`] until it is dropped.
struct LongWait<'a> {
    long_waits: &'a watch::Sender<LongWaits>,
    is_small: bool,
}

impl<'a> LongWait<'a> {
    fn new(long_waits: &'a watch::Sender<LongWaits>, is_small: bool) -> Self {
        let waits = Self { long_waits, is_small };
        waits.count(|count| count + 1);
        waits
    }

    fn count(&self, change: impl FnOnce(usize) -> usize) {
        self.long_waits.send_modify(|wait| {
            let count = if self.is_small { &mut wait.small } else { &mut wait.large };
            *count = change(*count);
        });
    }
}

impl Drop for LongWait<'_> {
    fn drop(&mut self) {
        self.count(|count| count - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,200 bytes for large requests, and 400 for small ones, which have at most 100 bytes.
    fn memory() -> Arc<ClientMemory> {
        ClientMemory::new(1_600)
    }

    async fn is_overdue_within(reservation: &MemoryReservation, time: Duration) -> bool {
        timeout(time, reservation.wait_until_overdue(Instant::now())).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_reserved_in_order_of_the_requests() {
        let memory = memory();
        let all = memory.reserve(5_000).await;
        assert!(
            !is_overdue_within(&all, 10 * RESERVATION_GRACE_PERIOD).await,
            "no request is waiting"
        );
        let started = Instant::now();
        let first = tokio::spawn({
            let memory = memory.clone();
            async move { memory.reserve(1_000).await }
        });
        all.wait_until_overdue(Instant::now()).await;
        assert_eq!(started.elapsed(), RESERVATION_GRACE_PERIOD);
        let mut second = Box::pin(memory.reserve(300));
        assert!(timeout(RESERVATION_GRACE_PERIOD, &mut second).await.is_err());
        drop(all);
        let first = first.await.unwrap();
        assert!(
            timeout(2 * RESERVATION_GRACE_PERIOD, &mut second).await.is_err(),
            "only 200 bytes are free"
        );
        assert!(is_overdue_within(&first, STALL_TIMEOUT).await);
        drop(first);
        assert!(!is_overdue_within(&second.await, 10 * RESERVATION_GRACE_PERIOD).await);
    }

    #[tokio::test(start_paused = true)]
    async fn small_requests_can_use_both_parts() {
        let memory = memory();
        let mut small = Vec::new();
        for _ in 0..16 {
            small.push(memory.try_reserve(100).unwrap());
        }
        assert!(memory.try_reserve(1).is_none());
        let mut large = Box::pin(memory.reserve(1_000));
        assert!(timeout(2 * RESERVATION_GRACE_PERIOD, &mut large).await.is_err());
        assert!(
            !is_overdue_within(&small[0], RESERVATION_GRACE_PERIOD).await,
            "a large request could not use this memory"
        );
        assert!(is_overdue_within(&small[15], RESERVATION_GRACE_PERIOD).await);
        drop(small.pop());
        assert!(memory.try_reserve(100).is_none(), "the large request comes first");
        drop(small.swap_remove(0));
        assert!(memory.try_reserve(100).is_some());
        small.truncate(3);
        assert_eq!(large.await.bytes(), 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn client_below_the_minimum_rate_is_overdue() {
        let memory = ClientMemory::new(16 * MIN_CLIENT_RATE);
        let slow = memory.reserve(12 * MIN_CLIENT_RATE).await;
        let waits = memory.reserve(MIN_CLIENT_RATE + 1);
        let started = Instant::now();
        let goes_on = async {
            while timeout(STALL_TIMEOUT / 2, slow.wait_until_overdue(Instant::now())).await.is_err()
            {
            }
        };
        tokio::select! {
            _ = waits => panic!("there is not enough memory"),
            () = goes_on => {}
        }
        assert_eq!(started.elapsed(), RESERVATION_GRACE_PERIOD + Duration::from_secs(12));
    }

    #[tokio::test]
    async fn free_memory_is_shared_and_returned() {
        let memory = memory();
        let mut first = memory.reserve_free(2_000);
        assert_eq!(first.bytes(), 1_200);
        first.shrink_to(1_150);
        let second = memory.reserve_free(2_000);
        assert_eq!(second.bytes(), 100, "the part for small requests has more free memory");
        first.merge(second);
        assert_eq!((first.bytes(), memory.reserve_free(40).bytes()), (1_250, 40));
        drop(first);
        assert_eq!(memory.reserve_free(2_000).bytes(), 1_200);
        // A request that is larger than the memory gets all of it.
        let mut larger = memory.try_reserve(9_000).unwrap();
        assert!(memory.try_reserve(101).is_none());
        larger.shrink_to(9_000);
        assert_eq!(larger.bytes(), 9_000);
        drop(larger);
        assert!(memory.try_reserve(1_200).is_some());
    }
}
