//! Which fault strikes when, whether it took effect, and what undoes it.
//!
//! One action at a time is carried out: strikes that fall due meanwhile wait. What a step leaves open,
//! such as which node leads, is decided when it strikes, and recorded.

mod custom;
mod directives;
mod spacing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::Peekable;
use std::time::Duration;

use rashomon_nemesis::{
    Action, Cluster, Fault, FaultKind, FaultPlan, FileFault, KeptFaults, Node, NodeSet, Part,
    Resolved, Scope, Step, Steps, Trigger,
};

use super::active::ActiveFaults;
use super::orders::{Concluded, Member, Orders, Reply, Task};
use super::{Alarm, Effect, Outbox, Query, chronicle, nanoseconds};
use crate::plan::Plan;
use crate::system::{Applied, Leader, Membership, Profile};
use directives::Directives;
pub(super) use directives::{Report, Request};
use spacing::Turn;

/// How far ahead steps are drawn.
const HORIZON: Duration = Duration::from_secs(3_600);

/// The faults of one run.
#[derive(Clone, Debug)]
pub(super) struct Faults {
    plan: FaultPlan,
    steps: Peekable<Steps>,
    /// The steps that were drawn and have not struck yet.
    drawn: BTreeMap<usize, Step>,
    /// The nodes as faults find them.
    cluster: Cluster,
    lost: BTreeSet<Node>,
    /// The latest leader that was recorded.
    recorded: Option<Leader>,
    /// Steps that wait for the next one, and how long after it they strike, in nanoseconds.
    armed: Vec<(usize, u64)>,
    /// Steps that wait until so many operations have ended.
    counting: Vec<(usize, u64)>,
    open: Vec<Open>,
    active: ActiveFaults,
    /// The faults that the action under way must leave active.
    pub(super) kept: KeptFaults,
    /// How many faults there were.
    numbered: u64,
    /// The steps that came to something, as what they came to.
    struck: Vec<Step>,
    /// What is to be carried out, one after the other.
    commands: VecDeque<Command>,
    current: Option<Current>,
    is_starting: bool,
    /// Whether faults no longer strike.
    is_over: bool,
    orders: Orders,
    counts: Counts,
    /// Whether an order of the last restoration was given up.
    unrestored: bool,
    /// Whether the run is making each node lead in turn, for the final reads.
    is_rotating: bool,
    /// Whether to record a random stand-in for the leader also in a system that reports no leader.
    pub(super) records_stand_ins: bool,
    /// Whether the driver carries out [`Request`]s.
    pub(super) is_live: bool,
    directives: Directives,
    /// The active custom faults, by their numbers.
    custom: BTreeMap<u64, custom::Custom>,
    turn: Turn,
    /// How many answers to [`Query::Strike`] are to be ignored, because their steps were postponed.
    stale_answers: usize,
}

/// A fault that stands.
#[derive(Clone, Debug)]
struct Open {
    id: u64,
    action: Action,
    /// Whether it was recorded that it took effect.
    took_effect: bool,
    /// How many of its orders were carried out.
    done: usize,
}

#[derive(Clone, Debug)]
enum Command {
    Strike(usize),
    /// Injects the fault of a step whose thread is held, without asking which node leads.
    Fire(usize),
    Undo(Undo),
}

/// What ends faults.
#[derive(Clone, Debug)]
enum Undo {
    Heal,
    /// Of every node that is down.
    Restart,
    Cure(Part),
}

/// What is being carried out.
#[derive(Clone, Debug)]
enum Current {
    /// The nodes are asked which one leads, before this step strikes.
    Strike(usize),
    /// The fault of this step is to be injected at once, by [`Faults::fire`].
    Fire(usize),
    /// The crash point of this step is being armed.
    Arming(usize),
    /// A fault strikes.
    Striking(u64, Resolved),
    /// Faults are undone because the work is over, or by a step with this description.
    Undoing(Option<Undone>),
    /// Nodes start that are to become members.
    Restoring,
    /// The surroundings become calm.
    Calming,
}

