//! The waits of the interpreter. Each one ends with a condition, so a slow machine changes no
//! observation.

use std::time::{Duration, Instant};

/// Only a client that is stuck makes the interpreter wait this long.
pub(crate) const STUCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Waits begin with short pauses, which grow to this length so that dozens of waiting scripts need
/// little CPU.
const PAUSE_MAX: Duration = Duration::from_millis(150);

/// What the interpreter has waited for in vain. It ends the script.
pub(super) struct Stuck(pub(super) &'static str);

pub(super) fn wait_for(what: &'static str, mut is_done: impl FnMut() -> bool) -> Result<(), Stuck> {
    let started_at = Instant::now();
    while !is_done() {
        if started_at.elapsed() > STUCK_TIMEOUT {
            return Err(Stuck(what));
        }
        std::thread::sleep((started_at.elapsed() / 2).clamp(Duration::from_millis(2), PAUSE_MAX));
    }
    Ok(())
}
