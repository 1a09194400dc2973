//! Schedules: which faults happen when, as data that people can write, read and shorten.
//!
//! Each step is a line, in the format that is also printed:
//!
//! ```text
//! seed 7                        # decides what is left open: who is `random 1`?
//! at 3.2s cut leader | rest     # both ways; `leader -> rest` is one way
//! at 7.9s heal
//! at 9s kill random 1
//! at 12s restart
//! at 13s add                    # the next new node; `retire n2`, `remove n2`, `transfer to n3`
//! at 14s when leader changes + 5ms cut leader | rest
//! at 0s after 1000 operations kill leader
//! at 16s pause leader for 2s    # then resumes that node, and no other
//! at 19s resume n1
//! every 5s±2s until 20s cut leader | rest for 3s
//! every 2s from 1s until 9s kill n2   # at 1 s, 3 s and so on; without `from` at 2 s, 4 s and so on
//! when n2 calls fsync on wal/* hold 30ms then kill n2 for 1s   # see `Directive`
//! at 3s admin compact on leader
//! list crash-points
//! space crash-points by 300ms     # they fire one at a time
//! ```
//!
//! A step may wait for an event once its time has come: for the next change of leader and a delay,
//! or until a number of operations have ended. If that never happens, the step is skipped. A step
//! with `every` is read and printed as its repetitions. A step with `for` is read as two steps, the
//! second of which has a [`Scope`].
//!
//! A `;` ends a step like the end of a line. `#` begins a comment. Steps may stand in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::directive::{Directive, Then, When};
use crate::fault::{Fault, UnknownNode};
use crate::nodes::{Node, NodeSet, Pick};
use crate::shutdown::Shutdown;
use crate::text::{Cursor, Moment, ParseError, display_short_time, display_time, text_form};

/// The number of steps up to which `every` may fill a schedule.
const STEPS_MAX: usize = 1_000_000;

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    /// The time since the run began.
    pub at: Duration,
    /// An event that the step waits for from then on.
    pub trigger: Option<Trigger>,
    /// The fault.
    pub fault: Fault,
}

/// An event that a step can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// Another node begins to lead, or the same in a later term; and then this delay.
    LeaderChange(Duration),
    /// This many operations of clients have ended since the run began.
    Operations(u64),
}

impl Step {
    /// A fault at a time.
    pub fn at(at: Duration, fault: Fault) -> Self {
        Step { at, trigger: None, fault }
    }

    /// A fault with this delay after the first change of leader since a time.
    pub fn upon_leader(at: Duration, delay: Duration, fault: Fault) -> Self {
        Step { at, trigger: Some(Trigger::LeaderChange(delay)), fault }
    }
}

impl Trigger {
    /// Reads `when leader changes` or `after 1000 operations`.
    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.take("after") {
            let count = cursor.number("a number of operations")?;
            cursor.word("`operations`", |word| (word == "operations").then_some(()))?;
            return Ok(Trigger::Operations(count));
        }
        cursor.advance();
        for word in ["leader", "changes"] {
            if !cursor.take(word) {
                return Err(cursor.error("`leader changes`"));
            }
        }
        let delay = if cursor.take("+") { cursor.time()? } else { Duration::ZERO };
        Ok(Trigger::LeaderChange(delay))
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::LeaderChange(Duration::ZERO) => f.write_str("when leader changes"),
            Trigger::LeaderChange(delay) => {
                write!(f, "when leader changes + {}", display_time(*delay))
            }
            Trigger::Operations(count) => write!(f, "after {count} operations"),
        }
    }
}

/// Limits a `restart`, `resume`, `steady` or `clear` step to some of the active faults.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Scope {
    /// The fault that the step with this index injected, on the nodes that it hit: `kill leader for 1s`.
    Step(usize),
    /// The faults of these nodes: `resume n1`.
    Nodes(NodeSet),
}

