//! Linux, macOS and the BSDs.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{self, Pid};

/// Whether a process can ask another one to end cleanly.
pub(crate) const HAS_SIGTERM: bool = true;

/// Returns a command that runs a script in the system's shell.
pub(crate) fn shell_command(script: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]);
    command
}

/// Gives a program a process group of its own. Ctrl-C then reaches only this process.
pub(crate) fn start_process_group(command: &mut Command) {
    command.process_group(0);
}

/// Sends SIGTERM to the process group of a child.
pub(crate) fn terminate_process_group(child: &mut Child) {
    signal_group(child, process::Signal::TERM);
}

pub(crate) fn kill_process_group(child: &mut Child) {
    signal_group(child, process::Signal::KILL);
    // The child may have left its group. An error means that it has ended.
    let _ = child.kill();
}

fn signal_group(child: &Child, signal: process::Signal) {
    // An error means that the group has no more processes.
    let _ = process::kill_process_group(Pid::from_child(child), signal);
}

/// Sets the permission bits of a file or a directory.
pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Cleans up if this process ends without dropping the guard: after `kill -9`, SIGQUIT or an abort.
///
/// The guard is a shell that blocks in `read _` on a pipe from this process. When this process
/// dies, the pipe closes and the rest of the script runs. Dropping the guard kills the shell before
/// that.
#[derive(Debug)]
pub(crate) struct ExitGuard {
    /// `None` on a system without a shell.
    shell: Option<Child>,
}

impl ExitGuard {
    /// Kills the process group of a child.
    pub(crate) fn for_process_group(child: &Child) -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "read _; kill -s KILL -- \"-$0\"", &child.id().to_string()]);
        Self::spawn(shell)
    }

    /// Kills and removes the containers whose names contain `prefix`. `engine` is a command such as
    /// `docker`, with its variables.
    pub(crate) fn for_containers(engine: &Command, prefix: &str) -> Self {
        // The pause lets the engine finish a container that it is just creating.
        let script = concat!(
            r#"read _; sleep 1; ids=$("$@" ps -aq --filter "name=$0"); "#,
            r#""$@" kill $ids; "$@" rm -fv $ids"#,
        );

        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", script, prefix]).arg(engine.get_program()).args(engine.get_args());
        shell.envs(engine.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Self::spawn(shell)
    }

    /// Runs a command, with its variables and in its directory.
    pub(crate) fn for_command(command: &Command) -> Self {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", r#"read _; exec "$0" "$@""#])
            .arg(command.get_program())
            .args(command.get_args());
        shell.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        if let Some(dir) = command.get_current_dir() {
            shell.current_dir(dir);
        }
        Self::spawn(shell)
    }

    fn spawn(mut shell: Command) -> Self {
        // The shell gets its own process group, so that a signal for our group does not end it too.
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        Self { shell: shell.spawn().ok() }
    }
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        if let Some(shell) = &mut self.shell {
            // An error means that it has ended.
            let _ = shell.kill().and_then(|()| shell.wait());
        }
    }
}