/// A step that undoes faults.
#[derive(Clone, Debug)]
struct Undone {
    resolved: Resolved,
    /// The nodes whose faults end, if others stay active.
    only: Option<BTreeSet<Node>>,
}

impl Undone {
    fn describe(&self) -> String {
        match &self.only {
            Some(nodes) => {
                format!("{}: {}", self.resolved.asked.name(), NodeSet::nodes(nodes.iter().copied()))
            }
            None => told(&self.resolved),
        }
    }
}

/// What became of the orders to the cluster.
#[derive(Clone, Debug, Default)]
struct Counts {
    /// Of all kinds, also those that no fault asked for.
    done: u64,
    added: u64,
    removed: u64,
    leaders_removed: u64,
    left_running: u64,
    given_up: u64,
    handed_over: u64,
    not_handed_over: u64,
}

impl Faults {
    pub(super) fn new(plan: &Plan) -> Self {
        Faults {
            steps: plan.faults.steps().peekable(),
            plan: plan.faults.clone(),
            drawn: BTreeMap::new(),
            cluster: Cluster::new(plan.nodes),
            lost: BTreeSet::new(),
            recorded: None,
            armed: Vec::new(),
            counting: Vec::new(),
            open: Vec::new(),
            active: ActiveFaults::default(),
            kept: KeptFaults::default(),
            numbered: 0,
            struck: Vec::new(),
            commands: VecDeque::new(),
            current: None,
            is_starting: false,
            is_over: false,
            orders: Orders::default(),
            counts: Counts::default(),
            unrestored: false,
            is_rotating: false,
            records_stand_ins: false,
            is_live: false,
            stale_answers: 0,
            directives: Directives::default(),
            custom: BTreeMap::new(),
            turn: Turn::Open,
        }
    }

    /// A copy that goes on with the steps of another plan.
    pub(super) fn replanned(&self, plan: &Plan, out: &mut Outbox) -> Self {
        let now = Duration::from_nanos(out.now);
        let mut faults = Faults {
            steps: plan.faults.steps().peekable(),
            plan: plan.faults.clone(),
            ..self.clone()
        };
        faults.drawn.retain(|_, step| step.at < now);
        while faults.steps.next_if(|(_, step)| step.at < now).is_some() {}
        faults.draw_steps(out);
        faults
    }

    /// Draws the steps of the next hour, so that a run of any length begins at once.
    pub(super) fn draw_steps(&mut self, out: &mut Outbox) {
        let horizon = Duration::from_nanos(out.now) + HORIZON;
        while let Some((number, step)) = self.steps.next_if(|(_, step)| step.at <= horizon) {
            out.wake(nanoseconds(step.at), Alarm::Step(number));
            self.drawn.insert(number, step);
        }
        if self.steps.peek().is_some() {
            out.wake(nanoseconds(horizon), Alarm::Schedule);
        }
    }

    /// The time of a step has come; it may still wait for something.
    pub(super) fn due(&mut self, number: usize, ended: u64, out: &mut Outbox) {
        match self.drawn.get(&number).and_then(|step| step.trigger) {
            Some(Trigger::LeaderChange(delay)) => self.armed.push((number, nanoseconds(delay))),
            Some(Trigger::Operations(count)) if count > ended => {
                self.counting.push((number, count));
            }
            _ if self.begin_spaced(number, out) => {}
            _ => self.request(number, out),
        }
    }

    /// So many operations have ended by now.
    pub(super) fn count(&mut self, ended: u64, out: &mut Outbox) {
        for (number, _) in self.counting.extract_if(.., |(_, count)| *count <= ended) {
            out.wake(out.now, Alarm::Triggered(number));
        }
    }

    /// Handles the event or the timer that a step waited for.
    pub(super) fn triggered(&mut self, number: usize, out: &mut Outbox) {
        match self.plan.directive(number) {
            Some(_) => self.wake_directive(number, out),
            None => self.request(number, out),
        }
    }

