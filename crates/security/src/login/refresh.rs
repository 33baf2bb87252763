//! [`RefreshPolicy`]: when to refresh a token.

use std::time::Duration;

/// The settings sasl.login.refresh.*.
///
/// Kafka: `ExpiringCredentialRefreshConfig`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RefreshPolicy {
    /// The part of the lifetime after which a token is refreshed.
    pub window_factor: f64,
    /// The maximum that is randomly added to `window_factor`.
    pub window_jitter: f64,
    /// The minimum time between two refreshes.
    pub min_period: Duration,
    /// The minimum time between the refresh and the end of the token.
    pub buffer: Duration,
}

impl Default for RefreshPolicy {
    fn default() -> Self {
        Self {
            window_factor: 0.8,
            window_jitter: 0.05,
            min_period: Duration::from_secs(60),
            buffer: Duration::from_secs(300),
        }
    }
}

impl RefreshPolicy {
    /// Returns the time from now to the refresh of a new token. `random` is between 0 and 1.
    ///
    /// As in Kafka, `min_period` and `buffer` are both ignored if the lifetime is too short for
    /// their sum. With the defaults, a token of 10 minutes is refreshed after 5, to keep the
    /// buffer. A token of 5 minutes is refreshed after about 4.
    pub fn refresh_after(&self, lifetime: Duration, random: f64) -> Duration {
        let in_window =
            lifetime.mul_f64((self.window_factor + self.window_jitter * random).min(1.0));
        match lifetime.checked_sub(self.buffer) {
            Some(latest) if self.min_period <= latest => in_window.clamp(self.min_period, latest),
            _ => in_window,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_22_refresh_keeps_window_period_and_buffer() {
        let after = |policy: RefreshPolicy, lifetime| {
            [0.0, 1.0]
                .map(|random| policy.refresh_after(Duration::from_secs(lifetime), random).as_secs())
        };
        let default = RefreshPolicy::default();
        assert_eq!(after(default, 3600), [2880, 3060]);
        assert_eq!(after(default, 900), [600, 600], "300 s before the end");
        assert_eq!(after(default, 300), [240, 255], "too short for period and buffer");
        assert_eq!(after(RefreshPolicy { buffer: Duration::ZERO, ..default }, 65), [60, 60]);
    }
}
