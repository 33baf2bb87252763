//! Accounts for buffer.memory, the memory that all batches may use together, and reuses the buffers
//! of finished batches (Kafka: `BufferPool`).
//!
//! Each batch reserves its memory. It returns the memory when the last user of its bytes, which may
//! be the socket, has released them (behaviours accumulator_28 and accumulator_29). The number of
//! waiters is limited by the callers: each call of `send` adds at most one. A server with a task
//! for each request can have 100,000 of them, so neither a release of memory nor a cancelled wait
//! may look at all waiters (behaviour accumulator_86).

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::invariant::bug;
use crate::sync::{AtomicUsize, Mutex, MutexGuard, Ordering};
use crate::work;

/// The unused buffers may take 1/4 of buffer.memory, so that they do not keep much memory after a
/// burst of large batches.
const SPARE_SHARE: usize = 4;

/// A new batch may reserve at most 1/8 of buffer.memory, divided by the number of partitions that
/// use memory.
const AHEAD_PART: usize = 8;

/// The memory of a producer's batches.
///
/// Each partition queue has an account. An account is *unavailable* if its partition's leader is
/// unresponsive or unknown. These accounts may together use only a share of the memory, so that the
/// other partitions always have some (behaviour unhealthy_37).
pub struct BufferPool {
    total: usize,
    /// The maximum for all unavailable accounts together, in bytes.
    share: usize,
    /// The number of waiters. Outside of the lock, because the Sender reads it at each turn.
    waiting: AtomicUsize,
    state: Mutex<PoolState>,
}

struct PoolState {
    /// The unreserved bytes. May be negative after [`BufferPool::force`].
    free: i64,
    /// Waiters in the order of their arrival. Only the first one can get memory.
    waiters: BTreeMap<Ticket, Arc<Waiter>>,
    /// Waiters of unavailable accounts while the share is used up. They do not block other waiters.
    parked: BTreeMap<Ticket, Arc<Waiter>>,
    last_ticket: Ticket,
    /// The accounts, indexed by the id of the partition queue.
    accounts: Vec<Account>,
    /// The number of accounts that use memory.
    accounts_in_use: usize,
    /// The bytes that unavailable accounts use.
    unavailable_bytes: usize,
    spare: SpareBuffers,
    closed: bool,
}

#[derive(Clone, Default)]
struct Account {
    bytes: usize,
    /// The reason why the partition's records cannot be sent, if there is one.
    unavailable_reason: Option<Arc<str>>,
}

/// Numbers the waiters in the order of their arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ticket(u64);

struct Waiter {
    needed: usize,
    account: QueueId,
    /// Whether the record may go to another partition.
    movable: bool,
    state: Mutex<WaiterState>,
}

enum WaiterState {
    Waiting(Option<Waker>),
    /// The bytes are reserved for the waiter.
    Granted,
    /// The account is now unavailable. The caller should try another partition.
    TryElsewhere,
    Closed,
    /// The result was taken, or the future was dropped.
    Gone,
}

impl BufferPool {
    /// Creates a pool of `total` bytes. The queues of unavailable partitions may together use at
    /// most `share` bytes.
    pub fn new(total: usize, share: usize) -> Self {
        let state = PoolState {
            free: i64::try_from(total).unwrap_or(i64::MAX),
            waiters: BTreeMap::new(),
            parked: BTreeMap::new(),
            last_ticket: Ticket(0),
            accounts: Vec::new(),
            accounts_in_use: 0,
            unavailable_bytes: 0,
            spare: SpareBuffers::default(),
            closed: false,
        };
        Self { total, share, waiting: AtomicUsize::new(0), state: Mutex::new(state) }
    }

    /// The maximum for all unavailable accounts together, in bytes.
    pub fn share(&self) -> usize {
        self.share
    }

    /// buffer.memory, in bytes.
    pub fn total(&self) -> usize {
        self.total
    }

    /// The unreserved bytes. Equal to [`total`](Self::total) if nothing is queued or in flight.
    pub fn free(&self) -> usize {
        usize::try_from(self.state.lock().free).unwrap_or(0)
    }

    /// The size of the unused buffers in bytes. They are not reserved memory.
    pub fn spare(&self) -> usize {
        self.state.lock().spare.bytes()
    }

