//! Handles Ctrl-C, SIGTERM and SIGHUP: the first signal stops the command cleanly, the second one stops it immediately, and the third one
//! ends the process.

use std::{
    future::pending,
    io, process,
    time::{Duration, Instant},
};

use tokio::sync::watch;

use crate::os::Terminate;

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
