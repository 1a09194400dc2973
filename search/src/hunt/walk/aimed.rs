//! Faults that are aimed at one kind of change, which a run repeats all the time. Times are in milliseconds.
//!
//! Some bugs need a node to be lost within milliseconds of a step of the protocol. Each cycle therefore
//! starts a change, and cuts a node off at the next rare log line. The cut may begin with partial loss, so
//! that only some peers learn of the step, and may move to other nodes without a healed interval. The last
//! cut of a cycle lasts until the others have served.
//!
//! Other bugs need two changes to overlap, such as a transfer to a node that does not know of its promotion.
//! Some runs therefore keep one kind of message from the node that a change concerns, and aim another change
//! at it.
//!
//! Only a Rust library shows its log lines and kinds of message as they happen. A store in other processes
//! gets its cuts after short random times.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::system::variation::log_uniform;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{Cluster, NodeSet, Pick};
use rashomon_nemesis::internal::language::role::Role;
use rashomon_nemesis::internal::language::schedule::step::{Step, StepKind};
use rashomon_nemesis::internal::language::wait::Event;
use rashomon_nemesis::{LinkFault, MessageKind, Percent};

use super::STEPS_MAX;
use super::simulated::SimulatedRun;
use crate::hunt::generate::round;
use crate::hunt::search_space::store_config::{StoreConfig, TRANSFER_LEADER};
use crate::hunt::timeline::step::{self, StepExt, millis};

/// A lower estimate of the mean time of a cycle.
const CYCLE_TIME: u64 = 120;
/// The probability that a run disturbs its changes by faults on one kind of message, instead of by cuts.
const KINDS_CHANCE: f64 = 0.3;
/// The probability that its changes overlap instead, if the store has several.
const OVERLAP_CHANCE: f64 = 0.25;
/// The probability that a cut begins with partial loss.
const LOSSY_CHANCE: f64 = 0.5;
/// The probability that a cut moves to another node.
const MOVE_CHANCE: f64 = 0.5;
/// The probability that a removed node keeps running. Each such node slows the rest of the run down.
const FORGOTTEN_CHANCE: f64 = 0.15;
/// The number of members from which the next change is a removal.
const MEMBERS_MAX: u16 = 5;
/// A cut lasts for this many elections if no write succeeds, and at least for [`HOLD_MIN`]. That exceeds
/// the usual deadline of a majority.
const HOLD_ELECTIONS: u64 = 12;
const HOLD_MIN: u64 = 12_000;
/// The time to allow for an election is an upper limit. Other faults last up to one part in this many.
const HASTE: u64 = 5;
/// The longest time from the start of a library's change to its cut.
const CHANGE_TIME: u64 = 40;
/// The weight of membership changes among the changes to aim at. Any other has the weight 1.
const MEMBERS_WEIGHT: u32 = 4;

/// What the cycles of a run start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// An addition or a removal.
    Members,
    /// A transfer of the leadership.
    Leader,
    /// One of the store's own actions.
    Action(Step),
}

impl Change {
    /// Chooses one of `changes`, if there are any.
    fn choose(changes: &[Change], rng: &mut ChaCha8Rng) -> Option<Change> {
        let weight = |change: &Change| if *change == Change::Members { MEMBERS_WEIGHT } else { 1 };
        changes.choose_weighted(rng, weight).ok().cloned()
    }

    /// Returns the changes that a hunt of `target` can repeat quickly.
    fn all_of(target: &StoreConfig) -> Vec<Change> {
        let is_quick = |step: &&Step| match step.admin_action() {
            Some(action) => action == TRANSFER_LEADER || !target.is_disruptive(step),
            None => false,
        };
        let actions = target.steps.iter().filter(is_quick);
        let mut changes: Vec<Change> = actions.cloned().map(Change::Action).collect();
        let has = |verb: &str| target.step(verb).is_some();
        changes.extend(["add", "remove", "retire"].into_iter().all(has).then_some(Change::Members));
        changes.extend(has("transfer").then_some(Change::Leader));
        changes
    }
}

pub(in crate::hunt) struct AimedFaults<'a> {
    /// The change that the run repeats.
    change: Option<Change>,
    /// All changes of the store.
    changes: Vec<Change>,
    /// Whether steps can name log lines and kinds of message.
    is_library: bool,
    has_partial_loss: bool,
    has_leader: bool,
    election_time: u64,
    time_limit: u64,
    /// Whether any majority must serve.
    survives_minority: bool,
    /// The number of members, if every change succeeds.
    members: u16,
    steps: Vec<Step>,
    rng: &'a mut ChaCha8Rng,
}

