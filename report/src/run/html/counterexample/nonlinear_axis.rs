//! A non-linear time axis that preserves order and overlap, and makes every bar wide enough for its
//! label.
//!
//! A counterexample may span seconds while its operations take milliseconds, so a linear axis would
//! make them too thin to see. The idea comes from Porcupine's visualiser. Here, a gap grows with
//! the logarithm of its duration.

/// A point in a history: a timestamp, and the event's position in the real-time order, which breaks
/// ties.
pub(crate) type HistoryPoint = (u64, u32);

/// The bar of one operation, to be laid out on the time axis.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BarSpan {
    pub(crate) from: HistoryPoint,
    /// End of the bar, or `None` for an indeterminate operation, which has no end.
    pub(crate) to: Option<HistoryPoint>,
    /// Width that the bar's label needs, in pixels.
    pub(crate) min_width: f64,
}

/// A non-linear mapping from points in a history to x coordinates.
#[derive(Debug)]
pub(crate) struct NonlinearAxis {
    stops: Vec<(HistoryPoint, f64)>,
    width: f64,
}

/// Minimum gap between two points, in pixels.
const MIN_GAP: f64 = 7.0;
/// Pixels added to the distance between two events for each tenfold increase in the time between
/// them.
const PIXELS_PER_DECADE: f64 = 9.0;
/// Durations up to this many nanoseconds get the minimum gap.
const MIN_GAP_NS: f64 = 1e4;
/// Maximum factor by which the axis is stretched to fill the available width.
const MAX_STRETCH: f64 = 2.4;

impl NonlinearAxis {
    /// Lays out the bars `spans` and the additional points in time `marks`. The axis is stretched
    /// towards `available` pixels, and may be wider if the labels need it.
    pub(crate) fn new(spans: &[BarSpan], marks: &[HistoryPoint], available: f64) -> Self {
        let ends = spans.iter().flat_map(|span| [Some(span.from), span.to]).flatten();
        let mut keys: Vec<HistoryPoint> = ends.chain(marks.iter().copied()).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut warp = NonlinearAxis { stops: Vec::with_capacity(keys.len()), width: 0.0 };
        let mut x = 0.0_f64;
        let mut previous: Option<HistoryPoint> = None;
        for key in keys {
            x += previous.map_or(0.0, |previous| gap_width(key.0 - previous.0));
            for span in spans.iter().filter(|span| span.to == Some(key)) {
                x = x.max(warp.x_of(span.from) + span.min_width);
            }
            warp.stops.push((key, x));
            previous = Some(key);
        }
        let open = spans.iter().filter(|span| span.to.is_none());
        warp.width = open.map(|span| warp.x_of(span.from) + span.min_width).fold(x, f64::max);
        warp.stretch((available / warp.width.max(1.0)).clamp(1.0, MAX_STRETCH));
        warp
    }

    fn stretch(&mut self, factor: f64) {
        self.width *= factor;
        for (_, x) in &mut self.stops {
            *x *= factor;
        }
    }

    /// Returns the x coordinate of `key`. A point outside the axis maps to the nearer end.
    pub(crate) fn x_of(&self, key: HistoryPoint) -> f64 {
        match self.stops.binary_search_by_key(&key, |&(key, _)| key) {
            Ok(index) => self.stops[index].1,
            Err(0) => 0.0,
            Err(index) => self.stops.get(index).map_or(self.width, |&(_, x)| x),
        }
    }

    /// Returns the total width, in pixels.
    pub(crate) fn width(&self) -> f64 {
        self.width
    }
}

fn gap_width(duration: u64) -> f64 {
    MIN_GAP + PIXELS_PER_DECADE * (duration as f64 / MIN_GAP_NS).max(1.0).log10()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bar_span(from: u64, to: Option<u64>, min_width: f64) -> BarSpan {
        BarSpan { from: (from, from as u32), to: to.map(|to| (to, to as u32)), min_width }
    }

    #[test]
    fn axis_preserves_order_and_fits_labels() {
        let spans = [
            bar_span(1_000, Some(2_000), 60.0),
            bar_span(1_500, Some(9_000_000_000), 40.0),
            bar_span(8_999_000_000, None, 90.0),
        ];
        let warp = NonlinearAxis::new(&spans, &[(5_000_000_000, 0)], 10.0);
        let keys = [1_000, 1_500, 2_000, 8_999_000_000, 9_000_000_000_u64];
        let xs: Vec<f64> = keys.iter().map(|&key| warp.x_of((key, key as u32))).collect();
        assert!(xs.is_sorted_by(|a, b| a < b), "{xs:?}");
        assert!(xs[2] - xs[0] >= 60.0, "{xs:?}");
        assert!(warp.width() - xs[3] >= 90.0, "{xs:?}");
        let mark = warp.x_of((5_000_000_000, 0));
        assert!(xs[2] < mark && mark < xs[3], "{xs:?}");
    }

    #[test]
    fn longer_gaps_are_drawn_wider() {
        let warp = NonlinearAxis::new(&[], &[(0, 0), (2_000_000, 0), (5_000_000_000, 0)], 0.0);
        let (short, long) = (warp.x_of((2_000_000, 0)), warp.x_of((5_000_000_000, 0)));
        assert!(long - short > short, "{short} {long}");
    }

    #[test]
    fn a_narrow_axis_is_stretched_up_to_a_limit() {
        let narrow = NonlinearAxis::new(&[bar_span(0, Some(1), 100.0)], &[], 0.0).width();
        assert!(
            (NonlinearAxis::new(&[bar_span(0, Some(1), 100.0)], &[], 150.0).width() - 150.0).abs()
                < 1e-9
        );
        let wide = NonlinearAxis::new(&[bar_span(0, Some(1), 100.0)], &[], 10_000.0).width();
        assert!(wide <= narrow * MAX_STRETCH + 1e-9);
    }
}
