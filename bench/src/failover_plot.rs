//! The plot at the top of the README: how long each producer waits when a broker's host dies.
//!
//! It prints the same medians and ranges as the table "A host dies", and adds the time that Kafka
//! needs to elect new leaders, because no client can be faster than that.

use std::fmt::Write as _;

use crate::client::Client;
use crate::comparison::is_peer;
use crate::plot::{self, BAR, ROW, WIDTH, rect, text};
use crate::results::{Results, median, quantile};
use crate::sections::dead_host::PRODUCER;

const MARGIN: f64 = 20.0;
const LEGEND_BASELINE: f64 = 62.0;
const BARS_TOP: f64 = 80.0;
const BARS_LEFT: f64 = 110.0;
const LONGEST_BAR: f64 = 390.0;

const STYLE: &str = "\
  .title { font-size: 18px; } .note { font-size: 12px; } .strong { font-weight: 700; }
  .election { fill: #d5d9de; } .quiet { fill: #59636e; }
  @media (prefers-color-scheme: dark) { .election { fill: #3d444d; } .quiet { fill: #a5adb7; } }
";

/// The waits of one client, in seconds.
struct Wait {
    client: &'static str,
    /// The median of the elections.
    election_s: f64,
    /// The wait beyond each election, with default timeouts.
    late_s: Vec<f64>,
    /// The same with short timeouts. It is empty for Milena, which runs only with its defaults.
    tuned_late_s: Vec<f64>,
}

/// Draws a bar for each client that has results, the shortest wait first.
pub fn svg(results: &Results) -> String {
    let waits = waits(results);
    let longest_s =
        waits.iter().map(|wait| wait.election_s + median(&wait.late_s)).fold(1.0, f64::max);
    let bars_bottom = BARS_TOP + ROW * waits.len() as f64;

    let mut out = plot::start_svg(bars_bottom + 32.0);
    _ = writeln!(out, "<style>\n{STYLE}</style>");
    text(&mut out, MARGIN, 32.0, "title", "A broker's host dies. How long do its records wait?");
    draw_legend(&mut out);

    for (row, wait) in waits.iter().enumerate() {
        draw_row(&mut out, wait, BARS_TOP + ROW * row as f64, LONGEST_BAR / longest_s);
    }

    let elections = waits.iter().map(|wait| wait.late_s.len()).max().unwrap_or(0);
    let note = format!(
        "Longest wait of a record on Apache Kafka: median and range of {elections} shared \
         elections. krafka and confluent are Rust crates."
    );
    text(&mut out, MARGIN, bars_bottom + 16.0, "note quiet", &note);
    out + "</svg>\n"
}

fn waits(results: &Results) -> Vec<Wait> {
    let mut waits = Vec::new();
    for client in Client::ALL.map(Client::name) {
        waits.push(Wait {
            client,
            election_s: median(&results.values(PRODUCER, client, "moved_s")),
            late_s: results.values(PRODUCER, client, "late_s"),
            tuned_late_s: results.values(PRODUCER, &format!("{client}, tuned"), "late_s"),
        });
    }
    waits.retain(|wait| !wait.late_s.is_empty());
    waits.sort_by(|one, other| median(&one.late_s).total_cmp(&median(&other.late_s)));
    waits
}

fn draw_legend(out: &mut String) {
    let swatch_top = LEGEND_BASELINE - 15.0;
    rect(out, BARS_LEFT, swatch_top, 16.0, "election");
    text(out, BARS_LEFT + 22.0, LEGEND_BASELINE, "", "Kafka elects new leaders");

    let x = BARS_LEFT + 210.0;
    rect(out, x, swatch_top, 8.0, "ours");
    rect(out, x + 8.0, swatch_top, 8.0, "peer");
    text(out, x + 22.0, LEGEND_BASELINE, "", "the client's extra wait, with default timeouts");

    text(out, WIDTH - MARGIN, LEGEND_BASELINE - 16.0, "end quiet", "tuned to timeouts");
    text(out, WIDTH - MARGIN, LEGEND_BASELINE, "end quiet", "of 2 s or less");
}

fn draw_row(out: &mut String, wait: &Wait, top: f64, pixels_per_s: f64) {
    let baseline = top + BAR - 5.0;
    let (colour, weight) = if is_peer(wait.client) { ("peer", "") } else { ("ours", "strong") };
    text(out, BARS_LEFT - 10.0, baseline, &format!("end {weight}"), wait.client);

    let election_width = wait.election_s * pixels_per_s;
    rect(out, BARS_LEFT, top, election_width, "election");
    text(out, BARS_LEFT + 6.0, baseline, "", &format!("{:.1} s", wait.election_s));

    let left = BARS_LEFT + election_width;
    let width = median(&wait.late_s) * pixels_per_s;
    rect(out, left, top, width, colour);
    text(out, left + width + 8.0, baseline, weight, &extra_wait(&wait.late_s));

    if !wait.tuned_late_s.is_empty() {
        text(out, WIDTH - MARGIN, baseline, "end", &extra_wait(&wait.tuned_late_s));
    }
}

fn extra_wait(rounds: &[f64]) -> String {
    let [middle, shortest, longest] = [0.5, 0.0, 1.0].map(|rank| quantile(rounds, rank));
    format!("+{middle:.1} s ({shortest:.1} to {longest:.1})")
}

#[cfg(test)]
mod tests {
    use anyhow::Result;

    use super::*;

    #[test]
    fn plot_shows_the_medians_and_ranges_of_the_measured_producers() -> Result<()> {
        let mut results = Results::default();
        for (case, client, late_s) in [
            (PRODUCER, "milena", 0.3),
            (PRODUCER, "milena", 1.5),
            (PRODUCER, "milena", 0.125),
            ("transactions", "milena", 7.0),
            (PRODUCER, "java", 14.0),
            (PRODUCER, "java", 30.0),
            (PRODUCER, "java", 15.0),
            (PRODUCER, "java, tuned", 2.0),
        ] {
            let run = serde_json::json!({
                "case": case, "client": client, "late_s": late_s, "moved_s": 8.5
            });
            results.runs.push(serde_json::from_value(run)?);
        }

        let svg = svg(&results);
        for part in [
            ">8.5 s<",
            ">+0.3 s (0.1 to 1.5)<",
            ">+15.0 s (14.0 to 30.0)<",
            ">+2.0 s (2.0 to 2.0)<",
            "3 shared elections",
        ] {
            assert!(svg.contains(part), "{part}\n{svg}");
        }
        assert!(!svg.contains(">krafka<") && !svg.contains("NaN"), "{svg}");
        Ok(())
    }
}
