//! Handles Ctrl-C, SIGTERM and SIGHUP: the first signal stops the command cleanly, the second one stops it immediately, and the third one
//! ends the process.

use std::{
    future::pending,
    io, process,
    time::{Duration, Instant},
};

use tokio::sync::watch;

/// Signals within this time count as one. `timeout` sends its signal twice: to the process, and to the process group.
const REPEAT_INTERVAL: Duration = Duration::from_millis(100);

/// Counts how often the user has asked the command to stop. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Stop {
    asked: watch::Receiver<u32>,
}

impl Stop {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// The system rejects a handler.
    pub(crate) fn listen() -> io::Result<Self> {
        let (ask, asked) = watch::channel(0);
        let mut terminate = Terminate::new()?;
        // Ignore later errors of a handler.
        tokio::spawn(async move {
            let mut counted_at: Option<Instant> = None;
            loop {
                tokio::select! {
                    Ok(()) = tokio::signal::ctrl_c() => {}
                    () = terminate.received() => {}
                    else => return,
                }
                if counted_at.is_some_and(|at| at.elapsed() < REPEAT_INTERVAL) {
                    continue;
                }
                counted_at = Some(Instant::now());
                ask.send_modify(|times| *times += 1);
                if *ask.borrow() > 2 {
                    process::exit(130);
                }
            }
        });
        Ok(Self { asked })
    }

    /// Waits for this number of signals. Cancel-safe.
    pub(crate) async fn asked(&self, times: u32) {
        let mut asked = self.asked.clone();
        if asked.wait_for(|seen| *seen >= times).await.is_err() {
            pending::<()>().await;
        }
    }
}

#[cfg(unix)]
struct Terminate {
    terminate: tokio::signal::unix::Signal,
    /// SIGHUP: the terminal was closed. `None` if the process was started with SIGHUP ignored, for example by `nohup`.
    hang_up: Option<tokio::signal::unix::Signal>,
}

#[cfg(unix)]
impl Terminate {
    fn new() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let terminate = signal(SignalKind::terminate())?;
        let hang_up = if ignores_hang_up() { None } else { Some(signal(SignalKind::hangup())?) };
        Ok(Self { terminate, hang_up })
    }

    async fn received(&mut self) {
        let hang_up = async {
            match &mut self.hang_up {
                Some(signal) => signal.recv().await,
                None => pending().await,
            }
        };
        let received = tokio::select! {
            received = self.terminate.recv() => received,
            received = hang_up => received,
        };
        if received.is_none() {
            pending::<()>().await;
        }
    }
}

/// Whether SIGHUP was ignored when the process started. Always false on systems other than Linux, which do not provide this.
#[cfg(unix)]
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is signal 1, which is the lowest bit.
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
}

#[cfg(not(unix))]
struct Terminate;

#[cfg(not(unix))]
impl Terminate {
    fn new() -> io::Result<Self> {
        Ok(Self)
    }

    async fn received(&mut self) {
        pending().await
    }
}
