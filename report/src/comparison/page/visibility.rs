//! The charts of how soon after its acknowledgement a read sees a write, with a line for each store.
//!
//! Horizontal positions are percentages, so the charts fit any screen and their text keeps its size.

use maud::{Html, html};
use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::visibility::{Step, Visibility};

use crate::comparison::{lag_notes, lag_resolution_ms};
use crate::document::Block;
use crate::run::html::markup::{percentage, pixels};

/// The upper and lower edge of the plot, and the height of a chart, in pixels.
const TOP: f64 = 30.0;
const BOTTOM: f64 = 200.0;
const HEIGHT: f64 = 224.0;
/// The labels of the time axis. Each is ten times the one before.
const TICKS: [&str; 7] = ["1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s", "1000 s"];
/// The time axis is logarithmic, and starts this many powers of ten before its first label.
const LEAD: f64 = 0.5;
/// Number of colours and of dash patterns. Each of the first twenty stores has its own pair.
const COLOURS: usize = 5;
const DASHES: usize = 4;
/// Each store's line is drawn this many pixels below the one before, so that equal lines stay visible.
const LINE_OFFSET: f64 = 2.5;

type Curve = fn(&Visibility) -> &[Step];

/// Returns the section with one chart for the writes without faults, and one for the others.
pub(super) fn section(stores: &[StoreSummary]) -> Block {
    let charts: [(&str, Curve); 2] = [
        ("Without faults", |probe| &probe.calm_curve),
        ("During faults, and the repair after them", |probe| &probe.fault_curve),
    ];
    let mut blocks = Vec::new();
    if let Some(resolution) = lag_resolution_ms(stores) {
        let ticks = tick_count(stores);
        blocks.push(Block::Figure(html! {
            div.curves { @for (title, curve) in charts { (draw_chart(title, stores, curve, ticks)) } }
            p {
                @for (index, store) in stores.iter().enumerate() {
                    span {
                        svg.swatch viewBox="0 0 36 10" width="36" height="10" aria-hidden="true" {
                            path class=(class_of(index)) d="M0 5H36" {}
                        }
                        (store.label)
                    }
                    " "
                }
            }
        }));
        blocks.push(Block::note(format!(
            "The share of reads that see a write (vertical), by the time since its acknowledgement \
             (horizontal). A probe wrote keys of its own once, and read each at every node until it \
             appeared. Refused reads are left out. The longest times have a resolution of {resolution} ms. \
             Lines are drawn slightly apart, so that none hides another.",
        )));
    }
    blocks.extend(lag_notes(stores).into_iter().map(|note| Block::note(format!("Note: {note}."))));
    Block::section_with_id("visibility", "How soon a write is visible", blocks)
}

fn class_of(store: usize) -> String {
    format!("curve colour{} dashes{}", store % COLOURS, store % DASHES)
}

/// Returns the position of `ns` on the time axis, in powers of ten from its start.
fn decades(ns: u64) -> f64 {
    ((ns as f64 / 1e6).log10() + LEAD).max(0.0)
}

/// Returns the number of labels on the time axis, which both charts share.
fn tick_count(stores: &[StoreSummary]) -> usize {
    let probes = stores.iter().filter_map(|store| store.visibility.as_ref());
    let ends = probes.flat_map(|probe| [probe.calm_curve.last(), probe.fault_curve.last()]);
    let longest_ns = ends.flatten().map(|step| step.ns).max().unwrap_or(0);
    ((decades(longest_ns) - LEAD).ceil() as usize + 1).clamp(3, TICKS.len())
}

/// Returns the share of reads that see a write as soon as it is acknowledged.
fn share_at_once(steps: &[Step]) -> f64 {
    steps.iter().rfind(|step| step.ns == 0).map_or(0.0, |step| step.share)
}

/// Draws the `curve` of each store, unless none has one.
fn draw_chart(title: &str, stores: &[StoreSummary], curve: Curve, ticks: usize) -> Html {
    let curves: Vec<&[Step]> =
        stores.iter().map(|store| store.visibility.as_ref().map_or(&[][..], curve)).collect();
    if curves.iter().all(|steps| steps.is_empty()) {
        return Html::default();
    }
    let x = |decades: f64| (decades / (LEAD + (ticks - 1) as f64)).min(1.0);
    let y = |share: f64| BOTTOM - (BOTTOM - TOP) * share;
    let path_of = |steps: &[Step]| {
        let mut points: Vec<String> = (steps.iter().filter(|step| step.ns > 0))
            .map(|step| format!("H{:.1}V{:.0}", 100.0 * x(decades(step.ns)), y(step.share)))
            .collect();
        points.dedup();
        // Nothing is known about the time after a write that was still missing.
        let end = if steps.last()?.share < 1.0 { "" } else { "H100" };
        Some(format!("M0 {:.0}{}{end}", y(share_at_once(steps)), points.concat()))
    };
    html! {
        figure { svg.plot.lanes width="100%" height=(HEIGHT) role="img"
            aria-label={ (title) ": the share of reads that see a write, by its age; the tables have the figures" } {
            text.lane-title x="-48" y="14" { (title) }
            @for (power, label) in TICKS[..ticks].iter().enumerate() {
                @let x = percentage(x(LEAD + power as f64));
                line.grid x1=(x) x2=(x) y1=(TOP) y2=(BOTTOM) {}
                text.tick.middle x=(x) y=(BOTTOM + 16.0) { (label) }
            }
            @for percent in [0, 50, 100] {
                @let y = pixels(y(f64::from(percent) / 100.0));
                line.grid x2="100%" y1=(y) y2=(y) {}
                text.tick.end x="-6" y=(y) dy="4" { (percent) " %" }
            }
            svg viewBox={ "0 0 100 " (HEIGHT) } preserveAspectRatio="none" {
                @for (index, (store, steps)) in stores.iter().zip(curves).enumerate() {
                    @if let Some(path) = path_of(steps) {
                        @let offset = LINE_OFFSET * (index as f64 - (stores.len() - 1) as f64 / 2.0);
                        path class=(class_of(index)) transform={ "translate(0 " (pixels(offset)) ")" } d=(path) {
                            title { (store.label) }
                        }
                    }
                }
            }
        } }
    }
}
