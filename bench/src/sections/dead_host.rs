//! One of three hosts dies under producers.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use milena::{Producer, Record};
use milena_bench_programs::{RecordTiming, Waits, monotonic};
use milena_interop::RealKafka;

use super::Section;
use crate::bench::{Bench, block_on};
use crate::check::Found;
use crate::client::{Client, Task};
use crate::host_down::PortDown;
use crate::program::{Ended, Program, Running};
use crate::results::{Figures, quantile};
use crate::wire::{self, Placement, Wire};
use crate::workload::{Cluster, Contestant, Topic, Workload};

pub const ONE_LOOP: Section = Section {
    name: "dead-host",
    title: "A host dies",
    text: "2,000 records/s go to 6 partitions in turn. After 12 s the host that leads two of them dies: its packets vanish, and its process stands
still. The other four have no replica there. A probe watches when Kafka moves the leaders. Afterwards all records are read back.
Milena runs alone, because it also records the latencies before and after the fault. The peers share a second fault.
All have their default timeouts, except `tuned` with 2 s for requests and connections. This is one run: the peers' waits vary.",
    columns: &[
        ("worst_s", "longest wait, s"), ("moved_s", "leaders moved after, s"), ("late_s", "difference, s"),
        ("cpu_before_us", "CPU µs/record before"), ("cpu_after_us", "until the leaders moved"), ("err", "failed"), ("lost", "lost"), ("twice", "twice"), ("disordered", "out of order"),
        ("p999_before_ms", "healthy partitions, p99.9 ms before"), ("p999_after_ms", "after"),
    ],
    has_plot: true,
    run: |bench| {
        let mut peers = Contestant::all(&Client::ALL[1..], 1, 1);
        let tuned = Contestant::all(&Client::WITHOUT_KRAFKA[1..], 1, 1).into_iter();
        peers.extend(tuned.map(|peer| peer.variant("tuned", &["--timeout", "2000"])));
        one_loop(bench, &[Contestant::new(Client::Milena, 1)])?;
        one_loop(bench, &peers)
    },
};

pub const TWO_LOOPS: Section = Section {
    name: "two-loops",
    title: "A host dies under two loops",
    text: "The same fault, watched for 23 s. Two loops share a producer with its default buffer. One sends 4,000 records/s of 1 KiB to healthy
partitions, and one 2,000/s to those of the dead host. The peers share a fault, and count whole seconds. A dash means: not within that time.",
    columns: &[("percent", "healthy partitions, % of the rate"), ("worst_percent", "in the worst second"), ("moved_s", "leaders moved after, s"), ("late_s", "the others continue, s later")],
    has_plot: false,
    run: |bench| {
        two_loops(bench, &[Contestant::new(Client::Milena, 1)])?;
        two_loops(bench, &Contestant::all(&Client::WITHOUT_KRAFKA[1..], 1, 1))
    },
};

pub const FIRST_ACK: Section = Section {
    name: "first-ack",
    title: "A dead bootstrap host",
    text: "From a new producer to its first acknowledgement. The dead host is the first, second and third bootstrap address in turn.
Milena starts within one process, each peer in a new one. krafka's time begins when it is connected.",
    columns: &[("ms", "ms")],
    has_plot: false,
    run: first_ack,
};

/// The broker whose host dies.
pub const DEAD: i32 = 3;
/// The replicas of each partition, the leader first.
const REPLICAS: [[i32; 2]; 6] = [[3, 1], [1, 2], [2, 1], [3, 2], [1, 2], [2, 1]];
/// The partitions that the dead host leads.
const SICK: [usize; 2] = [0, 3];
const FAULT_AFTER: Duration = Duration::from_secs(12);
/// The time before the fault that is measured.
const BEFORE: Duration = Duration::from_secs(7);

/// The times of a fault, on the clock that all processes share.
pub struct Fault {
    pub at: Duration,
    pub moved_at: Duration,
}

impl Fault {
    pub fn moved_s(&self) -> f64 {
        (self.moved_at - self.at).as_secs_f64()
    }
}

pub fn topic_on_dead_host(kafka: &RealKafka) -> Result<Topic> {
    PortDown::check()?;
    Cluster::of_kafka(kafka)?.placed_topic(&Placement::Given(REPLICAS.map(Vec::from).into()))
}

pub fn probe(kafka: &RealKafka) -> Result<Wire> {
    Wire::connect(&format!("127.0.0.1:{}", kafka.port(1)))
}