    pub(super) fn waiter_count(&self) -> usize {
        let state = self.state.lock();
        state.waiters.len() + state.parked.len()
    }

    /// Whether a caller waits for memory. The Sender then sends all batches immediately (behaviour
    /// accumulator_22).
    pub fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Whether a new caller for this account would get memory before all that wait.
    pub(super) fn is_first_in_line(&self, account: QueueId) -> bool {
        self.state.lock().is_first_in_line(account)
    }

    /// Reserves `bytes` if they are free, no caller waits, and the account does not exceed the
    /// share of unavailable accounts.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize, account: QueueId) -> Option<Reservation> {
        self.take(bytes, account).then(|| Reservation { pool: Arc::clone(self), bytes, account })
    }

    /// Reserves memory for a batch whose first record needs `needed` bytes, under the conditions of
    /// [`try_reserve`](Self::try_reserve).
    ///
    /// If possible it reserves the `expected` size of the full batch, which avoids copying the
    /// buffer when it grows. But it limits this, because other batches need the memory too. If the
    /// leader does not respond, it reserves only `needed`.
    pub(crate) fn try_reserve_batch(
        self: &Arc<Self>,
        needed: usize,
        expected: usize,
        account: QueueId,
    ) -> Option<Reservation> {
        let needed = self.charge_for(needed);
        let expected = self.charge_for(expected);

        let mut state = self.state.lock();
        let held = 0;
        let bytes = needed.max(state.room_ahead(expected, held, account, self.total));
        let taken = state.take(bytes, account, self.share);
        drop(state);
        taken.then(|| Reservation { pool: Arc::clone(self), bytes, account })
    }

    /// Limits the buffer size that a new batch waits for. The batch would like to start with
    /// `wanted` bytes, although its first record needs fewer.
    ///
    /// Free memory stays unused during that wait, so the limit is small: with a buffer.memory of
    /// 32 MiB and six partitions, it is 512 KiB.
    ///
    /// Only the first waiter gets such a buffer, and the later ones wait for the size of their own
    /// record, which they add to an open batch. If each of them were granted 512 KiB, a response
    /// would wake only a few, and these would wake the next few by returning their grants. On a
    /// busy runtime, such a chain is slower than the records arrive.
    pub(crate) fn limit_wanted(&self, wanted: usize, account: QueueId) -> usize {
        let state = self.state.lock();
        let most = self.total / AHEAD_PART / state.accounts_in_use.max(1);
        // Round the limit down to a power of two, because reservations are rounded up to one.
        let most = most.checked_ilog2().map_or(0, |exponent| 1 << exponent);

        if state.is_unavailable(account) || !state.is_first_in_line(account) {
            return 0;
        }
        wanted.min(most)
    }

    /// The number of bytes to reserve for a batch of `bytes`. Buffers have standard sizes, so that
    /// other batches can reuse them.
    pub(crate) fn charge_for(&self, bytes: usize) -> usize {
        charge_for(bytes).min(self.total.max(bytes))
    }

    /// Reserves `bytes` even if they are not free. For records that are already in the producer and
    /// are repacked, because their batch is split or its format changes.
    pub(crate) fn force(self: &Arc<Self>, bytes: usize, account: QueueId) -> Reservation {
        self.state.lock().charge(bytes, account);
        Reservation { pool: Arc::clone(self), bytes, account }
    }

    /// Waits for `bytes`, which must not exceed [`total`](Self::total), after all earlier waiters.
    /// Waiters of unavailable accounts have a queue of their own. If the account becomes
    /// unavailable during the wait and the record is `movable`, the result is a reservation of 0
    /// bytes: the caller should try another partition.
    pub fn wait(self: &Arc<Self>, bytes: usize, account: QueueId, movable: bool) -> MemoryWait {
        let waiting = Mutex::new(WaiterState::Waiting(None));
        let waiter = Arc::new(Waiter { needed: bytes, account, movable, state: waiting });

        let mut state = self.state.lock();
        state.last_ticket.0 += 1;
        let ticket = state.last_ticket;

        if state.closed {
            *waiter.state.lock() = WaiterState::Closed;
        } else if !state.may_hold(bytes, account, self.share) {
            state.parked.insert(ticket, Arc::clone(&waiter));
        } else {
            state.waiters.insert(ticket, Arc::clone(&waiter));
            self.grant_to_waiters(state);
        }

        MemoryWait { pool: Arc::clone(self), waiter, ticket }
    }

    /// Sets which accounts are unavailable, each with the reason. No other account is.
    pub(crate) fn set_unavailable(&self, unavailable: &BTreeMap<QueueId, Arc<str>>) {
        let mut state = self.state.lock();

        // Create the accounts that have never used memory, so that the next loop finds them.
        for account in unavailable.keys() {
            state.account(*account);
        }

        let mut unavailable_bytes = 0;
        let mut has_recovered_account = false;
        for (id, account) in (0..).zip(&mut state.accounts) {
            let reason = unavailable.get(&QueueId(id)).map(Arc::clone);
            has_recovered_account |= account.unavailable_reason.is_some() && reason.is_none();
            account.unavailable_reason = reason;
            if account.unavailable_reason.is_some() {
                unavailable_bytes += account.bytes;
            }
        }
        state.unavailable_bytes = unavailable_bytes;

        if has_recovered_account {
            state.unpark_available();
        }
        self.grant_to_waiters(state);
    }

    /// The reason why an account is unavailable, if it is.
    pub(crate) fn unavailable_reason(&self, account: QueueId) -> Option<Arc<str>> {
        self.state.lock().accounts.get(account.index())?.unavailable_reason.clone()
    }

    /// A buffer for a batch with this reservation. It is never larger, because the reservation must
    /// match the memory in use.
    pub(crate) fn buffer(&self, charge: usize) -> Vec<u8> {
        let spare = self.state.lock().spare.take(charge);
        spare.unwrap_or_else(|| Vec::with_capacity(charge + SURPLUS))
    }

    /// Frees the unused buffers. The producer calls it if no batch has needed one for a while.
    pub(crate) fn free_spare_buffers(&self) {
        let spare = self.state.lock().spare.take_all();
        drop(spare);
    }

    /// Frees the buffers that no batch has used since the previous call.
    pub(crate) fn age_spare_buffers(&self) {
        let unused = self.state.lock().spare.take_unused();
        drop(unused);
    }

    /// Ends all current and later waits with an error.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        let waiters = std::mem::take(&mut state.waiters);
        let parked = std::mem::take(&mut state.parked);
        self.waiting.store(0, Ordering::Relaxed);

        let all = waiters.values().chain(parked.values());
        let wakers: Vec<Waker> =
            all.filter_map(|waiter| waiter.resolve(WaiterState::Closed)).collect();

        drop(state);
        wakers.into_iter().for_each(Waker::wake);
    }

    fn take(&self, bytes: usize, account: QueueId) -> bool {
        self.state.lock().take(bytes, account, self.share)
    }

    fn give_back(&self, bytes: usize, account: QueueId, buffer: Option<Vec<u8>>) {
        let mut state = self.state.lock();
        state.discharge(bytes, account);

        // The buffers that the pool does not keep are freed last, after the lock is released.
        let surplus = buffer.map(|buffer| state.spare.put(buffer, self.total / SPARE_SHARE));
        self.grant_to_waiters(state);
        drop(surplus);
    }

    /// Assigns free memory to the next waiters. Wakes them after releasing the lock.
    fn grant_to_waiters(&self, mut state: MutexGuard<'_, PoolState>) {
        if state.waiters.is_empty() && state.parked.is_empty() {
            return;
        }

        let mut wakers = Vec::new();

        // The free memory may suffice for several waiters.
        while let Some(front) = state.next_waiter(self.share) {
            work::count(1);
            let needed = front.needed;
            let account = front.account;

            // A waiter that would exceed the share of unavailable accounts must not block the
            // others.
            if !state.may_hold(needed, account, self.share) {
                let Some((ticket, front)) = state.waiters.pop_first() else {
                    bug!("the next waiter is not in the queue");
                    break;
                };
                if front.movable {
                    wakers.extend(front.resolve(WaiterState::TryElsewhere));
                } else {
                    state.parked.insert(ticket, front);
                }
                continue;
            }

            if state.free < as_i64(needed) {
                break;
            }

            state.charge(needed, account);
            // Resolve the waiter under the pool's lock, so that a future that is dropped at the
            // same time sees the memory and returns it.
            if let Some((_, granted)) = state.waiters.pop_first() {
                wakers.extend(granted.resolve(WaiterState::Granted));
            }
        }

        self.waiting.store(state.waiters.len(), Ordering::Relaxed);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl PoolState {
    fn account(&mut self, id: QueueId) -> &mut Account {
        let place = id.index();
        if self.accounts.len() <= place {
            self.accounts.resize_with(place + 1, Account::default);
        }
        &mut self.accounts[place]
    }

    fn is_unavailable(&self, account: QueueId) -> bool {
        self.accounts
            .get(account.index())
            .is_some_and(|account| account.unavailable_reason.is_some())
    }

    /// The number of bytes to reserve for a batch that will need `expected` and has `held` already.
    fn room_ahead(&self, expected: usize, held: usize, account: QueueId, total: usize) -> usize {
        if self.is_unavailable(account) {
            return 0;
        }

        let most = total / AHEAD_PART / self.accounts_in_use.max(1);

        // Halve the size until it is within the limit for one batch, and that much memory is free.
        let mut charge = expected;
        while charge > held && (charge > most || self.free < as_i64(charge - held)) {
            charge /= 2;
        }
        charge
    }

    /// Parked waiters come first only among the unavailable accounts.
    fn is_first_in_line(&self, account: QueueId) -> bool {
        self.waiters.is_empty() && (self.parked.is_empty() || !self.is_unavailable(account))
    }

    /// Reserves `bytes` if they are free, no caller waits, and the account does not exceed the
    /// share of unavailable accounts.
    fn take(&mut self, bytes: usize, account: QueueId, share: usize) -> bool {
        let can_take = self.is_first_in_line(account)
            && self.free >= as_i64(bytes)
            && self.may_hold(bytes, account, share);

        if can_take {
            self.charge(bytes, account);
        }
        can_take
    }

    /// Whether the account may take these bytes without exceeding the share of the unavailable
    /// accounts. While those accounts use no memory at all, one record always fits, even if it is
    /// larger than the share.
    fn may_hold(&self, bytes: usize, account: QueueId, share: usize) -> bool {
        !self.is_unavailable(account)
            || self.unavailable_bytes == 0
            || self.unavailable_bytes + bytes <= share
    }

    fn charge(&mut self, bytes: usize, account: QueueId) {
        self.free -= as_i64(bytes);

        let held = &mut self.account(account).bytes;
        let starts_using_memory = *held == 0 && bytes > 0;
        *held += bytes;
        self.accounts_in_use += usize::from(starts_using_memory);

        if self.is_unavailable(account) {
            self.unavailable_bytes += bytes;
        }
    }

    fn discharge(&mut self, bytes: usize, account: QueueId) {
        self.free += as_i64(bytes);

        let held = &mut self.account(account).bytes;
        if *held < bytes {
            bug!("{account:?} returns {bytes} bytes, but has only {held}");
        }

        let stops_using_memory = *held > 0 && *held <= bytes;
        *held = held.saturating_sub(bytes);
        self.accounts_in_use -= usize::from(stops_using_memory);

        if self.is_unavailable(account) {
            self.unavailable_bytes = self.unavailable_bytes.saturating_sub(bytes);
        }
    }

    /// Moves the waiters whose accounts are no longer unavailable to the normal queue.
    fn unpark_available(&mut self) {
        let mut parked = std::mem::take(&mut self.parked);
        work::count(parked.len());

        let available: Vec<_> =
            parked.extract_if(.., |_, waiter| !self.is_unavailable(waiter.account)).collect();
        self.waiters.extend(available);
        self.parked = parked;
    }

    /// The next waiter that gets memory. If the normal queue is empty, it is the first waiter of an
    /// unavailable account for which there is memory.
    fn next_waiter(&mut self, share: usize) -> Option<&Waiter> {
        if self.waiters.is_empty()
            && let Some((_, first)) = self.parked.first_key_value()
            && self.may_hold(first.needed, first.account, share)
            && self.free >= as_i64(first.needed)
        {
            self.waiters.extend(self.parked.pop_first());
        }

        self.waiters.first_key_value().map(|(_, first)| &**first)
    }
}

impl fmt::Debug for BufferPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BufferPool")
            .field("free", &self.free())
            .field("total", &self.total)
            .field("spare", &self.spare())
            .finish_non_exhaustive()
    }
}

