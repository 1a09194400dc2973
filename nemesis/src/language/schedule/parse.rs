//! Parses the lines of a schedule, and expands `every` and `repeat` to their repetitions.

use std::num::NonZeroUsize;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::MAX_STEPS;
use super::step::{Step, StepKind, Timing, Trigger};
use super::when::{Then, When};
use crate::language::fault::Fault;
use crate::language::fault::crash_point::is_valid_name;
use crate::language::fault::shutdown::Shutdown;
use crate::language::nodes::{NodeSet, Pick};
use crate::language::syntax::{
    Cursor, ParseError, impl_from_str_and_serde, parse_jittered_duration,
};
use crate::language::wait::Wait;

impl Step {
    /// Parses a line that starts with `at`, `when` or `then`, or an `every` line without jitter.
    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("then") {
            return Step::parse_sequence_step(cursor);
        }
        if cursor.consume_if("every") {
            let unsuitable = cursor.error("a period without jitter, and `from`");
            let (step, Repetition { from, period, jitter, until }) = Repetition::parse(cursor)?;
            let at = from.filter(|_| jitter.is_zero()).ok_or(unsuitable)?;
            return Ok(Step { at, timing: Timing::Every { period, until }, ..step });
        }
        if cursor.peek() == "when" {
            return Step::parse_timed_step(cursor, Duration::ZERO);
        }
        cursor.parse_token("`at` or `then`", |word| (word == "at").then_some(()))?;
        if cursor.consume_if("start") {
            return Step::parse_at_start_step(cursor);
        }
        let at = cursor.parse_time()?;
        Step::parse_timed_step(cursor, at)
    }

    /// Parses the rest of a step after `then`.
    fn parse_sequence_step(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("wait") {
            return Ok(Step::then(Wait::parse(cursor)?));
        }
        if !When::is_at_crash_point(cursor)
            && matches!(cursor.peek(), "when" | "after" | "at" | "every")
        {
            return Err(cursor.error("a fault, or a wait such as `wait for election within 3s`"));
        }
        Ok(Step { timing: Timing::Sequence, ..Step::parse_action(cursor, Duration::ZERO)? })
    }

    /// Parses the rest of a step after `at` and its time.
    fn parse_timed_step(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        if cursor.consume_if("until") {
            let too_early = cursor.error("an `until` time that is later than the `at` time");
            let window =
                cursor.parse_time()?.checked_sub(at).filter(|it| !it.is_zero()).ok_or(too_early)?;
            if !When::is_at_crash_point(cursor) {
                return Err(cursor.error(
                    "`when` and a crash point (`until` is only for steps with a crash point)",
                ));
            }
            let mut step = Step::parse_action(cursor, at)?;
            step.set_crash_point_window(window);
            return Ok(step);
        }
        if When::is_at_crash_point(cursor) || !matches!(cursor.peek(), "when" | "after") {
            return Step::parse_action(cursor, at);
        }
        let timing = Timing::Triggered(Trigger::parse(cursor)?);
        Step { timing, ..Step::at(at, Fault::parse(cursor)?) }.parse_duration(cursor)
    }

    /// Parses the rest of a step after `at start`.
    fn parse_at_start_step(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let unsuitable = cursor.error(
            "a step like `when n1 calls rename on * then kill n1` (an `at start` step names a single node, uses `kill` or `power-loss`, and has no `for`)",
        );
        let mut step = Step::parse_action(cursor, Duration::ZERO)?;
        let has_duration = step.lasts.is_some();
        let Some(when) = step.crash_point_mut() else { return Err(unsuitable) };
        let Then::Fault(Fault::Shutdown(Shutdown::Kill | Shutdown::PowerLoss, nodes)) = &when.then
        else {
            return Err(unsuitable);
        };
        if has_duration || !matches!(*nodes.0, [Pick::Node(_)]) || *nodes != when.nodes {
            return Err(unsuitable);
        }
        when.is_first_start = true;
        Ok(step)
    }

    /// Parses what a step for the time `at` does, up to the end of its line.
    fn parse_action(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        if cursor.peek() == "wait" {
            return Err(cursor.error("a fault (only a sequence can wait: write `then wait`)"));
        }
        if cursor.peek() == "repeat" {
            return Err(cursor.error("a fault (only a sequence can repeat: write `then repeat`)"));
        }
        let kind = if cursor.consume_if("admin") {
            let (action, nodes) =
                parse_name_on_nodes(cursor, "the name of an action, such as `compact`")?;
            StepKind::Admin { action, nodes }
        } else if cursor.consume_if("inject") {
            let (fault, nodes) =
                parse_name_on_nodes(cursor, "the name of a fault that the store file defines")?;
            StepKind::Custom { fault, nodes }
        } else if When::is_at_crash_point(cursor) {
            When::parse(cursor)?.into()
        } else {
            Fault::parse(cursor)?.into()
        };
        Step::at(at, kind).parse_duration(cursor)
    }

    /// Adds the `for` clause at the cursor, if there is one.
    fn parse_duration(self, cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let can_be_healed = matches!(self.kind, StepKind::Custom { .. })
            || self.fault().and_then(Fault::healing_step).is_some();
        if cursor.peek() == "for" && (!can_be_healed || self.trigger().is_some()) {
            return Err(cursor.error(
                "the end of the line or `;` (`for` is for faults that can be healed, and cannot follow `when leader changes` or `after N operations`)",
            ));
        }
        let lasts = cursor.consume_if("for").then(|| cursor.parse_time()).transpose()?;
        Ok(Step { lasts, ..self })
    }

    /// Sets how long nodes are watched for the step's crash point, if it has one.
    fn set_crash_point_window(&mut self, window: Duration) {
        if let Some(when) = self.crash_point_mut() {
            when.window = Some(window);
        }
    }
}

