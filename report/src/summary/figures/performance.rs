//! Plots each store's availability and latency, with a dot for each run. Each dot is a link that
//! selects its run.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::text::figures::span;
use rashomon_search::triage::measures::Measures;
use rashomon_search::triage::record::Ending;

use super::{Place, Run, Runs, Store};
use crate::document::Block;

/// Number of dots in all plots together, unless there are hundreds of stores.
const DOTS_MAX: usize = 6_000;
/// Runs that would hide each other share a dot. For that, a strip is divided into at most this many
/// columns and lanes.
const COLUMNS_MAX: usize = 100;
const COLUMNS_MIN: usize = 4;
const LANES_MAX: usize = 5;
/// The height of a strip and its margin, in pixels.
const STRIP_HEIGHT: usize = 40;
const STRIP_MARGIN: usize = 5;
/// Number of intervals on the axis of latency that still leaves room for their labels.
const INTERVALS_MAX: u32 = 4;

/// The plots, and the runs to which they link.
#[derive(Default)]
pub(in crate::summary) struct Performance {
    pub(in crate::summary) blocks: Vec<Block>,
    /// The worst run of each strip.
    pub(super) outliers: BTreeSet<Place>,
    pub(super) plotted: BTreeSet<Place>,
}

#[derive(Clone, Copy, PartialEq)]
enum Metric {
    Availability,
    MedianLatency,
    TailLatency,
}

impl Metric {
    const ALL: [Metric; 3] = [Metric::Availability, Metric::MedianLatency, Metric::TailLatency];

    fn title(self) -> &'static str {
        match self {
            Metric::Availability => "Availability",
            Metric::MedianLatency => "Median latency",
            Metric::TailLatency => "99th percentile of latency",
        }
    }

    /// Returns the value in thousandths or in nanoseconds.
    fn value(self, measures: &Measures) -> Option<u64> {
        match self {
            Metric::Availability => measures.available_permille.map(u64::from),
            Metric::MedianLatency => measures.latency.map(|latency| latency.p50_ns),
            Metric::TailLatency => measures.latency.map(|latency| latency.p99_ns),
        }
    }

    fn format(self, value: u64) -> String {
        match (self, value) {
            (Metric::Availability, 1_000) => "100 %".to_owned(),
            (Metric::Availability, _) => format!("{}.{} %", value / 10, value % 10),
            _ => span(value),
        }
    }

    /// Returns a number that grows as `value` gets worse.
    fn badness(self, value: u64) -> u64 {
        if self == Metric::Availability { u64::MAX - value } else { value }
    }
}

/// The horizontal axis of a plot.
#[derive(Clone, Copy)]
enum Axis {
    Percent,
    /// A logarithmic axis that starts at `10^first` nanoseconds, and has a tick every `step` powers.
    Time {
        first: u32,
        step: u32,
        intervals: u32,
    },
}

impl Axis {
    /// Returns an axis that covers `times`, which are in nanoseconds.
    fn of_times(times: impl Iterator<Item = u64>) -> Self {
        let powers = BTreeSet::from_iter(times.map(|time| time.max(1).ilog10()));
        let first = powers.first().copied().unwrap_or(0);
        let powers = powers.last().map_or(1, |last| last + 1 - first);
        let step = powers.div_ceil(INTERVALS_MAX);
        Axis::Time { first, step, intervals: powers.div_ceil(step) }
    }

    /// Returns the position of `value`, from 0 to 1.
    fn position(self, value: u64) -> f64 {
        match self {
            Axis::Percent => (value as f64 / 1e3).min(1.0),
            Axis::Time { first, step, intervals } => {
                ((value.max(1) as f64).log10() - f64::from(first)) / f64::from(step * intervals)
            }
        }
    }

    /// Returns the labels of the ticks, which are evenly spaced.
    fn ticks(self) -> Vec<String> {
        let Axis::Time { first, step, intervals } = self else {
            return Vec::from_iter((0..=4).map(|quarter| format!("{} %", 25 * quarter)));
        };
        let label = |power: u32| {
            let unit = (power / 3).min(3);
            let zeros = "0".repeat((power - 3 * unit) as usize);
            format!("1{zeros} {}", ["ns", "µs", "ms", "s"][unit as usize])
        };
        (0..=intervals).map(|tick| label(first + tick * step)).collect()
    }
}

/// A run that has a value for the plot's metric.
#[derive(Clone, Copy)]
struct Dot<'a> {
    run: Run<'a>,
    value: u64,
    /// The vertical position, from 0 for the first run to 1 for the last.
    depth: f64,
}

/// One metric of all stores.
struct Plot {
    metric: Metric,
    axis: Axis,
    /// The number of dots that each store may have.
    dots_max: usize,
}

