//! [`Process`]: recognizes a client that the child of a `fork` has inherited (behaviour
//! connections_61).
//!
//! The child has no driver thread, and that thread may have held any lock. So an inherited client
//! must not wait and must not lock.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::error::{Error, ErrorKind, Result};

/// The number of forks between the first process with a client and this one.
static FORKS: AtomicU32 = AtomicU32::new(0);

/// The process that has created a client. Checking it needs no system call.
#[derive(Clone, Copy, Debug)]
pub struct Process(u32);

impl Default for Process {
    /// Returns the current process.
    fn default() -> Self {
        #[cfg(unix)]
        count_forks();
        Self(FORKS.load(Ordering::Relaxed))
    }
}

impl Process {
    /// Whether the caller runs in a child of this process.
    #[inline]
    pub fn is_forked(self) -> bool {
        self.0 != FORKS.load(Ordering::Relaxed)
    }

    /// Refuses a call in a child of this process.
    ///
    /// # Errors
    /// A fatal error that names the fork.
    #[inline]
    pub fn check(self) -> Result<()> {
        if self.is_forked() { Err(fork_error()) } else { Ok(()) }
    }
}

/// The error of a client or a delivery in the child of a `fork`. If it concerns queued records, the
/// caller marks it as maybe written, because the parent may still send them.
#[cold]
pub(crate) fn fork_error() -> Error {
    let text = "the client was created before a fork, and works only in the parent process: \
        create a new client after the fork";
    Error::new(ErrorKind::Closed, text).fatal(true)
}

#[cfg(unix)]
#[allow(
    unsafe_code,
    reason = "the standard library has no fork hook, and getpid would cost a system call for each \
        record"
)]
fn count_forks() {
    type Hook = Option<extern "C" fn()>;

    // SAFETY: this is the signature in POSIX. The only hook changes an atomic, which is allowed in
    // the child of a fork.
    unsafe extern "C" {
        safe fn pthread_atfork(prepare: Hook, parent: Hook, child: Hook) -> std::ffi::c_int;
    }

    extern "C" fn count() {
        FORKS.fetch_add(1, Ordering::Relaxed);
    }

    static HOOK: std::sync::Once = std::sync::Once::new();
    // This fails only if the process is out of memory.
    HOOK.call_once(|| _ = pthread_atfork(None, None, Some(count)));
}
