//! Plots latency and throughput over time, with faults in the background. The plot is static SVG,
//! so that it works without scripts and in print.

use std::fmt::Write;

use rashomon_checker::history::Outcome;

use super::axis::{self, LEFT, RIGHT, WIDTH};
use super::bands::band;
use super::markup::text;
use super::operations::Times;
use rashomon_harness::figures;
use rashomon_harness::results::Coverage;

const LATENCY: Panel = Panel { top: 8.0, height: 132.0 };
const RATE: Panel = Panel { top: 156.0, height: 56.0 };
const HEIGHT: f64 = 236.0;
/// Target number of operations per bucket. With fewer, the percentiles are not meaningful.
const PER_BUCKET: usize = 20;

/// Draws the plot. Returns `None` if there are no buckets or no ok operations.
pub(super) fn draw(buckets: Option<&Buckets>, coverage: &Coverage) -> Option<String> {
    let buckets = buckets?;
    let latency = LatencyScale::of(buckets)?;
    let mut svg = String::new();
    let _ = write!(
        svg,
        r#"<svg class="plot" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" role="img" aria-label="Latency and operations per second over time; the tables below give the totals">"#
    );
    faults(&mut svg, buckets, coverage);
    latency.grid(&mut svg);
    latency.line(&mut svg, "p99", buckets, |bucket| bucket.quantile(99));
    latency.line(&mut svg, "p50", buckets, |bucket| bucket.quantile(50));
    rates(&mut svg, buckets);
    axis::draw(&mut svg, buckets.end, RATE.bottom());
    svg += "</svg>";
    Some(svg)
}

struct Panel {
    top: f64,
    height: f64,
}

impl Panel {
    const fn bottom(&self) -> f64 {
        self.top + self.height
    }
}

/// The operations invoked during one time interval.
#[derive(Clone, Debug, Default)]
struct Bucket {
    /// Latencies of the ok operations in nanoseconds, sorted.
    latencies: Vec<u64>,
    fail: usize,
    info: usize,
}

impl Bucket {
    /// Returns a latency percentile by the nearest-rank method, or `None` if no operation
    /// succeeded.
    fn quantile(&self, percent: usize) -> Option<u64> {
        self.latencies.get((self.latencies.len() * percent).div_ceil(100).max(1) - 1).copied()
    }

    fn count(&self) -> usize {
        self.latencies.len() + self.fail + self.info
    }
}

/// All operations, grouped into equal time intervals.
#[derive(Debug)]
pub(super) struct Buckets {
    buckets: Vec<Bucket>,
    /// The end of the last bucket, in nanoseconds.
    end: u64,
}

impl Buckets {
    /// Groups `operations` by invocation time. Returns `None` if there are fewer than
    /// [`PER_BUCKET`].
    pub(super) fn of<All: ExactSizeIterator<Item = Times>>(
        operations: impl Fn() -> All,
    ) -> Option<Self> {
        let count = operations().len();
        if count < PER_BUCKET {
            return None;
        }
        let ends = operations().flat_map(|times| [times.from, times.to]).flatten();
        let end = ends.max().unwrap_or(0).max(1);
        let bucket_count = (count / PER_BUCKET).clamp(20, 160);
        let mut buckets = vec![Bucket::default(); bucket_count];
        for Times { outcome, from, to } in operations() {
            let from = from.unwrap_or(0);
            let index = (u128::from(from) * bucket_count as u128 / u128::from(end)) as usize;
            let bucket = &mut buckets[index.min(bucket_count - 1)];
            match (outcome, to) {
                (Outcome::Ok, Some(to)) => bucket.latencies.push(to.saturating_sub(from)),
                (Outcome::Fail, _) => bucket.fail += 1,
                (Outcome::Ok | Outcome::Info, _) => bucket.info += 1,
            }
        }
        buckets.iter_mut().for_each(|bucket| bucket.latencies.sort_unstable());
        Some(Buckets { buckets, end })
    }

    fn x(&self, time: u64) -> f64 {
        axis::x(time, self.end)
    }

    /// Returns the x coordinate of a bucket's left edge.
    fn edge(&self, bucket: usize) -> f64 {
        LEFT + (WIDTH - LEFT - RIGHT) * (bucket as f64 / self.buckets.len() as f64)
    }

    fn seconds(&self) -> f64 {
        self.end as f64 / 1e9 / self.buckets.len() as f64
    }
}

fn faults(svg: &mut String, buckets: &Buckets, coverage: &Coverage) {
    for fault in &coverage.faults {
        let from = buckets.x(fault.from_ns);
        let to = fault.to_ns.map_or(WIDTH - RIGHT, |to| buckets.x(to));
        svg.push_str(&band(fault, from, LATENCY.top, to - from, RATE.bottom() - LATENCY.top));
    }
    for leader in coverage.leaders.iter().filter(|leader| leader.time_ns <= buckets.end) {
        let x = buckets.x(leader.time_ns);
        let _ = write!(
            svg,
            r#"<g class="leader"><path d="M{x:.1} {}V{}"/><title>{} is leader, term {}, from {}</title></g>"#,
            LATENCY.top,
            RATE.bottom(),
            text(&leader.node),
            leader.term,
            figures::instant(leader.time_ns),
        );
    }
}

