//! One line of a schedule, before its `every` and `for` clauses are expanded into steps.

use std::fmt;
use std::num::NonZeroUsize;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::{MAX_STEPS, Step, Trigger};
use crate::language::directive::{Directive, Then, When, no_op_fault};
use crate::language::fault::Fault;
use crate::language::fault::shutdown::Shutdown;
use crate::language::nodes::{NodeSet, Pick};
use crate::language::syntax::{
    Cursor, ParseError, display_short_time, display_time, impl_from_str_and_serde,
    parse_jittered_duration,
};
use crate::language::wait::Wait;

/// A step as written in the schedule text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleLine {
    /// The fault and its time, which is zero in a sequence.
    pub step: Step,
    /// How long the fault lasts, from a `for` clause. A directive keeps its own duration.
    pub lasts: Option<Duration>,
    /// The nodes that a healing step is limited to, as in `resume n1`.
    pub nodes: Option<NodeSet>,
    /// The crash point, admin action, custom fault or wait.
    pub directive: Option<Directive>,
    /// Whether the line belongs to the sequence: it starts with `then`, and follows the previous
    /// such line.
    pub follows: bool,
    /// The period of an `every` line, and the time at which it stops repeating.
    pub repeats: Option<(Duration, Duration)>,
}

impl ScheduleLine {
    /// Creates a line of the sequence that injects or heals `fault`.
    pub fn then(fault: Fault) -> Self {
        ScheduleLine { follows: true, ..Step::at(Duration::ZERO, fault).into() }
    }

    /// Creates a line of the sequence with `directive`, and no fault.
    pub fn then_directive(directive: Directive) -> Self {
        ScheduleLine { directive: Some(directive), ..ScheduleLine::then(no_op_fault()) }
    }

    /// Returns the line's crash point and its action, if it has one.
    pub fn crash_point(&self) -> Option<&When> {
        match &self.directive {
            Some(Directive::When(when)) => Some(when),
            _ => None,
        }
    }

    /// Like [`crash_point`](Self::crash_point), but mutable.
    pub fn crash_point_mut(&mut self) -> Option<&mut When> {
        match &mut self.directive {
            Some(Directive::When(when)) => Some(when),
            _ => None,
        }
    }

    /// Returns what the line waits for, if it is a `wait`.
    pub fn wait(&self) -> Option<&Wait> {
        match &self.directive {
            Some(Directive::Wait(wait)) => Some(wait),
            _ => None,
        }
    }

    /// Returns the duration in the line's `for` clause.
    pub fn duration(&self) -> Option<Duration> {
        match &self.directive {
            Some(Directive::When(When { lasts, .. }) | Directive::Inject { lasts, .. }) => *lasts,
            _ => self.lasts,
        }
    }

    /// Returns what the line does, without its times and its crash point: `kill n2`.
    pub fn action(&self) -> String {
        let Step { trigger, fault, .. } = &self.step;
        match &self.directive {
            Some(Directive::Admin { action, nodes }) => format!("admin {action} on {nodes}"),
            Some(Directive::Inject { fault, nodes, .. }) => format!("inject {fault} on {nodes}"),
            Some(Directive::Wait(wait)) => wait.to_string(),
            Some(Directive::When(When { then: Then::Continue, .. })) => "continue".into(),
            Some(Directive::When(When { then: Then::Fail(error), .. })) => format!("fail {error}"),
            _ => {
                let trigger = trigger.map_or(String::new(), |it| format!("{it} "));
                let nodes = self.nodes.as_ref().map_or(String::new(), |it| format!(" {it}"));
                format!("{trigger}{fault}{nodes}")
            }
        }
    }

