//! Clients behind a link that is long, narrow or broken.

use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use milena_interop::proxy::{Link, ListenOptions, Proxy};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::Section;
use super::throughput::kafka;
use crate::bench::Bench;
use crate::client::{Client, Task};
use crate::host_down::PortDown;
use crate::program::Ended;
use crate::results::Figures;
use crate::workload::{Cluster, Contestant, ROUNDS, Topic, Workload};

pub const LONG: Section = Section {
    name: "links",
    title: "Links",
    text: "A proxy adds 50 ms to each round trip. It does not limit the bandwidth, and buffers up to 512 MiB of responses, so socket buffers matter
less than on a real link. Each record is 1 kB, and the consumers read batches of 16 records. The time is measured from the first Fetch or
Produce request. Slow clients are given fewer records, to keep their runs short.

All clients use their default settings, without compression. In the rows with `tuned`, consumers fetch 32 MiB, and producers use batches of
1 MB, large buffers, and requests of at least 8 MiB if they have a setting for that.",
    columns: &[("mb_per_s", "MB/s"), ("rss_mb", "peak MiB"), ("records", "records")],
    run: long_link,
};

pub const ROUND_TRIPS: Section = Section {
    name: "round-trips",
    title: "Links: round trips at the start",
    text: "A new client with default settings starts behind the same proxy. We count its sequential round trips, so requests that are in flight
together count as one. The time is measured from the first connection, and TCP handshakes are not delayed. All groups except confluent's use
the classic protocol.",
    columns: &[("round_trips", "round trips"), ("ms", "ms")],
    run: round_trips,
};

pub const NARROW: Section = Section {
    name: "narrow-links",
    title: "Links: narrow and broken",
    text: "All clients run at the same time, each with its own proxy, and are stopped after 135 s. On a slow link, a client starts with a backlog that
the link needs 60 s to carry. The *share of the link* is the fraction of the bandwidth that carries record values, measured from the first
Fetch or Produce request. `tuned` consumers fetch 128 KiB, and `tuned` producers wait 110 s for a response.

In one case, a producer sends 8 MB at 2,000 records/s, and the link falls to 50 kB/s after the first 4 MB. In another case, all
packets to the broker's address vanish, and 2 s later its host name gets a new address in `/etc/hosts`. The JVM and Go cache such lookups.",
    columns: &[
        ("link_share", "share of the link"), ("resumed_s", "continues after the new address, s"),
        ("failed", "records not delivered"), ("unfinished", "stopped or crashed"),
    ],
    run: narrow_links,
};

pub const ONE_PARTITION: &str = "50 ms, read one partition";
const SIX_PARTITIONS: &str = "50 ms, read six partitions";
const PRODUCE: &str = "50 ms, produce";
const STARTS: [&str; 3] = ["first acknowledgement", "first record", "first record in a group"];
const FALLING: &str = "the link falls to 50 kB/s";
const NEW_ADDRESS: &str = "the broker's name gets a new address";

const LONG_ROUND_TRIP: Duration = Duration::from_millis(50);
const SIZE: u64 = 1_000;
/// The records of a run that is fast despite the delay.
const MANY_RECORDS: u64 = 400_000;
/// The records of a fast producer: five seconds at 400 MB/s.
const PRODUCED_RECORDS: u64 = 2_000_000;
/// Twice the default of request.timeout.ms, and half that of delivery.timeout.ms.
const NARROW_SECONDS: u64 = 60;
const NARROW_TIMEOUT: Duration = Duration::from_secs(135);
/// It is as long as the broker's `127.0.0.1`, as the proxy requires.
const BROKER_NAME: &str = "b-01.test";
const NAME_CHANGE_DELAY: Duration = Duration::from_secs(2);

fn workload(records: u64, partitions: i32) -> Workload {
    Workload { size: SIZE, partitions, is_in_group: false, ..Workload::new(records) }
}

/// Creates a topic with batches like those of Java's default producer.
fn fill(workload: &Workload, cluster: &Cluster) -> Result<Topic> {
    let partitions = workload.partitions.to_string();
    workload
        .clone()
        .producer(&["-Xmilena.batch.max.records=16", "--partitions", &partitions])
        .fill(cluster)
}

