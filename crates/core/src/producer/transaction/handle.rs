//! [`TransactionHandle`]: the application's side of a producer's transactions.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use super::state::{TransactionCall, TransactionCalls, TransactionEnd, TransactionPhase};
use super::{TransactionError, TransactionFailure, TransactionOffsets};
use crate::producer::ProducerIdentity;
use crate::signal::Signal;
use crate::sync::{AtomicBool, AtomicWaker, Mutex, MutexGuard, Ordering};

/// Begins and ends the transactions of a producer. The application makes one call at a time, and
/// appends no record during a call that ends the transaction.
///
/// Each async call waits for at most max.block.ms. After that, or if its future is dropped, the
/// driver continues. The same call then waits for the result again. All calls fail with a
/// [`TransactionError`].
#[derive(Debug)]
pub struct TransactionHandle {
    calls: Mutex<TransactionCalls>,
    /// Whether the state is InTransaction. It is read for each record, without the lock.
    is_open: AtomicBool,
    application: AtomicWaker,
    driver: Arc<Signal>,
}

impl TransactionHandle {
    pub(in crate::producer) fn new(driver: Arc<Signal>) -> Self {
        Self {
            calls: Mutex::default(),
            is_open: AtomicBool::new(false),
            application: AtomicWaker::new(),
            driver,
        }
    }

    /// Gets a producer id, and fences earlier producers with this transactional.id. The coordinator
    /// aborts their open transaction, unless `keeps_prepared` is set (KIP-939).
    pub async fn init(&self, keeps_prepared: bool) -> Result<(), TransactionError> {
        self.call(TransactionCall::Init { keeps_prepared }).await
    }

    /// Begins a transaction. It sends no request.
    pub fn begin(&self) -> Result<(), TransactionError> {
        self.update(TransactionCalls::begin)
    }

    /// Checks that a transaction is open. Call it before each append.
    #[inline]
    pub fn check_open(&self) -> Result<(), TransactionError> {
        if self.is_open.load(Ordering::Acquire) {
            Ok(())
        } else {
            Err(self.lock().phase.refusal("send a record"))
        }
    }

    /// Prevents the commit of the open transaction, for example because one of its records was not
    /// queued.
    pub fn fail(&self, failure: TransactionFailure) {
        self.update(|calls| {
            // Fail only an open transaction. In any other state, EndTxn may already be in flight.
            if calls.phase == TransactionPhase::InTransaction {
                calls.fail(failure);
            }
        });
        self.driver.notify();
    }

    /// Adds offsets to the transaction without waiting. The commit waits for them.
    pub fn add_offsets(&self, offsets: TransactionOffsets) -> Result<(), TransactionError> {
        self.update(|calls| {
            calls.start(TransactionCall::SendOffsets)?;
            if !offsets.offsets.is_empty() {
                calls.offsets.push_back(Arc::new(offsets));
            } else if calls.offsets.is_empty() {
                calls.set_result(Ok(()));
            }
            Ok(())
        })
    }

    /// Adds offsets to the transaction, and waits until the group's coordinator has accepted them.
    pub async fn send_offsets(&self, offsets: TransactionOffsets) -> Result<(), TransactionError> {
        self.add_offsets(offsets)?;
        self.wait_for_result().await
    }

    /// Waits for all records and offsets, and then commits.
    pub async fn commit(&self) -> Result<(), TransactionError> {
        self.call(TransactionCall::Commit).await
    }

    /// Like [`commit`](Self::commit), but returns an abortable error only after the abort.
    pub async fn commit_or_abort(&self) -> Result<(), TransactionError> {
        self.update(|calls| {
            // If an abandoned commit has already failed, this call only has to collect its error.
            if calls.unreported.is_some() { Ok(()) } else { calls.start(TransactionCall::Commit) }
        })?;
        self.finish_abandoned().await
    }

    /// Fails the records that were not sent, and aborts.
    pub async fn abort(&self) -> Result<(), TransactionError> {
        self.call(TransactionCall::Abort).await
    }

    /// Waits for all records and offsets, and returns the producer id and epoch that identify the
    /// transaction (KIP-939).
    pub async fn prepare(&self) -> Result<ProducerIdentity, TransactionError> {
        self.call(TransactionCall::Prepare).await?;
        match &self.lock().phase {
            TransactionPhase::Prepared(identity) => Ok(*identity),
            phase => Err(phase.refusal(TransactionCall::Prepare.name())),
        }
    }

    /// Ends the prepared transaction: commits it if its producer id and epoch equal `decided`, and
    /// aborts it otherwise. Returns whether it was committed, or `None` if there is no prepared
    /// transaction.
    pub async fn complete(
        &self,
        decided: Option<ProducerIdentity>,
    ) -> Result<Option<bool>, TransactionError> {
        let call = self.update(|calls| match calls.phase {
            TransactionPhase::Prepared(prepared) if Some(prepared) == decided => {
                Some(TransactionCall::Commit)
            }
            TransactionPhase::Prepared(_) => Some(TransactionCall::Abort),
            // Continue an earlier commit or abort whose result the application has not received.
            _ => calls
                .unfinished_call()
                .filter(|call| matches!(call, TransactionCall::Commit | TransactionCall::Abort)),
        });

        match call {
            Some(call) => self.call(call).await.map(|()| Some(call == TransactionCall::Commit)),
            None => match &self.lock().phase {
                TransactionPhase::Ready => Ok(None),
                phase => Err(phase.refusal("complete a transaction")),
            },
        }
    }

    /// Aborts the open transaction in the background. A commit in progress continues, and a
    /// prepared transaction stays.
    pub fn abandon(&self) {
        if self.update(TransactionCalls::abandon) {
            self.driver.notify();
        }
    }

    /// Waits for the end of an [abandoned](Self::abandon) transaction. If its commit has failed,
    /// returns that error once.
    pub async fn finish_abandoned(&self) -> Result<(), TransactionError> {
        self.abandon();
        if self.update(TransactionCalls::resume) { self.wait_for_result().await } else { Ok(()) }
    }

    /// Returns how the last transaction has ended, if it was committed or has timed out.
    pub(crate) fn last_end(&self) -> Option<TransactionEnd> {
        self.lock().last_end
    }

    async fn call(&self, call: TransactionCall) -> Result<(), TransactionError> {
        self.update(|calls| calls.start(call))?;
        self.wait_for_result().await
    }

    async fn wait_for_result(&self) -> Result<(), TransactionError> {
        self.driver.notify();
        poll_fn(|cx| {
            self.application.register(cx.waker());
            self.lock().take_result().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, TransactionCalls> {
        self.calls.lock()
    }

    /// Changes the state, and wakes the application.
    pub(super) fn update<T>(&self, update: impl FnOnce(&mut TransactionCalls) -> T) -> T {
        let mut calls = self.lock();
        let result = update(&mut calls);
        self.is_open.store(calls.phase == TransactionPhase::InTransaction, Ordering::Release);
        drop(calls);

        self.application.wake();
        result
    }
}