impl Waiter {
    /// Changes the state and returns the waker. Lock order: first the pool, then the waiter.
    fn resolve(&self, to: WaiterState) -> Option<Waker> {
        match std::mem::replace(&mut *self.state.lock(), to) {
            WaiterState::Waiting(waker) => waker,
            WaiterState::Granted
            | WaiterState::TryElsewhere
            | WaiterState::Closed
            | WaiterState::Gone => None,
        }
    }
}

fn as_i64(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Reserved bytes of buffer.memory. Dropping the reservation returns them.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<BufferPool>,
    bytes: usize,
    /// The account of the partition queue.
    account: QueueId,
}

impl Reservation {
    /// The number of reserved bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The account that uses the memory.
    pub(crate) fn account(&self) -> QueueId {
        self.account
    }

    /// Moves the reservation to another account, even if that exceeds the limit of that account.
    pub(crate) fn move_to(&mut self, account: QueueId) {
        let mut state = self.pool.state.lock();
        state.discharge(self.bytes, self.account);
        state.charge(self.bytes, account);
        self.account = account;
        self.pool.grant_to_waiters(state);
    }

    /// Increases the reservation to the needs of a batch of `bytes`. Returns an unused buffer of
    /// that size, or an empty one if there is none. `None` if the memory is not free.
    pub(crate) fn grow_batch_to(&mut self, bytes: usize) -> Option<Vec<u8>> {
        let charge = self.pool.charge_for(bytes);
        let mut state = self.pool.state.lock();
        if !state.take(charge.saturating_sub(self.bytes), self.account, self.pool.share) {
            return None;
        }

        self.bytes = self.bytes.max(charge);
        Some(state.spare.take(charge).unwrap_or_default())
    }

