//! [`CallbackState`]: no commit overtakes a rebalance callback that is running, or whose failure
//! the application has not seen yet.
//!
//! A callback can outlive the poll that has started it, so the application may commit at the same
//! time. Suppose that a loop has collected the records 10 to 19 for a database, and that `revoked`
//! takes them and begins to write. The loop's timer now finds an empty batch, and commits 20. If
//! the write then fails, no member ever gets those records again. The same happens if the write has
//! already failed, because the loop learns of that only from its next poll. So while a callback
//! runs, only its own commits are sent, and after it has failed, none is sent until the application
//! has received the error.
//!
//! A refused commit fails at once. It must not wait for the callback, because its caller may hold a
//! lock that the callback needs.
//!
//! A consumer without a listener never begins a callback. Neither does the rdkafka package, because
//! librdkafka lets every thread commit during a rebalance callback. Java needs no such rule: its
//! callbacks block the only thread that may commit.

use crate::consumer::errors;
use crate::error::{Error, Result};
use crate::time::Instant;

/// Identifies one call of a callback among those of its member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CallbackId(u64);

#[derive(Clone, Copy, Debug, Default)]
enum CallbackPhase {
    /// The last callback has returned, or none has begun yet.
    #[default]
    Idle,
    Running {
        began_at: Instant,
    },
    /// The last callback was dropped or has panicked, so the result of its work is unknown. The
    /// next poll calls it again.
    Interrupted,
}

/// The progress of a member's rebalance callbacks, which run one at a time. It decides whether a
/// commit may be sent.
#[derive(Clone, Debug, Default)]
pub(super) struct CallbackState {
    phase: CallbackPhase,
    /// The callback that `phase` describes.
    last_id: CallbackId,
    /// The first error that the application has not received yet.
    unseen_error: Option<Error>,
    is_closed: bool,
}

impl CallbackState {
    pub(super) fn begin(&mut self, now: Instant) -> CallbackId {
        self.phase = CallbackPhase::Running { began_at: now };
        self.last_id.0 += 1;
        self.last_id
    }

    /// Notes that the running callback has returned.
    pub(super) fn end(&mut self, result: Result<()>) {
        self.phase = CallbackPhase::Idle;
        if let Err(error) = result {
            self.unseen_error.get_or_insert(error);
        }
    }

    /// Notes that the running callback will never return.
    pub(super) fn interrupt(&mut self) {
        self.phase = CallbackPhase::Interrupted;
    }

    /// Notes that the consumer closes. The driver makes its last auto-commit some time later.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns the error for the application, after which commits are sent again.
    ///
    /// A closed consumer keeps refusing them. The application can no longer repair the failed work,
    /// so the last auto-commit must not depend on whether the driver or the application looks at
    /// this error first.
    pub(super) fn take_error(&mut self) -> Option<Error> {
        if self.is_closed { self.unseen_error.clone() } else { self.unseen_error.take() }
    }

    /// Returns when the running callback began.
    pub(super) fn running_since(&self) -> Option<Instant> {
        match self.phase {
            CallbackPhase::Running { began_at } => Some(began_at),
            CallbackPhase::Idle | CallbackPhase::Interrupted => None,
        }
    }

    /// Checks whether a commit may take its offsets now. `caller` is the callback that commits, if
    /// it is one.
    pub(super) fn check_commit(&self, caller: Option<CallbackId>) -> Result<()> {
        // This also stops later callbacks. When `close` revokes the remaining partitions after a
        // failed write, that `revoked` finds an empty batch too, and would commit the records that
        // the failed one has dropped.
        if let Some(error) = &self.unseen_error {
            return Err(error.clone());
        }

        match self.phase {
            CallbackPhase::Idle => Ok(()),
            CallbackPhase::Running { .. } if caller == Some(self.last_id) => Ok(()),
            CallbackPhase::Running { .. } | CallbackPhase::Interrupted => {
                Err(errors::commit_during_callback())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Step {
        Begin,
        Succeed,
        Fail,
        Interrupt,
        TakeError,
        Close,
    }
    use Step::{Begin, Close, Fail, Interrupt, Succeed, TakeError};

    fn last_callback_step(history: &[Step]) -> Option<Step> {
        history.iter().copied().rfind(|step| !matches!(step, TakeError | Close))
    }

    /// Returns the index of the first failure since the application has last taken an error from
    /// the open consumer.
    fn unseen_failure(history: &[Step]) -> Option<usize> {
        let while_open = history.iter().take_while(|step| **step != Close).count();
        let seen_until =
            history[..while_open].iter().rposition(|step| *step == TakeError).unwrap_or(0);
        (seen_until..history.len()).find(|index| history[*index] == Fail)
    }

    /// Compares the commits of all callers with the rule, and continues with each step that is
    /// possible after this history.
    fn check_all_histories(state: &CallbackState, history: &[Step], callbacks: &[CallbackId]) {
        let last_step = last_callback_step(history);
        let running = callbacks.len().checked_sub(1).filter(|_| last_step == Some(Begin));
        for caller in (0..callbacks.len()).map(Some).chain([None]) {
            let is_own = caller.is_some() && caller == running;
            let result = state.check_commit(caller.map(|index| callbacks[index]));
            if let Some(index) = unseen_failure(history) {
                assert_eq!(
                    result.map_err(|error| error.to_string()),
                    Err(index.to_string()),
                    "{history:?}"
                );
            } else if matches!(last_step, Some(Begin | Interrupt)) && !is_own {
                let kind = result.map_err(|error| error.kind());
                assert_eq!(
                    kind,
                    Err(ErrorKind::RebalanceInProgress),
                    "{caller:?} after {history:?}"
                );
            } else {
                assert!(result.is_ok(), "{caller:?} after {history:?}");
            }
        }
        if history.len() == 7 {
            return;
        }
        let of_callback: &[Step] =
            if running.is_some() { &[Succeed, Fail, Interrupt] } else { &[Begin] };
        for &step in of_callback.iter().chain(&[TakeError, Close]) {
            let mut state = state.clone();
            let mut callbacks = callbacks.to_vec();
            match step {
                Begin => callbacks.push(state.begin(Instant::ORIGIN)),
                Succeed => state.end(Ok(())),
                Fail => state.end(Err(Error::other(history.len().to_string()))),
                Interrupt => state.interrupt(),
                TakeError => {
                    assert_eq!(state.take_error().is_some(), unseen_failure(history).is_some());
                }
                Close => state.close(),
            }
            check_all_histories(&state, &[history, &[step]].concat(), &callbacks);
        }
    }

    #[test]
    fn listener_02_no_commit_overtakes_a_callback_in_any_short_history() {
        check_all_histories(&CallbackState::default(), &[], &[]);
    }
}
