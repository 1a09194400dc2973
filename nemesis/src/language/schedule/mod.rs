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
//! when n2 calls fsync on wal/* hold 30ms then kill n2 for 1s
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
//! with `every` or `repeat` is expanded to its repetitions. A timed fault with `for` becomes two
//! steps, the second of which heals only that fault. To edit a schedule, use its [`Draft`].
//!
//! A `;` ends a step like a newline, and `#` starts a comment. Steps with a time may appear in any
//! order. The steps of the sequence have the time zero, and keep their order.

mod compact;
pub mod draft;
mod interval;
mod names;
mod parse;
pub mod random;
#[cfg(test)]
mod sequence_tests;
pub mod settings;
pub mod step;
#[cfg(test)]
mod step_tests;
pub mod when;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::language::fault::node_fault::Part;
use crate::language::fault::{Fault, UnknownNode};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError, impl_from_str_and_serde};
use crate::language::wait::Wait;
use draft::Draft;
use interval::RandomFaults;
use parse::{parse_repeated_sequence, parse_repeating_step};
use settings::Settings;
use step::{Step, StepKind};
use when::Then;

/// Maximum number of steps in a schedule after its `every` and `repeat` lines are expanded.
const MAX_STEPS: usize = 1_000_000;

/// A list of faults in time order, with the seed that determines their random targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Schedule {
    seed: u64,
    steps: Vec<Step>,
    settings: Settings,
    /// The parameters from which the steps were generated, for random faults at an interval.
    random: Option<Box<RandomFaults>>,
    /// The names that n1, n2 and so on stand for, set by `nodes`. Empty if they have none.
    names: Arc<[String]>,
}

#[doc(hidden)]
impl Schedule {
    /// Creates a schedule from `lines` without `every`. The steps are sorted by time, and steps with
    /// equal times keep their order.
    pub fn new(seed: u64, lines: Vec<Step>) -> Self {
        Schedule { seed, steps: draft::to_steps(lines), ..Schedule::default() }
    }

    /// Returns the schedule in the form that can be edited.
    pub fn draft(&self) -> Draft {
        let steps = draft::to_lines(&self.steps, |step| Some(step.clone()));
        Draft { seed: self.seed, steps, settings: self.settings, names: self.names.to_vec() }
    }

    /// Returns the lines that are not steps.
    pub fn settings(&self) -> Settings {
        self.settings
    }

    /// Returns whether a step starts with `then`.
    pub fn has_sequence(&self) -> bool {
        self.steps.iter().any(Step::is_in_sequence)
    }

    /// Returns a schedule of `lines` with the same seed and settings as this one.
    fn with_lines(&self, lines: Vec<Step>) -> Self {
        let names = self.names.clone();
        Schedule { settings: self.settings, names, ..Schedule::new(self.seed, lines) }
    }

    /// Returns the schedule with each step changed or removed by `edit`. Removing a fault that
    /// has a `for` clause also removes its healing step.
    #[must_use]
    pub fn filter_map(&self, edit: impl FnMut(&Step) -> Option<Step>) -> Self {
        self.with_lines(draft::to_lines(&self.steps, edit))
    }

    /// Returns the schedule in which each step does what `change` returns for it and its index, if
    /// anything. All steps keep their indices, and so their random choices.
    #[must_use]
    pub fn with_kinds(&self, change: impl Fn(usize, &Step) -> Option<StepKind>) -> Self {
        let mut schedule = self.clone();
        for (index, step) in schedule.steps.iter_mut().enumerate() {
            if let Some(kind) = change(index, step) {
                step.kind = kind;
            }
        }
        schedule
    }

    /// Returns the schedule with a wait for `time` at the start of its sequence, if it has one.
    #[must_use]
    pub fn with_sequence_delayed(self, time: Duration) -> Self {
        if !self.has_sequence() {
            return self;
        }
        let mut lines = self.draft().steps;
        lines.insert(0, Step::then(Wait::new(None, time)));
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
        lines.extend(self.draft().steps.iter().map(Step::to_string));
        lines
    }

