//! Schedules: timed lists of faults, in a text format that is easy to write, read and shrink.
//!
//! Each line is one step. Schedules are printed in the same format:
//!
//! ```text
//! seed 7                        # determines random choices such as `random 1`
//! at 3.2s cut leader | rest     # both directions; `leader -> rest` is one-way
//! at 7.9s heal
//! at 9s kill random 1
//! at 12s restart
//! at 13s add                    # the next new node; `retire n2`, `remove n2`, `transfer to n3`
//! at 14s when leader changes + 5ms cut leader | rest
//! at 0s after 1000 operations kill leader
//! at 16s pause leader for 2s    # then resumes only that node
//! at 19s resume n1
//! every 5s±2s until 20s cut leader | rest for 3s
//! every 2s from 1s until 9s kill n2   # at 1 s, 3 s, …; without `from` at 2 s, 4 s, …
//! when n2 calls fsync on wal/* hold 30ms then kill n2 for 1s   # see `Directive`
//! at 3s admin compact on leader
//! list crash-points
//! space crash-points by 300ms     # crash points fire one at a time
//! ```
//!
//! Once its time has come, a step may also wait for a trigger: the next leader change plus a delay,
//! or a number of completed operations. If the trigger never fires, the step is skipped. A step
//! with `every` is expanded to its repetitions. A step with `for` is parsed as two steps, the
//! second of which has a [`Scope`].
//!
//! A `;` ends a step like a newline, and `#` starts a comment. Steps may appear in any order.

mod compact;
mod interval;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::directive::{Directive, Then, When};
use crate::duration::parse_duration;
use crate::fault::{Fault, UnknownNode};
use crate::nodes::{Node, NodeSet, Pick};
use crate::shutdown::Shutdown;
use crate::syntax::{
    Cursor, ParseError, display_short_time, display_time, impl_from_str_and_serde,
};
pub(crate) use interval::RandomFaults;

/// Maximum number of steps in a schedule after its `every` lines are expanded.
const MAX_STEPS: usize = 1_000_000;

/// A fault and the time at which it is injected.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    /// Time since the start of the run.
    pub at: Duration,
    /// An event that must occur after the time `at` before the fault is injected.
    pub trigger: Option<Trigger>,
    /// The fault to inject.
    pub fault: Fault,
}

/// An event that triggers a schedule step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// A leader is elected (another node, or the same one in a later term), and then this delay
    /// passes.
    LeaderChange(Duration),
    /// This number of client operations has completed since the start of the run.
    Operations(u64),
}

impl Step {
    /// Creates a step that injects `fault` at the time `at`.
    pub fn at(at: Duration, fault: Fault) -> Self {
        Step { at, trigger: None, fault }
    }

    /// Creates a step that injects `fault` once `delay` has passed since the first leader change
    /// after `at`.
    pub fn upon_leader(at: Duration, delay: Duration, fault: Fault) -> Self {
        Step { at, trigger: Some(Trigger::LeaderChange(delay)), fault }
    }
}

impl Trigger {
    /// Parses `when leader changes` or `after 1000 operations`.
    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if cursor.consume_if("after") {
            let count = cursor.parse_number("a number of operations")?;
            cursor.parse_token("`operations`", |word| (word == "operations").then_some(()))?;
            return Ok(Trigger::Operations(count));
        }
        cursor.advance();
        for word in ["leader", "changes"] {
            if !cursor.consume_if(word) {
                return Err(cursor.error("`leader changes`"));
            }
        }
        let delay = if cursor.consume_if("+") { cursor.parse_time()? } else { Duration::ZERO };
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

/// Limits a healing step (`restart`, `resume`, `steady` or `clear`) to some of the active faults.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Scope {
    /// Heals only the fault that the step with this index injected, as at the end of `kill leader
    /// for 1s`.
    Step(usize),
    /// Heals only the faults of these nodes, as in `resume n1`.
    Nodes(NodeSet),
}

