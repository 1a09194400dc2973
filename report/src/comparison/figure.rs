//! The figures of a comparison, which the terminal and the page share. Each has a value for all of a
//! store's runs together, and a range over the single runs.

use rashomon_harness::internal::operation::statistics::Latency;
use rashomon_harness::internal::text::figures::{count, span};
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::comparison::summary::{Cost, RequestStats, StoreSummary};
use rashomon_search::comparison::totals::Totals;
use rashomon_search::comparison::tradeoff::percent;
use rashomon_search::comparison::visibility::{Delay, Visibility};
use rashomon_search::comparison::warnings::Figures;

use super::{
    NO_FIGURE, WORKLOAD_MARK, has_partition_sides, marked, store_row, was_staleness_measured,
};
use crate::document::table::Table;

/// Explains the ranges of a comparison with several runs.
pub(crate) const RANGE_NOTE: &str =
    "from the lowest to the highest run; stores whose ranges overlap may not differ";

/// The value of a figure.
pub(crate) struct Value {
    pub(crate) number: f64,
    pub(crate) text: String,
    /// The part and the whole, if this is a share.
    counts: Option<[u64; 2]>,
}

impl Value {
    fn new(number: f64, text: impl std::fmt::Display) -> Self {
        Value { number, text: text.to_string(), counts: None }
    }

    fn time(ns: u64) -> Self {
        Value::new(ns as f64, span(ns))
    }

    fn served(requests: &RequestStats) -> Option<Self> {
        let counts = Some([requests.answered, requests.sent()]);
        Some(Value { number: requests.availability?, text: percent(requests), counts })
    }

    /// Returns the longest of `times`. `never` counts the times that the store did not recover.
    fn worst_recovery(times: Option<Latency>, never: u64) -> Option<Self> {
        match never {
            0 => Some(Value::time(times?.max_ns)),
            _ => Some(Value::new(f64::INFINITY, format!("never ({never}×)"))),
        }
    }
}

type Measure = dyn Fn(&Totals) -> Option<Value>;
/// A name, and the function that selects what it names.
type Named<From, To> = (&'static str, fn(&From) -> &To);

const MEDIAN: Named<Latency, u64> = ("median", |times| &times.p50_ns);
const P99: Named<Latency, u64> = ("p99", |times| &times.p99_ns);
const MAXIMUM: Named<Latency, u64> = ("maximum", |times| &times.max_ns);
const QUANTILES: [Named<Latency, u64>; 3] = [MEDIAN, P99, MAXIMUM];
const PHASES: [Named<Cost, RequestStats>; 5] = [
    ("before faults", |cost| &cost.before),
    ("during faults", |cost| &cost.during),
    ("after faults", |cost| &cost.after),
    ("on the majority side", |cost| &cost.majority),
    ("on the minority side", |cost| &cost.minority),
];

/// Returns the quantiles of latency that `comparison` has measured, the median first. The tail of a
/// simulated latency shows only the simulator's random delays.
fn latency_quantiles(comparison: &Comparison) -> &'static [Named<Latency, u64>] {
    if comparison.manner == Mode::Sim { &[MEDIAN] } else { &QUANTILES }
}

/// Something that is measured for each store.
pub(crate) struct Figure {
    pub(crate) label: String,
    group: Figures,
    measure: Box<Measure>,
    /// Whether a store's runs have measured this kind of figure, although it may have no value.
    is_measured: fn(&StoreSummary) -> bool,
}

impl Figure {
    fn new(label: &str, group: Figures, of: impl Fn(&Totals) -> Option<Value> + 'static) -> Self {
        Figure { label: label.to_owned(), group, measure: Box::new(of), is_measured: |_| true }
    }

    /// Marks this figure as one that describes the workload as well as the store.
    fn of_workload(self) -> Self {
        Figure { label: format!("{} {WORKLOAD_MARK}", self.label), ..self }
    }

    /// A lag that the probe has measured.
    pub(crate) fn lag(label: &str, lag: fn(&Visibility) -> Option<Delay>) -> Self {
        Figure::of_probe(label, move |probe| lag(probe).map(|lag| Value::new(lag.ns as f64, lag)))
    }

    pub(crate) fn time_to_agree(label: &str) -> Self {
        Figure::of_probe(label, |probe| {
            Some(Value::new(probe.time_to_agree?.ns as f64, probe.format_time_to_agree()?))
        })
    }

    fn of_probe(label: &str, of: impl Fn(&Visibility) -> Option<Value> + 'static) -> Self {
        let measure = move |totals: &Totals| of(totals.visibility.as_ref()?);
        let figure = Figure::new(label, Figures::Latency, measure);
        Figure { is_measured: |store| store.visibility.is_some(), ..figure }
    }

    /// The share of these `requests` that were served.
    pub(crate) fn served(label: &str, requests: fn(&Totals) -> &RequestStats) -> Self {
        Figure::new(label, Figures::Availability, move |totals| Value::served(requests(totals)))
    }

    /// The median and any p99 of the latency before the first fault, or after the faults if none was
    /// measured before.
    pub(crate) fn healthy_latencies(comparison: &Comparison) -> Vec<Self> {
        let figure = |&(label, quantile): &Named<Latency, u64>| {
            Figure::new(label, Figures::Latency, move |Totals { cost, .. }| {
                Some(Value::time(*quantile(&cost.before.latency.or(cost.after.latency)?)))
            })
        };
        latency_quantiles(comparison).iter().take(2).map(figure).collect()
    }

