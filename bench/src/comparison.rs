//! Compares Milena with the best peer, cell by cell.

use crate::results::{Column, Results, median, number, quantile};
use crate::workload::ROUNDS;

pub const CPU: &str = "cpu_us_per_rec";
pub const MEMORY: &str = "rss_mb";
/// The figures that are compared.
const MORE_IS_BETTER: [&str; 4] = ["rec_per_s", "mb_per_s", "link_share", "percent"];
const LESS_IS_BETTER: [&str; 11] = [
    CPU,
    MEMORY,
    "p50_ms",
    "p99_ms",
    "p999_ms",
    "late_s",
    "resumed_s",
    "catch_up_s",
    "failed_records",
    "round_trips",
    "ms",
];
/// A peer is a contender unless the best peer is better by this factor in each figure.
const CONTENDER_FACTOR: f64 = 1.5;

/// One figure of one case.
pub struct Cell<'a> {
    pub case: &'a str,
    pub column: Column,
    /// NaN if no run of Milena has reached a figure.
    pub ours: f64,
    pub peer: &'a str,
    pub theirs: f64,
    /// The mean of the two clients' ranges.
    pub spread: f64,
    /// Of the client with fewer runs.
    pub rounds: usize,
    /// Whether both clients have had all rounds, and the peer was ahead in each of them.
    is_peer_always_ahead: bool,
}

impl Cell<'_> {
    pub fn is_peer_ahead(&self) -> bool {
        let key = self.column.0;
        self.ours.is_nan()
            || cost(key, self.theirs) < cost(key, self.ours)
                && number(self.ours) != number(self.theirs)
    }

    /// Whether the peer is ahead in every round, or by more than the spread.
    pub fn is_lost(&self) -> bool {
        let exceeds_spread = self.ours.is_nan() || (self.ours - self.theirs).abs() > self.spread;
        self.is_peer_ahead() && (self.is_peer_always_ahead || exceeds_spread)
    }
}

pub fn is_peer(client: &str) -> bool {
    !client.starts_with("milena") && !client.starts_with("drop-in")
}

fn cost(key: &str, value: f64) -> f64 {
    if MORE_IS_BETTER.contains(&key) { 1.0 / value } else { value }
}

fn compared(columns: &[Column]) -> impl Iterator<Item = Column> {
    columns
        .iter()
        .copied()
        .filter(|(key, _)| MORE_IS_BETTER.contains(key) || LESS_IS_BETTER.contains(key))
}

/// The row with the best median among those that `is_candidate` accepts.
pub fn best<'a>(
    results: &'a Results,
    case: &str,
    key: &str,
    is_candidate: impl Fn(&str) -> bool,
) -> Option<(&'a str, f64)> {
    let rows = results.clients(case).into_iter().filter(|client| is_candidate(client));
    let medians = rows.map(|client| (client, median(&results.values(case, client, key))));
    medians
        .filter(|row| row.1.is_finite())
        .min_by(|one, other| cost(key, one.1).total_cmp(&cost(key, other.1)))
}

/// The cells in which Milena and a peer have run.
pub fn cells<'a>(results: &'a Results, columns: &[Column]) -> Vec<Cell<'a>> {
    let cell = |case: &'a str, column: Column| {
        let (peer, theirs) = best(results, case, column.0, is_peer)?;
        let runs = ["milena", peer].map(|client| results.values(case, client, column.0));
        let spread =
            runs.iter().map(|values| quantile(values, 1.0) - quantile(values, 0.0)).sum::<f64>()
                / 2.0;
        let rounds = runs[0].len().min(runs[1].len());
        let mut pairs = runs[0].iter().zip(&runs[1]);
        let is_peer_always_ahead = rounds >= ROUNDS
            && pairs.all(|(ours, theirs)| cost(column.0, *theirs) < cost(column.0, *ours));
        let ours = median(&runs[0]);
        (rounds > 0).then_some(Cell {
            case,
            column,
            ours,
            peer,
            theirs,
            spread,
            rounds,
            is_peer_always_ahead,
        })
    };
    let mut cells = Vec::new();
    for case in results.cases() {
        cells.extend(compared(columns).filter_map(|column| cell(case, column)));
    }
    cells
}

/// Whether more rounds could show this peer to be the best one in a figure.
pub fn is_contender(results: &Results, columns: &[Column], case: &str, peer: &str) -> bool {
    compared(columns).any(|(key, _)| {
        let own = cost(key, median(&results.values(case, peer, key)));
        best(results, case, key, is_peer)
            .is_some_and(|(_, best)| own <= CONTENDER_FACTOR * cost(key, best))
    })
}