/// Kills the host, and calls `meanwhile` when the topic's leaders have moved. Then brings the host back, and waits for its replicas.
pub fn with_dead_host<T>(
    kafka: &RealKafka,
    topic: &Topic,
    meanwhile: impl FnOnce() -> T,
) -> Result<(Fault, T)> {
    let mut probe = probe(kafka)?;
    let (packet_loss, at) = (PortDown::new(kafka.port(DEAD as usize))?, monotonic());
    kafka.pause(DEAD as usize)?;
    let outcome = wire::wait_for_leaders(&mut probe, &topic.name, &SICK, DEAD)
        .map(|_| (Fault { at, moved_at: monotonic() }, meanwhile()));
    drop(packet_loss);
    kafka.resume(DEAD as usize)?;
    wire::wait_until_whole(&kafka.bootstrap(), &topic.name, REPLICAS.len())?;
    outcome
}

/// The run of one program across a fault.
struct FaultRun {
    topic: Topic,
    ended: Result<Ended>,
    /// The cores in use before the fault, and from then until the leaders moved.
    cores: [f64; 2],
}

fn run_across_fault(
    kafka: &RealKafka,
    contestants: &[Contestant],
    program: impl Fn(&Contestant, &Topic) -> Program,
) -> Result<(Fault, Vec<FaultRun>)> {
    let topics = contestants.iter().map(|_| topic_on_dead_host(kafka)).collect::<Result<Vec<_>>>()?;
    let running: Vec<_> =
        contestants.iter().zip(&topics).map(|(one, topic)| program(one, topic).start()).collect();
    let processes: Vec<_> =
        running.iter().map(|running| running.as_ref().ok().map(Running::process)).collect();
    let cpu_after = |pause| -> Vec<f64> {
        thread::sleep(pause);
        processes
            .iter()
            .map(|process| {
                process.and_then(|process| process.cpu().ok()).map_or(f64::NAN, |cpu| cpu.as_secs_f64())
            })
            .collect()
    };
    let [settled, before] = [FAULT_AFTER - BEFORE, BEFORE].map(cpu_after);
    let (fault, (moved, ended)) = with_dead_host(kafka, &topics[0], || {
        (cpu_after(Duration::ZERO), running.into_iter().map(|running| running?.wait()).collect::<Vec<_>>())
    })?;
    let cores = |at: usize| {
        [(before[at] - settled[at]) / BEFORE.as_secs_f64(), (moved[at] - before[at]) / fault.moved_s()]
    };
    let runs = topics
        .into_iter()
        .zip(ended)
        .enumerate()
        .map(|(at, (topic, ended))| FaultRun { topic, ended, cores: cores(at) })
        .collect();
    Ok((fault, runs))
}

fn one_loop(bench: &mut Bench, contestants: &[Contestant]) -> Result<()> {
    let (rate, timings) = (bench.scaled(2_000), bench.file("timings"));
    let workload = Workload::new(28 * rate).producer(&[
        "--rate",
        &rate.to_string(),
        "--partitions",
        "6",
        "--sick",
        "0,3",
    ]);
    let (fault, runs) = run_across_fault(&*bench.kafka(3)?, contestants, |one, topic| {
        workload
            .program(Task::Produce, topic, one)
            .args((one.client == Client::Milena).then(|| format!("--timings={timings}")))
    })?;
    let judge = |client, FaultRun { topic, ended, cores }| {
        let (figures, found) =
            (ended?.figures()?, Found::read(&topic.cluster.bootstrap, &topic.name, REPLICAS.len())?);
        let (worst_s, acknowledged) = (figures.get("sick_max_ms") / 1e3, figures.get("ok") as u64);
        let (verdict, tails) = match client {
            Client::Milena => (
                found.judge_numbered(workload.records, acknowledged),
                healthy_tails(&RecordTiming::read_all(Path::new(&timings))?, fault.at),
            ),
            _ => (found.judge_counted(workload.records, acknowledged), [f64::NAN; 2]),
        };
        let waits = [worst_s, fault.moved_s(), worst_s - fault.moved_s()];
        let cpu = cores.map(|cores| cores * 1e6 / rate as f64);
        let defects = [
            figures.get("err"),
            verdict.lost as f64,
            verdict.twice as f64,
            verdict.disordered.map_or(f64::NAN, |count| count as f64),
        ];
        Ok(ONE_LOOP.figures([&waits[..], &cpu, &defects, &tails].concat()))
    };
    for (one, run) in contestants.iter().zip(runs) {
        bench.add_outcome("a host dies", &one.name, judge(one.client, run));
    }
    Ok(())
}

/// The p99.9 of the healthy partitions, before and after the fault.
fn healthy_tails(timings: &[RecordTiming], fault_at: Duration) -> [f64; 2] {
    let healthy = timings.iter().filter(|timing| !SICK.contains(&timing.partition));
    [fault_at - BEFORE..fault_at, fault_at..Duration::MAX]
        .map(|time| Waits::of(healthy.clone().filter(|timing| time.contains(&timing.acknowledged))).p999)
}