    /// Reserves memory for the expected size of the batch, as [`BufferPool::try_reserve_batch`]
    /// does.
    pub(crate) fn expect_batch_of(&mut self, bytes: usize) {
        let expected = self.pool.charge_for(bytes);
        if expected <= self.bytes {
            return;
        }

        let mut state = self.pool.state.lock();
        let bytes = state.room_ahead(expected, self.bytes, self.account, self.pool.total);
        let more = bytes.saturating_sub(self.bytes);
        if more > 0 && state.take(more, self.account, self.pool.share) {
            self.bytes += more;
        }
    }

    /// Takes over up to `bytes` from another reservation of the same account. The pool's counts do
    /// not change, so this needs no lock and wakes no waiter.
    pub(super) fn take_from(&mut self, other: &mut Self, bytes: usize) {
        if other.account != self.account {
            bug!("memory of {:?} was offered to {:?}", other.account, self.account);
            return;
        }

        let bytes = bytes.min(other.bytes);
        other.bytes -= bytes;
        self.bytes += bytes;
    }

    /// Returns a reservation of 0 bytes for the same account.
    pub(super) fn empty_like(&self) -> Self {
        Self { pool: Arc::clone(&self.pool), bytes: 0, account: self.account }
    }

    /// Keeps what a batch of `bytes` needs, and returns the rest as a reservation of its own.
    pub(crate) fn shrink_batch_to(&mut self, bytes: usize) -> Self {
        self.split_off(self.pool.charge_for(bytes))
    }