    /// Lets a step strike as soon as nothing else is being carried out.
    fn request(&mut self, number: usize, out: &mut Outbox) {
        self.is_starting |=
            self.drawn.get(&number).is_some_and(|step| step.at.is_zero() && step.trigger.is_none());
        self.commands.push_back(Command::Strike(number));
        self.next(out);
    }

    pub(super) fn awaits_leader(&self) -> bool {
        !self.armed.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.current.is_none() && self.commands.is_empty()
    }

    /// Whether steps at time zero are still being carried out.
    pub(super) fn is_starting(&self) -> bool {
        self.is_starting
    }

    pub(super) fn unproven(&self) -> impl Iterator<Item = u64> {
        let links = |fault: &&Open| !fault.took_effect && matches!(fault.action, Action::Link(..));
        self.open.iter().filter(links).map(|fault| fault.id)
    }

    pub(super) fn starves(&self, fault: u64) -> bool {
        let starves = |open: &Open| matches!(&open.action, Action::Node(it, _) if it.starves());
        self.open.iter().any(|open| open.id == fault && starves(open))
    }

    pub(super) fn struck(&self) -> &[Step] {
        &self.struck
    }

    pub(super) fn set_lost(&mut self, node: Node, is_lost: bool) {
        if is_lost {
            self.lost.insert(node);
        } else {
            self.lost.remove(&node);
        }
    }

    pub(super) fn living_members(&self) -> BTreeSet<Node> {
        self.cluster.nodes.difference(&self.lost).copied().collect()
    }

    /// Records which node leads, when that changes, and which faults of links have taken effect.
    pub(super) fn watched(
        &mut self,
        leader: Option<Leader>,
        took_effect: &[u64],
        out: &mut Outbox,
    ) {
        let shown = |fault: &&mut Open| !fault.took_effect && took_effect.contains(&fault.id);
        for fault in self.open.iter_mut().filter(shown) {
            fault.took_effect = true;
            out.record(chronicle::took_effect(fault.id));
        }
        self.cluster.leader = leader.map(|leader| leader.node);
        let Some(leader) = leader else { return };
        // Of two that claim to lead the later one does, so the term never goes back.
        if self.recorded.is_none_or(|known| leader.term > known.term) {
            self.recorded = Some(leader);
            for (number, delay) in self.armed.drain(..) {
                out.wake(out.now.saturating_add(delay), Alarm::Triggered(number));
            }
            let Leader { node, term } = leader;
            out.record(chronicle::leads(&node.to_string(), term));
            let news = || format!("{node} leads, term {term}");
            if self.is_rotating { out.detail(news) } else { out.say(news) }
        }
    }

    /// A node is in trouble that no schedule asked for.
    pub(super) fn mishap(
        &mut self,
        kind: &'static str,
        node: Node,
        sentence: &str,
        out: &mut Outbox,
    ) -> u64 {
        self.numbered += 1;
        out.record(chronicle::mishap(self.numbered, kind, node, sentence));
        self.numbered
    }

    /// Ends every fault: heals all links, starts all nodes that are down, and cures what is wrong with
    /// the others. Nothing strikes any more.
    pub(super) fn undo_everything(&mut self, out: &mut Outbox) {
        self.is_over = true;
        self.commands.clear();
        self.end_directives(out);
        self.commands.extend([Command::Undo(Undo::Heal), Command::Undo(Undo::Restart)]);
        self.commands.extend(Part::ALL.map(|part| Command::Undo(Undo::Cure(part))));
        self.next(out);
    }

    /// Lets a live cluster restart the nodes that have exited by design, which it does with any restart.
    pub(super) fn revive(&mut self, out: &mut Outbox) {
        if self.is_live && self.is_idle() {
            self.undo(Action::Restart(BTreeSet::new()), None, out);
        }
    }

    /// Gives up the orders to the cluster that are under way, and lets the surroundings become calm.
    pub(super) fn calm(&mut self, out: &mut Outbox) {
        for given_up in self.orders.give_up() {
            self.conclude(given_up, out);
        }
        self.current = Some(Current::Calming);
        out.push(Effect::Calm);
    }

