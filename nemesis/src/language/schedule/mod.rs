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
//! then kill leader                # a sequence: each `then` follows the previous one
//! then wait for election within 3s
//! then restart victim
//! then repeat 10 times            # the sequence so far, or since the previous `repeat`
//! ```
//!
//! Once its time has come, a step may also wait for a trigger: the next leader change plus a delay,
//! or a number of completed operations. If the trigger never fires, the step is skipped. A step
//! with `every` or `repeat` is expanded to its repetitions. A step with `for` is parsed as two
//! steps, the second of which has a [`Scope`].
//!
//! A `;` ends a step like a newline, and `#` starts a comment. Steps with a time may appear in any
//! order. The steps of the sequence have the time zero, and keep their order.

mod compact;
mod interval;
pub mod line;
mod names;
pub mod random;
mod settings;
#[cfg(test)]
mod sequence_tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::language::directive::{Directive, Then, When};
use crate::language::fault::{Fault, UnknownNode};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError, display_time, impl_from_str_and_serde};
use crate::language::wait::Wait;
use interval::RandomFaults;
use line::{ScheduleLine, parse_repeated_sequence, parse_repeating_step, repetitions};
use settings::Settings;

/// Maximum number of steps in a schedule after its `every` and `repeat` lines are expanded.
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
    /// The indices of the steps that start with `then`, each with the duration of its fault.
    sequence: BTreeMap<usize, Option<Duration>>,
    settings: Settings,
    /// The parameters from which the steps were generated, for random faults at an interval.
    random: Option<Box<RandomFaults>>,
    /// The names that n1, n2 and so on stand for, set by `nodes`. Empty if they have none.
    names: Arc<[String]>,
}

#[doc(hidden)]
impl Schedule {
    /// Creates a schedule. The steps are sorted by time, and steps with equal times keep their
    /// order.
    pub fn new(seed: u64, mut steps: Vec<Step>) -> Self {
        steps.sort_by_key(|step| step.at);
        Schedule { seed, steps, ..Schedule::default() }
    }

    /// Creates a schedule from typed lines, and the settings `list crash-points` and `space
    /// crash-points by`. Returns `None` if the lines expand to too many steps.
    pub fn of_lines(
        seed: u64,
        lines: &[ScheduleLine],
        (lists_crash_points, spacing): (bool, Option<Duration>),
    ) -> Option<Self> {
        let mut expanded = Vec::new();
        for line in lines {
            let repeated = match line.repeats {
                None => vec![line.clone()],
                Some((period, until)) => {
                    let room = MAX_STEPS.saturating_sub(expanded.len());
                    repetitions(line, (Some(line.step.at), period, until), || period, room)?
                }
            };
            repeated.into_iter().for_each(|line| _ = line.append_to(&mut expanded));
        }
        let settings = Settings { lists_crash_points, spacing, ..Settings::default() };
        Some(Schedule { settings, ..Schedule::from_lines(seed, expanded) })
    }

    /// Returns the steps as typed lines, the inverse of [`Schedule::of_lines`].
    pub fn typed_lines(&self) -> Vec<ScheduleLine> {
        self.lines_after_editing_steps(|step| Some(step.clone()))
    }

    /// Returns the indices of the steps that start with `then`, in order. Each comes with the
    /// duration in its `for` clause, unless its directive has that.
    pub fn sequence(&self) -> &BTreeMap<usize, Option<Duration>> {
        &self.sequence
    }

