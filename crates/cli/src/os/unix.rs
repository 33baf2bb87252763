//! Linux, macOS and the BSDs.

use std::fs::DirBuilder;
use std::future::pending;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionread};
use tokio::io::Interest;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that stop a command. Receives all that arrive after its creation.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
    /// SIGHUP: the terminal was closed. `None` if the process was started with SIGHUP ignored, for
    /// example by `nohup`.
    hang_up: Option<Signal>,
}

impl StopSignals {
    pub(crate) fn new() -> io::Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        let hang_up = if ignores_hang_up() { None } else { Some(signal(SignalKind::hangup())?) };
        Ok(Self { interrupt, terminate, hang_up })
    }

    pub(crate) async fn received(&mut self) {
        let hang_up = async {
            match &mut self.hang_up {
                Some(signal) => signal.recv().await,
                None => pending().await,
            }
        };

        let received = tokio::select! {
            received = self.interrupt.recv() => received,
            received = self.terminate.recv() => received,
            received = hang_up => received,
        };
        if received.is_none() {
            pending::<()>().await;
        }
    }
}

/// Whether SIGHUP was ignored when the process started. Always false on systems other than Linux,
/// which do not provide this.
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is signal 1, which is the lowest bit.
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 == 1)
}

/// Returns when the reader of standard output has closed its pipe. Never returns for a file, or if
/// the system does not report it.
pub(crate) async fn stdout_closed() {
    // A `Receiver` lets us wait for an error on the pipe without waking up for each write. It is
    // created unchecked, because the checked constructor would refuse the writing end of a pipe,
    // and would make it nonblocking.
    if let Ok(stdout) =
        io::stdout().as_fd().try_clone_to_owned().and_then(Receiver::from_owned_fd_unchecked)
        && stdout.ready(Interest::ERROR).await.is_ok()
    {
        return;
    }
    pending::<()>().await;
}

/// Blocks until standard output can take a small write, for at most `timeout`. Returns false if it
/// has no room yet. A closed or broken output counts as having room, so that the write reports it.
pub(crate) fn wait_for_room_in_stdout(timeout: Duration) -> bool {
    let timeout = Timespec::try_from(timeout).ok();
    let ready = poll(
        &mut [PollFd::from_borrowed_fd(io::stdout().as_fd(), PollFlags::OUT)],
        timeout.as_ref(),
    );
    !matches!(ready, Ok(0) | Err(Errno::INTR))
}

/// Returns how many bytes the reader has not yet taken from the pipe of standard output. Only Linux
/// is known to tell this to the writer. Other systems may always report 0.
pub(crate) fn unread_bytes_in_stdout() -> Option<u64> {
    ioctl_fionread(io::stdout().as_fd()).ok()
}

/// Creates a directory that only this user can access.
pub(crate) fn create_private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(dir)
}
