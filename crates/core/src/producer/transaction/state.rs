//! The states of a transactional producer, and the calls that each state accepts.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::{TransactionError, TransactionFailure, TransactionOffsets};
use crate::producer::ProducerIdentity;
use crate::time::Instant;

/// Kafka: `TransactionManager.State`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum TransactionPhase {
    #[default]
    Uninitialized,
    Initializing {
        keeps_prepared: bool,
    },
    Ready,
    InTransaction,
    Preparing,
    Prepared(ProducerIdentity),
    Committing,
    Aborting,
    AbortableError(TransactionFailure),
    FatalError(TransactionFailure),
}

impl TransactionPhase {
    fn name(&self) -> &'static str {
        match self {
            Self::Uninitialized => "Uninitialized",
            Self::Initializing { .. } => "Initializing",
            Self::Ready => "Ready",
            Self::InTransaction => "InTransaction",
            Self::Preparing => "Preparing",
            Self::Prepared(_) => "Prepared",
            Self::Committing => "Committing",
            Self::Aborting => "Aborting",
            Self::AbortableError(_) => "AbortableError",
            Self::FatalError(_) => "FatalError",
        }
    }

    fn error(&self) -> Option<TransactionError> {
        match self {
            Self::AbortableError(failure) => Some(TransactionError::Abortable(failure.clone())),
            Self::FatalError(failure) => Some(TransactionError::Fatal(failure.clone())),
            _ => None,
        }
    }

    /// The error of a call that this state does not accept.
    pub(super) fn refusal(&self, call: &'static str) -> TransactionError {
        self.error().unwrap_or(TransactionError::WrongState { call, state: self.name() })
    }
}

/// A call that waits for the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionCall {
    Init { keeps_prepared: bool },
    SendOffsets,
    Prepare,
    Commit,
    Abort,
}

impl TransactionCall {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Init { .. } => "initialize transactions",
            Self::SendOffsets => "send offsets",
            Self::Prepare => "prepare the transaction",
            Self::Commit => "commit the transaction",
            Self::Abort => "abort the transaction",
        }
    }
}

/// A call whose result the application has not received yet.
#[derive(Debug)]
pub(super) struct UnfinishedCall {
    pub(super) call: TransactionCall,
    /// The end of max.block.ms. None until the driver has seen the call.
    pub(super) deadline: Option<Instant>,
    /// An error that ends the application's wait, but not the driver's work.
    pub(super) interruption: Option<TransactionError>,
    result: Option<Result<(), TransactionError>>,
}

/// How a transaction has ended, in relation to `timeout`, its transaction.timeout.ms. Like the
/// coordinator, the client counts from the transaction's first request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TransactionEnd {
    Committed {
        duration: Duration,
        timeout: Duration,
    },
    /// It was aborted, and has lasted longer than its timeout.
    TimedOut {
        timeout: Duration,
    },
}

/// The state that the application and the driver share.
#[derive(Debug, Default)]
pub(super) struct TransactionCalls {
    pub(super) phase: TransactionPhase,
    pub(super) unfinished: Option<UnfinishedCall>,
    /// The offsets that the group's coordinator has not accepted yet, in order.
    pub(super) offsets: VecDeque<Arc<TransactionOffsets>>,
    /// Whether the driver aborts the transaction by itself if the commit in progress fails.
    is_abandoned: bool,
    /// Why the commit has failed that the driver is aborting by itself. The application gets this
    /// error after the abort.
    pub(super) unreported: Option<TransactionFailure>,
    /// The end of the last transaction that has begun. None if it is still open, has sent no
    /// request, or was aborted before its timeout.
    pub(super) last_end: Option<TransactionEnd>,
}

impl TransactionCalls {
    /// Refuses other calls while the application does not know the result of a commit or an abort
    /// (behaviour transactions_09).
    fn check_no_end_is_unfinished(&self, call: &'static str) -> Result<(), TransactionError> {
        // A timeout ends only the application's wait, while the driver keeps committing. If we
        // accepted an abort now, the application would believe that its records are gone, and send
        // them again, although the coordinator may have committed them. So it has to repeat the
        // same call until it learns the outcome.
        match self.unfinished_call() {
            Some(TransactionCall::Commit) => Err(TransactionPhase::Committing.refusal(call)),
            Some(TransactionCall::Abort) => Err(TransactionPhase::Aborting.refusal(call)),
            _ => Ok(()),
        }
    }

    pub(super) fn begin(&mut self) -> Result<(), TransactionError> {
        let call = "begin a transaction";
        self.check_no_end_is_unfinished(call)?;
        if self.phase != TransactionPhase::Ready {
            return Err(self.phase.refusal(call));
        }

        self.phase = TransactionPhase::InTransaction;
        self.unfinished = None;
        self.last_end = None;
        Ok(())
    }

