//! All figures of a section with their ranges, for the terminal. The book has only a part of them.

use std::fmt::Write as _;

use crate::results::{Results, number, quantile};
use crate::sections::Section;

/// The clients whose ratios are shown.
const PAIRS: [[&str; 2]; 5] = [
    ["milena", "franz-go"],
    ["milena, batches", "milena"],
    ["drop-in", "librdkafka"],
    ["drop-in, future", "librdkafka, future"],
    ["drop-in, stream", "librdkafka, stream"],
];
/// The number of columns with a range and with ratios.
const MAIN_COLUMNS: usize = 2;

/// Returns the title, the text, the origin and the table of a section.
pub fn section(section: &Section, results: &Results) -> String {
    let Section { title, text, .. } = section;
    let Results { origin, seconds, .. } = results;
    format!(
        "## {title}\n\n{text}\n\nMeasured in {seconds} s on {origin}.\n\n{}",
        table(section, results)
    )
}

pub fn table(section: &Section, results: &Results) -> String {
    let headings: Vec<_> = section.columns.iter().map(|column| column.1).collect();
    let mut table = format!(
        "| case | | runs | {} |\n|---|---|---:|{}\n",
        headings.join(" | "),
        "---:|".repeat(headings.len())
    );
    for case in results.cases() {
        let clients = results.clients(case);
        let mut label = case;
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
                    if at < columns {
                        cell(&values(key), at < MAIN_COLUMNS)
                    } else {
                        String::new()
                    }
                );
            }
            table.push('\n');
        };
        for client in &clients {
            row(client, headings.len(), &|key| results.values(case, client, key));
        }
        for pair in PAIRS {
            if section.columns[0].0.ends_with("_per_s")
                && pair.iter().all(|client| clients.contains(client))
            {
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

/// Formats the median, and with `has_range` also the range if the values differ.
pub fn cell(values: &[f64], has_range: bool) -> String {
    let [least, middle, greatest] = [0.0, 0.5, 1.0].map(|at| number(quantile(values, at)));
    if has_range && least != greatest {
        format!("{middle} ({least} to {greatest})")
    } else {
        middle
    }
}
