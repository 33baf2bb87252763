//! [`InputEnd`]: distinguishes the real end of the input from one that a signal has caused.

use std::io;
use std::time::Duration;

use tokio::time::sleep;

use crate::input::Source;
use crate::os::StopSignals;
use crate::signals::Stop;

/// How long after the end of a pipe a signal may still arrive. A shell or a service manager signals
/// the processes of a pipeline one after the other.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(250);
/// The shortest sleep. Tokio notices a signal only when it polls its I/O driver, so we always sleep
/// at least this long before we conclude that there was none.
const TIMER_TICK: Duration = Duration::from_millis(1);

/// Ctrl-C also kills the writer of a pipe, possibly in the middle of a line. This process can see
/// the end of the pipe before it receives the signal itself.
pub(super) struct InputEnd {
    /// A listener of our own, because [`Stop`] learns of a signal through another task, which can
    /// be late on a busy machine.
    signals: StopSignals,
    is_file: bool,
}

impl InputEnd {
    /// Call this before [`Stop::listen`], so that this listener sees every signal that `Stop` sees.
    pub(super) fn listen(source: &Source) -> io::Result<Self> {
        Ok(Self { signals: StopSignals::new()?, is_file: source.size().is_some() })
    }

    /// Returns whether a signal came together with the end of the input.
    ///
    /// `decides_a_write` means that the result decides whether an unterminated last line is sent,
    /// or whether a transaction is committed. Only then is it worth waiting for a late signal.
    pub(super) async fn wait_for_signal(mut self, stop: &Stop, decides_a_write: bool) -> bool {
        let delay = if decides_a_write && !self.is_file { SIGNAL_DELAY_MAX } else { TIMER_TICK };
        let quiet = async {
            sleep(delay).await;
            // If the process was suspended, the first timer can fire before a signal that arrived
            // meanwhile is noticed. So sleep once more.
            sleep(TIMER_TICK).await;
        };
        tokio::select! {
            biased;
            () = self.signals.received() => true,
            () = stop.first_signal() => true,
            () = quiet => false,
        }
    }
}