    /// Starts a call, or continues the same call after a timeout.
    pub(super) fn start(&mut self, call: TransactionCall) -> Result<(), TransactionError> {
        use TransactionCall as Call;
        use TransactionPhase as Phase;

        if self.unfinished_call() == Some(call) && call != Call::SendOffsets {
            self.resume();
            return Ok(());
        }

        self.check_no_end_is_unfinished(call.name())?;
        self.phase = match (call, &self.phase) {
            (Call::Init { keeps_prepared }, Phase::Uninitialized) => {
                Phase::Initializing { keeps_prepared }
            }
            (Call::SendOffsets, Phase::InTransaction) => Phase::InTransaction,
            (Call::Commit, failed @ Phase::AbortableError(_)) => failed.clone(),
            (Call::Prepare, Phase::InTransaction) => Phase::Preparing,
            (Call::Commit, Phase::InTransaction | Phase::Prepared(_)) => Phase::Committing,
            (
                Call::Abort,
                Phase::InTransaction
                | Phase::Preparing
                | Phase::Prepared(_)
                | Phase::AbortableError(_),
            ) => Phase::Aborting,
            (_, phase) => return Err(phase.refusal(call.name())),
        };

        self.is_abandoned = false;
        self.unfinished =
            Some(UnfinishedCall { call, deadline: None, interruption: None, result: None });
        Ok(())
    }

    pub(super) fn unfinished_call(&self) -> Option<TransactionCall> {
        self.unfinished.as_ref().map(|unfinished| unfinished.call)
    }

    /// Gives the unfinished call another max.block.ms. Returns false if there is none.
    pub(super) fn resume(&mut self) -> bool {
        let Some(unfinished) = &mut self.unfinished else { return false };
        unfinished.deadline = None;
        unfinished.interruption = None;
        true
    }

    /// Aborts the open transaction. If a commit is in progress, the abort begins only if that
    /// commit fails. Returns whether the abort has begun now.
    pub(super) fn abandon(&mut self) -> bool {
        let mut failed_commit = None;
        match &self.phase {
            TransactionPhase::AbortableError(failure)
                if self.unfinished_call() == Some(TransactionCall::Commit) =>
            {
                self.unreported = Some(failure.clone());
                failed_commit = self.unfinished.take();
            }
            TransactionPhase::InTransaction
            | TransactionPhase::Preparing
            | TransactionPhase::AbortableError(_) => {}
            phase => {
                self.is_abandoned = *phase == TransactionPhase::Committing;
                return false;
            }
        }

        let has_begun = self.start(TransactionCall::Abort).is_ok();

        // The application may be waiting for the commit. Its max.block.ms covers the abort too.
        if let (Some(commit), Some(abort)) = (failed_commit, &mut self.unfinished) {
            abort.deadline = commit.deadline;
            abort.interruption = commit.interruption;
        }
        has_begun
    }

    /// Takes the result of the call, if the application's wait is over.
    pub(super) fn take_result(&mut self) -> Option<Result<(), TransactionError>> {
        let Some(unfinished) = &mut self.unfinished else { return Some(Ok(())) };
        if unfinished.result.is_none() {
            return unfinished.interruption.take().map(Err);
        }

        // If this call is the abort after a failed commit, the application gets the commit's error.
        let failed_commit = self.unreported.take();
        let result = self.unfinished.take()?.result?;
        match failed_commit {
            Some(failure) if result.is_ok() => Some(Err(TransactionError::Abortable(failure))),
            _ => Some(result),
        }
    }

    /// Sets the result of the call, unless it has one: a later error must not hide a commit.
    pub(super) fn set_result(&mut self, result: Result<(), TransactionError>) {
        if let Some(unfinished) = &mut self.unfinished {
            unfinished.result.get_or_insert(result);
            unfinished.deadline = Some(Instant::FAR_FUTURE);
        }
    }

    /// Enters a state in which the driver has no more work for the call.
    pub(super) fn finish(&mut self, phase: TransactionPhase) {
        if !matches!(self.phase, TransactionPhase::FatalError(_)) {
            self.set_result(phase.error().map_or(Ok(()), Err));
            self.offsets.clear();
            self.phase = phase;
        }
    }

    /// Prevents the commit of the open transaction. Keeps the first cause.
    pub(super) fn fail(&mut self, failure: TransactionFailure) {
        use TransactionPhase::{AbortableError, Committing, InTransaction, Preparing};
        match self.phase {
            InTransaction | Preparing => self.finish(AbortableError(failure)),
            // Do not end the call yet: a failed commit returns only when all its records have their
            // results (behaviour transactions_05). The manager then calls `report_error`.
            Committing => {
                self.phase = AbortableError(failure);
                if self.is_abandoned {
                    self.abandon();
                }
            }
            _ => {}
        }
    }

    /// Ends the call with the error of the current state.
    pub(super) fn report_error(&mut self) {
        if let Some(error) = self.phase.error() {
            self.set_result(Err(error));
        }
    }

    /// Removes the first offsets, which the group's coordinator has accepted.
    pub(super) fn pop_offsets(&mut self) {
        self.offsets.pop_front();
        if self.offsets.is_empty() && self.phase == TransactionPhase::InTransaction {
            self.set_result(Ok(()));
        }
    }
}