    /// Returns the faults that the steps inject or heal, also at crash points.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.steps.iter().filter_map(Step::fault)
    }

    /// Returns whether a step is a crash point, an admin action or a custom fault.
    pub fn has_directives(&self) -> bool {
        self.steps.iter().any(Step::is_directive)
    }

    /// Returns `true` if nodes must run under the ptrace supervisor: a step has a crash point, or
    /// the schedule has `list crash-points`.
    pub fn needs_supervisor(&self) -> bool {
        self.settings.lists_crash_points
            || self.steps.iter().any(|step| step.crash_point().is_some())
    }

    /// Checks that the schedule can be simulated.
    ///
    /// # Errors
    /// Returns a message if the schedule has crash points, administrative actions, or settings for
    /// traced nodes.
    pub fn check_simulated(&self) -> Result<(), &'static str> {
        if self.settings.tracks_first_start || self.settings.allows_async_io {
            return Err(
                "`track first-start` and `allow async-io` are only for real processes; use `rashomon test` with a database",
            );
        }
        let has_kind = |step: &Step| step.fault().and_then(Fault::message_kind).is_some();
        if self.steps.iter().any(|step| step.awaits_log_line() || has_kind(step)) {
            return Err("`drop`, `delay` and `rare-log-line` are only for Rust tests of a library");
        }
        if !self.has_directives() && !self.settings.lists_crash_points {
            return Ok(());
        }
        Err(
            "the simulator has no crash points or admin actions; use `rashomon test` with a database",
        )
    }

    /// Returns `true` if a step makes a disk call fail.
    pub(crate) fn fails_disk_calls(&self) -> bool {
        self.steps
            .iter()
            .filter_map(Step::crash_point)
            .any(|when| matches!(when.then, Then::Fail(_)))
    }

    /// Returns `true` if a step may heal some process, clock or disk faults while others of the
    /// same category stay active. Only a `for` clause or a step that names nodes can do that.
    pub fn cures_partially(&self) -> bool {
        // The index and the category of each fault that may be active.
        let mut active: Vec<(usize, Part)> = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            match (step.fault(), step.ends()) {
                (Some(Fault::Node(..)), _) if step.is_in_sequence() && step.lasts.is_some() => {
                    return true;
                }
                (Some(Fault::Node(fault, _)), _) => active.push((index, fault.part())),
                (Some(Fault::Cure(_, Some(_))), _) => return true,
                (Some(Fault::Cure(part, None)), Some(start)) => {
                    active.retain(|(index, _)| *index != start);
                    if active.iter().any(|(_, active_part)| active_part == part) {
                        return true;
                    }
                }
                // A fault with a trigger may be injected after this step.
                (Some(Fault::Cure(part, None)), None) if step.trigger().is_none() => {
                    active.retain(|(index, active_part)| {
                        active_part != part || self.steps[*index].trigger().is_some()
                    });
                }
                _ => {}
            }
        }
        false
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
        for step in &self.steps {
            check_and_add_nodes(&mut known[usize::from(step.is_in_sequence())], step)?;
        }
        Ok(())
    }

    /// Returns the nodes that the first timed step may name, and those that the first step of the
    /// sequence may name. Either may follow any `add` step of the other kind.
    fn nodes_known_at_start(&self, size: u16) -> [BTreeSet<Node>; 2] {
        let mut known = [(); 2].map(|()| BTreeSet::from_iter(Node::first(size)));
        for step in &self.steps {
            add_nodes(&mut known[usize::from(!step.is_in_sequence())], step);
        }
        known
    }

    /// Removes the steps that name an unknown node: one that is neither among `n1` to `n<size>` nor
    /// added by an earlier step.
    pub fn without_unknown_nodes(self, size: u16) -> Self {
        let mut known = self.nodes_known_at_start(size);
        let mut lines = self.draft().steps;
        lines.retain_mut(|line| {
            let nodes = &mut known[usize::from(line.is_in_sequence())];
            if let Some(Fault::Cure(_, Some(set))) = line.fault_mut() {
                set.0.retain(|pick| !matches!(pick, Pick::Node(node) if !nodes.contains(node)));
            }
            check_and_add_nodes(nodes, line).is_ok()
        });
        self.with_lines(lines)
    }

    /// Returns the highest node number after all `add` steps, for an initial cluster of `size`
    /// nodes.
    pub fn last_added(&self, size: u16) -> u16 {
        let named = self.faults().filter_map(|fault| match fault {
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
                    let schedule = Schedule::new(seed.unwrap_or(0), lines);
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
                        steps += draft::append(&mut lines, line);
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
                    steps += draft::append(&mut lines, Step::parse(cursor)?);
                }
                word if Settings::KEYWORDS.contains(&word) => settings.parse_line(cursor)?,
                "every" => {
                    cursor.advance();
                    let rng = ChaCha8Rng::seed_from_u64(seed.unwrap_or(0) ^ steps as u64);
                    for line in parse_repeating_step(cursor, rng, MAX_STEPS.saturating_sub(steps))?
                    {
                        steps += draft::append(&mut lines, line);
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
fn check_and_add_nodes(nodes: &mut BTreeSet<Node>, step: &Step) -> Result<(), UnknownNode> {
    let mut named = step.nodes().into_iter().flat_map(NodeSet::named);
    if let Some(node) = named.find(|node| !nodes.contains(node)) {
        return Err(UnknownNode { node, size: nodes.len() });
    }
    if let Some(fault) = step.fault() {
        fault.check(nodes)?;
    }
    add_nodes(nodes, step);
    Ok(())
}

/// Inserts the nodes that `step` adds into `nodes`.
fn add_nodes(nodes: &mut BTreeSet<Node>, step: &Step) {
    let Some(fault) = step.fault() else { return };
    match fault {
        Fault::Add(Some(new)) => nodes.extend(new),
        Fault::Add(None) => {
            let last = nodes.last().map_or(0, |node| node.0);
            nodes.insert(Node(last.saturating_add(1)));
        }
        _ => {}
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
