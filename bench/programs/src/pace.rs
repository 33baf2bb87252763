//! Paces a program that sends at a fixed rate.

use std::os::fd::{AsFd as _, AsRawFd as _, RawFd};
use std::time::{Duration, Instant};

use anyhow::Result;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::unix::AsyncFd;

/// The schedule that the programs of all clients keep: they wake at each full millisecond, and send
/// the records of that millisecond.
///
/// Tokio's own timer cannot do that. It would often sleep for two milliseconds, so the program
/// would send half as many bursts as its peers, and would need less CPU time for that reason alone.
#[derive(Debug)]
pub struct Pacer {
    start: Instant,
    /// Records per second.
    rate: u64,
    /// It must come before `timer`, because fields are dropped in their order.
    readiness: AsyncFd<RawFd>,
    timer: TimerFd,
}

impl Pacer {
    /// Creates a pacer on the current runtime. A rate of 0 means full speed.
    ///
    /// # Errors
    /// The system has refused a timer.
    pub fn new(start: Instant, rate: u64) -> Result<Self> {
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_NONBLOCK)?;
        // SAFETY: `timer` keeps the descriptor open, and is dropped after `readiness`.
        let readiness = unsafe { AsyncFd::register(timer.as_fd().as_raw_fd()) }?;
        Ok(Self { start, rate, readiness, timer })
    }

    /// Returns how long the record with this number must still wait. `None` if it is due.
    #[inline]
    pub fn time_until(&self, number: u64) -> Option<Duration> {
        let due = Duration::from_millis((number * 1_000).checked_div(self.rate)?);
        due.checked_sub(self.start.elapsed()).filter(|time| !time.is_zero())
    }

    /// Sleeps as exactly as a thread does.
    ///
    /// # Errors
    /// The system has refused to set the timer.
    pub async fn sleep(&self, time: Duration) -> Result<()> {
        self.timer.set(Expiration::OneShot(time.into()), TimerSetTimeFlags::empty())?;
        self.readiness.readable().await?.clear_ready();
        Ok(())
    }
}