impl<'a> AimedFaults<'a> {
    /// Prepares the faults of a library's `run`. Without `changes`, they are aimed at elections and at
    /// nodes that catch up.
    pub(super) fn of_library(
        run: &SimulatedRun<'_>,
        changes: Vec<Change>,
        survives_minority: bool,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        AimedFaults {
            change: Change::choose(&changes, rng),
            changes,
            is_library: true,
            has_partial_loss: true,
            has_leader: run.profile.has_leader,
            election_time: millis(run.election_time).max(1),
            time_limit: millis(run.time_limit).max(1),
            survives_minority: survives_minority && run.nodes > 2,
            members: run.nodes,
            steps: Vec::new(),
            rng,
        }
    }

    /// Returns whether a hunt can cut one node of `target` off, and leave the others a majority.
    pub(in crate::hunt) fn suit(target: &StoreConfig) -> bool {
        target.has_only_replicas() && target.exposed_count() > 2 && target.step("cut").is_some()
    }

    /// Prepares the faults of a hunt's run of `length`. They must [suit](Self::suit) `target`.
    pub(in crate::hunt) fn of_hunt(
        target: &StoreConfig,
        length: u64,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        let changes = Change::all_of(target);
        AimedFaults {
            change: Change::choose(&changes, rng),
            changes,
            is_library: false,
            has_partial_loss: target.step("lose").is_some(),
            has_leader: target.profile.has_leader,
            election_time: target.election_time,
            time_limit: length,
            survives_minority: target.survives_minority,
            members: target.exposed_count(),
            steps: Vec::new(),
            rng,
        }
    }

    /// Returns enough cycles for the whole run.
    pub(in crate::hunt) fn steps(mut self) -> Vec<Step> {
        let style: Option<f64> = self.is_library.then(|| self.rng.random());
        let acts_on_kinds = style.is_some_and(|style| style < KINDS_CHANCE);
        let overlaps =
            style.is_some_and(|style| style >= 1.0 - OVERLAP_CHANCE) && self.changes.len() > 1;
        for cycle in 0..self.time_limit.div_ceil(CYCLE_TIME) {
            // Even the shortest run must have time left for a fault.
            let patience = (2 * self.election_time).min(self.time_limit * 4 / 5);
            self.wait_for(Event::Writes(2), patience);
            let members = self.members;
            // A store may send no message of its own, and then only a cut takes effect.
            match cycle % 4 {
                1.. if acts_on_kinds => self.change_among_faults_on_kinds(),
                1.. if overlaps => self.overlap_changes(),
                _ => self.change_and_cut(),
            }
            self.push(Fault::Heal);
            if self.change == Some(Change::Members) || self.members != members {
                self.wait_for(Event::Membership, 2 * self.election_time);
            }
            // A hunt stores every run's steps, and real time gets through far fewer.
            if !self.is_library && self.steps.len() >= STEPS_MAX {
                break;
            }
        }
        self.steps
    }

    fn change_and_cut(&mut self) {
        self.start_change();
        let change_time = if self.is_library { CHANGE_TIME } else { self.election_time / HASTE };
        let mut target = self.wait_for_log_line(change_time);
        loop {
            self.cut(target);
            if !self.rng.random_bool(MOVE_CHANCE) {
                return self.wait_for_others();
            }
            match self.rng.random_range(0..3) {
                0 if self.has_leader && target == Pick::Leader => {
                    self.wait_for(Event::Election, self.election_time);
                }
                0 | 1 => self.wait_for_others(),
                _ => {}
            }
            if self.rng.random_bool(0.25) {
                self.start_change();
            }
            target = self.wait_for_log_line(self.election_time / HASTE);
            self.push(Fault::Heal);
        }
    }

    /// Holds a cut until the other nodes have accepted a write.
    fn wait_for_others(&mut self) {
        // A store that needs the node would otherwise spend its run in the first cut.
        let hold = match self.survives_minority {
            true => HOLD_MIN.max(HOLD_ELECTIONS * self.election_time),
            false => self.election_time,
        };
        self.wait_for(Event::Writes(1), hold);
    }

