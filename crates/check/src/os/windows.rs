//! Windows.

use std::io;
use std::os::windows::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Windows has no console event that makes every program shut down cleanly. For example, Java only
/// prints a thread dump on Ctrl-Break.
pub(crate) const HAS_SIGTERM: bool = false;

/// Returns a command that runs a script in the system's shell. That shell does not understand the
/// usual quoting of arguments.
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
    taskkill
        .args(["/T", "/F", "/PID", &child.id().to_string()])
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let _ = taskkill.status();
    let _ = child.kill();
}

/// Has no effect, because Windows has no permission bits.
pub(crate) fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// Has no effect here: if this process is killed, its children and its containers go on, and no
/// command runs.
#[derive(Debug)]
pub(crate) struct ExitGuard;

impl ExitGuard {
    pub(crate) fn for_process_group(_child: &Child) -> Self {
        Self
    }

    pub(crate) fn for_command(_command: &Command) -> Self {
        Self
    }

    pub(crate) fn for_containers(_engine: &Command, _prefix: &str) -> Self {
        Self
    }
}
