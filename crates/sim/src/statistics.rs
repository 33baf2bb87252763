//! [`Statistics`]: how well the clients did over many seeds, and whether the features that Java's
//! client lacks helped them.
//!
//! None of this fails a seed. Of any two policies, each does worse in some seeds, if only because
//! the fault happens to hit a different request. So a comparison says something only if it counts
//! the wins as well as the losses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::checkers::producers::places;
use crate::history::{History, Outcome};

/// What is measured in a run, and the difference below which two runs count as equal. Less is
/// better.
const MEASURES: [(&str, u128); 4] = [
    ("failed records", 1),
    ("duplicates", 1),
    ("longest time from send to commit (ms)", 1_000),
    ("longest time from commit to poll (ms)", 1_000),
];

fn measure(history: &History) -> [u128; MEASURES.len()] {
    let failed =
        history.sent.values().filter(|sent| matches!(sent.outcome, Some((_, Outcome::Failed(_)))));
    let mut written = BTreeSet::new();
    let mut duplicates = 0;
    let mut delivery = 0;
    for place in places(history) {
        if !written.insert(place.record) {
            duplicates += 1;
        } else if let Some(sent) = history.sent.get(&place.record)
            && let Some(at) = history.committed_at(place.topic_id, place.partition, place.offset)
        {
            delivery = at.saturating_sub(sent.at).as_millis().max(delivery);
        }
    }
    let mut polled = BTreeSet::new();
    let mut reading = 0;
    for read in &history.read {
        if polled.insert((read.topic, read.partition, read.offset))
            && let Some(at) = history.committed_at(
                history.archive.topic_id(read.topic),
                read.partition,
                read.offset,
            )
        {
            reading = read.at.saturating_sub(at).as_millis().max(reading);
        }
    }
    [failed.count() as u128, duplicates, delivery, reading]
}

/// The measures of many runs.
#[derive(Debug, Default)]
pub struct Statistics(BTreeMap<&'static str, Row>);

#[derive(Debug, Default)]
struct Row {
    values: Vec<u128>,
    /// The seeds that did better with Milena's additional features, and those that did worse.
    wins: Vec<u64>,
    losses: Vec<u64>,
}

impl Statistics {
    /// Adds a run. `plain` is the same seed without Milena's additional features, if that was run
    /// too.
    pub fn add(&mut self, seed: u64, history: &History, plain: Option<&History>) {
        let own = measure(history);
        let plain = plain.map_or(own, measure);
        for (((name, margin), own), plain) in MEASURES.into_iter().zip(own).zip(plain) {
            let row = self.0.entry(name).or_default();
            row.values.push(own);
            row.wins.extend((own + margin <= plain).then_some(seed));
            row.losses.extend((plain + margin <= own).then_some(seed));
        }
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, Row { values, wins, losses }) in &self.0 {
            let mut values = values.clone();
            values.sort_unstable();
            let [median, high, highest] =
                [50, 90, 100].map(|percent| values[(values.len() - 1) * percent / 100]);
            write!(
                f,
                "{name} in a seed: median {median}, 90th percentile {high}, maximum {highest}"
            )?;
            if wins.len() + losses.len() > 0 {
                let wins = wins.len();
                let examples = &losses[..losses.len().min(5)];
                write!(
                    f,
                    "; the inventions win {wins} and lose {}, such as {examples:?}",
                    losses.len()
                )?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}
