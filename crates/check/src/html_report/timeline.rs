//! The timeline of a report: faults, leaders and the rate of each client, in rows with one time
//! axis.
//!
//! Positions are percentages, so the drawing fits any width, and its text keeps its size.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use indicatif::HumanCount;
use milena_broker::report::{FaultSpan, LeaderChange, Report};

use super::escaped::Escaped;

/// The maximum number of rows of each kind.
const MAX_ROWS: usize = 36;
const MAX_TICKS: u64 = 8;
/// The number of broker colours in the style sheet.
const COLOURS: i32 = 5;

pub(super) fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}

struct TimeAxis {
    end_ms: u64,
}

impl TimeAxis {
    fn percent(&self, ms: u64) -> f64 {
        ms.min(self.end_ms) as f64 * 100.0 / self.end_ms as f64
    }

    /// Returns the attribute that places an element. Without `to_ms`, it reaches the end.
    fn place(&self, from_ms: u64, to_ms: Option<u64>) -> String {
        let left = self.percent(from_ms);
        let right = self.percent(to_ms.unwrap_or(self.end_ms).max(from_ms));
        format!(r#"style="left:{left:.2}%;width:{:.2}%""#, right - left)
    }

    /// The distance between two ticks: the first of 100, 200, 500, 1,000, ... ms that needs no more
    /// than [`MAX_TICKS`].
    fn tick_ms(&self) -> u64 {
        let steps = (2..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        steps.into_iter().find(|step| self.end_ms / step < MAX_TICKS).unwrap_or(self.end_ms)
    }
}

pub(super) fn write_timeline(f: &mut Formatter<'_>, report: &Report) -> fmt::Result {
    let timeline = &report.timeline;
    if timeline.faults.is_empty() && timeline.leaders.is_empty() && timeline.rates.is_empty() {
        return Ok(());
    }

    let axis = TimeAxis { end_ms: report.duration_ms.max(1) };
    f.write_str(r#"<div class="part timeline"><div class="shades">"#)?;
    for fault in &timeline.faults {
        write!(f, "<i {}></i>", axis.place(fault.from_ms, fault.to_ms))?;
    }
    f.write_str("</div>")?;

    write_faults(f, &axis, &timeline.faults)?;
    write_leaders(f, &axis, &timeline.leaders)?;
    write_rates(f, &axis, report)?;

    f.write_str(r#"<span></span><div class="axis">"#)?;
    let tick_ms = axis.tick_ms();
    for ms in (0..=axis.end_ms / tick_ms).map(|tick| tick * tick_ms) {
        write!(
            f,
            r#"<span style="left:{:.2}%">{}</span>"#,
            axis.percent(ms),
            seconds(ms).replace(".0", "")
        )?;
    }
    writeln!(f, "</div></div>")
}

/// Writes a heading and the first rows. `track` draws one.
fn write_rows<L: Display, T>(
    f: &mut Formatter<'_>,
    heading: &str,
    rows: &[(L, T)],
    track: impl Fn(&mut Formatter<'_>, &T) -> fmt::Result,
) -> fmt::Result {
    if !rows.is_empty() {
        write!(f, "<h3>{heading}</h3>")?;
    }
    for (label, row) in rows.iter().take(MAX_ROWS) {
        write!(f, r#"<span>{}</span>"#, Escaped(label))?;
        track(f, row)?;
    }
    if rows.len() > MAX_ROWS {
        write!(f, "<span>and {} more</span><div></div>", rows.len() - MAX_ROWS)?;
    }
    writeln!(f)
}

fn write_faults(f: &mut Formatter<'_>, axis: &TimeAxis, faults: &[FaultSpan]) -> fmt::Result {
    let mut rows = Vec::<(&String, Vec<&FaultSpan>)>::new();
    for fault in faults {
        match rows.iter_mut().take(MAX_ROWS).find(|(text, _)| **text == fault.description) {
            Some((_, row)) => row.push(fault),
            None => rows.push((&fault.description, vec![fault])),
        }
    }

    write_rows(f, "Faults", &rows, |f, faults| {
        f.write_str(r#"<div class="track">"#)?;
        for fault in faults {
            let from = seconds(fault.from_ms);
            let to = fault.to_ms.map_or("the end".to_owned(), seconds);
            let place = axis.place(fault.from_ms, fault.to_ms);
            write!(f, r#"<i class="fault" {place} title="from {from} to {to}"></i>"#)?;
        }
        f.write_str("</div>")
    })
}

fn write_leaders(f: &mut Formatter<'_>, axis: &TimeAxis, changes: &[LeaderChange]) -> fmt::Result {
    let mut partitions = BTreeMap::<_, Vec<&LeaderChange>>::new();
    for change in changes {
        partitions.entry((&change.topic, change.partition)).or_default().push(change);
    }

    let mut rows: Vec<_> =
        partitions.into_iter().map(|((topic, id), row)| (format!("{topic}-{id}"), row)).collect();
    if rows.len() > MAX_ROWS {
        // Not all rows fit, so put the partitions whose leader has changed first.
        rows.sort_by_key(|(_, changes)| changes.len() == 1);
    }

    write_rows(
        f,
        "Leaders <small>the number is the broker; hatched: no leader</small>",
        &rows,
        |f, changes| {
            f.write_str(r#"<div class="track">"#)?;
            for (index, LeaderChange { at_ms, leader, .. }) in changes.iter().enumerate() {
                let place = axis.place(*at_ms, changes.get(index + 1).map(|next| next.at_ms));
                let at = seconds(*at_ms);
                if *leader < 0 {
                    write!(f, r#"<i class="leaderless" {place} title="no leader from {at}"></i>"#)?;
                } else {
                    let colour = leader % COLOURS;
                    write!(f, r#"<i class="b{colour}" {place} "#)?;
                    write!(f, r#"title="broker {leader} from {at}">{leader}</i>"#)?;
                }
            }
            f.write_str("</div>")
        },
    )
}

/// The records that one client has written or read in each step of the timeline.
struct RateRow<'a> {
    /// `writes` or `reads`, which is also a class in the style sheet.
    verb: &'static str,
    steps: &'a [u64],
    peak: u64,
}

fn write_rates(f: &mut Formatter<'_>, axis: &TimeAxis, report: &Report) -> fmt::Result {
    let step_ms = report.timeline.step_ms.max(1);
    let mut rows = Vec::new();
    for rate in &report.timeline.rates {
        for (verb, steps) in [("writes", &rate.records_written), ("reads", &rate.offsets_read)] {
            if let Some(&peak) = steps.iter().max().filter(|peak| **peak > 0) {
                rows.push((format!("{verb}: {}", rate.client), RateRow { verb, steps, peak }));
            }
        }
    }

    write_rows(f, "Records per second", &rows, |f, &RateRow { verb, steps, peak }| {
        let width = axis.end_ms as f64 / step_ms as f64;
        write!(f, r#"<div class="rate {verb}"><svg viewBox="0 0 {width:.3} 100" "#)?;
        f.write_str(r#"preserveAspectRatio="none" aria-hidden="true">"#)?;
        f.write_str(r#"<path d="M0 100"#)?;

        let top = scale_top(steps).min(peak);
        for records in steps {
            write!(f, "V{:.0}h1", 100.0 - 100.0 * (*records as f64 / top as f64).min(1.0))?;
        }

        let rate = |records: u64| HumanCount(records.saturating_mul(1000).div_ceil(step_ms));
        write!(f, r#"V100z"/></svg><small>{}"#, rate(top))?;
        if peak > top {
            write!(f, " (bursts up to {} are cut)", rate(peak))?;
        }
        f.write_str("</small></div>")
    })
}

/// Returns the top of the scale: twice the median of the steps with records. The peak would not do,
/// because a burst can be a hundred times the usual rate, which would then be invisible.
fn scale_top(steps: &[u64]) -> u64 {
    let mut busy: Vec<u64> = steps.iter().copied().filter(|records| *records > 0).collect();
    busy.sort_unstable();
    busy.get(busy.len() / 2).map_or(1, |median| median.saturating_mul(2))
}