/// A step as it is written.
#[derive(Clone, Debug)]
struct Line {
    step: Step,
    /// The time after `for`.
    lasts: Option<Duration>,
    /// The nodes after `resume`, `steady` or `clear`.
    nodes: Option<NodeSet>,
    directive: Option<Directive>,
}

impl Line {
    /// Reads what follows `at` and its time.
    fn parse_at(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        if cursor.take("until") {
            let too_early = cursor.error("a time after that of `at`");
            let window =
                cursor.time()?.checked_sub(at).filter(|it| !it.is_zero()).ok_or(too_early)?;
            if !When::begins(cursor) {
                return Err(cursor.error("`when` and a crash point, which `until` disarms"));
            }
            let mut line = Line::parse_untriggered(cursor, at)?;
            line.set_window(window);
            return Ok(line);
        }
        if When::begins(cursor) || !matches!(cursor.peek(), "when" | "after") {
            return Line::parse_untriggered(cursor, at);
        }
        let trigger = Some(Trigger::parse(cursor)?);
        let fault = Fault::parse(cursor)?;
        Line::parse(cursor, Step { at, trigger, fault })
    }

    /// Reads what follows `at start`.
    fn parse_first_start(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let unsuitable = cursor.error(
            "a step like `when n1 calls rename on * then kill n1`: one node by its name, `kill` or `power-loss`, and no `for`",
        );
        let mut line = Line::parse_untriggered(cursor, Duration::ZERO)?;
        match (&mut line.directive, &line.step.fault) {
            (
                Some(Directive::When(when)),
                Fault::Shutdown(Shutdown::Kill | Shutdown::Unplug, nodes),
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

    /// Reads a fault or a directive, to the end of the step.
    fn parse_untriggered(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        let Some((mut directive, fault)) = Directive::parse(cursor)? else {
            let fault = Fault::parse(cursor)?;
            return Line::parse(cursor, Step::at(at, fault));
        };
        let mut line = Line::parse(cursor, Step::at(at, fault))?;
        // The end of this fault has no time until the point is reached, so it cannot be a step.
        if let Directive::When(when) = &mut directive {
            when.lasts = line.lasts.take();
        }
        Ok(Line { directive: Some(directive), ..line })
    }

    /// Sets how long the line's crash point stays armed, if it has one.
    fn set_window(&mut self, window: Duration) {
        if let Some(Directive::When(when)) = &mut self.directive {
            when.window = Some(window);
        }
    }

    /// Reads what follows the fault of `step`.
    fn parse(cursor: &mut Cursor<'_>, step: Step) -> Result<Self, ParseError> {
        let names_nodes = matches!(step.fault, Fault::Cure(_))
            && !matches!(cursor.peek(), "\n" | ";" | "" | "for");
        let nodes = names_nodes.then(|| NodeSet::parse(cursor)).transpose()?;
        if cursor.peek() == "for" && (step.fault.mend().is_none() || step.trigger.is_some()) {
            return Err(cursor.error(
                "the end of the line or `;`: `for` is for faults that can be undone and wait for nothing",
            ));
        }
        let lasts = cursor.take("for").then(|| cursor.time()).transpose()?;
        Ok(Line { step, lasts, nodes, directive: None })
    }

    /// Returns the step that ends the fault, if the line has `for`.
    fn end(&self) -> Option<Step> {
        Some(Step::at(self.step.at.checked_add(self.lasts?)?, self.step.fault.mend()?))
    }

    /// Appends the line to `lines`, and returns the number of steps that it stands for. Links can only be
    /// healed all at once, so a link fault with `for` is followed by an ordinary `heal`.
    fn append_to(self, lines: &mut Vec<Line>) -> usize {
        let end = self.end();
        let count = 1 + usize::from(end.is_some());
        match end.filter(|end| end.fault == Fault::Heal) {
            Some(heal) => lines.extend([self.step.into(), heal.into()]),
            None => lines.push(self),
        }
        count
    }
}

impl From<Step> for Line {
    fn from(step: Step) -> Self {
        Line { step, lasts: None, nodes: None, directive: None }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.directive {
            Some(directive) => directive.write(self.step.at, &self.step.fault, f)?,
            None => self.step.fmt(f)?,
        }
        if let Some(nodes) = &self.nodes {
            write!(f, " {nodes}")?;
        }
        self.lasts.map_or(Ok(()), |lasts| write!(f, " for {}", display_time(lasts)))
    }
}

/// Faults in order of time, and the seed that decides what they leave open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Schedule {
    seed: u64,
    steps: Vec<Step>,
    /// The scopes, by the index of their step.
    scopes: BTreeMap<usize, Scope>,
    /// The directives, by the index of their step.
    directives: BTreeMap<usize, Directive>,
    /// Whether it has the line `list crash-points`.
    lists_crash_points: bool,
    /// The time of the line `space crash-points by`.
    spacing: Option<Duration>,
}

impl Schedule {
    /// A schedule of these steps. They are sorted by time; steps at the same time keep their order.
    pub fn new(seed: u64, mut steps: Vec<Step>) -> Self {
        steps.sort_by_key(|step| step.at);
        Schedule { seed, steps, ..Schedule::default() }
    }

    /// Expands `lines` to steps. A fault whose time is over ends before another begins at the same time.
    fn from_lines(seed: u64, mut lines: Vec<Line>) -> Self {
        lines.sort_by_key(|line| line.step.at);
        // Until the steps are sorted, `Scope::Step` holds the number of a line.
        let mut expanded = Vec::new();
        for (number, line) in lines.into_iter().enumerate() {
            let end = line.end();
            expanded.push((line.step, line.nodes.map(Scope::Nodes), line.directive));
            expanded.extend(end.map(|end| (end, Some(Scope::Step(number)), None)));
        }
        expanded.sort_by_key(|(step, ..)| step.at);
        let mut schedule = Schedule::new(seed, Vec::new());
        let mut index_of_line = Vec::new();
        for (index, (step, scope, directive)) in expanded.into_iter().enumerate() {
            let scope = if let Some(Scope::Step(line)) = scope {
                Some(Scope::Step(index_of_line[line]))
            } else {
                index_of_line.push(index);
                scope
            };
            schedule.scopes.extend(scope.map(|scope| (index, scope)));
            schedule.directives.extend(directive.map(|directive| (index, directive)));
            schedule.steps.push(step);
        }
        schedule
    }

    /// The inverse of [`Schedule::from_lines`], after `edit` has changed or removed each step.
    fn edited_lines(&self, mut edit: impl FnMut(&Step) -> Option<Step>) -> Vec<Line> {
        let mut lines: Vec<Option<Line>> =
            self.steps.iter().map(|step| edit(step).map(Line::from)).collect();
        for (index, directive) in &self.directives {
            if let Some(line) = &mut lines[*index] {
                line.directive = Some(directive.clone());
            }
        }
        for (index, scope) in &self.scopes {
            let Some(line) = lines[*index].take() else { continue };
            match scope {
                Scope::Nodes(nodes) => {
                    lines[*index] = Some(Line { nodes: Some(nodes.clone()), ..line });
                }
                Scope::Step(start) => {
                    if let Some(start) = &mut lines[*start] {
                        start.lasts = Some(line.step.at.saturating_sub(start.step.at));
                    }
                }
            }
        }
        lines.into_iter().flatten().collect()
    }

    /// Returns a schedule of `lines` that is otherwise like this one.
    fn with_lines(&self, lines: Vec<Line>) -> Self {
        let &Schedule { lists_crash_points, spacing, .. } = self;
        Schedule { lists_crash_points, spacing, ..Schedule::from_lines(self.seed, lines) }
    }

    /// Returns the schedule with each step changed or removed by `edit`. Unlike [`Schedule::new`], this keeps
    /// the scopes and directives. The end of a fault with `for` is removed with the fault.
    #[must_use]
    pub fn filter_map(&self, edit: impl FnMut(&Step) -> Option<Step>) -> Self {
        self.with_lines(self.edited_lines(edit))
    }

    /// Returns the same steps with another seed.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        Schedule { seed, ..self }
    }

    /// Returns the text of each step, with its scope. A fault with `for` and its end share a line.
    /// `list crash-points` and `space crash-points` come first, if the schedule has them.
    pub fn lines(&self) -> Vec<String> {
        let list = self.lists_crash_points.then(|| "list crash-points".to_owned());
        let space =
            self.spacing.map(|it| format!("space crash-points by {}", display_short_time(it)));
        let lines = self.edited_lines(|step| Some(step.clone()));
        list.into_iter().chain(space).chain(lines.iter().map(Line::to_string)).collect()
    }

    /// Returns the text of the step with this index, with its directive.
    pub fn step_text(&self, step: usize) -> Option<String> {
        let nodes = match self.scope(step) {
            Some(Scope::Nodes(nodes)) => Some(nodes.clone()),
            _ => None,
        };
        let directive = self.directive(step).cloned();
        Some(
            Line { step: self.steps.get(step)?.clone(), lasts: None, nodes, directive }.to_string(),
        )
    }

    /// Returns the crash point or administrative action of the step with this index, if it has one.
    pub fn directive(&self, step: usize) -> Option<&Directive> {
        self.directives.get(&step)
    }

    /// Returns the directives of all steps, in order of time.
    pub fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.directives.values()
    }

