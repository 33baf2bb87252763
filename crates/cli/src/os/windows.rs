//! Windows.

use std::future::pending;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

/// The events of the console that stop a command. Receives all that arrive after its creation.
pub(crate) struct StopSignals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    /// The console was closed. Windows ends the process a few seconds later.
    close: CtrlClose,
}

impl StopSignals {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, close: ctrl_close()? })
    }

    pub(crate) async fn received(&mut self) {
        let received = tokio::select! {
            received = self.ctrl_c.recv() => received,
            received = self.ctrl_break.recv() => received,
            received = self.close.recv() => received,
        };
        if received.is_none() {
            pending::<()>().await;
        }
    }
}

/// Never returns: only a write notices a closed pipe.
pub(crate) async fn stdout_closed() {
    pending().await
}

/// Always true: only a write notices a full pipe, and it blocks.
pub(crate) fn wait_for_room_in_stdout(_: Duration) -> bool {
    true
}

/// Always `None`: the writer of a pipe cannot see how much of it is read.
pub(crate) fn unread_bytes_in_stdout() -> Option<u64> {
    None
}

/// The directory inherits the permissions of its parent.
pub(crate) fn create_private_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir(dir)
}