/// A step as written in the schedule text, before a `for DURATION` clause is expanded into a
/// separate healing step.
#[derive(Clone, Debug)]
struct ScheduleLine {
    step: Step,
    /// How long the fault lasts, from a `for DURATION` clause.
    lasts: Option<Duration>,
    /// The nodes that a healing step is limited to, as in `resume n1`.
    nodes: Option<NodeSet>,
    directive: Option<Directive>,
}

impl ScheduleLine {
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
        ScheduleLine::parse(cursor, Step { at, trigger, fault })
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

    /// Parses a fault or directive, up to the end of the step.
    fn parse_fault_or_directive(cursor: &mut Cursor<'_>, at: Duration) -> Result<Self, ParseError> {
        let Some((mut directive, fault)) = Directive::parse(cursor)? else {
            let fault = Fault::parse(cursor)?;
            return ScheduleLine::parse(cursor, Step::at(at, fault));
        };
        let mut line = ScheduleLine::parse(cursor, Step::at(at, fault))?;
        // A fault at a crash point is injected at an unknown time, so its healing cannot be a
        // separate timed step. Keep the duration in the directive.
        if let Directive::When(when) = &mut directive {
            when.lasts = line.lasts.take();
        }
        Ok(ScheduleLine { directive: Some(directive), ..line })
    }

    /// Sets how long nodes are watched for the line's crash point, if it has one.
    fn set_crash_point_window(&mut self, window: Duration) {
        if let Some(Directive::When(when)) = &mut self.directive {
            when.window = Some(window);
        }
    }

    /// Parses the optional nodes and `for` clause that follow the fault of `step`.
    fn parse(cursor: &mut Cursor<'_>, step: Step) -> Result<Self, ParseError> {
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
        Ok(ScheduleLine { step, lasts, nodes, directive: None })
    }

    /// Returns the step that heals the fault, if the line has a `for DURATION` clause.
    fn healing_step(&self) -> Option<Step> {
        Some(Step::at(self.step.at.checked_add(self.lasts?)?, self.step.fault.healing_step()?))
    }

    /// Appends the line to `lines`, and returns the number of steps that it expands to. Links can
    /// only be healed all at once, so a link fault with `for` is followed by an ordinary `heal`.
    fn append_to(self, lines: &mut Vec<ScheduleLine>) -> usize {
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
        ScheduleLine { step, lasts: None, nodes: None, directive: None }
    }
}

impl fmt::Display for ScheduleLine {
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

/// A list of faults in time order, with the seed that determines their random targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Schedule {
    seed: u64,
    steps: Vec<Step>,
    /// The [`Scope`] of each healing step that heals only some of the active faults, keyed by the
    /// step's index.
    scopes: BTreeMap<usize, Scope>,
    /// The crash point, administrative action or custom fault of each step that has one, keyed by
    /// the step's index.
    directives: BTreeMap<usize, Directive>,
    /// Whether the schedule has the line `list crash-points`.
    lists_crash_points: bool,
    /// The minimum interval between crash points, set by `space crash-points by`.
    spacing: Option<Duration>,
    /// The parameters from which the steps were generated, for random faults at an interval.
    random: Option<Box<RandomFaults>>,
}

impl Schedule {
    /// Creates a schedule. The steps are sorted by time, and steps with equal times keep their
    /// order.
    pub fn new(seed: u64, mut steps: Vec<Step>) -> Self {
        steps.sort_by_key(|step| step.at);
        Schedule { seed, steps, ..Schedule::default() }
    }

