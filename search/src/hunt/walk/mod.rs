//! Generates a run's faults as a random walk over the cluster's state. Times are in milliseconds.
//!
//! Each move injects or heals one fault, and then waits for an event or a time. The schedule names
//! roles instead of nodes, so the walk knows only roughly how many nodes are out of service. It
//! stays near a bare majority, where a cluster still makes progress but has no redundancy left.
//!
//! Simulated seeds with `--nemesis walk` use this code too, and their histories must never change.
//! Tuning for hunts must therefore leave the walks in `simulated` as they are, including every
//! random number that they consume. The tests in `tests/suite/compat/digests.rs` check that.

pub(super) mod aimed;
pub mod library;
pub mod simulated;
mod style;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_nemesis::Jump;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use rashomon_nemesis::internal::language::wait::Event;
use rashomon_nemesis::{LinkFault, NodeFault, Part, Percent, Rate};

use super::generate::round;
use super::search_space::store_config::StoreConfig;
use super::timeline::step::{self, StepExt, millis};
use style::{Pause, Style, Target};

/// Maximum number of steps in a walk.
const STEPS_MAX: usize = 1_000;

/// Returns whether `step` keeps nodes from taking part in a quorum.
pub(super) fn takes_out_of_service(step: &Step) -> bool {
    matches!(
        step.fault(),
        Some(
            Fault::Shutdown(..)
                | Fault::Node(NodeFault::Pause, _)
                | Fault::Link(LinkFault::Cut | LinkFault::Hold, _)
        )
    )
}

/// The walk's estimate of the cluster's state.
#[derive(Debug, Default)]
struct State {
    down: u16,
    paused: u16,
    cut_off: u16,
    has_link_faults: bool,
    /// The components of nodes that have other faults.
    parts: BTreeSet<Part>,
    /// Number of nodes that `victim` selects, and whether they are down.
    victims: (u16, bool),
    /// Whether the cluster has probably had no leader since the last wait for one.
    lacks_leader: bool,
    /// Whether the last move brought the victim back into service.
    has_returned: bool,
    /// Whether the cluster cannot serve until a node has finished starting.
    is_starting: bool,
}

impl State {
    fn out_of_service(&self) -> u16 {
        self.down + self.paused + self.cut_off
    }
}

pub(super) struct Walk<'a> {
    target: &'a StoreConfig,
    /// Operations per second.
    rate: u32,
    style: Style,
    state: State,
    steps: Vec<Step>,
    /// A lower estimate of the time that the steps take.
    elapsed: u64,
    /// The time that a node may need to start, beyond that of an election.
    start_time: u64,
    /// The time that a wait allows for the user's commands to reach the store; 0 for clients.
    command_allowance: u64,
    rng: &'a mut ChaCha8Rng,
}

impl<'a> Walk<'a> {
    /// Prepares a walk with these `kinds` of step.
    pub(super) fn new(
        target: &'a StoreConfig,
        rate: u32,
        kinds: &[Step],
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        let style = Style::generate(target, rate, kinds, rng);
        Walk {
            target,
            rate,
            style,
            state: State { is_starting: true, ..State::default() },
            steps: Vec::new(),
            elapsed: 0,
            start_time: 0,
            command_allowance: 0,
            rng,
        }
    }

    /// Lets waits for writes allow for slow starts. Otherwise faults could follow each other with no
    /// write between them, so that there is nothing to lose.
    pub(super) fn with_start_time(self, start_time: u64) -> Self {
        Walk { start_time, ..self }
    }

    /// Lets waits for writes allow for commands that take `command_time`. The execution in progress
    /// may have failed, so the next one must fit too.
    pub(super) fn with_command_time(self, command_time: u64) -> Self {
        Walk { command_allowance: 2 * command_time, ..self }
    }

