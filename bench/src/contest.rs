//! Runs programs in turns and formats the results as tables.

use anyhow::Result;
use comfy_table::{CellAlignment, Table, presets::ASCII_MARKDOWN};

/// The name of a measured value, and its number of decimal places. For [`ratios`], the first two values are records per
/// second and CPU time per record.
pub type Column = (&'static str, usize);

/// A client with its results.
#[derive(Debug)]
pub struct Contestant<P> {
    /// Its name in the tables.
    pub name: String,
    /// The program to run.
    pub program: P,
    runs: Vec<Vec<f64>>,
}

impl<P> Contestant<P> {
    /// Creates a client without results.
    pub fn new(name: String, program: P) -> Self {
        Self { name, program, runs: Vec::new() }
    }
}

impl<P> Contestant<P> {
    /// The median of each value, in the order of the columns.
    #[must_use]
    pub fn medians(&self) -> Vec<f64> {
        let figures = self.runs.first().map_or(0, Vec::len);
        let of_runs = |at: usize| self.runs.iter().filter_map(|run| run.get(at)).copied().collect::<Vec<_>>();
        (0..figures).map(|at| crate::median(&of_runs(at))).collect()
    }
}

/// Runs all clients in turns, after a first round that is not measured. The order changes from round to round. `run` gets the client, the
/// round and its position. It returns the values in the order of the columns, or `None` if there was no run.
///
/// # Errors
/// The first error of `run`.
pub fn in_turns<P>(
    contestants: &mut [Contestant<P>],
    rounds: usize,
    mut run: impl FnMut(&Contestant<P>, usize, usize) -> Result<Option<Vec<f64>>>,
) -> Result<()> {
    for round in 0..=rounds {
        let mut order: Vec<usize> = (0..contestants.len()).collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            let contestant = &mut contestants[at];
            let Some(figures) = run(contestant, round, at)? else { continue };
            let which = if round == 0 { "warm-up".to_owned() } else { format!("round {round}") };
            eprintln!("{which}: {:<14} {figures:.3?}", contestant.name);
            if round > 0 {
                contestant.runs.push(figures);
            }
        }
    }
    Ok(())
}

/// The minimum, median and maximum of each value.
#[must_use]
pub fn spreads<P>(contestants: &[Contestant<P>], columns: &[Column]) -> Table {
    let heads = std::iter::once("client").chain(columns.iter().map(|(head, _)| *head));
    let rows = contestants.iter().map(|contestant| {
        let cell = |(at, (_, digits)): (usize, &Column)| {
            spread(contestant.runs.iter().filter_map(|run| run.get(at)).copied().collect(), *digits)
        };
        std::iter::once(contestant.name.clone()).chain(columns.iter().enumerate().map(cell)).collect()
    });
    table(heads.map(str::to_owned).collect(), rows)
}

/// The throughput and CPU time of the first client relative to each other one, calculated within each round. So changes of the machine's
/// speed between rounds have no effect.
#[must_use]
pub fn ratios<P>(contestants: &[Contestant<P>]) -> Table {
    let heads = ["ratio in each round", "records/s", "CPU per record"].map(str::to_owned);
    let rows = contestants.split_first().into_iter().flat_map(|(first, others)| {
        others.iter().map(move |other| {
            let ratio = |at: usize| {
                let pairs = first.runs.iter().zip(&other.runs);
                spread(pairs.filter_map(|(one, two)| Some(one.get(at)? / two.get(at)?)).collect(), 2)
            };
            vec![format!("{} : {}", first.name, other.name), ratio(0), ratio(1)]
        })
    });
    table(heads.into(), rows)
}

fn table(heads: Vec<String>, rows: impl Iterator<Item = Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(heads).add_rows(rows);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

/// Formats values as `minimum / median / maximum`.
fn spread(mut figures: Vec<f64>, digits: usize) -> String {
    figures.retain(|figure| !figure.is_nan());
    figures.sort_by(f64::total_cmp);
    match (figures.first(), figures.get(figures.len() / 2), figures.last()) {
        (Some(least), Some(middle), Some(greatest)) => {
            format!("{least:.digits$} / {middle:.digits$} / {greatest:.digits$}")
        }
        _ => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_round_is_not_counted_and_the_order_changes() {
        let mut contestants = ["a", "b"].map(|name| Contestant::new(name.to_owned(), ()));
        let mut order = String::new();
        in_turns(&mut contestants, 2, |contestant, round, at| {
            order.push_str(&contestant.name);
            Ok(Some(vec![(round * 10 + at) as f64, 1.0]))
        })
        .unwrap();
        assert_eq!(order, "abbaab");
        let lines = spreads(&contestants, &[("records/s", 0), ("CPU", 1)]).to_string();
        assert!(lines.contains("10 / 20 / 20") && lines.contains("11 / 21 / 21"), "{lines}");
        let lines = ratios(&contestants).to_string();
        assert!(lines.contains("a : b") && lines.contains("0.91 / 0.95 / 0.95"), "{lines}");
    }
}