fn with_defaults() -> Vec<Contestant> {
    Client::ALL.map(|client| Contestant::new(client, ROUNDS).with_defaults()).into()
}

fn with_defaults_and_tuned(tuning: &'static [&'static str]) -> Vec<Contestant> {
    let tuned =
        Contestant::all(&Client::ALL[1..]).into_iter().map(|peer| peer.variant("tuned", tuning));
    with_defaults().into_iter().chain(tuned).collect()
}

fn long_proxy(cluster: &Cluster) -> Result<Proxy> {
    let link = Link { round_trip: LONG_ROUND_TRIP, ..Link::default() };
    Proxy::start(&cluster.bootstrap, link, ListenOptions::default())
}

fn narrow_proxy(cluster: &Cluster, link: Link) -> Result<Proxy> {
    let listen = ListenOptions {
        has_small_buffer: true,
        has_small_segments: true,
        ..ListenOptions::default()
    };
    Proxy::start(&cluster.bootstrap, link, listen)
}

fn narrow_link(bytes_per_second: u32) -> Link {
    Link { uplink: Some(bytes_per_second), downlink: Some(bytes_per_second), ..Link::default() }
}

/// The seconds from the first Fetch or Produce request. It is an error if the records went around
/// the proxy.
fn transfer_seconds(proxy: &Proxy, records: f64, ended_at: Instant) -> Result<f64> {
    let traffic = proxy.traffic();
    let bytes = proxy.carried_bytes();
    ensure!(bytes as f64 >= records * SIZE as f64, "the proxy has carried only {bytes} bytes");
    Ok((ended_at - traffic.first_transfer_at.context("no Fetch or Produce request")?).as_secs_f64())
}

fn long_link(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;
    let many = bench.scaled(MANY_RECORDS);
    let run = |task, workload: Workload, topic: &Topic, one: &Contestant| {
        let proxy = long_proxy(&cluster)?;
        let (mut figures, ended_at) = workload.behind(&proxy).run(task, topic, one)?;
        let records = figures.get("records");
        figures.set(
            "mb_per_s",
            records * SIZE as f64 / 1e6 / transfer_seconds(&proxy, records, ended_at)?,
        );
        Ok(figures)
    };
    let contestants = |tuning| Contestant::screened(with_defaults_and_tuned(tuning));
    for (case, partitions, divisor) in [(ONE_PARTITION, 1, 10), (SIX_PARTITIONS, 6, 2)] {
        let topic = fill(&workload(many, partitions), &cluster)?;
        bench.in_turns(case, contestants(&["--fetch-bytes", "33554432"]), |one| {
            let divisor = match one.client {
                Client::Krafka => 4 * divisor,
                _ => divisor,
            };
            let records = if one.is_peer_with_defaults() { many / divisor } else { many };
            run(Task::Consume, workload(records, partitions), &topic, one)
        });
    }
    let produced = bench.scaled(PRODUCED_RECORDS);
    bench.in_turns(PRODUCE, contestants(&["--batch-bytes", "1000000"]), |one| {
        let divisor = match one.client {
            // Their default batches have 16 KiB.
            Client::Krafka if one.is_peer_with_defaults() => 200,
            Client::Java | Client::Confluent if one.is_peer_with_defaults() => 40,
            Client::Librdkafka | Client::Krafka => 5,
            _ => 1,
        };
        run(Task::Produce, workload(produced / divisor, 6), &cluster.topic(6)?, one)
    });
    Ok(())
}

fn round_trips(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;
    let one_record = workload(1, 1).producer(&["--linger", "0"]);
    let full = one_record.fill(&cluster)?;
    let growing = cluster.topic(1)?;
    let kinds = [(Task::Produce, false), (Task::Consume, false), (Task::Consume, true)];
    for (case, (task, is_in_group)) in STARTS.into_iter().zip(kinds) {
        bench.in_turns(case, with_defaults(), |one| {
            let proxy = long_proxy(&cluster)?;
            let workload = Workload { is_in_group, ..one_record.clone() }.behind(&proxy);
            workload.run(task, if task == Task::Produce { &growing } else { &full }, one)?;
            let traffic = proxy.traffic();
            // With one record, each Produce response before the last one is an error.
            let arrival = traffic
                .last_ack
                .or(traffic.first_record)
                .context("no record has passed the proxy")?;
            let time = arrival.at - traffic.connected_at.context("no connection")?;
            Ok(ROUND_TRIPS.figures([arrival.round_trips.into(), time.as_secs_f64() * 1e3]))
        });
    }
    Ok(())
}