    fn change_among_faults_on_kinds(&mut self) {
        for _ in 0..self.rng.random_range(1..=4) {
            let delay = Duration::from_millis(self.time_up_to(self.election_time / 2));
            let any = MessageKind::Any;
            let fault =
                if self.rng.random() { LinkFault::Drop(any) } else { LinkFault::Delay(any, delay) };
            let node = self.any_node();
            let links = match self.rng.random_range(0..3) {
                0 => Partition::one_way(node, Pick::Rest),
                1 => Partition::one_way(Pick::Rest, node),
                _ => Partition::both(Pick::Everyone, Pick::Everyone),
            };
            self.push(Fault::Link(fault, links));
            if self.rng.random() {
                self.start_change();
            }
            let time = self.time_up_to(self.election_time / HASTE);
            self.steps.push(step::wait(None, time));
        }
    }

    /// Starts any change, and another at the same node while that misses one kind of message.
    fn overlap_changes(&mut self) {
        self.change = Change::choose(&self.changes, self.rng);
        self.start_change();
        self.wait_for_log_line(CHANGE_TIME);
        let victim = Pick::from(Role::Victim);
        let drop = LinkFault::Drop(MessageKind::Any);
        self.push(Fault::Link(drop, Partition::one_way(Pick::Rest, victim)));
        let time = self.time_up_to(self.election_time / HASTE);
        self.steps.push(step::wait(None, time));
        let others = self.changes.iter().filter(|change| Some(*change) != self.change.as_ref());
        match others.choose(self.rng).cloned() {
            Some(Change::Members) if self.can_shrink() => {
                self.members -= 1;
                self.push(Fault::Retire(victim.into()));
            }
            Some(Change::Members) => self.change_members(),
            Some(Change::Leader) => self.push(Fault::Transfer(victim.into())),
            Some(Change::Action(action)) => self.start_action(action, victim),
            None => {}
        }
        self.wait_for(Event::Election, self.election_time / HASTE);
    }

    fn start_action(&mut self, mut action: Step, node: Pick) {
        if let StepKind::Admin { nodes, .. } = &mut action.kind {
            *nodes = node.into();
        }
        self.steps.push(action);
    }

    fn can_shrink(&self) -> bool {
        usize::from(self.members) > Cluster::MIN_MEMBERS
    }

    fn start_change(&mut self) {
        match self.change.clone() {
            Some(Change::Members) => self.change_members(),
            Some(Change::Leader) => self.push(Fault::Transfer(Role::Follower.into())),
            Some(Change::Action(action)) => {
                let node = self.any_node();
                self.start_action(action, node);
            }
            None => {}
        }
    }

    fn change_members(&mut self) {
        if !self.can_shrink() || self.members < MEMBERS_MAX && self.rng.random_bool(0.4) {
            self.members += 1;
            return self.push(Fault::Add(None));
        }
        self.members -= 1;
        let node = NodeSet::from(self.any_node());
        let is_forgotten = self.rng.random_bool(FORGOTTEN_CHANCE);
        self.push(if is_forgotten { Fault::Remove(node) } else { Fault::Retire(node) });
    }

    /// Waits for a rare log line, for a random time of up to `longest`. Returns the node to cut off then,
    /// which is often the one that has logged.
    fn wait_for_log_line(&mut self, longest: u64) -> Pick {
        let target = self.any_node();
        let watched =
            if target == Pick::Leader && self.rng.random() { target } else { Pick::Everyone };
        let time = self.time_up_to(longest);
        let event = self.is_library.then(|| Event::RareLogLine(watched.into()));
        self.steps.push(step::wait(event, time));
        target
    }

    fn cut(&mut self, mut node: Pick) {
        if self.has_partial_loss && self.rng.random_bool(LOSSY_CHANCE) {
            let half = Percent::new(50).expect("50 is a percentage");
            self.push(Fault::Link(LinkFault::Lose(half), Partition::both(node, Pick::Rest)));
            let time = round(log_uniform(2..=100, self.rng));
            self.steps.push(step::wait(None, time));
            node = Role::Victim.into();
        }
        self.push(Fault::cut(Partition::both(node, Pick::Rest)));
    }

    /// Returns the leader, or else any one node.
    fn any_node(&mut self) -> Pick {
        let picks = [Pick::Leader, Pick::Leader, Pick::Random(1), Role::Follower.into()];
        picks.choose(self.rng).copied().filter(|_| self.has_leader).unwrap_or(Pick::Random(1))
    }

    fn time_up_to(&mut self, longest: u64) -> u64 {
        let longest = longest.max(1);
        round(log_uniform(longest.div_ceil(40)..=longest, self.rng))
    }

    fn wait_for(&mut self, event: Event, deadline: u64) {
        self.steps.push(step::wait(Some(event), deadline));
    }

    fn push(&mut self, fault: Fault) {
        self.steps.push(Step::then(fault));
    }
}
