//! Plots latency and throughput over time, with faults in the background. The plot is static SVG,
//! so that it works without scripts and in print.

use maud::{Html, html};
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::internal::text::figures;

use super::axis::{self, LEFT_MARGIN, RIGHT_MARGIN, WIDTH};
use super::fault_bands::fault_band;
use crate::run::html::markup::pixels;
use crate::run::html::timeline::operations::OperationTimes;

const LATENCY_PANEL: PlotPanel = PlotPanel { top: 8.0, height: 132.0 };
const THROUGHPUT_PANEL: PlotPanel = PlotPanel { top: 156.0, height: 56.0 };
const HEIGHT: f64 = 236.0;
/// Target number of operations per time bucket. With fewer, the latency percentiles are not
/// meaningful.
const OPERATIONS_PER_BUCKET: usize = 20;

/// Draws the plot of latency and throughput. Returns `None` if `buckets` is `None` or no operation
/// succeeded.
pub(crate) fn draw_latency_and_throughput(
    buckets: Option<&TimeBuckets>,
    coverage: &Coverage,
) -> Option<Html> {
    let buckets = buckets?;
    let latency = LatencyScale::of(buckets)?;
    Some(html! {
        svg.plot viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } width=(WIDTH) height=(HEIGHT) role="img"
            aria-label="Latency and operations per second over time; the table above gives the totals" {
            (draw_faults_and_leaders(buckets, coverage))
            @for (y, label) in latency.grid_lines() { (axis::draw_grid_line(y, &label)) }
            (latency.draw_percentile_line(99, buckets))
            (latency.draw_percentile_line(50, buckets))
            (draw_throughput(buckets))
            (axis::draw_time_axis(buckets.end, THROUGHPUT_PANEL.bottom()))
        }
    })
}

struct PlotPanel {
    top: f64,
    height: f64,
}

impl PlotPanel {
    const fn bottom(&self) -> f64 {
        self.top + self.height
    }
}

/// The operations invoked during one time interval.
#[derive(Clone, Debug, Default)]
struct TimeBucket {
    /// Latencies of the ok operations in nanoseconds, sorted.
    latencies: Vec<u64>,
    fail: usize,
    info: usize,
}

impl TimeBucket {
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
pub(crate) struct TimeBuckets {
    buckets: Vec<TimeBucket>,
    /// The end of the last bucket, in nanoseconds.
    end: u64,
}

impl TimeBuckets {
    /// Groups `operations` by invocation time. Returns `None` if there are fewer than
    /// [`OPERATIONS_PER_BUCKET`].
    pub(crate) fn of<All: ExactSizeIterator<Item = OperationTimes>>(
        operations: impl Fn() -> All,
    ) -> Option<Self> {
        let count = operations().len();
        if count < OPERATIONS_PER_BUCKET {
            return None;
        }
        let ends = operations().flat_map(|times| [times.from, times.to]).flatten();
        let end = ends.max().unwrap_or(0).max(1);
        let bucket_count = (count / OPERATIONS_PER_BUCKET).clamp(20, 160);
        let mut buckets = vec![TimeBucket::default(); bucket_count];
        for OperationTimes { outcome, from, to } in operations() {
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
        Some(TimeBuckets { buckets, end })
    }

    fn x_of_time(&self, time: u64) -> f64 {
        axis::x_of_time(time, self.end)
    }

    /// Returns the x coordinate of a bucket's left edge.
    fn left_edge(&self, bucket: usize) -> f64 {
        LEFT_MARGIN
            + (WIDTH - LEFT_MARGIN - RIGHT_MARGIN) * (bucket as f64 / self.buckets.len() as f64)
    }

    fn seconds_per_bucket(&self) -> f64 {
        self.end as f64 / 1e9 / self.buckets.len() as f64
    }
}

fn draw_faults_and_leaders(buckets: &TimeBuckets, coverage: &Coverage) -> Html {
    let (top, bottom) = (LATENCY_PANEL.top, THROUGHPUT_PANEL.bottom());
    html! {
        @for fault in coverage.actual_faults() {
            @let from = buckets.x_of_time(fault.from_ns);
            @let to = fault.to_ns.map_or(WIDTH - RIGHT_MARGIN, |to| buckets.x_of_time(to));
            (fault_band(fault, &pixels(from), top, &pixels(to - from), bottom - top))
        }
        @for leader in coverage.leaders.iter().filter(|leader| leader.time_ns <= buckets.end) {
            g.leader {
                path d=(format!("M{:.1} {top}V{bottom}", buckets.x_of_time(leader.time_ns))) {}
                title {
                    (leader.node) " is leader" (leader.term_text(", ", "")) ", from " (figures::instant(leader.time_ns))
                }
            }
        }
    }
}

/// A logarithmic scale that spans the measured latencies.
struct LatencyScale {
    low: f64,
    high: f64,
}

impl LatencyScale {
    fn of(buckets: &TimeBuckets) -> Option<Self> {
        let median = buckets.buckets.iter().filter_map(|bucket| bucket.quantile(50)).min()?;
        let slowest = buckets.buckets.iter().filter_map(|bucket| bucket.quantile(99)).max()?;
        let low = (median.max(1) as f64).log10() - 0.1;
        Some(LatencyScale { low, high: ((slowest.max(1) as f64).log10() + 0.1).max(low + 0.5) })
    }