    /// Keeps at most `bytes`, and returns the rest as a reservation of its own.
    fn split_off(&mut self, bytes: usize) -> Self {
        let surplus = self.bytes.saturating_sub(bytes);
        self.bytes -= surplus;
        Self { pool: Arc::clone(&self.pool), bytes: surplus, account: self.account }
    }

    /// Keeps at most `bytes`, and gives the rest back to the pool.
    pub fn shrink_to(&mut self, bytes: usize) {
        drop(self.split_off(bytes));
    }

    /// Returns a buffer to the pool for another batch. The memory stays reserved.
    pub(crate) fn recycle(&self, buffer: Vec<u8>) {
        self.pool.give_back(0, self.account, Some(buffer));
    }

    /// Combines the reservation with its buffer. Both return to the pool together.
    pub fn hold(self, buffer: Vec<u8>) -> PooledBuffer {
        PooledBuffer { buffer, reservation: self }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.pool.give_back(self.bytes, self.account, None);
        }
    }
}

/// A buffer with its reservation. As the owner of a `Bytes`, it returns both to the pool when the
/// last clone is dropped, which is after the socket has written the bytes (behaviour field_21).
#[derive(Debug)]
pub struct PooledBuffer {
    buffer: Vec<u8>,
    reservation: Reservation,
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.reservation.bytes);
        let account = self.reservation.account;
        self.reservation.pool.give_back(bytes, account, Some(std::mem::take(&mut self.buffer)));
    }
}

