//! One of three hosts dies under producers.

use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use milena_bench_programs::monotonic;
use milena_interop::RealKafka;

use super::Section;
use super::dead_coordinator::{CASES, Callers};
use crate::bench::Bench;
use crate::client::{Client, Task};
use crate::host_down::PortDown;
use crate::program::{Ended, Program, Running};
use crate::results::{Figures, quantile};
use crate::wire::{self, Placement, Wire};
use crate::workload::{Cluster, Contestant, ROUNDS, Topic, Workload};

pub const ONE_LOOP: Section = Section {
    name: "dead-host",
    title: "A host dies",
    text: "Each producer sends 60 records/s to the 6 partitions of its own topic. The topics have three replicas and `min.insync.replicas=2`, as
[we advise](broker-dies.md#what-you-do), and the brokers have Kafka's default timeouts. All producers run at the same time, so they go through
the same election. When each has been writing for at least 5 s, the host that leads two partitions of each topic dies: its packets vanish, and
its process is frozen. We measure the longest wait of a record for these two partitions, and subtract the time that Kafka needs to move the
leaders, which a separate client observes. A run fails if a record is lost or duplicated. If a client seems to recover before the leaders
have moved, the round is repeated for all. To leave CPU time for the clients, the brokers run without the JVM's optimising compiler.

There are five rounds, after one that warms up the brokers' JVMs. All clients use their default timeouts, except that `tuned` peers allow 2 s
for requests and connections. franz-go gets only 0.2 s for a connection, because it works through its queued requests one by one, and tries to
connect twice for each. It may also refresh its metadata every 250 ms. We have not measured what such settings cost when a broker is merely
slow.

The wait can include a second that no client can avoid. The new leader acknowledges a record only when the surviving follower has copied it.
If that follower asks before the new leader has learned of its election, it gets an error, and pauses for `replica.fetch.backoff.ms`, which is
1 s by default. This happens only in some elections, and five rounds can miss it. Also, the brokers and eleven producers keep two cores busy
during the election, so a difference of a few tenths of a second says little.

The second table shows Milena's consumers, transactions and admin clients, which repeat their call every 100 ms during the same failures. The
dead host is also their coordinator. The consumers read from a live producer, so their wait includes its failover.",
    columns: &[
        ("late_s", "wait beyond the leader change, s"),
        ("worst_s", "longest wait, s"),
        ("moved_s", "leaders moved after, s"),
        ("err", "failed"),
    ],
    run: all_rounds,
};

pub const TWO_LOOPS: Section = Section {
    name: "two-loops",
    title: "A host dies under two loops",
    text: "The same fault, watched for 20 s, but with two replicas, so that four partitions have no replica on the dead host and stay healthy.
Two loops share a producer with its default buffer. One sends 2,000 records/s of 2 KiB to healthy partitions, and one 1,000/s to those of the
dead host. The programs end with records in flight, so the topic must have at least the acknowledged ones.",
    columns: &[
        ("percent", "healthy partitions, % of the rate"),
        ("worst_percent", "in the worst second"),
        ("moved_s", "leaders moved after, s"),
    ],
    run: |bench| (0..bench.rounds(ROUNDS)).try_for_each(|_| two_loops(bench)),
};

pub const FIRST_ACK: Section = Section {
    name: "first-ack",
    title: "A dead bootstrap host",
    text: "We measure the time from creating a producer in a new process to its first acknowledgement. One of the three bootstrap addresses is dead,
and we try it in each position of the list.",
    columns: &[("ms", "ms")],
    run: first_ack,
};

pub const PRODUCER: &str = "a host dies";
/// The broker whose host dies.
const DEAD: i32 = 3;
/// The replicas of each partition, the leader first.
type Replicas = [&'static [i32]; PARTITIONS];
const PARTITIONS: usize = 6;
const THREE_REPLICAS: Replicas =
    [&[3, 1, 2], &[1, 2, 3], &[2, 3, 1], &[3, 2, 1], &[1, 3, 2], &[2, 1, 3]];
/// With three replicas on three brokers, every partition waits for the dead host until Kafka has
/// removed it from the in-sync replicas. Only this placement leaves some partitions healthy.
const TWO_REPLICAS: Replicas = [&[3, 1], &[1, 2], &[2, 1], &[3, 2], &[1, 2], &[2, 1]];
/// The partitions that the dead host leads.
const SICK: [usize; 2] = [0, 3];
/// An election adds a second to every wait or to none, so this section needs more rounds than the
/// others.
const ELECTIONS: usize = 5;
/// The host dies when every program has been writing to it for this time.
const WRITING_TIME: Duration = Duration::from_secs(5);
/// The time that a program has for its first records.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The programs send for this number of seconds. It covers the starts of the other programs, and
/// then the election or the watched time.
const SENDING_SECONDS: u64 = 50;
/// The programs end when their records are acknowledged, which can be a minute after the election.
const RUN_TIMEOUT: Duration = Duration::from_secs(180);
/// The healthy loop is measured for this number of seconds after the fault.
const WATCHED_SECONDS: usize = 20;
/// The time for which the callers go on after the leader change.
const WATCH_TIME: Duration = Duration::from_secs(5);
/// How often a fault is played before its round fails.
const FAULT_ATTEMPTS: usize = 3;

/// The times of a fault, on the clock that all processes share.
struct Fault {
    at: Duration,
    moved_at: Duration,
}

impl Fault {
    fn moved_s(&self) -> f64 {
        (self.moved_at - self.at).as_secs_f64()
    }
}

fn topic_on_dead_host(kafka: &RealKafka, replicas: Replicas) -> Result<Topic> {
    PortDown::check()?;
    Cluster::of_kafka(kafka)?.placed_topic(&Placement::Given(replicas.map(Vec::from).into()))
}

fn probe(kafka: &RealKafka) -> Result<Wire> {
    Wire::connect(&format!("127.0.0.1:{}", kafka.port(1)))
}

/// Kills the host, and calls `meanwhile` when the topic's leaders have moved. Then brings the host
/// back, and waits for its replicas.
fn with_dead_host<T>(
    kafka: &RealKafka,
    topic: &Topic,
    meanwhile: impl FnOnce() -> T,
) -> Result<(Fault, T)> {
    let mut probe = probe(kafka)?;
    let packet_loss = PortDown::new((Ipv4Addr::LOCALHOST, kafka.port(DEAD as usize)).into())?;
    let at = monotonic();
    kafka.pause(DEAD as usize)?;
    let outcome = wire::wait_for_leaders(&mut probe, &topic.name, &SICK, DEAD)
        .map(|_| (Fault { at, moved_at: monotonic() }, meanwhile()));
    drop(packet_loss);
    kafka.resume(DEAD as usize)?;
    wire::wait_until_whole(&kafka.bootstrap(), &topic.name, PARTITIONS)?;
    outcome
}

/// The run of one program across a fault.
struct FaultRun {
    topic: Topic,
    ended: Result<Ended>,
}

/// Starts the programs, and kills the host when all of them are writing to it.
///
/// A fault at a fixed time would not do. A client that is still connecting meets its timeout for
/// connections, and not the much longer one for requests. The programs start one after the other,
/// because their starts would otherwise compete for the cores.
fn run_across_fault<T>(
    kafka: &RealKafka,
    replicas: Replicas,
    contestants: &[Contestant],
    program: impl Fn(&Contestant, &Topic) -> Program,
    after_leader_change: impl FnOnce() -> T,
) -> Result<(Fault, T, Vec<FaultRun>)> {
    let topics = contestants
        .iter()
        .map(|_| topic_on_dead_host(kafka, replicas))
        .collect::<Result<Vec<_>>>()?;
    let mut doomed = Wire::connect(&format!("127.0.0.1:{}", kafka.port(DEAD as usize)))?;
    let mut wait_for_writes = |one: &Contestant, topic: &Topic| {
        wire::wait_for_writes(&mut doomed, &topic.name, &SICK, START_TIMEOUT)
            .with_context(|| format!("{} is not writing before the fault", one.name))
    };

    let mut running = Vec::new();
    for (one, topic) in contestants.iter().zip(&topics) {
        let started_at = Instant::now();
        running.push(program(one, topic).start_within(RUN_TIMEOUT)?);
        wait_for_writes(one, topic)?;
        eprintln!("{} is writing after {:.1?}", one.name, started_at.elapsed());
    }
    thread::sleep(WRITING_TIME);
    contestants.iter().zip(&topics).try_for_each(|(one, topic)| wait_for_writes(one, topic))?;

    let (fault, (outcome, ended)) = with_dead_host(kafka, &topics[0], || {
        (after_leader_change(), running.into_iter().map(Running::wait).collect::<Vec<_>>())
    })?;
    Ok((
        fault,
        outcome,
        topics.into_iter().zip(ended).map(|(topic, ended)| FaultRun { topic, ended }).collect(),
    ))
}

fn all_rounds(bench: &mut Bench) -> Result<()> {
    // These brokers have only the JVM's quick compiler. The optimising one would keep two cores
    // busy through all rounds, and delay the elections.
    bench.stop_kafka();
    let kafka = RealKafka::builder().brokers(3).start()?;

    let mut contestants = Contestant::all(&Client::ALL);
    contestants.extend(Contestant::all(&Client::ALL[1..]).into_iter().map(with_short_timeouts));

    // The brokers' JVMs load their code for elections in the first failover. Its times do not
    // count, but a lost record does.
    for outcome in one_election(&kafka, &Contestant::all(&[Client::Milena]))? {
        outcome.figures.context("the warm-up")?;
    }

    for _ in 0..bench.rounds(ELECTIONS) {
        add_first_plausible(bench, || one_election(&kafka, &contestants))?;
    }
    Ok(())
}

fn with_short_timeouts(peer: Contestant) -> Contestant {
    match peer.client {
        Client::FranzGo => peer.variant("tuned", &["--timeout", "2000", "--dial-timeout", "200"]),
        _ => peer.variant("tuned", &["--timeout", "2000"]),
    }
}

/// Plays one fault under these producers and Milena's other clients.
fn one_election(kafka: &RealKafka, producers: &[Contestant]) -> Result<Vec<Outcome>> {
    let topic = topic_on_dead_host(kafka, THREE_REPLICAS)?;
    let callers = Callers::start(probe(kafka)?, DEAD, &topic)?;
    let (fault, calls, mut outcomes) = one_loop(kafka, producers, || {
        thread::sleep(WATCH_TIME);
        callers.stop()
    })?;

    for (case, calls) in CASES.into_iter().zip(calls?) {
        let figures = |worst_s| wait_figures(&fault, worst_s, calls.errors.into());
        let figures = calls.resumed_s(fault.at).map(figures);
        outcomes.push(Outcome { case, client: "milena".to_owned(), figures });
    }
    Ok(outcomes)
}

/// What one client has done during a fault.
struct Outcome {
    case: &'static str,
    client: String,
    figures: Result<Figures>,
}

/// Plays a fault, and adds its outcomes unless a client seems to have recovered before the
/// election.
///
/// No client can do that, so the probe has seen the election late. Then the other figures of that
/// fault cannot be trusted either, and it is played again.
fn add_first_plausible(
    bench: &mut Bench,
    mut play: impl FnMut() -> Result<Vec<Outcome>>,
) -> Result<()> {
    for _ in 0..FAULT_ATTEMPTS {
        let outcomes = play()?;
        let is_early =
            |outcome: &&Outcome| outcome.figures.as_ref().is_ok_and(|all| all.get("late_s") < 0.0);
        if let Some(Outcome { case, client, .. }) = outcomes.iter().find(is_early) {
            eprintln!(
                "{case}, {client}: it has recovered before the election, so the round is rejected"
            );
            continue;
        }

        for Outcome { case, client, figures } in outcomes {
            bench.add_outcome(case, &client, figures);
        }
        return Ok(());
    }
    bail!("in each of {FAULT_ATTEMPTS} attempts, a client has recovered before the election")
}

fn wait_figures(fault: &Fault, worst_s: f64, failed: f64) -> Figures {
    ONE_LOOP.figures([worst_s - fault.moved_s(), worst_s, fault.moved_s(), failed])
}

fn one_loop<T>(
    kafka: &RealKafka,
    contestants: &[Contestant],
    after_leader_change: impl FnOnce() -> T,
) -> Result<(Fault, T, Vec<Outcome>)> {
    // Almost every record is a request of its own, which the brokers replicate. At higher rates,
    // two cores could not carry eleven producers.
    const RATE: u64 = 60;
    // The first records wait for the start of their program, so they do not count.
    let warm_up_s = WRITING_TIME.as_secs() - 1;
    let workload = Workload::new(SENDING_SECONDS * RATE).producer(&[
        "--rate",
        &RATE.to_string(),
        "--partitions",
        "6",
        "--sick",
        "0,3",
        "--warm-up",
        &warm_up_s.to_string(),
    ]);
    let program = |one: &Contestant, topic: &Topic| workload.program(Task::Produce, topic, one);
    let (fault, outcome, runs) =
        run_across_fault(kafka, THREE_REPLICAS, contestants, program, after_leader_change)?;
    let judge = |client, FaultRun { topic, ended }| {
        let figures = ended?.figures()?;
        let found = topic.read_new()?;
        let acknowledged = figures.get("ok") as u64;
        let verdict = match client {
            Client::Milena => found.judge_numbered(workload.records, acknowledged),
            _ => found.judge_counted(workload.records, acknowledged),
        };
        ensure!(
            verdict.lost + verdict.twice + verdict.disordered.unwrap_or(0) == 0,
            "read back: {verdict:?}"
        );
        Ok(wait_figures(
            &fault,
            figures.get("sick_max_ms") / 1e3,
            (workload.records - acknowledged) as f64,
        ))
    };
    let mut outcomes = Vec::new();
    for (one, run) in contestants.iter().zip(runs) {
        outcomes.push(Outcome {
            case: PRODUCER,
            client: one.name.clone(),
            figures: judge(one.client, run),
        });
    }
    Ok((fault, outcome, outcomes))
}

fn two_loops(bench: &mut Bench) -> Result<()> {
    let rate = bench.scaled(3_000);
    let contestants = Contestant::all(&Client::WITHOUT_KRAFKA);
    let program = |one: &Contestant, topic: &Topic| {
        let program = one.program(Task::TwoLoops).args([&topic.cluster.bootstrap, &topic.name]);
        program.args([SENDING_SECONDS, rate, 2_048])
    };
    let (fault, (), runs) =
        run_across_fault(&*bench.kafka(3)?, TWO_REPLICAS, &contestants, program, || ())?;
    for (one, run) in contestants.iter().zip(runs) {
        bench.add_outcome(
            "two loops",
            &one.name,
            loop_figures(run, rate as f64 * 2.0 / 3.0, fault.moved_s()),
        );
    }
    Ok(())
}

/// Reads the acknowledgements of each second: `healthy/s: 1 2 3 | sick/s: 1 2 3`.
fn loop_figures(
    FaultRun { topic, ended }: FaultRun,
    healthy_rate: f64,
    moved_s: f64,
) -> Result<Figures> {
    let stdout = ended?.stdout;
    let loops = stdout
        .split("err")
        .next()
        .and_then(|line| line.split_once('|'))
        .context("no results of the loops")?;
    let [healthy, sick] = <[&str; 2]>::from(loops).map(|text| -> Vec<f64> {
        text.split(|c: char| !c.is_ascii_digit()).filter_map(|word| word.parse().ok()).collect()
    });
    let verdict =
        topic.read_new()?.judge_counted(u64::MAX, healthy.iter().chain(&sick).sum::<f64>() as u64);
    ensure!(verdict.lost == 0, "read back: {verdict:?}");

    let percents: Vec<f64> =
        after_fault(&healthy, &sick)?.iter().map(|count| 100.0 * count / healthy_rate).collect();
    let mean = percents.iter().sum::<f64>() / percents.len() as f64;
    // Records that were in flight at the fault can make it a little more than 100.
    Ok(TWO_LOOPS.figures([mean.round().min(100.0), quantile(&percents, 0.0), moved_s]))
}

/// Returns the counts of the healthy loop in the watched seconds.
///
/// Each program counts from its own start, so the fault is found in its own counts: the host has
/// died in the last second before those in which the sick loop gets no acknowledgement.
fn after_fault<'a>(healthy: &'a [f64], sick: &[f64]) -> Result<&'a [f64]> {
    let is_fault = |seconds: &[f64]| seconds[0] > 0.0 && seconds[1..] == [0.0; 3];
    let fault = sick.windows(4).position(is_fault).context("the sick loop has never stalled")?;
    healthy.get(fault..fault + WATCHED_SECONDS).context("too few seconds after the fault")
}

