//! Draws faults as background bands. Kinds of fault differ by fill pattern, not by colour.

use std::fmt::{Display, Write};

use rashomon_harness::internal::events::fault_log::FaultSpan;

/// SVG fill patterns for the kinds of fault. The interactive timeline's JavaScript draws the same
/// patterns.
const FILL_PATTERNS: [&str; 4] = [
    r#"<path d="M-2 10 10 -2M6 14 14 6"/>"#,
    r#"<path d="M0 4h12M4 0v12"/>"#,
    r#"<path d="M-2 2 10 14M6 -2 14 6"/>"#,
    r#"<circle cx="3" cy="3" r="1.2"/><circle cx="9" cy="9" r="1.2"/>"#,
];

/// Returns the index in `FILL_PATTERNS` for a kind of fault.
pub(crate) fn pattern_index(kind: &str) -> usize {
    match kind {
        "cut" => 0,
        "kill" => 1,
        "hold" => 2,
        _ => 3,
    }
}

/// Returns the SVG definitions that all diagrams share: the fault patterns, the hatching of failed
/// operations and the gradient of indeterminate ones.
pub(crate) fn svg_definitions() -> String {
    let mut svg =
        String::from(r#"<svg class="definitions" width="0" height="0" aria-hidden="true"><defs>"#);
    for (number, lines) in FILL_PATTERNS.iter().enumerate() {
        // Writing to a string cannot fail.
        let _ = write!(
            svg,
            r#"<pattern id="pattern-{number}" class="pattern" width="12" height="12" patternUnits="userSpaceOnUse">{lines}</pattern>"#
        );
    }
    svg += r#"<pattern id="hatch" class="hatch" width="6" height="6" patternUnits="userSpaceOnUse"><path d="M-1 4 4-1M2 7 7 2"/></pattern>"#;
    svg += r#"<linearGradient id="fade" class="fade"><stop offset="0.45"/><stop offset="1" stop-opacity="0"/></linearGradient>"#;
    svg += "</defs></svg>";
    svg
}

/// Returns an SVG rectangle, filled with the pattern for its kind, that marks the period in which
/// `fault` was active. `x` and `width` are numbers of pixels, or percentages.
pub(crate) fn fault_band<X: Display>(
    fault: &FaultSpan,
    x: X,
    y: f64,
    width: X,
    height: f64,
) -> String {
    let class = if fault.took_effect { "band" } else { "band missed" };
    let pattern = pattern_index(&fault.kind);
    format!(
        r#"<g class="{class}"><rect class="wash" x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}"/><rect fill="url(#pattern-{pattern})" x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}"/></g>"#
    )
}

/// Assigns each interval to the first row in which it overlaps no other. Intervals that do not fit
/// in `max_rows` rows share the last row.
pub(crate) fn assign_rows(intervals: &[(f64, f64)], max_rows: usize) -> Vec<usize> {
    let mut ends: Vec<f64> = Vec::new();
    let mut assign = |&(from, to): &(f64, f64)| {
        let free = ends.iter().position(|&end| end <= from);
        let row = free.unwrap_or_else(|| {
            if ends.len() < max_rows {
                ends.push(f64::MIN);
            }
            ends.len() - 1
        });
        ends[row] = ends[row].max(to);
        row
    };
    intervals.iter().map(&mut assign).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_bands_are_placed_in_separate_rows() {
        let intervals = [(0.0, 5.0), (1.0, 2.0), (2.0, 3.0), (5.0, 6.0), (5.5, 7.0), (5.6, 8.0)];
        assert_eq!(assign_rows(&intervals, 2), [0, 1, 1, 0, 1, 1]);
        assert!(assign_rows(&[], 2).is_empty());
    }

    #[test]
    fn every_pattern_is_defined() {
        let definitions = svg_definitions();
        for kind in ["cut", "kill", "hold", "clock", "</svg>"] {
            assert!(definitions.contains(&format!("id=\"pattern-{}\"", pattern_index(kind))));
        }
    }
}