    /// The share of stale reads among those that `reads` selects: their number, and that of all.
    fn stale_share(label: &str, reads: fn(&Totals) -> [u64; 2]) -> Self {
        let figure = Figure::new(label, Figures::Consistency, move |totals| {
            let [stale, all] = reads(totals);
            if !totals.age.is_measured() || all == 0 {
                return None;
            }
            // Round up, so that a rare stale read does not print as 0.0 %.
            let number = (stale * 1000).div_ceil(all) as f64 / 10.0;
            let text = if stale == 0 { "none".into() } else { format!("{number:.1} %") };
            Some(Value { number, text, counts: Some([stale, all]) })
        });
        Figure { is_measured: |store| store.age.is_measured(), ..figure.of_workload() }
    }

    /// Returns the value for all runs of `store` together.
    pub(crate) fn value(&self, store: &StoreSummary) -> Option<Value> {
        (self.measure)(&store.totals())
    }

    /// Formats [`Self::value`], with a mark if a warning affects it.
    pub(crate) fn text(&self, store: &StoreSummary) -> String {
        let missing = if (self.is_measured)(store) { NO_FIGURE } else { "not measured" };
        self.value(store).map_or(missing.into(), |value| marked(store, self.group, value.text))
    }

    /// Returns the lowest and the highest value of a run, if `store` had several.
    pub(crate) fn range(&self, store: &StoreSummary) -> Option<[Value; 2]> {
        let values = || store.by_run.iter().filter_map(&self.measure);
        let order = |one: &Value, other: &Value| one.number.total_cmp(&other.number);
        (store.by_run.len() > 1).then_some([values().min_by(order)?, values().max_by(order)?])
    }
}

/// Adds a row for each figure to `table`, which has a column for each of `stores` of `comparison`, and a row for each
/// range. The shares that belong to the `uncounted` figures are given without their counts.
pub(crate) fn add_figures(
    table: &mut Table,
    stores: &[StoreSummary],
    comparison: &Comparison,
    uncounted: Option<Figures>,
) {
    for figure in all_figures(stores, comparison) {
        table.push(store_row(&figure.label, stores, |store| {
            let counts = figure.value(store).and_then(|value| value.counts);
            let counts = counts.filter(|_| Some(figure.group) != uncounted);
            let counts = counts.map(|counts| counts.map(|part| count(part as usize)).join(" of "));
            figure.text(store) + &counts.map_or(String::new(), |counts| format!(" ({counts})"))
        }));
        if stores.iter().any(|store| figure.range(store).is_some()) {
            let format = |range: [Value; 2]| range.map(|end| end.text).join(" to ");
            let cell = |store: &StoreSummary| figure.range(store).map_or(NO_FIGURE.into(), format);
            table.push(store_row("  range", stores, cell));
        }
    }
}

/// Returns the figures that apply to `stores`. Each total precedes its parts.
fn all_figures(stores: &[StoreSummary], comparison: &Comparison) -> Vec<Figure> {
    let mut figures = vec![
        Figure::lag("Replication lag without faults, median", |probe| probe.median_lag),
        Figure::lag("Replication lag without faults, worst", |probe| probe.worst_lag),
        Figure::lag("Replication lag during faults, worst", |probe| probe.worst_lag_in_faults),
        Figure::time_to_agree("Time to agree after a heal, worst"),
        Figure::served("Availability before faults", |totals| &totals.cost.before),
        Figure::served("Availability during faults", |totals| &totals.cost.during),
        Figure::served("– reads", |totals| &totals.reads.during),
        Figure::served("– writes", |totals| &totals.writes.during),
    ];
    if has_partition_sides(stores) {
        figures.extend([
            Figure::served("During faults, on the majority side", |totals| &totals.cost.majority),
            Figure::served("– reads", |totals| &totals.reads.majority),
            Figure::served("– writes", |totals| &totals.writes.majority),
            Figure::served("During faults, on the minority side", |totals| &totals.cost.minority),
            Figure::served("– reads", |totals| &totals.reads.minority),
            Figure::served("– writes", |totals| &totals.writes.minority),
            Figure::new("During faults, on neither side", Figures::Availability, |totals| {
                Value::served(&totals.cost.on_neither_side())
            }),
        ]);
    }
    figures.extend([Figure::served("Availability after faults", |totals| &totals.cost.after)]);
    let of_load = [
        Figure::new("Responses per second", Figures::Availability, |Totals { cost, .. }| {
            Some(Value::new(cost.answers_per_s, count(cost.answers_per_s.round() as usize)))
        }),
        Figure::new("Requests not sent (clients busy)", Figures::Availability, |totals| {
            Some(Value::new(totals.not_sent as f64, count(totals.not_sent as usize)))
        }),
        Figure::new("First response after a heal, worst", Figures::Latency, |totals| {
            Value::worst_recovery(totals.cost.recovery, totals.cost.not_recovered)
        }),
    ];
    figures.extend(of_load.map(Figure::of_workload));
    for (when, requests) in PHASES {
        if stores.iter().any(|store| requests(&store.cost).latency.is_some()) {
            figures.extend(latency_quantiles(comparison).iter().map(|&(name, quantile)| {
                let label = format!("Latency {when}, {name}");
                let figure = Figure::new(&label, Figures::Latency, move |totals| {
                    Some(Value::time(*quantile(&requests(&totals.cost).latency?)))
                });
                // The longest of more requests is longer.
                if name == MAXIMUM.0 { figure.of_workload() } else { figure }
            }));
        }
    }
    if was_staleness_measured(stores) {
        figures.extend([
            Figure::stale_share("Stale reads", |totals| [totals.age.stale, totals.age.reads]),
            Figure::stale_share("– during faults", |Totals { age, reads_in_calm, .. }| {
                [age.stale - age.stale_in_calm, age.reads - reads_in_calm]
            }),
            Figure::stale_share("– outside faults", |totals| {
                [totals.age.stale_in_calm, totals.reads_in_calm]
            }),
        ]);
    }
    figures
}