    /// Begins with the next command, unless one is under way.
    fn next(&mut self, out: &mut Outbox) {
        if self.current.is_some() {
            return;
        }
        self.end_firing(out);
        match self.commands.pop_front() {
            Some(Command::Fire(number)) => self.current = Some(Current::Fire(number)),
            Some(Command::Strike(number)) => {
                self.current = Some(Current::Strike(number));
                out.push(Effect::Ask(Query::Strike));
            }
            Some(Command::Undo(Undo::Heal)) => self.undo(Action::Heal, None, out),
            Some(Command::Undo(Undo::Restart)) => {
                self.undo(Action::Restart(self.cluster.down.clone()), None, out);
            }
            Some(Command::Undo(Undo::Cure(part))) => {
                self.active.end(part, |_| true);
                self.undo(Action::Cure(part), None, out);
            }
            None => self.is_starting = false,
        }
    }

    /// It is known which node leads: the step strikes that waited for that.
    pub(super) fn strike(&mut self, profile: &Profile, out: &mut Outbox) {
        if self.stale_answers > 0 {
            self.stale_answers -= 1;
            return;
        }
        let Some(Current::Strike(number)) = self.current.take() else { return };
        if let Some(step) = self.drawn.remove(&number).filter(|_| !self.is_over)
            && !self.begin_directive(number, &step, out)
        {
            self.inject(number, &step, profile, out);
        }
        self.next(out);
    }

    /// Injects the faults of steps whose threads have been held long enough.
    #[inline]
    pub(super) fn fire(&mut self, profile: &Profile, out: &mut Outbox) {
        while let Some(Current::Fire(number)) = self.current {
            self.current = None;
            self.begin_firing(number, out.now);
            if let Some(step) = self.drawn.remove(&number) {
                self.inject(number, &step, profile, out);
            }
            self.next(out);
        }
    }

    /// Whether the action under way is the fault of a step whose thread is held.
    pub(super) fn is_firing(&self) -> bool {
        self.directives.is_firing()
    }

    /// Returns the scope of step `number`. The end of a fault at a crash point has the number of that fault's step.
    fn scope(&self, number: usize) -> Option<Scope> {
        if self.directives.is_ending(number) {
            return Some(Scope::Step(number));
        }
        self.plan.scope(number).cloned()
    }

    /// Begins to inject or undo the fault of a step.
    fn inject(&mut self, number: usize, step: &Step, profile: &Profile, out: &mut Outbox) {
        if let Some(resolved) = self.resolve(number, step, profile, out) {
            let at = Duration::from_nanos(out.now);
            self.struck.push(Step::at(at, resolved.action.fault()));
            if resolved.asked.is_strike() {
                out.say(|| told(&resolved));
                self.carry_out(number, resolved, out);
            } else {
                let only = match resolved.action {
                    Action::Cure(part) => self.cure(number, part),
                    _ => None,
                };
                self.undo(resolved.action.clone(), Some(Undone { resolved, only }), out);
            }
        }
    }

    /// Marks the faults of `part` in the scope of step `number` as ended. Returns their nodes if other faults of
    /// `part` stay active.
    fn cure(&mut self, number: usize, part: Part) -> Option<BTreeSet<Node>> {
        let nodes = match &self.scope(number) {
            Some(Scope::Step(step)) => self.active.end(part, |it| it.step == *step),
            Some(Scope::Nodes(set)) => {
                let faulty = self.active.of(part).iter().map(|(node, _)| node).collect();
                let nodes = set.resolve_among(faulty, &self.cluster, &mut self.plan.rng(number));
                self.active.end(part, |it| nodes.contains(&it.node))
            }
            _ => self.active.end(part, |_| true),
        };
        self.kept = self.active.of(part);
        (!self.kept.is_empty()).then_some(nodes)
    }

