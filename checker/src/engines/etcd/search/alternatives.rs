//! Lists the alternatives of each choice of the search.

use super::{Scope, Search};
use crate::common::sort;
use crate::engines::etcd::Tables;
use crate::engines::etcd::conflict::{Conflict, Reasons};
use crate::engines::etcd::guidance::Rank;
use crate::engines::etcd::pool::ClassId;
use crate::engines::etcd::resources::ResourceId;
use crate::engines::etcd::schedule::lease_of;
use crate::model::budget::Resource;
use crate::model::etcd::Request;
use crate::model::etcd::server::ServerState;

/// Number of indeterminate requests, latest first, that are considered before all others. A request
/// usually takes effect soon after its invocation, or never.
const RECENT_REQUESTS: usize = 32;

/// Number of indeterminate requests, latest first, that count as likely whatever their rank.
const LIKELY_REQUESTS: usize = 12;

#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The index of a call.
    Acknowledged(usize),
    Indeterminate(ClassId),
}

/// One alternative of a choice.
#[derive(Clone, Copy)]
pub(super) struct Move {
    pub(super) source: Source,
    /// An indeterminate grant or revocation of the request's lease that takes effect just before it.
    pub(super) preparation: Option<ClassId>,
}

/// A choice that the search has made and may revise.
pub(super) struct Choice {
    /// The search's state before the choice.
    pub(super) server: ServerState,
    pub(super) path_length: usize,
    pub(super) ordered: usize,
    /// The lease whose requests are being ordered, or `None` if the choice creates a revision.
    lease: Option<ResourceId>,
    /// The alternatives that are listed and untried, with the best one last.
    untried: Vec<Move>,
    unlisted: Unlisted,
    /// The classes that have been listed.
    listed: Vec<ClassId>,
    current: Option<Move>,
    reasons: Reasons,
}

/// The indeterminate requests that a choice lists next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unlisted {
    /// The recent ones that seem to do no harm.
    Recent,
    All,
    None,
}

impl Choice {
    pub(super) fn creates_revision(&self) -> bool {
        self.lease.is_none()
    }

    /// Records that the current alternative led to `conflict`.
    pub(super) fn record_failure(&mut self, tables: &Tables<'_>, conflict: Conflict) {
        let Some(current) = self.current else { return };
        let operation = tables.operation(current.source);
        // Without conditions and leases, the effect on each key depends only on that key.
        let is_plain = operation.branches().count() == 1 && operation.leases().next().is_none();
        let inputs = if is_plain { Vec::new() } else { tables.resources.footprint(operation) };
        self.reasons.add(self.footprint(tables, current), inputs, conflict);
    }

    /// Returns the resources that the move `next` may change.
    fn footprint(&self, tables: &Tables<'_>, next: Move) -> Vec<ResourceId> {
        if let Some(lease) = self.lease {
            return vec![lease];
        }
        let mut footprint = tables.resources.footprint(tables.operation(next.source));
        if let Source::Indeterminate(class) = next.source {
            footprint.push(tables.pool.classes[class].usage);
        }
        footprint
    }
}