fn first_ack(bench: &mut Bench) -> Result<()> {
    let kafka = bench.kafka(3)?;
    let witness = topic_on_dead_host(&kafka, THREE_REPLICAS)?;
    let topic = witness.cluster.placed_topic(&Placement::Given(vec![vec![1, 2], vec![2, 1]]))?;
    let mut addresses: Vec<&str> = topic.cluster.bootstrap.split(',').collect();
    let mut next_program = |client: Client| {
        addresses.rotate_left(1);
        let program = client.program(Task::Produce).option("bootstrap", addresses.join(","));
        program.args(["--topic", &topic.name, "--records", "1", "--linger", "0"])
    };
    // The brokers' JVMs compile the code for new connections in these starts.
    let mut records = bench.scaled(100);
    (0..records).try_for_each(|_| next_program(Client::Milena).run().map(drop))?;
    let (_, outcome) = with_dead_host(&kafka, &witness, || -> Result<()> {
        let mut starts = Vec::new();
        for client in Client::ALL.iter().flat_map(|client| vec![client; bench.rounds(ROUNDS)]) {
            let mut running = next_program(*client).start()?;
            // After this time, the program only waits for a timeout. So the next one can start.
            running.watch_until(Instant::now() + Duration::from_millis(1_500))?;
            starts.push((client, running));
        }
        for (client, running) in starts {
            let figures = running.wait()?.figures()?;
            ensure!(figures.get("ok") == 1.0, "{} has not delivered its record", client.name());
            bench.add(
                "a dead bootstrap host",
                client.name(),
                FIRST_ACK.figures([figures.get("wall_s") * 1e3]),
            );
            records += 1;
        }
        Ok(())
    })?;
    outcome?;
    topic.read_new()?.expect(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watched_seconds_begin_with_the_fault_however_late_the_program_has_started() -> Result<()> {
        let healthy: Vec<f64> = (0..45).map(f64::from).collect();
        for start in 0..20 {
            let sick = [vec![0.0; start], vec![900.0; 6], vec![0.0; 9], vec![900.0; 10]].concat();
            let watched = after_fault(&healthy, &sick)?;
            assert_eq!(watched, &healthy[start + 5..][..WATCHED_SECONDS]);
        }
        assert!(after_fault(&healthy, &[900.0; 45]).is_err());
        Ok(())
    }

    #[test]
    fn round_with_a_recovery_before_the_election_is_repeated_for_all_clients() -> Result<()> {
        let run = |bench: &mut Bench| {
            let mut rounds = [[12.0, -0.6], [13.0, 1.0]].into_iter();
            add_first_plausible(bench, || {
                let outcome = |late_s| Outcome {
                    case: PRODUCER,
                    client: "java".to_owned(),
                    figures: Ok(ONE_LOOP.figures([late_s])),
                };
                Ok(rounds.next().context("a third round")?.map(outcome).into())
            })
        };
        let results = Bench::new(false)?.measure("dead-host", run, ONE_LOOP.columns);
        assert_eq!(results.values(PRODUCER, "java", "late_s"), [13.0, 1.0]);
        Ok(())
    }
}
