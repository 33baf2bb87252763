//! The results of a run: a table and a short text.

use std::collections::BTreeSet;
use std::time::Duration;

use indicatif::HumanCount;

use crate::meter::{RecordStatus, Sample};
use crate::old_producer::RefreshReport;
use crate::time_line::wait;

/// A metadata refresh of the old producer.
#[derive(Clone, Debug)]
pub(crate) struct Refresh {
    /// The end of the refresh, relative to the start of the run.
    pub(crate) at: Duration,
    pub(crate) report: RefreshReport,
}

impl Refresh {
    pub(crate) fn began(&self) -> Duration {
        self.at.saturating_sub(self.report.duration)
    }

    /// The time that was lost with brokers that did not respond.
    pub(crate) fn held_up(&self) -> Duration {
        let silent = self.report.attempts.iter().filter(|asked| asked.error.is_some());
        silent.map(|asked| asked.duration).sum()
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub(crate) old: Vec<Sample>,
    pub(crate) new: Vec<Sample>,
    pub(crate) refreshes: Vec<Refresh>,
    /// When the host died.
    pub(crate) fault: Duration,
    /// When all partitions of the dead host had other leaders.
    pub(crate) moved: Option<Duration>,
    /// The brokers on the dead host.
    pub(crate) dead: BTreeSet<i32>,
    /// The partitions with a replica on the dead host.
    pub(crate) touched: BTreeSet<i32>,
    /// request.timeout.ms of the old producer.
    pub(crate) request_timeout: Duration,
}

/// The longest wait, or a minimum for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
struct Longest {
    wait: Duration,
    at_least: bool,
}

impl Summary {
    /// The refreshes after the fault that waited for the dead host for about request.timeout.ms.
    pub(crate) fn held_up(&self) -> impl Iterator<Item = &Refresh> {
        let after = self.refreshes.iter().filter(|refresh| refresh.at > self.fault);
        after.filter(|refresh| refresh.held_up() >= self.request_timeout / 2)
    }

    /// The titles of the cells in [`rows`](Self::rows).
    pub const COLUMNS: [&str; 8] = [
        "PRODUCER",
        "RECORDS",
        "FAILED",
        "MEDIAN BEFORE",
        "LONGEST BEFORE",
        "REPLICA ON THE DEAD HOST",
        "NO REPLICA THERE",
        "LEADERS HAVE MOVED",
    ];

    /// The waits of both producers before and after the fault.
    pub fn rows(&self) -> [[String; 8]; 2] {
        let row = |name: &str, samples: &[Sample]| {
            let failed = samples.iter().filter(|sample| sample.status == RecordStatus::Failed);
            let failed = failed.count() as u64;
            let before = |sample: &Sample| sample.due + sample.wait < self.fault;
            let longest = |what: &dyn Fn(&Sample) -> bool| show(longest(samples, what));

            [
                name.to_owned(),
                HumanCount(samples.len() as u64).to_string(),
                HumanCount(failed).to_string(),
                median(samples.iter().filter(|sample| before(sample))).map_or("-".to_owned(), wait),
                longest(&before),
                longest(&|sample| !before(sample) && self.touched.contains(&sample.partition)),
                longest(&|sample| !before(sample) && !self.touched.contains(&sample.partition)),
                longest(&|sample| self.moved.is_some_and(|moved| sample.due > moved)),
            ]
        };

        [row("old", &self.old), row("new", &self.new)]
    }

    /// The results in one line.
    pub(crate) fn verdict(&self) -> String {
        let cluster = match self.moved {
            Some(moved) => {
                format!("The cluster recovered in {}", wait(moved.saturating_sub(self.fault)))
            }
            None => "No leader has moved".to_owned(),
        };
        let old = match self.held_up().map(Refresh::held_up).max() {
            Some(longest) => format!(
                "stopped {} to ask the dead host, for up to {}",
                times(self.held_up().count()),
                wait(longest)
            ),
            None => format!("waited {}", show(self.longest_after_fault(&self.old))),
        };

        format!(
            "{cluster}. The longest wait of Milena's producer was {}. That of Kafka 0.8 {old}.",
            show(self.longest_after_fault(&self.new))
        )
    }

