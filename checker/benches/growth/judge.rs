//! Measures a cell at both sizes, and decides whether it is flagged.

use rashomon_checker::VerdictKind;

use crate::measure::{Failure, Measurement};

/// The largest accepted ratio between the costs at the two sizes. Linear growth gives 10.
const MAX_GROWTH: f64 = 15.0;
/// A lower cost at the smaller size counts as this much, because it is mostly noise.
const FLOOR_SECONDS: f64 = 0.01;
const FLOOR_MEBIBYTES: f64 = 4.0;
/// The largest number of operations in an accepted counterexample.
const MAX_COUNTEREXAMPLE: usize = 50;

#[derive(Clone, Copy)]
pub(crate) enum Size {
    Small,
    Large,
}

/// The results of one cell.
#[derive(Default)]
pub(crate) struct CellResult {
    /// The measurements at the small and the large size, as far as the checks finished.
    pub(crate) measurements: Vec<Measurement>,
    /// The reasons why the cell is too costly.
    pub(crate) flags: Vec<String>,
    /// A wrong verdict or an error, which nothing excuses.
    pub(crate) wrong: Option<String>,
    pub(crate) is_over_limit: bool,
}

/// Judges the cell that `measure` checks, whose verdict must be `expected`.
pub(crate) fn judge(
    expected: VerdictKind,
    measure: &dyn Fn(Size) -> Result<Measurement, Failure>,
) -> CellResult {
    let mut result = CellResult::default();
    for (size, name) in [(Size::Small, "N"), (Size::Large, "10 N")] {
        match measure(size) {
            Ok(measurement) => result.measurements.push(measurement),
            Err(Failure::OverLimit) => {
                result.flags.push(format!("over the time limit at {name}"));
                result.is_over_limit = true;
                break;
            }
            Err(Failure::Error(message)) => {
                result.wrong = Some(message);
                break;
            }
        }
    }
    for Measurement { verdict, why, .. } in &result.measurements {
        if ![expected, VerdictKind::Unknown].contains(verdict) {
            result.wrong = Some(format!("{}: {why:.200}", verdict.as_str()));
        }
    }
    let measurements = || result.measurements.iter();
    if let Some(undecided) = measurements().find(|check| check.verdict == VerdictKind::Unknown) {
        result.flags.push(format!("undecided: {:.160}", undecided.why));
    }
    let operations = measurements().map(|check| check.counterexample).max().unwrap_or(0);
    if operations > MAX_COUNTEREXAMPLE {
        result.flags.push(format!("counterexample of {operations} operations"));
    }
    if let [small, large] = &mut result.measurements[..] {
        if !growth_flags(small, large).is_empty() {
            keep_lower_costs(small, measure(Size::Small));
            keep_lower_costs(large, measure(Size::Large));
        }
        result.flags.extend(growth_flags(small, large));
    }
    result
}

fn growth_flags(small: &Measurement, large: &Measurement) -> Vec<String> {
    let time = large.seconds / small.seconds.max(FLOOR_SECONDS);
    let memory = large.mebibytes / small.mebibytes.max(FLOOR_MEBIBYTES);
    let excessive = [("time", time), ("memory", memory)].into_iter();
    let excessive = excessive.filter(|(_, growth)| *growth > MAX_GROWTH);
    excessive.map(|(cost, growth)| format!("{cost} grows at least {growth:.0} times")).collect()
}

/// Noise only adds to a cost, so the lower of two measurements is the better one.
fn keep_lower_costs(first: &mut Measurement, second: Result<Measurement, Failure>) {
    if let Ok(second) = second {
        first.seconds = first.seconds.min(second.seconds);
        first.mebibytes = first.mebibytes.min(second.mebibytes);
    }
}