    /// What a step comes to on the cluster as it is now; `None` if that is nothing.
    fn resolve(
        &self,
        number: usize,
        step: &Step,
        profile: &Profile,
        out: &mut Outbox,
    ) -> Option<Resolved> {
        let fault = &step.fault;
        let can = match fault {
            Fault::Transfer(_) => profile.hands_over,
            fault => !fault.is_order() || profile.changes_members,
        };
        if !can {
            out.say(|| format!("skipped, {} cannot do that: {fault}", profile.name));
            return None;
        }
        match fault.resolve(&self.cluster, &mut self.plan.rng(number)) {
            Ok(mut resolved) => {
                let is_recorded = profile.has_leader || self.records_stand_ins;
                resolved.stand_in = resolved.stand_in.filter(|_| is_recorded);
                if let (Action::Restart(nodes), Some(Scope::Step(step))) =
                    (&mut resolved.action, self.scope(number))
                {
                    nodes.retain(|node| self.active.has_stopped(step, *node));
                }
                Some(resolved).filter(|resolved| !resolved.action.is_empty())
            }
            // It names a node that was to be added, and was not for want of room.
            Err(error) => {
                out.say(|| format!("skipped, {error}: {fault}"));
                None
            }
        }
    }

    fn carry_out(&mut self, step: usize, resolved: Resolved, out: &mut Outbox) {
        self.numbered += 1;
        let action = resolved.action.clone();
        self.active.begin(step, self.numbered, &action);
        self.current = Some(Current::Striking(self.numbered, resolved));
        match action {
            // The cluster is asked to do it, and nothing is broken.
            Action::Remove(_) | Action::Retire(_) | Action::Transfer(_) => {
                self.finish(Applied::default(), out);
            }
            action => {
                out.push(Effect::Apply { action, fault: Some(self.numbered), ends: Vec::new() });
            }
        }
    }

    fn undo(&mut self, action: Action, asked: Option<Undone>, out: &mut Outbox) {
        if let Action::Restart(nodes) = &action {
            self.cluster.down.retain(|node| !nodes.contains(node));
        }
        let ended = self.open.iter().filter(|fault| undoes(&action, &fault.action));
        let ends = ended.map(|fault| fault.id).filter(|id| !self.active.contains(*id)).collect();
        self.current = Some(Current::Undoing(asked));
        out.push(Effect::Apply { action, fault: None, ends });
    }

    /// What was being carried out is done.
    pub(super) fn applied(&mut self, applied: Applied, out: &mut Outbox) {
        self.finish(applied, out);
        self.next(out);
    }

    fn finish(&mut self, applied: Applied, out: &mut Outbox) {
        self.kept = KeptFaults::default();
        match self.current.take() {
            Some(Current::Striking(id, resolved)) => self.struck_by(id, &resolved, &applied, out),
            Some(Current::Undoing(asked)) => self.undone(applied, asked.as_ref(), out),
            Some(Current::Restoring) => {
                for node in self.cluster.nodes.clone() {
                    self.orders.take(Task::Add(node), None, out);
                }
            }
            Some(Current::Strike(_) | Current::Fire(_) | Current::Arming(_) | Current::Calming)
            | None => {}
        }
    }

    /// A fault has struck.
    fn struck_by(&mut self, id: u64, resolved: &Resolved, applied: &Applied, out: &mut Outbox) {
        let action = resolved.action.clone();
        let tasks = Task::of(&action);
        for task in &tasks {
            match task {
                Task::Add(node) => {
                    self.cluster.nodes.insert(*node);
                }
                Task::Remove(node) | Task::Retire(node) => {
                    self.cluster.nodes.remove(node);
                    self.cluster.gone.insert(*node);
                }
                Task::Transfer(_) => {}
            }
            self.orders.take(*task, Some(id), out);
        }
        out.record(chronicle::struck(id, resolved));
        if let Action::Shutdown(_, nodes) = &action {
            self.cluster.down.extend(nodes);
        }
        if let Action::File(damage, _) = &action {
            // It is done and over, and nothing undoes it.
            let took_effect = *damage != FileFault::Save && applied.took_effect;
            out.record(chronicle::healed(id, took_effect, &applied.observed));
            return;
        }
        // A process that lacks something suffers from it only when it needs it.
        let waits = matches!(&action, Action::Node(ailment, _) if ailment.starves());
        let at_once = matches!(action, Action::Shutdown(..) | Action::Node(..));
        let took_effect = at_once && applied.took_effect && !waits;
        if at_once && !applied.took_effect && !applied.observed.is_empty() {
            out.say(|| applied.observed.clone());
        }
        if took_effect {
            out.record(chronicle::took_effect(id));
        }
        self.open.push(Open { id, action, took_effect, done: 0 });
    }