    /// Returns enough steps for a run of `length`. The kinds in `due` come early and in order,
    /// because a slow store gets through only the first few steps.
    pub(super) fn steps(mut self, length: u64, mut due: Vec<Step>) -> Vec<Step> {
        if self.style.kinds.is_empty() {
            return self.steps;
        }
        due.retain(|kind| self.style.kinds.iter().any(|it| it.0 == *kind));
        due.reverse();
        self.wait_for_writes();
        self.make_moves(length, due);
        self.steps
    }

    /// Makes moves until they take at least `length`. The last kind in `due` comes first.
    fn make_moves(&mut self, length: u64, mut due: Vec<Step>) {
        while self.elapsed < length && self.steps.len() < STEPS_MAX {
            let heals = self.possible_heals();
            let chance = self.chance_of_healing();
            match heals
                .choose_weighted(self.rng, |it| it.1)
                .ok()
                .filter(|_| self.rng.random_bool(chance))
            {
                Some((heal, _)) => self.heal(heal.clone()),
                None if !due.is_empty() && self.rng.random_bool(0.4) => self.inject(due.pop()),
                None => self.inject(None),
            }
            self.elapsed += 1 + self.target.election_time / 200;
            self.pause();
        }
    }

    /// Returns how many more nodes can fail before the cluster stops serving; negative if it has.
    fn redundancy(&self) -> i32 {
        let guarantees = &self.target.profile.guarantees;
        let needs_majority = guarantees.linearizable || self.target.profile.has_leader;
        let needed = if needs_majority { self.target.exposed_count() / 2 + 1 } else { 1 };
        i32::from(self.target.exposed_count())
            - i32::from(needed)
            - i32::from(self.state.out_of_service())
    }

    fn chance_of_healing(&self) -> f64 {
        match self.redundancy() {
            _ if self.state.out_of_service() == 0 => 0.35,
            ..0 => 0.75,
            0 => self.style.caution,
            1.. => self.style.caution * 0.6,
        }
    }

    /// Returns the steps that would heal something, each with its weight.
    fn possible_heals(&self) -> Vec<(Fault, u16)> {
        let State { down, paused, cut_off, has_link_faults, parts, .. } = &self.state;
        let mut heals = vec![
            (Fault::Restart(None), 4 * down),
            (Fault::Cure(Part::Process, None), 4 * paused),
            (Fault::Heal, 4 * cut_off + u16::from(*has_link_faults)),
        ];
        heals.extend(parts.iter().map(|part| (Fault::Cure(*part, None), 1)));
        heals
    }

    /// Heals the faults of one node, or all faults of a kind.
    fn heal(&mut self, fault: Fault) {
        let roles = [Pick::Random(1), Role::Stalest.into()];
        let one = roles.choose(self.rng).filter(|_| self.rng.random_bool(self.style.singly));
        self.heal_nodes(fault, one);
    }

    fn heal_everything(&mut self) {
        for (heal, _) in self.possible_heals().into_iter().filter(|it| it.1 > 0) {
            self.heal_nodes(heal, None);
        }
    }

    /// Appends the healing step `fault`. It acts only on `one`, if several nodes are down or paused.
    fn heal_nodes(&mut self, mut fault: Fault, one: Option<&Pick>) {
        // Only a shutdown has an effect if it is healed at once.
        let is_fleeting = |it: &Step| {
            let is_healed = it.healing_step().as_ref() == Some(&fault);
            is_healed && !it.is_directive() && !matches!(fault, Fault::Restart(_))
        };
        if self.steps.last().is_some_and(is_fleeting) {
            let time = self.random_time(20, self.target.election_time);
            self.elapsed += time;
            self.steps.push(step::wait(None, time));
        }
        let (was_stuck, state) = (self.redundancy() < 0, &mut self.state);
        match (&mut fault, one) {
            (Fault::Restart(nodes), Some(one)) if state.down > 1 => {
                (*nodes, state.down, state.victims) =
                    (Some((*one).into()), state.down - 1, (1, false));
            }
            (Fault::Restart(_), _) => state.victims = (std::mem::take(&mut state.down), false),
            (Fault::Cure(Part::Process, nodes), Some(one)) if state.paused > 1 => {
                (*nodes, state.paused) = (Some((*one).into()), state.paused - 1);
            }
            (Fault::Cure(part, _), _) => {
                state.parts.remove(part);
                state.paused *= u16::from(*part != Part::Process);
                // A node stops if its disk fails.
                if *part == Part::Disk {
                    self.steps.push(Step::then(fault));
                    (fault, state.down) = (Fault::Restart(None), 0);
                }
            }
            _ => (state.cut_off, state.has_link_faults) = (0, false),
        }
        state.lacks_leader |= was_stuck;
        state.is_starting |= was_stuck && matches!(fault, Fault::Restart(_));
        state.has_returned = true;
        self.steps.push(Step::then(fault));
    }