/// A case of the narrow links.
struct Case<'a> {
    name: String,
    contestants: Vec<Contestant>,
    run: Box<dyn Fn(&Contestant) -> Result<Figures> + Sync + 'a>,
}

fn narrow_links(bench: &mut Bench) -> Result<()> {
    // The proxies have about 1,500 sockets.
    let (_, most_files) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most_files, most_files)?;
    let cluster = &kafka(bench, 1)?;
    let mut cases = Vec::new();
    let producers = |name: String, workload: Workload, link| Case {
        name,
        contestants: with_defaults_and_tuned(&["--defaults", "--timeout", "110000"]),
        run: Box::new(move |one| produce_narrow(&workload, link, cluster, one)),
    };
    let half = bench.scaled(4_000);
    let paced = ["--rate", "2000"];
    let falling = Link { fast_bytes: usize::try_from(half * SIZE)?, ..narrow_link(50_000) };
    cases.push(producers(FALLING.to_owned(), workload(2 * half, 6).producer(&paced), falling));
    for limit in [25_000, 200_000] {
        let link = narrow_link(limit);
        let workload = workload(bench.scaled(NARROW_SECONDS * u64::from(limit) / SIZE), 6);
        let topic = fill(&workload, cluster)?;
        cases.push(producers(format!("{} kB/s, produce", limit / 1_000), workload.clone(), link));
        cases.push(Case {
            name: format!("{} kB/s, consume", limit / 1_000),
            contestants: with_defaults_and_tuned(&["--fetch-bytes", "131072"]),
            run: Box::new(move |one| consume_narrow(&workload, link, &topic, one)),
        });
    }
    run_side_by_side(bench, &cases);
    // This case needs a calm machine: a program that starts slowly sends all its records at once,
    // before the fault.
    let run = Box::new(|one: &Contestant| change_address(cluster, one));
    run_side_by_side(
        bench,
        &[Case { name: NEW_ADDRESS.to_owned(), contestants: with_defaults(), run }],
    );
    Ok(())
}

