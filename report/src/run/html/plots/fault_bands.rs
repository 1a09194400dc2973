//! Draws faults as background bands. Kinds of fault differ by fill pattern, not by colour.

use maud::{Html, html};
use rashomon_harness::internal::events::fault_log::FaultSpan;

use crate::run::html::markup::pixels;

/// Returns the number of the fill pattern for a kind of fault. The timeline's script draws the same
/// patterns.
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
pub(crate) fn svg_definitions() -> Html {
    let patterns = [
        html! { path d="M-2 10 10 -2M6 14 14 6" {} },
        html! { path d="M0 4h12M4 0v12" {} },
        html! { path d="M-2 2 10 14M6 -2 14 6" {} },
        html! { circle cx="3" cy="3" r="1.2" {} circle cx="9" cy="9" r="1.2" {} },
    ];
    html! {
        svg.definitions width="0" height="0" aria-hidden="true" { defs {
            @for (number, shapes) in patterns.iter().enumerate() {
                pattern.pattern id={ "pattern-" (number) } width="12" height="12" patternUnits="userSpaceOnUse" { (shapes) }
            }
            pattern.hatch id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" { path d="M-1 4 4-1M2 7 7 2" {} }
            linearGradient.fade id="fade" { stop offset="0.45" {} stop offset="1" stop-opacity="0" {} }
        } }
    }
}

/// Draws a rectangle, filled with the pattern for its kind, that marks the period in which `fault` was
/// active. `x` and `width` are numbers of pixels, or percentages.
pub(crate) fn fault_band(fault: &FaultSpan, x: &str, y: f64, width: &str, height: f64) -> Html {
    let (y, height) = (pixels(y), pixels(height));
    html! {
        g.band.missed[!fault.took_effect] {
            rect.wash x=(x) y=(y) width=(width) height=(height) {}
            rect fill={ "url(#pattern-" (pattern_index(&fault.kind)) ")" } x=(x) y=(y) width=(width) height=(height) {}
        }
    }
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
        let definitions = svg_definitions().into_string();
        for kind in ["cut", "kill", "hold", "clock", "</svg>"] {
            assert!(definitions.contains(&format!("id=\"pattern-{}\"", pattern_index(kind))));
        }
    }
}