/// A logarithmic scale that spans the measured latencies.
struct LatencyScale {
    low: f64,
    high: f64,
}

impl LatencyScale {
    fn of(buckets: &Buckets) -> Option<Self> {
        let median = buckets.buckets.iter().filter_map(|bucket| bucket.quantile(50)).min()?;
        let slowest = buckets.buckets.iter().filter_map(|bucket| bucket.quantile(99)).max()?;
        let low = (median.max(1) as f64).log10() - 0.1;
        Some(LatencyScale { low, high: ((slowest.max(1) as f64).log10() + 0.1).max(low + 0.5) })
    }

    fn y(&self, ns: u64) -> f64 {
        let share = ((ns.max(1) as f64).log10() - self.low) / (self.high - self.low);
        LATENCY.bottom() - LATENCY.height * share
    }

    /// Draws grid lines at powers of ten, and also at 2 and 5 times those if the range is narrow.
    fn grid(&self, svg: &mut String) {
        let fine = self.high - self.low < 1.5;
        let steps: &[u64] = if fine { &[1, 2, 5] } else { &[1] };
        for power in 0..15 {
            for &step in steps {
                let ns = step * 10_u64.pow(power);
                let log = (ns as f64).log10();
                if log < self.low || log > self.high {
                    continue;
                }
                let (y, right) = (self.y(ns), WIDTH - RIGHT);
                let label = match ns {
                    1_000_000_000.. => format!("{} s", ns / 1_000_000_000),
                    1_000_000.. => format!("{} ms", ns / 1_000_000),
                    _ => format!("{} µs", ns as f64 / 1e3),
                };
                let _ = write!(
                    svg,
                    r#"<path class="grid" d="M{LEFT} {y:.1}H{right}"/><text class="tick end" x="{:.1}" y="{:.1}">{label}</text>"#,
                    LEFT - 6.0,
                    y + 4.0,
                );
            }
        }
    }

    /// Draws the line of one percentile, with gaps where no operation succeeded.
    fn line(
        &self,
        svg: &mut String,
        name: &str,
        buckets: &Buckets,
        quantile: impl Fn(&Bucket) -> Option<u64>,
    ) {
        let mut path = String::new();
        let mut last = None;
        let mut pen_down = false;
        for (index, bucket) in buckets.buckets.iter().enumerate() {
            let value = quantile(bucket);
            if let Some(ns) = value {
                let (from, to, y) = (buckets.edge(index), buckets.edge(index + 1), self.y(ns));
                let command = if pen_down { 'L' } else { 'M' };
                // Draw each bucket as a horizontal step, so that an isolated bucket is visible.
                let _ = write!(path, "{command}{from:.1} {y:.1}H{to:.1}");
                last = Some((to, y));
            }
            pen_down = value.is_some();
        }
        if let Some((x, y)) = last {
            let _ = write!(
                svg,
                r#"<path class="line {name}" d="{path}"/><text class="line-name {name}" x="{:.1}" y="{:.1}">{name}</text>"#,
                x + 5.0,
                // p99 is never below p50, so these offsets keep the two labels apart.
                if name == "p99" { y + 1.0 } else { y + 10.0 },
            );
        }
    }
}

/// Draws operations per second as bars, stacked by outcome.
fn rates(svg: &mut String, buckets: &Buckets) {
    let max_count = buckets.buckets.iter().map(Bucket::count).max().unwrap_or(0).max(1);
    for (index, bucket) in buckets.buckets.iter().enumerate() {
        let (from, to) = (buckets.edge(index), buckets.edge(index + 1));
        let mut y = RATE.bottom();
        let parts = [("ok", bucket.latencies.len()), ("fail", bucket.fail), ("info", bucket.info)];
        for (class, count) in parts.into_iter().filter(|&(_, count)| count > 0) {
            let height = RATE.height * count as f64 / max_count as f64;
            y -= height;
            let _ = write!(
                svg,
                r#"<rect class="rate {class}" x="{from:.1}" y="{y:.1}" width="{:.1}" height="{height:.1}"/>"#,
                (to - from - 0.8).max(0.5),
            );
        }
    }
    let rate = max_count as f64 / buckets.seconds();
    let _ = write!(
        svg,
        r#"<text class="tick end" x="{x:.1}" y="{:.1}">{rate:.0}/s</text><text class="tick end" x="{x:.1}" y="{:.1}">0</text>"#,
        RATE.top + 9.0,
        RATE.bottom(),
        x = LEFT - 6.0,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_the_nearest_rank() {
        let bucket = Bucket { latencies: (1..=200).collect(), ..Bucket::default() };
        assert_eq!((bucket.quantile(50), bucket.quantile(99)), (Some(100), Some(198)));
        assert_eq!(Bucket::default().quantile(50), None);
    }
}
