//! [`Health`]: the metadata of the last poll in a sentence. Causes and remedies come from the
//! doctor.

use serde_json::{Value, json};

#[derive(Default, Clone, PartialEq)]
pub(crate) struct Health {
    pub(crate) brokers: usize,
    pub(crate) away: Vec<i32>,
    /// Brokers that are in the cluster, but do not answer this command.
    pub(crate) silent: Vec<i32>,
    /// Brokers with a log directory that is offline.
    pub(crate) failed_disks: Vec<i32>,
    /// Partitions whose leader has no working log directory left. They are not counted as
    /// `leaderless`, because the metadata of a single broker still names it as the leader.
    pub(crate) diskless: usize,
    pub(crate) partitions: usize,
    pub(crate) leaderless: usize,
    /// Partitions with a leader, and with a replica that is not in sync.
    pub(crate) under_replicated: usize,
    /// The under-replicated partitions whose ISR contains only the leader.
    pub(crate) last_replica: usize,
    /// Whether an embedded cluster has an active fault. The metadata does not show all of them.
    pub(crate) has_faults: bool,
}

impl Health {
    pub(crate) fn to_json(&self) -> Value {
        let (level, effect) = self.level_and_effect();
        json!({
            "level": level,
            "alert": self.alert(),
            "effect": effect,
            "reasons": self.reasons(),
        })
    }

    /// Names the most serious problem.
    fn alert(&self) -> String {
        match &self.away[..] {
            [] if self.silent.len() == 1 => format!("Broker {} does not answer.", self.silent[0]),
            [] if !self.silent.is_empty() => {
                format!("{} brokers do not answer.", self.silent.len())
            }
            [] if self.failed_disks.len() == 1 => {
                format!("A disk of broker {} is full or has failed.", self.failed_disks[0])
            }
            [] if !self.failed_disks.is_empty() => {
                format!("Disks of {} brokers are full or have failed.", self.failed_disks.len())
            }
            [] if self.leaderless > 0 => "Leaders are missing.".to_owned(),
            [] if self.under_replicated > 0 => "Replicas are behind.".to_owned(),
            [] if self.has_faults => "A fault is active.".to_owned(),
            [] if self.brokers == 1 => "The broker serves.".to_owned(),
            [] => format!("All {} brokers serve.", self.brokers),
            [one] => format!("Broker {one} is away."),
            [first, second] => format!("Brokers {first} and {second} are away."),
            many => format!("{} brokers are away.", many.len()),
        }
    }

    fn level_and_effect(&self) -> (&'static str, String) {
        let offline = self.leaderless + self.diskless;
        if offline > 0 {
            return (
                "bad",
                format!("{} cannot be read or written.", counted(offline, "partition")),
            );
        }
        if !self.silent.is_empty() {
            return ("bad", "Some partitions may be out of reach from here.".to_owned());
        }
        if self.has_faults && self.away.is_empty() {
            return ("warn", "Clients may feel it.".to_owned());
        }

        // Say nothing about writes. They depend on min.insync.replicas, which the doctor checks.
        if self.under_replicated > 0 {
            return ("warn", "Everything can be read.".to_owned());
        }

        let is_whole = self.away.is_empty() && self.failed_disks.is_empty() && !self.has_faults;
        let level = if is_whole { "ok" } else { "warn" };
        (level, "Everything can be read and written.".to_owned())
    }

    fn reasons(&self) -> Vec<String> {
        let have =
            |count| format!("{} {}", grouped(count), if count == 1 { "has" } else { "have" });

        let leaders = match (self.partitions, self.leaderless) {
            (0, _) => return vec!["There are no topics yet.".to_owned()],
            _ if self.diskless > 0 => {
                return vec![
                    "Free some space, or repair the disk. The broker's log has the cause."
                        .to_owned(),
                ];
            }
            (1, 0) => "The one partition has a leader.".to_owned(),
            (all, 0) => format!("All {} partitions have a leader.", grouped(all)),
            (all, leaderless) => {
                format!("Of {}, {} no leader.", counted(all, "partition"), have(leaderless))
            }
        };

        let replicas = match (self.under_replicated, self.last_replica) {
            (0, _) if self.leaderless > 0 => return vec![leaders],
            (0, _) => "All replicas are in sync.".to_owned(),
            (behind, 0) => format!("{} a replica that is not in sync.", have(behind)),
            (_, last) => {
                format!(
                    "{} one replica left in sync: if its broker fails, too, they stop.",
                    have(last)
                )
            }
        };
        vec![leaders, replicas]
    }
}

/// Returns `1 leader` or `1,200 leaders`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
}

fn grouped(count: usize) -> String {
    if count < 1000 {
        count.to_string()
    } else {
        format!("{},{:03}", grouped(count / 1000), count % 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_promises_only_what_is_known() {
        for (leaderless, under_replicated, effect) in [
            (0, 0, "Everything can be read and written."),
            (0, 1, "Everything can be read."),
            (1002, 1, "1,002 partitions cannot be read or written."),
        ] {
            let health =
                Health { away: vec![2], leaderless, under_replicated, ..Health::default() }
                    .to_json();
            assert_eq!([&health["alert"], &health["effect"]], ["Broker 2 is away.", effect]);
        }
    }

    #[test]
    fn failed_disk_is_named() {
        for (diskless, level, effect) in [
            (0, "warn", "Everything can be read and written."),
            (1, "bad", "1 partition cannot be read or written."),
        ] {
            let health = Health { failed_disks: vec![1], diskless, ..Health::default() };
            let json = health.to_json();
            assert_eq!(json["alert"], "A disk of broker 1 is full or has failed.");
            assert_eq!([&json["level"], &json["effect"]], [level, effect]);
        }
    }
}