    /// Expands `lines` to steps. If one fault expires when another starts, the healing step comes
    /// first.
    fn from_lines(seed: u64, mut lines: Vec<ScheduleLine>) -> Self {
        lines.sort_by_key(|line| line.step.at);
        // Until the steps are sorted, `Scope::Step` holds an index into `lines` rather than a step
        // index.
        let mut expanded = Vec::new();
        for (number, line) in lines.into_iter().enumerate() {
            let end = line.healing_step();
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

    /// Converts the steps back to lines, the inverse of [`Schedule::from_lines`], after `edit` has
    /// changed or removed each step.
    fn lines_after_editing_steps(
        &self,
        mut edit: impl FnMut(&Step) -> Option<Step>,
    ) -> Vec<ScheduleLine> {
        let mut lines: Vec<Option<ScheduleLine>> =
            self.steps.iter().map(|step| edit(step).map(ScheduleLine::from)).collect();
        for (index, directive) in &self.directives {
            if let Some(line) = &mut lines[*index] {
                line.directive = Some(directive.clone());
            }
        }
        for (index, scope) in &self.scopes {
            let Some(line) = lines[*index].take() else { continue };
            match scope {
                Scope::Nodes(nodes) => {
                    lines[*index] = Some(ScheduleLine { nodes: Some(nodes.clone()), ..line });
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

    /// Returns a schedule of `lines` with the same seed and settings as this one.
    fn with_lines(&self, lines: Vec<ScheduleLine>) -> Self {
        let &Schedule { lists_crash_points, spacing, .. } = self;
        Schedule { lists_crash_points, spacing, ..Schedule::from_lines(self.seed, lines) }
    }

    /// Returns the schedule with each step changed or removed by `edit`. Unlike rebuilding it with
    /// [`Schedule::new`], this keeps each step's [`Scope`] and [`Directive`]. Removing a fault that
    /// has a `for` clause also removes its healing step.
    #[must_use]
    pub fn filter_map(&self, edit: impl FnMut(&Step) -> Option<Step>) -> Self {
        self.with_lines(self.lines_after_editing_steps(edit))
    }

    /// Returns the same steps with another seed. Random faults at an interval
    /// (`--nemesis-interval`) are generated again from that seed.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        match self.random {
            Some(faults) => faults.schedule(seed),
            None => Schedule { seed, ..self },
        }
    }

    /// Returns the schedule's lines as text, without the seed. A fault with a `for` clause and its
    /// healing step form one line. `list crash-points` and `space crash-points` come first, if the
    /// schedule has them.
    pub fn lines(&self) -> Vec<String> {
        let list = self.lists_crash_points.then(|| "list crash-points".to_owned());
        let space =
            self.spacing.map(|it| format!("space crash-points by {}", display_short_time(it)));
        let lines = self.lines_after_editing_steps(|step| Some(step.clone()));
        list.into_iter().chain(space).chain(lines.iter().map(ScheduleLine::to_string)).collect()
    }

    /// Returns the text of the step with this index, including any crash point or administrative
    /// action.
    pub fn step_text(&self, step: usize) -> Option<String> {
        let nodes = match self.scope(step) {
            Some(Scope::Nodes(nodes)) => Some(nodes.clone()),
            _ => None,
        };
        let directive = self.directive(step).cloned();
        Some(
            ScheduleLine { step: self.steps.get(step)?.clone(), lasts: None, nodes, directive }
                .to_string(),
        )
    }

    /// Returns the crash point or administrative action of the step with this index, if it has one.
    pub fn directive(&self, step: usize) -> Option<&Directive> {
        self.directives.get(&step)
    }

    /// Returns the crash points, administrative actions and custom faults of all steps, in time
    /// order.
    pub fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.directives.values()
    }

    /// Returns `true` if nodes must run under the ptrace supervisor: a step has a crash point, or
    /// the schedule has `list crash-points`.
    pub fn needs_supervisor(&self) -> bool {
        self.lists_crash_points || self.directives().any(|it| matches!(it, Directive::When(_)))
    }

    /// Returns the minimum interval between crash points, if the schedule sets one with `space
    /// crash-points by`.
    pub fn spacing(&self) -> Option<Duration> {
        self.spacing
    }

    pub(crate) fn lists_crash_points(&self) -> bool {
        self.lists_crash_points
    }

    /// Checks that the schedule can be simulated.
    ///
    /// # Errors
    /// Returns a message if the schedule has crash points or administrative actions.
    pub fn check_simulated(&self) -> Result<(), &'static str> {
        if self.directives.is_empty() && !self.lists_crash_points {
            return Ok(());
        }
        Err(
            "the simulator has no crash points or admin actions; use `rashomon test` with a database",
        )
    }

    /// Returns `true` if a step makes a disk call fail.
    pub(crate) fn fails_disk_calls(&self) -> bool {
        self.directives().any(|it| matches!(it, Directive::When(When { then: Then::Fail(_), .. })))
    }

    /// Returns the subset of active faults that the step with this index heals, if the step is
    /// limited to some.
    pub fn scope(&self, step: usize) -> Option<&Scope> {
        self.scopes.get(&step)
    }

    /// Returns `true` if a step may heal some process, clock or disk faults while others of the
    /// same category stay active. Only a step with a [`Scope`] can do that.
    pub fn cures_partially(&self) -> bool {
        let mut active = Vec::new();
        self.steps.iter().enumerate().any(|(index, step)| {
            match (&step.fault, self.scope(index)) {
                (Fault::Node(fault, _), _) => active.push((index, fault.part())),
                (Fault::Cure(_), Some(Scope::Nodes(_))) => return true,
                (Fault::Cure(part), Some(Scope::Step(start))) => {
                    active.retain(|(index, _)| index != start);
                    return active.iter().any(|(_, active_part)| active_part == part);
                }
                (Fault::Cure(part), None) if step.trigger.is_none() => {
                    active.retain(|(index, active_part)| {
                        active_part != part || self.steps[*index].trigger.is_some()
                    });
                }
                _ => {}
            }
            false
        })
    }

    /// Returns the seed that determines the steps' random targets.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the steps in time order.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the random number generator that chooses the targets of the step with this index. It
    /// depends only on the seed and the index, so the random choices of different steps are
    /// independent.
    pub fn rng(&self, step: usize) -> ChaCha8Rng {
        rng_of_step(self.seed, step)
    }

    /// Checks that every node that the schedule names is one of `n1` to `n<size>`, or was added by
    /// an earlier step.
    ///
    /// # Errors
    /// Returns the first unknown node.
    pub fn check(&self, size: u16) -> Result<(), UnknownNode> {
        let mut nodes: BTreeSet<Node> = Node::first(size).collect();
        self.steps.iter().enumerate().try_for_each(|(index, step)| {
            if let Some(Scope::Nodes(set)) = self.scope(index)
                && let Some(node) = set.named().find(|node| !nodes.contains(node))
            {
                return Err(UnknownNode { node, size: nodes.len() });
            }
            check_and_add_nodes(&mut nodes, &step.fault, self.directive(index))
        })
    }

    /// Removes the steps that name an unknown node: one that is neither among `n1` to `n<size>` nor
    /// added by an earlier step.
    pub fn without_unknown_nodes(self, size: u16) -> Self {
        let mut nodes: BTreeSet<Node> = Node::first(size).collect();
        let mut lines = self.lines_after_editing_steps(|step| Some(step.clone()));
        lines.retain_mut(|line| {
            if let Some(set) = &mut line.nodes {
                set.0.retain(|pick| !matches!(pick, Pick::Node(node) if !nodes.contains(node)));
            }
            check_and_add_nodes(&mut nodes, &line.step.fault, line.directive.as_ref()).is_ok()
        });
        self.with_lines(lines)
    }

    /// Returns the highest node number after all `add` steps, for an initial cluster of `size`
    /// nodes.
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
                    seed = Some(cursor.parse_number("a whole number")?);
                }
                "random" if lines.is_empty() && !lists_crash_points && spacing.is_none() => {
                    cursor.advance();
                    let faults = RandomFaults::parse(cursor)?;
                    while cursor.consume_if("\n") || cursor.consume_if(";") {}
                    cursor.parse_token("no steps after random faults", |it| {
                        it.is_empty().then_some(())
                    })?;
                    return Ok(faults.schedule(seed.unwrap_or(0)));
                }
                "at" => {
                    cursor.advance();
                    let line = if cursor.peek() == "start" {
                        if std::mem::replace(&mut has_first_start, true) {
                            return Err(cursor.error("a time such as `2s` (a schedule can have only one `at start` step)"));
                        }
                        cursor.advance();
                        ScheduleLine::parse_at_start_step(cursor)?
                    } else {
                        let at = cursor.parse_time()?;
                        ScheduleLine::parse_timed_step(cursor, at)?
                    };
                    steps += line.append_to(&mut lines);
                }
                "when" => {
                    steps += ScheduleLine::parse_timed_step(cursor, Duration::ZERO)?
                        .append_to(&mut lines);
                }
                "list" => {
                    cursor.advance();
                    cursor.parse_token("`crash-points`", |word| {
                        (word == "crash-points").then_some(())
                    })?;
                    lists_crash_points = true;
                }
                "space" => {
                    cursor.advance();
                    for expected in ["crash-points", "by"] {
                        cursor.parse_token("`crash-points by`", |word| {
                            (word == expected).then_some(())
                        })?;
                    }
                    spacing = Some(cursor.parse_time()?);
                }
                "every" => {
                    cursor.advance();
                    let rng = ChaCha8Rng::seed_from_u64(seed.unwrap_or(0) ^ steps as u64);
                    for line in parse_repeating_step(cursor, rng, MAX_STEPS.saturating_sub(steps))?
                    {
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

/// Returns the random number generator that chooses the targets of `step` in a schedule with this
/// seed.
pub(crate) fn rng_of_step(seed: u64, step: usize) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    // Add 1, because ChaCha stream 0 is used to generate the schedule itself.
    rng.set_stream(step as u64 + 1);
    rng
}

/// Checks that a step names only members of `nodes`, then inserts the nodes that the step adds.
fn check_and_add_nodes(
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

/// Parses the rest of an `every` step (period, jitter, start, end and fault) and expands it to at
/// most `max_lines` repetitions.
fn parse_repeating_step(
    cursor: &mut Cursor<'_>,
    mut rng: ChaCha8Rng,
    max_lines: usize,
) -> Result<Vec<ScheduleLine>, ParseError> {
    const EXPECTED_PERIOD: &str =
        "a period such as `5s` or `5s±2s`, with jitter no larger than the period";
    let (period, jitter) = match cursor.peek().split_once('±') {
        None => (cursor.parse_time().map_err(|_| cursor.error(EXPECTED_PERIOD))?, Duration::ZERO),
        Some((period, jitter)) => cursor.parse_token(EXPECTED_PERIOD, |_| {
            // `500±100ms` is ambiguous: the period could be in seconds or in milliseconds.
            let has_unit = |text: &str| text.ends_with(char::is_alphabetic);
            let times = parse_duration(period).ok().zip(parse_duration(jitter).ok());
            times.filter(|_| has_unit(period) == has_unit(jitter))
        })?,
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
    let line_at = |at| ScheduleLine { step: Step { at, ..line.step.clone() }, ..line.clone() };
    let mut lines = Vec::from_iter(from.filter(|at| *at <= until).map(line_at));
    let mut at = from.unwrap_or_default();
    loop {
        let shortest = period.saturating_sub(jitter);
        // Round down to whole milliseconds for readability, but to at least 1 ms so that the loop
        // terminates.
        let interval = shortest + jitter.mul_f64(2.0 * rng.random::<f64>());
        let interval = Duration::from_millis((interval.as_millis() as u64).max(1));
        let Some(next) = at.checked_add(interval).filter(|next| *next <= until) else { break };
        if lines.len() >= max_lines {
            return Err(too_many);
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
    /// Writes the seed, followed by one step per line, or by the parameters of random faults.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        if let Some(faults) = &self.random {
            return writeln!(f, "{faults}");
        }
        self.lines().iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

impl_from_str_and_serde!(Schedule);
