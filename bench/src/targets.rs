//! The project's targets, each with the figure that was reached. All are ratios or counts within one run.

use crate::comparison::{CPU, best, cells, is_peer};
use crate::results::{median, number, quantile};
use crate::saved::{SOAK, Saved};
use crate::sections::{KEYS_AND_LZ4, dead_coordinator, dead_host, embedded, links};
use Bound::{AtLeast, AtMost};

/// The sections in which no peer may be ahead, and the heading of their profile.
const LOOPBACK: [(&str, &str); 10] = [
    ("produce", "Produce"),
    ("production", "Produce"),
    ("consume", "Consume"),
    ("variations", "Compression"),
    ("latency", "Low rates"),
    ("transactions", "Transactions"),
    ("tls", "TLS"),
    ("partitions", "Many partitions"),
    ("partitions-embedded", "Many partitions"),
    ("three-brokers", "Produce"),
];

pub struct Target {
    pub section: &'static str,
    /// The heading in docs/dev/performance.md that explains a miss.
    pub profile: &'static str,
    figure: String,
    bound: Bound,
    reached: f64,
}

#[derive(Clone, Copy)]
enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Target {
    /// `None` if it was not measured.
    pub fn is_met(&self) -> Option<bool> {
        (!self.reached.is_nan()).then_some(match self.bound {
            AtLeast(limit) => self.reached >= limit,
            AtMost(limit) => self.reached <= limit,
        })
    }

    /// Three cells of a table.
    pub fn cells(&self) -> String {
        let bound = match self.bound {
            AtLeast(limit) => format!("≥ {limit}"),
            AtMost(limit) => format!("≤ {limit}"),
        };
        let reached = if self.reached.is_infinite() { "never".to_owned() } else { number(self.reached) };
        format!("{} | {bound} | {reached}", self.figure)
    }
}

/// The targets so far, and the section and the profile of the next ones.
struct List<'a> {
    saved: &'a Saved,
    section: &'static str,
    profile: &'static str,
    targets: Vec<Target>,
}

/// Figures are medians, unless their name says otherwise.
pub fn all(saved: &Saved) -> Vec<Target> {
    let mut list = List { saved, section: "", profile: "", targets: Vec::new() };
    list.add_lost_cells();
    list.add_loopback();
    list.add_links();
    list.add_dead_host();
    list.add_embedded();
    list.targets
}

