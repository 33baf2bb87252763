//! The results of a section, as they are saved in docs/results.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

/// The key of a figure, and its heading.
pub type Column = (&'static str, &'static str);

/// The numbers of one run. A missing one is NaN.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Figures(BTreeMap<String, f64>);

impl Figures {
    pub fn get(&self, key: &str) -> f64 {
        self.0.get(key).copied().unwrap_or(f64::NAN)
    }

    pub fn set(&mut self, key: &str, value: f64) {
        if value.is_finite() {
            self.0.insert(key.to_owned(), (value * 1e4).round() / 1e4);
        }
    }

    pub fn remove(&mut self, key: &str) {
        self.0.remove(key);
    }

    pub fn keep(&mut self, columns: &[Column]) {
        self.0.retain(|key, _| columns.iter().any(|column| column.0 == key));
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Run {
    pub case: String,
    pub client: String,
    #[serde(flatten)]
    pub figures: Figures,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Results {
    /// The date, the commit and the machine.
    pub origin: String,
    pub seconds: u64,
    pub errors: Vec<String>,
    /// The cases whose clients have run in a random order, each with the order of its rows in a
    /// table.
    #[serde(default)]
    pub rows: Vec<(String, Vec<String>)>,
    /// In the order in which they ran.
    pub runs: Vec<Run>,
}

impl Results {
    /// Returns no runs if the section was never measured.
    pub fn load(docs: &Path, section: &str) -> Result<Self> {
        let path = docs.join(format!("results/{section}.json"));
        if !path.exists() {
            return Ok(Self::default());
        }
        serde_json::from_slice(&fs::read(&path)?)
            .with_context(|| format!("cannot read {}", path.display()))
    }

    pub fn save(&self, docs: &Path, section: &str) -> Result<()> {
        fs::create_dir_all(docs.join("results"))?;
        let a_line_per_run = serde_json::to_string(self)?.replace("{\"case\"", "\n{\"case\"");
        Ok(fs::write(docs.join(format!("results/{section}.json")), a_line_per_run + "\n")?)
    }

    /// Returns `None` if the section was never measured.
    pub fn commit_and_machine(&self) -> Option<(&str, &str)> {
        self.origin.split_once(", commit ")?.1.split_once(", ")
    }

    pub fn cases(&self) -> Vec<&str> {
        distinct(self.runs.iter().map(|run| &*run.case))
    }

    pub fn clients(&self, case: &str) -> Vec<&str> {
        let mut clients =
            distinct(self.runs.iter().filter(|run| run.case == case).map(|run| &*run.client));
        if let Some((_, rows)) = self.rows.iter().find(|(of_case, _)| of_case == case) {
            clients.sort_by_key(|client| rows.iter().position(|row| row == client));
        }
        clients
    }

    /// A figure of each round.
    pub fn values(&self, case: &str, client: &str, key: &str) -> Vec<f64> {
        let runs = self.runs.iter().filter(|run| run.case == case && run.client == client);
        runs.map(|run| run.figures.get(key)).collect()
    }

    /// The ratio of two clients within each round, so that changes of the machine's speed have no
    /// effect.
    pub fn ratios(&self, case: &str, clients: [&str; 2], key: &str) -> Vec<f64> {
        let [ours, theirs] = clients.map(|client| self.values(case, client, key));
        ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs).collect()
    }
}

pub fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = std::collections::BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

/// 0 is the minimum, and 1 the maximum. NaN if there are no numbers.
pub fn quantile(values: &[f64], quantile: f64) -> f64 {
    let mut sorted: Vec<f64> = values.iter().copied().filter(|value| value.is_finite()).collect();
    sorted.sort_by(f64::total_cmp);
    let Some(last) = sorted.len().checked_sub(1) else { return f64::NAN };
    let rank = last as f64 * quantile;
    f64::midpoint(sorted[rank.floor() as usize], sorted[rank.ceil() as usize])
}

pub fn median(values: &[f64]) -> f64 {
    quantile(values, 0.5)
}

/// Formats the smallest and the largest value.
pub fn range(values: &[f64]) -> String {
    format!("{} to {}", number(quantile(values, 0.0)), number(quantile(values, 1.0)))
}

/// Formats a number with about three digits.
pub fn number(value: f64) -> String {
    match value.abs() {
        size if !size.is_finite() => "-".to_owned(),
        1e6.. => format!("{} M", number(value / 1e6)),
        1e4.. => format!("{} k", number(value / 1e3)),
        size if size >= 100.0 || size.fract() == 0.0 => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        1.0.. => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}
