//! The form in which a schedule is written and edited, and its expansion to the steps of a run.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::parse::Repetition;
use super::settings::Settings;
use super::step::{Step, StepKind, Timing};
use super::{MAX_STEPS, Schedule};
use crate::language::fault::Fault;

/// The lines of a schedule. They can be moved, dropped or repeated freely, because none refers to
/// another: a fault with a `for` clause is one line, and so is a step with `every`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// The seed of the random choices.
    pub seed: u64,
    /// One step for each line. Only the order of the sequence and of equal times matters.
    pub steps: Vec<Step>,
    /// The lines that are not steps.
    #[serde(flatten)]
    pub settings: Settings,
    /// The names that n1, n2 and so on stand for, if the nodes have names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
}

impl Draft {
    /// Creates a draft without settings or names.
    pub fn new(seed: u64, steps: Vec<Step>) -> Self {
        Draft { seed, steps, ..Draft::default() }
    }

    /// Returns the schedule, or `None` if the steps with `every` expand to too many.
    pub fn expand(&self) -> Option<Schedule> {
        let mut lines = Vec::new();
        for line in &self.steps {
            let Timing::Every { period, until } = line.timing else {
                append(&mut lines, line.clone());
                continue;
            };
            let repetition =
                Repetition { from: Some(line.at), period, jitter: Duration::ZERO, until };
            for repeated in
                repetition.expand(line, || 0.0, MAX_STEPS.saturating_sub(lines.len()))?
            {
                append(&mut lines, repeated);
            }
        }
        let names = self.names.as_slice().into();
        Some(Schedule { settings: self.settings, names, ..Schedule::new(self.seed, lines) })
    }
}

/// Returns the time and the fault of the step that ends the `for` clause of `line`, if that time
/// is known. A step of the sequence or at a crash point begins at an unknown time.
fn end_of(line: &Step) -> Option<(Duration, Fault)> {
    let StepKind::Fault(fault) = &line.kind else { return None };
    let lasts = line.lasts.filter(|_| !line.is_in_sequence())?;
    Some((line.at.checked_add(lasts)?, fault.healing_step()?))
}

/// Appends `line` to `lines`, and returns the number of steps that it expands to. Links can only be
/// healed all at once, so a link fault with `for` is followed by an ordinary `heal`.
pub(super) fn append(lines: &mut Vec<Step>, line: Step) -> usize {
    let end = end_of(&line);
    let count = 1 + usize::from(end.is_some());
    match end {
        Some((at, Fault::Heal)) => {
            lines.extend([Step { lasts: None, ..line }, Step::at(at, Fault::Heal)]);
        }
        _ => lines.push(line),
    }
    count
}

/// Returns the steps of `lines` in time order, with a step for the end of each timed `for` clause.
/// If one fault ends when another starts, the healing step comes first.
pub(super) fn to_steps(mut lines: Vec<Step>) -> Vec<Step> {
    for line in &mut lines {
        if line.is_in_sequence() {
            line.at = Duration::ZERO;
        }
        // An index is meaningless in another schedule.
        if let StepKind::Heal { ends, .. } = &mut line.kind {
            *ends = None;
        }
    }
    lines.sort_by_key(|line| line.at);
    // Until the steps are sorted, `ends` holds an index into `lines`.
    let mut steps = Vec::with_capacity(lines.len());
    for (number, line) in lines.into_iter().enumerate() {
        let Some((at, fault)) = end_of(&line) else {
            steps.push(line);
            continue;
        };
        steps.push(Step { lasts: None, ..line });
        steps.push(Step::at(at, StepKind::Heal { fault, ends: Some(number) }));
    }
    steps.sort_by_key(|step| step.at);
    let mut index_of_line = Vec::with_capacity(steps.len());
    for (index, step) in steps.iter_mut().enumerate() {
        match &mut step.kind {
            StepKind::Heal { ends: Some(line), .. } => *line = index_of_line[*line],
            _ => index_of_line.push(index),
        }
    }
    steps
}

/// The inverse of [`to_steps`], after `edit` has changed or removed each step.
pub(super) fn to_lines(steps: &[Step], edit: impl FnMut(&Step) -> Option<Step>) -> Vec<Step> {
    let mut lines: Vec<Option<Step>> = steps.iter().map(edit).collect();
    for (index, step) in steps.iter().enumerate() {
        if let Some(start) = step.ends()
            && let Some(end) = lines[index].take()
            && let Some(start) = &mut lines[start]
        {
            start.lasts = Some(end.at.saturating_sub(start.at));
        }
    }
    lines.into_iter().flatten().collect()
}
