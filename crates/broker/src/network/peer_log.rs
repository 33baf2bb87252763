//! [`PeerLog`]: logs why connections are closed, with a limit.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of log lines in one [`WINDOW`].
const LINES_PER_WINDOW: u32 = 20;
const WINDOW: Duration = Duration::from_secs(10);

/// Logs clients' errors, at most [`LINES_PER_WINDOW`] in each [`WINDOW`]. Otherwise a client could
/// slow the broker down with invalid requests.
#[derive(Debug)]
pub(crate) struct PeerLog {
    window: Mutex<Window>,
}

#[derive(Debug)]
struct Window {
    started: Instant,
    lines: u32,
    suppressed: u64,
}

impl PeerLog {
    pub(crate) fn new() -> Self {
        Self { window: Mutex::new(Window { started: Instant::now(), lines: 0, suppressed: 0 }) }
    }

    /// Logs why the connection of `peer` is closed.
    pub(crate) fn closed(&self, listener: &str, peer: SocketAddr, reason: &str) {
        let Some(suppressed) = self.admit(Instant::now()) else { return };
        if suppressed > 0 {
            tracing::warn!(suppressed, "closed more connections than were logged");
        }
        tracing::warn!(%peer, listener, reason, "closing the connection");
    }

    /// Returns the number of suppressed lines since the last window, or `None` if this line must be
    /// suppressed, too.
    pub(crate) fn admit(&self, now: Instant) -> Option<u64> {
        let mut window = self.window.lock();
        if now.duration_since(window.started) >= WINDOW {
            let suppressed = window.suppressed;
            *window = Window { started: now, lines: 1, suppressed: 0 };
            return Some(suppressed);
        }

        if window.lines == LINES_PER_WINDOW {
            window.suppressed += 1;
            return None;
        }
        window.lines += 1;
        Some(0)
    }
}

/// Shows a principal so that it can be pasted into an ACL. A name from a token or a certificate can
/// have line breaks: only such characters are escaped.
pub(crate) struct LoggedName<'a>(pub(crate) &'a str);

impl fmt::Display for LoggedName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PRINTABLE: [char; 3] = ['\\', '"', '\''];
        self.0.split_inclusive(PRINTABLE).try_for_each(|part| {
            let text = part.trim_end_matches(PRINTABLE);
            write!(f, "{}{}", text.escape_debug(), &part[text.len()..])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_51_logged_principal_keeps_its_backslashes() {
        let principal = r#"User:CN=build \#1,O=Žofie's \"A\\B\""#;
        assert_eq!(LoggedName(principal).to_string(), principal);
        assert_eq!(LoggedName("a\nb\u{1b}\\\r").to_string(), r"a\nb\u{1b}\\r");
    }

    #[tokio::test(start_paused = true)]
    async fn log_lines_above_the_limit_are_only_counted() {
        let log = PeerLog::new();
        let start = Instant::now();
        let admitted = (0..100).filter(|_| log.admit(start).is_some()).count();
        assert_eq!(admitted, LINES_PER_WINDOW as usize);
        assert_eq!(log.admit(start + WINDOW), Some(80));
        assert_eq!(log.admit(start + WINDOW), Some(0));
    }
}
