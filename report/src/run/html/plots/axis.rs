//! The time axis that the plots of a page share.

use maud::{Html, html};

use crate::run::html::markup::pixels;

pub(crate) const WIDTH: f64 = 1180.0;
pub(crate) const LEFT_MARGIN: f64 = 62.0;
/// Right margin, which holds the label of each plotted line.
pub(crate) const RIGHT_MARGIN: f64 = 66.0;

/// Returns the x coordinate of `time` on an axis that ends at `end`. Both are in nanoseconds.
pub(crate) fn x_of_time(time: u64, end: u64) -> f64 {
    LEFT_MARGIN + (WIDTH - LEFT_MARGIN - RIGHT_MARGIN) * (time.min(end) as f64 / end as f64)
}

/// Draws an axis that ends at `end` nanoseconds, with ticks at round numbers of seconds, minutes or
/// hours.
pub(crate) fn draw_time_axis(end: u64, bottom: f64) -> Html {
    html! {
        path.axis d=(format!("M{LEFT_MARGIN} {bottom}H{}", WIDTH - RIGHT_MARGIN)) {}
        @for (seconds, label) in time_ticks(end as f64 / 1e9, 10.0) {
            @let x = pixels(x_of_time((seconds * 1e9) as u64, end));
            path.axis d=(format!("M{x} {bottom}v4")) {}
            text.tick.middle x=(x) y=(pixels(bottom + 17.0)) { (label) }
        }
    }
}

/// Draws a horizontal grid line at `y`, with `label` in the left margin.
pub(crate) fn draw_grid_line(y: f64, label: &str) -> Html {
    html! {
        path.grid d=(format!("M{LEFT_MARGIN} {y:.1}H{}", WIDTH - RIGHT_MARGIN)) {}
        text.tick.end x=(LEFT_MARGIN - 6.0) y=(pixels(y + 4.0)) { (label) }
    }
}

/// Returns the time in seconds and the label of each tick on an axis that ends at `seconds`.
pub(crate) fn time_ticks(seconds: f64, max_intervals: f64) -> impl Iterator<Item = (f64, String)> {
    let (unit, name) = match seconds {
        0.0..600.0 => (1.0, "s"),
        600.0..36_000.0 => (60.0, "min"),
        _ => (3_600.0, "h"),
    };
    let step = round_tick_interval(seconds / unit / max_intervals);
    let digits = if step < 1.0 { (-step.log10()).ceil() as usize } else { 0 };
    (0..=(seconds / unit / step) as u32).map(move |tick| {
        let at = f64::from(tick) * step;
        (at * unit, format!("{at:.digits$} {name}"))
    })
}

/// Returns the smallest number of the form 1, 2 or 5 times a power of ten that is at least `minimum`.
pub(crate) fn round_tick_interval(minimum: f64) -> f64 {
    let power = 10_f64.powf(minimum.max(1e-9).log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0].map(|step| step * power);
    steps.into_iter().find(|&step| step >= minimum).unwrap_or(steps[3])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tick_intervals_are_round_numbers() {
        for (minimum, step) in [(0.03, 0.05), (1.0, 1.0), (1.1, 2.0), (2.5, 5.0), (7.0, 10.0)] {
            assert!(
                (round_tick_interval(minimum) - step).abs() < 1e-9,
                "{minimum}: {}",
                round_tick_interval(minimum)
            );
        }
    }

    #[test]
    fn long_runs_are_labelled_in_minutes_and_hours() {
        let render = |seconds: u64| draw_time_axis(seconds * 1_000_000_000, 100.0).into_string();
        for (seconds, last) in [(20, ">20 s<"), (3_600, ">60 min<"), (259_200, ">70 h<")] {
            assert!(render(seconds).contains(last), "{}", render(seconds));
        }
    }
}
