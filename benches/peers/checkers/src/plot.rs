//! Plots growth curves as an SVG that is legible on light and dark backgrounds.

use std::fmt::Write;

/// A named series of points, in increasing order of x.
#[derive(Clone, Debug)]
pub(crate) struct Curve {
    pub(crate) name: String,
    pub(crate) points: Vec<(f64, f64)>,
}

/// A log-log plot.
#[derive(Clone, Debug)]
pub(crate) struct Plot {
    pub(crate) title: String,
    pub(crate) x: &'static str,
    pub(crate) y: &'static str,
    /// Number of y-axis units per second.
    pub(crate) per_second: f64,
    pub(crate) curves: Vec<Curve>,
}

const WIDTH: f64 = 560.0;
const HEIGHT: f64 = 500.0;
/// Number of plots per row.
const COLUMNS: usize = 2;
/// Margins around the axes: left, top, right and bottom. The bottom margin holds the legend.
const MARGIN: [f64; 4] = [70.0, 46.0, 20.0, 140.0];
/// Colours that readers with red-green colour blindness can distinguish, on both backgrounds (after
/// Okabe & Ito, "Color Universal Design", 2008).
const COLOURS: [&str; 5] = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#b58900"];
const STYLE: &str = "text{font:13px system-ui,sans-serif;fill:#24292f}.title{font-weight:600}\
    .grid{stroke:#8884;stroke-width:1}.axis{stroke:#888;stroke-width:1}\
    .curve{fill:none;stroke-width:2.2}@media(prefers-color-scheme:dark){text{fill:#d7dde4}}";

/// Renders `plots` in a grid, as an SVG document.
pub(crate) fn svg(plots: &[Plot]) -> String {
    let width = WIDTH * COLUMNS as f64;
    let height = HEIGHT * plots.len().div_ceil(COLUMNS) as f64;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" role=\"img\" \
         aria-label=\"Time by number of operations\">\n<style>{STYLE}</style>\n"
    );
    for (number, plot) in plots.iter().enumerate() {
        let x = WIDTH * (number % COLUMNS) as f64;
        let y = HEIGHT * (number / COLUMNS) as f64;
        let _ = writeln!(out, "<g transform=\"translate({x} {y})\">");
        plot.draw(&mut out);
        out += "</g>\n";
    }
    out + "</svg>\n"
}

impl Plot {
    fn draw(&self, out: &mut String) {
        let points = || self.curves.iter().flat_map(|curve| &curve.points);
        let x = Axis::covering(points().map(|point| point.0), MARGIN[0], WIDTH - MARGIN[2]);
        let y = Axis::covering(points().map(|point| point.1), HEIGHT - MARGIN[3], MARGIN[1]);
        draw_text(out, "title", [MARGIN[0], 20.0], "start", &self.title);
        for power in x.tick_values() {
            draw_line(out, "grid", [x.coordinate(power), y.from], [x.coordinate(power), y.to]);
            draw_text(
                out,
                "tick",
                [x.coordinate(power), y.from + 18.0],
                "middle",
                &format_count_label(power),
            );
        }
        for power in y.tick_values() {
            draw_line(out, "grid", [x.from, y.coordinate(power)], [x.to, y.coordinate(power)]);
            draw_text(
                out,
                "tick",
                [x.from - 8.0, y.coordinate(power) + 4.0],
                "end",
                &format_time_label(power / self.per_second),
            );
        }
        draw_line(out, "axis", [x.from, y.from], [x.to, y.from]);
        draw_line(out, "axis", [x.from, y.from], [x.from, y.to]);
        draw_text(out, "tick", [x.to, y.from + 38.0], "end", self.x);
        draw_text(out, "tick", [MARGIN[0], 38.0], "start", self.y);
        for (number, curve) in self.curves.iter().enumerate() {
            let colour = COLOURS[number % COLOURS.len()];
            curve.draw(out, &x, &y, colour);
            let at = [x.from + 6.0, y.from + 46.0 + 18.0 * number as f64];
            let _ = writeln!(
                out,
                "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"4.5\" fill=\"{colour}\"/>",
                at[0],
                at[1] - 4.5
            );
            draw_text(out, "name", [at[0] + 12.0, at[1]], "start", &curve.name);
        }
    }
}

impl Curve {
    fn draw(&self, out: &mut String, x: &Axis, y: &Axis, colour: &str) {
        let at: Vec<String> = self
            .points
            .iter()
            .map(|point| format!("{:.1},{:.1}", x.coordinate(point.0), y.coordinate(point.1)))
            .collect();
        let _ = writeln!(
            out,
            "<polyline class=\"curve\" stroke=\"{colour}\" points=\"{}\"/>",
            at.join(" ")
        );
        for point in &at {
            let (cx, cy) = point.split_once(',').unwrap_or_default();
            let _ = writeln!(out, "<circle cx=\"{cx}\" cy=\"{cy}\" r=\"3\" fill=\"{colour}\"/>");
        }
    }
}

/// A logarithmic axis between the image coordinates `from` and `to`.
struct Axis {
    from: f64,
    to: f64,
    /// Base-10 exponents of the first and last tick.
    exponents: [i32; 2],
}

impl Axis {
    /// Returns the smallest axis that covers `numbers` and ends on powers of ten.
    fn covering(numbers: impl Iterator<Item = f64>, from: f64, to: f64) -> Self {
        let (smallest, largest) = numbers
            .fold((f64::INFINITY, 0f64), |(smallest, largest), number| {
                (smallest.min(number), largest.max(number))
            });
        let first = smallest.min(largest).max(f64::MIN_POSITIVE).log10().floor() as i32;
        let last = largest.max(f64::MIN_POSITIVE).log10().ceil() as i32;
        Axis { from, to, exponents: [first, last.max(first + 1)] }
    }

    fn coordinate(&self, number: f64) -> f64 {
        let [first, last] = self.exponents.map(f64::from);
        self.from + (number.log10() - first) / (last - first) * (self.to - self.from)
    }

    fn tick_values(&self) -> impl Iterator<Item = f64> {
        (self.exponents[0]..=self.exponents[1]).map(|power| 10f64.powi(power))
    }
}

/// Formats a time as a tick label.
fn format_time_label(seconds: f64) -> String {
    let (number, unit) = match seconds {
        0.9.. => (seconds, "s"),
        0.9e-3.. => (seconds * 1e3, "ms"),
        0.9e-6.. => (seconds * 1e6, "µs"),
        _ => (seconds * 1e9, "ns"),
    };
    // Round away floating-point error.
    format!("{} {unit}", (number * 1e3).round() / 1e3)
}

/// Formats a count as a tick label, such as "10 k".
fn format_count_label(number: f64) -> String {
    match number {
        1e6.. => format!("{} M", number / 1e6),
        1e3.. => format!("{} k", number / 1e3),
        _ => number.to_string(),
    }
}

fn draw_line(out: &mut String, class: &str, [x1, y1]: [f64; 2], [x2, y2]: [f64; 2]) {
    let _ = writeln!(
        out,
        "<line class=\"{class}\" x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\"/>"
    );
}

fn draw_text(out: &mut String, class: &str, [x, y]: [f64; 2], anchor: &str, text: &str) {
    let _ = writeln!(
        out,
        "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{text}</text>"
    );
}