/// The pool was closed before the memory was available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the producer is closed")]
pub struct PoolClosed;

/// A wait for memory. Dropping it leaves the queue and returns the memory, if it already has any.
pub struct MemoryWait {
    pool: Arc<BufferPool>,
    waiter: Arc<Waiter>,
    ticket: Ticket,
}

impl MemoryWait {
    /// The requested bytes.
    pub fn needed(&self) -> usize {
        self.waiter.needed
    }

    /// The reason why the partition's records cannot be sent, if it waits for the share of
    /// unavailable accounts.
    pub fn unavailable_reason(&self) -> Option<Arc<str>> {
        self.pool.unavailable_reason(self.waiter.account)
    }
}

impl Future for MemoryWait {
    type Output = Result<Reservation, PoolClosed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut state = self.waiter.state.lock();
        match &mut *state {
            WaiterState::Waiting(waker) => {
                *waker = Some(cx.waker().clone());
                Poll::Pending
            }
            WaiterState::Granted => {
                *state = WaiterState::Gone;
                let Waiter { needed, account, .. } = *self.waiter;
                Poll::Ready(Ok(Reservation {
                    pool: Arc::clone(&self.pool),
                    bytes: needed,
                    account,
                }))
            }
            WaiterState::TryElsewhere => {
                *state = WaiterState::Gone;
                let pool = Arc::clone(&self.pool);
                let account = self.waiter.account;
                Poll::Ready(Ok(Reservation { pool, bytes: 0, account }))
            }
            WaiterState::Closed | WaiterState::Gone => Poll::Ready(Err(PoolClosed)),
        }
    }
}

impl Drop for MemoryWait {
    fn drop(&mut self) {
        if let WaiterState::Gone | WaiterState::TryElsewhere | WaiterState::Closed =
            *self.waiter.state.lock()
        {
            return;
        }

        let mut state = self.pool.state.lock();
        // Read the state again under the pool's lock, because memory may have been granted since.
        let previous = std::mem::replace(&mut *self.waiter.state.lock(), WaiterState::Gone);
        match previous {
            WaiterState::Waiting(_) => {
                state.waiters.remove(&self.ticket);
                state.parked.remove(&self.ticket);
            }
            WaiterState::Granted => state.discharge(self.waiter.needed, self.waiter.account),
            WaiterState::TryElsewhere | WaiterState::Closed | WaiterState::Gone => {}
        }

        self.pool.waiting.store(state.waiters.len(), Ordering::Relaxed);
        // The next waiter may need less memory, so try to serve it now.
        self.pool.grant_to_waiters(state);
    }
}

impl fmt::Debug for MemoryWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryWait").field("needed", &self.waiter.needed).finish_non_exhaustive()
    }
}

/// Identifies a partition's queue within a producer, and its account in the [`BufferPool`].
///
/// A new queue gets the id of a freed one, or else the next number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueId(pub u32);

impl QueueId {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}

/// The minimum reservation of a batch.
const CHARGE_MIN: usize = 1 << 10;
/// Up to this size reservations are powers of two. For larger records that would waste too much
/// memory.
const POWERS_UP_TO: usize = 1 << 20;

/// The extra capacity of a buffer, because appending may need a few bytes at the end.
const SURPLUS: usize = 64;

/// The number of bytes to reserve for a batch of `bytes`. There are only a few sizes, so that other
/// batches can reuse the buffer.
fn charge_for(bytes: usize) -> usize {
    match bytes {
        ..=POWERS_UP_TO => bytes.next_power_of_two().max(CHARGE_MIN),
        _ => bytes.next_multiple_of(POWERS_UP_TO),
    }
}

/// The unused buffers, grouped by size.
#[derive(Debug, Default)]
struct SpareBuffers {
    by_charge: BTreeMap<usize, SizeClass>,
    /// The total capacity of the buffers.
    bytes: usize,
    /// The number of calls of `take`.
    take_count: u64,
}

