//! A depth-first search that creates the revisions one by one.
//!
//! It makes two kinds of choice: the request that creates a revision, and the next of a revision's
//! [unordered](super::schedule::Slot::unordered) requests. Those change no key, and requests on
//! different leases are independent, so they are ordered one lease at a time.
//!
//! An indeterminate request that creates no revision matters only if it grants or revokes a lease.
//! It can be delayed until just before the next put with that lease, or else dropped. So it is tried
//! only there, as a *preparation*.
//!
//! After a failure, the search returns to the latest choice that can avoid its
//! [conflict](super::conflict). A key leaves the conflict at a revision where its state is known,
//! so most violations are proved from the last few revisions.

mod alternatives;

use std::collections::VecDeque;

use self::alternatives::{Choice, Move, Source};
use super::conflict::Conflict;
use super::guidance::Guidance;
use super::pool::ClassId;
use super::schedule::Placement;
use super::{NoOrder, Tables};
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::etcd::server::{Change, ServerState};
use crate::model::etcd::{EtcdOperation, Request};

/// The orders that a search tries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// Only those that the guidance finds likely. This search can only find an order.
    Likely,
    /// Also those that use an indeterminate request repeatedly, so that no failure leads back to an
    /// early use. This search can only prove that there is no order.
    WithReuse,
}

/// The searches that take turns, each with the number of steps without a new revision after which it
/// first gives up. The numbers grow with each round.
const TURNS: [(Scope, u64); 3] =
    [(Scope::All, 20_000), (Scope::Likely, 400_000), (Scope::WithReuse, 20_000)];

/// Approximate memory of one open choice, apart from its state.
const CHOICE_BYTES: usize = 1024;

/// Returns the placements of all requests that the schedule leaves open.
pub(super) fn find_placements(
    tables: &Tables<'_>,
    guidance: &Guidance<'_>,
    budget: &Budget,
) -> Result<Vec<Placement>, NoOrder> {
    let (mut scope, mut patience) = TURNS[0];
    let mut waiting = VecDeque::from_iter(TURNS.into_iter().skip(1));
    loop {
        let mut search = Search::new(tables, guidance, scope, budget);
        let ending = search.run(patience);
        let reached = tables.schedule.point(search.furthest + 1);
        match ending.map_err(|resource| NoOrder::Exhausted { resource, reached })? {
            Ending::Refuted if scope != Scope::Likely => return Err(NoOrder::Impossible(reached)),
            Ending::Found if scope != Scope::WithReuse => {
                return Ok(search.path.iter().map(|step| step.placement).collect());
            }
            Ending::Refuted | Ending::Found => {}
            Ending::Stalled => waiting.push_back((scope, patience.saturating_mul(4))),
        }
        (scope, patience) = waiting.pop_front().unwrap_or((Scope::All, u64::MAX));
    }
}

enum Ending {
    Found,
    Refuted,
    Stalled,
}

/// A dead end of the search.
struct Failure {
    conflict: Conflict,
    /// The latest revision whose facts the state satisfied.
    checked: i64,
}

/// A request that has taken effect.
struct Step {
    placement: Placement,
    /// Its class, if it is indeterminate.
    class: Option<ClassId>,
}

struct Search<'a> {
    tables: &'a Tables<'a>,
    guidance: &'a Guidance<'a>,
    scope: Scope,
    meter: BudgetMeter<'a>,
    server: ServerState,
    path: Vec<Step>,
    choices: Vec<Choice>,
    /// Whether each call is in `path`.
    is_placed: Vec<bool>,
    /// The number of members of each class that are in `path`.
    used: Vec<usize>,
    /// The number of the current revision's unordered requests, from the first, that are placed.
    ordered: usize,
    /// The highest revision reached, and the number of steps until then.
    furthest: i64,
    steps_to_furthest: u64,
    /// The highest number of open choices, for which memory is reserved.
    reserved_choices: usize,
}

impl<'a> Search<'a> {
    fn new(
        tables: &'a Tables<'a>,
        guidance: &'a Guidance<'a>,
        scope: Scope,
        budget: &'a Budget,
    ) -> Self {
        Search {
            tables,
            guidance,
            scope,
            meter: budget.meter(),
            server: ServerState::new(),
            path: Vec::new(),
            choices: Vec::new(),
            is_placed: vec![false; tables.calls.len()],
            used: vec![0; tables.pool.classes.len()],
            ordered: 0,
            furthest: 0,
            steps_to_furthest: 0,
            reserved_choices: 0,
        }
    }