    fn y_of_latency(&self, ns: u64) -> f64 {
        let share = ((ns.max(1) as f64).log10() - self.low) / (self.high - self.low);
        LATENCY_PANEL.bottom() - LATENCY_PANEL.height * share
    }

    /// Returns the height and the label of each grid line. They are at powers of ten, and also at 2 and 5
    /// times those if the range is narrow.
    fn grid_lines(&self) -> Vec<(f64, String)> {
        let mut lines = Vec::new();
        let fine = self.high - self.low < 1.5;
        let steps: &[u64] = if fine { &[1, 2, 5] } else { &[1] };
        for power in 0..15 {
            for &step in steps {
                let ns = step * 10_u64.pow(power);
                let log = (ns as f64).log10();
                if log < self.low || log > self.high {
                    continue;
                }
                let label = match ns {
                    1_000_000_000.. => format!("{} s", ns / 1_000_000_000),
                    1_000_000.. => format!("{} ms", ns / 1_000_000),
                    _ => format!("{} µs", ns as f64 / 1e3),
                };
                lines.push((self.y_of_latency(ns), label));
            }
        }
        lines
    }

    /// Draws the line of one percentile, with gaps where no operation succeeded.
    fn draw_percentile_line(&self, percent: usize, buckets: &TimeBuckets) -> Html {
        let mut path = String::new();
        let mut last = None;
        let mut pen_down = false;
        for (index, bucket) in buckets.buckets.iter().enumerate() {
            let value = bucket.quantile(percent);
            if let Some(ns) = value {
                let (from, to, y) =
                    (buckets.left_edge(index), buckets.left_edge(index + 1), self.y_of_latency(ns));
                let command = if pen_down { 'L' } else { 'M' };
                // Draw each bucket as a horizontal step, so that an isolated bucket is visible.
                path += &format!("{command}{from:.1} {y:.1}H{to:.1}");
                last = Some((to, y));
            }
            pen_down = value.is_some();
        }
        let Some((x, y)) = last else { return Html::default() };
        // p99 is never below p50, so these offsets keep the two labels apart.
        let label_y = if percent == 99 { y + 1.0 } else { y + 10.0 };
        html! {
            path class={ "line p" (percent) } d=(path) {}
            text class={ "line-name p" (percent) } x=(pixels(x + 5.0)) y=(pixels(label_y)) { "p" (percent) }
        }
    }
}

/// Draws operations per second as bars, stacked by outcome.
fn draw_throughput(buckets: &TimeBuckets) -> Html {
    let max_count = buckets.buckets.iter().map(TimeBucket::count).max().unwrap_or(0).max(1);
    let mut bars = Vec::new();
    for (index, bucket) in buckets.buckets.iter().enumerate() {
        let (from, to) = (buckets.left_edge(index), buckets.left_edge(index + 1));
        let width = pixels((to - from - 0.8).max(0.5));
        let mut y = THROUGHPUT_PANEL.bottom();
        let parts = [("ok", bucket.latencies.len()), ("fail", bucket.fail), ("info", bucket.info)];
        for (class, count) in parts.into_iter().filter(|&(_, count)| count > 0) {
            let height = THROUGHPUT_PANEL.height * count as f64 / max_count as f64;
            y -= height;
            bars.push(html! {
                rect class={ "rate " (class) } x=(pixels(from)) y=(pixels(y)) width=(width) height=(pixels(height)) {}
            });
        }
    }
    let rate = max_count as f64 / buckets.seconds_per_bucket();
    html! {
        @for bar in bars { (bar) }
        text.tick.end x=(LEFT_MARGIN - 6.0) y=(THROUGHPUT_PANEL.top + 9.0) { (format!("{rate:.0}/s")) }
        text.tick.end x=(LEFT_MARGIN - 6.0) y=(THROUGHPUT_PANEL.bottom()) { "0" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_the_nearest_rank() {
        let bucket = TimeBucket { latencies: (1..=200).collect(), ..TimeBucket::default() };
        assert_eq!((bucket.quantile(50), bucket.quantile(99)), (Some(100), Some(198)));
        assert_eq!(TimeBucket::default().quantile(50), None);
    }
}