fn two_loops(bench: &mut Bench, contestants: &[Contestant]) -> Result<()> {
    let rate = bench.scaled(6_000);
    let (fault, runs) = run_across_fault(&*bench.kafka(3)?, contestants, |one, topic| {
        one.program(Task::TwoLoops).args([&topic.cluster.bootstrap, &topic.name]).args([
            FAULT_AFTER.as_secs() + 24,
            rate,
            1_024,
        ])
    })?;
    for (one, run) in contestants.iter().zip(runs) {
        bench.add_outcome(
            "two loops",
            &one.name,
            run.ended.and_then(|ended| loop_figures(&ended, rate as f64 * 2.0 / 3.0, fault.moved_s())),
        );
    }
    Ok(())
}

/// Reads the acknowledgements of each second: `healthy/s: 1 2 3 | sick/s: 1 2 3`. The last second may be incomplete.
fn loop_figures(ended: &Ended, healthy_rate: f64, moved_s: f64) -> Result<Figures> {
    let loops = ended
        .stdout
        .split("err")
        .next()
        .and_then(|line| line.split_once('|'))
        .context("no results of the loops")?;
    let [healthy, sick] = <[&str; 2]>::from(loops).map(|text| -> Vec<f64> {
        text.split(|c: char| !c.is_ascii_digit()).filter_map(|word| word.parse().ok()).collect()
    });
    let (before, healthy) =
        healthy.split_at_checked(FAULT_AFTER.as_secs() as usize).context("too few seconds")?;
    ensure!(before.iter().any(|count| *count > 0.0), "no acknowledgement before the fault");
    let sick = sick.get(before.len()..).unwrap_or_default();
    let percents: Vec<f64> = healthy.iter().rev().skip(1).map(|count| 100.0 * count / healthy_rate).collect();
    let silent_s =
        (2..sick.len()).find(|second| sick[*second] > 0.0).map_or(f64::NAN, |second| second as f64);
    let exact_s = ended.figures()?.get("sick_max_ms") / 1e3;
    let back_s = if exact_s.is_nan() || silent_s.is_nan() { silent_s } else { exact_s };
    Ok(TWO_LOOPS.figures([
        percents.iter().sum::<f64>() / percents.len() as f64,
        quantile(&percents, 0.0),
        moved_s,
        back_s - moved_s,
    ]))
}

fn first_ack(bench: &mut Bench) -> Result<()> {
    const CASE: &str = "a dead bootstrap host";
    let kafka = bench.kafka(3)?;
    let witness = topic_on_dead_host(&kafka)?;
    let topic = witness.cluster.placed_topic(&Placement::Given(vec![vec![1, 2], vec![2, 1]]))?;
    let mut addresses: Vec<&str> = topic.cluster.bootstrap.split(',').collect();
    let mut next_bootstrap = || {
        addresses.rotate_left(1);
        addresses.join(",")
    };
    let start = |bootstrap: String| {
        block_on(async {
            Ok(FIRST_ACK.figures([first_ack_ms(&bootstrap, &topic.name, Instant::now()).await?]))
        })
    };
    // The brokers' JVMs compile the code for new connections in these starts.
    (0..bench.rounds(300)).try_for_each(|_| start(next_bootstrap()).map(drop))?;
    let milena = vec![Contestant::new(Client::Milena, 100)];
    bench.in_turns("all hosts alive", milena.clone(), |_| start(next_bootstrap()));
    let (_, outcome) = with_dead_host(&kafka, &witness, || {
        bench.in_turns(CASE, milena, |_| start(next_bootstrap()));
        let mut starts = Vec::new();
        for client in Client::ALL[1..].iter().flat_map(|client| vec![client; bench.rounds(6)]) {
            let program = client.program(Task::Produce).option("bootstrap", next_bootstrap());
            let mut running =
                program.args(["--topic", &topic.name, "--records", "1", "--linger", "0"]).start()?;
            // After this time, the program only waits for a timeout. So the next one can start.
            running.watch_until(Instant::now() + Duration::from_millis(1_500))?;
            starts.push((client, running));
        }
        for (client, running) in starts {
            let figures = running.wait()?.figures()?;
            ensure!(figures.get("ok") == 1.0, "{} has not delivered its record", client.name());
            bench.add(CASE, client.name(), FIRST_ACK.figures([figures.get("wall_s") * 1e3]));
        }
        Ok(())
    })?;
    outcome
}

/// Sends a record with a new producer. Returns the milliseconds from `start` to its acknowledgement.
pub async fn first_ack_ms(bootstrap: &str, topic: &str, start: Instant) -> Result<f64> {
    let producer = Producer::builder(bootstrap).set("linger.ms", "0").build()?;
    producer.send(Record::to(topic).value("first")).await?.await?;
    let millis = start.elapsed().as_secs_f64() * 1e3;
    producer.close(Duration::from_secs(1)).await?;
    Ok(millis)
}