    /// Expands `lines` to steps. If one fault expires when another starts, the healing step comes
    /// first.
    fn from_lines(seed: u64, mut lines: Vec<ScheduleLine>) -> Self {
        lines.iter_mut().filter(|line| line.follows).for_each(|it| it.step.at = Duration::ZERO);
        lines.sort_by_key(|line| line.step.at);
        // Until the steps are sorted, `Scope::Step` holds an index into `lines` rather than a step
        // index.
        let mut expanded = Vec::new();
        for (number, line) in lines.into_iter().enumerate() {
            let end = line.healing_step();
            let follows = line.follows.then_some(line.lasts);
            expanded.push((line.step, line.nodes.map(Scope::Nodes), line.directive, follows));
            expanded.extend(end.map(|end| (end, Some(Scope::Step(number)), None, None)));
        }
        expanded.sort_by_key(|(step, ..)| step.at);
        let mut schedule = Schedule::new(seed, Vec::new());
        let mut index_of_line = Vec::new();
        for (index, (step, scope, directive, follows)) in expanded.into_iter().enumerate() {
            let scope = if let Some(Scope::Step(line)) = scope {
                Some(Scope::Step(index_of_line[line]))
            } else {
                index_of_line.push(index);
                scope
            };
            schedule.scopes.extend(scope.map(|scope| (index, scope)));
            schedule.directives.extend(directive.map(|directive| (index, directive)));
            schedule.sequence.extend(follows.map(|lasts| (index, lasts)));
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
        for (index, lasts) in &self.sequence {
            if let Some(line) = &mut lines[*index] {
                (line.follows, line.lasts) = (true, *lasts);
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
        let names = self.names.clone();
        Schedule { settings: self.settings, names, ..Schedule::from_lines(self.seed, lines) }
    }

    /// Returns the schedule with each step changed or removed by `edit`. Unlike rebuilding it with
    /// [`Schedule::new`], this keeps each step's [`Scope`] and [`Directive`]. Removing a fault that
    /// has a `for` clause also removes its healing step.
    #[must_use]
    pub fn filter_map(&self, edit: impl FnMut(&Step) -> Option<Step>) -> Self {
        self.with_lines(self.lines_after_editing_steps(edit))
    }

    /// Returns the schedule with a wait for `time` at the start of its sequence, if it has one.
    #[must_use]
    pub fn with_sequence_delayed(self, time: Duration) -> Self {
        if self.sequence.is_empty() {
            return self;
        }
        let mut lines = self.typed_lines();
        lines.insert(0, ScheduleLine::then_directive(Directive::Wait(Wait::new(None, time))));
        self.with_lines(lines)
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
    /// healing step form one line. Settings such as `list crash-points` come first.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.settings.lines();
        lines.extend(self.typed_lines().iter().map(ScheduleLine::to_string));
        lines
    }

    /// Returns the text of the step with this index, including any crash point or administrative
    /// action.
    pub fn step_text(&self, step: usize) -> Option<String> {
        let nodes = match self.scope(step) {
            Some(Scope::Nodes(nodes)) => Some(nodes.clone()),
            _ => None,
        };
        let directive = self.directive(step).cloned();
        let (follows, step) = (self.sequence.contains_key(&step), self.steps.get(step)?.clone());
        Some(ScheduleLine { nodes, directive, follows, ..step.into() }.to_string())
    }

    /// Returns the crash point or administrative action of the step with this index, if it has one.
    pub fn directive(&self, step: usize) -> Option<&Directive> {
        self.directives.get(&step)
    }

    /// Returns the crash points, administrative actions and custom faults of all steps, in time
    /// order.
    pub fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.directives.values().filter(|it| !matches!(it, Directive::Wait(_)))
    }

    /// Returns `true` if nodes must run under the ptrace supervisor: a step has a crash point, or
    /// the schedule has `list crash-points`.
    pub fn needs_supervisor(&self) -> bool {
        self.lists_crash_points() || self.directives().any(|it| matches!(it, Directive::When(_)))
    }

    /// Checks that the schedule can be simulated.
    ///
    /// # Errors
    /// Returns a message if the schedule has crash points, administrative actions, or settings for
    /// traced nodes.
    pub fn check_simulated(&self) -> Result<(), &'static str> {
        if self.tracks_first_start() || self.allows_async_io() {
            return Err(
                "`track first-start` and `allow async-io` are only for real processes; use `rashomon test` with a database",
            );
        }
        if self.directives().next().is_none() && !self.lists_crash_points() {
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
                (Fault::Node(..), _) if matches!(self.sequence.get(&index), Some(Some(_))) => {
                    return true;
                }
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
        let mut known = self.nodes_known_at_start(size);
        self.steps.iter().enumerate().try_for_each(|(index, step)| {
            let nodes = &mut known[usize::from(self.sequence.contains_key(&index))];
            if let Some(Scope::Nodes(set)) = self.scope(index)
                && let Some(node) = set.named().find(|node| !nodes.contains(node))
            {
                return Err(UnknownNode { node, size: nodes.len() });
            }
            check_and_add_nodes(nodes, &step.fault, self.directive(index))
        })
    }

    /// Returns the nodes that the first timed step may name, and those that the first step of the
    /// sequence may name. Either may follow any `add` step of the other kind.
    fn nodes_known_at_start(&self, size: u16) -> [BTreeSet<Node>; 2] {
        let mut known = [(); 2].map(|()| BTreeSet::from_iter(Node::first(size)));
        for (index, step) in self.steps.iter().enumerate() {
            add_nodes(&mut known[usize::from(!self.sequence.contains_key(&index))], &step.fault);
        }
        known
    }

    /// Removes the steps that name an unknown node: one that is neither among `n1` to `n<size>` nor
    /// added by an earlier step.
    pub fn without_unknown_nodes(self, size: u16) -> Self {
        let mut known = self.nodes_known_at_start(size);
        let mut lines = self.typed_lines();
        lines.retain_mut(|line| {
            let nodes = &mut known[usize::from(line.follows)];
            if let Some(set) = &mut line.nodes {
                set.0.retain(|pick| !matches!(pick, Pick::Node(node) if !nodes.contains(node)));
            }
            check_and_add_nodes(nodes, &line.step.fault, line.directive.as_ref()).is_ok()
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

    /// Parses a schedule in which `names` may stand for n1, n2 and so on. Unless there are none,
    /// they replace the names of a `nodes` line.
    ///
    /// # Errors
    /// Fails if `text` is not a schedule, or has a name that is unknown or ambiguous.
    pub fn parse_with_names(text: &str, names: &[String]) -> Result<Self, ParseError> {
        let mut cursor = Cursor::new(text);
        cursor.node_names = names.into();
        Schedule::parse(&mut cursor)
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let (mut seed, mut names) = (None, None);
        let (mut lines, mut steps) = (Vec::new(), 0);
        let (mut settings, mut has_first_start) = (Settings::default(), false);
        // The index of the first line after the latest `repeat`.
        let mut cycle_start = 0;
        loop {
            match cursor.peek() {
                "" => {
                    let schedule = Schedule::from_lines(seed.unwrap_or(0), lines);
                    let names = names.unwrap_or_default();
                    return Ok(Schedule { settings, names, ..schedule });
                }
                "\n" | ";" => {
                    cursor.advance();
                    continue;
                }
                "seed" if seed.is_none() => {
                    cursor.advance();
                    seed = Some(cursor.parse_number("a whole number")?);
                }
                "nodes" if names.is_none() && lines.is_empty() => {
                    cursor.advance();
                    let listed = names::parse_list(cursor)?;
                    if cursor.node_names.is_empty() {
                        cursor.node_names = listed.into();
                    }
                    names = Some(cursor.node_names.clone());
                }
                "random" if lines.is_empty() && settings == Settings::default() => {
                    cursor.advance();
                    let faults = RandomFaults::parse(cursor)?;
                    while cursor.consume_if("\n") || cursor.consume_if(";") {}
                    cursor.parse_token("no steps after random faults", |it| {
                        it.is_empty().then_some(())
                    })?;
                    return Ok(faults.schedule(seed.unwrap_or(0)));
                }
                "then" if cursor.peek_at(1) == "repeat" => {
                    let room = MAX_STEPS.saturating_sub(steps);
                    for line in parse_repeated_sequence(cursor, &lines[cycle_start..], room)? {
                        steps += line.append_to(&mut lines);
                    }
                    cycle_start = lines.len();
                }
                "at" | "when" | "then" => {
                    let is_first_start = cursor.peek() == "at" && cursor.peek_at(1) == "start";
                    if is_first_start && std::mem::replace(&mut has_first_start, true) {
                        cursor.advance();
                        return Err(cursor.error(
                            "a time such as `2s` (a schedule can have only one `at start` step)",
                        ));
                    }
                    steps += ScheduleLine::parse(cursor)?.append_to(&mut lines);
                }
                word if Settings::KEYWORDS.contains(&word) => settings.parse_line(cursor)?,
                "every" => {
                    cursor.advance();
                    let rng = ChaCha8Rng::seed_from_u64(seed.unwrap_or(0) ^ steps as u64);
                    for line in parse_repeating_step(cursor, rng, MAX_STEPS.saturating_sub(steps))?
                    {
                        steps += line.append_to(&mut lines);
                    }
                }
                _ if seed.is_none() => return Err(cursor.error("`at`, `every`, `then` or `seed`")),
                _ => return Err(cursor.error("`at`, `every` or `then`")),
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
    add_nodes(nodes, fault);
    Ok(())
}

/// Inserts the nodes that `fault` adds into `nodes`.
fn add_nodes(nodes: &mut BTreeSet<Node>, fault: &Fault) {
    match fault {
        Fault::Add(Some(new)) => nodes.extend(new),
        Fault::Add(None) => {
            let last = nodes.last().map_or(0, |node| node.0);
            nodes.insert(Node(last.saturating_add(1)));
        }
        _ => {}
    }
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
    /// Writes the seed, followed by one step per line, or by the parameters of random faults. A
    /// periodic sequence is written once, with `repeat`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        if let Some(faults) = &self.random {
            return writeln!(f, "{faults}");
        }
        if !self.names.is_empty() {
            writeln!(f, "nodes {}", self.names.join(", "))?;
        }
        let steps: String = self.folded_lines().into_iter().map(|line| line + "\n").collect();
        f.write_str(&Schedule::name_nodes(&steps, &self.names))
    }
}

impl_from_str_and_serde!(Schedule);