impl Performance {
    pub(in crate::summary) fn of(runs: &Runs<'_>) -> Self {
        let stores = runs.by_store();
        let latencies = runs.all.iter().filter_map(|run| run.measures()?.latency);
        let time = Axis::of_times(latencies.flat_map(|latency| [latency.p50_ns, latency.p99_ns]));
        let dots_max = DOTS_MAX / (Metric::ALL.len() * stores.len()).max(1);
        let (mut performance, mut figures) = (Performance::default(), Vec::new());
        for metric in Metric::ALL {
            let axis = if metric == Metric::Availability { Axis::Percent } else { time };
            figures.extend(Plot { metric, axis, dots_max }.draw(&stores, &mut performance));
        }
        if !figures.is_empty() {
            performance.blocks = vec![
                Block::Figure(html! { div.strips { @for figure in figures { (figure) } } }),
                Block::note(
                    "Each mark is a run, with the first at the top: ● valid, ■ violation, ○ no verdict. \
                     Select one to open it. Availability is the share of the workload's time without \
                     an outage: half a second or more in which no operation succeeded. \
                     Latency is that of successful operations.",
                ),
            ];
        }
        performance.blocks.extend(runs.note_on_missing_measures("their availability and latency"));
        performance
    }
}

impl Plot {
    /// Draws a strip for each store that has values. Returns `None` if none has.
    fn draw(&self, stores: &[Store<'_>], links: &mut Performance) -> Option<Html> {
        let strips: Vec<Html> =
            stores.iter().filter_map(|store| self.strip(store, links)).collect();
        if strips.is_empty() {
            return None;
        }
        let anchor = |percent: usize| match percent {
            0 => "start",
            100 => "end",
            _ => "middle",
        };
        Some(html! {
            figure {
                h3 { (self.metric.title()) }
                @for strip in strips { (strip) }
                svg.scale height="18" {
                    @for (percent, label) in self.ticks() {
                        text x={ (percent) "%" } y="13" text-anchor=(anchor(percent)) { (label) }
                    }
                }
            }
        })
    }

    /// Returns the position of each tick in per cent, and its label.
    fn ticks(&self) -> impl Iterator<Item = (usize, String)> {
        let labels = self.axis.ticks();
        let intervals = labels.len() - 1;
        labels.into_iter().enumerate().map(move |(tick, label)| (100 * tick / intervals, label))
    }

    fn strip(&self, store: &Store<'_>, links: &mut Performance) -> Option<Html> {
        let dots = Vec::from_iter(store.runs.iter().enumerate().filter_map(|(index, run)| {
            let depth = (index as f64 + 0.5) / store.runs.len() as f64;
            Some(Dot { run: *run, value: self.metric.value(run.measures()?)?, depth })
        }));
        let worst = *dots.iter().rev().max_by_key(|dot| self.metric.badness(dot.value))?;
        let mut values = Vec::from_iter(dots.iter().map(|dot| dot.value));
        let middle = (values.len() - 1) / 2;
        let median = *values.select_nth_unstable(middle).1;
        let mut shown = self.without_hidden(dots);
        shown.retain(|dot| !std::ptr::eq(dot.run.record, worst.run.record));
        // Later dots cover earlier ones.
        sort::by(&mut shown, |dot| dot.run.record.ending);
        shown.push(worst);
        links.plotted.extend(shown.iter().map(|dot| dot.run.place));
        links.outliers.insert(worst.run.place);
        Some(html! {
            p {
                b { (store.name) } " "
                span {
                    "typically " (self.metric.format(median)) ", at worst "
                    a href=(format!("#run={}", worst.run.place)) {
                        (self.metric.format(worst.value)) " with seed " (worst.run.record.seed)
                    }
                }
            }
            svg.strip height=(STRIP_HEIGHT) aria-hidden="true" {
                @for (percent, _) in self.ticks() { line x1={ (percent) "%" } x2={ (percent) "%" } y2="100%" {} }
                @for dot in &shown { (self.draw_dot(dot)) }
            }
        })
    }

    /// If there are too many `dots`, keeps only the worst of those that are close together.
    fn without_hidden<'a>(&self, dots: Vec<Dot<'a>>) -> Vec<Dot<'a>> {
        let columns = self.dots_max.clamp(COLUMNS_MIN, COLUMNS_MAX);
        let lanes = (self.dots_max / columns).clamp(1, LANES_MAX);
        if dots.len() <= columns * lanes {
            return dots;
        }
        let rank = |dot: &Dot<'_>| (dot.run.record.ending, self.metric.badness(dot.value));
        let mut kept: BTreeMap<[usize; 2], Dot<'a>> = BTreeMap::new();
        for dot in dots {
            let column = (self.axis.position(dot.value) * columns as f64) as usize;
            let other = kept.entry([column, (dot.depth * lanes as f64) as usize]).or_insert(dot);
            if rank(&dot) > rank(other) {
                *other = dot;
            }
        }
        kept.into_values().collect()
    }

    fn draw_dot(&self, dot: &Dot<'_>) -> Html {
        let x = format!("{:.1}%", 100.0 * self.axis.position(dot.value));
        let y = STRIP_MARGIN + (dot.depth * (STRIP_HEIGHT - 2 * STRIP_MARGIN) as f64) as usize;
        let shape = match dot.run.record.ending {
            Ending::Valid => html! { circle cx=(x) cy=(y) r="3.5" {} },
            Ending::Violation => html! { rect x=(x) y=(y) width="7" height="7" {} },
            _ => html! { circle.open cx=(x) cy=(y) r="3.5" {} },
        };
        html! {
            a href=(format!("#run={}", dot.run.place)) tabindex="-1" {
                title { "seed " (dot.run.record.seed) ": " (self.metric.format(dot.value)) }
                (shape)
            }
        }
    }
}