    /// The results in words: a line for the cluster and for each producer.
    pub fn findings(&self) -> String {
        format!(
            "Cluster: {}\nOld producer: {}\nNew producer: {}\n",
            self.cluster_findings(),
            self.old_producer_findings(),
            self.new_producer_findings()
        )
    }

    fn cluster_findings(&self) -> String {
        let Some(moved) = self.moved else {
            return "no partition has a new leader. Either the run was too short, or the dead host \
                led no partition."
                .to_owned();
        };

        let dead: Vec<String> = self.dead.iter().map(ToString::to_string).collect();
        let took = wait(moved.saturating_sub(self.fault));
        format!(
            "the host of broker {} died. Its partitions had other leaders after {took}.",
            dead.join(", ")
        )
    }

    fn old_producer_findings(&self) -> String {
        let after = self.refreshes.iter().filter(|refresh| refresh.at > self.fault).count();
        let held_up: Vec<&Refresh> = self.held_up().collect();
        let longest_refresh = held_up.iter().map(|refresh| refresh.held_up()).max();

        let refreshes = match (after, longest_refresh) {
            (0, _) => "it has not refreshed its metadata after the fault.".to_owned(),
            (after, None) => format!(
                "it has refreshed its metadata {} after the fault, and never asked the dead host \
                 first (another --seed may change that).",
                times(after)
            ),
            (after, Some(longest)) => format!(
                "it has refreshed its metadata {} after the fault, and asked the dead host first \
                 {}. That blocked all records for up to {} (request.timeout.ms is {}).",
                times(after),
                times(held_up.len()),
                wait(longest),
                wait(self.request_timeout)
            ),
        };

        let longest = show(self.longest_after_fault(&self.old));
        format!("{refreshes} The longest wait of a record was {longest}.")
    }

    fn new_producer_findings(&self) -> String {
        let worst = self.longest_after_fault(&self.new);
        let took = self.moved.map(|moved| moved.saturating_sub(self.fault));
        let compared = match (worst, took) {
            (Some(worst), Some(took)) if worst.wait > took => {
                format!(", {} more than the leader change took", wait(worst.wait - took))
            }
            _ => String::new(),
        };
        let mut text = format!("the longest wait of a record was {}{compared}.", show(worst));

        if let Some(moved) = self.moved {
            let healthy = longest(&self.new, &|sample| {
                sample.due + sample.wait >= self.fault && !self.touched.contains(&sample.partition)
            });
            if healthy.is_some() {
                text.push_str(&format!(
                    " On partitions without a replica on the dead host it was {}.",
                    show(healthy)
                ));
            }

            let later = longest(&self.new, &|sample| sample.due > moved);
            text.push_str(&format!(" After the leader change it was {}.", show(later)));
        }

        text
    }

    fn longest_after_fault(&self, samples: &[Sample]) -> Option<Longest> {
        longest(samples, &|sample| sample.due + sample.wait >= self.fault)
    }
}

fn longest(samples: &[Sample], what: &dyn Fn(&Sample) -> bool) -> Option<Longest> {
    let longest = samples.iter().filter(|sample| what(sample)).max_by_key(|sample| sample.wait)?;
    Some(Longest { wait: longest.wait, at_least: longest.status == RecordStatus::Waiting })
}

fn median<'a>(samples: impl Iterator<Item = &'a Sample>) -> Option<Duration> {
    let mut waits: Vec<Duration> = samples.map(|sample| sample.wait).collect();
    waits.sort_unstable();
    waits.get(waits.len() / 2).copied()
}

fn show(longest: Option<Longest>) -> String {
    match longest {
        None => "-".to_owned(),
        Some(Longest { wait: longest, at_least: false }) => wait(longest),
        Some(Longest { wait: longest, at_least: true }) => format!("more than {}", wait(longest)),
    }
}