impl_from_str_and_serde!(Step);

/// Parses `NAME on NODES`. `expected` describes the name.
fn parse_name_on_nodes(
    cursor: &mut Cursor<'_>,
    expected: &str,
) -> Result<(String, NodeSet), ParseError> {
    let name = cursor.parse_token(expected, |word| is_valid_name(word).then(|| word.to_owned()))?;
    cursor.parse_token("`on` and nodes, as in `on leader`", |word| (word == "on").then_some(()))?;
    Ok((name, NodeSet::parse(cursor)?))
}

/// The times of an `every` line.
pub(super) struct Repetition {
    /// The time of the first repetition, which is otherwise one period after the start.
    pub(super) from: Option<Duration>,
    pub(super) period: Duration,
    /// The most by which a random amount shortens or lengthens each period.
    pub(super) jitter: Duration,
    pub(super) until: Duration,
}

impl Repetition {
    /// Parses the rest of an `every` line, and returns its step with its times.
    fn parse(cursor: &mut Cursor<'_>) -> Result<(Step, Self), ParseError> {
        let repetition = Repetition::parse_up_to_end(cursor)?.with_parsed_end(cursor)?;
        Ok((Step::parse_action(cursor, Duration::ZERO)?, repetition))
    }

    /// Parses the period and the start, up to the word `until`.
    fn parse_up_to_end(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        const EXPECTED_PERIOD: &str =
            "a period such as `5s` or `5s±2s`, with jitter no larger than the period";
        let (period, jitter) = if cursor.peek().contains('±') {
            cursor.parse_token(EXPECTED_PERIOD, parse_jittered_duration)?
        } else {
            (cursor.parse_time().map_err(|_| cursor.error(EXPECTED_PERIOD))?, Duration::ZERO)
        };
        let error = cursor.error(EXPECTED_PERIOD);
        if period.is_zero() || jitter > period {
            return Err(error);
        }
        let from = if cursor.consume_if("from") { Some(cursor.parse_time()?) } else { None };
        cursor.parse_token("`until` and a time", |word| (word == "until").then_some(()))?;
        Ok(Repetition { from, period, jitter, until: Duration::MAX })
    }

