//! Windows.

use std::future::pending;
use std::os::windows::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{fs, io};

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

/// Windows has no console event that makes every program shut down cleanly. For example, Java only prints a thread dump on Ctrl-Break.
pub(crate) const HAS_SIGTERM: bool = false;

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

/// Returns a command that runs a script in the system's shell. That shell does not understand the usual quoting of arguments.
pub(crate) fn shell_command(script: &str) -> Command {
    let mut command = Command::new("cmd");
    command.raw_arg(format!("/S /C \"{script}\""));
    command
}

/// Gives a program a process group of its own. Ctrl-C then reaches only this process.
pub(crate) fn start_process_group(command: &mut Command) {
    const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
    command.creation_flags(CREATE_NEW_PROCESS_GROUP);
}

/// There is no signal that a program could handle, so this kills it.
pub(crate) fn terminate_process_group(child: &mut Child) {
    kill_process_group(child);
}

/// Kills a child with its descendants. Errors mean that they have ended.
pub(crate) fn kill_process_group(child: &mut Child) {
    // `/T` misses the children of a process that has already ended. A job object would find them.
    let mut taskkill = Command::new("taskkill");
    taskkill.args(["/T", "/F", "/PID", &child.id().to_string()]).stdout(Stdio::null()).stderr(Stdio::null());
    let _ = taskkill.status();
    let _ = child.kill();
}

/// The directory inherits the permissions of its parent.
pub(crate) fn create_private_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir(dir)
}

/// Has no effect, because Windows has no permission bits.
pub(crate) fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// Has no effect here: if this process is killed, its children and its containers go on.
#[derive(Debug)]
pub(crate) struct ExitGuard;

impl ExitGuard {
    pub(crate) fn for_process_group(_child: &Child) -> Self {
        Self
    }

    pub(crate) fn for_containers(_engine: &Command, _prefix: &str) -> Self {
        Self
    }
}
