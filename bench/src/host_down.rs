//! Simulates a dead host by dropping all packets to and from a port.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};

/// A script that drops packets until its standard input ends. It then removes the firewall rules,
/// even if this process was killed.
const GUARD: &str = r#"
trap '' INT TERM HUP
rule() { iptables -w "$1" INPUT -i lo -p tcp "$2" "$host" "$3" "$port" -j DROP; }
host=$1 port=$2
rule -I -d --dport && rule -I -s --sport && echo down
read -r word
rule -D -d --dport
rule -D -s --sport
"#;

/// Drops all packets to and from a port of the loopback device while it exists.
#[derive(Debug)]
pub struct PortDown {
    guard: Child,
    lifeline: Option<ChildStdin>,
}

impl PortDown {
    /// Checks whether this system supports it.
    ///
    /// # Errors
    /// Describes what is missing.
    pub fn check() -> Result<()> {
        ensure!(
            nix::unistd::geteuid().is_root(),
            "a dead host is simulated with iptables, which needs root"
        );
        let found = Command::new("iptables").arg("--version").output();
        ensure!(
            found.is_ok_and(|output| output.status.success()),
            "a dead host is simulated with iptables, which is not installed (Debian: apt-get \
             install iptables)"
        );
        Ok(())
    }

    /// Starts to drop packets.
    ///
    /// # Errors
    /// iptables has failed.
    pub fn new(address: SocketAddr) -> Result<Self> {
        Self::check()?;
        let mut guard = Command::new("sh")
            .args(["-c", GUARD, "guard", &address.ip().to_string(), &address.port().to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C at the terminal must not end the script, because it has to remove the rules.
            .process_group(0)
            .spawn()
            .context("starting sh")?;
        let lifeline = guard.stdin.take();
        let guard_output = guard.stdout.take().context("the guard's output")?;
        let down = Self { guard, lifeline };
        let mut line = String::new();
        BufReader::new(guard_output).read_line(&mut line).context("waiting for iptables")?;
        if line.trim() != "down" {
            bail!("iptables refused to drop packets of {address}");
        }
        Ok(down)
    }
}

impl Drop for PortDown {
    fn drop(&mut self) {
        drop(self.lifeline.take());
        // Ignore the error: nothing can be done about it.
        _ = self.guard.wait();
    }
}
