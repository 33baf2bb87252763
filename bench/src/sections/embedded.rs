//! Measurements on the embedded cluster.

use std::time::Instant;

use anyhow::Result;
use milena::admin::NewTopic;
use milena::Admin;
use milena_bench_programs::monotonic;
use milena_broker::EmbeddedCluster;

use super::Section;
use super::dead_host::first_ack_ms;
use crate::bench::{Bench, block_on};
use crate::broker::Broker;
use crate::program::{Program, programs_folder};
use crate::workload::{Workload, unique_name};

pub const START: Section = Section {
    name: "broker-start",
    title: "The embedded broker: start",
    text: "From nothing to three brokers, a topic with three replicas, and an acknowledged record. In the last case the cluster is running, and a
client starts and logs in.",
    columns: &[("ms", "ms to the first acknowledgement")],
    has_plot: false,
    run: start,
};

pub const MEMORY: Section = Section {
    name: "broker-memory",
    title: "The embedded broker: memory",
    text: "A process with the system's allocator gets 15 M records of 100 B. Each of its brokers has a replica in files.",
    columns: &[("before_mb", "MiB before"), ("after_mb", "after"), ("peak_mb", "peak")],
    has_plot: false,
    run: |bench| {
        for (case, brokers) in [("one broker", 1), ("three brokers", 3)] {
            let broker = Broker::on_disk(brokers)?;
            let (before, _) = broker.process.resident_mb()?;
            let _topic = Workload::new(bench.scaled(15_000_000)).fill(&broker.cluster())?;
            let (after, peak) = broker.process.resident_mb()?;
            bench.add(case, "milena", MEMORY.figures([before, after, peak]));
        }
        Ok(())
    },
};

pub const LARGE_CLUSTER: Section = Section {
    name: "large-clusters",
    title: "A client of a large cluster",
    text: "A new process against an embedded broker in memory. A subscription ends with a record of each partition.",
    columns: &[("ms", "ms"), ("rss_mb", "MiB")],
    has_plot: false,
    run: large_cluster,
};

fn start(bench: &mut Bench) -> Result<()> {
    bench.stop_kafka();
    // Each sync of a start would otherwise wait for the data of earlier sections.
    Program::new("sync").run()?;
    for (case, is_on_disk) in [("in memory", false), ("on disk", true)] {
        for _ in 0..20 {
            // The temporary folder may be in memory.
            let data = tempfile::tempdir_in(programs_folder())?;
            let millis = block_on(async {
                let (start, builder) = (Instant::now(), EmbeddedCluster::builder());
                let cluster =
                    if is_on_disk { builder.data_dir(data.path()) } else { builder }.start().await?;
                cluster.create_topic("first", 1, 3).await?;
                first_ack_ms(&cluster.bootstrap(), "first", start).await
            })?;
            bench.add(case, "milena", START.figures([millis]));
        }
    }
    let data = tempfile::tempdir()?;
    let program =
        Program::own("one_record").args([data.path().join("client.properties").display()]).args(["first"]);
    block_on(async {
        let cluster = EmbeddedCluster::builder().data_dir(data.path()).secured().start().await?;
        cluster.create_topic("first", 6, 3).await?;
        for _ in 0..bench.rounds(20) {
            let started_at = monotonic().as_secs_f64();
            bench.add(
                "a new process, SASL_SSL",
                "milena",
                START.figures([(program.run()?.numbers()?[0] - started_at) * 1e3]),
            );
        }
        Ok(())
    })
}

fn large_cluster(bench: &mut Bench) -> Result<()> {
    let (broker, count) = (Broker::in_memory()?, bench.scaled(10_000));
    let (bootstrap, partitions) = (&broker.bootstrap, &count.to_string());
    let topic = Workload { partitions: count as i32, ..Workload::new(count) }
        .producer(&["--partitions", partitions])
        .fill(&broker.cluster())?;
    for protocol in ["classic", "consumer"] {
        let millis = Program::own("subscribe")
            .args([bootstrap, &unique_name(), protocol, partitions, &topic.name])
            .run()?
            .numbers()?[1];
        bench.add(
            &format!("subscribe to {count} partitions, group.protocol={protocol}"),
            "milena",
            LARGE_CLUSTER.figures([millis]),
        );
    }
    let idle = Program::own("idle")
        .option("bootstrap", bootstrap)
        .option("topic", &topic.name)
        .option("partitions", count);
    let megabytes = idle.option("records", 300 * count).option("idle", bench.scaled(15)).run()?.numbers()?[0];
    bench.add(
        &format!("a producer, 15 s after 300 records to each of {count} partitions"),
        "milena",
        LARGE_CLUSTER.figures([f64::NAN, megabytes]),
    );
    drop(topic);

    let admin = Admin::new(bootstrap)?;
    for numbers in (0..count).collect::<Vec<_>>().chunks(1_000) {
        let topics = numbers.iter().map(|number| NewTopic::new(format!("topic-{number}")).partitions(1));
        block_on(async { Ok(admin.create_topics(topics).await?.all()?) })?;
    }
    let program = Program::own("first_records")
        .option("bootstrap", bootstrap)
        .option("prefix", "topic-")
        .option("topics", count);
    bench.add(
        &format!("a record to each of {count} topics"),
        "milena",
        LARGE_CLUSTER.figures([program.run()?.numbers()?[0] * 1e3]),
    );
    Ok(())
}
