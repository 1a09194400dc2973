//! Doubts about the unit of whole-number times, which matters for leases and for a maximum clock skew.

use super::{Checked, Doubt, OtherReading, is_recorded_by_run};
use crate::collections::Collection;
use crate::consistency::clocks::Clocks;
use crate::history::fields::mapping::Mapping;
use crate::history::operation::Operation;
use crate::verdict::input::subject::Subject;

/// The shortest time in nanoseconds that a request over a network takes.
const MIN_ROUND_TRIP_NS: u64 = 10_000;
/// The other units with their nanoseconds, the likeliest first.
const UNITS: [(&str, u64); 3] = [("ms", 1_000_000), ("us", 1_000), ("s", 1_000_000_000)];

/// Returns a doubt for each other unit, if most operations are too fast for nanoseconds.
pub(super) fn doubts(Checked { spec, report, history, .. }: Checked<'_>) -> Vec<Doubt> {
    let has_skew = matches!(spec.required().clocks, Clocks::Within(skew) if !skew.is_zero());
    let needs_unit = has_skew || report.subject == Some(Subject::Collection(Collection::Lease));
    let zones = history.reading.zones;
    let has_unit =
        spec.map.as_ref().is_some_and(Mapping::has_unit) || zones.has_zoned || zones.has_local;
    if !needs_unit || has_unit || is_recorded_by_run(history) {
        return Vec::new();
    }
    let duration = |it: Operation<'_>| Some(it.return_time()?.saturating_sub(it.call_time()?));
    let durations = || history.operations().filter_map(duration);
    if 2 * durations().filter(|time| *time < MIN_ROUND_TRIP_NS).count() <= durations().count() {
        return Vec::new();
    }
    let doubt = |(unit, factor): (&str, u64)| {
        let subject = format!(
            "the unit of the times, because most operations take under 10 µs if it is nanoseconds; \
             name it, as in --map time-unit={unit} or --map time-unit=ns"
        );
        Some(Doubt { subject, other: OtherReading::Different(history.with_scaled_times(factor)?) })
    };
    UNITS.into_iter().filter_map(doubt).collect()
}
