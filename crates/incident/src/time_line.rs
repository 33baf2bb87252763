//! The messages during a run, one line each.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::meter::LongestWait;
use crate::old_producer::{MetadataAttempt, RefreshReport};

/// An event. Times are relative to the start of the run.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// The command that kills the host has ended after this time, or has failed.
    FaultCommandEnded(Result<Duration, String>),
    /// The old producer has refreshed its metadata.
    Refreshed { ended: Instant, report: RefreshReport },
    /// A producer's records have failed.
    Failed { at: Duration, who: &'static str, error: String },
}

/// Formats a line with the time.
pub(crate) fn line(at: Duration, text: &str) -> String {
    format!("{:>6.1} s  {text}\n", at.as_secs_f64())
}

/// Formats the longest waits of the last second.
pub(crate) fn second(at: Duration, old: Option<LongestWait>, new: Option<LongestWait>) -> String {
    let show = |worst: Option<LongestWait>| match worst {
        Some(worst) if worst.is_waiting => format!("{} …", wait(worst.wait)),
        Some(worst) => wait(worst.wait),
        None => "-".to_owned(),
    };
    line(at, format!("  longest wait   old {:<12} new {}", show(old), show(new)).trim_end())
}

/// Describes a refresh: which brokers were asked, and how long each one took. `brokers` maps
/// addresses to ids.
pub(crate) fn refresh(report: &RefreshReport, brokers: &BTreeMap<String, i32>) -> String {
    let ask = |asked: &MetadataAttempt| {
        let address = asked.broker.to_string();
        let name = brokers.get(&address).map_or(address, |id| format!("broker {id}"));
        match &asked.error {
            None => format!("{name} (response after {})", wait(asked.duration)),
            Some(_) if asked.duration >= Duration::from_millis(100) => {
                format!("{name} (no response within {})", wait(asked.duration))
            }
            Some(error) => format!("{name} (failed: {error})"),
        }
    };

    let asked: Vec<String> = report.attempts.iter().map(ask).collect();
    format!("old producer has refreshed: asked {}", asked.join(", then "))
}

/// Formats a duration with three digits and a unit: `0.412 ms`, `23.1 ms`, `10.0 s`.
pub(crate) fn wait(wait: Duration) -> String {
    let seconds = wait.as_secs_f64();
    match seconds {
        ..0.001 => format!("{:.3} ms", seconds * 1e3),
        ..0.9995 => format!("{:.1} ms", seconds * 1e3),
        _ => format!("{seconds:.1} s"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::old_producer::RequestError;

    use super::*;

    #[test]
    fn refresh_line_lists_the_brokers_with_their_times() {
        let asked = |port: u16, millis, error| MetadataAttempt {
            broker: format!("h:{port}").parse().unwrap(),
            duration: Duration::from_millis(millis),
            error,
        };
        let timed_out = |port: u16| {
            let source = Arc::new(std::io::Error::from(std::io::ErrorKind::TimedOut));
            Some(RequestError::Connect { broker: format!("h:{port}").parse().unwrap(), source })
        };
        let report = RefreshReport {
            started: Duration::ZERO,
            duration: Duration::from_secs(10),
            attempts: vec![
                asked(3, 10_003, timed_out(3)),
                asked(4, 0, timed_out(4)),
                asked(1, 2, None),
            ],
        };
        let brokers = BTreeMap::from([("h:1".to_owned(), 1), ("h:3".to_owned(), 3)]);
        assert_eq!(
            refresh(&report, &brokers),
            "old producer has refreshed: asked broker 3 (no response within 10.0 s), then h:4 \
             (failed: cannot connect to h:4: timed out), then broker 1 (response after 2.0 ms)"
        );
    }

    #[test]
    fn second_shows_the_longest_waits() {
        let worst = |millis, is_waiting| {
            Some(LongestWait { wait: Duration::from_millis(millis), is_waiting })
        };
        let text = second(Duration::from_secs(12), worst(3_400, true), worst(2, false));
        assert_eq!(text, "  12.0 s    longest wait   old 3.4 s …      new 2.0 ms\n");
        assert!(second(Duration::ZERO, None, None).ends_with("old -            new -\n"));
    }

    #[test]
    fn waits() {
        assert_eq!(wait(Duration::from_micros(412)), "0.412 ms");
        assert_eq!(wait(Duration::from_micros(23_140)), "23.1 ms");
        assert_eq!(wait(Duration::from_micros(999_900)), "1.0 s");
        assert_eq!(wait(Duration::from_millis(10_020)), "10.0 s");
    }
}