    /// Parses a line that starts with `at`, `when` or `then`.
    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("then") {
            return ScheduleLine::parse_sequence_step(cursor);
        }
        if cursor.peek() == "when" {
            return ScheduleLine::parse_timed_step(cursor, Duration::ZERO);
        }
        cursor.parse_token("`at` or `then`", |word| (word == "at").then_some(()))?;
        if cursor.consume_if("start") {
            return ScheduleLine::parse_at_start_step(cursor);
        }
        let at = cursor.parse_time()?;
        ScheduleLine::parse_timed_step(cursor, at)
    }

    /// Parses the rest of a step after `then`.
    fn parse_sequence_step(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("wait") {
            return Ok(ScheduleLine::then_directive(Directive::Wait(Wait::parse(cursor)?)));
        }
        if !When::is_at_crash_point(cursor)
            && matches!(cursor.peek(), "when" | "after" | "at" | "every")
        {
            return Err(cursor.error("a fault, or a wait such as `wait for election within 3s`"));
        }
        let line = ScheduleLine::parse_fault_or_directive(cursor, Duration::ZERO)?;
        Ok(ScheduleLine { follows: true, ..line })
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
            let mut line = ScheduleLine::parse_fault_or_directive(cursor, at)?;
            line.set_crash_point_window(window);
            return Ok(line);
        }
        if When::is_at_crash_point(cursor) || !matches!(cursor.peek(), "when" | "after") {
            return ScheduleLine::parse_fault_or_directive(cursor, at);
        }
        let trigger = Some(Trigger::parse(cursor)?);
        let fault = Fault::parse(cursor)?;
        ScheduleLine::parse_ending(cursor, Step { at, trigger, fault })
    }

    /// Parses the rest of a step after `at start`.
    fn parse_at_start_step(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let unsuitable = cursor.error(
            "a step like `when n1 calls rename on * then kill n1` (an `at start` step names a single node, uses `kill` or `power-loss`, and has no `for`)",
        );
        let mut line = ScheduleLine::parse_fault_or_directive(cursor, Duration::ZERO)?;
        match (&mut line.directive, &line.step.fault) {
            (
                Some(Directive::When(when)),
                Fault::Shutdown(Shutdown::Kill | Shutdown::PowerLoss, nodes),
            ) if matches!(*nodes.0, [Pick::Node(_)])
                && *nodes == when.nodes
                && when.lasts.is_none() =>
            {
                when.is_first_start = true;
                Ok(line)
            }
            _ => Err(unsuitable),
        }
    }

    /// Parses a fault or directive, up to the end of the step.
    fn parse_fault_or_directive(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        if cursor.peek() == "wait" {
            return Err(cursor.error("a fault (only a sequence can wait: write `then wait`)"));
        }
        if cursor.peek() == "repeat" {
            return Err(cursor.error("a fault (only a sequence can repeat: write `then repeat`)"));
        }
        let Some((mut directive, fault)) = Directive::parse(cursor)? else {
            let fault = Fault::parse(cursor)?;
            return ScheduleLine::parse_ending(cursor, Step::at(at, fault));
        };
        let mut line = ScheduleLine::parse_ending(cursor, Step::at(at, fault))?;
        // A fault at a crash point is injected at an unknown time, so its healing cannot be a
        // separate timed step. Keep the duration in the directive.
        if let Directive::When(when) = &mut directive {
            when.lasts = line.lasts.take();
        }
        Ok(ScheduleLine { directive: Some(directive), ..line })
    }

    /// Sets how long nodes are watched for the line's crash point, if it has one.
    fn set_crash_point_window(&mut self, window: Duration) {
        if let Some(when) = self.crash_point_mut() {
            when.window = Some(window);
        }
    }

    /// Parses the optional nodes and `for` clause that follow the fault of `step`.
    fn parse_ending(cursor: &mut Cursor<'_>, step: Step) -> Result<Self, ParseError> {
        let names_nodes = matches!(step.fault, Fault::Cure(_))
            && !matches!(cursor.peek(), "\n" | ";" | "" | "for");
        let nodes = names_nodes.then(|| NodeSet::parse(cursor)).transpose()?;
        if cursor.peek() == "for" && (step.fault.healing_step().is_none() || step.trigger.is_some())
        {
            return Err(cursor.error(
                "the end of the line or `;` (`for` is for faults that can be healed, and cannot follow `when leader changes` or `after N operations`)",
            ));
        }
        let lasts = cursor.consume_if("for").then(|| cursor.parse_time()).transpose()?;
        Ok(ScheduleLine { lasts, nodes, ..step.into() })
    }

    /// Returns the step that heals the fault, if the line has a time and a `for` clause.
    pub(super) fn healing_step(&self) -> Option<Step> {
        let lasts = self.lasts.filter(|_| !self.follows)?;
        Some(Step::at(self.step.at.checked_add(lasts)?, self.step.fault.healing_step()?))
    }

    /// Appends the line to `lines`, and returns the number of steps that it expands to. Links can
    /// only be healed all at once, so a link fault with `for` is followed by an ordinary `heal`.
    pub(super) fn append_to(self, lines: &mut Vec<ScheduleLine>) -> usize {
        let end = self.healing_step();
        let count = 1 + usize::from(end.is_some());
        match end.filter(|end| end.fault == Fault::Heal) {
            Some(heal) => lines.extend([self.step.into(), heal.into()]),
            None => lines.push(self),
        }
        count
    }
}