    /// Whether a step waits for a crash point, or the schedule has `list crash-points`.
    pub fn needs_supervisor(&self) -> bool {
        self.lists_crash_points || self.directives().any(|it| matches!(it, Directive::When(_)))
    }

    /// Returns the time of `space crash-points by`, if the schedule has that line.
    pub fn spacing(&self) -> Option<Duration> {
        self.spacing
    }

    pub(crate) fn lists_crash_points(&self) -> bool {
        self.lists_crash_points
    }

    /// Checks that the schedule can be simulated.
    ///
    /// # Errors
    /// A message, if it has crash points or administrative actions.
    pub fn check_simulated(&self) -> Result<(), &'static str> {
        if self.directives.is_empty() && !self.lists_crash_points {
            return Ok(());
        }
        Err(
            "the simulator has no crash points or admin actions; use `rashomon test` with a database",
        )
    }

    /// Whether a step makes a disk call fail.
    pub(crate) fn fails_calls(&self) -> bool {
        self.directives().any(|it| matches!(it, Directive::When(When { then: Then::Fail(_), .. })))
    }

    /// Returns the scope of the step with this index, if it has one.
    pub fn scope(&self, step: usize) -> Option<&Scope> {
        self.scopes.get(&step)
    }

    /// Whether a step may end some faults of a [`Part`](crate::Part) while others stay active. Steps without
    /// scopes cannot express that.
    pub fn cures_partially(&self) -> bool {
        let mut active = Vec::new();
        self.steps.iter().enumerate().any(|(index, step)| {
            match (&step.fault, self.scope(index)) {
                (Fault::Node(fault, _), _) => active.push((index, fault.part())),
                (Fault::Cure(_), Some(Scope::Nodes(_))) => return true,
                (Fault::Cure(part), Some(Scope::Step(start))) => {
                    active.retain(|(index, _)| index != start);
                    return active.iter().any(|(_, of)| of == part);
                }
                (Fault::Cure(part), None) if step.trigger.is_none() => {
                    active.retain(|(index, of)| of != part || self.steps[*index].trigger.is_some());
                }
                _ => {}
            }
            false
        })
    }

    /// The seed that decides what the steps leave open.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The steps, in order of time.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The generator that resolves the step with this index. It depends on the seed and the index
    /// alone. So what one step draws does not change what another one draws.
    pub fn rng(&self, step: usize) -> ChaCha8Rng {
        rng_of_step(self.seed, step)
    }

    /// Checks that every node it names is one of `n1` to `n<size>` or was added before.
    ///
    /// # Errors
    /// The first node that does not exist.
    pub fn check(&self, size: u16) -> Result<(), UnknownNode> {
        let mut nodes: BTreeSet<Node> = Node::first(size).collect();
        self.steps.iter().enumerate().try_for_each(|(index, step)| {
            if let Some(Scope::Nodes(set)) = self.scope(index)
                && let Some(node) = set.named().find(|node| !nodes.contains(node))
            {
                return Err(UnknownNode { node, size: nodes.len() });
            }
            admit(&mut nodes, &step.fault, self.directive(index))
        })
    }

    /// The schedule without steps that name nodes which do not exist: neither `n1` to `n<size>` nor
    /// added before.
    pub fn sound(self, size: u16) -> Self {
        let mut nodes: BTreeSet<Node> = Node::first(size).collect();
        let mut lines = self.edited_lines(|step| Some(step.clone()));
        lines.retain_mut(|line| {
            if let Some(set) = &mut line.nodes {
                set.0.retain(|pick| !matches!(pick, Pick::Node(node) if !nodes.contains(node)));
            }
            admit(&mut nodes, &line.step.fault, line.directive.as_ref()).is_ok()
        });
        self.with_lines(lines)
    }

    /// The highest number of a node after all nodes are added, for a cluster of this size at first.
    pub fn last_added(&self, size: u16) -> u16 {
        let named = self.steps.iter().filter_map(|step| match &step.fault {
            Fault::Add(new) => Some(new.iter().flatten().map(|node| node.0).max()),
            _ => None,
        });
        named.fold(size, |last, named| named.map_or(last.saturating_add(1), |new| last.max(new)))
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let mut seed = None;
        let (mut lines, mut steps) = (Vec::new(), 0);
        let (mut lists_crash_points, mut spacing, mut has_first_start) = (false, None, false);
        loop {
            match cursor.peek() {
                "" => {
                    let schedule = Schedule::from_lines(seed.unwrap_or(0), lines);
                    return Ok(Schedule { lists_crash_points, spacing, ..schedule });
                }
                "\n" | ";" => {
                    cursor.advance();
                    continue;
                }
                "seed" if seed.is_none() => {
                    cursor.advance();
                    seed = Some(cursor.number("a whole number")?);
                }
                "at" => {
                    cursor.advance();
                    let line = if cursor.peek() == "start" {
                        if std::mem::replace(&mut has_first_start, true) {
                            return Err(cursor.error("a time: only one step can be `at start`"));
                        }
                        cursor.advance();
                        Line::parse_first_start(cursor)?
                    } else {
                        let at = cursor.time()?;
                        Line::parse_at(cursor, at)?
                    };
                    steps += line.append_to(&mut lines);
                }
                "when" => steps += Line::parse_at(cursor, Duration::ZERO)?.append_to(&mut lines),
                "list" => {
                    cursor.advance();
                    cursor.word("`crash-points`", |word| (word == "crash-points").then_some(()))?;
                    lists_crash_points = true;
                }
                "space" => {
                    cursor.advance();
                    for expected in ["crash-points", "by"] {
                        cursor
                            .word("`crash-points by`", |word| (word == expected).then_some(()))?;
                    }
                    spacing = Some(cursor.time()?);
                }
                "every" => {
                    cursor.advance();
                    let draw = ChaCha8Rng::seed_from_u64(seed.unwrap_or(0) ^ steps as u64);
                    for line in every(cursor, draw, STEPS_MAX.saturating_sub(steps))? {
                        steps += line.append_to(&mut lines);
                    }
                }
                _ if seed.is_none() => return Err(cursor.error("`at`, `every` or `seed`")),
                _ => return Err(cursor.error("`at` or `every`")),
            }
            if !matches!(cursor.peek(), "\n" | ";" | "") {
                return Err(cursor.error("the end of the line or `;`"));
            }
        }
    }
}

