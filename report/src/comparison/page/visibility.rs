//! The charts of how soon after its acknowledgement a read sees a write, with a line for each store.
//!
//! Horizontal positions are percentages, so the charts fit any screen and their text keeps its size.

use std::fmt::Write;

use rashomon_search::comparison::summary::StoreSummary;
use rashomon_search::comparison::visibility::{Step, Visibility};

use crate::comparison::{lag_notes, lag_resolution_ms};
use crate::document::Block;
use crate::document::escape::escape_html;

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
        let scale = Scale::of(stores);
        let charts = charts.map(|(title, curve)| draw_chart(title, stores, curve, &scale)).concat();
        let legend = stores.iter().enumerate().map(|(index, store)| {
            format!(
                r#"<span><svg class="swatch" viewBox="0 0 36 10" width="36" height="10" aria-hidden="true"><path class="{}" d="M0 5H36"/></svg>{}</span>"#,
                class_of(index),
                escape_html(&store.label),
            )
        });
        let legend = legend.collect::<Vec<_>>().join(" ");
        blocks.push(Block::Figure(format!(r#"<div class="curves">{charts}</div><p>{legend}</p>"#)));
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

/// The axes, which both charts share.
struct Scale {
    /// Number of labels on the time axis.
    ticks: usize,
    /// The share at the bottom.
    lowest: f64,
}

impl Scale {
    fn of(stores: &[StoreSummary]) -> Self {
        let (mut longest_ns, mut lowest) = (0, 0.9_f64);
        for probe in stores.iter().filter_map(|store| store.visibility.as_ref()) {
            for steps in [&probe.calm_curve, &probe.fault_curve] {
                let Some(last) = steps.last() else { continue };
                longest_ns = longest_ns.max(last.ns);
                lowest = lowest.min(share_at_once(steps));
            }
        }
        Scale {
            ticks: ((decades(longest_ns) - LEAD).ceil() as usize + 1).clamp(3, TICKS.len()),
            // The axis starts at a multiple of 10 % below the lowest line, so that small differences show.
            lowest: (lowest * 10.0).floor() / 10.0,
        }
    }
}

/// Returns the share of reads that see a write as soon as it is acknowledged.
fn share_at_once(steps: &[Step]) -> f64 {
    steps.iter().rfind(|step| step.ns == 0).map_or(0.0, |step| step.share)
}

/// Draws the `curve` of each store, unless none has one.
fn draw_chart(title: &str, stores: &[StoreSummary], curve: Curve, scale: &Scale) -> String {
    let curves: Vec<&[Step]> =
        stores.iter().map(|store| store.visibility.as_ref().map_or(&[][..], curve)).collect();
    if curves.iter().all(|steps| steps.is_empty()) {
        return String::new();
    }
    let Scale { ticks, lowest } = *scale;
    let x = |decades: f64| (100.0 * decades / (LEAD + (ticks - 1) as f64)).min(100.0);
    let y = |share: f64| BOTTOM - (BOTTOM - TOP) * (share - lowest) / (1.0 - lowest);
    // Writing to a string cannot fail.
    let mut svg = format!(
        r#"<figure><svg class="plot lanes" width="100%" height="{HEIGHT}" role="img" aria-label="{title}: the share of reads that see a write, by its age; the table below has the figures"><text class="lane-title" x="-48" y="14">{title}</text>"#
    );
    for (power, label) in TICKS[..ticks].iter().enumerate() {
        let _ = write!(
            svg,
            r#"<line class="grid" x1="{x:.1}%" x2="{x:.1}%" y1="{TOP}" y2="{BOTTOM}"/><text class="tick middle" x="{x:.1}%" y="{}">{label}</text>"#,
            BOTTOM + 16.0,
            x = x(LEAD + power as f64),
        );
    }
    for share in [lowest, f64::midpoint(lowest, 1.0), 1.0] {
        let _ = write!(
            svg,
            r#"<line class="grid" x2="100%" y1="{y:.1}" y2="{y:.1}"/><text class="tick end" x="-6" y="{y:.1}" dy="4">{:.0} %</text>"#,
            100.0 * share,
            y = y(share),
        );
    }
    let _ = write!(svg, r#"<svg viewBox="0 0 100 {HEIGHT}" preserveAspectRatio="none">"#);
    for (index, (store, steps)) in stores.iter().zip(curves).enumerate() {
        let Some(last) = steps.last() else { continue };
        let mut points: Vec<String> = (steps.iter().filter(|step| step.ns > 0))
            .map(|step| format!("H{:.1}V{:.0}", x(decades(step.ns)), y(step.share)))
            .collect();
        points.dedup();
        let _ = write!(
            svg,
            r#"<path class="{}" transform="translate(0 {:.1})" d="M0 {:.0}{}{}"><title>{}</title></path>"#,
            class_of(index),
            LINE_OFFSET * (index as f64 - (stores.len() - 1) as f64 / 2.0),
            y(share_at_once(steps)),
            points.concat(),
            // Nothing is known about the time after a write that was still missing.
            if last.share < 1.0 { "" } else { "H100" },
            escape_html(&store.label),
        );
    }
    svg + "</svg></svg></figure>"
}