    /// Faults were undone. What was observed is told, or else what was asked for.
    fn undone(&mut self, applied: Applied, asked: Option<&Undone>, out: &mut Outbox) {
        if applied.observed.is_empty() {
            asked.into_iter().for_each(|asked| out.say(|| asked.describe()));
        } else if asked.is_some() || !applied.ended.is_empty() {
            out.say(|| applied.observed);
        }
        for node in applied.lost {
            self.lost.insert(node);
            let sentence = format!("{node} does not start any more: its data is damaged");
            let id = self.mishap("bit-rot", node, &sentence, out);
            out.record(chronicle::healed(id, true, "the node is left out from now on"));
        }
        for ended in applied.ended {
            // It may be over already, because its nodes have left meanwhile.
            if let Some(place) = self.open.iter().position(|fault| fault.id == ended.fault) {
                self.open.remove(place);
                out.record(chronicle::healed(ended.fault, ended.took_effect, &ended.observed));
            }
        }
    }
}

/// A step of the schedule, for people.
fn told(resolved: &Resolved) -> String {
    format!("{}: {}", resolved.asked.name(), resolved.sentence())
}

/// Whether an action undoes an earlier one. A kill of several nodes is undone when the first of its nodes
/// is back: from then on it is no longer the fault that it was.
fn undoes(action: &Action, fault: &Action) -> bool {
    match (fault, action) {
        (Action::Link(..), Action::Heal) => true,
        (Action::Shutdown(_, ended), Action::Restart(restarted)) => !ended.is_disjoint(restarted),
        (Action::Node(ailment, _), Action::Cure(part)) => ailment.part() == *part,
        _ => false,
    }
}

/// Orders to the cluster, and what becomes of its members.
impl Faults {
    /// Begins to restore the members: at least as many as at first.
    pub(super) fn restore(&mut self, size: u16, out: &mut Outbox) {
        // A node that lost its data is replaced: it must not come back under its old number.
        for node in self.cluster.nodes.intersection(&self.lost).copied().collect::<Vec<_>>() {
            self.cluster.nodes.remove(&node);
            self.cluster.gone.insert(node);
            self.orders.take(Task::Retire(node), None, out);
        }
        let mut joining = BTreeSet::new();
        while self.cluster.nodes.len() < usize::from(size) {
            let node = self.cluster.next();
            self.cluster.nodes.insert(node);
            joining.insert(node);
        }
        self.unrestored = false;
        self.current = Some(Current::Restoring);
        if joining.is_empty() {
            self.finish(Applied::default(), out);
        } else {
            let action = Action::Add(joining);
            out.push(Effect::Apply { action, fault: None, ends: Vec::new() });
        }
    }

    /// Begins to hand leadership over to a node.
    pub(super) fn let_lead(&mut self, node: Node, out: &mut Outbox) {
        self.is_rotating = true;
        self.orders.take(Task::Transfer(node), None, out);
    }

    /// Whether members may have come or gone.
    pub(super) fn changes_members(&self) -> bool {
        self.plan.changes_members()
    }

    /// Whether no order is under way.
    pub(super) fn has_no_orders(&self) -> bool {
        self.is_idle() && self.orders.is_done_with(None)
    }

    /// Whether everything that the last restoration asked for was done.
    pub(super) fn is_whole(&self) -> bool {
        self.has_no_orders() && !self.unrestored
    }

    /// How many orders to the cluster were carried out: while that grows, it makes progress.
    pub(super) fn orders_done(&self) -> u64 {
        self.counts.done
    }

