//! [`InputEnd`]: distinguishes the real end of the input from one that a signal has caused.

use std::io;
use std::time::Duration;

use tokio::time::sleep;

use crate::input::Source;
use crate::os::StopSignals;
use crate::signals::Stop;

/// How long after the end of a pipe a signal may arrive. A shell or a service manager sends it to
/// one process after the other.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(250);
/// The shortest sleep. The runtime delivers the signals that the process has received while it
/// waits for timers.
const TIMER_TICK: Duration = Duration::from_millis(1);

/// Ctrl-C also kills the writer of a pipe, possibly in the middle of a line. This process can see
/// the end of the pipe before it receives the signal itself.
pub(super) struct InputEnd {
    /// [`Stop`] gets its signals from another task, which can be late on a busy machine.
    signals: StopSignals,
    is_file: bool,
}

impl InputEnd {
    /// Call this before [`Stop::listen`], so that it misses no signal.
    pub(super) fn listen(source: &Source) -> io::Result<Self> {
        Ok(Self { signals: StopSignals::new()?, is_file: source.size().is_some() })
    }

    /// Returns whether a signal came with the end of the input. Waits for a late one only if a
    /// record or a commit depends on the response.
    pub(super) async fn wait_for_signal(mut self, stop: &Stop, decides_a_write: bool) -> bool {
        let delay = if decides_a_write && !self.is_file { SIGNAL_DELAY_MAX } else { TIMER_TICK };
        let quiet = async {
            sleep(delay).await;
            // A process that was frozen can see the first timer before a signal that came
            // meanwhile.
            sleep(TIMER_TICK).await;
        };
        tokio::select! {
            biased;
            () = self.signals.received() => true,
            () = stop.asked(1) => true,
            () = quiet => false,
        }
    }
}
