//! The thread for the timers and tasks of all clients. So the clients work with any async runtime,
//! and without one.

use std::ffi::c_int;
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use milena::engines::Process;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};

use crate::error::{KafkaError, KafkaResult};

/// How long a dropped client may take to commit, to leave its group, or to abort its transaction.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) static CLIENTS: LazyRuntime = LazyRuntime::new("milena-rdkafka");

/// A tokio runtime on a thread that starts at its first use.
pub(crate) struct LazyRuntime {
    name: &'static str,
    running: Mutex<Option<RunningRuntime>>,
}

struct RunningRuntime {
    handle: Handle,
    /// The process that has started the thread.
    process: Process,
}

impl LazyRuntime {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, running: Mutex::new(None) }
    }

    pub(crate) fn handle(&self) -> KafkaResult<Handle> {
        let mut running = self.running.lock();
        // The child of a fork needs its own thread.
        if let Some(RunningRuntime { handle, process }) = &*running
            && !process.is_forked()
        {
            return Ok(handle.clone());
        }

        let handle = self.start().map_err(KafkaError::creation)?;
        *running = Some(RunningRuntime { handle: handle.clone(), process: Process::default() });
        Ok(handle)
    }

    fn start(&self) -> io::Result<Handle> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();

        thread::Builder::new()
            .name(self.name.to_owned())
            .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(handle)
    }
}

/// While a value of this type exists, the exit of the process waits, for at most [`CLOSE_TIMEOUT`].
///
/// An async `main` drops its consumer just before the exit. In tokio, that drop waits only briefly
/// for the close, so without this delay the last commit would be lost.
pub(crate) struct ExitDelay(());

static EXIT_DELAYS: AtomicUsize = AtomicUsize::new(0);

// SAFETY: this is the signature in the C standard, and any function is a valid argument.
#[allow(unsafe_code, reason = "the standard library has no exit hook")]
unsafe extern "C" {
    safe fn atexit(hook: extern "C" fn()) -> c_int;
}

extern "C" fn wait_before_exit() {
    let started_at = Instant::now();
    while EXIT_DELAYS.load(Ordering::Acquire) > 0 && started_at.elapsed() < CLOSE_TIMEOUT {
        thread::sleep(Duration::from_millis(1));
    }
}

impl ExitDelay {
    pub(crate) fn new() -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| _ = atexit(wait_before_exit));

        EXIT_DELAYS.fetch_add(1, Ordering::AcqRel);
        Self(())
    }
}

impl Drop for ExitDelay {
    fn drop(&mut self) {
        EXIT_DELAYS.fetch_sub(1, Ordering::AcqRel);
    }
}
