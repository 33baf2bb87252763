//! A plot with a bar for each client, as an SVG file without external resources.

use std::fmt::Write as _;

use crate::results::number;

const WIDTH: f64 = 820.0;
/// The area of the bars.
const LEFT: f64 = 190.0;
const RIGHT: f64 = 730.0;
const TOP: f64 = 50.0;
const ROW: f64 = 30.0;
const BAR: f64 = 20.0;

/// Colours that colour-blind readers can distinguish, on light and dark backgrounds.
const STYLE: &str = "\
  text { font: 13px system-ui, sans-serif; fill: #1c1c1c; }
  .title { font-size: 17px; font-weight: 600; }
  .end { text-anchor: end; }
  .ground { fill: #ffffff; }
  .peer { fill: #e09a5f; } .ours { fill: #3d8fd1; }
  @media (prefers-color-scheme: dark) {
    text { fill: #ececec; } .ground { fill: #14171a; } .peer { fill: #b8702f; } .ours { fill: #2f7fc0; }
  }
";

/// Draws the value of each client. The bars start at zero.
pub fn svg(title: &str, bars: &[(&str, f64)]) -> String {
    let longest = bars.iter().map(|bar| bar.1).fold(f64::MIN_POSITIVE, f64::max);
    let height = TOP + ROW * bars.len() as f64 + 10.0;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" width=\"{WIDTH}\" height=\"{height}\" role=\"img\">\n\
         <style>\n{STYLE}</style>\n<rect class=\"ground\" width=\"{WIDTH}\" height=\"{height}\"/>\n"
    );
    text(&mut out, 20.0, 30.0, "title", title);
    for (row, (client, value)) in bars.iter().enumerate() {
        let (top, width) = (TOP + ROW * row as f64, (RIGHT - LEFT) * value / longest);
        let class =
            if client.starts_with("milena") || client.starts_with("drop-in") { "ours" } else { "peer" };
        text(&mut out, LEFT - 10.0, top + 15.0, "end", client);
        _ = writeln!(
            out,
            "<rect class=\"{class}\" x=\"{LEFT}\" y=\"{top}\" width=\"{width:.1}\" height=\"{BAR}\"/>"
        );
        text(&mut out, LEFT + width + 8.0, top + 15.0, "", &number(*value));
    }
    out + "</svg>\n"
}

fn text(out: &mut String, x: f64, y: f64, class: &str, text: &str) {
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
        let svg = svg("wait", &[("milena", 9.6), ("a < b", 61.1)]);
        for part in [">9.60</text>", ">61.1</text>", "a &lt; b", "width=\"540.0\""] {
            assert!(svg.contains(part), "{part}\n{svg}");
        }
        assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n") && !svg.contains("NaN"), "{svg}");
    }
}