impl List<'_> {
    fn begin(&mut self, section: &'static str, profile: &'static str) {
        (self.section, self.profile) = (section, profile);
    }

    fn add(&mut self, case: &str, figure: &str, bound: Bound, reached: f64) {
        let (section, profile, figure) = (self.section, self.profile, format!("{case}: {figure}"));
        self.targets.push(Target { section, profile, figure, bound, reached });
    }

    fn values(&self, case: &str, client: &str, key: &str) -> Vec<f64> {
        self.saved.results(self.section).values(case, client, key)
    }

    fn ours(&self, case: &str, key: &str) -> f64 {
        median(&self.values(case, "milena", key))
    }

    fn worst(&self, case: &str, key: &str) -> f64 {
        quantile(&self.values(case, "milena", key), 1.0)
    }

    fn ratio(&self, case: &str, clients: [&str; 2], key: &str) -> f64 {
        median(&self.saved.results(self.section).ratios(case, clients, key))
    }

    /// In microseconds.
    fn floor(&self, work: &str, ways: &[&str]) -> f64 {
        ways.iter().map(|way| median(&self.saved.results("floor").values(work, way, "cpu_ns")) / 1e3).sum()
    }

    fn add_lost_cells(&mut self) {
        const FIGURE: &str = "figures with a peer ahead in every round or by more than the spread";
        for (section, profile) in LOOPBACK {
            let (results, columns) = (self.saved.results(section), self.saved.columns(section));
            let cells = cells(results, columns);
            let lost = |case: &str| cells.iter().filter(|cell| cell.case == case && cell.is_lost()).count();
            let lost_cases: Vec<_> = results.cases().into_iter().filter(|case| lost(case) > 0).collect();
            self.begin(section, profile);
            if lost_cases.is_empty() {
                self.add("all cases", FIGURE, AtMost(0.0), if cells.is_empty() { f64::NAN } else { 0.0 });
            }
            for case in lost_cases {
                self.profile = match case {
                    _ if case.ends_with("KiB") => "Large records",
                    "produce, 4 threads" => "Produce",
                    "consume, 4 threads" => "Consume",
                    _ => profile,
                };
                self.add(case, FIGURE, AtMost(0.0), lost(case) as f64);
            }
        }
    }

    fn add_loopback(&mut self) {
        let produce =
            ["read the clock", "copy, later the checksum of the batch", "write from the batch's buffer"];
        let produce_floor = self.floor("produce a record", &produce);
        let consume_floor = self.floor("consume a record", &["read into a ring of buffers", "checksum"]);
        for (section, profile, case, floor, limits) in [
            ("produce", "Produce", "produce, 100 B", produce_floor, [0.3, 1.8]),
            ("consume", "Consume", "consume, in a group", consume_floor, [0.28, 2.5]),
        ] {
            self.begin(section, profile);
            // The plain API, and those for hot loops.
            let mut rows = self.saved.results(section).clients(case);
            rows.retain(|row| row.starts_with("milena, ") && !row.ends_with("metrics read"));
            for row in ["milena"].into_iter().chain(rows) {
                let name = format!("{case}{}", row.trim_start_matches("milena"));
                self.add(
                    &name,
                    "CPU, × franz-go",
                    AtMost(limits[0]),
                    self.ratio(case, [row, "franz-go"], CPU),
                );
                self.add(
                    &name,
                    "CPU, × the floor",
                    AtMost(limits[1]),
                    median(&self.values(case, row, CPU)) / floor,
                );
            }
        }
        self.begin("production", "Produce");
        let ratio = self.ratio(KEYS_AND_LZ4, ["milena", "franz-go"], "rec_per_s");
        self.add(KEYS_AND_LZ4, "rate, × franz-go", AtLeast(1.2), ratio);
        self.begin("partitions-embedded", "Many partitions");
        for partitions in [1_000, 10_000] {
            for codec in ["none", "lz4", "snappy", "gzip", "zstd"] {
                let case = format!("produce, {partitions} partitions, embedded, codec {codec}");
                self.add(
                    &case,
                    "rate, × franz-go",
                    AtLeast(1.5),
                    self.ratio(&case, ["milena", "franz-go"], "rec_per_s"),
                );
            }
        }
        self.begin("tls", "TLS");
        for (case, way, limit) in [("produce, TLS", "encrypt", 1.5), ("consume, TLS", "decrypt", 2.0)] {
            let added = self.ours(case, CPU) - median(&self.values(case, "milena, no TLS", CPU));
            let cipher = self.floor("TLS, AES-GCM alone", &[way]);
            self.add(case, "CPU that TLS adds, × AES-GCM alone", AtMost(limit), added / cipher);
        }
        self.begin("large-clusters", "Many topics");
        let [plain, asking_first, one_topic] = embedded::FIRST_RECORDS;
        for case in [plain, asking_first] {
            let ratio = self.ours(case, "ms") / self.ours(one_topic, "ms");
            self.add(case, "time, × one topic with as many partitions", AtMost(2.0), ratio);
        }
    }

    fn add_links(&mut self) {
        self.begin("links", "Links");
        for (case, limit) in [(links::ONE_PARTITION, 5.0), (links::SIX_PARTITIONS, 2.0)] {
            let ratio = self.ratio(case, ["milena", "franz-go"], "mb_per_s");
            self.add(case, "rate, × franz-go with defaults", AtLeast(limit), ratio);
        }
        let tuned = best(self.saved.results("links"), links::ONE_PARTITION, "mb_per_s", is_peer);
        let ratio = self.ours(links::ONE_PARTITION, "mb_per_s") / tuned.map_or(f64::NAN, |peer| peer.1);
        self.add(links::ONE_PARTITION, "rate, × the best tuned peer", AtLeast(1.0), ratio);
        let fastest = best(self.saved.results("links"), links::PRODUCE, "mb_per_s", is_peer);
        let ratio = self.ours(links::PRODUCE, "mb_per_s") / fastest.map_or(f64::NAN, |peer| peer.1);
        self.add(links::PRODUCE, "rate, × the best peer", AtLeast(0.9), ratio);

        self.begin("round-trips", "Links");
        for (case, limit) in links::STARTS.into_iter().zip([3.0, 5.0, 9.0]) {
            self.add(case, "round trips", AtMost(limit), self.ours(case, "round_trips"));
        }

        self.begin("narrow-links", "Links");
        for case in ["25 kB/s, produce", "25 kB/s, consume", "200 kB/s, produce", "200 kB/s, consume"] {
            let failures = self.worst(case, "unfinished") + self.worst(case, "failed").max(0.0);
            self.add(case, "failed records and runs, worst round", AtMost(0.0), failures);
            self.add(case, "share of the link with new records", AtLeast(0.9), self.ours(case, "link_share"));
        }
        let more =
            self.ours(links::FALLING, "failed") - median(&self.values(links::FALLING, "java", "failed"));
        self.add(links::FALLING, "failed records, minus Java's", AtMost(0.0), more);
    }

    fn add_dead_host(&mut self) {
        self.begin("dead-host", "A host dies");
        self.add(
            "a producer",
            "s beyond the leader change",
            AtMost(0.25),
            self.ours(dead_host::PRODUCER, "late_s"),
        );
        for case in dead_coordinator::CASES {
            self.add(case, "s beyond the leader change", AtMost(0.5), self.ours(case, "late_s"));
        }
        self.begin("two-loops", "A host dies");
        self.add("healthy partitions", "% of their rate", AtLeast(100.0), self.ours("two loops", "percent"));
        self.begin("narrow-links", "A host dies");
        let is_stuck = self.worst(links::NEW_ADDRESS, "unfinished") > 0.0;
        let seconds = if is_stuck { f64::INFINITY } else { self.ours(links::NEW_ADDRESS, "resumed_s") };
        self.add(links::NEW_ADDRESS, "s after the change", AtMost(2.0), seconds);
    }

    fn add_embedded(&mut self) {
        self.begin("broker-start", "The embedded broker");
        let kafka = median(&self.values(embedded::KAFKA_START, "kafka", "ms"));
        let figure = "Kafka's time to the first acknowledgement, × ours";
        self.add("three brokers in memory", figure, AtLeast(500.0), kafka / self.ours("in memory", "ms"));
        self.begin("broker-cpu", "The embedded broker");
        for client in ["milena", "franz-go"] {
            for (verb, limit) in [("produces", 0.5), ("consumes", 1.0)] {
                let case = format!("{client} {verb}");
                let ratio = self.ratio(&case, ["embedded", "kafka"], "broker_cpu_us");
                self.add(&case, "broker's CPU, × Kafka", AtMost(limit), ratio);
            }
        }
        self.begin(SOAK, "The embedded broker");
        let case = "a cluster under faults";
        let growth = self.ours(case, "after_60_min_mb") / self.ours(case, "after_10_min_mb");
        self.add(case, "memory after an hour, × that after ten minutes", AtMost(1.1), growth);
    }
}