/// The generator of [`Schedule::rng`] for a schedule of this seed.
pub(crate) fn rng_of_step(seed: u64, step: usize) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    // Stream 0 is for drawing schedules.
    rng.set_stream(step as u64 + 1);
    rng
}

/// Checks that a step names only nodes that exist, and adds the nodes that its fault adds.
fn admit(
    nodes: &mut BTreeSet<Node>,
    fault: &Fault,
    directive: Option<&Directive>,
) -> Result<(), UnknownNode> {
    let mut named = directive.into_iter().flat_map(|it| it.nodes().named());
    if let Some(node) = named.find(|node| !nodes.contains(node)) {
        return Err(UnknownNode { node, size: nodes.len() });
    }
    fault.check(nodes)?;
    match fault {
        Fault::Add(Some(new)) => nodes.extend(new),
        Fault::Add(None) => {
            let last = nodes.last().map_or(0, |node| node.0);
            nodes.insert(Node(last.saturating_add(1)));
        }
        _ => {}
    }
    Ok(())
}

/// Reads what follows `every`: a period with its variation, the first time, the end, and the fault.
/// It may be repeated `room` times.
fn every(
    cursor: &mut Cursor<'_>,
    mut draw: ChaCha8Rng,
    room: usize,
) -> Result<Vec<Line>, ParseError> {
    const PERIOD: &str = "a time, or two as in `5s±2s`, the second not longer than the first";
    let time = |text: &str| text.parse().ok().map(|Moment(time)| time);
    let (period, jitter) = cursor.word(PERIOD, |word| match word.split_once('±') {
        None => Some((time(word)?, Duration::ZERO)),
        Some((period, jitter)) => Some((time(period)?, time(jitter)?)),
    })?;
    let error = cursor.error(PERIOD);
    if period.is_zero() || jitter > period {
        return Err(error);
    }
    let from = if cursor.take("from") { Some(cursor.time()?) } else { None };
    cursor.word("`until` and a time", |word| (word == "until").then_some(()))?;
    let too_many = cursor.error(&format!(
        "an earlier end or a longer period (a schedule has at most {STEPS_MAX} repetitions)"
    ));
    let until = cursor.time()?;
    let line = Line::parse_untriggered(cursor, Duration::ZERO)?;
    let line_at = |at| Line { step: Step { at, ..line.step.clone() }, ..line.clone() };
    let mut lines = Vec::from_iter(from.filter(|at| *at <= until).map(line_at));
    let mut at = from.unwrap_or_default();
    loop {
        let least = period.saturating_sub(jitter);
        // Whole milliseconds are easier to read. At least one, so that the loop ends.
        let span = least + jitter.mul_f64(2.0 * draw.random::<f64>());
        let span = Duration::from_millis((span.as_millis() as u64).max(1));
        let Some(next) = at.checked_add(span).filter(|next| *next <= until) else { break };
        if lines.len() >= room {
            return Err(too_many);
        }
        at = next;
        lines.push(line_at(at));
    }
    // A repetition is disarmed when the next is armed, so that one hit does not fire several.
    let mut next = None::<Duration>;
    for line in lines.iter_mut().rev() {
        line.set_window(next.map_or(period, |next| next.saturating_sub(line.step.at)));
        next = Some(line.step.at);
    }
    Ok(lines)
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} ", display_time(self.at))?;
        if let Some(trigger) = &self.trigger {
            write!(f, "{trigger} ")?;
        }
        self.fault.fmt(f)
    }
}

impl fmt::Display for Schedule {
    /// The seed, and then each step on a line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        self.lines().iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

text_form!(Schedule);