    /// Searches until it has taken `patience` steps without reaching a new revision.
    fn run(&mut self, patience: u64) -> Result<Ending, Resource> {
        let mut progress = self.check_revision(&[]);
        loop {
            self.meter.step()?;
            if let Err(failure) = progress {
                if !self.record_failure(failure) {
                    return Ok(Ending::Refuted);
                }
                if self.meter.used() - self.steps_to_furthest > patience {
                    return Ok(Ending::Stalled);
                }
                progress = self.try_next_alternative()?;
                continue;
            }
            let (schedule, revision) = (self.tables.schedule, self.server.revision as usize);
            if self.server.revision > self.furthest {
                (self.furthest, self.steps_to_furthest) = (self.server.revision, self.meter.used());
            }
            let unordered = &schedule.slot(revision).unordered[self.ordered..];
            let placed = unordered.iter().take_while(|&&index| self.is_placed[index]).count();
            self.ordered += placed;
            progress = if placed < unordered.len() {
                self.open(self.choose_unordered())?
            } else if revision == schedule.last() {
                return Ok(Ending::Found);
            } else if let Some(only) = self.tables.fixed_creator(revision + 1) {
                self.create_revision(Move { source: Source::Acknowledged(only), preparation: None })
            } else {
                self.open(self.choose_creator())?
            };
        }
    }

    /// Starts `choice`, and makes its first move.
    fn open(&mut self, choice: Choice) -> Result<Result<(), Failure>, Resource> {
        self.choices.push(choice);
        if self.choices.len() > self.reserved_choices {
            self.reserved_choices += 1;
            self.meter.reserve(CHOICE_BYTES + self.server.unshared_bytes())?;
        }
        self.try_next_alternative()
    }

    /// Returns to the latest choice and makes its next move. If it has none, the choice fails.
    fn try_next_alternative(&mut self) -> Result<Result<(), Failure>, Resource> {
        let Some(mut choice) = self.choices.pop() else {
            return Ok(Err(Failure { conflict: Conflict::new(), checked: 0 }));
        };
        for step in self.path.drain(choice.path_length..) {
            self.is_placed[step.placement.call] = false;
            if let Some(class) = step.class {
                self.used[class] -= 1;
            }
        }
        (self.server, self.ordered) = (choice.server.clone(), choice.ordered);
        let Some(next) = self.next_move(&mut choice)? else {
            return Ok(Err(self.failure(self.conflict_of(&choice))));
        };
        let creates_revision = choice.creates_revision();
        self.choices.push(choice);
        Ok(if creates_revision { self.create_revision(next) } else { self.place_unordered(next) })
    }

    /// Charges `failure` to the latest choice. Returns `false` if no choice can avoid it.
    fn record_failure(&mut self, Failure { mut conflict, checked }: Failure) -> bool {
        let Some(choice) = self.choices.last_mut() else { return false };
        // A fixed creator changes each key independently of the others, so it adds no resource.
        for revision in choice.server.revision + 1..=checked {
            for key in self.tables.facts.known_keys(revision as usize) {
                conflict.remove(&key);
            }
        }
        let is_avoidable = !conflict.is_empty();
        choice.record_failure(self.tables, conflict);
        is_avoidable
    }

    fn failure(&self, resources: impl IntoIterator<Item = usize>) -> Failure {
        Failure { conflict: resources.into_iter().collect(), checked: self.server.revision }
    }

    /// Creates the next revision with the move `next`.
    fn create_revision(&mut self, next: Move) -> Result<(), Failure> {
        let Tables { resources, schedule, facts, .. } = *self.tables;
        let (operation, checked) = (self.tables.operation(next.source), self.server.revision);
        let revision = checked as usize + 1;
        if !facts.may_create(operation, revision) {
            return Err(self.failure([]));
        }
        self.place(next, schedule.slot(revision).deadline, checked + 1)?;
        let Some(changes) = self.tables.create_revision(&mut self.server, next) else {
            return Err(Failure {
                conflict: Conflict::from_iter(resources.inputs(operation)),
                checked,
            });
        };
        self.ordered = 0;
        self.check_revision(&changes)
    }

    /// Makes the move `next`, which must change no key.
    fn place_unordered(&mut self, next: Move) -> Result<(), Failure> {
        let Tables { resources, schedule, .. } = *self.tables;
        let checked = self.server.revision;
        let first = schedule.slot(checked as usize).unordered[self.ordered];
        self.place(next, schedule.deadlines[first], checked)?;
        if self.tables.execute(&mut self.server, next).is_some_and(|changes| changes.is_empty()) {
            return Ok(());
        }
        let lease = self.tables.operation(next.source).leases().next().unwrap_or(0);
        Err(Failure { conflict: Conflict::from([resources.lease(lease)]), checked })
    }

