//! Writes docs/benchmarks.md and its plots from the saved results.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::Result;

use crate::results::{Results, distinct, median, number, quantile};
use crate::sections::{SECTIONS, Section};
use crate::{plot, targets};

const INTRODUCTION: &str = "# Benchmarks

`cargo run --release --bin all` in `bench/` writes this page. [Performance](dev/performance.md) has the profiles, and the reasons for missed targets.

The clients run in turns against Apache Kafka 4.4.0, and share the machine's cores with it. The peers are franz-go 1.22, Java's client 4.4.0,
librdkafka through rdkafka 0.39, and krafka 0.28. `drop-in` is librdkafka's program on [Milena's rdkafka package](from-rdkafka.md#keep-your-code).
A cell has the median of the runs, and in the first two columns also their range. Ratios are calculated within each round.
Each run is a new process and includes its start. That costs Java and librdkafka most: see the long runs under [Variations](#variations).
";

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
    let mut page = INTRODUCTION.to_owned();
    for origin in
        distinct(all.iter().map(|(_, results)| &*results.origin).filter(|origin| !origin.is_empty()))
    {
        writeln!(page, "\nMeasured on {origin}.")?;
    }
    page += "\n## Targets\n\n| section | figure | target | reached | |\n|---|---|---:|---:|---|\n";
    for (section, results) in &all {
        let anchor = section.title.to_lowercase().replace([':', ','], "").replace(' ', "-");
        for target in targets::of(section.name, results) {
            writeln!(page, "| [{}](#{anchor}) | {target} |", section.name)?;
        }
    }
    for (section @ Section { name, title, text, .. }, results) in &all {
        write!(page, "\n## {title}\n\n{text}\n\n{}", table(section, results))?;
        let Some(case) = results.cases().first().copied() else { continue };
        if section.has_plot {
            let (key, heading) = section.columns[0];
            let bar = |client| (client, median(&results.values(case, client, key)));
            let bars: Vec<_> =
                results.clients(case).into_iter().map(bar).filter(|bar| bar.1.is_finite()).collect();
            std::fs::write(
                docs.join(format!("results/{name}.svg")),
                plot::svg(&format!("{case}: {heading}"), &bars),
            )?;
            writeln!(page, "\n![{case}: {heading}](results/{name}.svg)")?;
        }
        writeln!(
            page,
            "\n[All runs as JSON](results/{name}.json). `--only {name}` repeats them in {} s.",
            results.seconds
        )?;
    }
    Ok(std::fs::write(docs.join("benchmarks.md"), page)?)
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
    fn page_judges_the_targets_by_the_saved_results() -> Result<()> {
        let docs = tempfile::tempdir()?;
        let json = r#"{"origin":"a test","seconds":1,"errors":[],"runs":[
            {"case":"produce, 100 B","client":"milena","rec_per_s":30,"cpu_us_per_rec":0.1},
            {"case":"produce, 100 B","client":"franz-go","rec_per_s":10},
            {"case":"produce, 100 B","client":"franz-go","rec_per_s":20},
            {"case":"produce, 100 B","client":"milena","rec_per_s":30,"cpu_us_per_rec":0.1}]}"#;
        serde_json::from_str::<Results>(json)?.save(docs.path(), "produce")?;
        write(docs.path())?;
        let page = std::fs::read_to_string(docs.path().join("benchmarks.md"))?;
        for part in [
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
