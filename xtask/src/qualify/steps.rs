//! The long checks, as commands for bash.

use std::fmt;
use std::ops::Range;

pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    /// Builds what the step needs. If this fails, the step counts as not run.
    pub(super) preparation: &'static str,
    /// Runs one part, and should print its counts in its last line. `$PART` is the name of the
    /// part, `$SEED..$END` are unused seeds, `$SCRATCH` is a new folder, and `$MILENA` is the
    /// optimised command.
    pub(super) command: &'static str,
    pub(super) parts: Parts,
}

pub(super) enum Parts {
    /// `count` ranges of `size` seeds each. A failure is final.
    Seeds { count: u64, size: u64 },
    /// Tests with real processes. After a failure, the test runs once more, which shows whether the
    /// failure depends on timing.
    Cases(&'static [&'static str]),
    /// Searches for defects. A failure is final, even if a second search would miss the defect.
    Searches(&'static [&'static str]),
}

pub(super) struct Part {
    pub(super) name: String,
    pub(super) seeds: Range<u64>,
}

impl Step {
    pub(super) fn parts(&self, first_seed: u64) -> Vec<Part> {
        match self.parts {
            Parts::Seeds { count, size } => (0..count)
                .map(|index| first_seed + index * size)
                .map(|seed| Part {
                    name: format!("{seed}..{}", seed + size),
                    seeds: seed..seed + size,
                })
                .collect(),
            Parts::Cases(names) | Parts::Searches(names) => (first_seed..)
                .zip(names)
                .map(|(seed, name)| Part { name: (*name).to_owned(), seeds: seed..seed + 1 })
                .collect(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: {}\n    {}\n    {}",
            self.name, self.description, self.preparation, self.command
        )?;
        match self.parts {
            Parts::Cases(names) | Parts::Searches(names) if names != WHOLE => {
                writeln!(f, "    PART: {names:?}")
            }
            _ => Ok(()),
        }
    }
}

/// The parts of a step that is not divided.
const WHOLE: &[&str] = &[""];

const BUILD_COMMAND: &str = "cargo build --release -p milena-cli";
const BUILD_INTEROP: &str = "cargo build --release -p milena-cli; cargo build -p milena-interop";
const BUILD_WITH_LIBRDKAFKA: &str = "cargo build --release -p milena-cli; \
    python3 -m venv target/qualify/python; \
    target/qualify/python/bin/pip install --quiet -r interop/clients/librdkafka/requirements.txt";

pub(super) const FUZZ_TARGETS: &[&str] = &[
    "avro",
    "decode_request",
    "decode_response",
    "decompress",
    "frame_reader",
    "jaas",
    "json_schema",
    "jwt",
    "login",
    "mapping_rules",
    "oauthbearer",
    "pem",
    "protobuf",
    "records",
    "scram",
    "tls_accept",
    "zstd_against_c",
];

pub(super) const STEPS: &[Step] = &[
    Step {
        name: "simulation",
        description: "20,000 new seeds of the simulation pass, in worlds that keep their data or \
            lose it by a script.",
        preparation: "cargo build --profile sim -p milena-sim",
        command: "target/sim/sim --seeds $SEED..$END --jobs $(getconf _NPROCESSORS_ONLN)",
        parts: Parts::Seeds { count: 20, size: 1_000 },
    },
    Step {
        name: "destructive-simulation",
        description: "In 5,000 new seeds that destroy data, no record is invented, and new \
            clients have all guarantees afterwards.",
        preparation: "cargo build --profile sim -p milena-sim",
        command: "target/sim/sim --with world=destructive --seeds $SEED..$END --jobs $(getconf \
            _NPROCESSORS_ONLN)",
        parts: Parts::Seeds { count: 5, size: 1_000 },
    },
    Step {
        name: "planted",
        description: "The simulation finds each planted defect within 1,000 seeds.",
        preparation: "cargo xtask planted --build-only",
        command: "cargo xtask planted",
        parts: Parts::Searches(WHOLE),
    },
    Step {
        name: "conversations",
        description: "Kafka and the embedded cluster answer 1,000 new conversations alike, except \
            for the listed differences.",
        preparation: BUILD_INTEROP,
        command: "target/debug/interop conversations --seed $SEED --count 1000",
        parts: Parts::Searches(WHOLE),
    },
    Step {
        name: "rdkafka",
        description: "The rdkafka package and librdkafka run 1,000 new scripts alike, except for \
            the listed differences.",
        preparation: "cargo build -p milena-rdkafka --example differential",
        command: "cargo run --quiet -p milena-rdkafka --example differential -- seeds $SEED \
            $((END - SEED))",
        parts: Parts::Seeds { count: 4, size: 250 },
    },
    Step {
        name: "schemas",
        description: "The serializers and the registry agree with the libraries for Java and \
            Python on 10,000 new cases each.",
        preparation: "cargo build --release -p milena-cli; cargo build -p milena-interop --example \
            schema_probe",
        command: "interop/schema-registry/$PART --seed $SEED",
        parts: Parts::Searches(&[
            "compare.py avro",
            "compare.py protobuf",
            "compare.py json",
            "run.py avro-pairs",
        ]),
    },
    Step {
        name: "certificates",
        description: "Java or OpenSSL judge 3,000 new chains, subjects and CA folders each as \
            Milena does, except for the listed differences.",
        preparation: "cargo build -p milena-interop --example certificate_probe; python3 -m venv \
            target/qualify/python; target/qualify/python/bin/pip install --quiet -r \
            interop/chains/requirements.txt",
        command: "target/qualify/python/bin/python interop/chains/compare.py $PART --seed $SEED",
        parts: Parts::Searches(&["chains", "subjects", "folders"]),
    },
    Step {
        name: "hard-worlds",
        description: "On a real Kafka with bad links and faults, our clients do no worse than \
            Java's and librdkafka.",
        preparation: BUILD_INTEROP,
        command: "target/debug/interop hard-worlds $PART-",
        parts: Parts::Cases(&["produce", "consume", "transact", "copy"]),
    },
    Step {
        name: "mixed-group",
        description: "Milena shares a consumer group with Java's client, librdkafka and franz-go, \
            while members and brokers are killed.",
        preparation: BUILD_INTEROP,
        command: "target/debug/interop mixed-group $PART",
        parts: Parts::Cases(&[
            "4.4.0 cooperative-sticky",
            "4.4.0 consumer",
            "3.9.1 range",
            "embedded range",
            "embedded cooperative-sticky,consumer,cooperative-sticky",
        ]),
    },
    Step {
        name: "exactly-once",
        description: "The same clients copy a topic exactly once, and Kafka Streams counts words, \
            while members and brokers are killed.",
        preparation: BUILD_INTEROP,
        command: "target/debug/interop exactly-once $PART",
        parts: Parts::Cases(&["4.4.0", "3.9.1", "embedded", "streams"]),
    },
    Step {
        name: "older-brokers",
        description: "The tests with a real Kafka pass on 2.8 and 3.4. On 2.8, so do a dead host, \
            a mixed group and an exactly-once copy.",
        preparation: "cargo build --release -p milena-cli; \
            cargo build -p milena-interop --bins --tests",
        command: "set -- $PART; export MILENA_KAFKA_VERSION=$1 MILENA_REQUIRE_KAFKA=1; shift; if \
            [ $# = 0 ]; then cargo test --quiet -p milena-interop --test it real_kafka::; else \
            target/debug/interop \"$@\"; fi",
        parts: Parts::Cases(&[
            "2.8.2",
            "3.4.1",
            "2.8.2 hard-worlds produce-fault-freeze",
            "2.8.2 mixed-group 2.8.2 cooperative-sticky",
            "2.8.2 exactly-once 2.8.2",
        ]),
    },
    Step {
        name: "share-group",
        description: "Milena and Java's client work in one share group, while members and brokers \
            are killed.",
        preparation: BUILD_INTEROP,
        command: "target/debug/interop share-group $PART",
        parts: Parts::Cases(&["4.4.0", "embedded"]),
    },
    Step {
        name: "check",
        description: "`milena check` passes sound services with all faults, and fails each faulty \
            one with the fault that is meant for it.",
        preparation: BUILD_COMMAND,
        command: "interop/check/run.py collection --aimed",
        parts: Parts::Searches(WHOLE),
    },
    Step {
        name: "suites",
        description: "The test suites of three other clients pass on the embedded cluster. Four \
            more suites are only run by hand.",
        preparation: BUILD_COMMAND,
        command: "interop/suites.py \"$MILENA\" $PART",
        // The script itself repeats the tests that are known to be flaky.
        parts: Parts::Searches(&["kafka-python", "franz-go", "librdkafka"]),
    },
    Step {
        name: "frameworks",
        description: "Kafka Streams, Connect, Spring and Flink lose no record when an embedded \
            broker is killed.",
        preparation: BUILD_COMMAND,
        command: "interop/frameworks/run.py \"$MILENA\" $PART",
        parts: Parts::Cases(&["streams", "connect", "spring", "flink"]),
    },
    Step {
        name: "packages",
        description: "The packages for Python, the JVM and Node work in empty projects.",
        preparation: BUILD_COMMAND,
        command: "packages/test $PART --binary \"$MILENA\"",
        parts: Parts::Cases(&[
            "all python",
            "all jvm",
            "all node",
            "book go",
            "springs",
            "many",
            "orphans",
        ]),
    },
    Step {
        name: "image",
        description: "The container image keeps its contracts, and the Kafka modules of \
            Testcontainers for four languages start it.",
        // The command is compiled in a container, because this machine's C library can be newer
        // than the image's. Podman's default format has no health checks.
        preparation: "BUILDAH_FORMAT=docker docker build --tag milena .",
        command: "interop/image/run.py $PART",
        parts: Parts::Cases(&["image", "scripts", "tools", "go", "java", "node", "python"]),
    },
    Step {
        name: "soak",
        description: "A cluster on disk and its clients keep every record through 20 minutes of \
            random faults.",
        preparation: BUILD_INTEROP,
        command: "interop/soak.py \"$MILENA\" \"$SCRATCH/soak\" --minutes 20 --seed $SEED",
        parts: Parts::Searches(WHOLE),
    },
    Step {
        name: "restarts",
        description: "A librdkafka producer loses no record while the whole cluster restarts 50 \
            times.",
        preparation: BUILD_WITH_LIBRDKAFKA,
        command: "target/qualify/python/bin/python interop/restarts.py \"$MILENA\"",
        parts: Parts::Searches(WHOLE),
    },
    Step {
        name: "scale",
        description: "A cluster with 10,000 partitions and 1,000 groups keeps its records and \
            offsets when it is killed.",
        preparation: BUILD_WITH_LIBRDKAFKA,
        command: "target/qualify/python/bin/python interop/scale.py \"$MILENA\"",
        parts: Parts::Cases(WHOLE),
    },
    Step {
        name: "fuzz",
        description: "A minute of fuzzing for each target finds no crash.",
        preparation: "cargo +nightly fuzz build",
        command: "cd fuzz; mkdir -p corpus/$PART seeds/$PART; cargo +nightly fuzz run $PART \
            corpus/$PART seeds/$PART -- -max_total_time=60 -seed=$SEED",
        parts: Parts::Searches(FUZZ_TARGETS),
    },
    Step {
        name: "deny",
        description: "No dependency has a wrong licence, an unknown source or a known \
            vulnerability.",
        preparation: "cargo deny --version",
        command: "cargo deny check $PART",
        parts: Parts::Searches(&["licenses bans sources", "advisories"]),
    },
    Step {
        name: "benchmarks",
        description: "All benchmarks run to their end, and update their own pages. They need a \
            quiet machine.",
        preparation: "cd bench; cargo run --release --bin all -- --build",
        command: "cd bench; cargo run --quiet --release --bin all -- --only $PART",
        parts: Parts::Cases(&[
            "production,three-brokers,dead-host,two-loops,first-ack",
            "stall",
            "produce,consume,batches,floor",
            "links,round-trips,variations,latency,transactions,tls",
            "service,partitions,narrow-links,broker-start",
        ]),
    },
];