    /// Adds the requests of `next` to the path, with the given time and resulting revision.
    fn place(&mut self, next: Move, time: u32, revision: i64) -> Result<(), Failure> {
        let preparation = next.preparation.map(Source::Indeterminate);
        let preparation = preparation.map(|source| (source, self.server.revision));
        for (source, revision) in preparation.into_iter().chain([(next.source, revision)]) {
            let (call, class) = match source {
                Source::Acknowledged(call) => (call, None),
                Source::Indeterminate(class) => {
                    let pool = self.tables.pool;
                    let invoked = pool.invoked(class, time);
                    let reused = invoked.first().filter(|_| self.scope == Scope::WithReuse);
                    let Some(&call) = invoked.get(self.used[class]).or(reused) else {
                        return Err(self.failure([pool.classes[class].usage]));
                    };
                    self.used[class] += 1;
                    (call, Some(class))
                }
            };
            self.is_placed[call] = true;
            let placement = Placement { call, time, revision: revision as u32 };
            self.path.push(Step { placement, class });
        }
        Ok(())
    }

    /// Checks the facts and reads of the revision that has just made `changes`.
    fn check_revision(&self, changes: &[Change]) -> Result<(), Failure> {
        let Tables { calls, schedule, facts, .. } = *self.tables;
        let revision = self.server.revision as usize;
        let mut known = facts.at(revision).iter();
        if let Some(fact) = known.find(|fact| !facts.holds(fact, &self.server, changes)) {
            let conflict = (!fact.versions.is_empty()).then_some(fact.key).into_iter().collect();
            return Err(Failure { conflict, checked: self.server.revision - 1 });
        }
        let mut reads = schedule.slot(revision).reads.iter();
        reads.try_for_each(|&index| self.check_read(calls[index].operation))
    }

    /// Checks a request that changes nothing.
    fn check_read(&self, operation: &EtcdOperation) -> Result<(), Failure> {
        let resources = self.tables.resources;
        let Request::Range(range, _) = &operation.request else {
            return match execute_request(&mut self.server.clone(), operation) {
                Some(_) => Ok(()),
                None => Err(self.failure(resources.inputs(operation))),
            };
        };
        let Some(recorded) = operation.body().and_then(|body| body.results.first()) else {
            return Ok(());
        };
        let right = self.server.read_range(range);
        if recorded.matches(&right) {
            return Ok(());
        }
        // The first key that differs decides the mismatch, whatever the later keys are.
        let pairs = recorded.keys.iter().zip(&right.keys);
        let same = pairs.take_while(|((key, read), (own, held))| key == own && read.matches(held));
        let same = same.count();
        let differing = [recorded, &right].into_iter().filter_map(|result| result.keys.get(same));
        Err(match differing.map(|(key, _)| key).min() {
            Some(key) => self.failure(resources.find_key(key)),
            // Only the count differs, which includes the keys beyond the limit.
            None if range.limit > 0 && range.limit == same as i64 => {
                self.failure(resources.keys_in(range))
            }
            None => self.failure([]),
        })
    }
}

impl<'a> Tables<'a> {
    /// Returns the request that creates `revision`, if there is nothing to choose.
    fn fixed_creator(&self, revision: usize) -> Option<usize> {
        let has_no_lease = |&index: &usize| self.calls[index].operation.leases().next().is_none();
        self.schedule.slot(revision).creator.filter(has_no_lease)
    }

    fn operation(&self, source: Source) -> &'a EtcdOperation {
        match source {
            Source::Acknowledged(index) => self.calls[index].operation,
            Source::Indeterminate(class) => &self.pool.classes[class].operation,
        }
    }

    /// Executes `next`, and returns its changes. Returns `None` if its preparation changes a key, or
    /// if its response is impossible.
    fn execute(&self, server: &mut ServerState, next: Move) -> Option<Vec<Change>> {
        if let Some(class) = next.preparation {
            execute_request(server, &self.pool.classes[class].operation).filter(Vec::is_empty)?;
        }
        execute_request(server, self.operation(next.source))
    }

    /// Like [`execute`](Self::execute), but also requires a revision that the facts allow.
    fn create_revision(&self, server: &mut ServerState, next: Move) -> Option<Vec<Change>> {
        let changes = self.execute(server, next)?;
        (!changes.is_empty() && self.facts.allow(server.revision, &changes)).then_some(changes)
    }
}

/// Executes a write, and returns its changes. Returns `None` if its response is impossible.
fn execute_request(server: &mut ServerState, operation: &EtcdOperation) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    let expected = server.execute_request(&operation.request, &mut changes);
    let is_possible = operation.response.as_ref().is_none_or(|own| own.matches(&expected));
    is_possible.then_some(changes)
}
