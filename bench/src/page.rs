//! Writes docs/benchmarks.md, docs/dev/measurements.md and the plots from the saved results.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::Result;

use crate::results::{Results, distinct, median, number, quantile};
use crate::sections::{SECTIONS, Section};
use crate::{plot, targets};

const INTRODUCTION: &str = "# Benchmarks

The clients run in turns against Apache Kafka 4.4.0, and share the machine's cores with it. The peers are franz-go 1.22, Java's client 4.4.0,
librdkafka through rdkafka 0.39, and krafka 0.28. Each run is a new process and includes its start, which costs Java and librdkafka most.
";

const COMPARISON: &str = "
## Milena and the best peer

Each case has the medians of Milena, and of the best peer for that figure. **Bold** is a peer that beats Milena. Many cases have only one
to three runs, so differences of 20 % can be noise. In some, franz-go is the only peer.

| case | figure | Milena | best peer | CPU µs/record: Milena | best peer |
|---|---|---:|---:|---:|---:|
";

const DETAILS: &str = "
The sections below have the main cases in full. A cell has the median, and in the first two columns also the range. Ratios are calculated
within each round. `drop-in` is librdkafka's program on [Milena's rdkafka package](from-rdkafka.md#keep-your-code).
The other cases are in `docs/dev/measurements.md`, and `bench/README.md` says how to repeat them.
";

const TARGETS: &str = "# Targets and measurements

`cargo run --release --bin all` in `bench/` writes this page, and [Benchmarks](../benchmarks.md), which has the setup and the main cases.
[Performance](performance.md) has the profiles, and the reasons for missed targets.

## Targets

| section | figure | target | reached | |
|---|---|---:|---:|---|
";

/// The sections that the book has in full.
const IN_BOOK: [&str; 6] = ["produce", "consume", "latency", "dead-host", "first-ack", "broker-start"];
/// The figures for which the largest value is the best.
const MORE_IS_BETTER: [&str; 2] = ["rec_per_s", "percent"];

/// The clients whose ratios are shown.
const PAIRS: [[&str; 2]; 4] = [
    ["milena", "franz-go"],
    ["drop-in", "librdkafka"],
    ["drop-in, future", "librdkafka, future"],
    ["drop-in, stream", "librdkafka, stream"],
];
/// The number of columns with a range and with ratios.
const MAIN_COLUMNS: usize = 2;

pub fn write(docs: &Path) -> Result<()> {
    let all = SECTIONS.iter().map(|section| Ok((section, Results::load(docs, section.name)?)));
    let all = all.collect::<Result<Vec<_>>>()?;
    let (mut book, mut dev) = (INTRODUCTION.to_owned(), TARGETS.to_owned());
    for origin in
        distinct(all.iter().map(|(_, results)| &*results.origin).filter(|origin| !origin.is_empty()))
    {
        writeln!(book, "\nMeasured on {origin}.")?;
    }
    book += COMPARISON;
    for (section, results) in &all {
        book.extend(results.cases().into_iter().filter_map(|case| comparison(section, results, case)));
        for target in targets::of(section.name, results) {
            writeln!(dev, "| [{}](#{}) | {target} |", section.name, anchor(section))?;
        }
    }
    book += DETAILS;
    for (section, results) in &all {
        match IN_BOOK.contains(&section.name) {
            true => book += &details(docs, section, results, "results")?,
            false => dev += &details(docs, section, results, "../results")?,
        }
    }
    for section in SECTIONS.iter().filter(|section| IN_BOOK.contains(&section.name)) {
        let link = format!("#{})", anchor(section));
        dev = dev.replace(&format!("({link}"), &format!("(../benchmarks.md{link}"));
    }
    std::fs::create_dir_all(docs.join("dev"))?;
    std::fs::write(docs.join("dev/measurements.md"), dev)?;
    Ok(std::fs::write(docs.join("benchmarks.md"), book)?)
}

fn anchor(section: &Section) -> String {
    section.title.to_lowercase().replace([':', ','], "").replace(' ', "-")
}

/// The row of a case in the table that opens the book's page. `None` if no peer has run it.
fn comparison(section: &Section, results: &Results, case: &str) -> Option<String> {
    let cells = |key: &str| {
        let figure = |client| median(&results.values(case, client, key));
        let cost = |client| if MORE_IS_BETTER.contains(&key) { -figure(client) } else { figure(client) };
        let mut peers = results.clients(case);
        peers.retain(|client| !client.starts_with("milena") && !client.starts_with("drop-in"));
        peers.retain(|peer| figure(peer).is_finite() && figure("milena").is_finite());
        let best = peers.into_iter().min_by(|one, other| cost(one).total_cmp(&cost(other)))?;
        let (ours, theirs) = (number(figure("milena")), number(figure(best)));
        let mark = if cost(best) < cost("milena") && ours != theirs { "**" } else { "" };
        Some(format!("{ours} | {mark}{theirs} ({best}){mark}"))
    };
    let (key, heading) = section.columns[0];
    let cpu = cells("cpu_us_per_rec").unwrap_or_else(|| "|".to_owned());
    Some(format!("| {case} | {heading} | {} | {cpu} |\n", cells(key)?))
}

/// Returns the text and the table of a section, and writes its plot. `folder` is the path from the page to the results.
fn details(docs: &Path, section: &Section, results: &Results, folder: &str) -> Result<String> {
    let Section { name, title, text, .. } = section;
    let mut page = format!("\n## {title}\n\n{text}\n\n{}", table(section, results));
    let Some(case) = results.cases().first().copied() else { return Ok(page) };
    if section.has_plot {
        let (key, heading) = section.columns[0];
        let bar = |client| (client, median(&results.values(case, client, key)));
        let bars: Vec<_> =
            results.clients(case).into_iter().map(bar).filter(|bar| bar.1.is_finite()).collect();
        std::fs::write(
            docs.join(format!("results/{name}.svg")),
            plot::svg(&format!("{case}: {heading}"), &bars),
        )?;
        writeln!(page, "\n![{case}: {heading}]({folder}/{name}.svg)")?;
    }
    writeln!(
        page,
        "\n[All runs as JSON]({folder}/{name}.json). `--only {name}` repeats them in {} s.",
        results.seconds
    )?;
    Ok(page)
}

pub fn table(section: &Section, results: &Results) -> String {
    let headings: Vec<_> = section.columns.iter().map(|column| column.1).collect();
    let mut table = format!(
        "| case | | runs | {} |\n|---|---|---:|{}\n",
        headings.join(" | "),
        "---:|".repeat(headings.len())
    );
    for case in results.cases() {
        let (clients, mut label) = (results.clients(case), case);
        let mut row = |name: &str, columns: usize, values: &dyn Fn(&str) -> Vec<f64>| {
            _ = write!(
                table,
                "| {} | {name} | {} |",
                std::mem::take(&mut label),
                values(section.columns[0].0).len()
            );
            for (at, (key, _)) in section.columns.iter().enumerate() {
                _ = write!(
                    table,
                    " {} |",
                    if at < columns { cell(&values(key), at < MAIN_COLUMNS) } else { String::new() }
                );
            }
            table.push('\n');
        };
        for client in &clients {
            row(client, headings.len(), &|key| results.values(case, client, key));
        }
        for pair in PAIRS {
            if section.columns[0].0 == "rec_per_s" && pair.iter().all(|client| clients.contains(client)) {
                row(&format!("**{}**", pair.join(" : ")), MAIN_COLUMNS, &|key| {
                    results.ratios(case, pair, key)
                });
            }
        }
    }
    for error in &results.errors {
        _ = writeln!(table, "\n**Failed:** {error}");
    }
    table
}

fn cell(values: &[f64], has_range: bool) -> String {
    let [least, middle, greatest] = [0.0, 0.5, 1.0].map(|at| number(quantile(values, at)));
    if has_range && least != greatest { format!("{middle} ({least} to {greatest})") } else { middle }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_judge_peers_and_targets_by_the_saved_results() -> Result<()> {
        let docs = tempfile::tempdir()?;
        let json = r#"{"origin":"a test","seconds":1,"errors":[],"runs":[
            {"case":"produce, 100 B","client":"milena","rec_per_s":30,"cpu_us_per_rec":0.1},
            {"case":"produce, 100 B","client":"franz-go","rec_per_s":10,"cpu_us_per_rec":0.05},
            {"case":"produce, 100 B","client":"franz-go","rec_per_s":20},
            {"case":"produce, 100 B","client":"milena","rec_per_s":30,"cpu_us_per_rec":0.1}]}"#;
        serde_json::from_str::<Results>(json)?.save(docs.path(), "produce")?;
        write(docs.path())?;
        let read = |name| std::fs::read_to_string(docs.path().join(name));
        let page = read("benchmarks.md")? + &read("dev/measurements.md")?;
        for part in [
            "| produce, 100 B | records/s | 30 | 15 (franz-go) | 0.100 | **0.050 (franz-go)** |",
            "| 2.25 (1.50 to 3) |",
            "≥ 2 | 1.50 | **missed**",
            "≤ 0.15 | 0.100 | met",
            "≤ 40 | - | not measured",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
        Ok(())
    }
}