    /// Injects a fault or starts an admin action, of this `kind` or of one of the run's kinds.
    fn inject(&mut self, kind: Option<Step>) {
        let any = self.style.kinds.choose_weighted(self.rng, |it| it.1).expect("there are kinds");
        let mut step = kind.unwrap_or_else(|| any.0.clone());
        if let Some(Fault::File(..)) = step.fault() {
            return self.damage_files(step);
        }
        let is_single = step.is_reconfiguration() || step.admin_action().is_some();
        let is_link = matches!(step.fault(), Some(Fault::Link(..)));
        let target = self.choose_target(|it, count| match is_single {
            true => count == 1,
            false => !is_link || it != Target::Everyone,
        });
        self.aim(&mut step, &target.nodes());
        let is_brief = matches!(step.fault(), Some(Fault::Shutdown(..)))
            && self.rng.random_bool(self.style.brevity);
        let down = self.state.down;
        if is_brief {
            step.lasts = Some(self.random_duration(self.target.election_time / 20));
        }
        self.push_fault(step, target);
        if is_brief {
            self.state.is_starting |= self.redundancy() < 0;
            (self.state.down, self.state.victims.1, self.state.has_returned) = (down, false, true);
        }
    }

    /// Chooses nodes that satisfy `fits`, which also gets their number.
    fn choose_target(&mut self, fits: impl Fn(Target, u16) -> bool) -> Target {
        let weight = |(target, weight): &(Target, f64)| {
            let count = self.count(*target);
            let is_useless = count == 0 || *target == Target::Victim && self.state.victims.1;
            if is_useless || !fits(*target, count) { 0.0 } else { *weight }
        };
        let weighted = Vec::from_iter(self.style.targets.iter().map(|it| (it.0, weight(it))));
        weighted.choose_weighted(self.rng, |it| it.1).map_or(Target::Random, |it| it.0)
    }

    fn count(&self, target: Target) -> u16 {
        target.count(self.target.exposed_count(), self.state.victims.0.max(1))
    }

    /// Makes `step` act on `nodes`, and chooses its parameters.
    fn aim(&mut self, step: &mut Step, nodes: &NodeSet) {
        match &mut step.kind {
            StepKind::Admin { nodes: own, .. } => own.clone_from(nodes),
            StepKind::Custom { nodes: own, .. } => {
                own.clone_from(nodes);
                let time = self.random_time(50, 2 * self.target.election_time);
                step.lasts = Some(Duration::from_millis(time));
            }
            StepKind::Fault(Fault::Link(fault, links)) => {
                *fault = self.vary_link_fault(*fault);
                *links = match fault.message_kind() {
                    Some(_) if self.rng.random_ratio(1, 3) => {
                        Partition::both(Pick::Everyone, Pick::Everyone)
                    }
                    _ => self.choose_links(nodes.clone()),
                };
            }
            StepKind::Fault(Fault::Node(fault, own)) => {
                (*fault, *own) = (self.vary_node_fault(*fault), nodes.clone());
            }
            StepKind::Fault(fault) | StepKind::Heal { fault, .. } => {
                fault.sets_mut().into_iter().for_each(|own| own.clone_from(nodes));
            }
            StepKind::Wait(_) | StepKind::CrashPoint(_) => {}
        }
    }

