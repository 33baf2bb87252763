//! Writes docs/benchmarks.md, docs/benchmark-results.md and the plots from the saved results.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::Result;

use crate::client::Client;
use crate::comparison::{self, CPU, Cell, MEMORY};
use crate::results::{Results, distinct, median, number, quantile, range};
use crate::saved::Saved;
use crate::sections::{Section, dead_coordinator, dead_host, embedded, service, stall};
use crate::workload::ROUNDS;
use crate::{details, failover_plot, plot, summary};

const OVERVIEW: &str = "# Benchmarks

We compared Milena with up to five other Kafka clients against Apache Kafka 4.4.0. [Benchmark results](benchmark-results.md) has the tables,
and says how and on which commit they were measured.

";

const SETUP: &str = "# Benchmark results

We call the other clients *peers*. They are franz-go 1.22, Java's client 4.4.0, librdkafka 2.16 through rdkafka 0.39, `confluent` (the crate
confluent-kafka 1.0) and krafka 0.28. `drop-in` is librdkafka's program, built with [Milena's rdkafka package](from-rdkafka.md#keep-your-code).

After a warm-up, the clients run one after the other in a random order, which makes one *round*. They share the machine's cores with Apache
Kafka 4.4.0. Each run is a new process and includes its startup time, which costs Java and librdkafka the most. Each figure is the median of
at least three rounds, except for peers that are far behind. `bench/README.md` in the repository says how to repeat the measurements, and how
to print all figures with their ranges.
";

const LOSSES: &str = "
## Where a peer is ahead

We compare each client's rate, CPU time, peak memory, latency, round trips and time to recover, and the records that fail in a stall. These
are all such figures in which a peer's median is better than Milena's. **Bold** marks a peer that was ahead in every round, or by more than
the average of both clients' ranges.
";

const OTHER_CASES: &str = "
## Other cases

Each row compares Milena with the best peer. A case such as \"1000 records/s\" measures the latency at that rate. With a dead bootstrap host,
the order is fixed and Milena is first, and a slow peer can still be running when the next one starts.

In \"two loops\", one producer writes to healthy partitions and to those of [a host that dies](#a-host-dies). Its topic has two replicas,
because with three, every partition has a replica on the dead host. The rate is the mean of the 20 s after the fault, so it hides a short dip
that the client makes up for. The worst second is in `docs/results/two-loops.json` in the repository, and does not count among the figures in
which a peer is ahead.
";

/// README.md and docs/broker-dies.md show this plot too.
const FAILOVER_PLOT: &str = "results/dead-host.svg";

/// The sections that have a heading of their own in the book, in its order.
const IN_BOOK: &[&str] = &[
    "produce",
    "consume",
    "batches",
    "links",
    "narrow-links",
    "dead-host",
    "stall",
    "broker-start",
];
/// The figures that the book shows for each client, besides the first one of the section.
const BOOK_COLUMNS: [&str; 2] = [CPU, MEMORY];

/// A row of a table: the name of the section that it comes from, and its cells, which are separated
/// by `|`.
type Row = (&'static str, String);

/// Writes the pages of the book.
pub fn write(docs: &Path) -> Result<()> {
    let saved = Saved::load(docs, IN_BOOK)?;
    write_overview(docs, &saved)?;
    let mut page = SETUP.to_owned() + &origins(&saved);
    for (section, results) in
        saved.sections.iter().filter(|(_, results)| !results.errors.is_empty())
    {
        writeln!(
            page,
            "\n**Failed runs** in the section `{}`: {}.",
            section.name,
            results.errors.len()
        )?;
    }
    page += &service_section(&saved);
    page += LOSSES;
    page += &table(&saved, "case | figure | Milena | best peer", &loss_rows(&saved));
    let mut other_rows = Vec::new();
    for (section, results) in &saved.sections {
        if IN_BOOK.contains(&section.name) {
            write!(page, "\n## {}\n\n{}\n", section.title, section.text)?;
            if section.name == dead_host::ONE_LOOP.name {
                std::fs::write(docs.join(FAILOVER_PLOT), failover_plot::svg(results))?;
                writeln!(page, "\n![The wait of each client when a host dies]({FAILOVER_PLOT})")?;
            }
            page += &section_table(&saved, section, results);
        } else if section.name != service::SERVICE.name {
            other_rows.extend(best_peer_rows(section, results));
        }
    }
    page += OTHER_CASES;
    page += &table(&saved, "case | figure | Milena | best peer", &other_rows);
    Ok(std::fs::write(docs.join("benchmark-results.md"), page)?)
}

/// Writes the short page that a visitor sees first, and its plot.
fn write_overview(docs: &Path, saved: &Saved) -> Result<()> {
    std::fs::create_dir_all(docs.join("results"))?;
    std::fs::write(docs.join("results/summary.svg"), plot::svg(&summary::panels(saved)))?;
    let plot = "\n![Milena and up to five other clients](results/summary.svg)\n\nThe plot shows \
        Milena with its defaults, and each other client with the best settings that we measured.\n";
    Ok(std::fs::write(
        docs.join("benchmarks.md"),
        [OVERVIEW, &summary::sentences(saved), plot].concat(),
    )?)
}

/// Says on which commits and machines the figures were measured.
fn origins(saved: &Saved) -> String {
    let origins = || saved.sections.iter().filter_map(|(_, results)| results.commit_and_machine());
    let machines = distinct(origins().map(|(_, machine)| machine));
    match (&saved.commits()[..], &machines[..]) {
        ([], _) => String::new(),
        ([commit], [machine]) => format!("\nAll figures are from commit {commit}, on {machine}.\n"),
        _ => {
            let mut text =
                "\nThe figures are from several runs, so compare only those of one case:\n\n"
                    .to_owned();
            for machine in machines {
                let commits =
                    distinct(origins().filter(|origin| origin.1 == machine).map(|origin| origin.0));
                _ = writeln!(text, "- {} on {machine}", commits.join(", "));
            }
            text
        }
    }
}

/// Formats a table. If the figures are from several commits, it gets a column that says from which
/// one each row is.
fn table(saved: &Saved, headings: &str, rows: &[Row]) -> String {
    let is_mixed = saved.commits().len() > 1;
    let headings = if is_mixed { format!("{headings} | commit") } else { headings.to_owned() };
    let mut table = format!("\n| {headings} |\n|{}\n", "---|".repeat(headings.split('|').count()));
    for (section, cells) in rows {
        match saved.results(section).commit_and_machine() {
            Some((commit, _)) if is_mixed => _ = writeln!(table, "| {cells} | {commit} |"),
            _ => _ = writeln!(table, "| {cells} |"),
        }
    }
    table
}

fn loss_rows(saved: &Saved) -> Vec<Row> {
    let mut rows = Vec::new();
    for (section, results) in &saved.sections {
        let cells = comparison::cells(results, section.columns);
        rows.extend(
            cells
                .iter()
                .filter(|cell| cell.is_peer_ahead())
                .map(|cell| comparison_row(section, cell)),
        );
    }
    rows
}

/// Compares the first figure of each case, and its CPU time.
fn best_peer_rows(section: &Section, results: &Results) -> Vec<Row> {
    let cells = comparison::cells(results, section.columns);
    let mut rows = Vec::new();
    for case in cells.chunk_by(|one, next| one.case == next.case) {
        rows.push(comparison_row(section, &case[0]));
        let cpu_time = case[1..].iter().find(|cell| cell.column.0 == CPU);
        rows.extend(cpu_time.map(|cell| comparison_row(section, cell)));
    }
    rows
}

/// Returns the first section of the page, which shows each figure of its three clients.
fn service_section(saved: &Saved) -> String {
    let (section, results) = saved.find(service::SERVICE.name);
    let clients = service::CLIENTS.map(Client::name);
    let mut rows = Vec::new();
    for cell in comparison::cells(results, section.columns) {
        let (key, heading) = cell.column;
        let figures = clients.map(|client| number(median(&results.values(cell.case, client, key))));
        rows.push((section.name, format!("{} | {heading} | {}", cell.case, figures.join(" | "))));
    }
    let table = table(saved, &format!("case | figure | {}", clients.join(" | ")), &rows);
    format!("\n## {}\n\n{}\n{table}", section.title, section.text)
}

fn comparison_row(section: &Section, cell: &Cell<'_>) -> Row {
    let mark = if cell.is_lost() { "**" } else { "" };
    let few = if cell.rounds < ROUNDS { format!(", runs: {}", cell.rounds) } else { String::new() };
    let peer = format!("{mark}{} ({}{few}){mark}", number(cell.theirs), cell.peer);
    (section.name, format!("{} | {} | {} | {peer}", cell.case, cell.column.1, number(cell.ours)))
}

/// Returns the table of a section that has a heading of its own.
fn section_table(saved: &Saved, section: &Section, results: &Results) -> String {
    let best_peers =
        || table(saved, "case | figure | Milena | best peer", &best_peer_rows(section, results));
    let mut lines = Vec::new();
    match section.name {
        "links" => return best_peers(),
        "narrow-links" => return best_peers() + &failures_table(saved, section, results),
        "dead-host" => return dead_host_tables(saved, results),
        "stall" => return stall_table(saved, section, results),
        "broker-start" => {
            for case in results.cases() {
                let client = if case == embedded::KAFKA_START { "kafka" } else { "milena" };
                lines.push((case.to_owned(), case, client));
            }
        }
        "batches" => {
            for case in results.cases() {
                let clients = results.clients(case).into_iter();
                lines.extend(clients.map(|client| (format!("{case}: {client}"), case, client)));
            }
        }
        _ => {
            let case = results.cases().first().copied().unwrap_or_default();
            let clients = results.clients(case).into_iter();
            lines.extend(clients.map(|client| (client.to_owned(), case, client)));
        }
    }

    let others = section.columns.iter().filter(|column| BOOK_COLUMNS.contains(&column.0));
    let columns: Vec<_> = section.columns.iter().take(1).chain(others).collect();
    let mut rows = Vec::new();
    for (label, case, client) in lines {
        let figures: Vec<_> = columns
            .iter()
            .map(|(key, _)| number(median(&results.values(case, client, key))))
            .collect();
        rows.push((section.name, format!("{label} | {}", figures.join(" | "))));
    }
    let headings: Vec<_> = columns.iter().map(|column| column.1).collect();
    table(saved, &format!("program | {}", headings.join(" | ")), &rows)
}

/// Returns Milena's failures on narrow and broken links. A median would hide those of one round.
fn failures_table(saved: &Saved, section: &Section, results: &Results) -> String {
    let mut rows = Vec::new();
    for case in results.cases() {
        let worst = |key| number(quantile(&results.values(case, "milena", key), 1.0));
        let cells = format!("{case} | {} | {}", worst("failed"), worst("unfinished"));
        rows.push((section.name, cells));
    }
    table(saved, "Milena's worst round | records not delivered | stopped or crashed", &rows)
}

/// Returns the waits of all producers, and then those of Milena's other clients, which have no
/// peers.
fn dead_host_tables(saved: &Saved, results: &Results) -> String {
    let row = |label: &str, case: &str, client: &str| {
        let waits = results.values(case, client, "late_s");
        let cells = format!("{label} | {} | {}", number(median(&waits)), range(&waits));
        (dead_host::ONE_LOOP.name, cells)
    };
    let producers = results.clients(dead_host::PRODUCER).into_iter();
    let producers: Vec<_> = producers.map(|name| row(name, dead_host::PRODUCER, name)).collect();
    let others = dead_coordinator::CASES.map(|case| row(case, case, "milena"));

    table(saved, "program | wait beyond the leader change, s | range", &producers)
        + &table(
            saved,
            "Milena's other clients | wait beyond the leader change, s | range",
            &others,
        )
}

/// Returns each figure with its range, because a median would hide the failures of one round.
fn stall_table(saved: &Saved, section: &Section, results: &Results) -> String {
    let mut rows = Vec::new();
    for client in stall::CLIENTS.map(Client::name) {
        let cell = |key| details::cell(&results.values(stall::CASE, client, key), true);
        let cells: Vec<_> = section.columns.iter().map(|(key, _)| cell(key)).collect();
        rows.push((section.name, format!("{client} | {}", cells.join(" | "))));
    }
    let headings: Vec<_> = section.columns.iter().map(|column| column.1).collect();
    table(saved, &format!("program | {}", headings.join(" | ")), &rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: &str = "2026-01-02, commit abc, 2 cores";

    /// Returns the results of runs of (client, records/s, CPU).
    fn results(case: &str, origin: &str, runs: &[(&str, f64, f64)]) -> Result<Results> {
        let mut results = Results { origin: origin.to_owned(), ..Results::default() };
        for (client, rate, cpu) in runs {
            let run =
                serde_json::json!({"case": case, "client": client, "rec_per_s": rate, CPU: cpu});
            results.runs.push(serde_json::from_value(run)?);
        }
        Ok(results)
    }

    /// Returns both pages for these sections.
    fn pages_of(sections: &[(&str, Results)]) -> Result<String> {
        let docs = tempfile::tempdir()?;
        for (name, results) in sections {
            results.save(docs.path(), name)?;
        }
        write(docs.path())?;
        let read = |name| std::fs::read_to_string(docs.path().join(name));
        Ok(read("benchmarks.md")? + &read("benchmark-results.md")?)
    }

    fn pages(runs: &[(&str, f64, f64)]) -> Result<String> {
        pages_of(&[("produce", results("produce, 100 B", ORIGIN, runs)?)])
    }

    #[test]
    fn loss_is_in_the_opening_and_in_the_table() -> Result<()> {
        let page = pages(&[
            ("milena", 30.0, 0.1),
            ("franz-go", 10.0, 0.05),
            ("franz-go", 20.0, 0.05),
            ("milena", 30.0, 0.1),
        ])?;
        for part in [
            "needs 200 % to produce",
            "in 1 of 2 figures, and clearly so in 1. The clear losses are in these areas: Produce.",
            "| produce, 100 B | CPU µs/record | 0.100 | **0.050 (franz-go, runs: 2)** |",
            "All figures are from commit abc, on 2 cores.",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }

    #[test]
    fn peer_that_is_ahead_in_every_round_is_a_loss_whatever_the_spread() -> Result<()> {
        let rounds =
            [10.0, 20.0, 30.0].map(|rate| [("milena", rate, 0.1), ("franz-go", rate + 1.0, 0.5)]);
        let page = pages(rounds.as_flattened())?;
        assert!(page.contains("| produce, 100 B | records/s | 20 | **21 (franz-go)** |"), "{page}");
        Ok(())
    }

    #[test]
    fn peer_with_less_memory_is_listed_as_ahead() -> Result<()> {
        let mut results =
            results("produce, 100 B", ORIGIN, &[("milena", 30.0, 0.1), ("franz-go", 10.0, 0.5)])?;
        for (run, memory) in results.runs.iter_mut().zip([54.0, 19.0]) {
            run.figures.set(MEMORY, memory);
        }
        let page = pages_of(&[("produce", results)])?;
        for part in
            ["| produce, 100 B | peak MiB | 54 | **19 (franz-go", "in these areas: memory use."]
        {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }

    #[test]
    fn peer_that_does_better_in_a_stall_is_listed_as_ahead() -> Result<()> {
        let runs = [("milena", 0.0, 0.0), ("milena", 0.0, 0.0), ("java", 0.0, 0.0)];
        let mut results = results(stall::CASE, ORIGIN, &runs)?;
        let figures = [(0.0, 9.0), (80.0, 9.0), (0.0, 2.0)];
        for (run, (failed, catch_up_s)) in results.runs.iter_mut().zip(figures) {
            run.figures.set("failed_records", failed);
            run.figures.set("catch_up_s", catch_up_s);
        }
        let page = pages_of(&[("stall", results)])?;
        for part in [
            "| milena | 40 (0 to 80) | 9 |",
            "| a broker stalls | records failed | 40 | 0 (java",
            "| a broker stalls | catches up after, s | 9 | **2 (java",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }

    #[test]
    fn peer_within_the_spread_is_listed_but_no_loss() -> Result<()> {
        let page = pages(&[
            ("milena", 10.0, 0.1),
            ("franz-go", 20.0, 0.5),
            ("franz-go", 22.0, 0.5),
            ("milena", 30.0, 0.1),
        ])?;
        for part in [
            "in 1 of 2 figures, but never clearly.",
            "| produce, 100 B | records/s | 20 | 21 (franz-go, runs: 2) |",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }

    #[test]
    fn each_row_names_its_commit_if_there_are_several() -> Result<()> {
        let runs = [("milena", 30.0, 0.1), ("franz-go", 10.0, 0.5)];
        let page = pages_of(&[
            ("produce", results("produce, 100 B", ORIGIN, &runs)?),
            ("consume", results("consume, in a group", "2026-01-03, commit def, 2 cores", &runs)?),
        ])?;
        for part in [
            "- abc, def on 2 cores",
            "| milena | 30 | 0.100 | - | abc |",
            "| milena | 30 | 0.100 | - | def |",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }
}
