//! The project's targets, each with the figure that was reached.

use std::fmt;

use crate::results::{Results, median, number, quantile};

const CPU: &str = "cpu_us_per_rec";
const SPEED: &str = "rec_per_s";

pub struct Target {
    figure: String,
    bound: Bound,
    reached: f64,
}

enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

/// Three cells of a table, and the verdict.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, limit, is_met) = match self.bound {
            Bound::AtLeast(limit) => ('≥', limit, self.reached >= limit),
            Bound::AtMost(limit) => ('≤', limit, self.reached <= limit),
        };
        let verdict = match is_met {
            _ if self.reached.is_nan() => "not measured",
            true => "met",
            false => "**missed**",
        };
        write!(f, "{} | {sign} {limit} | {} | {verdict}", self.figure, number(self.reached))
    }
}

/// Returns the targets of a section. Figures are medians, unless their name says otherwise.
pub fn of(section: &str, results: &Results) -> Vec<Target> {
    use Bound::{AtLeast, AtMost};
    let ours = |case: &str, key: &str| median(&results.values(case, "milena", key));
    let worst = |case: &str, key: &str| quantile(&results.values(case, "milena", key), 1.0);
    let speedups = |case: &str| results.ratios(case, ["milena", "franz-go"], SPEED);
    let mut targets = Vec::new();
    let mut add = |case: &str, figure: &str, bound, reached| {
        targets.push(Target { figure: format!("{case}: {figure}"), bound, reached })
    };
    match section {
        "produce" => {
            let case = "produce, 100 B";
            add(case, "× franz-go, worst round", AtLeast(2.0), quantile(&speedups(case), 0.0));
            add(case, "CPU µs/record", AtMost(0.15), ours(case, CPU));
            add(case, "peak MiB", AtMost(40.0), ours(case, "rss_mb"));
        }
        "consume" => {
            for case in ["consume, in a group", "consume, no group"] {
                add(case, "× franz-go", AtLeast(4.0), median(&speedups(case)));
                add(case, "CPU µs/record", AtMost(0.06), ours(case, CPU));
                add(case, "peak MiB", AtMost(40.0), ours(case, "rss_mb"));
            }
        }
        "variations" => {
            let case = "produce, 1 KiB";
            add(case, "× franz-go", AtLeast(1.2), median(&speedups(case)));
            add(case, "CPU µs/record", AtMost(0.5), ours(case, CPU));
        }
        "latency" => {
            let case = "20000 records/s";
            for (key, name) in [("p50_ms", "p50"), ("p99_ms", "p99"), ("p999_ms", "p99.9")] {
                let peers = results.clients(case).into_iter().filter(|client| *client != "milena");
                let best =
                    peers.map(|peer| median(&results.values(case, peer, key))).fold(f64::NAN, f64::min);
                add(case, &format!("{name}, × the best peer's"), AtMost(1.0), ours(case, key) / best);
            }
            add(case, "CPU µs/record", AtMost(3.0), ours(case, CPU));
        }
        "new-topic" => add(
            "a new topic",
            "longest wait in ms, half a retry backoff",
            AtMost(50.0),
            worst("a new topic", "ms"),
        ),
        "tls" => {
            for task in ["produce", "consume"] {
                let [with, without] = ["TLS", "no TLS"].map(|case| ours(&format!("{task}, {case}"), CPU));
                add(task, "CPU µs/KiB that TLS adds", AtMost(0.25), with - without);
            }
        }
        "partitions" => {
            for case in results.cases().into_iter().filter(|case| case.starts_with("produce")) {
                add(case, "× franz-go", AtLeast(2.0), median(&speedups(case)));
            }
        }
        "dead-coordinator" => {
            for case in results.cases() {
                add(case, "s after the leader change", AtMost(0.5), ours(case, "late_s"));
            }
        }
        "dead-host" => {
            let get = |key| ours("a host dies", key);
            add("its partitions", "s after the leader change", AtMost(0.5), get("late_s"));
            add(
                "healthy partitions",
                "p99.9, × before the fault",
                AtMost(1.2),
                get("p999_after_ms") / get("p999_before_ms"),
            );
            add(
                "the producer",
                "CPU, × before the fault",
                AtMost(1.0),
                get("cpu_after_us") / get("cpu_before_us"),
            );
            add(
                "records",
                "failed, lost, twice or out of order",
                AtMost(0.0),
                ["err", "lost", "twice", "disordered"].map(get).iter().sum(),
            );
        }
        "two-loops" => {
            add("healthy partitions", "% of the rate", AtLeast(95.0), ours("two loops", "percent"));
            add("its partitions", "s after the leader change", AtMost(0.5), ours("two loops", "late_s"));
        }
        "first-ack" => {
            let case = "a dead bootstrap host";
            add(case, "ms", AtMost(15.0), ours(case, "ms"));
            add(case, "ms, worst start", AtMost(25.0), worst(case, "ms"));
        }
        "broker-cpu" => {
            for (case, limit) in [("produce, embedded", 0.13), ("consume, embedded", 0.04)] {
                add(
                    case,
                    "broker's CPU µs/record with franz-go",
                    AtMost(limit),
                    median(&results.values(case, "franz-go", "broker_cpu_us")),
                );
            }
        }
        "broker-start" => {
            for (case, limit) in [("in memory", 10.0), ("on disk", 20.0), ("a new process, SASL_SSL", 30.0)] {
                add(case, "ms to the first acknowledgement", AtMost(limit), ours(case, "ms"));
            }
        }
        "broker-memory" => {
            for case in ["one broker", "three brokers"] {
                add(case, "MiB after the records", AtMost(64.0), ours(case, "after_mb"));
            }
        }
        "idle-partitions" => {
            let [with, without] = ["1,500", "no"]
                .map(|count| results.values(&format!("{count} idle partitions"), "milena", "broker_cpu_us"));
            let ratios: Vec<_> = with.iter().zip(without).map(|(with, without)| with / without).collect();
            add(
                "1,500 idle partitions",
                "CPU, × without (the same, within 10 %)",
                AtMost(1.1),
                median(&ratios),
            );
        }
        "metadata-cache" => {
            let case = "100,000 partitions";
            add(case, "µs for a lookup", AtMost(1.0), ours(case, "lookup_us"));
            add(case, "MB/s of encoding", AtLeast(500.0), ours(case, "encoded_mb_per_s"));
        }
        _ => {}
    }
    targets
}