fn run_side_by_side(bench: &mut Bench, cases: &[Case<'_>]) {
    thread::scope(|scope| {
        let mut runs = Vec::new();
        for Case { name, contestants, run } in cases {
            eprintln!("{name}");
            for one in (0..bench.rounds(ROUNDS)).flat_map(|_| contestants) {
                runs.push((name, &one.name, scope.spawn(move || run(one))));
                // Only the starts need CPU time.
                thread::sleep(Duration::from_millis(if one.client == Client::Java {
                    700
                } else {
                    80
                }));
            }
        }
        for (case, client, run) in runs {
            bench.add_outcome(case, client, run.join().expect("the run has not panicked"));
        }
    });
}

/// Returns `None` for a client that has begun its transfer, and then has crashed or has not ended
/// in time.
fn finished(outcome: Result<Ended>, proxy: &Proxy, one: &Contestant) -> Result<Option<Ended>> {
    match outcome {
        Err(error) if proxy.traffic().first_transfer_at.is_some() => {
            eprintln!("{} has not finished: {error:#}", one.name);
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

fn share_of_link(link: Link, records: f64, seconds: f64) -> f64 {
    let limit = link.uplink.filter(|_| link.fast_bytes == 0);
    limit.map_or(f64::NAN, |limit| records * SIZE as f64 / seconds / f64::from(limit))
}

/// Reads the topic back, and returns the number of delivered records.
fn delivered(workload: &Workload, topic: &Topic, ended: Option<&Ended>) -> Result<f64> {
    let found = topic.read_new()?;
    let acknowledged =
        ended.map_or(Ok(found.len() as f64), |ended| ended.figures().map(|all| all.get("ok")))?;
    let verdict = found.judge_counted(workload.records, acknowledged as u64);
    ensure!(
        acknowledged.is_finite() && verdict.lost + verdict.twice == 0,
        "read back: {verdict:?}"
    );
    Ok(acknowledged)
}

fn produce_narrow(
    workload: &Workload,
    link: Link,
    cluster: &Cluster,
    one: &Contestant,
) -> Result<Figures> {
    let topic = cluster.topic(workload.partitions)?;
    let proxy = narrow_proxy(cluster, link)?;
    let program = workload.clone().behind(&proxy).program(Task::Produce, &topic, one);
    let ended = finished(program.run_within(NARROW_TIMEOUT), &proxy, one)?;
    let ended_at = ended.as_ref().map_or_else(Instant::now, |ended| ended.printed_at);
    let records = delivered(workload, &topic, ended.as_ref())?;
    let share = share_of_link(link, records, transfer_seconds(&proxy, records, ended_at)?);
    Ok(NARROW.figures([share, f64::NAN, workload.records as f64 - records, ended.is_none().into()]))
}

fn consume_narrow(
    workload: &Workload,
    link: Link,
    topic: &Topic,
    one: &Contestant,
) -> Result<Figures> {
    let proxy = narrow_proxy(&topic.cluster, link)?;
    let program = workload.clone().behind(&proxy).program(Task::Consume, topic, one);
    let Some(ended) = finished(program.run_within(NARROW_TIMEOUT), &proxy, one)? else {
        return Ok(NARROW.figures([f64::NAN, f64::NAN, f64::NAN, 1.0]));
    };
    let records = ended.figures()?.get("consumed");
    ensure!(records == workload.records as f64, "{records} of {} records", workload.records);
    let share = share_of_link(link, records, transfer_seconds(&proxy, records, ended.printed_at)?);
    Ok(NARROW.figures([share, f64::NAN, 0.0, 0.0]))
}

fn change_address(cluster: &Cluster, one: &Contestant) -> Result<Figures> {
    let topic = cluster.topic(1)?;
    let hosts = tempfile::NamedTempFile::new()?;
    let proxy_at = |host, port| {
        let address = (Ipv4Addr::new(127, 0, 0, host), port).into();
        let listen = ListenOptions { address, host: BROKER_NAME, ..ListenOptions::default() };
        Proxy::start(&cluster.bootstrap, Link::default(), listen)
    };
    // The JVM also looks up the name of this machine.
    let others = std::fs::read_to_string("/etc/hosts")?;
    let point_to = |proxy: &Proxy| {
        std::fs::write(&hosts, format!("{} {BROKER_NAME}\n{others}", proxy.address().ip()))
    };
    let old = proxy_at(2, 0)?;
    let new = proxy_at(3, old.address().port())?;
    point_to(&old)?;
    let workload = workload(150, 1).producer(&["--rate", "10"]).behind(&old);
    let program = workload.program(Task::Produce, &topic, one).with_hosts(hosts.path());
    let mut running = program.start_within(NARROW_TIMEOUT)?;
    // A second after the first acknowledgement, the client has finished its start.
    while old.traffic().first_ack.is_none_or(|ack| ack.at.elapsed() < Duration::from_secs(1)) {
        if !running.is_running()? {
            return running
                .wait()
                .and_then(|_| anyhow::bail!("the program has ended before the fault"));
        }
        thread::sleep(Duration::from_millis(100));
    }
    let _silence = PortDown::new(old.address())?;
    thread::sleep(NAME_CHANGE_DELAY);
    point_to(&new)?;
    let changed_at = Instant::now();
    let ended = finished(running.wait(), &old, one)?;
    let resumed_s =
        new.traffic().first_ack.map_or(f64::NAN, |ack| (ack.at - changed_at).as_secs_f64());
    let failed = workload.records as f64 - delivered(&workload, &topic, ended.as_ref())?;
    ensure!(resumed_s.is_finite() || failed > 0.0, "all records were delivered before the fault");
    Ok(NARROW.figures([f64::NAN, resumed_s, failed, ended.is_none().into()]))
}