    pub(super) fn wake_order(&mut self, order: (u64, u64), out: &mut Outbox) {
        if let Some(concluded) = self.orders.wake(order, out) {
            self.conclude(concluded, out);
        }
    }

    pub(super) fn members(&mut self, order: (u64, u64), members: &[Member], out: &mut Outbox) {
        if let Some(concluded) = self.orders.members(order, members, out) {
            self.conclude(concluded, out);
        }
    }

    pub(super) fn replied(&mut self, request: u64, reply: Reply, out: &mut Outbox) {
        if let Some(concluded) = self.orders.answered(request, reply, out) {
            self.conclude(concluded, out);
        }
    }

    /// An order came to an end.
    fn conclude(&mut self, concluded: Concluded, out: &mut Outbox) {
        let Concluded { task, fault, done, of_leader } = concluded;
        if fault.is_some() {
            out.say(|| format!("{task}: {}", if done { "done" } else { "given up" }));
        }
        self.counts.done += u64::from(done);
        match fault {
            Some(_) => self.counts.count(task, done, of_leader),
            None => self.unrestored |= !done,
        }
        let change = match (task, done) {
            (Task::Retire(node), true) => {
                self.has_left(node, out);
                Some(Membership::Retired(node))
            }
            (Task::Remove(node), true) => Some(Membership::Left(node)),
            (Task::Remove(node) | Task::Retire(node), false) => {
                // It may be a member or not; it is to be one again.
                self.cluster.gone.remove(&node);
                self.cluster.nodes.insert(node);
                Some(Membership::Stays(node))
            }
            _ => None,
        };
        if let Some(change) = change {
            out.push(Effect::Membership(change));
        }
        let Some(place) = self.open.iter().position(|open| Some(open.id) == fault) else { return };
        let open = &mut self.open[place];
        open.done += usize::from(done);
        if done && !open.took_effect {
            open.took_effect = true;
            out.record(chronicle::took_effect(open.id));
        }
        if self.orders.is_done_with(fault) {
            let Open { id, action, done, .. } = self.open.remove(place);
            let observed = format!("{done} of {} orders carried out", Task::of(&action).len());
            out.record(chronicle::healed(id, done > 0, &observed));
        }
    }

    /// A node is gone for good. If it was down, nothing restarts it: the fault is over that stopped it,
    /// unless others of its nodes are still to be restarted.
    fn has_left(&mut self, node: Node, out: &mut Outbox) {
        self.cluster.down.remove(&node);
        let down = &self.cluster.down;
        let is_over = |open: &mut Open| match &open.action {
            Action::Shutdown(_, nodes) => nodes.contains(&node) && nodes.is_disjoint(down),
            _ => false,
        };
        for Open { id, took_effect, .. } in self.open.extract_if(.., is_over) {
            out.record(chronicle::healed(id, took_effect, "its nodes are no members any more"));
        }
    }

    /// What became of the orders, if the schedule asks for any.
    pub(super) fn order_counts(&self) -> Vec<(&'static str, u64)> {
        if !self.plan.kinds().0.contains(&FaultKind::Membership) {
            return Vec::new();
        }
        let counts = &self.counts;
        vec![
            ("servers added", counts.added),
            ("servers removed", counts.removed),
            ("leaders removed", counts.leaders_removed),
            ("servers removed and left running", counts.left_running),
            ("changes of membership given up", counts.given_up),
            ("leaderships handed over", counts.handed_over),
            ("leaderships not handed over", counts.not_handed_over),
        ]
    }
}

impl Counts {
    fn count(&mut self, task: Task, done: bool, of_leader: bool) {
        let count = match (task, done) {
            (Task::Transfer(_), true) => &mut self.handed_over,
            (Task::Transfer(_), false) => &mut self.not_handed_over,
            (_, false) => &mut self.given_up,
            (Task::Add(_), true) => &mut self.added,
            (Task::Remove(_) | Task::Retire(_), true) => {
                self.leaders_removed += u64::from(of_leader);
                self.left_running += u64::from(matches!(task, Task::Remove(_)));
                &mut self.removed
            }
        };
        *count += 1;
    }
}