fn times(n: usize) -> String {
    match n {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        n => format!("{n} times"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::old_producer::{MetadataAttempt, RequestError};

    use super::*;

    fn sample(due: u64, wait: u64, partition: i32, status: RecordStatus) -> Sample {
        Sample {
            due: Duration::from_millis(due),
            wait: Duration::from_millis(wait),
            partition,
            status,
        }
    }

    fn refresh(at: u64, silent: Option<u64>) -> Refresh {
        let broker = || "h:1".parse().unwrap();
        let source = Arc::new(std::io::Error::from(std::io::ErrorKind::TimedOut));
        let silent = silent.map(|millis| MetadataAttempt {
            broker: broker(),
            duration: Duration::from_millis(millis),
            error: Some(RequestError::Connect { broker: broker(), source }),
        });
        let answered =
            MetadataAttempt { broker: broker(), duration: Duration::from_millis(1), error: None };
        let asked: Vec<MetadataAttempt> = silent.into_iter().chain([answered]).collect();
        let took = asked.iter().map(|asked| asked.duration).sum();
        let report = RefreshReport { started: Duration::ZERO, duration: took, attempts: asked };
        Refresh { at: Duration::from_millis(at), report }
    }

    /// Broker 3, the leader of partition 2, dies after 5 s.
    fn play() -> Summary {
        let ok = RecordStatus::Acknowledged;
        Summary {
            old: vec![
                sample(0, 2, 0, ok),
                sample(5_000, 10_100, 2, ok),
                sample(21_000, 10_002, 0, ok),
            ],
            new: vec![
                sample(0, 3, 0, ok),
                sample(5_000, 9_150, 2, ok),
                sample(6_000, 5, 0, ok),
                sample(15_000, 4, 2, ok),
            ],
            refreshes: vec![refresh(1, None), refresh(15_000, None), refresh(31_000, Some(10_001))],
            fault: Duration::from_secs(5),
            moved: Some(Duration::from_secs(14)),
            dead: BTreeSet::from([3]),
            touched: BTreeSet::from([2]),
            request_timeout: Duration::from_secs(10),
        }
    }

    #[test]
    fn findings_describe_the_run() {
        assert_eq!(
            play().findings(),
            "Cluster: the host of broker 3 died. Its partitions had other leaders after 9.0 s.\n\
             Old producer: it has refreshed its metadata twice after the fault, and asked the \
             dead host first once. That blocked all records for up to 10.0 s (request.timeout.ms \
             is 10.0 s). The longest wait of a record was 10.1 s.\nNew producer: the longest wait \
             of a record was 9.2 s, 150.0 ms more than the leader change took. On partitions \
             without a replica on the dead host it was 5.0 ms. After the leader change it was 4.0 \
             ms.\n"
        );
    }

    #[test]
    fn findings_leave_out_what_did_not_happen() {
        let mut play = play();
        play.moved = None;
        play.dead.clear();
        play.refreshes.truncate(2);
        play.new[3].status = RecordStatus::Waiting;
        play.new[3].wait = Duration::from_secs(30);
        assert_eq!(
            play.findings(),
            "Cluster: no partition has a new leader. Either the run was too short, or the dead \
             host led no partition.\nOld producer: it has refreshed its metadata once after the \
             fault, and never asked the dead host first (another --seed may change that). The \
             longest wait of a record was 10.1 s.\nNew producer: the longest wait of a record was \
             more than 30.0 s.\n"
        );
    }

    #[test]
    fn table_has_a_row_for_each_producer() {
        let [old, new] = play().rows();
        assert_eq!(old, ["old", "3", "0", "2.0 ms", "2.0 ms", "10.1 s", "10.0 s", "10.0 s"]);
        assert_eq!(new, ["new", "4", "0", "3.0 ms", "3.0 ms", "9.2 s", "5.0 ms", "4.0 ms"]);
    }
}