    fn with_parsed_end(self, cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        Ok(Repetition { until: cursor.parse_time()?, ..self })
    }

    /// Returns the repetitions of `step`, or `None` if there are more than `max_steps`. `random`
    /// returns numbers from 0 to 1, for the jitter.
    pub(super) fn expand(
        &self,
        step: &Step,
        mut random: impl FnMut() -> f64,
        max_steps: usize,
    ) -> Option<Vec<Step>> {
        let Repetition { from, period, jitter, until } = *self;
        let step_at = |at| Step { at, timing: Timing::Fixed, ..step.clone() };
        let mut steps: Vec<Step> =
            from.filter(|at| *at <= until).map(step_at).into_iter().collect();
        let mut at = from.unwrap_or_default();
        loop {
            let interval = period.saturating_sub(jitter) + jitter.mul_f64(2.0 * random());
            // Round down to whole milliseconds for readability, but to at least 1 ms so that the loop
            // terminates.
            let interval = Duration::from_millis((interval.as_millis() as u64).max(1));
            let Some(next) = at.checked_add(interval).filter(|next| *next <= until) else { break };
            if steps.len() >= max_steps {
                return None;
            }
            at = next;
            steps.push(step_at(at));
        }
        // Stop watching for a repetition's crash point when the next repetition starts, so that
        // reaching the point once cannot trigger several repetitions.
        let mut next = None::<Duration>;
        for step in steps.iter_mut().rev() {
            step.set_crash_point_window(next.map_or(period, |next| next.saturating_sub(step.at)));
            next = Some(step.at);
        }
        Some(steps)
    }
}

/// Parses the rest of an `every` line, and expands it to at most `max_steps` repetitions.
pub(super) fn parse_repeating_step(
    cursor: &mut Cursor<'_>,
    mut rng: ChaCha8Rng,
    max_steps: usize,
) -> Result<Vec<Step>, ParseError> {
    let repetition = Repetition::parse_up_to_end(cursor)?;
    let too_many = cursor.error(&format!(
        "an earlier end time or a longer period (`every` may expand a schedule to at most {MAX_STEPS} steps)"
    ));
    let repetition = repetition.with_parsed_end(cursor)?;
    let step = Step::parse_action(cursor, Duration::ZERO)?;
    repetition.expand(&step, || rng.random(), max_steps).ok_or(too_many)
}

/// Parses `then repeat N times`, and returns the further repetitions of the sequence's steps among
/// `lines`, which may be at most `max_lines`.
pub(super) fn parse_repeated_sequence(
    cursor: &mut Cursor<'_>,
    lines: &[Step],
    max_lines: usize,
) -> Result<Vec<Step>, ParseError> {
    const EXPECTED_COUNT: &str = "a number from 1, as in `repeat 100 times`";
    let cycle: Vec<&Step> = lines.iter().filter(|line| line.is_in_sequence()).collect();
    cursor.advance();
    if cycle.is_empty() {
        return Err(cursor.error("a step to repeat (`repeat` follows the steps that it repeats)"));
    }
    cursor.advance();
    let too_many = cursor.error(&format!(
        "fewer repetitions (`repeat` may expand a schedule to at most {MAX_STEPS} steps)"
    ));
    let count: NonZeroUsize = cursor.parse_number(EXPECTED_COUNT)?;
    cursor.parse_token("`times`, as in `repeat 100 times`", |word| {
        matches!(word, "times" | "time").then_some(())
    })?;
    let added = cycle.len().saturating_mul(count.get() - 1);
    if added > max_lines {
        return Err(too_many);
    }
    Ok(cycle.into_iter().cycle().take(added).cloned().collect())
}
