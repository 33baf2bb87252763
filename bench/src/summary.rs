//! The book's summary of the benchmarks: one plot and a few results. All figures and losses come
//! from the results.

use crate::client::Client;
use crate::comparison::{self, CPU, Cell, MEMORY, best, is_peer};
use crate::plot::Panel;
use crate::results::{distinct, median, number, range};
use crate::saved::Saved;
use crate::sections::{Section, dead_host, embedded, links, service};

const WAITING_TASK: [&str; 3] = ["service", service::ONE_TASK_WITHOUT_LINGER, "rec_per_s"];
const MANY_TASKS: [&str; 3] = ["service", service::MANY_TASKS, CPU];
const PRODUCE: [&str; 3] = ["produce", "produce, 100 B", CPU];
const CONSUME: [&str; 3] = ["consume", "consume, in a group", CPU];
const LINK: [&str; 3] = ["links", links::ONE_PARTITION, "mb_per_s"];
const DEAD_HOST: [&str; 3] = ["dead-host", dead_host::PRODUCER, "late_s"];

/// Milena's plain row, and the best row of each peer.
pub fn panels(saved: &Saved) -> Vec<Panel<'static>> {
    let titles = [
        ("A task awaits each record: records/s", WAITING_TASK),
        ("256 tasks, 1 kB, TLS: CPU µs/record, less is better", MANY_TASKS),
        ("Produce 100 B: CPU µs/record, less is better", PRODUCE),
        ("Consume 100 B: CPU µs/record, less is better", CONSUME),
        ("Read a partition 50 ms away: MB/s", LINK),
        ("A host dies: s beyond the leader change", DEAD_HOST),
    ];
    let panel = |(title, [section, case, key]): (&str, [&str; 3])| {
        let bar = |name: &'static str| {
            let is_its_row = |row: &str| row == name || is_peer(row) && row.starts_with(name);
            Some((name, best(saved.results(section), case, key, is_its_row)?.1))
        };
        Panel {
            title: title.to_owned(),
            bars: Client::ALL.map(Client::name).into_iter().filter_map(bar).collect(),
        }
    };
    titles.map(panel).into()
}

pub fn sentences(saved: &Saved) -> String {
    let figure = |[section, case, key]: [&str; 3], client: &str| {
        median(&saved.results(section).values(case, client, key))
    };
    let ours = |cell| number(figure(cell, "milena"));
    let peer = |[section, case, key]: [&str; 3], is_tuned: bool| {
        best(saved.results(section), case, key, |row| {
            is_peer(row) && row.ends_with(", tuned") == is_tuned
        })
        .map_or(("none", f64::NAN), |(row, value)| (row.trim_end_matches(", tuned"), value))
    };
    let percent = |cell: [&str; 3]| (100.0 * figure(cell, "milena") / peer(cell, false).1).round();
    let share = |cell| format!("{} %", number(percent(cell)));
    let shares = |section, word: &str| {
        let cases = saved.results(section).cases().into_iter().filter(|case| case.contains(word));
        let percents: Vec<f64> = cases.map(|case| percent([section, case, CPU])).collect();
        format!("{} %", range(&percents))
    };
    let rate = |is_tuned| {
        let (name, rate) = peer(LINK, is_tuned);
        format!("{} MB/s ({name})", number(rate))
    };
    let waits_of = |row: &str| saved.results(DEAD_HOST[0]).values(DEAD_HOST[1], row, DEAD_HOST[2]);
    let waits = |is_tuned: bool| {
        let mut rows = saved.results(DEAD_HOST[0]).clients(DEAD_HOST[1]);
        rows.retain(|row| is_peer(row) && row.ends_with(", tuned") == is_tuned);
        let waits: Vec<f64> = rows.into_iter().flat_map(waits_of).collect();
        range(&waits)
    };
    let kafka_start_s = figure(["broker-start", embedded::KAFKA_START, "ms"], "kafka") / 1e3;
    [
        format!(
            "**The work of a service.** With [keyed, compressed JSON of 1 kB, mostly over \
            TLS](benchmark-results.md#the-work-of-a-service), Milena needs {} of the CPU time of \
            the better of franz-go and librdkafka, depending on the case. A task that awaits each \
            record sends {} a second, and {} with the better of those two.",
            shares("service", ""),
            ours(WAITING_TASK),
            number(peer(WAITING_TASK, false).1)
        ),
        format!(
            "**CPU time at full speed.** For [records of 100 \
            bytes](benchmark-results.md#produce), Milena needs {} to produce and {} to consume, \
            compared with the best other client. It needs {} [for 1 KiB over \
            TLS](benchmark-results.md#other-cases), and {} for records of 16 KiB.",
            share(PRODUCE),
            share(CONSUME),
            shares("tls", ""),
            shares("variations", "16 KiB")
        ),
        format!(
            "**Distant brokers.** With default settings, Milena reads a partition that is [50 ms \
            away](benchmark-results.md#links) at {} MB/s. The best other client reaches {}, or {} \
            when tuned.",
            ours(LINK),
            rate(false),
            rate(true)
        ),
        format!(
            "**Failover.** When [a broker's host dies](benchmark-results.md#a-host-dies), \
            Milena's records wait {} s longer than Kafka needs to elect new leaders. In the same \
            elections, the other clients add {} s with their defaults, and {} s when they are \
            tuned to timeouts of 2 s or less.",
            range(&waits_of("milena")),
            waits(false),
            waits(true)
        ),
        format!(
            "**Starting a test cluster.** Three [embedded \
            brokers](benchmark-results.md#the-embedded-broker-start) start and acknowledge a \
            record in {} ms. Three Kafka brokers take {} s.",
            ours(["broker-start", "in memory", "ms"]),
            number(kafka_start_s)
        ),
        losses(saved),
    ]
    .map(|sentence| format!("- {sentence}\n"))
    .concat()
}

fn losses(saved: &Saved) -> String {
    let cells = saved.cells();
    let ahead = cells.iter().filter(|cell| cell.is_peer_ahead()).count();
    let mut areas = Vec::new();
    for (section, results) in &saved.sections {
        for cell in comparison::cells(results, section.columns).iter().filter(|cell| cell.is_lost())
        {
            areas.push(area_of(section, cell));
        }
    }
    let clearly = match cells.iter().filter(|cell| cell.is_lost()).count() {
        0 => "but never clearly".to_owned(),
        count => format!(
            "and clearly so in {count}. The clear losses are in these areas: {}",
            distinct(areas.into_iter()).join(", ")
        ),
    };
    format!(
        "**Where Milena loses.** [Another client is \
         ahead](benchmark-results.md#where-a-peer-is-ahead) in {ahead} of {} figures, {clearly}.",
        cells.len()
    )
}

/// Describes a figure for a visitor who has not seen the tables.
fn area_of(section: &Section, cell: &Cell<'_>) -> &'static str {
    if cell.column.0 == MEMORY {
        return "memory use";
    }
    match section.name {
        "service" => "some cases of a service",
        "latency" => "latency and CPU time at low rates",
        "links" | "narrow-links" => "some cases on distant or slow links",
        "stall" => "recovery from a stalled broker",
        "first-ack" => "startup with a dead bootstrap host",
        "round-trips" => "round trips at startup",
        "three-brokers" => "producing to three brokers",
        "variations" => "other record sizes or settings",
        _ => section.title,
    }
}