impl Search<'_> {
    fn new_choice(&self, lease: Option<ResourceId>, mut moves: Vec<Move>) -> Choice {
        moves.reverse();
        Choice {
            server: self.server.clone(),
            path_length: self.path.len(),
            ordered: self.ordered,
            lease,
            untried: moves,
            unlisted: Unlisted::None,
            listed: Vec::new(),
            current: None,
            reasons: Reasons::default(),
        }
    }

    /// Returns the choice of the request that creates the next revision.
    pub(super) fn choose_creator(&self) -> Choice {
        let Tables { calls, schedule, facts, .. } = *self.tables;
        let revision = self.server.revision as usize + 1;
        let slot = schedule.slot(revision);
        let candidates =
            if slot.creator.is_some() { slot.creator.as_slice() } else { &slot.unordered[..] };
        let may_create = |&&index: &&usize| {
            calls[index].call < slot.deadline && facts.may_create(calls[index].operation, revision)
        };
        let candidates = candidates.iter().filter(may_create);
        let moves = candidates.flat_map(|&index| self.moves_of(Source::Acknowledged(index)));
        let unlisted = if slot.creator.is_some() { Unlisted::None } else { Unlisted::Recent };
        Choice { unlisted, ..self.new_choice(None, moves.collect()) }
    }

    /// Returns the choice of the next request on the first lease that has unordered requests left.
    ///
    /// A transaction that can be placed now changes nothing, so nothing else needs to be tried. Of
    /// equal requests, the one with the earliest deadline goes first.
    pub(super) fn choose_unordered(&self) -> Choice {
        let Tables { calls, resources, schedule, .. } = *self.tables;
        let remaining = self.remaining_on_lease();
        let lease = Some(resources.lease(lease_of(calls, remaining[0])));
        let time = schedule.deadlines[remaining[0]];
        let (mut moves, mut kinds) = (Vec::new(), Vec::new());
        for &index in remaining.iter().filter(|&&index| calls[index].call < time) {
            let (source, request) = (Source::Acknowledged(index), &calls[index].operation.request);
            let plain = Move { source, preparation: None };
            let is_transaction = matches!(request, Request::Txn { .. });
            let changes = || self.tables.execute(&mut self.server.clone(), plain);
            if is_transaction && changes().is_some_and(|changes| changes.is_empty()) {
                return self.new_choice(lease, vec![plain]);
            }
            if !kinds.contains(&std::mem::discriminant(request)) {
                kinds.push(std::mem::discriminant(request));
                moves.extend(self.moves_of(source));
            }
        }
        self.new_choice(lease, moves)
    }

    /// Returns the unplaced requests on the first lease that has any, by deadline.
    fn remaining_on_lease(&self) -> Vec<usize> {
        let Tables { calls, schedule, .. } = *self.tables;
        let unordered = &schedule.slot(self.server.revision as usize).unordered[self.ordered..];
        let lease = lease_of(calls, unordered[0]);
        let on_lease = unordered.iter().take_while(|&&index| lease_of(calls, index) == lease);
        on_lease.copied().filter(|&index| !self.is_placed[index]).collect()
    }

    /// Returns the move without a preparation, and the one with it if there is one.
    fn moves_of(&self, source: Source) -> impl Iterator<Item = Move> + use<> {
        let operation = self.tables.operation(source);
        let is_transaction = matches!(operation.request, Request::Txn { .. });
        let lease = operation.leases().next().filter(|_| is_transaction);
        let preparation = lease.and_then(|lease| {
            let exists = self.server.has_lease(lease);
            let request = if exists { Request::Revoke(lease) } else { Request::Grant(lease) };
            self.tables.pool.class_of(request)
        });
        let prepared = preparation.map(|_| Move { source, preparation });
        [Move { source, preparation: None }].into_iter().chain(prepared)
    }

    /// Returns the next alternative of `choice`. The search must be in the state before that choice.
    pub(super) fn next_move(&mut self, choice: &mut Choice) -> Result<Option<Move>, Resource> {
        loop {
            match choice.untried.pop() {
                Some(next) if choice.reasons.allow(&choice.footprint(self.tables, next)) => {
                    choice.current = Some(next);
                    return Ok(Some(next));
                }
                Some(_) => {}
                None if choice.unlisted == Unlisted::None => return Ok(None),
                None => self.list_indeterminate(choice)?,
            }
        }
    }

    /// Returns the conflict of `choice`, which has no alternative left.
    pub(super) fn conflict_of(&self, choice: &Choice) -> Conflict {
        let Tables { calls, resources, .. } = *self.tables;
        let mut conflict = choice.reasons.conflict();
        if !choice.creates_revision() && choice.reasons.required().is_none() {
            for index in self.remaining_on_lease() {
                conflict.extend(resources.inputs(calls[index].operation));
            }
        }
        conflict
    }

    /// Adds the next group of indeterminate requests to the alternatives of `choice`.
    fn list_indeterminate(&mut self, choice: &mut Choice) -> Result<(), Resource> {
        let Tables { schedule, facts, pool, .. } = *self.tables;
        let revision = self.server.revision as usize + 1;
        let time = schedule.slot(revision).deadline;
        let is_recent = choice.unlisted == Unlisted::Recent;
        choice.unlisted = if is_recent { Unlisted::All } else { Unlisted::None };
        let mut classes = match (self.tables.classes_with_known_put(revision), is_recent) {
            (_, true) => Vec::from_iter(pool.latest_before(time).take(RECENT_REQUESTS)),
            (Some(classes), false) => classes.to_vec(),
            (None, false) => match choice.reasons.required() {
                Some(conflict) => {
                    conflict.iter().flat_map(|&own| pool.touching(own)).copied().collect()
                }
                None => Vec::from_iter(0..pool.classes.len()),
            },
        };
        classes.sort_unstable();
        classes.dedup();
        classes.retain(|class| !choice.listed.contains(class));
        let latest_classes = Vec::from_iter(pool.latest_before(time).take(LIKELY_REQUESTS));
        let is_repair = choice.reasons.required().is_some();
        let mut ranked = Vec::new();
        for class in classes {
            let Some(&latest) = pool.invoked(class, time).last() else { continue };
            if !facts.may_create(&pool.classes[class].operation, revision) {
                continue;
            }
            self.meter.step()?;
            let moves = self.moves_of(Source::Indeterminate(class));
            let moves = Vec::from_iter(moves.map(|next| (self.rank(class, next), latest, next)));
            let best = moves.iter().map(|&(rank, ..)| rank).min().unwrap_or(Rank::Impossible);
            let is_listed = match best {
                Rank::Helpful { .. } => true,
                Rank::Harmless { .. } if !is_repair => true,
                _ if is_recent => false,
                // An impossible move fails at once, and adds its reason to the conflict.
                Rank::Impossible => true,
                _ => self.scope != Scope::Likely || latest_classes.contains(&class),
            };
            if is_listed {
                choice.listed.push(class);
                ranked.extend(moves);
            }
        }
        sort::by(&mut ranked, |&(rank, latest, _)| (rank, std::cmp::Reverse(latest)));
        choice.untried = ranked.into_iter().rev().map(|(.., next)| next).collect();
        Ok(())
    }

    fn rank(&self, class: ClassId, next: Move) -> Rank {
        let Tables { schedule, pool, .. } = *self.tables;
        let revision = self.server.revision as usize + 1;
        let used = self.used[class];
        if pool.invoked(class, schedule.slot(revision).deadline).len() <= used {
            return Rank::Impossible;
        }
        match self.tables.create_revision(&mut self.server.clone(), next) {
            Some(changes) => self.guidance.rank(class, used, revision, &changes),
            None => Rank::Impossible,
        }
    }
}
