//! [`HandlerSettings`]: the settings for retries, timeouts, dead letters and drains, and the start
//! and end of a run.

use std::sync::Arc;
use std::time::Duration;

use milena_core::config::Acks;
use milena_core::consumer::processing::{CallLimits, CommitRules, FailureRules};

use super::dead_letter::{DeadLetter, DeadLetterTopic};
#[cfg(feature = "simulation")]
use super::observer::{ProcessorEvent, ProcessorObserver};
use super::readers::Readers;
use super::rules::Backoff;
use crate::consumer::group::{GroupControl, Partitions};
use crate::error::{Error, Result};

const RETRY: Backoff = Backoff::exponential(Duration::from_millis(100));
const DEAD_LETTERS_IN_A_ROW: u32 = 100;
/// The default drain timeout. Together with the next two timeouts, it fits into the 30 s that
/// Kubernetes allows for a shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The drain may take a third of the rebalance timeout, and its commit a sixth. A member may need
/// the remaining half to notice the rebalance.
const DRAIN_SHARE: u32 = 3;
const COMMIT_SHARE: u32 = 6;

#[derive(Debug)]
pub(super) struct HandlerSettings {
    pub(super) retry: Backoff,
    pub(super) handler_timeout: Option<Duration>,
    pub(super) dead_letters: Option<DeadLetterTopic>,
    pub(super) max_dead_letters_in_a_row: Option<u32>,
    pub(super) drain_timeout: Option<Duration>,
    #[cfg(feature = "simulation")]
    pub(super) observer: ProcessorObserver,
}

impl HandlerSettings {
    pub(super) fn new() -> Self {
        Self {
            retry: RETRY,
            handler_timeout: None,
            dead_letters: None,
            max_dead_letters_in_a_row: Some(DEAD_LETTERS_IN_A_ROW),
            drain_timeout: None,
            #[cfg(feature = "simulation")]
            observer: ProcessorObserver::default(),
        }
    }

    /// Checks these settings, and that none of the named `limits` is 0. Returns the times that
    /// follow from them.
    pub(super) fn check(
        &self,
        control: &GroupControl,
        limits: &[(&str, usize)],
    ) -> Result<CommitRules> {
        control.clock.process.check()?;
        let config = control.handle.config();

        let own = [
            ("attempts", self.retry.attempts == 0),
            ("handler_timeout", self.handler_timeout == Some(Duration::ZERO)),
            ("max_dead_letters_in_a_row", self.max_dead_letters_in_a_row == Some(0)),
        ];
        let mut zeros = limits.iter().map(|(name, limit)| (*name, *limit == 0)).chain(own);
        if let Some((name, _)) = zeros.find(|(_, is_zero)| *is_zero) {
            return Err(Error::config(format!("`{name}` of a processor must be more than 0")));
        }

        let drain_max = config.max_poll_interval / DRAIN_SHARE;
        let drain_timeout = self.drain_timeout.unwrap_or(DRAIN_TIMEOUT.min(drain_max));
        if drain_timeout > drain_max {
            return Err(Error::config(format!(
                "`drain_timeout` is {drain_timeout:?}, but can be at most a third of \
                 `max.poll.interval.ms` ({drain_max:?}): lower it, or raise that setting"
            )));
        }

        if let Some(topic) = &self.dead_letters
            && topic.producer.shared.config().acks == Acks::None
        {
            return Err(Error::config(
                "dead letters need an acknowledgement: use a producer with `acks=all`",
            ));
        }

        Ok(CommitRules {
            drain_timeout,
            commit_timeout: COMMIT_TIMEOUT,
            revoked_commit_timeout: COMMIT_TIMEOUT.min(config.max_poll_interval / COMMIT_SHARE),
            // With auto-commit, the consumer commits the stored positions itself.
            commit_interval: (!config.auto_commit).then_some(config.auto_commit_interval),
        })
    }

    pub(super) fn failure_rules(&self) -> FailureRules {
        FailureRules {
            backoff: self.retry.pauses(),
            attempts: self.retry.attempts,
            dead_letter_topic: self.dead_letters.as_ref().map(|topic| Arc::clone(&topic.name)),
            max_dead_letters_in_a_row: self.max_dead_letters_in_a_row,
        }
    }

    pub(super) fn call_limits(&self, control: &GroupControl) -> CallLimits {
        let max_poll_interval = control.handle.config().max_poll_interval;
        CallLimits { handler_timeout: self.handler_timeout, max_poll_interval }
    }

    /// Begins the run. The consumer joins its group only after the dead-letter topic is checked. An
    /// instance that cannot write its dead letters then never becomes ready, so a rolling
    /// deployment stops before it has replaced the working instances.
    pub(super) fn readers<'a>(&'a self, partitions: &'a mut Partitions) -> Readers<'a> {
        let limits = self.call_limits(&partitions.control());
        let start_check = async {
            match &self.dead_letters {
                Some(topic) => topic.check().await,
                None => Ok(()),
            }
        };

        #[cfg_attr(
            not(feature = "simulation"),
            expect(unused_mut, reason = "only a simulation changes it")
        )]
        let mut readers = Readers::new(partitions, limits, start_check);
        #[cfg(feature = "simulation")]
        {
            readers.observer = self.observer.clone();
        }
        readers
    }

    /// Writes a dead letter, and waits for its acknowledgement.
    pub(super) async fn write_dead_letter(
        &self,
        letter: &DeadLetter,
        group_id: &str,
    ) -> Result<()> {
        let Some(topic) = &self.dead_letters else {
            return Err(Error::config("no dead-letter topic is set"));
        };
        // Boxed, so that the future of each handler stays small.
        let written = Box::pin(topic.write(letter, group_id)).await;
        #[cfg(feature = "simulation")]
        self.observer.report(ProcessorEvent::Written(&letter.record, written.is_ok()));
        written
    }
}

/// Shows the result of a run to the probes, and closes the consumer. The run has waited for its
/// last commits, and has their result. So the close does not repeat them for auto-commit, which
/// would keep the successor waiting if commits are slow.
pub(super) async fn close(partitions: Partitions, result: &Result<()>) {
    let reason = match result {
        Ok(()) => "the run has ended".to_owned(),
        Err(error) => format!("the run has failed: {error}"),
    };
    let control = partitions.control();
    control.handle.processor_watch().end_run(reason, control.clock.now());

    partitions.close_without_commit(CLOSE_TIMEOUT).await;
}
