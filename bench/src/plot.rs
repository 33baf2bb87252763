//! A plot with a bar for each client in each panel, as an SVG file without external resources.

use std::fmt::Write as _;

use crate::comparison::is_peer;
use crate::results::number;

pub const WIDTH: f64 = 820.0;
/// The room for the number beside a bar, and for each letter of a name.
const NUMBER: f64 = 70.0;
const LETTER: f64 = 7.5;
const TOP: f64 = 50.0;
pub const ROW: f64 = 30.0;
pub const BAR: f64 = 20.0;

/// Colours that colour-blind readers can distinguish, on light and dark backgrounds.
const STYLE: &str = "\
  text { font: 13px system-ui, sans-serif; fill: #1c1c1c; }
  .title { font-size: 15px; font-weight: 600; }
  .end { text-anchor: end; }
  .ground { fill: #ffffff; }
  .peer { fill: #e09a5f; } .ours { fill: #3d8fd1; }
  @media (prefers-color-scheme: dark) {
    text { fill: #ececec; } .ground { fill: #14171a; } .peer { fill: #b8702f; } .ours { fill: #2f7fc0; }
  }
";

pub struct Panel<'a> {
    pub title: String,
    /// The value of each client.
    pub bars: Vec<(&'a str, f64)>,
}

/// Draws the panels, two side by side. The bars start at zero.
pub fn svg(panels: &[Panel<'_>]) -> String {
    let rows = panels.iter().map(|panel| panel.bars.len()).max().unwrap_or(0);
    let panel_width = WIDTH / panels.len().min(2) as f64;
    let panel_height = TOP + ROW * rows as f64 + 10.0;
    let height = panel_height * panels.len().div_ceil(2) as f64;
    let mut out = start_svg(height);
    for (at, Panel { title, bars }) in panels.iter().enumerate() {
        let x = panel_width * (at % 2) as f64;
        let y = panel_height * (at / 2) as f64;
        let longest = bars.iter().map(|bar| bar.1).fold(f64::MIN_POSITIVE, f64::max);
        let names = 30.0 + LETTER * bars.iter().map(|bar| bar.0.len()).max().unwrap_or(0) as f64;
        text(&mut out, x + 20.0, y + 30.0, "title", title);
        for (row, (client, value)) in bars.iter().enumerate() {
            let left = x + names;
            let top = y + TOP + ROW * row as f64;
            let width = ((panel_width - names - NUMBER) * value / longest).max(1.0);
            let class = if is_peer(client) { "peer" } else { "ours" };
            text(&mut out, left - 10.0, top + 15.0, "end", client);
            rect(&mut out, left, top, width, class);
            text(&mut out, left + width + 8.0, top + 15.0, "", &number(*value));
        }
    }
    out + "</svg>\n"
}

/// Returns the opening tag, the style and the background of a plot.
pub fn start_svg(height: f64) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         width=\"{WIDTH}\" height=\"{height}\" role=\"img\">\n<style>\n{STYLE}</style>\n<rect \
         class=\"ground\" width=\"{WIDTH}\" height=\"{height}\"/>\n"
    )
}

/// Draws a bar, or a part of one.
pub fn rect(out: &mut String, x: f64, y: f64, width: f64, class: &str) {
    _ = writeln!(
        out,
        "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{BAR}\"/>"
    );
}

pub fn text(out: &mut String, x: f64, y: f64, class: &str, text: &str) {
    _ = writeln!(out, "<text x=\"{x:.1}\" y=\"{y:.1}\" class=\"{class}\">{}</text>", escape(text));
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_fit_into_the_plot_and_have_labels() {
        let svg = svg(&[Panel {
            title: "wait".to_owned(),
            bars: vec![("milena", 9.6), ("a < b", 61.1)],
        }]);
        for part in [">9.60</text>", ">61.1</text>", "a &lt; b", "width=\"675.0\""] {
            assert!(svg.contains(part), "{part}\n{svg}");
        }
        assert!(
            svg.starts_with("<svg ") && svg.ends_with("</svg>\n") && !svg.contains("NaN"),
            "{svg}"
        );
    }
}