    fn choose_links(&mut self, nodes: NodeSet) -> Partition {
        let is_large = self.target.exposed_count() > 2;
        match self.rng.random_range(0..14) {
            0 => Partition::one_way(nodes, Pick::Rest),
            1 => Partition::one_way(Pick::Rest, nodes),
            2 => Partition::both(nodes, Pick::Random(1)),
            3 if is_large && self.rng.random() => Partition::Bridge,
            3 if self.target.exposed_count() > 3 => Partition::Ring,
            _ => Partition::both(nodes, Pick::Rest),
        }
    }

    fn vary_link_fault(&mut self, fault: LinkFault) -> LinkFault {
        match fault {
            LinkFault::Slow(_) => LinkFault::Slow(self.random_duration(self.target.election_time)),
            LinkFault::Delay(kind, _) => {
                let time = self.random_time(5, self.target.election_time);
                LinkFault::Delay(kind, Duration::from_millis(time))
            }
            LinkFault::Lose(_) => LinkFault::Lose(self.random_percent(5, 80)),
            LinkFault::Limit(rate) => {
                let bytes = round(log_uniform(1_000..=1_000_000, self.rng)) as u32;
                LinkFault::Limit(Rate::new(bytes).unwrap_or(rate))
            }
            _ => fault,
        }
    }

    fn vary_node_fault(&mut self, fault: NodeFault) -> NodeFault {
        match fault {
            NodeFault::SlowCpu(_) => NodeFault::SlowCpu(self.random_percent(3, 60)),
            NodeFault::ClockJump(_) if self.rng.random() => {
                NodeFault::ClockJump(Jump::ahead(self.random_duration(1_000_000)))
            }
            // A timer on a clock that has jumped back must still expire during the recovery.
            NodeFault::ClockJump(_) => {
                NodeFault::ClockJump(Jump::back(self.random_duration(5_000)))
            }
            NodeFault::ClockDrift(_) => NodeFault::ClockDrift(self.random_percent(10, 500)),
            NodeFault::ClockStrobe(_) => {
                NodeFault::ClockStrobe(self.random_duration(self.target.election_time))
            }
            NodeFault::Stall(_) => {
                NodeFault::Stall(self.random_duration(self.target.election_time))
            }
            _ => fault,
        }
    }

    /// Appends `step`, which acts on `target`, and updates the state.
    fn push_fault(&mut self, step: Step, target: Target) {
        let (count, nodes, state) =
            (self.count(target), self.target.exposed_count(), &mut self.state);
        let newly_out = count.min(nodes.saturating_sub(state.out_of_service()));
        let is_shutdown = matches!(step.fault(), Some(Fault::Shutdown(..)));
        match step.fault() {
            Some(Fault::Shutdown(..)) => state.down = (state.down + count).min(nodes),
            Some(Fault::Node(NodeFault::Pause, _)) => {
                state.paused += newly_out.max(u16::from(state.paused == 0));
            }
            Some(Fault::Node(fault, _)) => _ = state.parts.insert(fault.part()),
            Some(Fault::Link(..)) => {
                state.has_link_faults = true;
                if takes_out_of_service(&step) {
                    state.cut_off += count.min(nodes.saturating_sub(count)).min(newly_out);
                }
            }
            _ => {}
        }
        let displaces = takes_out_of_service(&step) || step.is_reconfiguration();
        state.lacks_leader |= displaces && target.has_leader() || step.verb() == "transfer";
        (state.victims, state.has_returned) = ((count, is_shutdown), false);
        self.steps.push(step);
    }

