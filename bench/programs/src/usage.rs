//! Measures the CPU time and memory of processes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nix::time::{ClockId, clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;

/// The time of a monotonic clock that all processes share. Zero if the system has none.
#[must_use]
pub fn monotonic() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
}

/// The resources that this process has used so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    /// The CPU seconds (user and system).
    pub cpu_s: f64,
}

impl Usage {
    /// Measures the current values.
    #[must_use]
    pub fn now() -> Self {
        use nix::sys::resource::{UsageWho, getrusage};
        use nix::sys::time::TimeValLike as _;
        let Ok(usage) = getrusage(UsageWho::RUSAGE_SELF) else { return Self::default() };
        let micros = usage.user_time().num_microseconds() + usage.system_time().num_microseconds();
        Self { cpu_s: micros as f64 / 1e6 }
    }
}

/// Another process.
#[derive(Debug, Clone, Copy)]
pub struct Process(pub u32);

impl Process {
    /// Finds the process that runs `program` with `part` in its command line.
    ///
    /// # Errors
    /// There is no such process.
    pub fn find(program: &str, part: &Path) -> Result<Self> {
        let part = part.to_str().context("a path that is not UTF-8")?;
        for entry in std::fs::read_dir("/proc").context("reading /proc")? {
            let entry = entry?;
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
                continue;
            };
            // Ignore processes that have ended meanwhile.
            let Ok(command) = std::fs::read(entry.path().join("cmdline")) else { continue };
            let Ok(name) = std::fs::read_to_string(entry.path().join("comm")) else { continue };
            if name.trim() == program && String::from_utf8_lossy(&command).contains(part) {
                return Ok(Self(pid));
            }
        }
        anyhow::bail!("no process {program} with {part} on its command line")
    }

    /// The CPU time (user and system) of all its threads so far, including ended ones, in
    /// nanoseconds.
    ///
    /// # Errors
    /// The process has ended.
    pub fn cpu(self) -> Result<Duration> {
        let clock = clock_getcpuclockid(Pid::from_raw(i32::try_from(self.0)?))
            .context("the process is gone")?;
        Ok(clock_gettime(clock).context("the process is gone")?.into())
    }

    /// The maximum resident memory so far, in MiB.
    ///
    /// # Errors
    /// The process has ended.
    pub fn peak_resident_mb(self) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0))
            .context("the process is gone")?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .context("no field VmHWM")?;
        Ok(line.split_whitespace().next().context("no number")?.parse::<f64>()? / 1024.0)
    }
}
