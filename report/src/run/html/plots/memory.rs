//! Plots each process's memory use over time, to reveal leaks that do not affect the verdict.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::events::fault_log::MemoryUse;
use rashomon_harness::internal::text::figures;

use super::axis::{self, RIGHT_MARGIN, WIDTH};
use crate::run::html::markup::pixels;

const TOP_MARGIN: f64 = 10.0;
/// Minimum y coordinate of the time axis. The plot grows if its labels need more room.
const MIN_BOTTOM: f64 = 130.0;
const AXIS_HEIGHT: f64 = 24.0;
/// Minimum vertical distance between two labels, in pixels.
const LABEL_HEIGHT: f64 = 14.0;

/// Draws the plot. Returns `None` if there are fewer than two samples.
pub(crate) fn draw_memory_plot(readings: &[MemoryUse]) -> Option<Html> {
    let end = readings.last().filter(|_| readings.len() > 1)?.time_ns.max(1);
    let peak = readings.iter().flat_map(|reading| reading.bytes.values()).max()?;
    let processes: BTreeSet<&String> = readings.iter().flat_map(|it| it.bytes.keys()).collect();
    let bottom = MIN_BOTTOM.max(TOP_MARGIN + LABEL_HEIGHT * (processes.len() - 1) as f64);
    let height = bottom + AXIS_HEIGHT;
    let y = |bytes: u64| bottom - (bottom - TOP_MARGIN) * (bytes as f64 / (*peak).max(1) as f64);
    let point = |process: &String, reading: &MemoryUse| {
        Some((axis::x_of_time(reading.time_ns, end), y(*reading.bytes.get(process)?)))
    };
    let labels = processes.iter().filter_map(|process| {
        let (_, y) = readings.iter().rev().find_map(|reading| point(process, reading))?;
        Some((y, *process))
    });
    Some(html! {
        svg.plot viewBox={ "0 0 " (WIDTH) " " (height) } width=(WIDTH) height=(height) role="img"
            aria-label="Memory use of each process over time" {
            @for bytes in [peak / 2, *peak] {
                (axis::draw_grid_line(y(bytes), &figures::size(usize::try_from(bytes).unwrap_or(usize::MAX))))
            }
            @for process in &processes {
                path.line.p99[*process == "rashomon"] d=(svg_path_data(readings.iter().map(|it| point(process, it)))) {}
            }
            @for (y, process) in spread_labels(labels.collect(), bottom) {
                text.line-name.p99[process == "rashomon"] x=(WIDTH - RIGHT_MARGIN + 5.0) y=(pixels(y + 4.0)) { (process) }
            }
            (axis::draw_time_axis(end, bottom))
        }
    })
}

/// Returns SVG path data through `points`, with a gap at each `None`.
fn svg_path_data(points: impl Iterator<Item = Option<(f64, f64)>>) -> String {
    let (mut path, mut command) = (String::new(), 'M');
    for point in points {
        if let Some((x, y)) = point {
            path += &format!("{command}{x:.1} {y:.1}");
        }
        command = if point.is_some() { 'L' } else { 'M' };
    }
    path
}

/// Moves `labels` apart vertically, keeping their order and keeping them between [`TOP_MARGIN`] and
/// `bottom`. Returns them from the lowest to the highest.
fn spread_labels<T>(mut labels: Vec<(f64, T)>, bottom: f64) -> Vec<(f64, T)> {
    sort::with(&mut labels, |a, b| b.0.total_cmp(&a.0));
    let mut max_y = bottom;
    for (y, _) in &mut labels {
        *y = y.min(max_y);
        max_y = *y - LABEL_HEIGHT;
    }
    // The first pass may have pushed labels over the top edge, so push those back down.
    let mut min_y = TOP_MARGIN;
    for (y, _) in labels.iter_mut().rev() {
        *y = y.max(min_y);
        min_y = *y + LABEL_HEIGHT;
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory_sample(seconds: u64, bytes: &[(&str, u64)]) -> MemoryUse {
        let bytes = bytes.iter().map(|(name, bytes)| ((*name).to_owned(), *bytes)).collect();
        MemoryUse { time_ns: seconds * 1_000_000_000, bytes }
    }

    #[test]
    fn plotted_line_has_a_gap_while_a_process_is_down() {
        let [first, last] =
            [1, 4].map(|at| memory_sample(at, &[("n1", 10 << 20), ("n<2>", 20 << 20)]));
        let readings = [first, memory_sample(2, &[("n1", 10 << 20)]), last];
        let svg = draw_memory_plot(&readings).unwrap().into_string();
        assert_eq!(svg.matches("class=\"line\"").count(), 2);
        assert!(svg.contains(">20.0 MiB<") && svg.contains("n&lt;2&gt;"), "{svg}");
        let second = svg.split("class=\"line\" d=\"").nth(2).unwrap().split('"').next().unwrap();
        assert_eq!(second.matches('M').count(), 2, "{second}");
        assert!(draw_memory_plot(&readings[..1]).is_none() && draw_memory_plot(&[]).is_none());
    }

    #[test]
    fn labels_move_only_if_they_would_overlap() {
        assert_eq!(
            spread_labels(vec![(70.0, 'a'), (72.0, 'b'), (71.0, 'c'), (10.0, 'd')], MIN_BOTTOM),
            [(72.0, 'b'), (58.0, 'c'), (44.0, 'a'), (10.0, 'd')]
        );
    }

    #[test]
    fn labels_of_nodes_with_equal_memory_stay_apart_and_inside_the_plot() {
        let number_after = |text: &str, attribute: &str| -> f64 {
            text.split_once(attribute).unwrap().1.split('"').next().unwrap().parse().unwrap()
        };
        for nodes in [3, 5, 25] {
            let names: Vec<String> = (1..=nodes).map(|node| format!("n{node}")).collect();
            let bytes: Vec<(&str, u64)> = names.iter().map(|name| (&**name, 10 << 20)).collect();
            let svg = draw_memory_plot(&[memory_sample(1, &bytes), memory_sample(2, &bytes)])
                .unwrap()
                .into_string();
            let labels = svg.split("class=\"line-name").skip(1);
            let baselines: Vec<f64> = labels.map(|label| number_after(label, " y=\"")).collect();
            assert_eq!(baselines.len(), nodes);
            assert!(baselines.is_sorted_by(|low, high| low - high >= LABEL_HEIGHT), "{svg}");
            let inside = LABEL_HEIGHT..number_after(&svg, " height=\"");
            assert!(baselines.iter().all(|y| inside.contains(y)), "{svg}");
        }
    }
}
