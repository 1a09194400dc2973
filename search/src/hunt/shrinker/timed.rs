//! Builds a short schedule from some of the steps of one that has fixed times. Times are in
//! milliseconds.

use rashomon_checker::internal::common::sort;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::Timing;

use crate::hunt::timeline::step::StepExt;
use crate::hunt::timeline::{COOL_DOWN, FAULT_FREE_LENGTH, Timeline, WARM_UP};

/// Maximum pause between the steps.
const MAX_GAP: u64 = 1_000;
/// Time span that is filled by repeating the faults of a schedule with only one or two faults.
const REPEAT_SPAN: u64 = 12_000;
const REPEATS_MAX: u64 = 4;

/// Returns `original` with these `steps`, and without long pauses. If there are only one or two
/// faults, they are repeated to make a reproduction more likely, as far as `original` has room.
pub(super) fn compact(original: &Timeline, steps: &[Step]) -> Timeline {
    let (background, mut sorted): (Vec<Step>, Vec<Step>) =
        steps.iter().cloned().partition(Step::is_background);
    sort::by(&mut sorted, Step::start);
    let mut steps = Vec::new();
    // `end` is when the steps so far end in the original schedule, and `cut` is the total idle time
    // removed so far.
    let (mut end, mut cut) = (0, 0);
    for (index, step) in sorted.iter().enumerate() {
        // A step such as `heal` ends an earlier fault. Keep the pause before it, to preserve the
        // fault's duration.
        if step.fault_kind().is_some() || index == 0 {
            cut += step.start().saturating_sub(end + if index == 0 { WARM_UP } else { MAX_GAP });
        }
        end = end.max(step.end());
        steps.push(step.with_start_time(step.start() - cut));
    }
    let mut end = end - cut;
    let ends_itself = |step: &Step| step.lasts.is_some() || step.crash_point().is_some();
    if (1..=2).contains(&steps.len())
        && steps.iter().all(|it| !matches!(it.timing, Timing::Every { .. }) && ends_itself(it))
    {
        let (cycle, period) = (steps.clone(), end - steps[0].start() + MAX_GAP);
        let room = original.schedule.steps.len().saturating_sub(background.len()) / cycle.len();
        for round in 1..(REPEAT_SPAN / period).min(REPEATS_MAX).min(room as u64) {
            steps.extend(
                cycle.iter().map(|step| step.with_start_time(step.start() + round * period)),
            );
            end += period;
        }
    }
    let length = match steps.last() {
        None => FAULT_FREE_LENGTH.min(original.length),
        // A fault that is never healed, or a crash point without a deadline, needs time.
        Some(last) if last.crash_point().is_some_and(|it| it.window.is_none()) => {
            original.length.max(end + COOL_DOWN)
        }
        Some(last) if last.fault_kind().is_some() && !ends_itself(last) => end + FAULT_FREE_LENGTH,
        Some(_) => end + COOL_DOWN,
    };
    steps.extend(background);
    Timeline::new(original.schedule.seed, steps).with_settings_of(original).with_length(length)
}
