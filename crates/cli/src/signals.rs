//! Handles Ctrl-C, SIGTERM and SIGHUP: the first signal stops the command cleanly, the second one
//! stops it immediately, and the third one ends the process.

use std::future::pending;
use std::time::{Duration, Instant};
use std::{io, process};

use tokio::sync::watch;
use tokio::time::timeout;

use crate::os::StopSignals;

/// Signals within this time count as one. `timeout` sends its signal twice: to the process, and to
/// the process group.
const REPEAT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a signal that the system has delivered may take until it is counted.
const COUNT_TIMEOUT: Duration = Duration::from_millis(250);

/// Counts how often the user has asked the command to stop. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Stop {
    asked: watch::Receiver<StopRequests>,
}

#[derive(Debug, Default)]
struct StopRequests {
    signals: u32,
    /// Whether the event of [`Stop::listen_with`] has happened.
    has_event: bool,
}

impl Stop {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// The system rejects a handler.
    pub(crate) fn listen() -> io::Result<Self> {
        Self::listen_with(pending())
    }

    /// Like [`listen`](Self::listen), but the completion of `event` also acts as a first signal.
    ///
    /// The event and a real signal together still count as one. Ctrl-C also ends the reader of our
    /// output pipe, and that must not look like a second Ctrl-C.
    ///
    /// # Errors
    /// The system rejects a handler.
    pub(crate) fn listen_with(
        event: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Self> {
        let (ask, asked) = watch::channel(StopRequests::default());
        let mut stop_signals = StopSignals::new()?;

        let ask_once = ask.clone();
        tokio::spawn(async move {
            event.await;
            ask_once.send_modify(|asked| asked.has_event = true);
        });

        tokio::spawn(async move {
            let mut counted_at: Option<Instant> = None;
            let mut signals = 0;
            loop {
                stop_signals.received().await;
                if counted_at.is_some_and(|at| at.elapsed() < REPEAT_INTERVAL) {
                    continue;
                }

                counted_at = Some(Instant::now());
                signals += 1;
                ask.send_modify(|asked| asked.signals = signals);
                if signals > 2 {
                    process::exit(130);
                }
            }
        });

        Ok(Self { asked })
    }

    /// Whether the cause of a stop is a real signal, and not only the event of
    /// [`listen_with`](Self::listen_with).
    ///
    /// Ctrl-C also ends the reader of our output pipe, and the closed pipe can be noticed before
    /// the signal is counted. So if there is no signal yet, this waits briefly for one.
    pub(crate) async fn is_caused_by_signal(&self) -> bool {
        let mut asked = self.asked.clone();
        let counted = asked.wait_for(|asked| asked.signals > 0);
        matches!(timeout(COUNT_TIMEOUT, counted).await, Ok(Ok(_)))
    }

    /// Waits for the first signal, which asks for a clean stop. Cancel-safe.
    pub(crate) async fn first_signal(&self) {
        self.signal_number(1).await;
    }

    /// Waits for the second signal, which asks to stop immediately. Cancel-safe.
    pub(crate) async fn second_signal(&self) {
        self.signal_number(2).await;
    }

    /// Waits until this number of signals has arrived in total. Cancel-safe.
    pub(crate) async fn signal_number(&self, times: u32) {
        let mut asked = self.asked.clone();
        let has_arrived = |asked: &StopRequests| asked.signals.max(asked.has_event.into()) >= times;
        if asked.wait_for(has_arrived).await.is_err() {
            pending::<()>().await;
        }
    }
}