#[derive(Debug, Default)]
struct SizeClass {
    /// A stack, so that a steady load keeps reusing the same few buffers, and the others stay at
    /// the bottom.
    buffers: Vec<Vec<u8>>,
    /// How many buffers at the bottom have not left the stack since the last `take_unused`.
    unused: usize,
    /// The value of `take_count` when a batch last needed this size.
    wanted_at: u64,
}

impl SizeClass {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let buffer = self.buffers.pop()?;
        self.unused = self.unused.min(self.buffers.len());
        Some(buffer)
    }
}

impl SpareBuffers {
    /// A buffer of this size, if there is one.
    fn take(&mut self, charge: usize) -> Option<Vec<u8>> {
        self.take_count += 1;
        let of_size = self.by_charge.get_mut(&charge)?;
        of_size.wanted_at = self.take_count;
        let buffer = of_size.pop()?;
        self.bytes -= buffer.capacity();
        Some(buffer)
    }

    /// Keeps a buffer if it has a standard size. Returns the buffers that exceed `limit` bytes,
    /// starting with the size that was not needed for the longest time. The caller should free them
    /// without holding a lock.
    fn put(&mut self, buffer: Vec<u8>, limit: usize) -> Vec<Vec<u8>> {
        let capacity = buffer.capacity();
        let charge = charge_for(capacity.saturating_sub(SURPLUS));
        if capacity < charge || capacity > limit {
            return vec![buffer];
        }

        self.bytes += capacity;
        self.by_charge.entry(charge).or_default().buffers.push(buffer);

        let mut surplus = Vec::new();
        while self.bytes > limit {
            let filled = self.by_charge.values_mut().filter(|of_size| !of_size.buffers.is_empty());
            let oldest = filled.min_by_key(|of_size| of_size.wanted_at);
            let Some(buffer) = oldest.and_then(SizeClass::pop) else {
                bug!("{} spare bytes are in no buffer", self.bytes);
                break;
            };
            self.bytes -= buffer.capacity();
            surplus.push(buffer);
        }

        surplus
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes the buffers that were not used since the previous call. The caller should free them
    /// without holding a lock.
    fn take_unused(&mut self) -> Vec<Vec<u8>> {
        let mut unused = Vec::new();
        for of_size in self.by_charge.values_mut() {
            unused.extend(of_size.buffers.drain(..of_size.unused));
            of_size.unused = of_size.buffers.len();
        }
        self.bytes -= unused.iter().map(Vec::capacity).sum::<usize>();
        unused
    }

    /// Removes all buffers. The caller should free them without holding a lock.
    fn take_all(&mut self) -> Vec<Vec<u8>> {
        self.bytes = 0;
        std::mem::take(&mut self.by_charge)
            .into_values()
            .flat_map(|of_size| of_size.buffers)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pool of 1,000 bytes. The leader of partition 0 does not respond, so partition 0 may use
    /// only 400.
    fn unavailable() -> Arc<BufferPool> {
        let pool = Arc::new(BufferPool::new(1_000, 400));
        pool.set_unavailable(&[(QueueId(0), "broker 1 does not answer".into())].into());
        pool
    }

    fn poll(wait: &mut MemoryWait) -> Poll<Result<Reservation, PoolClosed>> {
        Pin::new(wait).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn accumulator_28_released_memory_wakes_all_waiters_it_fits() {
        let pool = unavailable();
        let large = pool.try_reserve(400, QueueId(0)).expect("the share");
        let mut waits: Vec<_> = (0..5).map(|_| pool.wait(100, QueueId(0), false)).collect();
        assert!(waits.iter_mut().all(|wait| poll(wait).is_pending()), "the share is used up");
        drop(large);
        let got: Vec<_> = waits.iter_mut().map(poll).collect();
        assert!(
            got[..4]
                .iter()
                .all(|wait| matches!(wait, Poll::Ready(Ok(memory)) if memory.bytes() == 100))
        );
        assert!(got[4].is_pending(), "no more than the share");
        drop(got);
        assert!(matches!(poll(&mut waits[4]), Poll::Ready(Ok(_))));
        assert_eq!(pool.free(), pool.total());
    }

    #[test]
    fn accumulator_86_work_for_a_cancelled_wait_or_a_release_does_not_grow_with_the_waiters() {
        const WAITERS: usize = 10_000;
        let pool = unavailable();
        let held = [(400, QueueId(0)), (500, QueueId(1))].map(|(n, id)| pool.try_reserve(n, id));
        let mut waits: Vec<_> =
            (0..WAITERS).map(|n| pool.wait(200, QueueId(n as u32 % 2), false)).collect();

        let checked_before = work::checked_items();
        for round in 0..WAITERS {
            drop(waits.swap_remove(round * 7_919 % waits.len()));
            pool.give_back(0, QueueId(1), None);
            pool.set_unavailable(&[(QueueId(0), "broker 1 does not answer".into())].into());
        }
        assert!(work::checked_items() - checked_before <= 3 * WAITERS as u64);

        drop(held);
        assert_eq!((pool.waiter_count(), pool.free()), (0, pool.total()));
    }

    #[test]
    fn batch_reserves_its_expected_size_up_to_a_limit() {
        let pool = Arc::new(BufferPool::new(1 << 20, 0));
        let reserve = || pool.try_reserve_batch(100, 60_000, QueueId(0));
        let bytes = |memory: &Option<Reservation>| memory.as_ref().map(Reservation::bytes);
        let first = reserve();
        assert_eq!(bytes(&first), Some(64 << 10));
        let others: Vec<_> = (1..4).map(|account| pool.try_reserve(1, QueueId(account))).collect();
        assert_eq!(bytes(&reserve()), Some(32 << 10), "an eighth of a quarter");
        let rest = pool.try_reserve(pool.free() - 2_100, QueueId(1));
        assert_eq!(bytes(&reserve()), Some(2 << 10), "as much as is free");
        let wait = pool.wait(1 << 20, QueueId(0), false);
        assert_eq!(bytes(&reserve()), None, "no batch overtakes a waiter");
        drop((first, others, rest, wait));
        assert_eq!(pool.state.lock().accounts_in_use, 0);
    }

    #[test]
    fn batch_for_a_silent_broker_reserves_no_expected_size() {
        let pool = Arc::new(BufferPool::new(40 << 10, 40 << 10));
        pool.set_unavailable(&[(QueueId(7), "broker 1".into())].into());
        let memory = pool.try_reserve_batch(100, 30_000, QueueId(7)).expect("free");
        assert_eq!(memory.bytes(), 1 << 10);
    }

    fn buffer(charge: usize) -> Vec<u8> {
        Vec::with_capacity(charge + 32)
    }

    #[test]
    fn charges_are_powers_of_two_up_to_a_mebibyte() {
        let charges = [0, 1_024, 1_025, 600_000, 1 << 20, (1 << 20) + 1, 5_000_000].map(charge_for);
        assert_eq!(charges, [1_024, 1_024, 2_048, 1 << 20, 1 << 20, 2 << 20, 5 << 20]);
    }

    #[test]
    fn buffer_is_found_by_its_charge() {
        let mut spare = SpareBuffers::default();
        assert!(spare.put(buffer(4_096), 1 << 20).is_empty());
        assert_eq!(spare.take(2_048), None);
        assert_eq!(spare.take(4_096).map(|buffer| buffer.capacity()), Some(4_128));
        assert_eq!((spare.take(4_096), spare.bytes), (None, 0));
    }

    #[test]
    fn buffer_of_another_size_is_dropped() {
        let mut spare = SpareBuffers::default();
        assert_eq!(spare.put(Vec::with_capacity(3_000), 1 << 20).len(), 1);
        assert_eq!(spare.put(buffer(1 << 20), 1 << 20).len(), 1, "it is more than all may have");
        assert_eq!(spare.bytes, 0);
    }

    #[test]
    fn buffers_of_unused_sizes_are_dropped_first() {
        let mut spare = SpareBuffers::default();
        let limit = 10_000;
        for charge in [4_096, 4_096, 1_024] {
            assert!(spare.put(buffer(charge), limit).is_empty());
        }
        spare.take(1_024);
        for _ in 0..4 {
            spare.put(buffer(1_024), limit);
        }
        assert!(spare.bytes <= limit);
        assert_eq!(spare.by_charge[&1_024].buffers.len(), 4);
        assert_eq!(spare.by_charge[&4_096].buffers.len(), 1);
    }
}
