//! Systems without signals.

use std::future::pending;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{fs, io};

/// The signals that stop a command. Receives Ctrl-C only during a call of `received`.
pub(crate) struct StopSignals;

impl StopSignals {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self)
    }

    pub(crate) async fn received(&mut self) {
        if tokio::signal::ctrl_c().await.is_err() {
            pending::<()>().await;
        }
    }
}

/// Never returns: only a write notices a closed pipe.
pub(crate) async fn stdout_closed() {
    pending().await
}

pub(crate) fn start_process_group(_command: &mut Command) {}

/// There is no signal that a program could handle, so this kills it.
pub(crate) fn terminate_process_group(child: &mut Child) {
    kill_process_group(child);
}

/// Kills a child with its descendants. Errors mean that they have ended.
pub(crate) fn kill_process_group(child: &mut Child) {
    let mut taskkill = Command::new("taskkill");
    taskkill.args(["/T", "/F", "/PID", &child.id().to_string()]).stdout(Stdio::null()).stderr(Stdio::null());
    let _ = taskkill.status();
    let _ = child.kill();
}

/// The directory inherits the rights of its parent.
pub(crate) fn create_private_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir(dir)
}

/// Has no effect here: if this process is killed, its children go on.
#[derive(Debug)]
pub(crate) struct ProcessGroupGuard;

impl ProcessGroupGuard {
    pub(crate) fn new(_child: &Child) -> Self {
        Self
    }
}