impl From<Step> for ScheduleLine {
    fn from(step: Step) -> Self {
        let (lasts, nodes, directive, repeats) = (None, None, None, None);
        ScheduleLine { step, lasts, nodes, directive, follows: false, repeats }
    }
}

impl fmt::Display for ScheduleLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (at, when) = (self.step.at, self.crash_point());
        match self.repeats {
            Some((period, until)) => {
                let [period, from, until] = [period, at, until].map(display_short_time);
                write!(f, "every {period} from {from} until {until} ")?;
            }
            None if self.follows => f.write_str("then ")?,
            None if when.is_some_and(|it| it.is_first_start) => f.write_str("at start ")?,
            None => {
                write!(f, "at {} ", display_time(at))?;
                if let Some(window) = when.and_then(|it| it.window) {
                    write!(f, "until {} ", display_time(at.saturating_add(window)))?;
                }
            }
        }
        if let Some(When { nodes, point, hold, .. }) = when {
            write!(f, "when {nodes} {point} ")?;
            if !hold.is_zero() {
                write!(f, "hold {} ", display_short_time(*hold))?;
            }
            f.write_str("then ")?;
        }
        f.write_str(&self.action())?;
        let is_timed_fault = self.directive.is_none() && self.repeats.is_none() && !self.follows;
        let display = if is_timed_fault { display_time } else { display_short_time };
        self.duration().map_or(Ok(()), |lasts| write!(f, " for {}", display(lasts)))
    }
}

impl_from_str_and_serde!(ScheduleLine);

/// Parses the rest of an `every` step (period, jitter, start, end and fault) and expands it to at
/// most `max_lines` repetitions.
pub(super) fn parse_repeating_step(
    cursor: &mut Cursor<'_>,
    mut rng: ChaCha8Rng,
    max_lines: usize,
) -> Result<Vec<ScheduleLine>, ParseError> {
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
    let too_many = cursor.error(&format!(
        "an earlier end time or a longer period (`every` may expand a schedule to at most {MAX_STEPS} steps)"
    ));
    let until = cursor.parse_time()?;
    let line = ScheduleLine::parse_fault_or_directive(cursor, Duration::ZERO)?;
    let interval = || period.saturating_sub(jitter) + jitter.mul_f64(2.0 * rng.random::<f64>());
    repetitions(&line, (from, period, until), interval, max_lines).ok_or(too_many)
}

/// Parses `then repeat N times`, and returns the further repetitions of the sequence's steps among
/// `lines`, which may be at most `max_lines`.
pub(super) fn parse_repeated_sequence(
    cursor: &mut Cursor<'_>,
    lines: &[ScheduleLine],
    max_lines: usize,
) -> Result<Vec<ScheduleLine>, ParseError> {
    const EXPECTED_COUNT: &str = "a number from 1, as in `repeat 100 times`";
    let cycle: Vec<&ScheduleLine> = lines.iter().filter(|line| line.follows).collect();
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

/// Returns the repetitions of `line`, or `None` if there are more than `max_lines`. `interval`
/// returns each time between two of them, which is `period` on average.
pub(super) fn repetitions(
    line: &ScheduleLine,
    (from, period, until): (Option<Duration>, Duration, Duration),
    mut interval: impl FnMut() -> Duration,
    max_lines: usize,
) -> Option<Vec<ScheduleLine>> {
    let line_at =
        |at| ScheduleLine { step: Step { at, ..line.step.clone() }, repeats: None, ..line.clone() };
    let mut lines = Vec::from_iter(from.filter(|at| *at <= until).map(line_at));
    let mut at = from.unwrap_or_default();
    loop {
        // Round down to whole milliseconds for readability, but to at least 1 ms so that the loop
        // terminates.
        let interval = Duration::from_millis((interval().as_millis() as u64).max(1));
        let Some(next) = at.checked_add(interval).filter(|next| *next <= until) else { break };
        if lines.len() >= max_lines {
            return None;
        }
        at = next;
        lines.push(line_at(at));
    }
    // Stop watching for a repetition's crash point when the next repetition starts, so that
    // reaching the point once cannot trigger several repetitions.
    let mut next = None::<Duration>;
    for line in lines.iter_mut().rev() {
        line.set_crash_point_window(next.map_or(period, |next| next.saturating_sub(line.step.at)));
        next = Some(line.step.at);
    }
    Some(lines)
}