    /// Damages the files of a node, once the others have had time to copy its data. It is always
    /// the same node, so that a majority keeps the data.
    fn damage_files(&mut self, mut damage: Step) {
        self.heal_everything();
        self.wait_for_writes();
        self.steps.push(step::wait(None, round(self.target.election_time)));
        self.elapsed += self.target.election_time;
        if let Some(node) = self.shut_down_damaged_node() {
            self.aim(&mut damage, &node);
            self.steps.push(damage);
        }
    }

    /// Shuts down the node with the faulty disk and returns it, if the run has a kind of shutdown.
    fn shut_down_damaged_node(&mut self) -> Option<NodeSet> {
        let is_shutdown = |it: &&(Step, f64)| matches!(it.0.fault(), Some(Fault::Shutdown(..)));
        let mut shutdown = self.style.kinds.iter().find(is_shutdown)?.0.clone();
        let node = NodeSet::nodes([self.style.damaged_node]);
        self.aim(&mut shutdown, &node);
        self.push_fault(shutdown, Target::Random);
        Some(node)
    }

    /// Waits after a move, or goes on at once.
    fn pause(&mut self) {
        let (serves, profile) = (self.redundancy() >= 0, &self.target.profile);
        let awaits_leader = profile.has_leader && self.state.lacks_leader;
        let weight = |(pause, weight): &(Pause, f64)| match pause {
            Pause::Election if serves && awaits_leader => *weight,
            Pause::Answer if serves && self.state.has_returned => *weight,
            Pause::Writes if serves => *weight,
            Pause::Time | Pause::None => *weight,
            _ => 0.0,
        };
        let pause =
            self.style.pauses.choose_weighted(self.rng, weight).map_or(Pause::Time, |it| it.0);
        let election = self.target.election_time;
        match pause {
            Pause::None => return,
            Pause::Time => return self.wait_for_time(self.style.longest_wait),
            Pause::Election => self.wait_for(Event::Election, election),
            Pause::Writes => self.wait_for_writes(),
            Pause::Answer => {
                let time = self.random_time(election / 10, election);
                self.wait_for(Event::Answer(Role::Victim.into()), time);
            }
        }
        self.state.lacks_leader = false;
        if self.rng.random_bool(self.style.lateness) {
            self.wait_for_time(election / 50);
        }
    }

    fn wait_for(&mut self, event: Event, deadline: u64) {
        self.steps.push(step::wait(Some(event), round(deadline)));
    }

    fn wait_for_writes(&mut self) {
        if std::mem::take(&mut self.state.is_starting) && self.start_time > 0 {
            self.wait_for(Event::Writes(1), self.start_time);
        }
        let count = round(log_uniform(1..=self.style.most_writes, self.rng));
        // Only some operations are writes that succeed.
        let least = count * 1_000 / u64::from(self.rate);
        self.elapsed += least;
        let election = self.target.election_time;
        let allowed = if self.state.lacks_leader || self.steps.is_empty() {
            election
        } else {
            self.random_time(election / 4, election)
        };
        self.wait_for(Event::Writes(count), allowed + 3 * least + self.command_allowance);
    }

    fn wait_for_time(&mut self, longest: u64) {
        let time = self.random_duration(longest);
        self.elapsed += millis(time);
        self.steps.push(step::wait(None, millis(time)));
    }

    fn random_time(&mut self, shortest: u64, longest: u64) -> u64 {
        round(log_uniform(shortest.max(1)..=longest.max(shortest).max(1), self.rng))
    }

    /// Returns a time between a thousandth of `longest` and `longest`.
    fn random_duration(&mut self, longest: u64) -> Duration {
        Duration::from_millis(self.random_time(longest / 1_000, longest))
    }

    fn random_percent(&mut self, lowest: u64, highest: u64) -> Percent {
        Percent::new(log_uniform(lowest..=highest, self.rng) as u16).unwrap_or(Percent::WHOLE)
    }
}
